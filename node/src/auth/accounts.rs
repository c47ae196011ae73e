//! Reads and updates accounts: in the replicated state since level 5, and in this node's files below that.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;
use zyflow_api::ApiError;
use zyflow_api::v1::ErrorCode;
use zyflow_machine::Level;
use zyflow_machine::command::{Author, Body, Command, Extension, Step};
use zyflow_machine::outcome::{Outcome, Reject};
use zyflow_machine::record::{Account, Principal, RightsChange};
use zyflow_raft::Consistency;
use zyflow_stdx::time::wall_clock_ms;

use super::Rights;
use crate::api_error::{propose_error, read_error, tables_error};
use crate::pki::credential_files::CredentialFiles;

/// How long an update may take: a few elections.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(8);

/// The accounts of the cluster. Clones share them.
#[derive(Clone)]
pub struct Accounts {
    pub(crate) rights: Rights,
    files: CredentialFiles,
    /// Serializes this node's updates.
    turn: Arc<Mutex<()>>,
}

/// A planned change.
pub(crate) struct Update<T> {
    pub(crate) account: Account,
    /// Applied atomically with it, since level 5.
    pub(crate) rights: Vec<RightsChange>,
    pub(crate) result: T,
}

impl Accounts {
    /// `folder` holds the credentials from before level 5.
    #[must_use]
    pub fn new(rights: Rights, folder: PathBuf) -> Self {
        Self { rights, files: CredentialFiles(folder), turn: Arc::default() }
    }

    pub(crate) fn is_replicated(&self) -> bool {
        self.rights.tables().level() >= Level(5)
    }

    /// Refuses `what` below level 5.
    pub(crate) fn require_replicated(&self, what: &str) -> Result<(), ApiError> {
        let message = format!("{what} needs cluster level 5: see `zyflow cluster upgrade`");
        if self.is_replicated() { Ok(()) } else { Err(ApiError::new(ErrorCode::Upgrade, message)) }
    }

    pub(crate) fn principal(&self, name: &str) -> Result<Option<Principal>, ApiError> {
        Ok(self.rights.view()?.principal(name).map_err(|error| tables_error(&error))?.map(|(_, principal)| principal))
    }

    pub(crate) fn get(&self, name: &str) -> Result<Account, ApiError> {
        let mut account = Account::read(&self.rights.view()?, name).map_err(|error| tables_error(&error))?;
        let local = self.files.read(name).map_err(|error| file_error(&error))?;
        // A replicated credential is newer, and replaces an unused one.
        let replaces = |local: &zyflow_machine::record::Credential| {
            account.credentials.iter().any(|newer| newer.hash == local.hash || !local.is_approved)
        };
        let local = local.filter(|local| !replaces(local));
        account.credentials.splice(..0, local);
        Ok(account)
    }

    pub(crate) fn all(&self) -> Result<Vec<Account>, ApiError> {
        let mut all = Account::all(&self.rights.view()?).map_err(|error| tables_error(&error))?;
        for name in self.files.names().map_err(|error| file_error(&error))? {
            all.retain(|account| account.name != name);
            all.push(self.get(&name)?);
        }
        Ok(all)
    }

    /// Applies the update that `plan` returns. `plan` must check the caller's permissions. It runs again if any
    /// account or permission changes in the meantime.
    pub(crate) async fn update<T>(
        &self,
        author: &str,
        plan: impl Fn() -> Result<Update<T>, ApiError>,
    ) -> Result<T, ApiError> {
        let (consensus, deadline) = (self.rights.consensus(), Instant::now() + UPDATE_TIMEOUT);
        self.rights.settle().await;
        let _turn = self.turn.lock().await;
        loop {
            let (seen, is_replicated) = (*self.rights.tables().rights().borrow(), self.is_replicated());
            let Update { mut account, rights, result } = plan()?;
            let (name, files) = (account.name.clone(), self.files.clone());
            if rights.is_empty() && account == self.get(&name)? {
                return Ok(result);
            }
            if is_replicated != self.is_replicated() {
                continue;
            }
            let mut local = None;
            if is_replicated {
                let bodies = rights.into_iter().map(|change| Body::SetRights { name: name.clone(), change }).collect();
                let mut extension = Box::<Extension>::default();
                extension.steps.push(Step::SetAccount(account));
                let command = Command {
                    request: None,
                    author: Author { name: author.to_owned(), clock_ms: wall_clock_ms() },
                    body: Body::Checked { rights: seen, body: Box::new(Body::Group { bodies }) },
                    extension: Some(extension),
                };
                let (applied, is_done) =
                    match consensus.propose(command, deadline).await.map_err(|error| propose_error(&error))? {
                        Outcome::Accepted { revision, .. } => (revision, true),
                        Outcome::Rejected(Reject::RightsChanged { changed, .. }) => (changed, false),
                        Outcome::Rejected(reject) => return Err(ApiError::new(ErrorCode::Invalid, reject.message())),
                        Outcome::Stale { .. } | Outcome::Duplicate(_) => (seen, false),
                    };
                consensus
                    .read_barrier(Consistency::AtLeast(applied), deadline)
                    .await
                    .map_err(|error| read_error(&error))?;
                if !is_done {
                    continue;
                }
            } else {
                local = account.credentials.pop();
            }
            let written = tokio::task::spawn_blocking(move || files.write(&name, local)).await;
            return written.map_err(Into::into).flatten().map(|()| result).map_err(|error| file_error(&error));
        }
    }
}

/// The caller may be unauthenticated, so the details go to the log.
fn file_error(error: &std::io::Error) -> ApiError {
    tracing::warn!(%error, "cannot use the folder `join` in the data folder");
    ApiError::new(ErrorCode::Precondition, "this node can't read or store its tokens: see its log")
}
