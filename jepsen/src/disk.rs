//! An ext4 file system of its own, in a sparse file behind a loop device: a disk that can be filled, or lose its power, alone.

use std::fs::File;
use std::io::{Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, ensure};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::world::kernel;

/// What the file system itself may need for a large file.
const SLACK_BYTES: u64 = 2 << 20;

/// The unit in which a page cache writes back.
const PAGE_BYTES: u64 = 4096;

/// Pages looked at per file: more than a WAL file of a test has.
const PAGES_MAX: u64 = 16_384;

/// A file system is busy for as long as the last process that used it takes to end.
const BUSY_MAX: Duration = Duration::from_secs(10);

/// Between two tries to unmount it.
const BUSY_PAUSE: Duration = Duration::from_millis(5);

/// A mounted file system. Dropping it takes the mount away; the image is the caller's to remove.
#[derive(Debug)]
pub struct LoopDisk {
    /// What is mounted: the image, or the loop device behind which it lies.
    source: PathBuf,
    mount_point: PathBuf,
    /// Keeps the loop device while nothing is mounted. The system takes it away with the last one who has it open, so with this process at the latest.
    device: Option<File>,
}

/// What a power cut did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cut {
    /// Just before it: what was synced until then is safe.
    pub at: SystemTime,
    /// Pages that were written back first, by chance.
    pub pages_saved: u64,
}

impl LoopDisk {
    /// Makes an image of `bytes` and mounts it at a folder, which is made.
    ///
    /// # Errors
    /// Why that can't be done here: no root, no loop devices, or a failing `mkfs.ext4` or `mount`.
    pub fn create(image: PathBuf, mount_point: PathBuf, bytes: u64) -> anyhow::Result<Self> {
        ensure!(rustix::process::geteuid().is_root(), "it needs root");
        ensure!(Path::new("/dev/loop-control").exists(), "there are no loop devices");
        std::fs::create_dir_all(&mount_point).with_context(|| format!("make {}", mount_point.display()))?;
        let file = File::create(&image).with_context(|| format!("make {}", image.display()))?;
        file.set_len(bytes).with_context(|| format!("size {}", image.display()))?;
        ensure!(
            command("mkfs.ext4", &["-q".as_ref(), "-F".as_ref(), "-m0".as_ref(), &image]),
            "an ext4 image can't be made"
        );
        let disk = Self { source: image, mount_point, device: None };
        ensure!(disk.mount(), "an ext4 image can't be mounted");
        Ok(disk)
    }

    /// The same with an image that has no name any more: its room is free again as soon as the disk is dropped or this process ends, however it
    /// ends. It needs a mount namespace that ends with this process too.
    ///
    /// # Errors
    /// As [`LoopDisk::create`].
    pub fn create_unnamed(image: PathBuf, mount_point: PathBuf, bytes: u64) -> anyhow::Result<Self> {
        let mut disk = Self::create(image, mount_point, bytes)?;
        let device = device_at(&disk.mount_point)?;
        disk.device = Some(File::open(&device).with_context(|| format!("open {}", device.display()))?);
        std::fs::remove_file(&disk.source).with_context(|| format!("remove {}", disk.source.display()))?;
        disk.source = device;
        Ok(disk)
    }

    /// Where it is mounted.
    #[must_use]
    pub fn mount_point(&self) -> &Path {
        &self.mount_point
    }

    /// Mounts it; whether that worked.
    #[must_use]
    pub fn mount(&self) -> bool {
        let (source, at) = (self.source.as_path(), self.mount_point.as_path());
        if self.device.is_some() {
            command("mount", &[source, at])
        } else {
            command("mount", &["-o".as_ref(), "loop".as_ref(), source, at])
        }
    }

    /// Takes the mount away, if nobody uses it; whether that worked.
    #[must_use]
    pub fn unmount(&self) -> bool {
        command("umount", &[&self.mount_point])
    }

    /// Mounts it again, as after a start of the machine: what a power cut has taken is gone then.
    ///
    /// # Errors
    /// Where it stays busy, or can't be mounted.
    pub fn remount(&self) -> anyhow::Result<()> {
        let since = Instant::now();
        while !self.unmount() {
            ensure!(since.elapsed() < BUSY_MAX, "{} stays busy", self.mount_point.display());
            // The system doesn't tell when the last user of a file system has ended.
            std::thread::sleep(BUSY_PAUSE);
        }
        ensure!(self.mount(), "{} can't be mounted again", self.mount_point.display());
        Ok(())
    }

