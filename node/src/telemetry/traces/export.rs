//! Sends spans to the collector in batches. Nothing waits for it: what doesn't fit into the queue, or isn't taken, is dropped and counted.

use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry_otlp::{ExporterBuildError, SpanExporter, WithExportConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{SpanData, SpanExporter as _};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::config::Node;
use crate::telemetry::metrics::Metrics;
use crate::transport::breaker::Breaker;

/// Spans that wait, and so of one batch: some hundred bytes each.
const WAITING_MAX: usize = 8_192;

/// Pause after a batch, in which the next one gathers.
const GATHER: Duration = Duration::from_millis(250);

/// How long the collector may take for a batch.
const SEND_WITHIN: Duration = Duration::from_secs(5);

pub(super) struct Queue(mpsc::Sender<SpanData>);

impl Queue {
    pub(super) fn start(
        endpoint: &str,
        node: &Node,
        breaker: Breaker,
        runtime: &Handle,
    ) -> Result<Self, ExporterBuildError> {
        let mut exporter = SpanExporter::builder().with_http().with_endpoint(endpoint).build()?;
        let about = [
            KeyValue::new("service.namespace", node.cluster.clone()),
            KeyValue::new("service.instance.id", format!("node-{}", node.id)),
            KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
        ];
        exporter.set_resource(&Resource::builder().with_service_name("zyflowd").with_attributes(about).build());
        let (queue, waiting) = mpsc::channel(WAITING_MAX);
        runtime.spawn(send(exporter, waiting, breaker));
        Ok(Self(queue))
    }

    pub(super) fn push(&self, span: SpanData) {
        if self.0.try_send(span).is_err() {
            Metrics::count_spans("dropped", 1);
        }
    }
}

async fn send(exporter: SpanExporter, mut waiting: mpsc::Receiver<SpanData>, breaker: Breaker) {
    let mut batch = Vec::new();
    while waiting.recv_many(&mut batch, WAITING_MAX).await > 0 {
        breaker.until_let_through().await;
        let spans = batch.len();
        let failure = match timeout(SEND_WITHIN, exporter.export(std::mem::take(&mut batch))).await {
            Ok(result) => result.err().map(|error| error.to_string()),
            Err(_elapsed) => Some("no answer in time".to_owned()),
        };
        if let Some(reason) = failure {
            breaker.failed(&reason);
            Metrics::count_spans("dropped", spans);
        } else {
            breaker.close();
            Metrics::count_spans("sent", spans);
        }
        sleep(GATHER).await;
    }
}
