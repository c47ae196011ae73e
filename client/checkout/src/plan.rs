//! The released paths of [`crate::reconcile`].

pub use crate::reconcile::{
    By, Input, Origin, Proposal, Reason, STORED_VERSIONS_MAX as SHOWN_STORED_MAX, Side, Start, Step, Take,
    VERSION_BYTES_MAX as SHOWN_BYTES_MAX, VERSIONS_MAX as SHOWN_MAX, Version as Shown, choose, moved, pulled,
    reconcile as plan,
};
