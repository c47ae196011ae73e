//! Lists and revokes single credentials.

use zyflow_api::ApiError;
use zyflow_api::v1::revoke_credential_request::Target;
use zyflow_api::v1::{self, ErrorCode};
use zyflow_machine::record::{Account, Grant, RightsChange, Role};

use super::invitations::now;
use crate::auth::accounts::{Accounts, Update};
use crate::auth::{Asker, Looked, Scope, denied};
use crate::pki::credentials;

/// The credentials that the caller may see, by holder.
pub(super) fn list(accounts: &Accounts, looked: &Looked) -> Result<Vec<v1::Credential>, ApiError> {
    let (mut rows, now) = (Vec::new(), now());
    for account in accounts.all()?.iter().filter(|account| !accounts.rights.is_removed(&account.name)) {
        rows.extend(account.credentials.iter().map(|credential| {
            v1::Credential {
                id: credential.id().to_owned(),
                kind: match credential.grant {
                    Grant::User if credential.is_approved => "device",
                    Grant::User => "invitation",
                    Grant::Learner | Grant::Voter { .. } => "node-token",
                }
                .to_owned(),
                holder: account.name.clone(),
                issuer: credential.issuer.clone(),
                state: credentials::state(credential, now, accounts.rights.is_removed(&credential.issuer)).to_owned(),
                note: credential.machine.clone(),
                expires_ms: (!credential.is_approved).then_some(credential.expires.0),
            }
        }));
        rows.extend(account.subjects.keys().map(|issuer| v1::Credential {
            id: binding_id(&account.name, issuer),
            kind: "openid".to_owned(),
            holder: account.name.clone(),
            state: "active".to_owned(),
            note: issuer.clone(),
            ..v1::Credential::default()
        }));
    }
    for (_, owner) in super::auth::all(&accounts.rights.view()?)? {
        let issuers = accounts.get(&owner.name)?.token_issuers;
        rows.extend(owner.tokens.into_iter().map(|(number, token)| v1::Credential {
            id: format!("{number:x}"),
            kind: "access-token".to_owned(),
            holder: owner.name.clone(),
            issuer: issuers.get(&number).cloned().unwrap_or_default(),
            state: if token.until > now { "active" } else { "expired" }.to_owned(),
            note: token.note,
            expires_ms: Some(token.until.0),
        }));
    }
    let caller = &looked.asker.name;
    rows.retain(|row| looked.allowed.cluster == Some(Role::Admin) || row.holder == *caller || row.issuer == *caller);
    rows.sort_by(|one, other| one.holder.cmp(&other.holder));
    Ok(rows)
}

/// Revokes a credential, and returns its holder.
pub(super) async fn revoke(accounts: &Accounts, asker: &Asker, target: &Target) -> Result<String, ApiError> {
    accounts.require_replicated("revoking a single credential")?;
    let plan = || {
        let looked = accounts.rights.look(asker)?;
        let (account, rights) = match target {
            Target::Id(id) => revoke_listed(accounts, &looked, id)?,
            Target::UnlistedOf(name) => {
                looked.require(Scope::CLUSTER, Role::Admin, "revoke unlisted certificates")?;
                if zyflow_crypto::holder::identity_of_person("", name).is_none() {
                    return Err(ApiError::new(ErrorCode::Invalid, format!("`{name}` is not a user's name")));
                }
                (Account { refuses_unlisted: true, ..accounts.get(name)? }, None)
            }
        };
        if account.name == asker.name && asker.device().is_some_and(|key| account.refuses(&key)) {
            return Err(denied("that would revoke the certificate that you are using: use another device".to_owned()));
        }
        Ok(Update { result: account.name.clone(), account, rights: rights.into_iter().collect() })
    };
    accounts.update(&asker.name, plan).await
}

fn revoke_listed(accounts: &Accounts, looked: &Looked, id: &str) -> Result<(Account, Option<RightsChange>), ApiError> {
    let row = list(accounts, looked)?.into_iter().find(|row| row.id == id).ok_or_else(|| {
        ApiError::new(
            ErrorCode::NotFound,
            format!("there is no credential `{id}`: `zyflow auth credentials` shows all"),
        )
    })?;
    let mut account = accounts.get(&row.holder)?;
    let credential = account.credentials.iter_mut().find(|credential| credential.id() == id);
    // Its issuer may withdraw an unused invitation.
    if row.holder != looked.asker.name && credential.as_ref().is_none_or(|credential| credential.is_approved) {
        looked.require(Scope::CLUSTER, Role::Admin, "revoke the credentials of others")?;
    }
    if let Some(credential) = credential {
        if let Some(node) = credentials::node_id(&row.holder).filter(|_| credential.is_approved) {
            let message = format!(
                "node {node} has used this token: run `zyflow cluster remove {node}`, or `zyflow auth remove node-{node}` if it is no member"
            );
            return Err(ApiError::new(ErrorCode::Precondition, message));
        }
        credential.is_revoked = true;
        let role = credentials::unused_role(credential, accounts.principal(&row.holder)?.as_ref());
        credential.role = None;
        return Ok((account, role.map(|(scope, _)| RightsChange::Revoked { scope })));
    }
    if id == binding_id(&row.holder, &row.note) {
        account.subjects.remove(&row.note);
    } else {
        return Ok((account, u64::from_str_radix(id, 16).ok().map(|number| RightsChange::TokenEnded { number })));
    }
    Ok((account, None))
}

fn binding_id(name: &str, issuer: &str) -> String {
    credentials::short(&blake3::hash(format!("{name} {issuer}").as_bytes()).to_hex())
}
