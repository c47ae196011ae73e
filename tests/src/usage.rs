//! What nodes take of their machine.

use std::path::Path;
use std::time::Duration;

use anyhow::Context;

/// The resident memory of a process in MiB: now, and at most so far.
///
/// # Errors
/// It doesn't run.
pub fn memory_mib(pid: u32) -> anyhow::Result<(u64, u64)> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = |key: &str| -> anyhow::Result<u64> {
        let line = status.lines().find_map(|line| line.strip_prefix(key)).context("the kernel tells it")?;
        Ok(line.trim().trim_end_matches(" kB").parse::<u64>()? / 1024)
    };
    Ok((line("VmRSS:")?, line("VmHWM:")?))
}

/// How long all threads of a process have run so far, those that have ended included, in steps of 10 ms.
///
/// # Errors
/// It doesn't run.
pub fn processor_time(pid: u32) -> anyhow::Result<Duration> {
    cpu_time(&format!("/proc/{pid}/stat"))
}

/// The CPU time of a process's main thread, which in a node is the consensus thread.
///
/// # Errors
/// The process is not running.
pub fn main_thread_time(pid: u32) -> anyhow::Result<Duration> {
    cpu_time(&format!("/proc/{pid}/task/{pid}/stat"))
}

fn cpu_time(stat_file: &str) -> anyhow::Result<Duration> {
    let stat = std::fs::read_to_string(stat_file)?;
    // The fields `utime` and `stime` of proc(5), counted from behind the name, which may hold spaces.
    let ticks = stat.rsplit_once(')').context("the kernel tells it")?.1.split_whitespace().skip(11).take(2);
    Ok(Duration::from_millis(10 * ticks.map(str::parse::<u64>).sum::<Result<u64, _>>()?))
}

/// The bytes of all files below a folder.
///
/// # Errors
/// It can't be listed.
pub fn bytes_in(folder: &Path) -> anyhow::Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        // What is deleted meanwhile takes nothing.
        let Ok(found) = entry.metadata() else { continue };
        bytes += if found.is_dir() { bytes_in(&entry.path())? } else { found.len() };
    }
    Ok(bytes)
}
