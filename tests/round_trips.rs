//! How often a command waits for a cluster that is far away: counted by a link with a long round trip.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context, ensure};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::Instant;
use zyflow_client::Profile;
use zyflow_tests::plans::LOOK_INTERVAL;
use zyflow_tests::plenty::NOW;
use zyflow_tests::{Harness, WITHIN, check, until, zyflow};

/// From one end of the link to the other: long enough that what is sent without waiting for an answer is on its way before one comes.
const ONE_WAY: Duration = Duration::from_millis(100);

/// A logical clock at one end of the link: the length of the longest chain of messages that has arrived there.
type Crossings = Arc<AtomicU32>;

/// Forwards bytes with a delay, and stamps them with the sender's clock plus one.
async fn carry(
    (mut from, sender): (impl AsyncRead + Unpin, Crossings),
    (mut to, receiver): (impl AsyncWrite + Unpin + Send + 'static, Crossings),
) {
    let (tx, mut rx) = mpsc::unbounded_channel::<(Instant, u32, Vec<u8>)>();
    tokio::spawn(async move {
        while let Some((due, crossings, bytes)) = rx.recv().await {
            tokio::time::sleep_until(due).await;
            receiver.fetch_max(crossings, Ordering::SeqCst);
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    });
    let mut bytes = vec![0; 64 << 10];
    while let Ok(read @ 1..) = from.read(&mut bytes).await {
        drop(tx.send((Instant::now() + ONE_WAY, sender.load(Ordering::SeqCst) + 1, bytes[..read].to_vec())));
    }
}

/// Runs a command against the first node, far away, and counts the round trips that it has waited for, those of its connection included.
async fn round_trips(harness: &Harness, args: &[&str]) -> anyhow::Result<u32> {
    let mut profile = Profile::load(&harness.cluster.layout().profile_of(1))?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = std::mem::replace(&mut profile.endpoints, vec![listener.local_addr()?.to_string()]).remove(0);
    let (at_command, at_node) = (Crossings::default(), Crossings::default());
    let heard = Arc::clone(&at_command);
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await {
            let Ok(node) = TcpStream::connect(&address).await else { return };
            let ((near_read, near_write), (node_read, node_write)) = (near.into_split(), node.into_split());
            tokio::spawn(carry((near_read, Arc::clone(&at_command)), (node_write, Arc::clone(&at_node))));
            tokio::spawn(carry((node_read, Arc::clone(&at_node)), (near_write, Arc::clone(&at_command))));
        }
    });
    let far = harness.folder().join("far.toml");
    std::fs::write(&far, toml::to_string(&profile)?)?;
    check(&zyflow(Some(&far), args)?, 0, &[]);
    Ok(heard.load(Ordering::SeqCst) / 2)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn a_tick_by_number_takes_two_round_trips() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let numbered = || harness.zyflow(&["task", "list"]).is_ok_and(|said| said.out.contains("1.1"));
    until("the tasks of the demo", numbered).await?;
    let connection = round_trips(&harness, &["project", "list"]).await? - 1;
    for (args, most) in [
        (&["task", "set", "add-login#1.1", "--status", "done"][..], 2),
        (&["task", "set", "add-login#1.2", "--note", "soon"], 2),
        (&["task", "release", "add-login#1.2"], 3),
        (&["task", "claim", "add-login#1.2"], 3),
    ] {
        let trips = round_trips(&harness, args).await? - connection;
        println!("{args:?} takes {trips} round trips, and its connection {connection}");
        // It has to look the task up before it can propose.
        ensure!((2..=most).contains(&trips), "{args:?} takes {trips} round trips, and may take {most}");
    }
    let said = harness.zyflow(&["task", "show", "add-login#1.1"])?;
    check(&said, 0, &["done"]);
    the_node_closes_the_session(&harness).await
}

/// Once nobody can ask again for its last answer.
async fn the_node_closes_the_session(harness: &Harness) -> anyhow::Result<()> {
    let set = ["-o", "json", "--timeout", "2s", "task", "set", "add-login#1.3", "--note", "soon"];
    let said = harness.zyflow(&set)?;
    check(&said, 0, &["\"title\""]);
    let set: serde_json::Value = serde_json::from_str(&said.out)?;
    let revision = set["revision"].as_u64().context("the revision of the answer")?;
    let is_closed = async {
        while harness.cluster.client().revision(NOW).await?.0 <= revision {
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
        anyhow::Ok(())
    };
    tokio::time::timeout(WITHIN, is_closed).await.context("the session stays open")?
}
