//! Creates invitations and node tokens, and approves the keys that redeem them.

use std::collections::BTreeSet;
use std::sync::Arc;

use zyflow_api::ApiError;
use zyflow_api::convert::{record_id, role};
use zyflow_api::v1::approve_join_response::Waiting;
use zyflow_api::v1::{self, ErrorCode};
use zyflow_crypto::holder::identity_of_person;
use zyflow_crypto::join::{Invitation, JoinToken};
use zyflow_machine::id::{ClusterTime, RecordId};
use zyflow_machine::record::{Account, Credential, Grant, Principal, RightsChange, Role};
use zyflow_stdx::time::wall_clock_ms;

use super::join::ids_used;
use super::members::deadline;
use crate::auth::accounts::{Accounts, Update};
use crate::auth::commands::name_of;
use crate::auth::{Asker, Looked, Scope, denied};
use crate::pki::credentials::{self, is_pending};
use crate::pki::issuer::Issuer;

type Request = v1::CreateJoinTokenRequest;
type Response = v1::CreateJoinTokenResponse;

/// The part of the Admin service that admits users and nodes.
#[derive(Clone)]
pub struct Invitations {
    /// Where credentials are stored.
    pub accounts: Accounts,
    /// `None` if this node doesn't have the CA's key.
    pub issuer: Option<Arc<Issuer>>,
}

impl Invitations {
    /// Creates an invitation or a node token.
    ///
    /// # Errors
    /// If the caller may not, the request is invalid, or this node can't issue certificates.
    pub async fn create(&self, asker: &Asker, request: &Request) -> Result<Response, ApiError> {
        let rights = &self.accounts.rights;
        let (looked, ()) = rights.look_for(asker, |looked| self.authorize(looked, request)).await?;
        self.issuer()?;
        let is_for_node = request.person.is_empty();
        let members = if is_for_node { ids_used(rights.consensus(), deadline(None)).await? } else { BTreeSet::new() };
        let plan = || {
            let looked = rights.look(asker)?;
            self.authorize(&looked, request)?;
            let (all, now) = (self.accounts.all()?, now());
            let (issuer, expires) = (looked.asker.name.clone(), credentials::expiry(now, request.ttl_ms));
            let mut new = Credential { issuer, expires, ..Credential::default() };
            let mut update = if is_for_node {
                self.node_token(request, credentials::next_node_id(&all, members.iter().copied(), now), &mut new)?
            } else {
                self.invitation(&looked, request, &all, &mut new)?
            };
            credentials::add(&all, &mut update.account, new, now)?;
            (update.result.expires_ms, update.result.is_complete) = (expires.0, self.accounts.is_replicated());
            Ok(update)
        };
        self.accounts.update(&looked.asker.signature(), plan).await
    }

    fn authorize(&self, looked: &Looked, request: &Request) -> Result<(), ApiError> {
        if request.person.is_empty() {
            return looked.require(Scope::CLUSTER, Role::Admin, "create a join token, which contains the data key");
        }
        if request.grant.is_some() && looked.asker.has_token() {
            return Err(denied("a token can't change rights: use a certificate".to_owned()));
        }
        let id = scope_of(request)?;
        if request.grant.is_none() || !self.accounts.is_replicated() || looked.allowed.role(id).is_none() {
            return looked.require(Scope::CLUSTER, Role::Admin, "invite a user to the whole cluster");
        }
        let name = name_of(&self.accounts.rights.view()?, id)?;
        looked.require(Scope { id, name: name.as_deref() }, Role::Admin, "invite a user")
    }

