//! What happens to a cluster as a whole: nodes are replaced, upgraded or fall far behind, keys change, backups are made.

use std::time::Duration;

use anyhow::Context;
use tokio::time::{Instant, sleep};
use zyflow_client::Session;
use zyflow_machine::command::{Body, TaskField};
use zyflow_machine::id::RecordId;

use super::{Done, Place, Stage};
use crate::world::machine::Machine;
use crate::world::{BACKUP, World};

/// What a leader logs when it cuts its log: whoever lacks an entry from before that needs a snapshot.
const CUT: &str = "cutting the log";

/// What a node logs once it has one.
const INSTALLED: &str = "installed a snapshot";

/// How long a node may take to get a snapshot, and the others to have one.
const SNAPSHOT_WITHIN: Duration = Duration::from_secs(45);

/// How long a node may take to start, or to refuse to.
const STARTS_WITHIN: Duration = Duration::from_secs(20);

/// Between two looks at something that is awaited.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// Entries that are added to the log between two looks, and the bytes of each: at most 400 entries and 3 MB a second.
const BALLAST_ENTRIES: usize = 100;
const BALLAST_BYTES: usize = 8 << 10;

/// How long one of them may take.
const BALLAST_WITHIN: Duration = Duration::from_secs(2);

/// A node goes for good, and an empty one takes its place.
pub(super) async fn replace(stage: &mut Stage<'_>) -> anyhow::Result<Done> {
    let Some(number) = wiped(stage) else { return Ok(keeps_a_checkout()) };
    let Ok(turn) = stage.world.changing.try_lock() else { return Ok(another_changes()) };
    stage.begun();
    let id = stage.world.replace(number, &turn).await?;
    stage.lasts().await;
    Ok(Done::Healed(format!("machine {number} has node {id} now")))
}

/// A disk forgets. Its node says so and isn't trusted any more: an empty one takes its place.
pub(super) async fn bit_flips(stage: &mut Stage<'_>, place: Place, flips: u16) -> anyhow::Result<Done> {
    let Some(number) = wiped(stage) else { return Ok(keeps_a_checkout()) };
    let Ok(turn) = stage.world.changing.try_lock() else { return Ok(another_changes()) };
    let machine = stage.world.machine(number)?;
    machine.kill().await?;
    let folder = match place {
        Place::Log => "log",
        Place::Tables => "tables",
    };
    let flipped = machine.flip_bits(folder, flips, &mut stage.random)?;
    machine.let_up().await?;
    stage.begun();
    stage.lasts().await;
    // Until it has read them.
    let (client, end) = (stage.world.client_of_only(number)?, Instant::now() + STARTS_WITHIN);
    while Instant::now() < end && machine.ended().await.is_none() && client.node_status(0, LOOK_INTERVAL).await.is_err()
    {
        sleep(LOOK_INTERVAL).await;
    }
    let became = if machine.ended().await.is_some() { "it didn't start with them" } else { "it ran with them" };
    let id = stage.world.replace(number, &turn).await?;
    if flipped == 0 {
        return Ok(Done::Skipped("nothing was written there yet".to_owned()));
    }
    Ok(Done::Healed(format!("{flipped} bits flipped, {became}, and machine {number} has node {id} now")))
}

/// The one machine of a fault that may be wiped.
fn wiped(stage: &Stage<'_>) -> Option<u64> {
    stage.hit.iter().copied().find(|number| stage.world.may_be_wiped(*number))
}

fn keeps_a_checkout() -> Done {
    Done::Skipped("these machines have checkouts, or belong to the released program, and aren't wiped".to_owned())
}

fn another_changes() -> Done {
    Done::Skipped("another node is being replaced, or gets a snapshot".to_owned())
}

/// Nodes of the released program run today's for a while.
pub(super) async fn upgrade(stage: &mut Stage<'_>) -> anyhow::Result<Done> {
    let config = stage.world.config();
    let Some(released) = &config.released else {
        return Ok(Done::Skipped("the nodes already run this release: see --released".to_owned()));
    };
    for machine in stage.machines() {
        exchange(machine, &config.zyflowd).await?;
    }
    stage.begun();
    stage.lasts().await;
    for machine in stage.machines() {
        exchange(machine, released).await?;
    }
    Ok(Done::Healed(format!("{} nodes ran this release", stage.hit.len())))
}

