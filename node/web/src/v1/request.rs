//! Extracts requests. Unknown parameters and fields are refused, and every rejection has the API's error format.

use axum::Json;
use axum::body::Bytes;
use axum::extract::{FromRequest, FromRequestParts, Path, Query, Request};
use axum::http::StatusCode;
use axum::http::request::Parts;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use utoipa::IntoParams;
use zyflow_machine::id::{RequestId, Revision};
use zyflow_ops::{Caller, Code, Commit};
use zyflow_sdk::moment::Moment;

use super::Result;
use super::response::Window;
use crate::Web;
use crate::refusal::Refusal;
use crate::visitor::Visitor;

const PAGE_DEFAULT: u32 = 100;

/// Items on one page, which is held in memory.
const PAGE_MAX: u32 = 1_000;

/// Room for any id that a client would use.
const KEY_BYTES_MAX: usize = 255;

/// No parameters, or no body.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Empty {}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct At {
    /// Read a past state: a revision, an RFC 3339 time or the name of a rollback point.
    at: Option<String>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Paging {
    /// The most items on one page.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    limit: Option<u32>,
    /// The `next` of the previous page. Repeat the other parameters unchanged.
    pub(super) cursor: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Header, names("If-Match"))]
pub(super) struct IfMatch(
    /// The `ETag` of an earlier response. The write fails with 412 if the resource has changed since.
    #[param(value_type = String, required = false, pattern = r#"^(\*|(W/)?"?[0-9]+"?)$"#)]
    Option<Revision>,
);

#[derive(IntoParams)]
#[into_params(parameter_in = Header, names("Idempotency-Key"))]
pub(super) struct IdempotencyKey(
    /// A unique value. A retry with the same key, at any node, returns the first result and changes nothing.
    #[param(value_type = String, required = false, min_length = 1, max_length = 255)]
    Option<String>,
);

/// The parameter in a route's path.
pub(super) struct Param<T>(pub(super) T);

impl<T: DeserializeOwned + Send> FromRequestParts<Web> for Param<T> {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, web: &Web) -> Result<Self> {
        Ok(Self(Path::from_request_parts(parts, web).await.map_err(|error| usage(error.body_text()))?.0))
    }
}

/// An authenticated read with the query parameters `Q`.
pub(super) struct Reader<Q = Empty> {
    pub(super) caller: Caller,
    pub(super) query: Q,
    pub(super) paging: Paging,
    _visitor: Visitor,
}

impl<Q: DeserializeOwned + Send> FromRequestParts<Web> for Reader<Q> {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, web: &Web) -> Result<Self> {
        let visitor = Visitor::from_request_parts(parts, web).await?;
        let (At { at }, paging) = (parameters(parts, &[])?, parameters(parts, &[])?);
        let query = parameters(parts, &["at", "limit", "cursor"])?;
        let mut caller = visitor.hosted.caller();
        if let Some(at) = at {
            let moment = Moment::parse(&at, &jiff::Zoned::now()).map_err(|error| usage(error.to_string()))?;
            caller.read.at = Some(caller.client.pin(caller.read, moment).await?);
        }
        Ok(Self { caller, query, paging, _visitor: visitor })
    }
}

impl<Q> Reader<Q> {
    pub(super) fn limit(&self) -> Result<u32> {
        let limit = Some(self.paging.limit.unwrap_or(PAGE_DEFAULT)).filter(|limit| (1..=PAGE_MAX).contains(limit));
        limit.ok_or_else(|| usage(format!("`limit` must be between 1 and {PAGE_MAX}")))
    }

    /// Makes all further reads see one revision.
    pub(super) async fn pin(&mut self) -> Result<Revision> {
        let revision = match self.caller.read.at {
            Some(revision) => revision,
            None => self.caller.client.revision(self.caller.read).await?,
        };
        Ok(*self.caller.read.at.insert(revision))
    }

    /// The requested page. All pages of a list read the same revision, so no item is skipped or repeated.
    pub(super) async fn window(&mut self) -> Result<Window> {
        let limit = self.limit()?;
        let Some(cursor) = &self.paging.cursor else {
            return Ok(Window { revision: self.pin().await?, skip: 0, limit });
        };
        let window = Window::parse(cursor, limit).ok_or_else(invalid_cursor)?;
        self.caller.read.at = Some(window.revision);
        Ok(window)
    }
}

/// An authenticated write with the JSON body `B` and the query parameters `Q`.
pub(super) struct Write<B = Empty, Q = Empty>(pub(super) Writer, pub(super) B, pub(super) Q);

