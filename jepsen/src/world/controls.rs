//! The faults that a process has inside: a wrong wall clock, and syncs that fail or take long (`src/world/preload.c`).
//!
//! Node and test share a small file, which the node has mapped: the test writes what is wrong, and the node counts how often it happened.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The library that nodes load. Empty where there is none for this system.
const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/preload.so"));

/// The names of the variables that a node is started with.
const PRELOAD: &str = "LD_PRELOAD";
const FILE: &str = "ZYFLOW_CHAOS_CONTROLS";

/// Where each number stands in the file, in units of 8 bytes. The order is that of `struct controls`.
#[derive(Clone, Copy, Debug)]
enum Place {
    ClockNs,
    SyncDelayUs,
    SyncsToFail,
    ClockReadings,
    SyncsDelayed,
    SyncsFailed,
}

const PLACES: usize = 6;

/// How often a process met its faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Met {
    /// Readings of a wrong clock.
    pub(crate) clock_readings: u64,
    /// Syncs that took longer.
    pub(crate) syncs_delayed: u64,
    /// Syncs that failed.
    pub(crate) syncs_failed: u64,
}

/// The faults inside one node. They outlive its process.
#[derive(Debug)]
pub struct Controls {
    library: PathBuf,
    path: PathBuf,
    file: File,
}

impl Controls {
    /// Makes the file and the library in a folder.
    ///
    /// # Errors
    /// Where they can't be written.
    pub fn create(folder: &Path) -> io::Result<Self> {
        let (library, path) = (folder.join("faults.so"), folder.join("faults"));
        std::fs::write(&library, LIBRARY)?;
        let file = OpenOptions::new().create(true).truncate(true).read(true).write(true).open(&path)?;
        file.write_all_at(&[0; 8 * PLACES], 0)?;
        Ok(Self { library, path, file })
    }

    /// The environment of a process that is to have them.
    #[must_use]
    pub fn environment(&self) -> Vec<(&'static str, &Path)> {
        if LIBRARY.is_empty() { Vec::new() } else { vec![(PRELOAD, &self.library), (FILE, &self.path)] }
    }

    /// The wall clock is wrong by so much; 0 = it is right.
    ///
    /// # Errors
    /// Where the file can't be written.
    pub fn shift_clock(&self, ms: i64) -> io::Result<()> {
        self.write(Place::ClockNs, (ms.saturating_mul(1_000_000)).to_ne_bytes())
    }

    /// Each sync takes so much longer.
    pub(crate) fn delay_syncs(&self, by: Duration) -> io::Result<()> {
        self.write(Place::SyncDelayUs, u64::try_from(by.as_micros()).unwrap_or(u64::MAX).to_ne_bytes())
    }

    /// So many syncs of the log fail, beginning with the next.
    pub(crate) fn fail_syncs(&self, count: u64) -> io::Result<()> {
        self.write(Place::SyncsToFail, count.to_ne_bytes())
    }

    /// What has happened so far.
    pub(crate) fn met(&self) -> io::Result<Met> {
        Ok(Met {
            clock_readings: self.read(Place::ClockReadings)?,
            syncs_delayed: self.read(Place::SyncsDelayed)?,
            syncs_failed: self.read(Place::SyncsFailed)?,
        })
    }

    fn write(&self, place: Place, bytes: [u8; 8]) -> io::Result<()> {
        self.file.write_all_at(&bytes, offset(place))
    }

    fn read(&self, place: Place) -> io::Result<u64> {
        let mut bytes = [0; 8];
        self.file.read_exact_at(&mut bytes, offset(place))?;
        Ok(u64::from_ne_bytes(bytes))
    }
}

fn offset(place: Place) -> u64 {
    let number = match place {
        Place::ClockNs => 0,
        Place::SyncDelayUs => 1,
        Place::SyncsToFail => 2,
        Place::ClockReadings => 3,
        Place::SyncsDelayed => 4,
        Place::SyncsFailed => 5,
    };
    8 * number
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// What a process says of its clock, in seconds since 1970.
    fn seconds(controls: &Controls) -> i64 {
        let said = Command::new("date").arg("+%s").envs(controls.environment()).output().unwrap();
        String::from_utf8(said.stdout).unwrap().trim().parse().unwrap()
    }

    #[test]
    fn a_process_has_a_wrong_clock_for_as_long_as_it_is_said() {
        let folder = tempfile::tempdir().unwrap();
        let controls = Controls::create(folder.path()).unwrap();
        let right = seconds(&controls);
        controls.shift_clock(-3_600_500).unwrap();
        assert!((3_590..=3_601).contains(&(right - seconds(&controls))));
        assert!(controls.met().unwrap().clock_readings > 0);
        controls.shift_clock(0).unwrap();
        assert!((0..10).contains(&(seconds(&controls) - right)));
    }

    #[test]
    fn only_syncs_of_the_log_fail_and_only_as_many_as_is_said() {
        let folder = tempfile::tempdir().unwrap();
        let controls = Controls::create(folder.path()).unwrap();
        std::fs::create_dir(folder.path().join("log")).unwrap();
        controls.fail_syncs(1).unwrap();
        controls.delay_syncs(Duration::from_millis(1)).unwrap();
        let sync = |file: &str| {
            let mut dd = Command::new("dd");
            dd.args(["if=/dev/zero", "bs=1", "count=1", "conv=fsync", &format!("of={file}")]);
            dd.current_dir(&folder).envs(controls.environment()).output().unwrap().status.success()
        };
        assert!(sync("other"));
        assert!(!sync("log/first"));
        assert!(sync("log/second"));
        assert_eq!(controls.met().unwrap(), Met { clock_readings: 0, syncs_delayed: 3, syncs_failed: 1 });
    }
}
