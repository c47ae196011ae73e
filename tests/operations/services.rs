//! Outside services: one edit's trace at a collector, and the breakers of a collector and a webhook that fail.

use std::collections::BTreeSet;
use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Context;
use axum::http::StatusCode;
use bytes::Bytes;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message;
use tokio::sync::watch;
use zyflow_tests::{binary, check, said, text, until};

use super::{LOGIN, metric, page, start, until_has};

/// Takes whatever is posted to it, while it is well.
struct Receiver {
    url: String,
    bodies: watch::Receiver<Vec<Bytes>>,
    is_well: Arc<AtomicBool>,
}

impl Receiver {
    async fn start(is_well: bool) -> anyhow::Result<Self> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let ((taken, bodies), is_well) = (watch::channel(Vec::new()), Arc::new(AtomicBool::new(is_well)));
        let receiver =
            Self { url: format!("http://{}/v1/traces", listener.local_addr()?), bodies, is_well: Arc::clone(&is_well) };
        let take = move |body: Bytes| async move {
            if !is_well.load(Ordering::Relaxed) {
                return StatusCode::INTERNAL_SERVER_ERROR;
            }
            taken.send_modify(|bodies| bodies.push(body));
            StatusCode::OK
        };
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(take)).into_future());
        Ok(receiver)
    }

    fn has(&self, words: &str) -> bool {
        self.bodies.borrow().iter().any(|body| String::from_utf8_lossy(body).contains(words))
    }

    /// The spans of one name in a trace, each with its node.
    fn spans(&self, trace: &[u8], name: &str) -> Vec<(String, Span)> {
        let batches = self.bodies.borrow().clone().into_iter().flat_map(ExportTraceServiceRequest::decode);
        let mut found = Vec::new();
        for batch in batches.flat_map(|batch| batch.resource_spans) {
            let node = batch
                .resource
                .into_iter()
                .flat_map(|resource| resource.attributes)
                .find(|pair| pair.key == "service.instance.id");
            let Some(Value::StringValue(node)) = node.and_then(|pair| pair.value?.value) else { continue };
            let spans = batch.scope_spans.into_iter().flat_map(|scope| scope.spans);
            found.extend(
                spans.filter(|span| span.trace_id == trace && span.name == name).map(|span| (node.clone(), span)),
            );
        }
        found
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_edit_is_traced_from_its_caller_over_three_nodes_into_their_files() -> anyhow::Result<()> {
    let (mut harness, collector) = (start(3).await?, Receiver::start(true).await?);
    harness.configure(|config| format!("{config}\n[traces]\nendpoint = \"{}\"\none_in = 1\n", collector.url)).await?;
    zyflow_tests::plans::settled(&harness).await?;
    let leader = harness.cluster.wait_for_leader().await?;
    let follower = leader % 3 + 1;
    let mut add = Command::new(binary("zyflow")?);
    add.env("ZYFLOW_PROFILE", harness.cluster.layout().profile_of(follower)).args([
        "task",
        "add",
        "add-login",
        "Feed the quokka",
    ]);
    check(&said(&add.env("TRACEPARENT", format!("00-{}-{}-01", "11".repeat(16), "22".repeat(8))).output()?)?, 0, &[]);

    until("the caller's trace", || !collector.spans(&[0x11; 16], "propose").is_empty()).await?;
    let (node, propose) = collector.spans(&[0x11; 16], "propose").remove(0);
    assert_eq!((node, propose.parent_span_id), (format!("node-{follower}"), vec![0x22; 8]));
    let link = propose.links.first().context("a link to the revision's trace")?;
    let shared = |name| collector.spans(&link.trace_id, name);
    until("the revision's trace", || ["commit", "apply", "write"].map(|name| shared(name).len()) == [1, 3, 3]).await?;
    let (node, commit) = shared("commit").remove(0);
    assert_eq!((node, &commit.span_id), (format!("node-{leader}"), &link.span_id));
    assert!(shared("apply").iter().all(|(_, apply)| apply.parent_span_id == commit.span_id));
    let applied: BTreeSet<_> = shared("apply").into_iter().map(|(node, span)| (node, span.span_id)).collect();
    assert_eq!(applied.len(), 3);
    assert_eq!(applied, shared("write").into_iter().map(|(node, span)| (node, span.parent_span_id)).collect());
    assert!(!collector.has("quokka") && !collector.has("add-login"));

    check(&said(&add.env("TRACEPARENT", "nonsense").output()?)?, 0, &[]);
    Ok(harness.cluster.stop().await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agents_edits_are_no_part_of_the_trace_of_whoever_started_it() -> anyhow::Result<()> {
    let (mut harness, collector) = (start(1).await?, Receiver::start(true).await?);
    harness.configure(|config| format!("{config}\n[traces]\nendpoint = \"{}\"\n", collector.url)).await?;
    let (program, home) = (binary("zyflow")?, harness.folder().join("ann"));
    let (folder, file) = (home.join("app"), home.join("app").join(LOGIN));
    std::fs::create_dir_all(&folder)?;
    let traced = |trace: &str, args: &[&str]| {
        let mut command = Command::new(&program);
        command.env("ZYFLOW_PROFILE", harness.cluster.layout().profile()).env("HOME", &home).args(args);
        command.env("TRACEPARENT", format!("00-{}-{}-01", trace.repeat(16), "22".repeat(8)));
        command.env_remove("XDG_STATE_HOME").env_remove("XDG_CONFIG_HOME");
        command
    };
    let mut agent = tokio::process::Command::from(traced("33", &["agent", "run"])).kill_on_drop(true).spawn()?;
    until("the agent", || traced("44", &["agent", "status"]).output().is_ok_and(|said| said.status.success())).await?;
    let add = ["checkout", "add", &folder.to_string_lossy(), "--project", "demo"];
    check(&said(&traced("44", &add).output()?)?, 0, &["agent"]);
    until_has(&file, "[ ] 1.1").await?;
    std::fs::write(&file, text(&file).replace("[ ] 1.1", "[x] 1.1"))?;
    until_has(&harness.file(1, LOGIN), "[x] 1.1").await?;

    // Spans arrive in order, and a caller who is traced gets one whether its revision is sampled or not.
    check(&said(&traced("55", &["task", "add", "add-login", "Feed the quokka"]).output()?)?, 0, &[]);
    until("a later span", || !collector.spans(&[0x55; 16], "propose").is_empty()).await?;
    assert_eq!(collector.spans(&[0x33; 16], "propose"), []);
    agent.kill().await?;
    Ok(harness.cluster.stop().await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn services_that_keep_failing_are_told_and_left_alone_until_their_breakers_close() -> anyhow::Result<()> {
    let (mut harness, service) = (start(1).await?, Receiver::start(false).await?);
    let url = &service.url;
    harness
        .configure(|config| {
            format!("{config}\n[traces]\nendpoint = \"{url}\"\none_in = 1\n[notify]\nwebhook = \"{url}\"\nevents = [\"mention\"]\n")
        })
        .await?;
    let state = |service: &str| {
        harness.json(&["status"]).map(|status| status[0]["breakers"][service].clone()).unwrap_or_default()
    };
    assert_eq!(state("webhook"), "closed");
    for name in ["collector", "webhook"] {
        until("an open breaker", || {
            harness.json(&["task", "comment", "add-login#1.1", "@ann"]).is_ok() && state(name) != "closed"
        })
        .await?;
    }
    check(&harness.zyflow(&["status"])?, 0, &["its webhook failed", "its collector failed"]);
    assert_eq!(metric::<u64>(&harness, r#"zyflow_breaker_state{service="webhook",state="closed"}"#).await?, 0);
    assert!(metric::<u64>(&harness, r#"zyflow_spans_total{result="dropped"}"#).await? > 0);
    let metrics = page(&harness).await?;
    match Command::new("promtool").args(["check", "metrics"]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn() {
        Ok(mut promtool) => {
            promtool.stdin.take().context("its input")?.write_all(metrics.as_bytes())?;
            check(&said(&promtool.wait_with_output()?)?, 0, &[]);
        }
        Err(error) => zyflow_testkit::skip(format!("in part: the check of the metrics needs promtool: {error}")),
    }

    // While the service still fails, nothing but the command closes a breaker.
    check(&harness.zyflow(&["cluster", "reset-breakers"])?, 0, &["webhook", "collector", "open"]);
    assert_eq!(state("collector"), "closed");
    service.is_well.store(true, Ordering::Relaxed);
    harness.json(&["task", "comment", "add-login#1.1", "@bob"])?;
    until("both are served again", || service.has(r#"["bob"]"#) && service.has("propose")).await?;
    Ok(harness.cluster.stop().await?)
}
