//! The end of a day of work: every task is there once, as the task that it was in the morning.

use std::collections::BTreeMap;

use zyflow_machine::id::RecordId;
use zyflow_spec::BlockKind;

use super::book::tokens;
use super::oracle::Violation;
use super::script::Verb;
use super::site::Site;
use super::world::World;

/// So often everybody shows what is still hidden, and commits: one shows a line that another one's merge has hidden again.
const EVENINGS: usize = 12;

impl Site {
    /// Whoever has hidden a line and then lost sight of it, since the others or git moved it, shows it again.
    fn uncover(&mut self) {
        let text = self.text().unwrap_or_default();
        let shown = text.replace("<!--\n", "").replace("-->\n", "").replace("- \\[", "- [");
        if shown != text {
            self.type_in(&shown);
        }
    }
}

impl World {
    /// Which task has which token.
    pub(super) fn tasks(&self) -> BTreeMap<u64, Vec<RecordId>> {
        let ledger = self.copies[0].node.ledger();
        let revision = ledger.revision();
        let live = ledger.paths(self.project, revision).into_iter().find(|(_, _, is_deleted)| !is_deleted);
        let document = live.and_then(|(_, change, _)| ledger.document(change, revision));
        let mut tasks: BTreeMap<u64, Vec<RecordId>> = BTreeMap::new();
        for known in document.into_iter().flat_map(|document| document.blocks) {
            if known.block.kind == BlockKind::Task {
                tokens(&known.block.print()).for_each(|token| tasks.entry(token).or_default().push(known.id));
            }
        }
        tasks
    }

    /// Everybody ends what they have begun, and shows what is still hidden. Every task has to be what it was.
    pub(super) fn evening(&mut self, morning: &BTreeMap<u64, Vec<RecordId>>) -> Result<(), Violation> {
        for at in 0..self.copies.len() {
            self.act_of(at, Verb::End(0));
            self.hear_all(at);
            self.copies[at].site.borrow_mut().git_act(Verb::Commit);
        }
        self.settle()?;
        for _ in 0..EVENINGS {
            if self.tasks() == *morning {
                return Ok(());
            }
            for at in 0..self.copies.len() {
                self.copies[at].site.borrow_mut().uncover();
                self.hear_all(at);
                self.copies[at].site.borrow_mut().git_act(Verb::Commit);
            }
            self.settle()?;
        }
        let now = self.tasks();
        let other = morning.iter().find(|(token, task)| now.get(token) != Some(task));
        let text = self.copies[0].site.borrow().text().unwrap_or_default();
        Err(format!(
            "F14: t{other:?} isn't what it was, but {:?}, in\n{text}",
            other.and_then(|(token, _)| now.get(token))
        ))
    }
}
