//! What a checkout remembers of one file between saves and across restarts, and the store that keeps it.
//!
//! ```text
//!   state_dir/
//!     checkout            what is bound: lineage, project, branch
//!     records.db          one record per path
//! ```
//!
//! A record is written whole, so it is the old or the new one after a power cut. It holds texts, so it is sealed by the key that the node derives ([`StateSeal`]); version and checksum stand outside the
//! seal. A record that is damaged or of another version is refused, never guessed at: forgetting a base could undo other people's
//! edits.
//!
//! Order of writes, on which crash safety depends: a flight before it is proposed, an intent before the file is
//! replaced, a version after.

mod codec;
mod store;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::error::Error as StdError;

use zyflow_machine::command::{BlockOp, Body};
use zyflow_machine::forget::Texts;
use zyflow_machine::id::{RecordId, RequestId, Revision};
use zyflow_spec::{Block, Content, Known, keep_tasks, parse_cut, unread};

/// The bytes of a record, for tests of other modules.
#[cfg(any(test, feature = "simulation"))]
#[doc(hidden)]
pub mod codec_for_tests {
    use super::{Record, codec};
    use crate::testing::TestSeal;

    #[must_use]
    pub fn encode(record: &Record) -> Vec<u8> {
        codec::encode(record, &TestSeal, b"test").expect("this seal never fails")
    }

    #[must_use]
    pub fn decode(bytes: &[u8]) -> Record {
        codec::decode(bytes, &TestSeal, b"test").expect("it was encoded here")
    }
}

pub use codec::FormatError;
pub use store::{Binding, Loaded, StateStore, Store, StoreError};

use crate::reconcile::{By, VERSION_BYTES_MAX, VERSIONS_MAX, Version};
use crate::text::KnownText;

/// Seals what a checkout keeps on the disk: the node gives its own key, so that no text lies about in clear.
pub trait StateSeal: Send + Sync + 'static {
    /// Seals `plaintext`; `context` must be given again to open it.
    ///
    /// # Errors
    /// [`SealError`] when the key can't be used.
    fn seal(&self, context: &[u8], plaintext: &[u8]) -> Result<Vec<u8>, SealError>;

    /// Opens what [`StateSeal::seal`] made.
    ///
    /// # Errors
    /// [`SealError`] when it was sealed by another key, in another context, or was changed since.
    fn open(&self, context: &[u8], sealed: &[u8]) -> Result<Vec<u8>, SealError>;
}

/// Why sealing or opening failed.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct SealError(#[from] pub Box<dyn StdError + Send + Sync>);

/// The sync state of one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Its path.
    pub path: String,
    /// The change it is; `None` until its creation is accepted.
    pub change: Option<RecordId>,
    /// The texts that were on disk, oldest first. Empty before the first sync.
    pub versions: Vec<Version>,
    /// A text that was about to be written when this was stored.
    pub intent: Option<Intent>,
    /// A command that was about to be proposed when this was stored.
    pub flight: Option<Flight>,
    /// BLAKE3 of the bytes that this checkout wrote last.
    pub wrote: Option<[u8; 32]>,
    /// Lines of the base that look like tasks and aren't read as such, with the reason. Not stored: it follows from the base.
    pub unread: Vec<String>,
}

/// A text of a change that is about to be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Intent {
    /// The change.
    pub change: RecordId,
    /// Its text.
    pub text: KnownText,
}

/// A command whose outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flight {
    /// Its request: proposing it again has no second effect.
    pub request: RequestId,
    /// What is asked.
    pub body: Body,
    /// The local text whose edits it carries.
    pub text: Option<String>,
    /// The ids of that text's blocks, as in [`crate::reconcile::Proposal::ids`].
    pub ids: Vec<Option<RecordId>>,
    /// The name of the displaced file that the text comes from, where it isn't the file itself.
    pub displaced: Option<String>,
}

impl Record {
    /// A file of which nothing is known.
    #[must_use]
    pub fn new(path: &str) -> Self {
        Self {
            path: path.to_owned(),
            change: None,
            versions: Vec::new(),
            intent: None,
            flight: None,
            wrote: None,
            unread: Vec::new(),
        }
    }

    /// The text that was last agreed on.
    #[must_use]
    pub fn base(&self) -> Option<&KnownText> {
        self.versions.last().map(|version| &version.text)
    }

    /// Its change and versions, if it has been synced.
    #[must_use]
    pub fn agreed(&self) -> Option<(RecordId, &[Version])> {
        let change = self.change?;
        (!self.versions.is_empty()).then_some((change, &self.versions[..]))
    }

    /// Adds the newest version. If the text is the same, only its ids and revision are updated.
    /// A task stays a task when a writer gives it an unknown mark.
    pub fn add_version(&mut self, change: RecordId, mut text: KnownText, by: By) {
        if self.change != Some(change) {
            self.change = Some(change);
            self.versions.clear();
        }
        if let (By::Writer, Some(last)) = (by, self.versions.last()) {
            keep_tasks(&last.text.blocks, &mut text.blocks);
        }
        match self.versions.last_mut() {
            Some(last) if last.text.text() == text.text() => last.text = text,
            Some(_) | None => self.versions.push(Version { text, by }),
        }
        self.trim();
        self.look_for_unread();
    }