    /// What [`LoopDisk::fill`] fills it with.
    #[must_use]
    pub fn ballast(&self) -> PathBuf {
        self.mount_point.join("ballast")
    }

    /// The bytes that are free on it.
    ///
    /// # Errors
    /// Where the system can't tell.
    pub fn free_bytes(&self) -> anyhow::Result<u64> {
        let stat = rustix::fs::statvfs(&self.mount_point)?;
        Ok(stat.f_bavail * stat.f_frsize)
    }

    /// Fills it with a file until about `free` bytes are left, to the last byte where that is 0, and says where that file is.
    ///
    /// # Errors
    /// Where it can't be written.
    pub fn fill(&self, free: u64) -> anyhow::Result<PathBuf> {
        let ballast = self.ballast();
        let mut file = File::create(&ballast)?;
        // What was deleted a moment ago is free, and what was written has its place, only after that.
        rustix::fs::syncfs(&file)?;
        let bytes = self.free_bytes()?.saturating_sub(free.max(SLACK_BYTES));
        rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, bytes)?;
        if free == 0 {
            file.seek(SeekFrom::End(0))?;
            while file.write_all(&[0; 4096]).is_ok() {}
        }
        // A full disk may refuse this too; then the system writes back what it has.
        if let Err(error) = file.sync_all() {
            eprintln!("the ballast is not synced: {error}");
        }
        Ok(ballast)
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        if !command("umount", &["-l".as_ref(), &self.mount_point])
            && command("mountpoint", &["-q".as_ref(), &self.mount_point])
        {
            eprintln!("{} could not be unmounted", self.mount_point.display());
        }
    }
}

/// Cuts the power of a mounted file system. Before that, random pages of `files` are written back, so that what was under way is torn and out of
/// order afterwards. Every operation on it fails until it is mounted again.
///
/// # Errors
/// Without root, and where the file system can't be shut down.
pub fn cut_power(mount_point: &Path, seed: u64, files: &[PathBuf]) -> anyhow::Result<Cut> {
    let folder = File::open(mount_point).with_context(|| format!("open {}", mount_point.display()))?;
    let mut random = StdRng::seed_from_u64(seed);
    let mut pages_saved = 0;
    for path in files {
        // A file may be renamed or removed by the process that is being cut off.
        if let Ok(file) = File::open(path) {
            pages_saved +=
                tear(&file, &mut random).with_context(|| format!("write back parts of {}", path.display()))?;
        }
    }
    let at = SystemTime::now();
    kernel::shut_down(&folder).with_context(|| format!("shut {} down", mount_point.display()))?;
    Ok(Cut { at, pages_saved })
}

/// Writes every other page of a file back, by chance, so that those survive and the others don't; how many.
fn tear(file: &File, random: &mut StdRng) -> anyhow::Result<u64> {
    let pages = file.metadata()?.len().div_ceil(PAGE_BYTES);
    let mut saved = 0;
    for page in 0..pages.min(PAGES_MAX) {
        if random.random_bool(0.5) {
            kernel::write_back(file, page * PAGE_BYTES, PAGE_BYTES)?;
            saved += 1;
        }
    }
    Ok(saved)
}

/// The device that is mounted at a folder.
fn device_at(mount_point: &Path) -> anyhow::Result<PathBuf> {
    let mounts = std::fs::read_to_string("/proc/self/mounts")?;
    let at = mount_point.canonicalize()?;
    let is_there = |line: &&str| line.split(' ').nth(1).is_some_and(|folder| at == Path::new(folder));
    let line = mounts.lines().rfind(is_there).with_context(|| format!("nothing is mounted at {}", at.display()))?;
    Ok(PathBuf::from(line.split(' ').next().unwrap_or_default()))
}

fn command(name: &str, arguments: &[&Path]) -> bool {
    let status = Command::new(name).args(arguments).stderr(Stdio::null()).stdout(Stdio::null()).status();
    status.is_ok_and(|status| status.success())
}
