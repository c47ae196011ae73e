//! A process of the world: where it runs, what it is started with, and what can be done to it.

use std::fs::OpenOptions;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

use super::kernel;

/// How long a process may take to end by itself.
const ENDS_WITHIN: Duration = Duration::from_secs(15);

/// How long the system may take to do what a signal says.
const SIGNALLED_WITHIN: Duration = Duration::from_secs(5);

/// The pause between two looks at a process.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// What a process is started with.
#[derive(Clone, Debug)]
pub(crate) struct Start {
    pub(crate) program: PathBuf,
    pub(crate) arguments: Vec<String>,
    pub(crate) environment: Vec<(String, PathBuf)>,
    /// `None` = in the network of this process.
    pub(crate) namespace: Option<PathBuf>,
    /// What it says goes to the end of this file.
    pub(crate) log: PathBuf,
}

/// A process that was started, or none.
#[derive(Debug, Default)]
pub(crate) struct Process {
    child: Option<Child>,
    /// How it ended, each time that nobody had asked it to.
    unasked: Vec<ExitStatus>,
}

impl Process {
    /// Starts it, unless it runs.
    pub(crate) fn start(&mut self, start: &Start) -> anyhow::Result<()> {
        if self.pid().is_some() {
            return Ok(());
        }
        self.note_end();
        let log = OpenOptions::new().create(true).append(true).open(&start.log);
        let log = log.with_context(|| format!("write to {}", start.log.display()))?;
        let mut command = if let Some(namespace) = &start.namespace {
            // Only the network is another one: a mount that another node has would outlive a power cut.
            let mut command = Command::new("nsenter");
            command.arg(format!("--net={}", namespace.display())).arg("--").arg(&start.program);
            command
        } else {
            Command::new(&start.program)
        };
        command.args(&start.arguments).envs(start.environment.iter().map(|(name, value)| (name, value)));
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        kernel::end_with_this_thread(command.as_std_mut());
        // A group of its own: Ctrl-C at the terminal reaches us alone, and we end it.
        let child = command.process_group(0).kill_on_drop(true).spawn();
        self.child = Some(child.with_context(|| format!("run {}", start.program.display()))?);
        Ok(())
    }

    /// Its id, while it runs.
    pub(crate) fn pid(&mut self) -> Option<Pid> {
        self.child.as_mut()?.try_wait().ok().filter(Option::is_none)?;
        Pid::from_raw(i32::try_from(self.child.as_ref()?.id()?).ok()?)
    }

    /// How it ended by itself; `None` = it runs, or was never started, or was ended from here.
    pub(crate) fn ended(&mut self) -> Option<ExitStatus> {
        self.child.as_mut()?.try_wait().ok().flatten()
    }

    /// How it ended by itself, each time that it did.
    pub(crate) fn ends(&mut self) -> Vec<ExitStatus> {
        self.note_end();
        self.unasked.clone()
    }

    fn note_end(&mut self) {
        if let Some(status) = self.ended() {
            self.unasked.push(status);
            self.child = None;
        }
    }

    /// Kills it, and waits until it is gone. Which it was; `None` = it didn't run.
    pub(crate) async fn kill(&mut self) -> anyhow::Result<Option<Pid>> {
        self.note_end();
        let pid = self.pid();
        if let Some(mut child) = self.child.take() {
            child.kill().await.context("kill a process")?;
        }
        Ok(pid)
    }

    /// Asks it to end, and kills it where it doesn't.
    pub(crate) async fn stop(&mut self) -> anyhow::Result<()> {
        let Some(pid) = self.pid() else { return Ok(()) };
        kill_process(pid, Signal::CONT)?;
        kill_process(pid, Signal::TERM)?;
        let Some(mut child) = self.child.take() else { return Ok(()) };
        match timeout(ENDS_WITHIN, child.wait()).await {
            Ok(status) => {
                let status = status?;
                // One that has only just begun doesn't hear the signal yet, and is ended by it.
                let is_ended = status.signal() == Some(Signal::TERM.as_raw());
                ensure!(status.success() || is_ended, "it ended with {status}");
            }
            Err(_elapsed) => {
                child.kill().await?;
                anyhow::bail!("it didn't end within {} s and was killed", ENDS_WITHIN.as_secs());
            }
        }
        Ok(())
    }

    /// Makes it stand still; `None` = it doesn't run.
    pub(crate) async fn pause(&mut self) -> anyhow::Result<Option<Pid>> {
        let Some(pid) = self.pid() else { return Ok(None) };
        kill_process(pid, Signal::STOP)?;
        wait_for_state(pid, |state| state == 'T').await?;
        Ok(Some(pid))
    }

    /// Lets it go on, if it is still the one that was paused. Whether it is.
    pub(crate) async fn resume(&mut self, paused: Pid) -> anyhow::Result<bool> {
        if self.pid() != Some(paused) {
            return Ok(false);
        }
        kill_process(paused, Signal::CONT)?;
        wait_for_state(paused, |state| state != 'T').await?;
        Ok(true)
    }
}

/// Waits until the system shows a process in a state: `T` is stopped.
async fn wait_for_state(pid: Pid, is_wanted: impl Fn(char) -> bool) -> anyhow::Result<()> {
    let look = async {
        loop {
            let stat = std::fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero()))?;
            // The name of the program stands in brackets, and may have any characters.
            let state = stat.rsplit_once(") ").and_then(|(_, rest)| rest.chars().next());
            if state.is_some_and(&is_wanted) {
                return anyhow::Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(SIGNALLED_WITHIN, look).await.context("a process ignored a signal")?
}
