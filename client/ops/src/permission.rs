//! Roles, groups and access tokens.

pub mod credential;
mod removal;

use serde::Serialize;
use zyflow_api::v1;
use zyflow_api::v1::auth_client::AuthClient;
use zyflow_crypto::AccessToken;
use zyflow_machine::command::Body;
use zyflow_machine::id::{ClusterTime, RecordId};
use zyflow_machine::record::{self, CLIENTS, RightsChange, Role};

use crate::resolve;
use crate::{Caller, Code, Commit, Failure, Result, Time};

pub use removal::{Handover, OpenTask, remove};

/// A person, agent, node or group.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Principal {
    /// The name.
    pub name: String,
    /// `principal`, `agent`, `group` or `removed`.
    pub kind: &'static str,
    /// The roles, such as `reader in web`.
    pub rights: Vec<String>,
    /// The groups that it belongs to.
    pub groups: Vec<String>,
    /// Its access tokens.
    pub tokens: Vec<TokenInfo>,
    /// The person that an agent works for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// It gets nothing from the group `clients`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub restricted: bool,
}

/// An access token, without its secret.
#[derive(Clone, Debug, Serialize)]
pub struct TokenInfo {
    /// The token's number, in hexadecimal.
    pub number: String,
    /// Its purpose.
    pub note: String,
    /// Its highest role.
    pub right: String,
    /// When it expires.
    pub until: Time,
}

impl From<v1::Principal> for Principal {
    fn from(principal: v1::Principal) -> Self {
        let kind = match principal {
            v1::Principal { removed: true, .. } => "removed",
            v1::Principal { group: true, .. } => "group",
            v1::Principal { owner: Some(_), .. } => "agent",
            _ => "principal",
        };
        let v1::Principal { name, rights, groups, tokens, owner, restricted, .. } = principal;
        let tokens = tokens.into_iter().map(|token| TokenInfo {
            number: format!("{:x}", token.number),
            note: token.note,
            right: token.right.as_ref().map(right).unwrap_or_default(),
            until: Time(ClusterTime(token.until_ms)),
        });
        Self {
            name,
            kind,
            rights: rights.iter().map(right).collect(),
            groups,
            tokens: tokens.collect(),
            owner,
            restricted,
        }
    }
}

/// The caller's own permissions.
#[derive(Clone, Debug, Serialize)]
pub struct OwnPermissions {
    /// The caller's name.
    pub name: String,
    /// The role in all projects.
    pub role: String,
    /// The roles that were granted to the caller directly.
    pub rights: Vec<String>,
    /// The caller's groups.
    pub groups: Vec<String>,
    /// False after a restore, until an administrator confirms the permissions.
    pub confirmed: bool,
}

/// The result of a permission check.
#[derive(Clone, Debug, Serialize)]
pub struct Verdict {
    /// Who was checked.
    pub name: String,
    /// They have the role or a higher one.
    pub allowed: bool,
    /// Their role.
    pub role: Option<String>,
    /// The project that was checked.
    pub project: Option<String>,
    /// Why they are not allowed.
    #[serde(skip)]
    pub reason: String,
}

/// A principal after a change of its permissions.
#[derive(Clone, Debug)]
pub struct Changed {
    /// `None` if the caller may not see it.
    pub principal: Option<Principal>,
    /// The name was unknown before, so it may be misspelled.
    pub is_new: bool,
}

/// An access token to create.
#[derive(Clone, Debug)]
pub struct NewToken {
    /// Whose token it is.
    pub owner: String,
    /// Its purpose.
    pub note: String,
    /// Its highest role.
    pub role: Role,
    /// The only project that it works for.
    pub project: Option<String>,
    /// When it expires.
    pub until: Time,
}

/// Reads the caller's permissions.
pub async fn own(caller: &Caller) -> Result<OwnPermissions> {
    let v1::CheckPermissionResponse { name, role, .. } = query(caller, v1::CheckPermissionRequest::default()).await?;
    let mut listed = page(caller, Some(&name), "").await?;
    let Principal { rights, groups, .. } = listed.principals.pop().map(Principal::from).unwrap_or_default();
    let role = role.map_or_else(|| "none everywhere".to_owned(), role_name);
    Ok(OwnPermissions { name, role, rights, groups, confirmed: !listed.unconfirmed })
}

