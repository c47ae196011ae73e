//! What rights cost: writes and reads a second of a cluster that has 100,000 grants, as ratios to one that has no rights, and as many tasks instead.
//!
//! `./x bench --dev rights [GRANTS [ROUNDS [SECONDS]]]` (100,000 grants, 15 rounds of 2 s): two clusters of three nodes,
//! one of which is held at its first level, where nothing is looked up. Somebody with the role of a member takes turns with both, so that
//! whatever else the machine does befalls them alike. `./x bench --rights` does this with a release build.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use anyhow::{Context, ensure};
use serde_json::Value;
use zyflow_client::dev::{DevCluster, DevConfig};
use zyflow_client::{Profile, Session};
use zyflow_machine::command::Body;
use zyflow_machine::id::RecordId;
use zyflow_machine::record::{RightsChange, Role};
use zyflow_tests::plenty::{accepted, fill};
use zyflow_tests::{binary, median, until, zyflow};

/// Grants of one command.
const AT_ONCE: usize = 1_000;

/// What is measured, and the arguments of `zyflow bench` for it.
const LOADS: [(&str, &[&str]); 4] = [
    ("writes, 1 client", &["--clients", "1"]),
    ("writes, 64 clients", &["--clients", "64"]),
    ("reads, 64 clients", &["--clients", "64", "--read", "local"]),
    ("linearizable reads, 64 clients", &["--clients", "64", "--read", "linearizable"]),
];

#[tokio::main]
pub async fn run(args: std::env::Args) -> anyhow::Result<()> {
    let mut args = args.map(|arg| arg.parse::<usize>());
    let mut arg = |usual: usize| args.next().unwrap_or(Ok(usual));
    let (grants, rounds, seconds) = (arg(100_000)?, arg(15)?, arg(2)?.to_string());
    let folder = tempfile::tempdir()?;
    let (without, with) = (folder.path().join("without"), folder.path().join("with"));
    let first = start(&without, true).await?;
    let second = start(&with, false).await?;
    fill(first.client(), grants).await?;
    let since = Instant::now();
    grant(&second, grants).await?;
    println!("{grants} grants in {:.1} s", since.elapsed().as_secs_f64());
    let profiles = [member(&without, &first)?, member(&with, &second)?];
    for (name, load) in LOADS {
        let mut rates = [Vec::new(), Vec::new()];
        for round in 0..rounds {
            for turn in 0..2 {
                let which = (round + turn) % 2;
                let args = [&["-o", "json", "bench", "--seconds", &seconds], load].concat();
                let said = zyflow(Some(&profiles[which]), &args)?;
                let said: Value = serde_json::from_str(&said.out).with_context(|| format!("{said:?}"))?;
                ensure!(said["errors"] == 0, "{said}");
                rates[which].push(said["ops_per_second"].as_f64().context("a rate")?);
            }
        }
        // Each round by itself: what slows the machine for a while slows both of its turns.
        let ratio = median(rates[0].iter().zip(&rates[1]).map(|(without, with)| with / without).collect());
        let [without, with] = rates.map(median);
        println!("{name}: {without:.0} a second without rights, {with:.0} with them, {ratio:.3} times as many");
    }
    first.stop().await?;
    second.stop().await?;
    Ok(())
}

/// A cluster, at the newest level or held at its first one.
async fn start(dir: &Path, is_held: bool) -> anyhow::Result<DevCluster> {
    let started = Arc::new(AtomicBool::new(false));
    let (profile, is_up) = (dir.join("client.toml"), Arc::clone(&started));
    // Its level goes up as soon as it has a leader, so it is held as soon as a node answers.
    let holder = std::thread::spawn(move || {
        while is_held && !is_up.load(Ordering::Relaxed) {
            if zyflow(Some(&profile), &["--timeout", "1s", "cluster", "upgrade", "--hold"])
                .is_ok_and(|said| said.code == 0)
            {
                return;
            }
        }
    });
    let config = DevConfig { dir: dir.to_owned(), nodes: Some(3), zyflowd: Some(binary("zyflowd")?) };
    let cluster = DevCluster::start(config).await;
    started.store(true, Ordering::Relaxed);
    ensure!(holder.join().is_ok(), "the thread that holds the level broke");
    let cluster = cluster?;
    let grant = ["auth", "grant", "ann", "member"];
    if is_held {
        let said = zyflow(Some(&cluster.layout().profile()), &grant)?;
        ensure!(said.code != 0, "the level went up before it could be held: run it again");
    } else {
        until("a cluster with rights", || {
            zyflow(Some(&cluster.layout().profile()), &grant).is_ok_and(|said| said.code == 0)
        })
        .await?;
    }
    Ok(cluster)
}

/// Gives so many people a role, and takes the one that everybody has.
async fn grant(cluster: &DevCluster, grants: usize) -> anyhow::Result<()> {
    let session = Session::new(cluster.client().clone(), "grants".to_owned(), 0);
    let names: Vec<usize> = (0..grants).collect();
    let change = |name: String, change| Body::SetRights { name, change };
    let granted = RightsChange::Granted { scope: RecordId::ROOT, role: Role::Reader };
    let mut groups: Vec<Body> = names
        .chunks(AT_ONCE)
        .map(|names| Body::Group {
            bodies: names.iter().map(|name| change(format!("person-{name}"), granted.clone())).collect(),
        })
        .collect();
    groups.push(change("clients".to_owned(), RightsChange::Revoked { scope: RecordId::ROOT }));
    for body in groups {
        accepted(&session, body).await?;
    }
    Ok(())
}

/// The profile of ann, who has a client's certificate.
fn member(dir: &Path, cluster: &DevCluster) -> anyhow::Result<PathBuf> {
    let certs = dir.join("certs");
    zyflow_tests::people::certify(&certs, "client", "ann")?;
    let mut profile = Profile::load(&cluster.layout().profile())?;
    (profile.cert, profile.key) = (certs.join("client-ann.pem"), certs.join("client-ann.key"));
    let path = dir.join("ann.toml");
    std::fs::write(&path, toml::to_string(&profile)?)?;
    Ok(path)
}
