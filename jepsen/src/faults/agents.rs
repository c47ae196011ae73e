//! Faults of a machine with an agent. The people at it go on editing meanwhile.

use anyhow::Context;
use rand::RngExt;

use super::machines::happened;
use super::{AgentFault, Done, Stage};

pub(super) async fn perform(stage: &mut Stage<'_>, fault: AgentFault) -> anyhow::Result<Done> {
    let agent = stage.world.agent(*stage.hit.first().context("an agent is hit")?)?;
    match fault {
        AgentFault::Kill => {
            let was_running = agent.kill().await?;
            stage.begun();
            stage.lasts().await;
            agent.let_up().await?;
            Ok(happened(usize::from(was_running), "agent killed"))
        }
        AgentFault::Partition => {
            if stage.world.switch().is_none() {
                return Ok(Done::Skipped("network faults aren't available on this machine".to_owned()));
            }
            let before = agent.unplug().await?;
            stage.begun();
            stage.lasts().await;
            let lost = agent.plug_in().await? - before;
            Ok(happened(usize::try_from(lost)?, "packets of the agent lost"))
        }
        AgentFault::PowerCut => {
            if !agent.cut_power(stage.random.random()).await? {
                return Ok(Done::Skipped("the agents have no disks of their own".to_owned()));
            }
            stage.begun();
            stage.lasts().await;
            agent.let_up().await?;
            Ok(Done::Healed("the agent's machine lost what was not synced".to_owned()))
        }
    }
}
