//! Levels of the members: what each knows, and has promised to know, so that a cluster uses nothing new before all can.
//!
//! ```text
//!   leader   --- append: promise level 2 ---->  member     writes it into its data folder's IDENTITY
//!            <-- reply: knows 2, promised 2 --
//!   all members promised it  ->  the leader proposes RaiseLevel { to: 2 }
//! ```
//!
//! Both travel with every append and its reply, heartbeats included. Who says nothing is of the first release and knows level 1.
//! Deliberately not here: when a level is asked for, and the data folder (`zyflow-node`, `upgrade`).

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use zyflow_machine::Level;
use zyflow_machine::command::{Author, Body, Command};
use zyflow_machine::outcome::Outcome;
use zyflow_storage::types::NodeId;

use crate::consensus::Consensus;
use crate::error::ProposeError;
use crate::network::proto;

/// What a member said counts while it was heard this lately: several heartbeats.
const HEARD_AGE_MAX: Duration = Duration::from_secs(2);

/// What one member says of levels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemberLevel {
    /// The highest that its program knows.
    pub knows: Level,
    /// The highest that it will know after every restart, since its data folder says so.
    pub promised: Level,
    /// Somebody asked it to keep the cluster from going higher.
    pub is_held: bool,
}

/// One per node.
#[derive(Debug)]
pub(crate) struct Levels {
    own: Mutex<MemberLevel>,
    /// What the leader wants everybody to promise.
    asked: watch::Sender<Level>,
    heard: Mutex<BTreeMap<NodeId, (MemberLevel, Instant)>>,
}

impl Default for Levels {
    fn default() -> Self {
        let own = MemberLevel { knows: Level::NEWEST, ..MemberLevel::default() };
        Self { own: Mutex::new(own), asked: watch::Sender::new(Level::FIRST), heard: Mutex::default() }
    }
}

impl Levels {
    fn own(&self) -> MemberLevel {
        *self.own.lock()
    }

    /// What this node, which leads, asks its members to promise.
    pub(crate) fn asked(&self) -> u32 {
        self.asked.borrow().0.into()
    }

    /// Notes what the leader asks for. A number that is no level asks for nothing.
    pub(crate) fn ask(&self, level: u32) {
        let level = Level(u16::try_from(level).unwrap_or_default()).max(Level::FIRST);
        self.asked.send_if_modified(|asked| std::mem::replace(asked, level) != level);
    }

    /// What this node says to its leader.
    pub(crate) fn said(&self) -> proto::MemberLevel {
        let MemberLevel { knows, promised, is_held } = self.own();
        proto::MemberLevel { knows: knows.0.into(), promised: promised.0.into(), is_held }
    }

    /// Notes what a member says; nothing = it is of the first release.
    pub(crate) fn hear(&self, member: NodeId, said: Option<&proto::MemberLevel>) {
        let level = |number: u32| Level(u16::try_from(number).unwrap_or(u16::MAX)).max(Level::FIRST);
        let said = said.map_or_else(MemberLevel::default, |said| MemberLevel {
            knows: level(said.knows),
            promised: level(said.promised),
            is_held: said.is_held,
        });
        self.heard.lock().insert(member, (said, Instant::now()));
    }

    /// What a member said, if that was lately.
    fn heard(&self, member: NodeId) -> Option<MemberLevel> {
        let heard = self.heard.lock();
        heard.get(&member).filter(|(_, at)| at.elapsed() <= HEARD_AGE_MAX).map(|(said, _)| *said)
    }
}

impl Consensus {
    /// The level that the state has got to here.
    #[must_use]
    pub fn level(&self) -> Level {
        self.inner.shared.tables.level()
    }

    /// What this node says of itself from now on.
    pub fn say_levels(&self, own: MemberLevel) {
        *self.inner.shared.peers.levels.own.lock() = own;
    }

    /// The level that the leader asks this node to promise; it may be lower than one that was promised before.
    #[must_use]
    pub fn asked_level(&self) -> Level {
        *self.inner.shared.peers.levels.asked.borrow()
    }

    /// Leaders only: asks all members, this node too, to promise a level.
    pub fn ask_for_level(&self, level: Level) {
        self.inner.shared.peers.levels.ask(level.0.into());
    }

    /// What every member says, as this node, which leads, has heard lately; `None` = it wasn't heard.
    #[must_use]
    pub fn member_levels(&self) -> BTreeMap<NodeId, Option<MemberLevel>> {
        let shared = &self.inner.shared;
        let (levels, status) = (&shared.peers.levels, shared.status());
        let said = |node: NodeId| if node == status.node_id { Some(levels.own()) } else { levels.heard(node) };
        status.voters.keys().chain(status.learners.keys()).map(|node| (*node, said(*node))).collect()
    }

    /// Raises the cluster's level. The caller has made sure that every member promised it.
    ///
    /// # Errors
    /// As [`Consensus::propose`]; it may be repeated.
    pub async fn raise_level(&self, to: Level, deadline: Instant) -> Result<Outcome, ProposeError> {
        let shared = &self.inner.shared;
        let author = Author { name: format!("node {}", shared.config.node_id), clock_ms: shared.peers.now_ms() };
        self.submit(Command { request: None, author, body: Body::RaiseLevel { to }, extension: None }, deadline).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_says_nothing_is_of_the_first_release() {
        let levels = Levels::default();
        levels.hear(2, None);
        assert_eq!(levels.heard(2), Some(MemberLevel::default()));
        assert_eq!(MemberLevel::default().knows, Level::FIRST);
        assert_eq!(levels.heard(3), None);
    }

    #[test]
    fn what_a_node_says_is_what_its_leader_hears() {
        let (member, leader) = (Levels::default(), Levels::default());
        leader.hear(2, Some(&member.said()));
        assert_eq!(leader.heard(2), Some(member.own()));
        assert_eq!(leader.heard(2).map(|said| said.knows), Some(Level::NEWEST));
    }

    #[test]
    fn numbers_that_are_no_level_ask_for_nothing() {
        let levels = Levels::default();
        for (number, asked) in [(0, 1), (2, 2), (70_000, 1)] {
            levels.ask(number);
            assert_eq!(levels.asked(), asked, "{number}");
        }
    }
}
