//! Pages, versioned resources and created resources.

use axum::Json;
use axum::http::StatusCode;
use axum::http::header::{ETAG, LOCATION};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use utoipa::ToSchema;
use zyflow_machine::id::Revision;
use zyflow_ops::Id;

/// One page of a list.
#[derive(Serialize, ToSchema)]
pub(super) struct Page<T> {
    pub(super) items: Vec<T>,
    /// The revision that was read.
    pub(super) revision: u64,
    /// The `cursor` of the next page, or `null` on the last page.
    pub(super) next: Option<String>,
}

/// The position of a page in a list.
#[derive(Clone, Copy)]
pub(super) struct Window {
    pub(super) revision: Revision,
    pub(super) skip: u32,
    pub(super) limit: u32,
}

impl Window {
    pub(super) fn parse(cursor: &str, limit: u32) -> Option<Self> {
        let (revision, skip) = cursor.split_once('-')?;
        Some(Self { revision: Revision(revision.parse().ok()?), skip: skip.parse().ok()?, limit })
    }

    /// How many items from the start of the list [`Window::cut`] needs.
    pub(super) fn needed(self) -> u32 {
        self.skip.saturating_add(self.limit + 1)
    }

    /// Takes this page from a list.
    pub(super) fn cut<T>(self, list: impl IntoIterator<Item = T>) -> Json<Page<T>> {
        let mut rest = list.into_iter().skip(index(self.skip));
        let items = rest.by_ref().take(index(self.limit)).collect();
        self.page(items, rest.next().is_some())
    }

    pub(super) fn page<T>(self, items: Vec<T>, has_more: bool) -> Json<Page<T>> {
        let next = has_more.then(|| format!("{}-{}", self.revision, index(self.skip) + items.len()));
        Json(Page { items, revision: self.revision.0, next })
    }
}

/// A resource with the version to pass in `If-Match`.
pub(super) fn versioned(version: u64, resource: impl Serialize) -> Response {
    ([(ETAG, format!("\"{version}\""))], Json(resource)).into_response()
}

pub(super) fn created(collection: &str, id: Id, resource: Response) -> Response {
    (StatusCode::CREATED, [(LOCATION, format!("/api/v1/{collection}/{id}"))], resource).into_response()
}

fn index(count: u32) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}
