//! Searches the cluster's past texts of one file.
//!
//! An agent fetches each text from a node. Without a cache, a search would take longer than the pause between two git
//! commands, and each command would restart it.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use zyflow_machine::id::{RecordId, Revision};

use crate::cluster::{Cluster, ClusterError};
use crate::reconcile::Version;
use crate::text::KnownText;

/// Past texts that are searched. The longest measured history has about 180.
const SEARCHED_MAX: usize = 256;

/// Past texts that a pull is compared with: more than a team saves between two pulls.
const RECENT_MAX: usize = 64;

/// `None` if the cluster no longer has the text. No response is an error, as the text may exist.
type Past = Result<Option<KnownText>, ClusterError>;

pub(super) fn text_at(cluster: &impl Cluster, change: RecordId, revision: Revision) -> Past {
    match cluster.document(change, Some(revision)) {
        Ok(document) => Ok(document
            .filter(|document| !document.deleted)
            .map(|document| KnownText { revision, blocks: document.blocks })),
        Err(ClusterError::NotKept(reason)) => {
            tracing::debug!(%change, reason, "cannot use a past version as the merge base");
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

#[derive(Debug, Default)]
pub(super) struct History {
    /// The texts that were current during this run, by digest.
    observed: BTreeMap<[u8; 32], Revision>,
    /// The digests of the texts that the last search has read.
    digests: BTreeMap<(RecordId, Revision), blake3::Hash>,
    /// The texts of a pass that git may still interrupt.
    texts: BTreeMap<(RecordId, Revision), KnownText>,
}

impl History {
    pub(super) fn observe(&mut self, text: &KnownText) {
        if self.observed.len() >= SEARCHED_MAX {
            let oldest = self.observed.values().min().copied();
            self.observed.retain(|_, revision| Some(*revision) != oldest);
        }
        self.observed.insert(blake3::hash(text.text().as_bytes()).into(), text.revision);
    }

    /// `text` with its ids, if the file or the cluster has had it.
    pub(super) fn search(
        &mut self,
        cluster: &impl Cluster,
        change: RecordId,
        versions: &[Version],
        text: &str,
    ) -> Past {
        if let Some(version) = versions.iter().rfind(|version| version.text.is(text)) {
            return Ok(Some(version.text.clone()));
        }
        let read = |revision| text_at(cluster, change, revision);
        match self.observed.get(blake3::hash(text.as_bytes()).as_bytes()) {
            Some(revision) => Ok(read(*revision)?.filter(|known| known.is(text))),
            None => self.find((change, &cluster.revisions(change, SEARCHED_MAX)?), text, read),
        }
    }

    /// The latest texts, newest first.
    pub(super) fn recent(&mut self, cluster: &impl Cluster, change: RecordId) -> Result<Vec<KnownText>, ClusterError> {
        self.all((change, &cluster.revisions(change, RECENT_MAX)?), |revision| text_at(cluster, change, revision))
    }

    pub(super) fn release_texts(&mut self) {
        self.texts.clear();
    }

    fn find(
        &mut self,
        (change, revisions): (RecordId, &[Revision]),
        text: &str,
        mut read: impl FnMut(Revision) -> Past,
    ) -> Past {
        self.digests.retain(|(of, revision), _| *of == change && revisions.contains(revision));
        let wanted = blake3::hash(text.as_bytes());
        for revision in revisions {
            if self.digests.get(&(change, *revision)).is_some_and(|digest| *digest != wanted) {
                continue;
            }
            let Some(known) = read(*revision)? else { continue };
            let digest = blake3::hash(known.text().as_bytes());
            self.digests.insert((change, *revision), digest);
            if digest == wanted {
                return Ok(Some(known));
            }
        }
        Ok(None)
    }

    fn all(
        &mut self,
        (change, revisions): (RecordId, &[Revision]),
        mut read: impl FnMut(Revision) -> Past,
    ) -> Result<Vec<KnownText>, ClusterError> {
        self.texts.retain(|(of, revision), _| *of == change && revisions.contains(revision));
        for revision in revisions {
            if let Entry::Vacant(place) = self.texts.entry((change, *revision))
                && let Some(text) = read(*revision)?
            {
                place.insert(text);
            }
        }
        Ok(revisions.iter().filter_map(|revision| self.texts.get(&(change, *revision))).cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use zyflow_spec::{Known, parse};

    use super::*;

    #[test]
    fn a_second_search_reads_only_what_is_new_and_what_it_finds() {
        let mut history = History::default();
        let mut find = |revisions: &[u64], text: &str| {
            let (revisions, mut read): (Vec<_>, _) = (revisions.iter().copied().map(Revision).collect(), Vec::new());
            let found = history.find((RecordId::ROOT, &revisions), text, |revision| {
                read.push(revision.0);
                let blocks = parse(&format!("text {revision}")).blocks.into_iter();
                let blocks = blocks.map(|block| Known { id: RecordId::ROOT, block }).collect();
                Ok(Some(KnownText { revision, blocks }))
            });
            (found.unwrap().map(|known| known.revision.0), read)
        };
        assert_eq!(find(&[3, 2, 1], "mine"), (None, vec![3, 2, 1]));
        assert_eq!(find(&[4, 3, 2], "mine too"), (None, vec![4]));
        assert_eq!(find(&[4, 3, 2], "text 2"), (Some(2), vec![2]));
    }

    #[test]
    fn an_interrupted_pass_reads_only_what_is_new() {
        let all = |history: &mut History, revisions: &[u64]| {
            let (revisions, mut read): (Vec<_>, _) = (revisions.iter().copied().map(Revision).collect(), Vec::new());
            let texts = history.all((RecordId::ROOT, &revisions), |revision| {
                read.push(revision.0);
                Ok(Some(KnownText { revision, blocks: Vec::new() }))
            });
            assert!(texts.unwrap().iter().map(|text| text.revision).eq(revisions));
            read
        };
        let mut history = History::default();
        assert_eq!(all(&mut history, &[3, 2, 1]), [3, 2, 1]);
        assert_eq!(all(&mut history, &[4, 3, 2]), [4]);
        history.release_texts();
        assert_eq!(all(&mut history, &[4, 3]), [4, 3]);
    }

    /// Each question of an agent without a connection takes seconds.
    #[test]
    fn the_first_question_without_an_answer_ends_a_search_and_what_was_read_stays() {
        let (mut history, revisions) = (History::default(), [3, 2, 1].map(Revision));
        let mut asked = Vec::new();
        for _ in 0..2 {
            let mut read = |revision: Revision| {
                asked.push(revision.0);
                let known = KnownText { revision, blocks: Vec::new() };
                if revision.0 == 3 { Ok(Some(known)) } else { Err(ClusterError::Unavailable("away".to_owned())) }
            };
            assert!(history.find((RecordId::ROOT, &revisions), "mine", &mut read).is_err());
            assert!(history.all((RecordId::ROOT, &revisions), &mut read).is_err());
        }
        assert_eq!(asked, [3, 2, 3, 2, 2, 2]);
    }
}
