//! Authentication and authorization: identifies callers and checks their permissions.
//!
//! ```text
//!   certificate or token ─▶ Asker ─▶ allowed (from replicated rights, kept until anybody's change) ─▶ calls: may they make this call at all?
//!                                                                      ├─▶ commands: may they change this? fenced by the rights that were seen
//!                                                                      └─▶ sight: what exists for them; a stream ends when that changes
//! ```
//! A command is looked at where it enters the cluster, on the node that its author calls, and carries what was looked at: where anybody's rights
//! have changed since, the state machine refuses it and the node looks again. So whoever was told that a right is gone can rely on it. What is read
//! follows the log: within a moment on every node that it reaches. A node that hears of no majority any more can't know, so once there are
//! rights it serves only administrators and callers on its own machine after [`ALONE_MAX`].
//!
//! Before level 3 there is nothing to look up, and everybody may do what their certificate could do then.

pub mod accounts;
pub mod allowed;
pub mod calls;
pub(crate) mod commands;
pub(crate) mod door;
mod redaction;
pub(crate) mod sessions;
mod until;

pub(crate) use crate::api_error::denied;
use crate::api_error::tables_error;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Request;
use zyflow_api::ApiError;
use zyflow_api::v1::ErrorCode;
use zyflow_crypto::{AccessToken, Holder, Role as Certificate, TokenKind};
use zyflow_machine::id::{ClusterTime, RecordId, Revision};
use zyflow_machine::record::{Account, CLIENTS, Principal, Record, Role};
use zyflow_machine::view::View;
use zyflow_raft::{Consensus, Consistency};
use zyflow_stdx::time::wall_clock_ms;
use zyflow_storage::tables::{Tables, TablesError, TablesView};

pub(crate) use allowed::certificate_of;
use allowed::{Allowed, Sight};

/// How long a node that hears of no majority goes on to believe the rights that it knows.
pub const ALONE_MAX: Duration = Duration::from_mins(1);

/// How often a node looks whether it hears of one.
const LISTEN_INTERVAL: Duration = Duration::from_secs(1);

/// Callers that are remembered with what they may do: some hundred bytes each.
const KEPT_MAX: usize = 10_000;

/// How long a call that would be refused waits for the newest rights: somebody may have given this one a moment ago, on another node.
const SETTLE_MAX: Duration = Duration::from_secs(2);

/// Who asks something.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Asker {
    /// What people call them; of a token its owner, once it was looked up.
    pub name: String,
    /// What their certificate is; that of a client where a token was shown.
    pub certificate: Certificate,
    /// The id, where it is a node.
    pub node_id: u64,
    /// Whether they are on this machine.
    pub is_near: bool,
    token: Option<Shown>,
    /// The hash of their certificate's key.
    key: Option<[u8; 32]>,
}

/// The token that was shown, without its secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Shown {
    principal: u64,
    number: u64,
    kind: TokenKind,
    hash: [u8; 32],
}

impl Asker {
    /// The caller's worker id. A program's token is a worker, unless the client names one.
    pub(crate) fn worker(&self, named: String) -> String {
        let token = self.token.filter(|token| token.kind == TokenKind::Program && named.is_empty());
        token.map_or(named, |token| format!("token-{}", token.number))
    }

    /// The holder of a certificate.
    #[must_use]
    pub fn of(holder: &Holder, is_near: bool) -> Self {
        let (certificate, node_id) = (holder.identity.role, holder.identity.node_id);
        Self { name: holder.name.clone(), certificate, node_id, is_near, token: None, key: Some(holder.key) }
    }

    /// Somebody on this machine of whom it is known what certificate they showed.
    #[must_use]
    pub fn known(name: &str, certificate: Certificate) -> Self {
        Self { name: name.to_owned(), certificate, node_id: 0, is_near: true, token: None, key: None }
    }

    /// Whoever shows a token.
    #[must_use]
    pub fn with(token: &AccessToken, is_near: bool) -> Self {
        let shown = Shown { principal: token.principal, number: token.number, kind: token.kind, hash: token.hash() };
        let name = format!("the owner of token {:x}", shown.number);
        Self { name, certificate: Certificate::Client, node_id: 0, is_near, token: Some(shown), key: None }
    }

