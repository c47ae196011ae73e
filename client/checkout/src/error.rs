//! Why a checkout stops.

use std::io;
use std::path::{Path, PathBuf};

use crate::base::StoreError;
use crate::cluster::ClusterError;

/// Why a checkout stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The folder can't be opened.
    #[error("checkout {root} can't be opened")]
    Root {
        /// The folder.
        root: PathBuf,
        /// What the file system said.
        #[source]
        source: io::Error,
    },
    /// The folder is bound already, or one around it or inside it is.
    #[error("checkout {root} can't be bound: {}", bound(.other.as_deref()))]
    Bound {
        /// The folder.
        root: PathBuf,
        /// The bound folder around it; `None` = the folder itself is bound, or one inside it.
        other: Option<PathBuf>,
    },
    /// What an earlier release kept of replaced files can't be read.
    #[error(
        "the replaced files that an earlier release kept of checkout {root} can't be read; check the mode of the node's data folder"
    )]
    Keep {
        /// The folder.
        root: PathBuf,
        /// What the file system said.
        #[source]
        source: io::Error,
    },
    /// What is remembered can't be read or written.
    #[error("checkout {root}")]
    Store {
        /// The folder.
        root: PathBuf,
        /// What is wrong.
        #[source]
        source: StoreError,
    },
    /// The local state of the cluster can't be read.
    #[error("checkout {root}: the cluster's state can't be read")]
    Cluster {
        /// The folder.
        root: PathBuf,
        /// What is wrong.
        #[source]
        source: ClusterError,
    },
    /// Another folder stands where the bound one was.
    #[error("checkout {root} was replaced by another folder")]
    Replaced {
        /// The folder.
        root: PathBuf,
    },
    /// The checkout's thread couldn't be started, or panicked.
    #[error("the thread of checkout {root}: {reason}")]
    Thread {
        /// The folder.
        root: PathBuf,
        /// What happened.
        reason: String,
    },
}

fn bound(other: Option<&Path>) -> String {
    match other {
        Some(other) => {
            format!(
                "it is inside {}, which is bound; remove that checkout or bind a folder outside of it",
                other.display()
            )
        }
        None => "it, or a folder inside it, is already bound by a running checkout; remove that one first".to_owned(),
    }
}
