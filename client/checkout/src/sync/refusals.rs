//! Remembers refused texts, so that they are not sent through the log again until something changes.

use std::collections::BTreeMap;

use tokio::time::Instant;
use zyflow_machine::outcome::Reject;

use super::files::Files;
use crate::path::FilePath;

/// The digest of a file, or `None` for its deletion.
type Digest = Option<[u8; 32]>;

/// An entry starts with its proposal, so that a change which arrives before the refusal also clears it.
#[derive(Default)]
pub(super) struct Refusals(BTreeMap<FilePath, (Digest, Option<String>)>);

impl Refusals {
    pub(super) fn proposed(&mut self, path: &FilePath, text: Digest) {
        self.0.insert(path.clone(), (text, None));
    }

    /// Only refusals that depend on nothing but the file and the list of files last.
    pub(super) fn refused(&mut self, path: &FilePath, reject: &Reject, reason: &str) {
        if let (Some(entry), Reject::OverLimit { .. } | Reject::Exists { .. } | Reject::Invalid(_)) =
            (self.0.get_mut(path), reject)
        {
            entry.1 = Some(reason.to_owned());
        }
    }

    pub(super) fn reason(&self, path: &FilePath, text: Digest) -> Option<String> {
        self.0.get(path).filter(|(refused, _)| *refused == text)?.1.clone()
    }

    pub(super) fn clear(&mut self, path: &FilePath) {
        self.0.remove(path);
    }

    pub(super) fn retry_all(&mut self, files: &mut Files, now: Instant) {
        for (path, (_, reason)) in std::mem::take(&mut self.0) {
            if reason.is_some() {
                files.schedule(&path, now);
            }
        }
    }
}
