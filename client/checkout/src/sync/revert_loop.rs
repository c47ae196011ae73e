//! Detects programs that undo each other forever, such as two formatters with different settings.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// Recent texts of a file. Such a loop has two or three.
const TEXTS_MAX: usize = 8;

/// Programs react within this time, and people don't.
const ROUND_MAX: Duration = Duration::from_secs(2);

/// How often a write-back may be reverted to a recent text.
const UNDONE_MAX: u32 = 5;

/// How often a file may return to a recent text for any reason.
const REPEATS_MAX: u32 = 50;

pub(super) const REASON: &str = "a local program, such as a formatter, keeps reverting updates to this file: give it the \
                                 same settings in all checkouts, then save the file or run `zyflow checkout rescan`";

#[derive(Debug, Default)]
pub(super) struct RevertLoop {
    texts: VecDeque<[u8; 32]>,
    last_proposal: Option<([u8; 32], Instant)>,
    /// There was a write-back since.
    is_written: bool,
    undone: u32,
    repeats: u32,
}

impl RevertLoop {
    pub(super) fn written(&mut self) {
        self.is_written = true;
    }

    /// Counts the proposal of a text, and returns whether a limit is reached.
    pub(super) fn is_endless(&mut self, digest: [u8; 32], now: Instant) -> bool {
        let is_written = std::mem::take(&mut self.is_written);
        let recent = self.last_proposal.filter(|(_, at)| now < *at + ROUND_MAX).map(|(digest, _)| digest);
        if recent.is_none() {
            self.texts.clear();
        }
        let is_retry = recent == Some(digest) && !is_written;
        if !is_retry {
            self.last_proposal = Some((digest, now));
            if self.texts.contains(&digest) {
                self.repeats += 1;
                self.undone += u32::from(is_written);
            } else {
                self.texts.push_front(digest);
                self.texts.truncate(TEXTS_MAX);
                (self.undone, self.repeats) = (0, 0);
            }
        }
        self.undone >= UNDONE_MAX || self.repeats >= REPEATS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reverted_write_backs_are_a_loop_and_new_texts_are_not() {
        let (now, [ours, theirs]) = (Instant::now(), [[1; 32], [2; 32]]);
        let mut rounds = RevertLoop::default();
        let noticed = (0..20).position(|_| {
            rounds.written();
            rounds.is_endless(theirs, now)
        });
        assert_eq!(noticed, Some(5));
        assert!(rounds.is_endless(theirs, now), "it stays so");
        assert!(!rounds.is_endless(ours, now), "another text is an edit");
        assert!(!rounds.is_endless(theirs, now + ROUND_MAX), "after a while it is tried again");

        let mut person = RevertLoop::default();
        let mut toggles = (0..40_u8).map(|time| person.is_endless([time % 2; 32], now));
        assert!(!toggles.any(|is_endless| is_endless), "a person may tick a box again and again");
    }

    /// On a busy cluster an edit is proposed many times before it is accepted.
    #[test]
    fn an_edit_that_is_proposed_again_and_again_is_no_round() {
        let (now, mut rounds) = (Instant::now(), RevertLoop::default());
        rounds.written();
        assert!(!(0..200).any(|_| rounds.is_endless([1; 32], now)));
    }
}