pub(super) struct Writer {
    pub(super) caller: Caller,
    /// The version in `If-Match`.
    pub(super) expect: Option<Revision>,
    _visitor: Visitor,
}

impl<B: DeserializeOwned, Q: DeserializeOwned> FromRequest<Web> for Write<B, Q> {
    type Rejection = Refusal;

    async fn from_request(request: Request, web: &Web) -> Result<Self> {
        let (mut parts, body) = request.into_parts();
        let visitor = Visitor::from_request_parts(&mut parts, web).await?;
        let body = axum::body::to_bytes(body, crate::BODY_BYTES_MAX).await.map_err(|error| usage(error.to_string()))?;
        let (IfMatch(expect), IdempotencyKey(key)) = (IfMatch::of(&parts)?, IdempotencyKey::of(&parts)?);
        let mut caller = visitor.hosted.caller();
        caller.key = key.map(|key| {
            let head = format!("{} {} {}\n", parts.method, parts.uri, json!(expect));
            RequestId::keyed(
                &[&visitor.credential.token.hash(), key.as_bytes()].concat(),
                &[head.as_bytes(), &body].concat(),
            )
        });
        Ok(Self(Writer { caller, expect, _visitor: visitor }, object(&body)?, parameters(&parts, &[])?))
    }
}

impl Writer {
    /// Runs a write once per idempotency key. Returns its commit, and a caller that reads exactly that revision, so
    /// that a retry gets the same response.
    pub(super) async fn run<T>(
        &self,
        write: impl Future<Output = zyflow_ops::Result<Commit<T>>>,
    ) -> Result<(Caller, Commit)> {
        match Box::pin(self.caller.once(write)).await {
            Ok(commit) => Ok((self.caller.at(commit.revision), commit)),
            Err(stale) if stale.code == Code::Stale && self.expect.is_some() => {
                Err(Refusal::from(stale).with_status(StatusCode::PRECONDITION_FAILED))
            }
            Err(failure) => Err(failure.into()),
        }
    }

    /// Refuses an `If-Match` that the route cannot check.
    pub(super) fn unconditional(&self) -> Result<&Self> {
        if self.expect.is_some() { Err(usage("this route does not support `If-Match`")) } else { Ok(self) }
    }
}

impl IfMatch {
    fn of(parts: &Parts) -> Result<Self> {
        let Some(tag) = header(parts, "if-match")?.filter(|tag| *tag != "*") else { return Ok(Self(None)) };
        let version = tag.trim_start_matches("W/").trim_matches('"').parse();
        Ok(Self(Some(Revision(version.map_err(|_| usage("`If-Match` must be one `ETag`, such as \"128\""))?))))
    }
}

impl IdempotencyKey {
    fn of(parts: &Parts) -> Result<Self> {
        match header(parts, "idempotency-key")? {
            Some(key) if key.is_empty() || key.len() > KEY_BYTES_MAX => {
                Err(usage(format!("`Idempotency-Key` must have 1 to {KEY_BYTES_MAX} characters")))
            }
            key => Ok(Self(key.map(str::to_owned))),
        }
    }
}

pub(super) fn invalid_cursor() -> Refusal {
    usage("invalid `cursor`: pass the `next` of the previous page")
}

fn header<'p>(parts: &'p Parts, name: &str) -> Result<Option<&'p str>> {
    let value = parts.headers.get(name).map(|value| value.to_str()).transpose();
    value.map_err(|_| usage(format!("the header `{name}` must be ASCII")))
}

/// Parses the query string, without the parameters in `except`.
fn parameters<T: DeserializeOwned>(parts: &Parts, except: &[&str]) -> Result<T> {
    let pairs = parts.uri.query().unwrap_or_default().split('&');
    let pairs: Vec<_> = pairs.filter(|pair| !except.contains(&pair.split('=').next().unwrap_or_default())).collect();
    let uri = format!("/?{}", pairs.join("&")).parse().map_err(|_| usage("invalid query string"))?;
    Ok(Query::try_from_uri(&uri).map_err(|error| usage(error.body_text()))?.0)
}

/// Parses a JSON object. No body counts as an empty object.
fn object<T: DeserializeOwned>(body: &Bytes) -> Result<T> {
    let json = match body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body).trim_ascii() {
        [] => b"{}",
        json @ [b'{', ..] => json,
        _ => return Err(usage("the body must be a JSON object in UTF-8")),
    };
    Ok(Json::from_bytes(json).map_err(|error| usage(error.body_text()))?.0)
}

fn usage(message: impl Into<String>) -> Refusal {
    Refusal::new(Code::Usage, message)
}
