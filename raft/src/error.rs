//! What can go wrong, by what the caller can do about it.
//!
//! Errors of a proposal say whether the command may have happened: that is the one thing a caller can't find out alone.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use zyflow_machine::Level;
use zyflow_storage::types::NodeId;

/// Why a node could not take part.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The timing doesn't hold together.
    #[error("the consensus configuration is not usable: {0}")]
    Config(String),
    /// openraft refused what it found in the log or the state machine.
    #[error("starting from the stored log and state: {0}")]
    Recovery(String),
    /// The peer port.
    #[error("preparing the peer port {address}")]
    Listen {
        /// What it should have listened on.
        address: String,
        /// Why it doesn't.
        #[source]
        source: std::io::Error,
    },
}

/// Whether a command that was not answered may have happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It did not, and will not.
    Nothing,
    /// It did, or will, or neither. Proposing it again is safe only with the same request id.
    Unknown,
}

impl fmt::Display for Fate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Fate::Nothing => "nothing was changed",
            Fate::Unknown => "it may still happen: check, or retry with the same request id",
        })
    }
}

/// Who answers, as far as this node knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reach {
    /// Voters that were heard from lately, this node included if it votes.
    pub reachable: BTreeSet<NodeId>,
    /// All voters.
    pub voters: BTreeSet<NodeId>,
}

impl fmt::Display for Reach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (reachable, voters) = (self.reachable.len(), self.voters.len());
        write!(f, "{reachable} of {voters} voters answer, {} are needed", voters / 2 + 1)?;
        let silent: Vec<NodeId> = self.voters.difference(&self.reachable).copied().collect();
        if silent.is_empty() { Ok(()) } else { write!(f, "; silent: {}", nodes(&silent)) }
    }
}

/// Nodes for people: "node 2", "nodes 2, 3".
fn nodes(ids: &[NodeId]) -> String {
    let list: Vec<String> = ids.iter().map(ToString::to_string).collect();
    format!("{} {}", if ids.len() == 1 { "node" } else { "nodes" }, list.join(", "))
}

/// Why a proposal was not answered with an outcome.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// No majority of voters could be reached before the deadline.
    #[error("no quorum: {reach}; {fate}")]
    NoQuorum {
        /// Who answers.
        reach: Reach,
        /// Whether it may have happened.
        fate: Fate,
    },
    /// The answer did not come in time though there is a quorum.
    #[error("no answer within {} ms; {fate}", waited.as_millis())]
    DeadlineExceeded {
        /// How long it was tried.
        waited: Duration,
        /// Whether it may have happened.
        fate: Fate,
    },
    /// The leader or the way to it was lost while the command was under way, and it carries no request id to try again with.
    #[error("the answer was lost: {reason}; {}", Fate::Unknown)]
    Lost {
        /// What was lost.
        reason: String,
    },
    /// SQLite is too far behind the log, or too many proposals wait.
    #[error("overloaded: {backlog} waiting, the limit is {limit}; try again later, {}", Fate::Nothing)]
    Overloaded {
        /// How much waits.
        backlog: u64,
        /// How much may.
        limit: u64,
    },
    /// Some members may not understand the command yet.
    #[error(
        "this needs cluster level {needed}, but the cluster is at level {level}. If it has just started, try \
         again in a moment; otherwise see `zyflow cluster upgrade`; {}",
        Fate::Nothing
    )]
    Level {
        /// The level since which the command exists.
        needed: Level,
        /// The cluster's.
        level: Level,
    },
    /// Too little disk is left to be sure that the log can be written.
    #[error(
        "disk full: {free} bytes are free, {needed} are kept in reserve; free some space on the node, {}",
        Fate::Nothing
    )]
    DiskFull {
        /// Bytes that are free.
        free: u64,
        /// Bytes that must stay free.
        needed: u64,
    },
    /// The leader's clock is ahead of a majority of the voters' clocks.
    #[error("the leader's clock is {} ms ahead of a majority: correct it, {}", ahead.as_millis(), Fate::Nothing)]
    ClockAhead {
        /// By how much.
        ahead: Duration,
    },
    /// The command can't be put into an entry.
    #[error("the command has {bytes} bytes, over the limit of {limit}: split it, {}", Fate::Nothing)]
    TooLarge {
        /// Its length when encoded.
        bytes: u64,
        /// How long it may be.
        limit: u64,
    },
    /// The leader could not read the command: it runs another release.
    #[error("the leader couldn't read the command: {reason}; {}", Fate::Nothing)]
    Malformed {
        /// What it said.
        reason: String,
    },
    /// This node is shutting down.
    #[error("this node is stopping; {0}")]
    Stopping(Fate),
    /// This node failed and must be restarted.
    #[error("this node has failed: {0}")]
    Fatal(String),
}

impl ProposeError {
    /// The same error of a command of which an earlier try may have happened, so that it doesn't claim that nothing did.
    pub(crate) fn after_a_lost_try(self) -> Self {
        let refused = match self {
            Self::NoQuorum { reach, .. } => return Self::NoQuorum { reach, fate: Fate::Unknown },
            Self::DeadlineExceeded { waited, .. } => return Self::DeadlineExceeded { waited, fate: Fate::Unknown },
            Self::Stopping(_) => return Self::Stopping(Fate::Unknown),
            Self::Lost { .. } | Self::Fatal(_) => return self,
            Self::Overloaded { .. } => "the leader is overloaded",
            Self::Level { .. } => "some members don't support it yet",
            Self::DiskFull { .. } => "the leader's disk is nearly full",
            Self::ClockAhead { .. } => "the leader's clock is ahead",
            Self::TooLarge { .. } => "it is too large",
            Self::Malformed { .. } => "the leader runs another release",
        };
        Self::Lost {
            reason: format!("the leader changed after the command was sent, and the next one refused it: {refused}"),
        }
    }
}

