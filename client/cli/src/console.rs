//! `zyflow console` and `zyflow login`: signing in to what a node serves over HTTP.

use std::io::Write;
use std::time::Duration;

use clap::Args;
use reqwest::{StatusCode, Url};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use zyflow_api::v1::{self, auth_client::AuthClient};
use zyflow_sdk::url::{failure_of, private_url};
use zyflow_sdk::{Code, Failure};
use zyflow_stdx::time::rfc3339;

use super::context::Context;
use super::render::cell;
use super::report::{Output, Report};

/// The pause between two questions to a provider that names none, and what `slow_down` adds to it (RFC 8628, section 3.5).
const POLL_PAUSE: Duration = Duration::from_secs(5);

/// The pause before a new cluster is asked again: it reaches the level that has sessions a moment after its start.
const UPGRADE_PAUSE: Duration = Duration::from_millis(200);

/// How long somebody is waited for, if the provider doesn't give up before.
const LOGIN_WITHIN: Duration = Duration::from_mins(30);

#[derive(Debug, Args)]
pub(super) struct LoginArgs {
    /// Address of the console, for example `https://tasks.example.com`.
    #[arg(value_parser = private_url)]
    url: Url,
}

pub(super) async fn link(context: &Context) -> Result<Report, Failure> {
    let ask = |mut auth: AuthClient<_>| async move { auth.open_console(v1::OpenConsoleRequest {}).await };
    let (client, end) = (context.client()?, Instant::now() + context.within());
    let made = loop {
        match client.auth(context.within(), ask).await {
            Err(error) if error.code() == Code::Upgrade && Instant::now() < end => sleep(UPGRADE_PAUSE).await,
            answer => break answer?,
        }
    };
    for note in &made.notes {
        context.remark(note);
    }
    context.remark("Open this link in a browser. It signs you in once, within ten minutes:");
    let value = json!({ "link": made.link, "expires": rfc3339(made.expires_ms), "notes": made.notes });
    Ok(Output::Text { text: format!("{}\n", made.link).into_bytes(), value }.into())
}

pub(super) async fn login(context: &Context, args: LoginArgs) -> Result<Report, Failure> {
    let unreachable =
        |error| Failure::new(Code::Connect, format!("no console answers at {}: {}", args.url, failure_of(error)));
    let http = reqwest::Client::builder().timeout(context.within() * 3).build().map_err(unreachable)?;
    let post = async |path: &str, body: Value| {
        let mut url = args.url.clone();
        url.set_path(path);
        let answer = http.post(url).json(&body).send().await.map_err(unreachable)?;
        let status = answer.status();
        let body: Value = answer.json().await.map_err(unreachable)?;
        match status {
            StatusCode::OK => Ok(body),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Err(Failure::new(Code::Denied, cell(&body["error"]))),
            _ if status.is_server_error() => Err(Failure::new(Code::Connect, cell(&body["error"]))),
            _ => Err(Failure::new(Code::Precondition, cell(&body["error"]))),
        }
    };
    let begun = post("/login/device", json!({})).await?;
    let (page, code) = (cell(&begun["verification_uri"]), cell(&begun["user_code"]));
    writeln!(std::io::stderr(), "On any device, open {page} and enter the code {code}")
        .map_err(|error| Failure::new(Code::File, format!("the code can't be shown: {error}")))?;
    let mut pause = begun["interval"].as_u64().map_or(POLL_PAUSE, |seconds| Duration::from_secs(seconds.clamp(1, 60)));
    let end = Instant::now() + LOGIN_WITHIN;
    let mut outage = None;
    while Instant::now() < end {
        sleep(pause).await;
        let value = match post("/login/device/token", json!({ "device_code": begun["device_code"] })).await {
            Err(failure) if failure.code == Code::Connect => {
                outage = Some(failure);
                continue;
            }
            result => result?,
        };
        outage = None;
        if let Some(token) = value["token"].as_str() {
            context.remark(
                "You are signed in for twelve hours. Send this token in the header `authorization: Bearer TOKEN`:",
            );
            return Ok(Output::Text { text: format!("{token}\n").into_bytes(), value }.into());
        }
        if value["waiting"] == "slow_down" {
            pause += POLL_PAUSE;
        }
    }
    Err(outage
        .unwrap_or_else(|| Failure::new(Code::Timeout, "the code was not entered in time: run the command again")))
}
