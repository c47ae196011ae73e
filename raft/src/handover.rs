//! When a leader lets another one lead by itself: before it stops, and when it can't write.
//!
//! ```text
//!   disk under the reserve  --+                    +-- a voter that has room and the time  --> hand over
//!   clock ahead of a majority +--> who else could? +-- nobody                              --> go on leading, refuse writes
//! ```
//! Followers say in every answer whether they have room, and show their clocks, so the leader knows who could do better. Where nobody could,
//! nothing moves: full disks or wrong clocks everywhere make no leader hand to and fro. One that was elected and can't write hands over as
//! soon as it has heard of a better one, so elections needn't know any of this. A node of a release that says nothing of its disk is taken
//! for one with room, and is the last choice.
//!
//! Deliberately not here: how leadership is transferred (`membership`), and what a leader refuses meanwhile (`proposer`).

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior};
use tracing::{info, warn};
use zyflow_storage::types::NodeId;

use crate::error::MembershipError;
use crate::network::peers::Room;
use crate::shared::{Route, Shared, stopped};

/// How long a leader tries to hand over: an heir that is a moment behind needs some hundred milliseconds, and an election that the others
/// hold without this node takes no longer than this.
pub(crate) const HANDOVER_DEADLINE: Duration = Duration::from_secs(2);

/// An heir that hasn't answered for so long is stopping too, or gone: several heartbeats.
const HEIR_SILENCE_MAX: Duration = Duration::from_secs(1);

/// How likely a voter can write, should it lead. In order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Ability {
    /// It has answered no append yet.
    Unheard,
    /// Its disk is nearly full, or its clock is ahead of a majority.
    Hindered,
    /// It doesn't say.
    Unknown,
    /// It has room.
    Able,
}

/// What a leader knows of a voter that could lead next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Heir {
    // The order of the fields is that of their weight.
    ability: Ability,
    /// The newest entry that it is known to have.
    matched: u64,
    node: NodeId,
}

impl Shared {
    /// The voter that leads next, should this leader have to stop: of those that answer the one that can write, and has most of the log.
    pub(crate) fn heir(&self) -> Option<NodeId> {
        self.heirs().max().map(|heir| heir.node)
    }

    /// The voter that leads next because this leader can't write; `None`: nobody is known to do better.
    pub(crate) fn able_heir(&self) -> Option<NodeId> {
        self.heirs().filter(|heir| heir.ability > Ability::Hindered).max().map(|heir| heir.node)
    }

    /// Whether a voter that answers may be able to write, as far as this leader knows by now. Right after an election it knows nothing yet.
    pub(crate) fn may_be_relieved(&self) -> bool {
        self.heirs().any(|heir| heir.ability != Ability::Hindered)
    }

    /// Whether a voter couldn't write, should it lead.
    pub(crate) fn is_hindered(&self, voter: NodeId) -> bool {
        self.ability(voter) == Ability::Hindered
    }

    fn heirs(&self) -> impl Iterator<Item = Heir> {
        let own = self.config.node_id;
        let matched = self.matched();
        let others = self.voters().into_iter().filter(move |node| *node != own && !self.is_silent(*node));
        others.filter_map(move |node| {
            let matched = *matched.get(&node)?;
            Some(Heir { ability: self.ability(node), matched, node })
        })
    }

    fn ability(&self, node: NodeId) -> Ability {
        match self.peers.room(node) {
            Room::Unheard => Ability::Unheard,
            Room::Low => Ability::Hindered,
            Room::Untold | Room::Enough if self.clock_ahead(node).is_some() => Ability::Hindered,
            Room::Untold => Ability::Unknown,
            Room::Enough => Ability::Able,
        }
    }

    /// Hands over, if this node leads and there is an heir.
    pub(crate) async fn hand_over(&self) {
        if self.route() != Route::Here || self.failure().is_some() {
            return;
        }
        let Some(heir) = self.heir() else { return };
        match self.hand_to(heir).await {
            Ok(()) => info!(heir, "handed leadership over"),
            Err(error) => warn!(%error, heir, "stopping without having handed over: the others will elect a leader"),
        }
    }

    async fn hand_to(&self, heir: NodeId) -> Result<(), MembershipError> {
        tokio::select! {
            handed = self.transfer_leader(heir, Instant::now() + HANDOVER_DEADLINE) => handed,
            () = self.silence_of(heir) => Err(MembershipError::DeadlineExceeded { what: "handing over to an unresponsive node" }),
        }
    }

    /// Waits until a peer hasn't answered for a while: a whole cluster that stops has no heir.
    async fn silence_of(&self, peer: NodeId) {
        let mut looks = tokio::time::interval(self.config.heartbeat);
        while !self.is_silent(peer) {
            looks.tick().await;
        }
    }

    fn is_silent(&self, peer: NodeId) -> bool {
        self.peers.silence(peer).is_none_or(|silence| silence > HEIR_SILENCE_MAX)
    }
}

/// Hands over whenever this node leads, can't write, and another one can. Runs until the node stops.
pub(crate) async fn relieve(shared: Arc<Shared>, mut stop: watch::Receiver<bool>) {
    let mut looks = tokio::time::interval(shared.config.heartbeat);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = looks.tick() => {}
            () = stopped(&mut stop) => return,
        }
        if shared.route() != Route::Here || shared.failure().is_some() {
            continue;
        }
        let Some(hindrance) = shared.hindrance() else { continue };
        let Some(heir) = shared.able_heir() else { continue };
        warn!(%hindrance, heir, "this leader can't write: another node takes over");
        let handed = tokio::select! {
            handed = shared.hand_to(heir) => handed,
            () = stopped(&mut stop) => return,
        };
        if let Err(error) = handed {
            warn!(%error, heir, "leadership couldn't be handed over yet");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_can_write_goes_before_who_has_more_of_the_log() {
        let heir = |ability, matched, node| Heir { ability, matched, node };
        let heirs = [heir(Ability::Hindered, 9, 1), heir(Ability::Unknown, 8, 2), heir(Ability::Able, 7, 3)];
        assert_eq!(heirs.iter().max().map(|heir| heir.node), Some(3));
        assert_eq!(heirs[..2].iter().max().map(|heir| heir.node), Some(2));
        let equals = [heir(Ability::Able, 7, 3), heir(Ability::Able, 8, 2)];
        assert_eq!(equals.iter().max().map(|heir| heir.node), Some(2));
    }
}