    /// The same for a call: a link is good for nothing but signing in.
    pub(crate) fn showing(token: &AccessToken, is_near: bool) -> Result<Self, ApiError> {
        if token.kind == TokenKind::Link {
            return Err(denied(
                "this is part of a link to the console, not a token: open the link in a browser".to_owned(),
            ));
        }
        Ok(Self::with(token, is_near))
    }

    /// Whether it is a token that says who they are.
    #[must_use]
    pub fn has_token(&self) -> bool {
        self.token.is_some()
    }

    /// The hash of their certificate's key, as accounts store it.
    pub(crate) fn device(&self) -> Option<String> {
        self.key.map(hex::encode)
    }

    /// How they sign what they do.
    pub(crate) fn signature(&self) -> String {
        match &self.token {
            Some(token) if token.kind == TokenKind::Program => format!("{}'s token {:x}", self.name, token.number),
            Some(_) | None => self.name.clone(),
        }
    }
}

/// Who makes a request, as the layer in [`calls`] found out.
///
/// # Errors
/// Nobody known: the call didn't come through that layer.
pub(crate) fn asker<T>(request: &Request<T>) -> Result<Asker, ApiError> {
    let known = request.extensions().get::<Asker>().cloned();
    known.ok_or_else(|| ApiError::new(ErrorCode::Denied, "this call needs a certificate of the cluster, or a token"))
}

/// What somebody may do, as of one moment.
#[derive(Clone, Debug)]
pub struct Looked {
    /// Who: of a token its owner.
    pub asker: Arc<Asker>,
    /// The newest change of anybody's rights that this takes into account.
    pub at: Revision,
    /// What they may do.
    pub allowed: Arc<Allowed>,
    /// When it ends by itself, as a token does.
    until: Option<ClusterTime>,
}

impl Looked {
    /// What exists for them.
    ///
    /// # Errors
    /// They may not read anything.
    pub fn sight(&self) -> Result<Sight, ApiError> {
        let nothing = || {
            let name = &self.asker.name;
            let message = format!(
                "{name} may not read anything in this cluster: an administrator can give a role with `zyflow auth grant {name} reader --project P`"
            );
            ApiError::new(ErrorCode::Denied, message)
        };
        self.allowed.sight().ok_or_else(nothing)
    }

    /// That they have a role in a project, or, for [`RecordId::ROOT`], in the cluster itself.
    ///
    /// # Errors
    /// They haven't. `what` completes "may not".
    pub fn require(&self, scope: Scope<'_>, role: Role, what: &str) -> Result<(), ApiError> {
        let has = self.allowed.role(scope.id);
        if has >= Some(role) {
            return Ok(());
        }
        let name = &self.asker.name;
        let has = has.map_or_else(|| "none".to_owned(), |has| has.to_string());
        let (place, option) = match scope.name {
            Some(project) => (format!("in project `{project}`"), format!(" --project {project}")),
            None => ("in the cluster".to_owned(), String::new()),
        };
        // Nobody should make an administrator of a node for that.
        let grant = if self.asker.certificate.is_node() {
            String::new()
        } else if self.asker.token.is_some_and(|token| token.kind == TokenKind::Program) {
            format!(", or use a token from `zyflow auth token NOTE --role {role}{option}`")
        } else {
            format!(", or to run `zyflow auth grant {name} {role}{option}`")
        };
        let message = format!(
            "{name} may not {what}: that needs the role {role} {place}, and {name} has {has}. Ask an administrator to do it{grant}"
        );
        Err(ApiError::new(ErrorCode::Denied, message))
    }
}

/// Where a role counts.
#[derive(Clone, Copy, Debug)]
pub struct Scope<'n> {
    /// The project, or [`RecordId::ROOT`].
    pub id: RecordId,
    /// The project's name.
    pub name: Option<&'n str>,
}

impl Scope<'_> {
    /// In every project, and in the cluster itself.
    pub const CLUSTER: Self = Scope { id: RecordId::ROOT, name: None };
}

