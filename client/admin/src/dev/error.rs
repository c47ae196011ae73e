//! Why a local cluster can't be started or kept.

use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use zyflow_machine::outcome::Outcome;
use zyflow_sdk::profile::ProfileError;
use zyflow_sdk::{ClientError, Code, Failure};

/// Why a local cluster can't be started or kept.
#[derive(Debug, thiserror::Error)]
pub enum DevError {
    /// There is no program to run as a node.
    #[error("zyflowd is neither beside this program nor on the PATH: install it, or set ZYFLOWD to its path")]
    NoZyflowd,
    /// A number of nodes that can't be.
    #[error("invalid number of nodes {0}: choose 1 to {max}; an odd number is best, and it takes 3 to survive the loss of one", max = super::NODES_MAX)]
    Nodes(u64),
    /// The folder has another number of nodes.
    #[error("{} was made with {made} nodes, not {asked}: leave --nodes out, or choose another --dir", dir.display())]
    OtherNodes {
        /// The folder.
        dir: PathBuf,
        /// How many it has.
        made: u64,
        /// How many were asked for.
        asked: u64,
    },
    /// Another process runs this cluster.
    #[error("{} is in use by another `zyflow dev`: stop that one (Ctrl-C), or choose another --dir", .0.display())]
    InUse(PathBuf),
    /// The folder has contents that we didn't make.
    #[error("{} isn't empty and wasn't made by `zyflow dev`: choose an empty or new folder with --dir", .0.display())]
    NotOurs(PathBuf),
    /// A file or folder can't be made, read or written.
    #[error("cannot {what} {}: {source}", path.display())]
    File {
        /// What was tried.
        what: &'static str,
        /// On which.
        path: PathBuf,
        /// What the system said.
        source: std::io::Error,
    },
    /// A file of ours is damaged.
    #[error("{} is damaged ({problem}): restore it, or remove the folder and start again", path.display())]
    Damaged {
        /// Which.
        path: PathBuf,
        /// How.
        problem: String,
    },
    /// No certificates.
    #[error("cannot create the certificates: {said}")]
    Certificates {
        /// What the script said.
        said: String,
    },
    /// Too few free ports.
    #[error("there aren't {0} free ports on 127.0.0.1: stop programs that use them, and start again")]
    Ports(usize),
    /// A process can't be started.
    #[error("cannot start {}: {source}; check that it is a program that this machine can run", program.display())]
    Spawn {
        /// Which.
        program: PathBuf,
        /// What the system said.
        source: std::io::Error,
    },
    /// A process can't be signalled or waited for.
    #[error("cannot {what} node {id}: {source}")]
    Process {
        /// What was tried.
        what: &'static str,
        /// Which node.
        id: u64,
        /// What the system said.
        source: std::io::Error,
    },
    /// A node ended by itself.
    #[error("node {id} has stopped ({status}). The end of its log:\n{said}(the whole log: {})", log.display())]
    Ended {
        /// Which.
        id: u64,
        /// How.
        status: ExitStatus,
        /// The last lines of its log.
        said: String,
        /// Its log.
        log: PathBuf,
    },
    /// A node doesn't answer.
    #[error("node {id} runs but doesn't answer ({last}): see {}", log.display())]
    Silent {
        /// Which.
        id: u64,
        /// Its log.
        log: PathBuf,
        /// What the last try said.
        last: String,
    },
    /// A node had to be killed.
    #[error("node {id} didn't shut down within {waited:?} and was killed: see {}", log.display())]
    Killed {
        /// Which.
        id: u64,
        /// How long it had.
        waited: Duration,
        /// Its log.
        log: PathBuf,
    },
    /// No leader.
    #[error("there is no leader after {waited:?}: see the logs in {}", dir.display())]
    NoLeader {
        /// How long we waited.
        waited: Duration,
        /// Where the logs are.
        dir: PathBuf,
    },
    /// A node's data folder can't be made.
    #[error("cannot create the data folder of node {id}: {} ended with {status}: {said}", program.display())]
    Data {
        /// Which.
        id: u64,
        /// What was to make it.
        program: PathBuf,
        /// How it ended.
        status: ExitStatus,
        /// What `zyflowd new` said.
        said: String,
    },
    /// The first contents can't be made.
    #[error("cannot {what}: {source}")]
    SetUp {
        /// What was tried.
        what: &'static str,
        /// Why not.
        source: Box<ClientError>,
    },
    /// The machine decided against the first contents.
    #[error("cannot {what}: the cluster answered {outcome:?}")]
    Outcome {
        /// What was tried.
        what: &'static str,
        /// What was decided.
        outcome: Outcome,
    },
    /// There is no such node.
    #[error("there is no node {0}")]
    NoSuchNode(u64),
    /// Our own profile can't be read.
    #[error(transparent)]
    Profile(#[from] ProfileError),
    /// Our own profile can't be used.
    #[error(transparent)]
    Client(#[from] ClientError),
}

impl From<DevError> for Failure {
    fn from(error: DevError) -> Self {
        let code = match &error {
            DevError::Profile(_) => Code::Profile,
            DevError::Client(source) => source.code(),
            DevError::SetUp { source, .. } => source.code(),
            DevError::Nodes(_) | DevError::OtherNodes { .. } => Code::Usage,
            DevError::NoZyflowd
            | DevError::InUse(_)
            | DevError::NotOurs(_)
            | DevError::File { .. }
            | DevError::Damaged { .. }
            | DevError::Certificates { .. }
            | DevError::Data { .. }
            | DevError::Ports(_)
            | DevError::Spawn { .. }
            | DevError::Process { .. }
            | DevError::Ended { .. }
            | DevError::Silent { .. }
            | DevError::Killed { .. }
            | DevError::NoLeader { .. }
            | DevError::Outcome { .. }
            | DevError::NoSuchNode(_) => Code::Dev,
        };
        Self::new(code, error.to_string())
    }
}
