//! The Auth service: who may do what, for people to look at, and the two changes that are made most.

use tonic::{Request, Response, Status};
use zyflow_api::ApiError;
use zyflow_api::convert::{record_id, role};
use zyflow_api::v1::auth_server::Auth;
use zyflow_api::v1::{self, ErrorCode};
use zyflow_machine::id::RecordId;
use zyflow_machine::record::{Account, CLIENTS, Principal, Record, RightsChange, Role};
use zyflow_storage::tables::TablesView;

use super::credentials;
use crate::api_error::tables_error;
use crate::auth::accounts::Accounts;
use crate::auth::commands::name_of;
use crate::auth::{Asker, Looked, Rights, Scope, asker, certificate_of, denied};
use crate::http::console::Links;

/// Principals in one answer: each is some hundred bytes, or, with many roles, some kilobytes.
const LISTED_MAX: usize = 1_000;

/// The service.
#[derive(Clone)]
pub struct AuthService {
    rights: Rights,
    accounts: Accounts,
    links: Links,
}

impl AuthService {
    /// Shows and changes permissions and credentials.
    #[must_use]
    pub(crate) fn new(accounts: Accounts, links: Links) -> Self {
        Self { rights: accounts.rights.clone(), accounts, links }
    }

    fn check(
        &self,
        asker: &Asker,
        request: &v1::CheckPermissionRequest,
    ) -> Result<v1::CheckPermissionResponse, ApiError> {
        let own = self.rights.look(asker)?;
        let scope = scope(request.project)?;
        let own_role = own.allowed.role(scope);
        let name = self.project_name(scope, own_role.is_some())?;
        let looked = match &request.name {
            Some(name) if *name != own.asker.name => {
                if own_role != Some(Role::Admin) {
                    own.require(Scope::CLUSTER, Role::Reader, "see the rights of others")?;
                }
                self.rights.look(&Asker::known(name, certificate_of(name)))?
            }
            Some(_) | None => own,
        };
        let wanted = request.role.map(role).transpose()?.unwrap_or(Role::Reader);
        let missing = looked.require(Scope { id: scope, name: name.as_deref() }, wanted, "do that").err();
        Ok(v1::CheckPermissionResponse {
            name: looked.asker.name.clone(),
            role: looked.allowed.role(scope).map(|role| v1::Role::from(role).into()),
            allowed: missing.is_none(),
            reason: missing.map(|missing| missing.message).unwrap_or_default(),
        })
    }

    fn project_name(&self, scope: RecordId, is_visible: bool) -> Result<Option<String>, ApiError> {
        if scope == RecordId::ROOT {
            return Ok(None);
        }
        let name = name_of(&self.rights.view()?, scope)?;
        let gone = || {
            ApiError::new(ErrorCode::NotFound, format!("there is no project {scope}: `zyflow project list` shows all"))
        };
        name.filter(|_| is_visible).map(Some).ok_or_else(gone)
    }

    fn list(&self, looked: &Looked, request: &v1::ListRightsRequest) -> Result<v1::ListRightsResponse, ApiError> {
        let view = self.rights.view()?;
        let partial = looked.allowed.cluster.is_none();
        let mut found = match &request.name {
            Some(name) => view.principal(name).map_err(|error| tables_error(&error))?.into_iter().collect(),
            None => all(&view)?,
        };
        if partial {
            if request.name.is_none() && !found.iter().any(|(_, principal)| principal.name == CLIENTS) {
                found.push((RecordId::ROOT, Principal::new(CLIENTS, true, view.revision())));
            }
            found = visible(&view, looked, found)?;
        }
        found.retain(|(_, principal)| principal.name > request.after);
        found.sort_by(|(_, one), (_, other)| one.name.cmp(&other.name));
        let more = found.len() > LISTED_MAX;
        found.truncate(LISTED_MAX);
        let principals =
            found.into_iter().map(|(id, principal)| shown(&view, id, principal)).collect::<Result<_, _>>()?;
        let unconfirmed = view.has_unconfirmed_rights().map_err(|error| tables_error(&error))?;
        Ok(v1::ListRightsResponse { principals, more, unconfirmed, partial })
    }
}

fn scope(project: Option<u64>) -> Result<RecordId, ApiError> {
    Ok(project.map(|project| record_id("project", project)).transpose()?.unwrap_or(RecordId::ROOT))
}

pub(super) fn all(view: &TablesView) -> Result<Vec<(RecordId, Principal)>, ApiError> {
    let found = view.principals().map_err(|error| tables_error(&error))?;
    let principal = |(id, stored): (RecordId, std::sync::Arc<zyflow_machine::view::Stored>)| match &stored.record {
        Some(Record::Principal(principal)) => Some((id, principal.clone())),
        _ => None,
    };
    Ok(found.into_iter().filter_map(principal).collect())
}