/// Looks up what callers may do. Clones share what they remember.
#[derive(Clone)]
pub struct Rights(Arc<Inner>);

struct Inner {
    consensus: Consensus,
    tables: Tables,
    changed: watch::Receiver<Revision>,
    kept: Mutex<Kept>,
    is_alone: AtomicBool,
}

/// What was found since anybody's rights changed last.
#[derive(Default)]
struct Kept {
    at: Revision,
    found: HashMap<Asker, Result<Looked, ApiError>>,
}

impl Rights {
    /// The rights in these tables.
    #[must_use]
    pub fn new(consensus: Consensus, tables: Tables) -> Self {
        let changed = tables.rights();
        Self(Arc::new(Inner { consensus, tables, changed, kept: Mutex::default(), is_alone: AtomicBool::new(false) }))
    }

    /// Listens for a majority, until the node stops.
    pub async fn listen(self, mut stopped: watch::Receiver<bool>) {
        let mut heard = Instant::now();
        loop {
            let status = self.0.consensus.status();
            // A node that nobody has made a cluster of yet has no majority to hear of.
            if status.has_quorum || status.voters.is_empty() {
                heard = Instant::now();
            }
            self.0.is_alone.store(heard.elapsed() > ALONE_MAX, Ordering::Relaxed);
            tokio::select! {
                () = tokio::time::sleep(LISTEN_INTERVAL) => {}
                // An error means that the sender is gone, which is a stop too.
                _ = stopped.wait_for(|stop| *stop) => return,
            }
        }
    }

    /// What somebody may do, as far as this node knows.
    ///
    /// # Errors
    /// They may do nothing whatever it is: their certificate or token is of no use, or this node can't tell.
    pub fn look(&self, asker: &Asker) -> Result<Looked, ApiError> {
        let at = *self.0.changed.borrow();
        let is_trusted = asker.is_near || asker.certificate == Certificate::Admin;
        if at > Revision::default() && self.0.is_alone.load(Ordering::Relaxed) && !is_trusted {
            return Err(Self::alone());
        }
        let known = {
            let mut kept = self.0.kept.lock();
            if kept.at != at || kept.found.len() > KEPT_MAX {
                *kept = Kept { at, found: HashMap::new() };
            }
            kept.found.get(asker).cloned()
        };
        let looked = if let Some(looked) = known {
            looked
        } else {
            // Read after `at`: it may know of more, and then the next look finds that out.
            let looked = self.find(asker, at).map_err(|error| tables_error(&error))?;
            let mut kept = self.0.kept.lock();
            if kept.at == at {
                kept.found.insert(asker.clone(), looked.clone());
            }
            looked
        };
        let looked = looked?;
        if looked.until.is_some_and(|until| until.0 <= wall_clock_ms()) {
            return Err(sessions::ended(asker).unwrap_or_else(|| {
                denied(format!(
                    "this token of {} has expired: create a new one with `zyflow auth token`",
                    looked.asker.name
                ))
            }));
        }
        Ok(looked)
    }

    fn alone() -> ApiError {
        let message = "this node has had no contact with a majority for a minute, so it can't check permissions: use another node";
        ApiError::new(ErrorCode::NoQuorum, message)
    }

