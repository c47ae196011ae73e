//! Consensus: orders commands in one replicated log, and hides openraft from the crates above.
//!
//! ```text
//!   propose                         read_barrier                    peers
//!      |                                |                             |  mutual TLS: [`net`]
//!      v                                v                             v
//!   proposer: gathers, seals       reader: ReadIndex,           network::server: gate, then ...
//!      |       or forwards              one round for many           |
//!      v                                v                             v
//!   +--------------------------------- openraft ---------------------------------+
//!   |   log (storage::log)          network::client            applier           |
//!   +-----------------------------------------------------------------------------+
//!                                                                   |  opens, decodes
//!                                                                   v
//!                                                            storage::tables --> outcomes --> proposer
//! ```
//!
//! [`Consensus`] is the handle, and [`ConsensusConfig`] its configuration.
//!
//! | module | responsibility |
//! |---|---|
//! | `proposer` | batches and encrypts commands on the leader, or forwards them to it |
//! | `reader` | linearizable reads on any node |
//! | `network` | the peer protocol, which checks each call against the caller's certificate |
//! | `applier` | applies committed entries to the tables |
//! | `elections` | decides when this node campaigns |
//! | `readiness` | observes whether a write can commit |
//! | `lost_data` | detects nodes that return with a shorter log |
//! | `handover` | transfers leadership when this node stops or can't write |
//! | `audit` | compares state digests with other nodes |
//! | `keys` | distributes data keys |
//! | `levels` | tracks the cluster level that each member supports |
//!
//! It is designed for a single-threaded runtime. Snapshots and large entries are handled on other threads.
//! `zyflow-machine` gives commands their meaning, and `zyflow-storage` makes them durable.

mod applier;
mod audit;
mod clock;
mod config;
mod consensus;
mod delay;
mod elections;
mod error;
mod fatal;
mod forget;
mod handover;
mod keys;
mod leadership;
mod levels;
pub mod log;
mod lost_data;
mod membership;
mod metrics;
pub mod net;
mod network;
mod proposer;
mod reader;
mod readiness;
mod seldom;
mod shared;
mod standing;
mod status;
mod trim;

pub use crate::metrics::{Counts, Timings};
pub use audit::{PeerDigests, Verdict, judge};
pub use clock::{CLOCK_AHEAD_MAX, Clock, SystemClock};
pub use config::{
    APPEND_ENTRIES_MAX, BACKLOG_OPS_MAX, ConsensusConfig, DISTANCE_MAX, ELECTION_TIMEOUT_MAX, ELECTION_TIMEOUT_MIN,
    EMPTY_VOTES_MAX, ENTRIES_KEPT, HEARTBEAT, SNAPSHOT_ENTRIES, SNAPSHOT_TIMEOUT,
};
pub use consensus::{Consensus, Consistency};
pub use error::{Fate, MembershipError, ProposeError, Reach, ReadError, StartError};
pub use keys::{KeyHolder, KeysAsked, KeysHeld};
pub use levels::MemberLevel;
pub use membership::PROMOTE_LAG_MAX;
pub use proposer::{CHANGES_PER_ENTRY_MAX, WRITES_IN_FLIGHT};
pub use standing::Standing;
pub use status::{Role, Status};
pub use zyflow_storage::types::{NodeId, NodeInfo};
