//! Three nodes of etcd on loopback, without TLS, and the load of `zyflow bench` for them: 10,000 keys of 256 bytes, driven by one thread.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::Context;
use tokio::process::{Child, Command};
use tokio::task::JoinSet;
use tonic::transport::Channel;
use zyflow_tests::WITHIN;
use zyflow_tests::spare::free_addresses;

use super::Figures;

const KEYS: u32 = 10_000;

/// `PutRequest`; without a value, the `RangeRequest` of one key.
#[derive(prost::Message)]
struct Pair {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// `StatusResponse`.
#[derive(prost::Message)]
struct Status {
    #[prost(message, tag = "1")]
    header: Option<Header>,
    #[prost(string, tag = "2")]
    version: String,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(prost::Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member: u64,
}

pub struct Etcd {
    pub version: String,
    leader: String,
    _nodes: Vec<Child>,
}

impl Etcd {
    pub async fn start(folder: &Path) -> anyhow::Result<Self> {
        let urls = free_addresses::<6>()?.map(|address| format!("http://{address}"));
        let (clients, peers) = urls.split_at(3);
        let members = peers.iter().enumerate().map(|(at, peer)| format!("n{at}={peer}")).collect::<Vec<_>>().join(",");
        let mut nodes = Vec::new();
        for (at, (client, peer)) in clients.iter().zip(peers).enumerate() {
            let mut node = Command::new("etcd");
            node.current_dir(folder).args([
                "--name",
                &format!("n{at}"),
                "--initial-cluster",
                &members,
                "--log-level",
                "error",
            ]);
            node.args([
                "--listen-client-urls",
                client,
                "--advertise-client-urls",
                client,
                "--quota-backend-bytes",
                "8000000000",
            ]);
            node.args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]).stderr(Stdio::null());
            nodes.push(
                node.kill_on_drop(true).spawn().context("etcd can't be started: install it, and put it into PATH")?,
            );
        }
        let (leader, version) =
            tokio::time::timeout(WITHIN, leader(clients)).await.context("etcd has elected no leader")??;
        Ok(Self { version, leader, _nodes: nodes })
    }

    /// Each client writes, or reads linearizably, one random key after the other, at the leader.
    pub async fn load(
        &self,
        clients: usize,
        connections: usize,
        is_read: bool,
        length: Duration,
    ) -> anyhow::Result<Figures> {
        let mut channels = Vec::new();
        for _ in 0..connections {
            channels.push(Channel::from_shared(self.leader.clone())?.connect().await?);
        }
        let (begun, mut running) = (Instant::now(), JoinSet::new());
        for channel in channels.into_iter().cycle().take(clients) {
            running.spawn(async move {
                let mut times = Vec::new();
                while begun.elapsed() < length {
                    let (key, since) = (format!("task-{}", rand::random_range(0..KEYS)), Instant::now());
                    let (path, value) = if is_read {
                        ("KV/Range", Vec::new())
                    } else {
                        ("KV/Put", rand::random::<[u8; 256]>().to_vec())
                    };
                    call::<()>(channel.clone(), path, Pair { key, value }).await?;
                    times.push(since.elapsed());
                }
                anyhow::Ok(times)
            });
        }
        let mut times = running.join_all().await.into_iter().collect::<anyhow::Result<Vec<_>>>()?.concat();
        let rate = f64::from(u32::try_from(times.len())?) / begun.elapsed().as_secs_f64();
        times.sort_unstable();
        let [p50_ms, p99_ms] = [50, 99].map(|percent| times[times.len() * percent / 100].as_secs_f64() * 1_000.0);
        Ok(Figures { rate, p50_ms, p99_ms })
    }
}

/// Its address and version, once there is one.
async fn leader(clients: &[String]) -> anyhow::Result<(String, String)> {
    loop {
        for url in clients {
            let channel = Channel::from_shared(url.clone())?.connect_lazy();
            if let Ok(Status { header: Some(header), version, leader }) =
                call(channel, "Maintenance/Status", Pair::default()).await
                && header.member == leader
            {
                return Ok((url.clone(), version));
            }
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn call<A: prost::Message + Default + 'static>(channel: Channel, path: &str, request: Pair) -> anyhow::Result<A> {
    let mut grpc = tonic::client::Grpc::new(channel);
    grpc.ready().await?;
    let path = format!("/etcdserverpb.{path}").parse()?;
    Ok(grpc.unary(tonic::Request::new(request), path, tonic_prost::ProstCodec::default()).await?.into_inner())
}
