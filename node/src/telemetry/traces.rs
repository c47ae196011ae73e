//! Traces of commands, from their caller to the files that they end up in.
//!
//! ```text
//!   the caller's trace                      the revision's trace, shared by all commands of one entry
//!   caller ─▶ propose (any node) ──link──▶ commit (leader) ─▶ apply (each node) ─▶ write (each checkout)
//! ```
//! Nothing of a trace is in the log or goes from node to node. The ids of a revision's trace, and whether it is sampled, follow from the lineage
//! and the revision, so all nodes agree without a word. Spans are made once their work is over, and hold numbers and words of this program only.

mod export;

use std::collections::HashMap;
use std::num::NonZeroU64;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use opentelemetry::propagation::TextMapPropagator;
use opentelemetry::trace::{
    Link, SpanContext, SpanId, SpanKind, Status, TraceContextExt, TraceFlags, TraceId, TraceState,
};
use opentelemetry::{InstrumentationScope, KeyValue};
use opentelemetry_otlp::ExporterBuildError;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{IdGenerator, RandomIdGenerator, SpanData, SpanEvents, SpanLinks};
use tokio::runtime::Handle;
use tokio::sync::broadcast::{self, error::RecvError};
use tonic::metadata::MetadataMap;
use zyflow_crypto::Lineage;
use zyflow_machine::command::Body;
use zyflow_machine::id::{ClusterTime, RecordId, Revision};
use zyflow_machine::outcome::Outcome;
use zyflow_raft::{Consensus, Role};
use zyflow_storage::tables::{Recorded, Tables};

use crate::config::Config;
use crate::telemetry::metrics::{kind, outcome_label};
use crate::transport::breaker::Breaker;
use export::Queue;

/// Revisions in whose traces one write of a file appears.
const WRITTEN_MAX: usize = 32;

/// Like the recorder of metrics, the process has one, or none.
static TRACER: OnceLock<Tracer> = OnceLock::new();

struct Tracer {
    lineage: Lineage,
    node: u64,
    one_in: NonZeroU64,
    queue: Queue,
}

/// Begins to trace, if the configuration names a collector, and gives its breaker. It ends with the runtimes.
pub(crate) fn start(
    config: &Config,
    lineage: Lineage,
    consensus: &Consensus,
    tables: &Tables,
    sender: &Handle,
) -> Result<Option<Breaker>, ExporterBuildError> {
    let Some(wanted) = &config.traces else { return Ok(None) };
    let breaker = Breaker::new("collector");
    let queue = Queue::start(&wanted.endpoint, &config.node, breaker.clone(), sender)?;
    let tracer = TRACER.get_or_init(|| Tracer { lineage, node: config.node.id, one_in: wanted.one_in, queue });
    // On the thread that applies: to wake another one for each entry costs more than a span.
    tokio::spawn(tracer.follow(tables.subscribe(), consensus.clone()));
    Ok(Some(breaker))
}

/// The span of a caller who records a trace.
#[derive(Clone, Copy, Default)]
pub(crate) struct Parent(Option<(TraceId, SpanId)>);

impl Parent {
    /// From the header `traceparent`; one that is malformed or not sampled is none.
    pub(crate) fn of(headers: &MetadataMap) -> Self {
        let Some(Ok(header)) = TRACER.get().and(headers.get("traceparent")).map(|header| header.to_str()) else {
            return Self(None);
        };
        let context =
            TraceContextPropagator::new().extract(&HashMap::from([("traceparent".to_owned(), header.to_owned())]));
        let span = context.span().span_context().clone();
        Self(span.is_sampled().then(|| (span.trace_id(), span.span_id())))
    }
}

/// A command on its way through this node.
pub(crate) struct Proposal {
    /// `None` = nothing is traced.
    begun: Option<(&'static Tracer, SystemTime)>,
    kind: &'static str,
    parent: Parent,
}

impl Proposal {
    pub(crate) fn begin(body: &Body, parent: Parent) -> Self {
        let tracer = TRACER.get().filter(|_| !matches!(body, Body::OpenSession | Body::CloseSession));
        Self { begun: tracer.map(|tracer| (tracer, SystemTime::now())), kind: kind(body), parent }
    }

