//! Tells a node regularly how this machine's checkouts are, so that administrators can see them.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use zyflow_api::v1;
use zyflow_api::v1::checkouts_client::CheckoutsClient;
use zyflow_supervisor::{Checkouts, answers};

use super::{AgentHome, Way};

/// How soon a change is sent.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// How often an unchanged state is sent.
const REPEAT_INTERVAL: Duration = Duration::from_mins(1);

/// Never returns.
pub(super) async fn run(checkouts: &Checkouts<AgentHome>, way: &watch::Sender<Way>) {
    let (mut sent, mut due) = (v1::Workstation::default(), Instant::now());
    loop {
        sleep(CHECK_INTERVAL).await;
        checkouts.follow_projects().await;
        let all = checkouts.all().await;
        let brief =
            |(binding, status): &(_, _)| v1::Checkout { dirtied: Vec::new(), ..answers::checkout(binding, status) };
        let state = v1::Workstation {
            machine: zyflow_platform::machine_name(),
            checkouts: all.iter().map(brief).collect(),
            ..Default::default()
        };
        let Ok(client) = way.borrow().clone() else { continue };
        if state == sent && Instant::now() < due {
            continue;
        }
        let call = |mut service: CheckoutsClient<_>| {
            let state = state.clone();
            async move { service.heartbeat(state).await }
        };
        if let Err(error) = Box::pin(client.checkouts(CHECK_INTERVAL, call)).await {
            tracing::debug!(%error, "the heartbeat was not delivered");
        }
        (sent, due) = (state, Instant::now() + REPEAT_INTERVAL);
    }
}