    fn node_token(
        &self,
        request: &Request,
        mut node_id: u64,
        new: &mut Credential,
    ) -> Result<Update<Response>, ApiError> {
        let Request { promotes, signs, .. } = *request;
        if promotes || signs {
            self.accounts.require_replicated("a token with --voter")?;
        }
        let (role, grant) = match request.role() {
            v1::JoinRole::Learner => (zyflow_crypto::Role::Learner, Grant::Learner),
            v1::JoinRole::Voter => (zyflow_crypto::Role::Voter, Grant::Voter { promotes, signs }),
            v1::JoinRole::Unspecified => {
                return Err(ApiError::new(ErrorCode::Invalid, "a token needs a role: learner or voter"));
            }
        };
        while self.accounts.rights.is_removed(&format!("node-{node_id}")) {
            node_id += 1;
        }
        let (ca, address) = self.location()?;
        let token = JoinToken::new(role, node_id, ca, address).map_err(unusable)?;
        (new.hash, new.grant) = (token.secret_hash().to_hex(), grant);
        let result = Response { token: token.to_string(), node_id, ..Response::default() };
        Ok(Update { account: self.accounts.get(&format!("node-{node_id}"))?, rights: Vec::new(), result })
    }

    fn invitation(
        &self,
        looked: &Looked,
        request: &Request,
        all: &[Account],
        new: &mut Credential,
    ) -> Result<Update<Response>, ApiError> {
        let name = &request.person;
        if identity_of_person("", name).is_none() {
            let message = format!("invalid name `{name}`: use letters, digits and . _ -, with a letter or digit first");
            return Err(ApiError::new(ErrorCode::Invalid, message));
        }
        let (mut account, principal) = (self.accounts.get(name)?, self.accounts.principal(name)?);
        check_invitable(principal.as_ref())?;
        // An administrator certificate has no account, but shows in what it has issued.
        let is_active = *name == looked.asker.name
            || all.iter().flat_map(|other| &other.credentials).any(|other| other.issuer == *name)
            || account.credentials.iter().any(|device| device.is_approved)
            || !account.subjects.is_empty()
            || principal.as_ref().is_some_and(|principal| !principal.tokens.is_empty());
        // A user from before level 5 may be known only by their roles.
        let adds_device = is_active || (principal.is_some() && account.credentials.is_empty());
        let is_own_invitee = account.credentials.iter().all(|old| old.issuer == new.issuer)
            && principal.as_ref().is_none_or(|principal| {
                principal.groups.is_empty()
                    && principal.roles.keys().all(|scope| looked.allowed.role(*scope) == Some(Role::Admin))
            });
        if adds_device || !is_own_invitee {
            looked.require(Scope::CLUSTER, Role::Admin, &format!("add a device for the existing user {name}"))?;
        }
        let (scope, grant) = (scope_of(request)?, request.grant.map(role).transpose()?);
        if *name == looked.asker.name && grant.is_some_and(|role| role < Role::Admin) {
            return Err(denied("an invitation can't lower your own role: leave out --role".to_owned()));
        }
        account.is_restricted |= grant.is_some() && !is_active && self.accounts.is_replicated();
        let (ca, address) = self.location()?;
        let link = Invitation::new(name.clone(), ca, address).map_err(unusable)?;
        new.hash = link.secret_hash().to_hex();
        let result = Response {
            token: link.to_string(),
            adds_device,
            is_restricted: account.is_restricted,
            ..Response::default()
        };
        let rights = self.role_changes(&account, principal.as_ref(), grant.map(|role| (scope, role)), new);
        Ok(Update { account, rights, result })
    }

    /// Grants an invitation's role instead of that of the unused one it replaces. Without a role, it renews that one.
    fn role_changes(
        &self,
        account: &Account,
        principal: Option<&Principal>,
        grant: Option<(RecordId, Role)>,
        new: &mut Credential,
    ) -> Vec<RightsChange> {
        let replaced = account.credentials.iter().find(|old| !old.is_approved);
        let unused = replaced.and_then(|old| credentials::unused_role(old, principal));
        if grant.is_none() && replaced.is_none_or(|old| !self.accounts.rights.is_removed(&old.issuer)) {
            new.role = unused;
            return Vec::new();
        }
        let revoked = unused.map(|(scope, _)| scope);
        new.role = grant.filter(|(scope, _)| {
            revoked == Some(*scope) || principal.is_none_or(|known| !known.roles.contains_key(scope))
        });
        let granted = grant.map(|(scope, role)| RightsChange::Granted { scope, role });
        revoked.map(|scope| RightsChange::Revoked { scope }).into_iter().chain(granted).collect()
    }

