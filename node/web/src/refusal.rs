//! A request that fails: the command line's code and message, with a status of HTTP.

use axum::Json;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use utoipa::ToSchema;
use zyflow_api::ApiError;
use zyflow_sdk::Failure;
use zyflow_sdk::{ClientError, Code, Exit};

#[derive(Debug)]
pub(crate) struct Refusal {
    status: StatusCode,
    pub(crate) code: Code,
    pub(crate) message: String,
}

/// Why a request failed.
#[derive(Serialize, ToSchema)]
#[schema(as = Error)]
pub(crate) struct ErrorBody {
    /// Always false.
    success: bool,
    /// A stable code for programs, such as `E-STALE`.
    code: &'static str,
    /// What happened, and what to do next.
    error: String,
}

impl Refusal {
    pub(crate) fn new(code: Code, message: impl Into<String>) -> Self {
        let status = match code.exit() {
            Exit::Done | Exit::Failed => StatusCode::UNPROCESSABLE_ENTITY,
            Exit::Usage => StatusCode::BAD_REQUEST,
            Exit::NotFound => StatusCode::NOT_FOUND,
            Exit::Conflict => StatusCode::CONFLICT,
            Exit::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            Exit::Denied => StatusCode::FORBIDDEN,
        };
        Self { status, code, message: message.into() }
    }

    pub(crate) fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// Where it is the token itself that is refused: signing in again may help.
    pub(crate) fn of_token(self) -> Self {
        if self.code == Code::Denied { self.with_status(StatusCode::UNAUTHORIZED) } else { self }
    }
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Self {
        Self::new(failure.code, failure.message)
    }
}

impl From<ClientError> for Refusal {
    fn from(error: ClientError) -> Self {
        Failure::from(error).into()
    }
}

impl From<ApiError> for Refusal {
    fn from(error: ApiError) -> Self {
        Self::new(error.code.into(), error.message)
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let body = ErrorBody { success: false, code: self.code.as_str(), error: self.message };
        let mut response = (self.status, Json(body)).into_response();
        if self.status == StatusCode::UNAUTHORIZED {
            response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}