/// The caller's role in all projects, with the group or certificate that it comes from.
pub async fn explain_role(caller: &Caller, own: &OwnPermissions) -> String {
    let mut known = Vec::new();
    for name in [std::slice::from_ref(&own.name), &own.groups, &[CLIENTS.to_owned()]].concat() {
        // Not everyone may see groups.
        known.extend(page(caller, Some(&name), "").await.into_iter().flat_map(|listed| listed.principals));
    }
    with_source(own.role.parse::<Role>().ok().map(Into::into), &own.name, &known)
}

/// Checks whether `name`, or the caller, has a role in a project or in the whole cluster.
pub async fn check(caller: &Caller, name: Option<String>, role: Role, project: Option<String>) -> Result<Verdict> {
    let scope = scope(caller, project.as_deref()).await?;
    let request = v1::CheckPermissionRequest {
        name,
        project: project.is_some().then(|| scope.to_u64()),
        role: Some(v1::Role::from(role).into()),
    };
    let found = query(caller, request).await?;
    Ok(Verdict {
        name: found.name,
        allowed: found.allowed,
        role: found.role.map(role_name),
        project,
        reason: found.reason,
    })
}

/// Lists all principals, or the one with this name.
pub async fn list(caller: &Caller, name: Option<&str>) -> Result<Vec<Principal>> {
    let mut all = Vec::<Principal>::new();
    let is_partial = loop {
        let listed = page(caller, name, all.last().map_or("", |last| &last.name)).await?;
        let is_last = !listed.more || listed.principals.is_empty();
        all.extend(listed.principals.into_iter().map(Principal::from));
        if is_last {
            break listed.partial;
        }
    };
    if name.is_none() && !is_partial && !all.iter().any(|principal| principal.name == CLIENTS) {
        let default = vec!["member everywhere".to_owned()];
        all.push(Principal { name: CLIENTS.to_owned(), kind: "group", rights: default, ..Principal::default() });
    }
    Ok(all)
}

/// The scope of a role: a project, or the whole cluster.
pub async fn scope(caller: &Caller, project: Option<&str>) -> Result<RecordId> {
    match project {
        Some(name) => Ok(resolve::project(&caller.client, caller.now(), name).await?.value.id),
        None => Ok(RecordId::ROOT),
    }
}

/// Changes the permissions of `name`.
pub async fn change(caller: &Caller, name: &str, change: RightsChange) -> Result<Commit<Changed>> {
    let commit = set(caller, name, change).await?;
    let principal = page(caller, Some(name), "").await?.principals.into_iter().find(|found| found.name == name);
    let is_created = |principal: &v1::Principal| commit.created.contains(&RecordId::from_u64(principal.id));
    let is_new = name != CLIENTS && principal.as_ref().is_some_and(is_created);
    Ok(commit.with(Changed { principal: principal.map(Principal::from), is_new }))
}

/// Creates an access token. A token contains its owner's id, so an unknown owner first gets a record without roles.
pub async fn create_token(caller: &Caller, request: NewToken) -> Result<Commit<AccessToken>> {
    let NewToken { owner, note, role, project, until } = request;
    let scope = scope(caller, project.as_deref()).await?;
    let principal = if let Some(principal) = page(caller, Some(&owner), "").await?.principals.pop() {
        principal.id
    } else {
        let created = set(caller, &owner, RightsChange::TokenEnded { number: 0 }).await?.new_id();
        let race = "the rights of the token's owner were changed at the same time: repeat the command";
        created.map_err(|_| Failure::new(Code::Stale, race))?.0.to_u64()
    };
    let secret = AccessToken::generate(principal).map_err(|error| Failure::new(Code::File, error.to_string()))?;
    let token = record::Token { note, hash: secret.hash(), role, scope, until: until.0 };
    Ok(set(caller, &owner, RightsChange::TokenMade { number: secret.number, token }).await?.with(secret))
}

