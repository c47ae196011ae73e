//! The order in which the state of ZyFlow changes: one replicated log, agreed on by a quorum.
//!
//! This crate hides openraft from everybody else: besides it only `storage::log` knows that there is one. Read it in this
//! order.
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
//!                                                            storage::tables --> outcomes --> whoever proposed
//! ```
//!
//! - [`Consensus`] is the handle; [`ConsensusConfig`] how it takes part.
//! - `proposer` makes few, large entries of many commands, on the leader; elsewhere it forwards them to the leader.
//! - `reader` lets any node serve linearizable reads.
//! - `network` is the protocol between nodes and the gate that holds every call against its caller's certificate.
//! - `applier` feeds committed entries to the tables.
//! - `lost_data` notices nodes that come back without what they had.
//! - `handover` lets another node lead where this one can't write, or stops.
//! - `audit` compares digests with the other nodes at one revision.
//! - `keys` lets nodes pass data keys on, and renews a log that is sealed under an old one.
//! - `levels` knows which members understand what is new, while they run different releases.
//!
//! Made for a runtime of one thread: nothing here blocks it but [`Tables::apply`](zyflow_storage::tables::Tables::apply),
//! which works in memory; snapshots are handled on threads of their own. Several threads work too, and make smaller batches.
//!
//! Deliberately not here: what a command means (machine), who may propose it, and what is durable when (storage).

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
mod levels;
pub mod log;
mod lost_data;
mod membership;
mod metrics;
pub mod net;
mod network;
mod proposer;
mod reader;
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
