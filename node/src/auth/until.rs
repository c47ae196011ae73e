//! What outlives a look at somebody's rights: answers that go on for long, and connections. They end when the rights do.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::Stream;
use tonic::Status;
use zyflow_api::ApiError;
use zyflow_api::v1::ErrorCode;
use zyflow_stdx::time::wall_clock_ms;

use super::{Asker, Looked, Rights};

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

impl Rights {
    /// Waits until somebody doesn't see any more what they saw, and says why.
    pub(crate) async fn until_other_sight(self, looked: Looked) -> ApiError {
        let sight = looked.allowed.sight();
        self.until(&looked.asker, looked.until.map(|until| until.0), |now| match now {
            Err(error) if error.code == ErrorCode::Denied => Some(error),
            Err(_) => None,
            Ok(now) if now.allowed.sight() == sight => None,
            Ok(now) => Some(now.sight().err().unwrap_or_else(|| {
                let message = format!("the rights of {} have changed: try again", now.asker.name);
                ApiError::new(ErrorCode::Stopping, message)
            })),
        })
        .await
    }

    /// Whether the certificates and tokens of somebody are of no use any more.
    pub(crate) fn is_removed(&self, name: &str) -> bool {
        let known = self.0.tables.view(None).and_then(|view| view.principal(name));
        // What can't be read is found out by the calls.
        known.is_ok_and(|known| known.is_some_and(|(_, principal)| principal.is_removed))
    }

    /// Waits until that is so.
    pub(crate) async fn until_removed(self, name: String) {
        let mut changed = self.0.changed.clone();
        loop {
            changed.mark_unchanged();
            if self.is_removed(&name) {
                return;
            }
            if changed.changed().await.is_err() {
                // The tables are gone, and the node with them.
                std::future::pending::<()>().await;
            }
        }
    }

    async fn until(
        &self,
        asker: &Asker,
        ends_ms: Option<u64>,
        over: impl Fn(Result<Looked, ApiError>) -> Option<ApiError>,
    ) -> ApiError {
        let mut changed = self.0.changed.clone();
        loop {
            changed.mark_unchanged();
            if let Some(error) = over(self.look(asker)) {
                return error;
            }
            let left = ends_ms.map(|ends| Duration::from_millis(ends.saturating_sub(wall_clock_ms()) + 1));
            tokio::select! {
                moved = changed.changed() => {
                    if moved.is_err() {
                        // The tables are gone, and the node with them.
                        std::future::pending::<()>().await;
                    }
                }
                () = tokio::time::sleep(left.unwrap_or_default()), if left.is_some() => {}
            }
        }
    }

    /// The answers, as long as whoever asked still sees what they saw when they asked.
    pub(crate) fn as_long_as<T: Send + 'static>(
        &self,
        looked: Looked,
        answers: impl Stream<Item = Result<T, Status>> + Send + 'static,
    ) -> Answers<T> {
        let over = Box::pin(self.clone().until_other_sight(looked));
        Box::pin(AsLongAs { answers: Some(Box::pin(answers)), over })
    }
}

struct AsLongAs<T> {
    answers: Option<Answers<T>>,
    over: Pin<Box<dyn Future<Output = ApiError> + Send>>,
}

impl<T> Stream for AsLongAs<T> {
    type Item = Result<T, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let Some(answers) = &mut self.answers else { return Poll::Ready(None) };
        let next = answers.as_mut().poll_next(cx);
        if let Poll::Ready(None) = next {
            self.answers = None;
            return next;
        }
        match self.over.as_mut().poll(cx) {
            Poll::Ready(error) => {
                self.answers = None;
                Poll::Ready(Some(Err(error.into())))
            }
            Poll::Pending => next,
        }
    }
}
