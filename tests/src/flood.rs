//! Callers of one node that don't slow down when they are refused.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::Context;
use hyper_util::rt::TokioIo;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tonic::transport::{Channel, Endpoint};
use zyflow_api::convert::Call;
use zyflow_api::v1::propose_client::ProposeClient;
use zyflow_api::v1::{ProposeRequest, propose_response};
use zyflow_client::Profile;
use zyflow_crypto::{Connector, TlsMaterial};
use zyflow_machine::command::{Author, Body, Command};

use crate::Harness;

/// How long a caller usually waits for a command.
const PATIENCE: Duration = Duration::from_secs(2);

/// Connections with a stream each: enough that their windows don't hold the load back.
const CALLERS: usize = 16;

/// How a call was answered, and how long after it was due.
type Answer = (String, Duration);

/// Commands on their way to a node.
pub struct Flood {
    /// When it began.
    pub begun: Instant,
    /// How many commands were sent.
    pub sent: usize,
    /// How long a caller waits for each of the next commands.
    pub patience: Duration,
    callers: Vec<mpsc::UnboundedSender<ProposeRequest>>,
    listeners: Vec<JoinHandle<anyhow::Result<Vec<Answer>>>>,
}

impl Flood {
    /// Connects to a node.
    ///
    /// # Errors
    /// Its profile can't be used.
    pub fn of(harness: &Harness, node: u64) -> anyhow::Result<Self> {
        let profile = Profile::load(&harness.cluster.layout().profile_of(node))?;
        let mut flood =
            Self { begun: Instant::now(), sent: 0, patience: PATIENCE, callers: Vec::new(), listeners: Vec::new() };
        for _ in 0..CALLERS {
            let (caller, requests) = mpsc::unbounded_channel();
            flood.listeners.push(tokio::spawn(call(connect(&profile)?, requests, flood.begun)));
            flood.callers.push(caller);
        }
        Ok(flood)
    }

    /// Sends a command that was due so long after the beginning.
    ///
    /// # Errors
    /// Its stream has broken.
    pub fn send(&mut self, body: Body, due: Duration) -> anyhow::Result<()> {
        let command = Command { request: None, author: Author::default(), body, extension: None };
        // The number of a call is the time at which it was due.
        let call =
            Call { call: u64::try_from(due.as_micros())?, deadline: Some(self.patience), command, is_last: false };
        self.callers[self.sent % CALLERS].send(call.into())?;
        self.sent += 1;
        Ok(())
    }

    /// Waits for all answers. Gives for each kind (`Decided`, or the code of an error) how long they took, the quickest first.
    ///
    /// # Errors
    /// A stream has broken.
    pub async fn answers(self) -> anyhow::Result<BTreeMap<String, Vec<Duration>>> {
        drop(self.callers);
        let mut all: BTreeMap<String, Vec<Duration>> = BTreeMap::new();
        for listener in self.listeners {
            for (answer, took) in listener.await?? {
                all.entry(answer).or_default().push(took);
            }
        }
        for times in all.values_mut() {
            times.sort_unstable();
        }
        Ok(all)
    }
}

/// Not through the client library, which would hide refusals by trying again.
fn connect(profile: &Profile) -> anyhow::Result<Channel> {
    let connector = Connector::new(TlsMaterial::load(&profile.tls_files(), Some(&profile.cluster))?);
    let address = profile.endpoints[0].clone();
    Ok(Endpoint::from_static("http://node").connect_with_connector_lazy(tower::service_fn(move |_| {
        let (connector, address) = (connector.clone(), address.clone());
        async move { connector.connect(&address, None).await.map(TokioIo::new) }
    })))
}

/// Sends the requests, and gives how each was answered and how long after it was due.
async fn call(
    channel: Channel,
    mut requests: mpsc::UnboundedReceiver<ProposeRequest>,
    begun: Instant,
) -> anyhow::Result<Vec<Answer>> {
    let requests = futures::stream::poll_fn(move |context| requests.poll_recv(context));
    let mut responses = ProposeClient::new(channel).propose(requests).await?.into_inner();
    let mut answers = Vec::new();
    while let Some(response) = responses.message().await? {
        let answer = match response.result.context("an empty answer")? {
            propose_response::Result::Outcome(_) => "Decided".to_owned(),
            propose_response::Result::Error(error) => format!("{:?}", error.code()),
        };
        answers.push((answer, begun.elapsed().saturating_sub(Duration::from_micros(response.call))));
    }
    Ok(answers)
}
