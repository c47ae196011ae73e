//! Faults of single machines: processes, clocks, disks.

use std::time::Duration;

use rand::RngExt;
use tokio::time::{Instant, sleep};

use super::{Done, Stage};

/// Between two looks at something that is awaited.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

pub(super) async fn kill(stage: &mut Stage<'_>) -> anyhow::Result<Done> {
    let mut killed = 0;
    for machine in stage.machines() {
        killed += usize::from(machine.kill().await?.is_some());
    }
    stage.begun();
    stage.lasts().await;
    for machine in stage.machines() {
        machine.let_up().await?;
    }
    Ok(happened(killed, "processes killed"))
}

pub(super) async fn pause(stage: &mut Stage<'_>) -> anyhow::Result<Done> {
    let mut paused = Vec::new();
    for machine in stage.machines() {
        paused.extend(machine.pause().await?.map(|pid| (machine, pid)));
    }
    stage.begun();
    stage.lasts().await;
    let mut stood = 0;
    for (machine, pid) in paused {
        stood += usize::from(machine.resume(pid).await?);
    }
    Ok(happened(stood, "processes were suspended"))
}

pub(super) async fn power_cut(stage: &mut Stage<'_>, is_torn: bool) -> anyhow::Result<Done> {
    let seed = stage.random.random();
    let cuts = futures::future::join_all(stage.machines().map(|machine| machine.cut_power(seed, is_torn))).await;
    let cuts: Vec<_> = cuts.into_iter().collect::<anyhow::Result<Vec<_>>>()?.into_iter().flatten().collect();
    if cuts.is_empty() {
        return Ok(Done::Skipped("the nodes have no disks of their own".to_owned()));
    }
    stage.begun();
    stage.lasts().await;
    for machine in stage.machines() {
        machine.let_up().await?;
    }
    let saved: u64 = cuts.iter().map(|cut| cut.pages_saved).sum();
    Ok(Done::Healed(format!("{} machines lost unsynced data, except for {saved} pages", cuts.len())))
}

pub(super) async fn clock(stage: &mut Stage<'_>, offset_ms: i64) -> anyhow::Result<Done> {
    let readings = |stage: &Stage<'_>| -> anyhow::Result<u64> {
        let met: std::io::Result<Vec<_>> = stage.machines().map(|machine| machine.controls.met()).collect();
        Ok(met?.iter().map(|met| met.clock_readings).sum())
    };
    let before = readings(stage)?;
    for machine in stage.machines() {
        machine.controls.shift_clock(offset_ms)?;
    }
    stage.begun();
    stage.lasts().await;
    for machine in stage.machines() {
        machine.controls.shift_clock(0)?;
    }
    Ok(happened(usize::try_from(readings(stage)? - before)?, "readings of a wrong clock"))
}

pub(super) async fn full_disk(stage: &mut Stage<'_>) -> anyhow::Result<Done> {
    let mut filled = 0;
    for machine in stage.machines() {
        filled += usize::from(machine.fill_disk()?);
    }
    if filled == 0 {
        return Ok(Done::Skipped("the nodes have no disks of their own".to_owned()));
    }
    stage.begun();
    stage.lasts().await;
    for machine in stage.machines() {
        machine.make_room()?;
    }
    Ok(happened(filled, "full disks"))
}

pub(super) async fn sync_error(stage: &mut Stage<'_>) -> anyhow::Result<Done> {
    let mut failed = 0;
    for machine in stage.machines() {
        machine.allow_to_stop();
        machine.controls.fail_syncs(1)?;
    }
    stage.begun();
    for machine in stage.machines() {
        let before = machine.controls.met()?.syncs_failed;
        while machine.controls.met()?.syncs_failed == before && Instant::now() < stage.end {
            sleep(LOOK_INTERVAL).await;
        }
        machine.controls.fail_syncs(0)?;
        failed += usize::from(machine.controls.met()?.syncs_failed > before);
    }
    stage.lasts().await;
    Ok(happened(failed, "syncs of a log failed"))
}

pub(super) async fn slow_disk(stage: &mut Stage<'_>, by: Duration) -> anyhow::Result<Done> {
    let mut delayed = 0;
    for machine in stage.machines() {
        delayed += machine.controls.met()?.syncs_delayed;
        machine.controls.delay_syncs(by)?;
    }
    stage.begun();
    stage.lasts().await;
    let mut after = 0;
    for machine in stage.machines() {
        machine.controls.delay_syncs(Duration::ZERO)?;
        after += machine.controls.met()?.syncs_delayed;
    }
    Ok(happened(usize::try_from(after - delayed)?, "slow syncs"))
}

pub(super) async fn slow_election(stage: &mut Stage<'_>) -> anyhow::Result<Done> {
    let machines = stage.world.machines();
    let delay = |by| machines.iter().try_for_each(|machine| machine.controls.delay_syncs(by));
    delay(Duration::from_millis(150))?;
    let killed = kill(stage).await;
    delay(Duration::ZERO)?;
    killed
}

pub(super) fn happened(count: usize, what: &str) -> Done {
    if count == 0 { Done::Skipped(format!("no {what}")) } else { Done::Healed(format!("{count} {what}")) }
}