    /// Brings [`Record::unread`] in line with the base.
    pub fn look_for_unread(&mut self) {
        let blocks: Vec<Block> =
            self.base().map(|base| base.blocks.iter().map(|known| known.block.clone()).collect()).unwrap_or_default();
        self.unread = unread(&blocks).iter().map(ToString::to_string).collect();
    }

    /// Adds a version that has no new edit. No local writer may have seen it, as after a pull.
    /// `is_watched` means that the file has been synced during this run.
    pub fn learn(&mut self, change: RecordId, text: KnownText, is_watched: bool) {
        let by = match self.agreed() {
            None => By::Writer,
            Some(_) if is_watched => By::Us,
            Some(_) => By::Found,
        };
        self.add_version(change, text, by);
    }

    /// Adds a save that a write-back replaced at once, before the newest version.
    /// It is ignored unless the file is synced with `change`.
    pub fn add_crossing_version(&mut self, change: RecordId, text: KnownText) {
        if self.change != Some(change) || self.versions.is_empty() {
            return;
        }
        let newest = self.versions.len() - 1;
        if self.versions[newest].text.text() != text.text() {
            // The newest was written over it, whoever wrote it first.
            self.versions[newest].by = By::Us;
            self.versions.insert(newest, Version { text, by: By::Crossing });
            self.trim();
        }
    }

    /// Whether the file itself may have one of these texts still, or a command on its way: until then they belong to what is agreed on.
    #[must_use]
    pub fn is_about(&self, texts: &Texts) -> bool {
        self.intent.is_some() || self.flight.is_some() || self.base().is_some_and(|base| has_any(base, texts))
    }

    /// What may be stored of it: texts that were forgotten are in no older text of the file. In memory they stay, so that a buffer that is open since
    /// then is known for what it is, and brings none of them back.
    #[must_use]
    pub fn without(&self, texts: &Texts) -> Cow<'_, Self> {
        let older = self.versions.len().saturating_sub(1);
        if !self.versions[..older].iter().any(|version| has_any(&version.text, texts)) {
            return Cow::Borrowed(self);
        }
        let mut clean = self.clone();
        for known in clean.versions[..older].iter_mut().flat_map(|version| &mut version.text.blocks) {
            let Content { lead, mark, text } = &mut known.block.content;
            for text in [lead, mark, text] {
                *text = texts.taken_out_of(text);
            }
        }
        Cow::Owned(clean)
    }

    /// The record without the versions from before `cutoff`, and the local edits of those. The base always stays.
    pub(crate) fn since(&self, cutoff: Revision) -> Cow<'_, Self> {
        if self.versions.len() < 2 || self.versions[0].text.revision >= cutoff {
            return Cow::Borrowed(self);
        }
        let first = self.versions.iter().position(|version| version.by == By::Us && version.text.revision >= cutoff);
        Cow::Owned(Self {
            versions: self.versions[first.unwrap_or(self.versions.len() - 1)..].to_vec(),
            ..self.clone()
        })
    }

    fn trim(&mut self) {
        let mut bytes: usize = self.versions.iter().map(|version| version.text.bytes()).sum();
        while self.versions.len() > VERSIONS_MAX || (self.versions.len() > 1 && bytes > VERSION_BYTES_MAX) {
            bytes -= self.versions.remove(0).text.bytes();
        }
    }

    /// After a restart, decides whether the intended write happened, and returns its text if not.
    /// A third text may derive from either, so both become versions, unless the file had been emptied.
    pub fn settle_intent(&mut self, local: Option<&str>) -> Option<String> {
        let Intent { change, text } = self.intent.take()?;
        let is_still_before = match local {
            None => true,
            Some(local) => {
                self.base().is_some_and(|base| base.text() == local || (base.blocks.is_empty() && text.text() != local))
            }
        };
        if is_still_before {
            return Some(text.text());
        }
        self.add_version(change, text, By::Us);
        None
    }
}

fn has_any(text: &KnownText, texts: &Texts) -> bool {
    text.blocks.iter().any(|known| {
        let Content { lead, mark, text } = &known.block.content;
        [lead, mark, text].into_iter().any(|text| texts.are_in(text))
    })
}

impl Flight {
    /// The text with all its ids, once the command is accepted at `revision` and has created `created`; `None` = the ids don't add
    /// up, and the text must be aligned with the document at that revision.
    ///
    /// # Panics
    /// Never, where the counts add up, which is checked first.
    #[must_use]
    pub fn named_text(&self, created: &[RecordId], revision: Revision) -> Option<KnownText> {
        let document = parse_cut(self.text.as_deref()?, self.ids.len());
        // A change's own id comes before its blocks, an edit's conflicts come after its inserts.
        let (skipped, inserts) = if let Body::CreateChange { blocks, .. } = &self.body {
            (1, blocks.len())
        } else if let Body::Edit { ops, .. } = &self.body {
            (0, ops.iter().filter(|op| matches!(op, BlockOp::Insert { .. } | BlockOp::Revive { .. })).count())
        } else {
            return None;
        };
        let is_complete = document.blocks.len() == self.ids.len()
            && self.ids.iter().filter(|id| id.is_none()).count() == inserts
            && created.len() >= skipped + inserts;
        if !is_complete {
            return None;
        }
        let mut created = created[skipped..].iter().copied();
        let blocks = self.ids.iter().zip(document.blocks).map(|(id, block)| {
            let id = id.or_else(|| created.next()).expect("invariant: as many were created as are missing");
            Known { id, block }
        });
        Some(KnownText { revision, blocks: blocks.collect() })
    }
}
