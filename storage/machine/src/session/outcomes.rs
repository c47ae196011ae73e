//! The outcomes that a session keeps, in the form in which they are saved.
//!
//! Every transaction saves each session that was used, with its whole window. So saving is one copy, and the newest outcome is appended.
//! A request that is repeated or was overtaken searches the window from its beginning.

use crate::format;

/// Encoded outcomes, in the order of their requests' numbers.
#[derive(Clone, Debug, Default)]
pub(super) struct Outcomes {
    /// From `start` on: the number, the length and the bytes of each.
    buffer: Vec<u8>,
    start: usize,
    count: usize,
}

/// One outcome, and where the next one begins.
struct Kept<'a> {
    seq: u64,
    outcome: &'a [u8],
    end: usize,
}

impl Outcomes {
    pub(super) fn len(&self) -> usize {
        self.count
    }

    /// All of them, as postcard writes the elements of a list of `(u64, Vec<u8>)`.
    pub(super) fn saved(&self) -> &[u8] {
        &self.buffer[self.start..]
    }

    pub(super) fn get(&self, seq: u64) -> Option<&[u8]> {
        self.at(self.place_of(seq)).filter(|kept| kept.seq == seq).map(|kept| kept.outcome)
    }

    /// Adds one whose number is above all others.
    pub(super) fn push(&mut self, seq: u64, outcome: &[u8]) {
        format::append_value(&mut self.buffer, &(seq, outcome.len()));
        self.buffer.extend_from_slice(outcome);
        self.count += 1;
    }

    /// Adds one with any number, or replaces the one with that number.
    pub(super) fn insert(&mut self, seq: u64, outcome: &[u8]) {
        let place = self.place_of(seq);
        let replaced = self.at(place).filter(|kept| kept.seq == seq).map(|kept| kept.end);
        let later = self.buffer.split_off(replaced.unwrap_or(place));
        self.buffer.truncate(place);
        self.count -= usize::from(replaced.is_some());
        self.push(seq, outcome);
        self.buffer.extend_from_slice(&later);
    }

    /// Removes the oldest one if `goes` says so of its number, and gives its number and its length.
    pub(super) fn pop_oldest_if(&mut self, goes: impl FnOnce(u64) -> bool) -> Option<(u64, usize)> {
        let oldest = self.at(self.start).filter(|kept| goes(kept.seq))?;
        let popped = (oldest.seq, oldest.outcome.len());
        (self.start, self.count) = (oldest.end, self.count - 1);
        if self.start > self.buffer.len() / 4 {
            self.buffer.drain(..std::mem::take(&mut self.start));
            self.buffer.shrink_to(2 * self.buffer.len());
        }
        Some(popped)
    }

    /// Where the one with this number begins, or would.
    fn place_of(&self, seq: u64) -> usize {
        let mut place = self.start;
        while let Some(earlier) = self.at(place).filter(|kept| kept.seq < seq) {
            place = earlier.end;
        }
        place
    }

    /// The one that begins there; `None` at the end.
    fn at(&self, place: usize) -> Option<Kept<'_>> {
        (place < self.buffer.len()).then(|| {
            let ((seq, outcome), rest) =
                postcard::take_from_bytes(&self.buffer[place..]).expect("invariant: `push` has written it");
            Kept { seq, outcome, end: self.buffer.len() - rest.len() }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_large_outcome_that_is_gone_takes_no_memory() {
        let mut outcomes = Outcomes::default();
        outcomes.push(1, &vec![7; 1 << 20]);
        outcomes.push(2, b"small");
        assert_eq!(outcomes.pop_oldest_if(|_| true), Some((1, 1 << 20)));
        assert!(outcomes.buffer.capacity() < 100, "{}", outcomes.buffer.capacity());
    }

    proptest! {
        /// Numbers and lengths lie on both sides of 128, from where they take two bytes.
        #[test]
        fn they_are_found_and_saved_as_a_sorted_map_would(
            steps in vec((110..150_u64, proptest::option::weighted(0.7, vec(any::<u8>(), 0..140))), 0..60),
        ) {
            let (mut outcomes, mut map) = (Outcomes::default(), BTreeMap::new());
            for (seq, outcome) in steps {
                prop_assert_eq!(outcomes.get(seq), map.get(&seq).map(Vec::as_slice));
                if let Some(outcome) = outcome {
                    outcomes.insert(seq, &outcome);
                    map.insert(seq, outcome);
                } else {
                    let popped = map.extract_if(..seq, |_, _| true).next().map(|(seq, outcome)| (seq, outcome.len()));
                    prop_assert_eq!(outcomes.pop_oldest_if(|oldest| oldest < seq), popped);
                }
                let saved = [&format::encode(0, &outcomes.len()), outcomes.saved()].concat();
                prop_assert_eq!(saved, format::encode(0, &Vec::from_iter(&map)));
            }
        }
    }
}
