//! Which past texts of a change were read already, in search of one that git has put back, or of what is old in one that it has made.
//!
//! An agent fetches each of them from a node. A search that began anew each time would take longer than the pause between two git commands, be
//! overtaken by the next one, and so keep the file from being synced for as long as somebody works with git.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use zyflow_machine::id::{RecordId, Revision};

use crate::cluster::ClusterError;
use crate::text::KnownText;

/// A past text; `None` = the cluster doesn't keep it any more.
pub(super) type Past = Result<Option<KnownText>, ClusterError>;

#[derive(Debug, Default)]
pub(super) struct Searched {
    /// The digest of each text that the last search was about.
    digests: BTreeMap<(RecordId, Revision), blake3::Hash>,
    /// The texts that were read for a look that git may yet overtake.
    texts: BTreeMap<(RecordId, Revision), KnownText>,
}

impl Searched {
    /// The first of these `revisions` of a change that has `text`. None is `read` that is known to have another.
    pub(super) fn find(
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

    /// The texts of these `revisions` of a change, in their order. Texts that an earlier call got are reused, even if that call then failed.
    pub(super) fn all(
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

    /// A look wasn't overtaken, so its texts needn't take memory any more.
    pub(super) fn looked(&mut self) {
        self.texts.clear();
    }
}

#[cfg(test)]
mod tests {
    use zyflow_spec::{Known, parse};

    use super::*;

    #[test]
    fn a_second_search_reads_only_what_is_new_and_what_it_finds() {
        let mut searched = Searched::default();
        let mut find = |revisions: &[u64], text: &str| {
            let (revisions, mut read): (Vec<_>, _) = (revisions.iter().copied().map(Revision).collect(), Vec::new());
            let found = searched.find((RecordId::ROOT, &revisions), text, |revision| {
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
    fn a_look_that_was_overtaken_reads_only_what_is_new() {
        let all = |searched: &mut Searched, revisions: &[u64]| {
            let (revisions, mut read): (Vec<_>, _) = (revisions.iter().copied().map(Revision).collect(), Vec::new());
            let texts = searched.all((RecordId::ROOT, &revisions), |revision| {
                read.push(revision.0);
                Ok(Some(KnownText { revision, blocks: Vec::new() }))
            });
            assert!(texts.unwrap().iter().map(|text| text.revision).eq(revisions));
            read
        };
        let mut searched = Searched::default();
        assert_eq!(all(&mut searched, &[3, 2, 1]), [3, 2, 1]);
        assert_eq!(all(&mut searched, &[4, 3, 2]), [4]);
        searched.looked();
        assert_eq!(all(&mut searched, &[4, 3]), [4, 3]);
    }

    /// Each question of an agent without a connection takes seconds.
    #[test]
    fn the_first_question_without_an_answer_ends_a_search_and_what_was_read_stays() {
        let (mut searched, revisions) = (Searched::default(), [3, 2, 1].map(Revision));
        let mut asked = Vec::new();
        for _ in 0..2 {
            let mut read = |revision: Revision| {
                asked.push(revision.0);
                let known = KnownText { revision, blocks: Vec::new() };
                if revision.0 == 3 { Ok(Some(known)) } else { Err(ClusterError::Unavailable("away".to_owned())) }
            };
            assert!(searched.find((RecordId::ROOT, &revisions), "mine", &mut read).is_err());
            assert!(searched.all((RecordId::ROOT, &revisions), &mut read).is_err());
        }
        assert_eq!(asked, [3, 2, 3, 2, 2, 2]);
    }
}
