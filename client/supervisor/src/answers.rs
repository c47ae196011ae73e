//! How checkouts are told over the API, by nodes and agents alike.

use std::path::Path;
use std::time::{Duration, SystemTime};

use zyflow_api::ApiError;
use zyflow_api::v1::{self, ErrorCode};
use zyflow_checkout::{CheckoutStatus, FileState, FileStatus, Handle, Take};
use zyflow_spec::{Convention, ConventionError};

use crate::list::{Binding, Policy};
use crate::{Checkouts, CheckoutsError, Home};

/// How long an answer waits until the files of a checkout were looked at: 3 s, less than a caller waits for an answer.
const LOOK_WAIT: Duration = Duration::from_secs(3);

impl From<&CheckoutsError> for ApiError {
    fn from(error: &CheckoutsError) -> Self {
        let code = match error {
            CheckoutsError::NotAFolder { .. } => ErrorCode::Invalid,
            CheckoutsError::NeedsAdmin { .. } => ErrorCode::Denied,
            CheckoutsError::Bound { .. } => ErrorCode::Exists,
            CheckoutsError::NoProject(_) | CheckoutsError::NotBound(_) => ErrorCode::NotFound,
            CheckoutsError::TooMany
            | CheckoutsError::Hung(_)
            | CheckoutsError::List { .. }
            | CheckoutsError::Damaged { .. }
            | CheckoutsError::Engine { .. } => ErrorCode::Precondition,
        };
        Self::new(code, error.to_string())
    }
}

impl From<CheckoutsError> for ApiError {
    fn from(error: CheckoutsError) -> Self {
        Self::from(&error)
    }
}

/// How a folder is to be bound.
#[derive(Clone, Debug)]
pub struct Wishes {
    /// When the engine may write.
    pub policy: Policy,
    /// What to do with files that differ from the cluster's; `None` = ask.
    pub take: Option<Take>,
    /// What marks mean in it; `None` = as the project says, or each file's own dialect.
    pub convention: Option<Convention>,
    /// It is bound already, and only gets the policy and `allowed`.
    pub only_policy: bool,
    /// See [`zyflow_checkout::Terms::allowed`].
    pub allowed: Vec<String>,
}

impl TryFrom<&v1::CheckoutAddRequest> for Wishes {
    type Error = ApiError;

    fn try_from(request: &v1::CheckoutAddRequest) -> Result<Self, ApiError> {
        let policy = match request.policy() {
            v1::WritePolicy::Unspecified | v1::WritePolicy::Clean => Policy::Clean,
            v1::WritePolicy::Off => Policy::Off,
            v1::WritePolicy::Always => Policy::Always,
        };
        let convention = request.convention.as_deref().map(str::parse).transpose();
        let convention = convention.map_err(|error: ConventionError| {
            ApiError::new(ErrorCode::Invalid, format!("the dialect can't be used: {error}"))
        })?;
        Ok(Self {
            policy,
            take: take(request.take()),
            convention,
            only_policy: request.only_policy,
            allowed: request.allowed.clone(),
        })
    }
}

fn take(take: v1::Take) -> Option<Take> {
    match take {
        v1::Take::Unspecified => None,
        v1::Take::Cluster => Some(Take::Cluster),
        v1::Take::Local => Some(Take::Local),
        v1::Take::Merge => Some(Take::Merge),
    }
}

/// Goes on with a paused checkout.
pub async fn resume(handle: &Handle) -> v1::CheckoutResumeResponse {
    let number = handle.resume();
    v1::CheckoutResumeResponse { pending: handle.looked(number, LOOK_WAIT).await.err() }
}

/// Has a checkout looked at.
pub async fn rescan(handle: &Handle, request: &v1::CheckoutRescanRequest) -> v1::CheckoutRescanResponse {
    if request.confirm_deletions {
        handle.confirm_deletions();
    }
    if let Some(take) = take(request.take()) {
        handle.take(take);
    }
    let number = handle.rescan();
    v1::CheckoutRescanResponse { pending: handle.looked(number, LOOK_WAIT).await.err() }
}

impl<H: Home> Checkouts<H> {
    /// The checkouts among `all`, which [`Checkouts::all`] gave, or the one at a path, with their files.
    ///
    /// # Errors
    /// There is none at that path.
    pub async fn statuses(
        &self,
        all: &[(Binding, CheckoutStatus)],
        path: Option<&str>,
    ) -> Result<v1::CheckoutStatusResponse, CheckoutsError> {
        let root = match path {
            Some(path) => Some(self.root(Path::new(path)).await?),
            None => None,
        };
        let asked = all.iter().filter(|(binding, _)| root.as_ref().is_none_or(|root| binding.root == *root));
        let item = |(binding, status): &(Binding, CheckoutStatus)| v1::checkout_status_response::Item {
            checkout: Some(checkout(binding, status)),
            files: status.files.iter().map(|each| with_pause(file(each), status)).collect(),
        };
        Ok(v1::CheckoutStatusResponse { checkouts: asked.map(item).collect() })
    }
}

