//! Tells the outside of conflicts that wait, mentions and claims that end: one HTTP request each to the webhook of the configuration.
//!
//! The node that leads when something happens sends it, so that a cluster tells it once. A change of leader in that moment may tell it
//! twice or not at all, and an address that doesn't answer is given up after some tries: a notification is a hint, and the console's inbox is
//! the list. It carries ids and names, never a text. Nothing waits for it: what can't be sent in time is dropped, with a warning.

mod notice;
mod source;

use std::time::Duration;

use bytes::Bytes;
use reqwest::{Client, StatusCode, Url};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};
use zyflow_raft::{Consensus, Role};
use zyflow_stdx::{Backoff, error_chain};
use zyflow_storage::tables::Tables;

use crate::config::{Config, NotifyFormat};
use crate::transport::breaker::Breaker;
use crate::transport::http_client;
use source::Source;

/// Notifications that wait to be sent: some hundred bytes each, and more than a chat can be asked to read.
const WAITING_MAX: usize = 10_000;

/// Tries of one request: with the pauses between them about half a minute, a receiver's restart.
const TRIES_MAX: u32 = 5;

/// First pause between tries; doubled each time.
const PAUSE: Duration = Duration::from_secs(1);

/// How long one try may take.
const TRY_TIMEOUT: Duration = Duration::from_secs(5);

/// How long one notification waits for a rate limit.
const THROTTLED_MAX: Duration = Duration::from_hours(1);

/// The pause after the receiver reports that the webhook is gone or forbidden.
const GONE_PAUSE: Duration = Duration::from_hours(1);

/// Why the webhook can't be used.
#[derive(Debug, thiserror::Error)]
pub enum NotifyError {
    /// It is no address.
    #[error("invalid address `{0}` in notify.webhook: write http://HOST/PATH or https://HOST/PATH")]
    Address(String),
    /// The system's certificates can't be read.
    #[error("the system's certificates can't be read, which notify.webhook needs for https: install ca-certificates")]
    Roots(#[source] std::io::Error),
}

/// What a notification is made from.
pub struct Notifier {
    consensus: Consensus,
    source: Source,
    pub(crate) breaker: Breaker,
    format: NotifyFormat,
    /// Where links lead, if others can reach the console.
    console: Option<String>,
    address: Url,
}

impl Notifier {
    /// Sends to the webhook what is applied from now on.
    ///
    /// # Errors
    /// [`NotifyError::Address`].
    pub fn new(config: &Config, consensus: Consensus, tables: Tables) -> Result<Self, NotifyError> {
        let webhook = config.notify.webhook.as_str();
        let wrong = || NotifyError::Address(webhook.to_owned());
        let address: Url = webhook.parse().map_err(|_| wrong())?;
        if !matches!(address.scheme(), "http" | "https") || address.host().is_none() {
            return Err(wrong());
        }
        let source = Source::new(tables, &config.notify.events);
        Ok(Self {
            consensus,
            source,
            breaker: Breaker::new("webhook"),
            format: config.notify.format,
            console: config.console.url.clone(),
            address,
        })
    }

