//! Faults of the network between nodes. Clients reach every node all the time.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep_until};

use super::{Done, Partition, Stage};
use crate::world::switch::{Direction, Trouble};

/// How long a flapping link is up, or down, each time.
const FLAP: Duration = Duration::from_millis(250);

/// What a partition does to packets of one direction.
const CUT: Trouble = Trouble { is_cut: true, loss: 0, delay: Duration::ZERO, jitter: Duration::ZERO };

type Troubles = BTreeMap<Direction, Trouble>;

pub(super) async fn partition(stage: &mut Stage<'_>, kind: Partition) -> anyhow::Result<Done> {
    let leader = stage.world.leader().await;
    let mut random = StdRng::seed_from_u64(stage.random.random());
    let Some(cuts) = cuts(kind, &stage.world.node_ids(), &stage.hit, leader, &mut random) else {
        return Ok(Done::Skipped("it needs a leader, and more nodes than there are".to_owned()));
    };
    let flaps = kind == Partition::Flapping;
    apply(stage, cuts.into_iter().map(|direction| (direction, CUT)).collect(), flaps).await
}

/// The same trouble for all packets from and to the nodes that are hit.
pub(super) async fn trouble(stage: &mut Stage<'_>, trouble: Trouble) -> anyhow::Result<Done> {
    let all = stage.world.node_ids();
    let is_hit = |(from, to): &Direction| stage.hit.contains(from) || stage.hit.contains(to);
    let troubles = directions(&all).filter(is_hit).map(|direction| (direction, trouble)).collect();
    apply(stage, troubles, false).await
}

/// Each pair of nodes has a distance of its own.
pub(super) async fn distances(stage: &mut Stage<'_>, from_ms: u64, to_ms: u64) -> anyhow::Result<Done> {
    let all = stage.world.node_ids();
    let mut troubles = Troubles::new();
    for (one, other) in directions(&all).filter(|(one, other)| one < other) {
        let round_trip = Duration::from_millis(stage.random.random_range(from_ms..=to_ms.max(from_ms)));
        let trouble = Trouble { delay: round_trip / 2, ..Trouble::default() };
        troubles.extend([((one, other), trouble), ((other, one), trouble)]);
    }
    apply(stage, troubles, false).await
}

async fn apply(stage: &Stage<'_>, troubles: Troubles, flaps: bool) -> anyhow::Result<Done> {
    let Some(switch) = stage.world.switch() else {
        return Ok(Done::Skipped("network faults aren't available on this machine".to_owned()));
    };
    let before = switch.counted(troubles.keys());
    let mut fault = switch.begin(troubles.clone());
    stage.begun();
    if flaps {
        while Instant::now() < stage.end {
            sleep_until((Instant::now() + FLAP).min(stage.end)).await;
            switch.end(fault);
            sleep_until((Instant::now() + FLAP).min(stage.end)).await;
            fault = switch.begin(troubles.clone());
        }
    }
    stage.lasts().await;
    switch.end(fault);
    let counted = switch.counted(troubles.keys()).since(before);
    Ok(if counted.dropped + counted.delayed == 0 {
        Done::Skipped("no packet was affected".to_owned())
    } else {
        Done::Healed(format!("{} packets lost, {} late", counted.dropped, counted.delayed))
    })
}

fn directions(nodes: &[u64]) -> impl Iterator<Item = Direction> {
    nodes.iter().flat_map(|from| nodes.iter().map(|to| (*from, *to))).filter(|(from, to)| from != to)
}

