//! The parts of the OpenAPI document that all routes share.

use utoipa::IntoParams;
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityScheme};
use utoipa::openapi::{Content, OpenApi, Ref, RefOr, Required, ResponseBuilder};

use super::request::IdempotencyKey;
use crate::refusal::ErrorBody;

const ERRORS: [(&str, &str); 8] = [
    ("400", "The request is malformed or exceeds a limit."),
    ("401", "The token is missing, invalid or expired."),
    ("403", "The token lacks the required role."),
    ("404", "The resource or revision does not exist, or the token may not see it."),
    ("409", "The request conflicts with a claim, an existing name or a concurrent edit."),
    ("412", "The resource has changed since the version in `If-Match`."),
    ("422", "The text cannot be synced, or the cluster must be upgraded first."),
    ("503", "The cluster is unavailable. A write may have been applied: retry it with the same `Idempotency-Key`."),
];

/// Operations whose body has no required field, and may therefore be omitted.
const OPTIONAL_BODY: [&str; 3] = ["claim_next_task", "claim_task", "update_task"];

#[derive(utoipa::OpenApi)]
#[openapi(
    info(title = "ZyFlow", version = "1", description = "Task files that people and coding agents share."),
    components(schemas(ErrorBody)),
    security(("token" = []))
)]
struct Shared;

/// Adds authentication, errors and idempotency keys to the description of the routes.
pub(super) fn complete(routes: OpenApi) -> OpenApi {
    let mut document = <Shared as utoipa::OpenApi>::openapi().merge_from(routes);
    let bearer = SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer));
    document.components.get_or_insert_default().add_security_scheme("token", bearer);
    for path in document.paths.paths.values_mut() {
        let mut writes: Vec<_> =
            [&mut path.post, &mut path.put, &mut path.patch, &mut path.delete].into_iter().flatten().collect();
        for operation in &mut writes {
            let key = <IdempotencyKey as IntoParams>::into_params(|| None);
            operation.parameters.get_or_insert_default().extend(key.into_iter().map(Into::into));
            if let Some(RefOr::T(body)) = &mut operation.request_body
                && operation.operation_id.as_deref().is_some_and(|id| OPTIONAL_BODY.contains(&id))
            {
                body.required = Some(Required::False);
            }
        }
        for operation in writes.into_iter().chain(&mut path.get) {
            for (status, description) in ERRORS {
                let body = Content::new(Some(Ref::from_schema_name("Error")));
                let response = ResponseBuilder::new().description(description).content("application/json", body);
                operation.responses.responses.insert(status.to_owned(), response.build().into());
            }
        }
    }
    document
}