    /// It is recorded if its revision is sampled, if its caller records, or if it wasn't accepted. `None` = it has no outcome.
    pub(crate) fn end(self, outcome: Option<&Outcome>) {
        let Some((tracer, begun)) = self.begun else { return };
        let revision = outcome.and_then(accepted_at);
        let shared = revision.and_then(|revision| tracer.trace_of(revision));
        if shared.is_none() && self.parent.0.is_none() && revision.is_some() {
            return;
        }
        let ids = RandomIdGenerator::default();
        let parent = self.parent.0.unwrap_or_else(|| (ids.new_trace_id(), SpanId::INVALID));
        let mut span = span("propose", parent, ids.new_span_id(), begun);
        (span.span_kind, span.parent_span_is_remote) = (SpanKind::Server, self.parent.0.is_some());
        span.attributes.push(KeyValue::new("zyflow.command", self.kind));
        span.attributes.extend(outcome.map(|outcome| KeyValue::new("zyflow.outcome", outcome_label(outcome))));
        span.attributes.extend(revision.map(attribute));
        span.links.links.extend(shared.map(|trace| Link::with_context(context(trace, commit_of(trace)))));
        if outcome.is_none() {
            // Not the error's own words: they may name what somebody wrote.
            span.status = Status::error("the command was refused, or not decided in time");
        }
        tracer.queue.push(span);
    }
}

/// A checkout has written a file with what these revisions did.
pub(crate) fn wrote(change: RecordId, revisions: impl Iterator<Item = (Revision, ClusterTime)>) {
    let Some(tracer) = TRACER.get() else { return };
    let sampled = revisions.filter_map(|(revision, time)| Some((tracer.trace_of(revision)?, revision, time)));
    for (trace, revision, time) in sampled.take(WRITTEN_MAX) {
        let mut span = span(
            "write",
            (trace, apply_of(trace, tracer.node)),
            RandomIdGenerator::default().new_span_id(),
            wall(time),
        );
        span.attributes = vec![attribute(revision), KeyValue::new("zyflow.change", change.to_string())];
        tracer.queue.push(span);
    }
}

impl Tracer {
    async fn follow(&self, mut applied: broadcast::Receiver<Arc<Recorded>>, consensus: Consensus) {
        loop {
            let change = match applied.recv().await {
                Ok(change) => change,
                Err(RecvError::Lagged(_)) => continue,
                Err(RecvError::Closed) => return,
            };
            let Some((time, trace)) = change.time().zip(self.trace_of(change.revision())) else { continue };
            let record = |name, parent, id| {
                let mut span = span(name, (trace, parent), id, wall(time));
                let events = i64::try_from(change.outlines().len()).unwrap_or(i64::MAX);
                span.attributes = vec![attribute(change.revision()), KeyValue::new("zyflow.events", events)];
                self.queue.push(span);
            };
            if consensus.status().role == Role::Leader {
                record("commit", SpanId::INVALID, commit_of(trace));
            }
            record("apply", commit_of(trace), apply_of(trace, self.node));
        }
    }

    /// `None` = it isn't sampled.
    fn trace_of(&self, revision: Revision) -> Option<TraceId> {
        let id = u128::from_be_bytes(derived(self.lineage.0, revision.0));
        id.is_multiple_of(self.one_in.get().into()).then(|| id.into())
    }
}

fn derived<const BYTES: usize>(from: [u8; 16], number: u64) -> [u8; BYTES] {
    let hash = blake3::Hasher::new().update(&from).update(&number.to_be_bytes()).finalize();
    std::array::from_fn(|at| hash.as_bytes()[at])
}

fn apply_of(trace: TraceId, node: u64) -> SpanId {
    SpanId::from_bytes(derived(trace.to_bytes(), node))
}

/// No node has the id 0.
fn commit_of(trace: TraceId) -> SpanId {
    apply_of(trace, 0)
}

/// A span that ends now. It may have begun by another machine's clock, and never after its end.
fn span(name: &'static str, (trace, parent): (TraceId, SpanId), id: SpanId, begun: SystemTime) -> SpanData {
    let now = SystemTime::now();
    SpanData {
        span_context: context(trace, id),
        parent_span_id: parent,
        parent_span_is_remote: false,
        span_kind: SpanKind::Internal,
        name: name.into(),
        start_time: begun.min(now),
        end_time: now,
        attributes: Vec::new(),
        dropped_attributes_count: 0,
        events: SpanEvents::default(),
        links: SpanLinks::default(),
        status: Status::Unset,
        instrumentation_scope: InstrumentationScope::builder("zyflow").build(),
    }
}

fn context(trace: TraceId, span: SpanId) -> SpanContext {
    SpanContext::new(trace, span, TraceFlags::SAMPLED, false, TraceState::NONE)
}

fn accepted_at(outcome: &Outcome) -> Option<Revision> {
    match outcome {
        Outcome::Accepted { revision, .. } => Some(*revision),
        Outcome::Duplicate(first) => accepted_at(first),
        Outcome::Stale { .. } | Outcome::Rejected(_) => None,
    }
}

fn attribute(revision: Revision) -> KeyValue {
    KeyValue::new("zyflow.revision", revision.0.cast_signed())
}

fn wall(time: ClusterTime) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(time.0)
}
