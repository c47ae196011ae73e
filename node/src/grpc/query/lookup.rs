//! The Lookup service: single tasks, many at a time over one stream.
//!
//! Requests that arrive together share one barrier and one view. An answer is made only when the stream takes it, so a caller that reads nothing
//! holds no more than its requests.

use std::sync::Arc;

use futures::stream::{self, BoxStream, Stream, StreamExt, TryStreamExt};
use tonic::{Request, Response, Status, Streaming};
use zyflow_api::ApiError;
use zyflow_api::convert::record_id;
use zyflow_api::v1::lookup_server::Lookup;
use zyflow_api::v1::{LookupRequest, LookupResponse, QueryResponse, lookup_response, query_response};
use zyflow_machine::id::ClusterTime;
use zyflow_stdx::time::wall_clock_ms;
use zyflow_storage::tables::TablesView;

use super::{QueryService, Reader};
use crate::auth::{Asker, asker};
use crate::telemetry::metrics::Metrics;

const PATH: &str = "/zyflow.v1.Lookup/Tasks";

/// Requests that share a barrier.
const GROUP_MAX: usize = 128;

/// Groups of one stream that wait for their barriers; past this the stream isn't read.
const GROUPS_WAITING_MAX: usize = 1_024;

#[tonic::async_trait]
impl Lookup for QueryService {
    type TasksStream = BoxStream<'static, Result<LookupResponse, Status>>;

    async fn tasks(&self, request: Request<Streaming<LookupRequest>>) -> Result<Response<Self::TasksStream>, Status> {
        let caller = Arc::new(Caller { service: self.clone(), asker: asker(&request)? });
        let arrivals = request.into_inner().try_ready_chunks(GROUP_MAX).map_err(|broken| broken.1);
        let groups = arrivals.map_ok(|arrived| {
            let alike = arrived.chunk_by(|one, next| one.consistency == next.consistency);
            stream::iter(alike.map(|group| Ok::<_, Status>(group.to_vec())).collect::<Vec<_>>())
        });
        let answering = groups.try_flatten().map_ok(move |group| {
            let caller = Arc::clone(&caller);
            async move { Ok(caller.answer(group).await.map(Ok)) }
        });
        let answers = answering.try_buffer_unordered(GROUPS_WAITING_MAX).try_flatten().then(|answer| async {
            // This is the consensus thread, and one barrier may end for thousands of requests.
            tokio::task::consume_budget().await;
            answer
        });
        Ok(Response::new(answers.boxed()))
    }
}

struct Caller {
    service: QueryService,
    asker: Asker,
}

impl Caller {
    /// Answers requests that all ask for the same consistency.
    async fn answer(self: Arc<Self>, group: Vec<LookupRequest>) -> impl Stream<Item = LookupResponse> {
        let _timed = Metrics::time_request(PATH).times(group.len());
        let consistency = group.first().and_then(|first| first.consistency.as_ref());
        let fresh = self.service.fresh_view(&self.asker, consistency, None, None).await;
        let now = ClusterTime(wall_clock_ms());
        stream::iter(group).map(move |request| {
            let found = fresh.as_ref().map_err(Clone::clone).and_then(|(view, _)| self.task(view, now, request.id));
            let result = match found {
                Ok(found) => lookup_response::Result::Found(found),
                Err(error) => {
                    Metrics::count_request_error(PATH, Status::from(error.clone()).code());
                    lookup_response::Result::Error(error.into())
                }
            };
            LookupResponse { call: request.call, result: Some(result) }
        })
    }

    fn task(&self, view: &TablesView, now: ClusterTime, id: u64) -> Result<QueryResponse, ApiError> {
        // For each answer: a right may have been taken while the stream was full.
        let sight = self.service.rights.look(&self.asker)?.sight()?;
        let task = Reader { view, sight: &sight, now }.task(record_id("id", id)?)?;
        let answer = Some(query_response::Answer::Task(Box::new(task)));
        Ok(QueryResponse { revision: view.revision().0, time_ms: now.0, answer })
    }
}
