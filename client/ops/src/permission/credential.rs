//! Invitations, devices and tokens, one by one.

use serde::Serialize;
use zyflow_api::v1;
use zyflow_api::v1::auth_client::AuthClient;
pub use zyflow_api::v1::revoke_credential_request::Target;
use zyflow_machine::id::ClusterTime;

use crate::{Caller, Result, Time};

/// A way to authenticate, without its secret.
#[derive(Clone, Debug, Serialize)]
pub struct Credential {
    /// Its id for [`revoke`].
    pub id: String,
    /// `invitation`, `device`, `node-token`, `access-token` or `openid`.
    pub kind: String,
    /// Whom it authenticates.
    pub holder: String,
    /// Who created it, if that is known.
    pub issuer: String,
    /// `unused`, `waiting`, `active`, `expired`, `cancelled` or `revoked`.
    pub state: String,
    /// A device's machine, a token's purpose, or an `OpenID` issuer.
    pub note: String,
    /// When it expires.
    pub expires: Option<Time>,
}

/// Lists the credentials that the caller may see.
pub async fn list(caller: &Caller) -> Result<Vec<Credential>> {
    let call = |mut auth: AuthClient<_>| async move { auth.list_credentials(v1::Nothing {}).await };
    Ok(rows(caller.client.auth(caller.read.within, call).await?))
}

/// Revokes a credential, and returns its holder's credentials.
pub async fn revoke(caller: &Caller, target: Target) -> Result<Vec<Credential>> {
    if let Target::UnlistedOf(name) = &target {
        caller.confirm(&format!("Permanently revoke all certificates of {name} that are not listed as devices?"))?;
    }
    let call = |mut auth: AuthClient<_>| {
        let target = Some(target.clone());
        async move { auth.revoke_credential(v1::RevokeCredentialRequest { target }).await }
    };
    Ok(rows(caller.client.auth(caller.read.within, call).await?))
}

fn rows(list: v1::CredentialList) -> Vec<Credential> {
    let row = |v1::Credential { id, kind, holder, issuer, state, note, expires_ms }| Credential {
        id,
        kind,
        holder,
        issuer,
        state,
        note,
        expires: expires_ms.map(|time| Time(ClusterTime(time))),
    };
    list.credentials.into_iter().map(row).collect()
}
