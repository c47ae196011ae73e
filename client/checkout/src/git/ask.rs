//! Runs git: with fixed arguments, in bounded time, and so that a failure is never taken for an answer.
//!
//! A git that doesn't answer in time is killed with all that it started, and not asked again for a while: the checkout goes on with
//! what needs no answer. Git's own guard against repositories of other users is kept, not bypassed: what lies in such a repository
//! could make git run anything.

use std::ffi::OsString;
use std::io::{Read, Write, copy, sink};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::block_in_place;

use crate::platform;

/// Longest wait for one answer: 5 s. Git answers in milliseconds; in a repository with a million files it takes a second to read the
/// index.
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// How long a git that didn't answer, or can't be started, isn't asked: 30 s, so that at most a sixth of the time is spent on it.
const GIVEN_UP: Duration = Duration::from_secs(30);

/// Most bytes of an answer that are read: 8 MiB, more than the names of all files of one question.
const ANSWER_BYTES_MAX: u64 = 8 << 20;

/// Most bytes of a complaint that are read: 4 KiB.
const COMPLAINT_BYTES_MAX: u64 = 4096;

/// Most lines of a complaint that are shown: 3.
const COMPLAINT_LINES_MAX: usize = 3;

/// Variables that would make git look at another repository than the checkout's.
const FOREIGN: [&str; 5] = ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_PREFIX", "GIT_COMMON_DIR"];

/// Why git gave no answer. None of these means "no".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GitError {
    /// It isn't installed, or the machine has no process left.
    #[error("git can't be started: {0}")]
    Start(String),
    /// It was killed.
    #[error("git {command} didn't answer within {after:?}")]
    Silent {
        /// The command.
        command: String,
        /// How long it was waited for.
        after: Duration,
    },
    /// It complained.
    #[error("git {command}: {reason}")]
    Refused {
        /// The command.
        command: String,
        /// Its complaint.
        reason: String,
    },
    /// It doesn't remember how HEAD moved, which tells a commit from a pull.
    #[error("git keeps no reflog here; `git config core.logAllRefUpdates true` turns it on")]
    NoReflog,
}

/// What git printed.
#[derive(Debug)]
pub(crate) struct Answer {
    /// Its exit code; `None` = a signal ended it, which is also how it ends when it prints more than is read.
    code: Option<i32>,
    pub(crate) bytes: Vec<u8>,
    complaint: String,
    command: String,
}

impl Answer {
    /// The bytes of an answer with exit code 0.
    pub(crate) fn success(self) -> Result<Vec<u8>, GitError> {
        if self.code == Some(0) { Ok(self.bytes) } else { Err(self.refusal()) }
    }

    /// `None` where git says no by its exit code 1, without a complaint.
    pub(crate) fn found(self) -> Result<Option<Vec<u8>>, GitError> {
        if self.code == Some(1) { Ok(None) } else { self.success().map(Some) }
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.code.is_none_or(|code| code > 1)
    }

    pub(crate) fn is_cut(&self) -> bool {
        u64::try_from(self.bytes.len()).is_ok_and(|bytes| bytes >= ANSWER_BYTES_MAX)
    }

    fn refusal(self) -> GitError {
        // The first line says what is wrong, and the next ones often what to do.
        let lines = self.complaint.lines().map(str::trim).filter(|line| !line.is_empty());
        let complaint = lines.take(COMPLAINT_LINES_MAX).collect::<Vec<_>>().join(" ");
        let reason = match complaint.trim_start_matches("fatal: ") {
            "" => format!("exit code {:?}", self.code),
            complaint => complaint.to_owned(),
        };
        GitError::Refused { command: self.command, reason }
    }
}

/// Asks git about one checkout.
#[derive(Debug)]
pub(crate) struct Asker {
    root: PathBuf,
    program: OsString,
    answer_max: Duration,
    given_up: Option<(Instant, GitError)>,
}

impl Asker {
    pub(crate) fn new(root: &Path) -> Self {
        Self { root: root.to_owned(), program: "git".into(), answer_max: ANSWER_MAX, given_up: None }
    }