/// Whether `name` has no role in a project, or in any, apart from a certificate's. Their tokens then have no access.
pub async fn lacks_role_by_name(caller: &Caller, name: &str, project: Option<&str>) -> Result<bool> {
    let mut listed = page(caller, Some(name), "").await?;
    let Some(mut user) = listed.principals.pop().filter(|_| !listed.partial) else { return Ok(false) };
    user.groups.extend((!user.restricted).then(|| CLIENTS.to_owned()));
    for group in &user.groups {
        match page(caller, Some(group), "").await?.principals.pop() {
            Some(group) => user.rights.extend(group.rights),
            None if group == CLIENTS => return Ok(false),
            None => {}
        }
    }
    Ok(!user.rights.iter().any(|right| right.scope == 0 || project.is_none_or(|name| name == right.project)))
}

async fn set(caller: &Caller, name: &str, change: RightsChange) -> Result<Commit> {
    caller.commit(Body::SetRights { name: name.to_owned(), change }, &format!("the rights of {name}")).await
}

async fn page(caller: &Caller, name: Option<&str>, after: &str) -> Result<v1::ListRightsResponse> {
    let call = |mut auth: AuthClient<_>| {
        let request = v1::ListRightsRequest { name: name.map(str::to_owned), after: after.to_owned() };
        async move { auth.list_rights(request).await }
    };
    Ok(caller.client.auth(caller.read.within, call).await?)
}

async fn query(caller: &Caller, request: v1::CheckPermissionRequest) -> Result<v1::CheckPermissionResponse> {
    let call = |mut auth: AuthClient<_>| {
        let request = request.clone();
        async move { auth.check_permission(request).await }
    };
    Ok(caller.client.auth(caller.read.within, call).await?)
}

fn role_name(role: i32) -> String {
    zyflow_api::convert::role(role).map_or_else(|_| "a role of a later release".to_owned(), |role| role.to_string())
}

fn right(right: &v1::principal::Right) -> String {
    let role = role_name(right.role);
    match (right.scope, right.project.as_str()) {
        (0, _) => format!("{role} everywhere"),
        (gone, "") => format!("{role} in {gone}, a deleted project"),
        (_, project) => format!("{role} in {project}"),
    }
}

/// A role with its source. `known` holds the user and those of their groups that they may see.
fn with_source(role: Option<v1::Role>, name: &str, known: &[v1::Principal]) -> String {
    let Some(role) = role else { return "none".to_owned() };
    let word = role_name(role.into());
    let gives = |of: &&v1::Principal| of.rights.iter().any(|right| right.scope == 0 && right.role() == role);
    let is_clients_unsaid = !known.iter().any(|of| of.name == CLIENTS);
    if known.iter().filter(|of| of.name == name).any(|own| gives(&own)) {
        word
    } else if let Some(group) = known.iter().find(|of| of.group && gives(of)) {
        format!("{word} (group {})", group.name)
    } else if is_clients_unsaid && role == v1::Role::Member {
        format!("{word} (group {CLIENTS})")
    } else if role == v1::Role::Admin {
        format!("{word} (your certificate)")
    } else {
        word
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_is_told_with_where_it_comes_from() {
        let principal = |name: &str, group, role: Option<v1::Role>| v1::Principal {
            name: name.to_owned(),
            group,
            rights: role
                .map(|role| v1::principal::Right { scope: 0, project: String::new(), role: role.into() })
                .into_iter()
                .collect(),
            ..Default::default()
        };
        let bob = principal("bob", false, Some(v1::Role::Reader));
        let told = |role, known: &[v1::Principal]| with_source(role, "bob", known);
        assert_eq!(told(Some(v1::Role::Member), std::slice::from_ref(&bob)), "member (group clients)");
        assert_eq!(told(Some(v1::Role::Reader), std::slice::from_ref(&bob)), "reader");
        assert_eq!(told(Some(v1::Role::Admin), std::slice::from_ref(&bob)), "admin (your certificate)");
        let team = principal("team", true, Some(v1::Role::Admin));
        assert_eq!(told(Some(v1::Role::Admin), &[bob, team]), "admin (group team)");
        assert_eq!(told(None, &[]), "none");
    }

    #[test]
    fn rights_are_told_in_words() {
        let of = |scope, project: &str, role: v1::Role| {
            right(&v1::principal::Right { scope, project: project.to_owned(), role: role.into() })
        };
        assert_eq!(of(0, "", v1::Role::Admin), "admin everywhere");
        assert_eq!(of(7, "web", v1::Role::Reader), "reader in web");
        assert_eq!(of(7, "", v1::Role::Member), "member in 7, a deleted project");
    }
}
