//! `zyflow cluster create`: the first machine of a cluster, which others then join.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde_json::json;
use tokio::time::{Instant, sleep};
use zyflow_admin::create::{CreateError, NewCluster, create};
use zyflow_admin::dev::find_zyflowd;
use zyflow_admin::service::{FOLDER, SERVICE_START, data_of, is_service};
use zyflow_api::v1;
use zyflow_sdk::{Client, Code, Failure, Profile};

use super::cluster::Admin;
use super::context::Context;
use super::join::start_service;
use super::report::{Output, Report};
use super::upgrade::{self, UpgradeArgs};

/// Pause between two looks whether the node serves.
const LOOK_PAUSE: Duration = Duration::from_millis(200);

/// How long one look may take.
const LOOK_DEADLINE: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub(super) struct CreateArgs {
    /// The cluster's name: lower-case letters, digits and . _ -
    name: String,
    /// How other machines reach this one: an address or a name. The ports are 7101, 7201 and 7401.
    #[arg(long, value_name = "HOST")]
    address: String,
    /// Empty folder for the node's configuration, certificates and keys.
    #[arg(long, value_name = "FOLDER", default_value = FOLDER)]
    dir: PathBuf,
    /// The name in your certificate, with which you administer the cluster [default: yours on this machine].
    #[arg(long, value_name = "NAME")]
    admin: Option<String>,
    /// Also start the package's systemd service.
    #[arg(long)]
    service: bool,
}

pub(super) async fn run(context: &Context, args: CreateArgs) -> Result<Report, Failure> {
    let profile = context.profile_path()?;
    let zyflowd = find_zyflowd().map_err(|error| Failure::new(Code::Dev, error.to_string()))?;
    let admin = args.admin.unwrap_or_else(own_name);
    let wanted = NewCluster {
        name: &args.name,
        host: &args.address,
        folder: &args.dir,
        data: data_of(&args.dir),
        admin: &admin,
        profile: &profile,
        zyflowd: &zyflowd,
    };
    let made_before = || Profile::load(&profile).is_ok_and(|made| made.cluster == args.name);
    if !(args.service && args.dir.join("zyflowd.toml").exists() && made_before()) {
        create(&wanted).map_err(|error| failure(&error))?;
    }
    let mut item = json!({
        "cluster": args.name,
        "node": 1,
        "administrator": admin,
        "profile": profile.display().to_string(),
        "keep_a_copy_of": args.dir.join("data.key").display().to_string(),
    });
    item["then"] = if args.service {
        start_service(&args.dir)?;
        begin(context, &Client::new(&Profile::load(&profile).map_err(zyflow_sdk::error::ClientError::from)?)?).await?;
        "zyflow cluster token --role voter    for each further machine".into()
    } else {
        let config = args.dir.join("zyflowd.toml");
        let named =
            context.global.profile.as_ref().map(|path| format!(" --profile {}", path.display())).unwrap_or_default();
        let start = if is_service(&args.dir) {
            SERVICE_START.to_owned()
        } else {
            format!("zyflowd run --config {}", config.display())
        };
        format!("{start}    and in another terminal: zyflow{named} cluster init").into()
    };
    Ok(Output::One { item, revision: None }.into())
}

/// Makes the started node a cluster of one, and waits until it leads.
async fn begin(context: &Context, client: &Client) -> Result<(), Failure> {
    let end = Instant::now() + context.within();
    loop {
        match client.node_status(0, LOOK_DEADLINE).await {
            // Rights, for one, are there from the next level on.
            Ok(status) if status.leader.is_some() => return upgrade::run(context, &UpgradeArgs::NOW).await.map(drop),
            Ok(status) if status.members.is_empty() => {
                let call = |mut admin: Admin| async move {
                    admin.initialize(v1::InitializeRequest { members: Vec::new() }).await
                };
                client.admin(0, context.within(), call).await?;
            }
            Err(error) if Instant::now() >= end => {
                let message =
                    format!("the service was started but isn't responding: {error}; see `journalctl -u zyflowd`");
                return Err(Failure::new(error.code(), message));
            }
            // It hasn't begun to serve, or to lead.
            Ok(_) | Err(_) => {}
        }
        if Instant::now() >= end {
            return Err(Failure::new(Code::Timeout, "the new node isn't the leader yet: see `zyflow status`"));
        }
        sleep(LOOK_PAUSE).await;
    }
}

/// Who is at this machine, as a certificate may call them.
fn own_name() -> String {
    let names = ["SUDO_USER", "USER", "LOGNAME"].into_iter().filter_map(|name| std::env::var(name).ok());
    let mut usable = names.map(|name| name.chars().filter(char::is_ascii_alphanumeric).collect::<String>());
    usable.find(|name| !name.is_empty()).unwrap_or_else(|| "admin".to_owned())
}

fn failure(error: &CreateError) -> Failure {
    match error {
        CreateError::Place(error) => super::join::failure(error),
        CreateError::Client(error) => Failure::new(error.code(), error.to_string()),
        CreateError::Certificates(_) => Failure::new(Code::Certificate, error.to_string()),
        CreateError::Data(_) | CreateError::Occupied(_) => Failure::new(Code::File, error.to_string()),
    }
}