    fn find(&self, asker: &Asker, at: Revision) -> Result<Result<Looked, ApiError>, TablesError> {
        let view = self.0.tables.view(None)?;
        let token = asker.token.as_ref().map(|shown| token_of(&view, shown)).transpose()?.flatten();
        let name = token.as_ref().map_or(&asker.name, |(owner, _)| &owner.name);
        let (account, device) = (Account::read(&view, name)?, asker.device());
        if device.as_ref().is_some_and(|key| account.refuses(key)) {
            return Ok(Err(revoked(name)));
        }
        // A hand-issued certificate keeps its access. A service account is limited by its owner.
        let is_restricted = match view.principal(name)?.and_then(|(_, principal)| principal.owner) {
            Some(owner) if certificate_of(name) == Certificate::Agent => Account::read(&view, &owner)?.is_restricted,
            _ => account.is_restricted && device.is_none_or(|key| account.lists(&key)),
        };
        let principals = |name: &str| {
            if is_restricted && name == CLIENTS {
                return Ok(Some(Principal::default()));
            }
            view.principal(name).map(|found| found.map(|(_, principal)| principal))
        };
        let (asker, allowed, until) = match &asker.token {
            None => (asker.clone(), allowed::of_certificate(&principals, asker.certificate, &asker.name)?, None),
            Some(shown) => {
                let Some((owner, token)) = token else {
                    let message = "this token is unknown or was revoked: create a new one with `zyflow auth token`";
                    return Ok(Err(sessions::ended(asker).unwrap_or_else(|| denied(message.to_owned()))));
                };
                let allowed = match shown.kind {
                    TokenKind::Program | TokenKind::Session => allowed::of_token(&principals, &owner, &token)?,
                    TokenKind::OpenId => {
                        allowed::said(&principals, Some(&owner))?.and(&Allowed::everywhere(token.role))
                    }
                    TokenKind::Link => Allowed::default(),
                };
                (Asker { name: owner.name, ..asker.clone() }, allowed, Some(token.until))
            }
        };
        if principals(&asker.name)?.is_some_and(|principal| principal.is_removed) {
            let name = &asker.name;
            return Ok(Err(denied(format!(
                "{name} was removed from the cluster: ask an administrator for a certificate with another name"
            ))));
        }
        if allowed.cluster != Some(Role::Admin) && view.has_unconfirmed_rights()? {
            let message = "this cluster was restored from a backup, with the rights of that time. It serves only administrators until one of \
                           them has checked the rights with `zyflow auth list` and confirmed them with `zyflow auth confirm`";
            return Ok(Err(denied(message.to_owned())));
        }
        Ok(Ok(Looked { asker: Arc::new(asker), at, allowed: Arc::new(allowed), until }))
    }

    /// What somebody may do, with the newest rights of the cluster where those that are known here aren't enough.
    ///
    /// # Errors
    /// That of `enough`, or of [`Rights::look`].
    pub async fn look_for<T>(
        &self,
        asker: &Asker,
        enough: impl Fn(&Looked) -> Result<T, ApiError>,
    ) -> Result<(Looked, T), ApiError> {
        let look = || self.look(asker).and_then(|looked| enough(&looked).map(|it| (looked, it)));
        match look() {
            Err(error) if error.code == ErrorCode::Denied && self.settle().await => look(),
            looked => looked,
        }
    }

    /// Waits until this node knows all rights that anybody was told of. `false` = it can't find out.
    pub(crate) async fn settle(&self) -> bool {
        self.0.consensus.read_barrier(Consistency::Linearizable, Instant::now() + SETTLE_MAX).await.is_ok()
    }

    /// The newest state, as far as this node knows.
    pub(crate) fn view(&self) -> Result<TablesView, ApiError> {
        self.0.tables.view(None).map_err(|error| tables_error(&error))
    }

    pub(crate) fn consensus(&self) -> &Consensus {
        &self.0.consensus
    }

    pub(crate) fn tables(&self) -> &Tables {
        &self.0.tables
    }
}

/// The token that was shown, with its owner, if the secret fits.
fn token_of(
    view: &TablesView,
    shown: &Shown,
) -> Result<Option<(Principal, zyflow_machine::record::Token)>, TablesError> {
    // An id that is none can't be found either.
    let Ok(id) = zyflow_api::convert::record_id("token", shown.principal) else { return Ok(None) };
    let Some(stored) = view.get(id)? else { return Ok(None) };
    let Some(Record::Principal(owner)) = &stored.record else { return Ok(None) };
    let token = owner.tokens.get(&shown.number).filter(|token| token.hash == shown.hash);
    Ok(token.map(|token| (owner.clone(), token.clone())))
}

pub(crate) fn revoked(name: &str) -> ApiError {
    denied(format!(
        "this device of {name} was revoked: ask for a new invitation, and run `zyflow join LINK --reattach`"
    ))
}
