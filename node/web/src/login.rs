//! Signing in and out: with a link, at an `OpenID` provider in this browser, or at the provider on another device.

use std::time::Duration;

use axum::extract::{Query, State};
use axum::http::HeaderMap;
use axum::response::{AppendHeaders, IntoResponse, Redirect};
use axum::{Extension, Json};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use serde::Deserialize;
use serde_json::{Value, json};
use tracing::{info, warn};
use zyflow_crypto::AccessToken;
use zyflow_crypto::holder::identity_of_person;
use zyflow_machine::record::Role;
use zyflow_sdk::Code;

use crate::guard::Site;
use crate::oidc::{Attempt, Device, Identity, Oidc, Polled};
use crate::refusal::Refusal;
use crate::visitor::{Cookie, Visitor};
use crate::{Credential, SESSION_LIFE, Web};

/// How long somebody may take at the provider.
const ATTEMPT_LIFE: Duration = Duration::from_mins(15);

/// What the page needs before anybody is signed in.
pub(crate) async fn ways(
    State(web): State<Web>,
    Extension(site): Extension<Site>,
    headers: HeaderMap,
) -> impl IntoResponse {
    let cookie = Cookie::problem(&web, &site);
    let problem =
        cookie.read(&headers).and_then(|text| String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(text).ok()?).ok());
    let has_session = Cookie::session(&web, &site).read(&headers).is_some();
    (
        [cookie.remove()],
        Json(json!({ "has_provider": web.oidc.is_some(), "has_session": has_session, "problem": problem })),
    )
}

pub(crate) async fn by_link(
    State(web): State<Web>,
    Extension(site): Extension<Site>,
    Json(link): Json<String>,
) -> Result<impl IntoResponse, Refusal> {
    let token = link.parse().map_err(|_| {
        Refusal::new(Code::Invalid, "this link is incomplete: copy the whole line that `zyflow console` prints")
    })?;
    let session = web.host.redeem(&Credential { token, is_near: site.is_near }).await?;
    Ok(([Cookie::session(&web, &site).set(&session.to_string(), SESSION_LIFE)], Json(())))
}

pub(crate) async fn sign_out(
    State(web): State<Web>,
    Extension(site): Extension<Site>,
    visitor: Visitor,
) -> Result<impl IntoResponse, Refusal> {
    web.host.sign_out(&visitor.credential).await?;
    Ok(([Cookie::session(&web, &site).remove()], Json(())))
}

pub(crate) async fn to_provider(State(web): State<Web>, Extension(site): Extension<Site>) -> impl IntoResponse {
    let begun = async {
        let attempt = Attempt::new()?;
        Ok::<_, Refusal>((provider(&web)?.page(&attempt, &callback(&site)).await?, attempt))
    };
    match begun.await {
        Ok((page, attempt)) => {
            ([Cookie::attempt(&web, &site).set(&attempt.0, ATTEMPT_LIFE)], Redirect::to(page.as_str()))
        }
        Err(refusal) => ([problem(&web, &site, &refusal)], Redirect::to("/")),
    }
}

/// What a browser brings back from the provider.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Returned {
    state: String,
    code: Option<String>,
    error: String,
    error_description: Option<String>,
}

pub(crate) async fn from_provider(
    State(web): State<Web>,
    Extension(site): Extension<Site>,
    headers: HeaderMap,
    Query(returned): Query<Returned>,
) -> impl IntoResponse {
    let cookie = Cookie::attempt(&web, &site);
    let session = async {
        let attempt = cookie
            .read(&headers)
            .map(|secret| Attempt(secret.to_owned()))
            .filter(|attempt| attempt.state() == returned.state);
        let attempt = attempt.ok_or_else(|| {
            Refusal::new(Code::Denied, "this sign-in began too long ago, or in another browser: try again")
        })?;
        let code = returned.code.ok_or_else(|| {
            let reason = returned.error_description.unwrap_or(returned.error);
            Refusal::new(Code::Denied, format!("the provider didn't sign you in: {reason:.500}"))
        })?;
        admit(&web, &provider(&web)?.redeem_code(&attempt, &code, &callback(&site)).await?, Role::Admin).await
    };
    let result = match session.await {
        Ok(session) => Cookie::session(&web, &site).set(&session.to_string(), SESSION_LIFE),
        Err(refusal) => problem(&web, &site, &refusal),
    };
    (AppendHeaders([cookie.remove(), result]), Redirect::to("/"))
}

pub(crate) async fn begin_device(State(web): State<Web>) -> Result<Json<Device>, Refusal> {
    Ok(Json(provider(&web)?.begin_device().await.inspect_err(log_failure)?))
}

#[derive(Deserialize)]
pub(crate) struct Poll {
    device_code: String,
}

pub(crate) async fn finish_device(State(web): State<Web>, Json(poll): Json<Poll>) -> Result<Json<Value>, Refusal> {
    Ok(Json(match provider(&web)?.poll_device(&poll.device_code).await.inspect_err(log_failure)? {
        Polled::Waiting(reason) => json!({ "waiting": reason }),
        // It is handed to programs, which shouldn't change rights.
        Polled::Done(user) => {
            let token = admit(&web, &user, Role::Member).await.inspect_err(log_failure)?;
            json!({ "token": token.to_string(), "name": user.name })
        }
    }))
}

async fn admit(web: &Web, user: &Identity, most: Role) -> Result<AccessToken, Refusal> {
    let name = &user.name;
    if identity_of_person(&web.cluster, name).is_none() {
        let message = format!(
            "the provider calls you `{name}`, which can't be a person's name here: ask an administrator about console.oidc.claim"
        );
        return Err(Refusal::new(Code::Denied, message));
    }
    let session = web.host.admit(user, most).await?;
    info!(name, "signed in by the OpenID provider");
    Ok(session)
}

fn provider(web: &Web) -> Result<&Oidc, Refusal> {
    let message = "this node has no section [console.oidc] in its configuration: sign in with `zyflow console`";
    web.oidc.as_deref().ok_or_else(|| Refusal::new(Code::Precondition, message))
}

fn callback(site: &Site) -> String {
    format!("{}/login/oidc/callback", site.origin)
}

fn problem(web: &Web, site: &Site, refusal: &Refusal) -> (axum::http::HeaderName, String) {
    log_failure(refusal);
    Cookie::problem(web, site).set(&BASE64_URL_SAFE_NO_PAD.encode(&refusal.message), ATTEMPT_LIFE)
}

fn log_failure(refusal: &Refusal) {
    warn!(reason = refusal.message, "an OpenID sign-in failed");
}
