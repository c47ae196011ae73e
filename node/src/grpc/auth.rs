//! The Auth service: who may do what, for people to look at, and the two changes that are made most.

use tonic::{Request, Response, Status};
use zyflow_api::ApiError;
use zyflow_api::convert::{record_id, role};
use zyflow_api::v1::auth_server::Auth;
use zyflow_api::v1::{self, ErrorCode};
use zyflow_machine::id::RecordId;
use zyflow_machine::record::{Principal, Record, RightsChange, Role};
use zyflow_storage::tables::TablesView;

use crate::api_error::tables_error;
use crate::auth::commands::name_of;
use crate::auth::{Asker, Looked, Rights, Scope, asker, certificate_of};
use crate::http::console::Links;

/// Principals in one answer: each is some hundred bytes, or, with many roles, some kilobytes.
const LISTED_MAX: usize = 1_000;

/// The service.
#[derive(Clone)]
pub struct AuthService {
    rights: Rights,
    links: Links,
}

impl AuthService {
    /// Shows and changes `rights`.
    #[must_use]
    pub(crate) fn new(rights: Rights, links: Links) -> Self {
        Self { rights, links }
    }

    fn check(
        &self,
        asker: &Asker,
        request: &v1::CheckPermissionRequest,
    ) -> Result<v1::CheckPermissionResponse, ApiError> {
        let own = self.rights.look(asker)?;
        let looked = match &request.name {
            Some(name) if *name != own.asker.name => {
                own.require(Scope::CLUSTER, Role::Reader, "see the rights of others")?;
                self.rights.look(&Asker::known(name, certificate_of(name)))?
            }
            Some(_) | None => own,
        };
        let wanted = request.role.map(role).transpose()?.unwrap_or(Role::Reader);
        let scope = scope(request.project)?;
        let name = self.project_name(scope)?;
        let missing = looked.require(Scope { id: scope, name: name.as_deref() }, wanted, "do that").err();
        Ok(v1::CheckPermissionResponse {
            name: looked.asker.name.clone(),
            role: looked.allowed.role(scope).map(|role| v1::Role::from(role).into()),
            allowed: missing.is_none(),
            reason: missing.map(|missing| missing.message).unwrap_or_default(),
        })
    }

    fn project_name(&self, scope: RecordId) -> Result<Option<String>, ApiError> {
        if scope == RecordId::ROOT {
            return Ok(None);
        }
        let name = name_of(&self.rights.view()?, scope)?;
        let gone = || {
            ApiError::new(ErrorCode::NotFound, format!("there is no project {scope}: `zyflow project list` shows all"))
        };
        name.map(Some).ok_or_else(gone)
    }

    fn list(&self, looked: &Looked, request: &v1::ListRightsRequest) -> Result<v1::ListRightsResponse, ApiError> {
        let view = self.rights.view()?;
        let sees_all = looked.allowed.cluster.is_some();
        let name = if sees_all { request.name.as_ref() } else { Some(&looked.asker.name) };
        let found = match name {
            Some(name) => view.principal(name).map_err(|error| tables_error(&error))?.into_iter().collect(),
            None => all(&view)?,
        };
        let mut found: Vec<_> = found.into_iter().filter(|(_, principal)| principal.name > request.after).collect();
        found.sort_by(|(_, one), (_, other)| one.name.cmp(&other.name));
        let more = found.len() > LISTED_MAX;
        found.truncate(LISTED_MAX);
        let principals =
            found.into_iter().map(|(id, principal)| shown(&view, id, principal)).collect::<Result<_, _>>()?;
        let unconfirmed = view.has_unconfirmed_rights().map_err(|error| tables_error(&error))?;
        Ok(v1::ListRightsResponse { principals, more, unconfirmed })
    }
}

fn scope(project: Option<u64>) -> Result<RecordId, ApiError> {
    Ok(project.map(|project| record_id("project", project)).transpose()?.unwrap_or(RecordId::ROOT))
}

fn all(view: &TablesView) -> Result<Vec<(RecordId, Principal)>, ApiError> {
    let found = view.principals().map_err(|error| tables_error(&error))?;
    let principal = |(id, stored): (RecordId, std::sync::Arc<zyflow_machine::view::Stored>)| match &stored.record {
        Some(Record::Principal(principal)) => Some((id, principal.clone())),
        _ => None,
    };
    Ok(found.into_iter().filter_map(principal).collect())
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
