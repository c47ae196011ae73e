//! Converts the errors of consensus and storage to the errors that clients receive.

use zyflow_api::ApiError;
use zyflow_api::v1::ErrorCode;
use zyflow_raft::{Fate, MembershipError, ProposeError, ReadError};
use zyflow_stdx::time::rfc3339;
use zyflow_storage::tables::TablesError;

pub(crate) fn denied(message: String) -> ApiError {
    ApiError::new(ErrorCode::Denied, message)
}

/// A proposal's failure, as clients are told. Its fate is in the message and decides the code: only `Deadline` may have happened.
pub(crate) fn propose_error(error: &ProposeError) -> ApiError {
    let code = match error {
        ProposeError::NoQuorum { .. } => ErrorCode::NoQuorum,
        ProposeError::DeadlineExceeded { .. } | ProposeError::Lost { .. } | ProposeError::Stopping(Fate::Unknown) => {
            ErrorCode::Deadline
        }
        ProposeError::Overloaded { .. } => ErrorCode::Overloaded,
        ProposeError::DiskFull { .. } => ErrorCode::DiskFull,
        ProposeError::Level { .. } => ErrorCode::Upgrade,
        ProposeError::ClockAhead { .. } => ErrorCode::Precondition,
        ProposeError::TooLarge { .. } | ProposeError::Malformed { .. } => ErrorCode::Invalid,
        ProposeError::Stopping(Fate::Nothing) => ErrorCode::Stopping,
        ProposeError::Fatal(_) => ErrorCode::NodeFailed,
    };
    ApiError::new(code, error.to_string())
}

/// A read's failure, as clients are told.
pub(crate) fn read_error(error: &ReadError) -> ApiError {
    let code = match error {
        ReadError::NoQuorum(_) => ErrorCode::NoQuorum,
        ReadError::Behind { .. } | ReadError::DeadlineExceeded => ErrorCode::Deadline,
        ReadError::Stopping => ErrorCode::Stopping,
        ReadError::Fatal(_) => ErrorCode::NodeFailed,
    };
    ApiError::new(code, error.to_string())
}

/// A membership change's failure, as clients are told.
pub(crate) fn membership_error(error: &MembershipError) -> ApiError {
    let code = match error {
        MembershipError::NotLeader { .. } => ErrorCode::NotLeader,
        MembershipError::AlreadyInitialised
        | MembershipError::Removed { .. }
        | MembershipError::Elsewhere { .. }
        | MembershipError::AddressTaken { .. } => ErrorCode::Exists,
        MembershipError::NotA { .. } => ErrorCode::NotFound,
        MembershipError::Lagging { .. } => ErrorCode::Behind,
        MembershipError::Outnumbered { .. } => ErrorCode::NoQuorum,
        MembershipError::Refused(_) | MembershipError::LearnersCertificate { .. } => ErrorCode::Precondition,
        MembershipError::DeadlineExceeded { .. } => ErrorCode::Deadline,
        MembershipError::Fatal(_) => ErrorCode::NodeFailed,
    };
    ApiError::new(code, error.to_string())
}

/// A failure of the local tables, as clients are told.
pub(crate) fn tables_error(error: &TablesError) -> ApiError {
    if let TablesError::BeforeFirst { time, revision, first } = error {
        let (time, first) = (rfc3339(time.0), rfc3339(first.0));
        let message = format!(
            "there is no history of {time}: the oldest revision is {revision}, from {first}; ask for that time or a later one"
        );
        return ApiError::new(ErrorCode::Revision, message);
    }
    let is_revision =
        matches!(error, TablesError::Compacted { .. } | TablesError::Future { .. } | TablesError::Undone { .. });
    let code = if is_revision { ErrorCode::Revision } else { ErrorCode::NodeFailed };
    ApiError::new(code, error.to_string())
}
