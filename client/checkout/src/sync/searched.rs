//! Which past texts of a change were read already, in search of one that git has put back, or of what is old in one that it has made.
//!
//! An agent fetches each of them from a node. A search that began anew each time would take longer than the pause between two git commands, be
//! overtaken by the next one, and so keep the file from being synced for as long as somebody works with git.

use std::collections::BTreeMap;

use zyflow_machine::id::{RecordId, Revision};

use crate::text::KnownText;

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
        mut read: impl FnMut(Revision) -> Option<KnownText>,
    ) -> Option<KnownText> {
        self.digests.retain(|(of, revision), _| *of == change && revisions.contains(revision));
        let wanted = blake3::hash(text.as_bytes());
        revisions.iter().find_map(|revision| {
            if self.digests.get(&(change, *revision)).is_some_and(|digest| *digest != wanted) {
                return None;
            }
            let known = read(*revision)?;
            let digest = blake3::hash(known.text().as_bytes());
            self.digests.insert((change, *revision), digest);
            (digest == wanted).then_some(known)
        })
    }

    /// The texts of these `revisions` of a change, in their order. None is `read` that the last call had too.
    pub(super) fn all(
        &mut self,
        (change, revisions): (RecordId, &[Revision]),
        mut read: impl FnMut(Revision) -> Option<KnownText>,
    ) -> Vec<KnownText> {
        let mut had = std::mem::take(&mut self.texts);
        let text_of = |revision: &Revision| {
            let text = had.remove(&(change, *revision)).or_else(|| read(*revision))?;
            self.texts.insert((change, *revision), text.clone());
            Some(text)
        };
        revisions.iter().filter_map(text_of).collect()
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
                Some(KnownText { revision, blocks: blocks.map(|block| Known { id: RecordId::ROOT, block }).collect() })
            });
            (found.map(|known| known.revision.0), read)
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
                Some(KnownText { revision, blocks: Vec::new() })
            });
            assert!(texts.iter().map(|text| text.revision).eq(revisions));
            read
        };
        let mut searched = Searched::default();
        assert_eq!(all(&mut searched, &[3, 2, 1]), [3, 2, 1]);
        assert_eq!(all(&mut searched, &[4, 3, 2]), [4]);
        searched.looked();
        assert_eq!(all(&mut searched, &[4, 3]), [4, 3]);
    }
}