/// Who doesn't hear whom: (from, to). `None` = there are too few nodes, or there is no leader.
fn cuts(
    kind: Partition,
    nodes: &[u64],
    hit: &[u64],
    leader: Option<u64>,
    random: &mut StdRng,
) -> Option<Vec<Direction>> {
    let mut shuffled = nodes.to_vec();
    shuffled.shuffle(random);
    let minority = (nodes.len() - 1) / 2;
    let alone = *hit.choose(random)?;
    let between = |side: &[u64], others: &[u64]| {
        let is_cut = |(from, to): &Direction| {
            (side.contains(from) && others.contains(to)) || (others.contains(from) && side.contains(to))
        };
        directions(nodes).filter(is_cut).collect::<Vec<_>>()
    };
    let without = |some: &[u64]| nodes.iter().copied().filter(|node| !some.contains(node)).collect::<Vec<_>>();
    let cuts = match kind {
        Partition::One | Partition::Flapping => between(&[alone], &without(&[alone])),
        Partition::Halves => {
            let (half, other) = shuffled.split_at(nodes.len() / 2);
            between(half, other)
        }
        Partition::Ring => {
            // So many on each side that everybody hears a majority, themselves included.
            let reach = (nodes.len() / 2).div_ceil(2);
            let place = |node: u64| shuffled.iter().position(|other| *other == node);
            let is_far = |(from, to): &Direction| {
                let (Some(from), Some(to)) = (place(*from), place(*to)) else { return false };
                let steps = from.abs_diff(to);
                steps.min(nodes.len() - steps) > reach
            };
            directions(nodes).filter(is_far).collect()
        }
        Partition::Bridge => {
            let (half, other) = shuffled.get(1..)?.split_at((nodes.len() - 1) / 2);
            between(half, other)
        }
        Partition::LeaderInMinority | Partition::LeaderInMajority => {
            let leader = leader?;
            shuffled.retain(|node| *node != leader);
            if kind == Partition::LeaderInMinority {
                shuffled.insert(0, leader);
            }
            let side = shuffled.get(..minority)?;
            between(side, &without(side))
        }
        Partition::Partial => {
            let leader = leader?;
            shuffled.retain(|node| *node != leader);
            let majority = shuffled.get(..=nodes.len() / 2)?;
            let sides = [majority, &[leader, majority[0]]];
            directions(nodes)
                .filter(|(from, to)| !sides.iter().any(|side| side.contains(from) && side.contains(to)))
                .collect()
        }
        Partition::OneWay => directions(nodes).filter(|(_, to)| *to == alone).collect(),
    };
    (!cuts.is_empty()).then_some(cuts)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const NODES: [u64; 5] = [1, 2, 3, 4, 5];

    /// Whom each node hears in both directions, themselves included.
    fn heard(kind: Partition, seed: u64) -> Vec<usize> {
        let mut random = StdRng::seed_from_u64(seed);
        let cuts: BTreeSet<Direction> = cuts(kind, &NODES, &[2], Some(3), &mut random).unwrap().into_iter().collect();
        let hears = |a: u64, b: u64| !cuts.contains(&(a, b)) && !cuts.contains(&(b, a));
        NODES.iter().map(|one| NODES.iter().filter(|other| hears(*one, **other)).count()).collect()
    }

    fn sorted(kind: Partition, seed: u64) -> Vec<usize> {
        let mut heard = heard(kind, seed);
        heard.sort_unstable();
        heard
    }

    #[test]
    fn each_partition_has_its_shape() {
        for seed in 0..20 {
            assert_eq!(heard(Partition::One, seed), [4, 1, 4, 4, 4]);
            assert_eq!(heard(Partition::OneWay, seed), [4, 1, 4, 4, 4]);
            assert_eq!(sorted(Partition::Halves, seed), [2, 2, 3, 3, 3]);
            assert_eq!(sorted(Partition::Ring, seed), [3; 5], "everybody hears a majority");
            assert_eq!(sorted(Partition::Bridge, seed), [3, 3, 3, 3, 5]);
            assert_eq!(sorted(Partition::Partial, seed), [1, 2, 3, 3, 4]);
            assert_eq!(heard(Partition::LeaderInMinority, seed)[2], 2);
            assert_eq!(heard(Partition::LeaderInMajority, seed)[2], 3);
        }
    }

    #[test]
    fn one_way_cuts_what_a_node_hears_and_not_what_it_says() {
        let mut random = StdRng::seed_from_u64(1);
        let cuts = cuts(Partition::OneWay, &NODES, &[2], None, &mut random).unwrap();
        assert_eq!(cuts, [(1, 2), (3, 2), (4, 2), (5, 2)]);
    }

    #[test]
    fn three_nodes_make_no_ring_and_nobody_leads_without_a_leader() {
        let mut random = StdRng::seed_from_u64(1);
        assert_eq!(cuts(Partition::Ring, &[1, 2, 3], &[2], Some(1), &mut random), None);
        assert_eq!(cuts(Partition::LeaderInMinority, &NODES, &[2], None, &mut random), None);
    }
}