/// A checkout as the API shows it.
#[must_use]
pub fn checkout(binding: &Binding, status: &CheckoutStatus) -> v1::Checkout {
    let count = |is: fn(&FileState) -> bool| {
        u32::try_from(status.files.iter().filter(|file| is(&file.state)).count()).unwrap_or(u32::MAX)
    };
    v1::Checkout {
        path: binding.root.display().to_string(),
        project: binding.project.clone(),
        policy: match binding.policy {
            Policy::Off => v1::WritePolicy::Off,
            Policy::Clean => v1::WritePolicy::Clean,
            Policy::Always => v1::WritePolicy::Always,
        }
        .into(),
        convention: binding.convention.as_ref().map(ToString::to_string),
        paused: status.stopped.clone().or_else(|| status.paused.clone()).or_else(|| first_sync(status)),
        stopped: status.stopped.clone(),
        synced: count(|state| matches!(state, FileState::Synced)),
        unsynced: count(|state| !matches!(state, FileState::Synced | FileState::Parked(_))),
        parked: count(|state| matches!(state, FileState::Parked(_))),
        conflicts: count(|state| matches!(state, FileState::NeedsTake)),
        offline: status.offline.as_ref().map(|offline| offline.reason.clone()),
        dirtied: status.dirtied.clone(),
        notes: status.notes.clone(),
        is_git: status.is_git,
        forgotten: status.forgotten.0,
    }
}

/// How far the first look at a checkout is.
fn first_sync(status: &CheckoutStatus) -> Option<String> {
    let all = status.files.len();
    let looked_at = status.files.iter().filter(|file| file.state != FileState::Unknown).count();
    (!status.is_ready).then(|| match all {
        0 => "its files are being read for the first time".to_owned(),
        _ => format!("its files are being read for the first time: {looked_at} of {all} files"),
    })
}

/// A paused checkout doesn't know whether a file is still in sync.
fn with_pause(file: v1::CheckoutFile, status: &CheckoutStatus) -> v1::CheckoutFile {
    match status.stopped.as_ref().or(status.paused.as_ref()).filter(|_| file.state() == v1::FileState::Synced) {
        Some(reason) => v1::CheckoutFile { state: v1::FileState::Paused.into(), reason: reason.clone(), ..file },
        None => file,
    }
}

fn file(file: &FileStatus) -> v1::CheckoutFile {
    let state = match &file.state {
        FileState::Synced => v1::FileState::Synced,
        FileState::Unknown | FileState::Syncing | FileState::Unsynced(_) | FileState::DeletionPending => {
            v1::FileState::Unsynced
        }
        FileState::Parked(_) => v1::FileState::Parked,
        FileState::NeedsTake => v1::FileState::Conflict,
        FileState::DeletionHeld => v1::FileState::Paused,
    };
    let advice = match &file.state {
        FileState::NeedsTake => " with `zyflow checkout rescan --take`",
        FileState::DeletionHeld => " with `zyflow checkout rescan --confirm-deletions`",
        FileState::Synced
        | FileState::Unknown
        | FileState::Syncing
        | FileState::Unsynced(_)
        | FileState::Parked(_)
        | FileState::DeletionPending => "",
    };
    let is_synced = file.state == FileState::Synced;
    let reason = file.held_for.clone().unwrap_or_else(|| file.state.to_string());
    v1::CheckoutFile {
        path: file.path.clone(),
        state: state.into(),
        // A file that is in agreement may still have lines that its writer takes for tasks.
        reason: if is_synced { told(file) } else { format!("{reason}{advice}") },
        revision: file.revision.map_or(0, |revision| revision.0),
        unsynced_since_ms: file.unsynced_since.filter(|_| !is_synced).map(millis),
    }
}

/// What a person should know of a file that is in agreement.
fn told(file: &FileStatus) -> String {
    let linked = "it is a hard link: when a remote edit is written here, its other names keep the old text";
    let linked = file.is_linked.then(|| linked.to_owned());
    file.unread.iter().cloned().chain(linked).collect::<Vec<_>>().join("; ")
}

/// Milliseconds since 1970; a clock before that is at its start.
fn millis(time: SystemTime) -> u64 {
    let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
