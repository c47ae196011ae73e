//! Everything comes to rest, and is looked at.

use std::cell::Ref;
use std::time::Duration;

use zyflow_checkout::FileState;
use zyflow_machine::id::Revision;

use super::PATH;
use super::copy::Copy;
use super::exemptions::Exemption;
use super::oracle::{Violation, check_bytes, check_files, check_tokens};
use super::script::Verb;
use super::site::Site;
use super::world::World;

/// Rounds of delivering and stepping within which everything must come to rest (F12).
const ROUNDS_MAX: usize = 400;

/// Things that happen at each checkout in a round at most.
const STEPS: usize = 8;

/// It is at rest when nothing happens for so long: a full look at everything comes within it, and replaced files are dropped.
const CALM: Duration = Duration::from_secs(95);

/// Within this all that there were hints about is in agreement, without a look at everything.
const PROMPT: Duration = Duration::from_secs(25);

impl World {
    /// People end what they have begun, and nothing fails any more.
    pub(super) fn rest(&mut self) -> Result<(), Violation> {
        for copy in &self.copies {
            copy.site.borrow_mut().go_home();
        }
        self.settle()
    }

    /// Everything is delivered and stepped until nothing moves (F12).
    pub(super) fn settle(&mut self) -> Result<(), Violation> {
        let is_muted: Vec<bool> = self.copies.iter().map(|copy| copy.site.borrow().is_muted).collect();
        (0..self.copies.len()).filter(|at| is_muted[*at]).for_each(|at| self.copies[at].scan());
        let is_told = !is_muted.contains(&true);
        let mut calm_since = self.clock.get();
        for _ in 0..ROUNDS_MAX {
            let before = self.fingerprint();
            for at in 0..self.copies.len() {
                self.act_of(at, Verb::Deliver);
                self.copies[at].look();
                for _ in 0..STEPS {
                    let copy = &self.copies[at];
                    if copy.sent.is_empty() && copy.answers.is_empty() {
                        break;
                    }
                    self.step(at);
                }
            }
            let is_idle = self.copies.iter().all(|copy| copy.sent.is_empty() && copy.answers.is_empty());
            if !is_idle || before != self.fingerprint() {
                calm_since = self.clock.get();
            } else if is_told && self.clock.get() > calm_since + PROMPT && self.clock.get() < calm_since + PROMPT * 2 {
                check_files(&self.sites(), self.cluster_text().as_deref())
                    .map_err(|late| format!("F9: it isn't noticed at once: {late}"))?;
            } else if self.clock.get() > calm_since + CALM {
                if !self.is_asked() {
                    return self.check_states();
                }
                calm_since = self.clock.get();
            }
            let due = self.copies.iter_mut().map(Copy::next_due).min().unwrap();
            // News that nobody has heard yet is there before any time passes.
            let revision = self.copies[0].node.ledger().revision();
            let is_behind = self.copies.iter().any(|copy| copy.applied < revision);
            let ahead = if is_behind { Duration::ZERO } else { due.saturating_duration_since(self.now()) };
            self.wait(ahead.clamp(Duration::from_millis(1), CALM));
        }
        Err(format!("F12: it doesn't come to rest; {:?}", self.states()))
    }

    fn check_states(&mut self) -> Result<(), Violation> {
        let states = self.states();
        let is_synced = states.iter().flatten().all(|state| *state == FileState::Synced);
        if is_synced { Ok(()) } else { Err(format!("F12: at rest, and not in agreement: {states:?}")) }
    }

    fn fingerprint(&self) -> (Revision, usize, usize, Vec<Option<Vec<u8>>>, Vec<usize>) {
        let sites: Vec<_> = self.copies.iter().map(|copy| copy.site.borrow()).collect();
        let files = sites.iter().map(|site| site.bytes().map(<[u8]>::to_owned)).collect();
        let kept = sites.iter().map(|site| site.keep.len()).collect();
        let writes = sites.iter().map(|site| site.writes).sum();
        let revision = self.copies[0].node.ledger().revision();
        (revision, self.proposals, writes, files, kept)
    }

    /// All that must hold at rest.
    pub(super) fn check(&mut self) -> Result<(), Violation> {
        self.check_texts()?;
        self.check_fixpoint()
    }

    /// All that must hold of texts.
    pub(super) fn check_texts(&mut self) -> Result<(), Violation> {
        let text = self.cluster_text();
        let told: Vec<_> = self.copies.iter_mut().map(Copy::told_of_kept).collect();
        let (sites, conflicts) = (self.sites(), self.copies[0].node.ledger().all_conflicts());
        check_files(&sites, text.as_deref())?;
        check_tokens(&sites, &told, conflicts, text.as_deref().unwrap_or_default())?;
        check_bytes(&mut self.book.borrow_mut(), text.as_deref())
    }

    fn sites(&self) -> Vec<Ref<'_, Site>> {
        self.copies.iter().map(|copy| copy.site.borrow()).collect()
    }

    /// Whether anybody still has something to do: a line to paste, or a question to answer. They do it.
    fn is_asked(&mut self) -> bool {
        let had_one = self.copies.iter().filter(|copy| copy.site.borrow_mut().empty_clipboard()).count() > 0;
        let text = self.cluster_text().unwrap_or_default();
        had_one || self.copies.iter_mut().filter_map(|copy| copy.confirm_deletions(&text).then_some(())).count() > 0
    }

    fn states(&mut self) -> Vec<Vec<FileState>> {
        self.copies.iter_mut().map(Copy::states).collect()
    }

    /// The live change's text.
    pub(super) fn cluster_text(&self) -> Option<String> {
        let ledger = self.copies[0].node.ledger();
        let revision = ledger.revision();
        let live = ledger.paths(self.project, revision).into_iter().find(|(_, _, is_deleted)| !is_deleted)?;
        let document = ledger.document(live.1, revision)?;
        Some(document.blocks.iter().map(|known| known.block.print()).collect())
    }

    fn check_fixpoint(&mut self) -> Result<(), Violation> {
        // A replaced file that waits for a person is looked at anew at each start.
        if self.copies.iter().any(|copy| !copy.site.borrow().keep.is_empty()) {
            self.book.borrow_mut().tally.note(Exemption::RestartNotChecked);
            return Ok(());
        }
        let before = self.fingerprint();
        for at in 0..self.copies.len() {
            self.act_of(at, Verb::Crash);
        }
        self.settle()?;
        let now = self.fingerprint();
        // A session may be opened, which is a revision and nothing else.
        if (before.1, before.2, &before.3) == (now.1, now.2, &now.3) {
            return Ok(());
        }
        Err(format!("F3: at rest and after a restart of {PATH} something is proposed or written"))
    }
}