    /// Asks another program, and waits for it for so long.
    #[cfg(test)]
    pub(crate) fn use_program(&mut self, program: &Path, answer_max: Duration) {
        (self.program, self.answer_max) = (program.into(), answer_max);
    }

    /// What git answers to `args`, given `input`.
    pub(crate) fn ask(&mut self, args: &[&str], input: &[u8]) -> Result<Answer, GitError> {
        if let Some((until, error)) = &self.given_up {
            if Instant::now() < *until {
                return Err(error.clone());
            }
            self.given_up = None;
        }
        let answer = self.run(args, input);
        if let Err(error) = &answer {
            tracing::warn!(root = %self.root.display(), %error, "git is not responding; backing off");
            self.given_up = Some((Instant::now() + GIVEN_UP, error.clone()));
        }
        answer
    }

    fn run(&self, args: &[&str], input: &[u8]) -> Result<Answer, GitError> {
        let start = |error: std::io::Error| GitError::Start(error.to_string());
        let command =
            args.iter().find(|arg| !arg.starts_with('-') && !arg.contains('=')).copied().unwrap_or_default().to_owned();
        let child = self.command(args).spawn().map_err(start)?;
        let process = child.id();
        let (answers, answer) = channel();
        let (input, name) = (input.to_vec(), command.clone());
        let talk = move || talk(child, &input, name, &answers);
        thread::Builder::new().name("git".to_owned()).spawn(talk).map_err(start)?;
        match wait(|| answer.recv_timeout(self.answer_max)) {
            Ok(answer) => answer.map_err(start),
            Err(RecvTimeoutError::Disconnected) => Err(GitError::Start("its thread panicked".to_owned())),
            Err(RecvTimeoutError::Timeout) => {
                // With its whole group: a filter or a hook may be what hangs. The thread ends with them.
                platform::end_with_descendants(process);
                Err(GitError::Silent { command, after: self.answer_max })
            }
        }
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command.arg("-C").arg(&self.root).arg("--literal-pathspecs").args(args);
        // Looking writes nothing, fetches nothing, asks nobody for a password, and complains in English.
        command.env("GIT_OPTIONAL_LOCKS", "0").env("GIT_NO_LAZY_FETCH", "1").env("GIT_TERMINAL_PROMPT", "0");
        command.env("LC_ALL", "C");
        platform::has_own_group(&mut command);
        for variable in FOREIGN {
            command.env_remove(variable);
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }
}

/// Waits, and lets the other tasks of this thread go on meanwhile where the runtime has a way to.
fn wait<T>(answer: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => block_in_place(answer),
        Ok(_) | Err(_) => answer(),
    }
}

/// Gives git its input and waits for its end.
fn talk(mut child: Child, input: &[u8], command: String, answers: &Sender<std::io::Result<Answer>>) {
    let (stdin, stdout, stderr) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    // All three at once: git may read on only when somebody reads what it says.
    let (bytes, complaint) = thread::scope(|scope| {
        scope.spawn(|| {
            // Git may end before it has read everything; its exit code says what that means.
            stdin.map(|mut stdin| stdin.write_all(input))
        });
        let complaint = scope.spawn(|| read(stderr, COMPLAINT_BYTES_MAX, true));
        let bytes = read(stdout, ANSWER_BYTES_MAX, false);
        (bytes, complaint.join().unwrap_or_else(|_| Ok(Vec::new())))
    });
    let ended = child.wait();
    let answer = bytes.and_then(|bytes| {
        let complaint = String::from_utf8_lossy(&complaint?).into_owned();
        Ok(Answer { code: ended?.code(), bytes, complaint, command })
    });
    // Nobody waits any more for an answer that comes too late.
    let _ = answers.send(answer);
}

/// The first bytes that come out of `pipe`. The rest is read and dropped, or the pipe is closed, which ends git.
fn read(pipe: Option<impl Read>, bytes_max: u64, drops_rest: bool) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let Some(mut pipe) = pipe else { return Ok(bytes) };
    pipe.by_ref().take(bytes_max).read_to_end(&mut bytes)?;
    if drops_rest {
        copy(&mut pipe, &mut sink())?;
    }
    Ok(bytes)
}
