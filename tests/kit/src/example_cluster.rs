//! A running cluster for the examples in the documentation.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

/// A `zyflow dev` process with one node, which stops when this is dropped.
#[derive(Debug)]
pub struct ExampleCluster {
    process: Child,
    folder: tempfile::TempDir,
}

impl ExampleCluster {
    /// Starts the programs in `ZYFLOW_PROGRAMS`, or else in `PATH`, and waits for the demo project.
    ///
    /// # Errors
    /// The programs are missing, or the cluster is not ready within a minute.
    pub fn start() -> io::Result<Self> {
        let zyflow = Path::new(&std::env::var_os("ZYFLOW_PROGRAMS").unwrap_or_default()).join("zyflow");
        let folder = tempfile::tempdir()?;
        let mut dev = Command::new(&zyflow);
        dev.args(["dev", "--nodes", "1", "--dir"]).arg(folder.path()).stdout(Stdio::null());
        let cluster = Self { process: dev.spawn()?, folder };
        let mut probe = Command::new(zyflow);
        probe.args(["project", "show", "demo", "--profile"]).arg(cluster.profile());
        let deadline = Instant::now() + Duration::from_mins(1);
        while !probe.output()?.status.success() {
            if Instant::now() > deadline {
                return Err(io::Error::other("the example cluster did not start"));
            }
        }
        Ok(cluster)
    }

    /// The path of an administrator's profile.
    #[must_use]
    pub fn profile(&self) -> PathBuf {
        self.folder.path().join("client.toml")
    }
}

impl Drop for ExampleCluster {
    fn drop(&mut self) {
        // Terminate instead of killing, so that it stops its node.
        if kill_process(Pid::from_child(&self.process), Signal::TERM).is_ok() {
            drop(self.process.wait());
        }
    }
}