    /// Approves the waiting key of `name`, unless that is empty. Returns who is still waiting.
    pub(crate) async fn approve(&self, asker: &Asker, name: &str) -> Result<Vec<Waiting>, ApiError> {
        self.issuer()?;
        let is_waiting = |credential: &Credential| credential.key.is_some() && is_pending(credential, now());
        let plan = || {
            let mut account = self.accounts.get(name)?;
            let message = format!("{name} is not waiting for approval: see `zyflow invite --waiting`");
            let waiting = account.credentials.iter_mut().find(|credential| is_waiting(credential));
            let waiting = waiting.filter(|waiting| !self.accounts.rights.is_removed(&waiting.issuer));
            waiting.ok_or_else(|| ApiError::new(ErrorCode::NotFound, message))?.is_approved = true;
            Ok(Update { account, rights: Vec::new(), result: () })
        };
        if !name.is_empty() {
            self.accounts.update(&self.accounts.rights.look(asker)?.asker.signature(), plan).await?;
        }
        let waiting = |account: Account| {
            let key = account.credentials.into_iter().find(is_waiting)?.key?;
            Some(Waiting { name: account.name, key: credentials::short(&key) })
        };
        Ok(self.accounts.all()?.into_iter().filter_map(waiting).collect())
    }

    /// Whether the caller is this node, and its token lets it promote itself.
    pub(crate) fn may_promote_itself(&self, asker: &Asker, node_id: u64) -> Result<bool, ApiError> {
        let allows = |token: &Credential| {
            matches!(token.grant, Grant::Voter { promotes: true, .. }) && token.is_approved && token.expires > now()
        };
        Ok(asker.certificate.is_node()
            && asker.node_id == node_id
            && self.accounts.get(&asker.name)?.credentials.iter().any(allows))
    }

    pub(crate) fn issuer(&self) -> Result<&Arc<Issuer>, ApiError> {
        self.issuer.as_ref().ok_or_else(|| {
            let node = self.accounts.rights.consensus().status().node_id;
            unusable(format!("node {node} doesn't have the CA's key, which this needs: use a node with the section [join] in its configuration"))
        })
    }

    /// The CA's hash and this node's join address.
    fn location(&self) -> Result<([u8; 32], String), ApiError> {
        let issuer = self.issuer()?;
        Ok((issuer.authority().map_err(unusable)?.hash(), issuer.config.advertise.clone()))
    }
}

/// Refuses the names of groups and of removed principals.
pub(super) fn check_invitable(principal: Option<&Principal>) -> Result<(), ApiError> {
    match principal {
        Some(Principal { name, is_removed: true, .. }) => {
            Err(denied(format!("{name} was removed from the cluster, which can't be undone: choose another name")))
        }
        Some(Principal { name, is_group: true, .. }) => {
            let message = format!("`{name}` is a group: invite a user, and run `zyflow auth group USER {name}`");
            Err(ApiError::new(ErrorCode::Invalid, message))
        }
        Some(_) | None => Ok(()),
    }
}

pub(super) fn now() -> ClusterTime {
    ClusterTime(wall_clock_ms())
}

fn scope_of(request: &Request) -> Result<RecordId, ApiError> {
    Ok(request.project.map_or(Ok(RecordId::ROOT), |id| record_id("project", id))?)
}

fn unusable(error: impl std::fmt::Display) -> ApiError {
    ApiError::new(ErrorCode::Precondition, error.to_string())
}