async fn exchange(machine: &Machine, program: &std::path::Path) -> anyhow::Result<()> {
    machine.use_program(program).await;
    machine.stop().await?;
    machine.let_up().await?;
    Ok(())
}

/// A node is away for so long that it gets a snapshot when it comes back.
pub(super) async fn snapshot(stage: &mut Stage<'_>) -> anyhow::Result<Done> {
    let number = *stage.hit.first().context("a node is hit")?;
    let machine = stage.world.machine(number)?;
    let log = machine.log();
    let Ok(_turn) = stage.world.changing.try_lock() else { return Ok(another_changes()) };
    let said = std::fs::read_to_string(&log)?.len();
    machine.kill().await?;
    stage.begun();
    let (mut has, mut is_cut, end) = (None, false, stage.end.max(Instant::now() + SNAPSHOT_WITHIN));
    let ballast = Session::new(stage.world.client(), "jepsen", 0);
    while !is_cut && Instant::now() < end {
        if let Some(status) = stage.world.leader_status().await {
            let has = *has.get_or_insert(status.last_log_index);
            is_cut = cut_to(stage.world).await.is_some_and(|cut| cut > has);
        }
        let pause = sleep(LOOK_INTERVAL);
        lengthen_log(&ballast).await;
        pause.await;
    }
    machine.let_up().await?;
    if !is_cut {
        return Ok(Done::Skipped(format!("too little was written for node {number} to need a snapshot")));
    }
    let end = Instant::now() + SNAPSHOT_WITHIN;
    while Instant::now() < end {
        if std::fs::read_to_string(&log)?.get(said..).is_some_and(|new| new.contains(INSTALLED)) {
            return Ok(Done::Healed(format!("node {number} got a snapshot")));
        }
        sleep(LOOK_INTERVAL).await;
    }
    Ok(Done::Skipped(format!("node {number} came back without a snapshot")))
}

/// Makes the log longer and the state no larger, by commands that are rejected. A leader keeps its log for a node that is away as long as that is
/// much shorter than a snapshot, and by the workloads alone the snapshot grows faster.
async fn lengthen_log(session: &Session) {
    for _ in 0..BALLAST_ENTRIES {
        let fields = vec![TaskField::Note(".".repeat(BALLAST_BYTES))];
        let body = Body::SetTask { task: RecordId::ROOT, expected: None, fields, mark: None };
        if session.propose(body, BALLAST_WITHIN).await.is_err() {
            // Another fault is in the way.
            return;
        }
    }
}

/// Up to which entry the leader's log is known to be cut. This reads where its last cut began, because that cut itself may still be pending.
async fn cut_to(world: &World) -> Option<u64> {
    let leader = world.machine(world.leader().await?).ok()?;
    let said = std::fs::read_to_string(leader.log()).ok()?;
    let line = said.lines().rev().find(|line| line.contains(CUT))?;
    serde_json::from_str::<serde_json::Value>(line).ok()?["from"].as_u64()
}

/// A new data key, which all nodes then have in their key file.
pub(super) async fn new_key(stage: &mut Stage<'_>) -> anyhow::Result<Done> {
    stage.begun();
    let rotated = stage.world.rotate_key().await;
    stage.lasts().await;
    Ok(match rotated {
        Ok(()) => Done::Healed("there is a new data key".to_owned()),
        Err(error) => Done::Skipped(format!("the data key can't change now: {error:#}")),
    })
}

/// Adds to the backup of the run.
pub(super) async fn backup(stage: &mut Stage<'_>) -> anyhow::Result<Done> {
    stage.begun();
    let made = stage.world.command(&["backup", "create", BACKUP]).await;
    stage.lasts().await;
    Ok(match made {
        Ok(_) => Done::Healed("a backup was made".to_owned()),
        Err(error) => Done::Skipped(format!("no backup can be made now: {error:#}")),
    })
}