    /// Runs until `stopped`.
    ///
    /// # Errors
    /// [`NotifyError::Roots`].
    pub async fn run(mut self, mut stopped: watch::Receiver<bool>) -> Result<(), NotifyError> {
        let client = http_client::builder(self.address.as_str(), TRY_TIMEOUT).build();
        let client = client.map_err(|error| NotifyError::Roots(std::io::Error::other(error)))?;
        let (waiting, mut next) = mpsc::channel(WAITING_MAX);
        let finding = async {
            while let Some(notices) = self.source.next().await {
                if notices.is_empty() || self.consensus.status().role != Role::Leader {
                    continue;
                }
                let bodies = notices.iter().map(|notice| notice.body(self.format, self.console.as_deref()));
                let dropped = bodies.filter(|body| waiting.try_send(Bytes::from(body.to_string())).is_err()).count();
                if dropped > 0 {
                    warn!(dropped, "the webhook is too slow: notifications were dropped");
                }
            }
        };
        let sending = async {
            while let Some(body) = next.recv().await {
                send(&client, &self.address, &self.breaker, body).await;
            }
        };
        tokio::select! {
            () = finding => {}
            () = sending => {}
            _ = stopped.wait_for(|is_stopped| *is_stopped) => {}
        }
        Ok(())
    }
}

/// Why a notification was not delivered.
#[derive(Debug)]
enum Failure {
    /// The receiver asks to wait this long.
    Throttled(Duration),
    Temporary(String),
    /// Sending it again can't help.
    Permanent(StatusCode),
}

/// Sends one notification, with retries.
async fn send(client: &Client, address: &Url, breaker: &Breaker, body: Bytes) {
    let (mut backoff, mut failures) = (Backoff::new(PAUSE, Duration::MAX), 0);
    let give_up = Instant::now() + THROTTLED_MAX;
    let reason = loop {
        breaker.until_let_through().await;
        match send_once(client, address, body.clone()).await {
            Ok(()) => {
                breaker.close();
                return debug!(failures, "a notification was sent to the webhook");
            }
            Err(Failure::Throttled(pause)) => {
                breaker.close();
                sleep(pause.clamp(PAUSE / 10, THROTTLED_MAX)).await;
                if Instant::now() >= give_up {
                    break "the receiver keeps limiting the rate".to_owned();
                }
            }
            Err(Failure::Temporary(reason)) => {
                breaker.failed(&reason);
                failures += 1;
                if failures == TRIES_MAX {
                    break reason;
                }
                sleep(backoff.next_delay()).await;
            }
            Err(Failure::Permanent(status)) => {
                // Chat services block clients that keep calling a deleted webhook.
                if matches!(status.as_u16(), 401 | 403 | 404 | 410) {
                    breaker.open_for(GONE_PAUSE);
                } else {
                    breaker.close();
                }
                break format!("it answered {status}");
            }
        }
    };
    warn!(reason, "a notification couldn't be sent to the webhook");
}

async fn send_once(client: &Client, address: &Url, body: Bytes) -> Result<(), Failure> {
    let request = client.post(address.clone()).header("content-type", "application/json").body(body);
    // The URL is a secret.
    let response = request.send().await.map_err(|error| Failure::Temporary(error_chain(&error.without_url())))?;
    let pause = response.headers().get("retry-after").and_then(|value| retry_after(value.to_str().ok()?));
    match (response.status().as_u16(), pause) {
        (200..300, _) => Ok(()),
        (429 | 503, Some(pause)) => Err(Failure::Throttled(pause)),
        (408 | 425 | 429 | 500.., _) => Err(Failure::Temporary(format!("it answered {}", response.status()))),
        _ => Err(Failure::Permanent(response.status())),
    }
}

/// Parses seconds or a date (RFC 9110, section 10.2.3). Discord may send fractions.
fn retry_after(value: &str) -> Option<Duration> {
    if let Ok(seconds) = value.parse() {
        return Duration::try_from_secs_f64(seconds).ok();
    }
    let date = jiff::fmt::rfc2822::parse(value).ok()?.timestamp();
    Some(date.duration_since(jiff::Timestamp::now()).try_into().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::Router;
    use axum::http::StatusCode;
    use axum::routing::post;
    use std::sync::{Arc, Mutex};
    use tokio::net::TcpListener;

    /// A receiver that refuses the first request.
    async fn receiver(seen: Arc<Mutex<Vec<String>>>) -> Url {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let hook = move |body: String| async move {
            let mut seen = seen.lock().unwrap();
            seen.push(body);
            if seen.len() == 1 { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::NO_CONTENT }
        };
        let router = Router::new().route("/hook", post(hook));
        tokio::spawn(async move { axum::serve(listener, router).await });
        format!("http://{address}/hook").parse().unwrap()
    }

    #[tokio::test]
    async fn a_rate_limit_loses_nothing_and_a_deleted_webhook_is_called_once() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address: Url = format!("http://{}/hook", listener.local_addr().unwrap()).parse().unwrap();
        let statuses = Arc::new(Mutex::new([vec![204, 404, 400], vec![204; 10], vec![429; 8], vec![204; 30]].concat()));
        let left = Arc::clone(&statuses);
        let hook = move || async move {
            (StatusCode::from_u16(left.lock().unwrap().pop().unwrap()).unwrap(), [("retry-after", "0.1")])
        };
        tokio::spawn(async move { axum::serve(listener, Router::new().route("/hook", post(hook))).await });
        let (client, breaker) =
            (http_client::builder(address.as_str(), TRY_TIMEOUT).build().unwrap(), Breaker::new("webhook"));
        for _ in 0..42 {
            assert_eq!(breaker.state(), "closed");
            send(&client, &address, &breaker, Bytes::new()).await;
        }
        assert_eq!((statuses.lock().unwrap().len(), breaker.state()), (1, "open"));
        assert_eq!(retry_after("Sun, 06 Nov 1994 08:49:37 GMT"), Some(Duration::ZERO));
        assert_eq!(retry_after("-1").or(retry_after("soon")), None);
    }

    #[tokio::test]
    async fn a_receiver_that_refuses_is_asked_again_until_it_takes_it() {
        let seen = Arc::new(Mutex::new(Vec::new()));
        let address = receiver(Arc::clone(&seen)).await;
        let client = http_client::builder(address.as_str(), TRY_TIMEOUT).build().unwrap();
        send(&client, &address, &Breaker::new("webhook"), Bytes::from_static(b"{}")).await;
        assert_eq!(*seen.lock().unwrap(), ["{}", "{}"]);
        let refused = send_once(&client, &"http://127.0.0.1:1/hook".parse().unwrap(), Bytes::new()).await;
        assert!(refused.is_err());
    }
}