/// What a caller without a cluster role sees: themselves, and who has access to the projects that they administer.
fn visible(
    view: &TablesView,
    looked: &Looked,
    found: Vec<(RecordId, Principal)>,
) -> Result<Vec<(RecordId, Principal)>, ApiError> {
    let is_admin = looked.allowed.projects.values().any(|role| *role == Role::Admin);
    let applies =
        |scope: &RecordId| is_admin && (*scope == RecordId::ROOT || looked.allowed.role(*scope) == Some(Role::Admin));
    let groups = all(view)?.into_iter().filter(|(_, group)| group.is_group && group.roles.keys().any(applies));
    let groups: Vec<String> = groups.map(|(_, group)| group.name).collect();
    let reduce = |(id, mut principal): (RecordId, Principal)| {
        if principal.name == looked.asker.name {
            // A token may see less than its owner.
            let is_seen = |scope: RecordId| scope == RecordId::ROOT || looked.allowed.role(scope).is_some();
            principal.roles.retain(|scope, _| is_seen(*scope));
            principal.tokens.retain(|_, token| is_seen(token.scope));
            return Some((id, principal));
        }
        principal.roles.retain(|scope, _| applies(scope));
        principal.groups.retain(|group| groups.contains(group));
        principal.tokens.clear();
        (!principal.roles.is_empty() || !principal.groups.is_empty()).then_some((id, principal))
    };
    Ok(found.into_iter().filter_map(reduce).collect())
}

fn shown(view: &TablesView, id: RecordId, principal: Principal) -> Result<v1::Principal, ApiError> {
    let right = |scope: RecordId, role: Role| -> Result<_, ApiError> {
        let project = if scope == RecordId::ROOT { None } else { name_of(view, scope)? };
        let role = v1::Role::from(role).into();
        Ok(v1::principal::Right { scope: scope.to_u64(), project: project.unwrap_or_default(), role })
    };
    let tokens = principal.tokens.into_iter().map(|(number, token)| {
        let right = Some(right(token.scope, token.role)?);
        Ok::<_, ApiError>(v1::principal::Token { number, note: token.note, right, until_ms: token.until.0 })
    });
    Ok(v1::Principal {
        id: id.to_u64(),
        restricted: Account::read(view, &principal.name).map_err(|error| tables_error(&error))?.is_restricted,
        tokens: tokens.collect::<Result<_, _>>()?,
        rights: principal.roles.into_iter().map(|(scope, role)| right(scope, role)).collect::<Result<_, _>>()?,
        name: principal.name,
        group: principal.is_group,
        owner: principal.owner,
        groups: principal.groups.into_iter().collect(),
        removed: principal.is_removed,
    })
}

#[tonic::async_trait]
impl Auth for AuthService {
    async fn list_credentials(&self, request: Request<v1::Nothing>) -> Result<Response<v1::CredentialList>, Status> {
        self.rights.settle().await;
        let credentials = credentials::list(&self.accounts, &self.rights.look(&asker(&request)?)?)?;
        Ok(Response::new(v1::CredentialList { credentials }))
    }

    async fn revoke_credential(
        &self,
        request: Request<v1::RevokeCredentialRequest>,
    ) -> Result<Response<v1::CredentialList>, Status> {
        let asker = asker(&request)?;
        if asker.has_token() {
            return Err(denied("a token may not revoke credentials: use a certificate".to_owned()).into());
        }
        let target = request
            .into_inner()
            .target
            .ok_or_else(|| ApiError::new(ErrorCode::Invalid, "the request names no credential"))?;
        let holder = Box::pin(credentials::revoke(&self.accounts, &asker, &target)).await?;
        let mut credentials = credentials::list(&self.accounts, &self.rights.look(&asker)?)?;
        credentials.retain(|credential| credential.holder == holder);
        Ok(Response::new(v1::CredentialList { credentials }))
    }

    async fn open_console(
        &self,
        request: Request<v1::OpenConsoleRequest>,
    ) -> Result<Response<v1::OpenConsoleResponse>, Status> {
        Ok(Response::new(self.links.make(&self.rights, &asker(&request)?).await?))
    }

    async fn check_permission(
        &self,
        request: Request<v1::CheckPermissionRequest>,
    ) -> Result<Response<v1::CheckPermissionResponse>, Status> {
        let asker = asker(&request)?;
        // Whoever was told of a change must find it here.
        self.rights.settle().await;
        Ok(Response::new(self.check(&asker, &request.into_inner())?))
    }

    async fn grant_permission(
        &self,
        request: Request<v1::GrantPermissionRequest>,
    ) -> Result<Response<v1::GrantPermissionResponse>, Status> {
        let asker = asker(&request)?;
        let request = request.into_inner();
        let (scope, role) = (scope(request.project)?, role(request.role).map_err(ApiError::from)?);
        let revision = self.rights.change(&asker, request.name, RightsChange::Granted { scope, role }).await?.0;
        Ok(Response::new(v1::GrantPermissionResponse { revision }))
    }

    async fn revoke_permission(
        &self,
        request: Request<v1::RevokePermissionRequest>,
    ) -> Result<Response<v1::RevokePermissionResponse>, Status> {
        let asker = asker(&request)?;
        let request = request.into_inner();
        let scope = scope(request.project)?;
        let revision = self.rights.change(&asker, request.name, RightsChange::Revoked { scope }).await?.0;
        Ok(Response::new(v1::RevokePermissionResponse { revision }))
    }

    async fn list_rights(
        &self,
        request: Request<v1::ListRightsRequest>,
    ) -> Result<Response<v1::ListRightsResponse>, Status> {
        let asker = asker(&request)?;
        self.rights.settle().await;
        let looked = self.rights.look(&asker)?;
        let (service, request) = (self.clone(), request.into_inner());
        let listed = tokio::task::spawn_blocking(move || service.list(&looked, &request)).await;
        let listed = listed.map_err(|error| ApiError::new(ErrorCode::NodeFailed, error.to_string()))?;
        Ok(Response::new(listed?))
    }
}