/// Why a read can't be served.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No majority of voters confirmed the leader before the deadline.
    #[error("no quorum: {0}")]
    NoQuorum(Reach),
    /// The state didn't get there in time.
    #[error("applied {applied} of {wanted} before the deadline: wait longer, or ask another node")]
    Behind {
        /// The newest applied revision.
        applied: u64,
        /// The revision that was waited for.
        wanted: u64,
    },
    /// There is a quorum, but the leader didn't answer in time.
    #[error("the leader did not confirm the read before the deadline")]
    DeadlineExceeded,
    /// This node is shutting down.
    #[error("this node is stopping")]
    Stopping,
    /// This node failed and must be restarted.
    #[error("this node has failed: {0}")]
    Fatal(String),
}

/// Why a change of membership or leadership didn't happen.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// Only the leader does this.
    #[error("this node isn't the leader: {}", leader.map_or("no leader is known, try again later".to_owned(), |leader| format!("ask node {leader}")))]
    NotLeader {
        /// Who leads, if it is known.
        leader: Option<NodeId>,
    },
    /// The cluster exists already.
    #[error("this node is in a cluster already: `zyflow cluster status` shows it")]
    AlreadyInitialised,
    /// No such node where one is needed.
    #[error("node {node} is not a {role} of this cluster")]
    NotA {
        /// Which node.
        node: NodeId,
        /// What it should have been.
        role: &'static str,
    },
    /// The id was another node's.
    #[error(
        "node {node} was removed, and ids are never used again: make the certificate and the configuration for {free}, or any \
             higher id"
    )]
    Removed {
        /// The id.
        node: NodeId,
        /// One that was never used.
        free: NodeId,
    },
    /// It is a member, at another address.
    #[error("node {node} is a member already, at {address}: `zyflow cluster address` changes that")]
    Elsewhere {
        /// Which node.
        node: NodeId,
        /// Where it is.
        address: String,
    },
    /// Another member has the address.
    #[error("{address} is the address of node {holder}: correct one of them")]
    AddressTaken {
        /// Whose it is.
        holder: NodeId,
        /// The address.
        address: String,
    },
    /// It is too far behind to vote.
    #[error("{}", lagging(*node, silent_at.as_deref(), (*matched, *committed, *limit)))]
    Lagging {
        /// Which node.
        node: NodeId,
        /// Where it should answer and never did.
        silent_at: Option<String>,
        /// The newest entry that it is known to have.
        matched: u64,
        /// The newest entry that is committed.
        committed: u64,
        /// How many it may lack.
        limit: u64,
    },
    /// It could never lead.
    #[error(
        "node {node} has a learner's certificate, so the others would refuse its votes: give it a voter's (certificates.sh, `node`), \
         restart it, and promote it again"
    )]
    LearnersCertificate {
        /// Which node.
        node: NodeId,
    },
    /// The voters after the change couldn't decide anything.
    #[error("{}", outnumbered(*node, reach))]
    Outnumbered {
        /// Which node was to be changed.
        node: NodeId,
        /// Who of the voters after the change answers.
        reach: Reach,
    },
    /// The change was refused.
    #[error("refused: {0}")]
    Refused(String),
    /// It did not take place in time.
    #[error("{what} did not happen before the deadline")]
    DeadlineExceeded {
        /// What was waited for.
        what: &'static str,
    },
    /// This node failed and must be restarted.
    #[error("this node has failed: {0}")]
    Fatal(String),
}

fn lagging(node: NodeId, silent_at: Option<&str>, (matched, committed, limit): (u64, u64, u64)) -> String {
    match silent_at {
        Some(address) => format!("{address} doesn't answer: start node {node}, which then gets the log by itself"),
        None => format!(
            "node {node} is behind: it has {matched} of {committed} committed entries, and may lack {limit}; try \
             again once it has caught up (`zyflow cluster status` shows its lag)"
        ),
    }
}

fn outnumbered(node: NodeId, reach: &Reach) -> String {
    if reach.voters.is_empty() {
        return format!("node {node} is the only voter: promote another one first");
    }
    format!(
        "changing node {node} would leave the cluster without a quorum: {reach}; nothing was changed, start or \
         remove the unreachable nodes first"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_name_nodes_as_people_do() {
        let reach = |reachable: &[NodeId], voters: &[NodeId]| Reach {
            reachable: reachable.iter().copied().collect(),
            voters: voters.iter().copied().collect(),
        };
        assert_eq!(reach(&[1], &[1, 2, 3]).to_string(), "1 of 3 voters answer, 2 are needed; silent: nodes 2, 3");
        assert_eq!(reach(&[1], &[1, 2]).to_string(), "1 of 2 voters answer, 2 are needed; silent: node 2");
        assert_eq!(reach(&[1, 2], &[1, 2]).to_string(), "2 of 2 voters answer, 2 are needed");
        let alone = MembershipError::Outnumbered { node: 1, reach: Reach::default() };
        assert_eq!(alone.to_string(), "node 1 is the only voter: promote another one first");
        let leader = |leader| MembershipError::NotLeader { leader }.to_string();
        assert_eq!(leader(Some(2)), "this node isn't the leader: ask node 2");
        assert!(leader(None).contains("no leader is known"), "{}", leader(None));
        let silent_at = Some("127.0.0.8:7101".to_owned());
        let absent = MembershipError::Lagging { node: 8, silent_at, matched: 0, committed: 28, limit: 512 };
        assert!(absent.to_string().starts_with("127.0.0.8:7101 doesn't answer: start node 8"), "{absent}");
    }
}
