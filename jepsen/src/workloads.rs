//! What the clients of a run do: several workloads, all at once, each with workers of its own.
//!
//! A workload asks the cluster by its public client library, and writes down what it asked and what it was answered. Whether the answers are
//! right is for the checkers to say: nothing here compares anything. What stands in a history is said by the module of each workload.
//!
//! ```text
//!   start ──> workers, one operation after the other, at the run's rate ──> stopped ──> final reads, at every node
//! ```

mod append;
mod bank;
mod claims;
mod files;
mod git;
mod queue;
mod register;
mod rights;
mod scene;
mod set;
mod tasks;
mod watch;
mod worker;

use std::sync::Arc;

use clap::ValueEnum;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

pub(crate) use files::{TOKEN, has_git};
pub(crate) use queue::QueueLog;
pub use scene::{Folder, NodeClients, Person, Scene};

/// A workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Workload {
    /// Single values: read, written, compared.
    Register,
    /// Transactions over lists.
    Append,
    /// Numbers that are only ever added.
    Set,
    /// What watchers are told.
    Watch,
    /// Tasks that one worker has at a time.
    Claims,
    /// Transfers between accounts.
    Bank,
    /// Files that people edit in checkouts.
    Files,
    /// Permissions that are granted and revoked.
    Rights,
    /// Fifty workers drain a plan. Runs only if it is named.
    Queue,
    /// Checkouts advance a trunk and report branches. Runs only if it is named.
    Git,
}

/// A workload that has begun.
pub struct Running {
    /// They end when the scene is stopped.
    pub workers: JoinSet<()>,
    /// What is asked last, once all workers have ended and all faults are healed.
    pub final_reads: BoxFuture<'static, ()>,
}

impl Workload {
    /// Those that run by default.
    pub const ALL: [Self; 8] =
        [Self::Register, Self::Append, Self::Set, Self::Watch, Self::Claims, Self::Bank, Self::Files, Self::Rights];

    /// Its name in a history.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Register => "register",
            Self::Append => "append",
            Self::Set => "set",
            Self::Watch => "watch",
            Self::Claims => "claims",
            Self::Bank => "bank",
            Self::Files => "files",
            Self::Rights => "rights",
            Self::Queue => "queue",
            Self::Git => "git",
        }
    }

    /// Its part of the run's operations, as a ratio to the others.
    pub(crate) fn weight(self) -> u32 {
        match self {
            Self::Register => 6,
            Self::Append | Self::Set | Self::Bank | Self::Watch => 3,
            Self::Claims | Self::Files | Self::Rights | Self::Queue | Self::Git => 2,
        }
    }

    /// Why it can't run here; `None` = it can.
    #[must_use]
    pub fn missing(self, scene: &Scene) -> Option<&'static str> {
        match self {
            Self::Files if scene.checkouts.is_empty() || scene.files_project.is_none() => {
                Some("there are no checkouts that this machine can edit")
            }
            Self::Rights if scene.people.is_empty() => Some("there is no user whose permissions could be changed"),
            Self::Register
            | Self::Append
            | Self::Set
            | Self::Watch
            | Self::Claims
            | Self::Bank
            | Self::Files
            | Self::Rights
            | Self::Queue
            | Self::Git => None,
        }
    }

    /// Makes what it needs, and begins.
    ///
    /// # Errors
    /// Where the cluster doesn't take what it needs: no fault has begun yet.
    pub async fn start(self, scene: &Arc<Scene>) -> anyhow::Result<Running> {
        let scene = Arc::clone(scene);
        match self {
            Self::Register => Box::pin(register::start(scene)).await,
            Self::Append => Box::pin(append::start(scene)).await,
            Self::Set => Box::pin(set::start(scene)).await,
            Self::Watch => Box::pin(watch::start(scene)).await,
            Self::Claims => Box::pin(claims::start(scene)).await,
            Self::Bank => Box::pin(bank::start(scene)).await,
            Self::Files => Box::pin(files::start(scene)).await,
            Self::Git => Box::pin(git::start(scene)).await,
            Self::Queue => Box::pin(queue::start(scene)).await,
            Self::Rights => Ok(rights::start(scene)),
        }
    }
}
