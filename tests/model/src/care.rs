//! People who take care: those of one checkout save one after the other, each what they have just read, and only once they see what they saved last.
//!
//! Without that last rule a line can come back. A save that meets a write of ours is gone for a moment, until it is merged: who rewords a line, and then
//! deletes it in the text that stands there meanwhile, has deleted the line as it was before.

use super::book::signature;
use super::script::{Style, Verb};
use super::site::Site;

impl Site {
    pub(super) fn act_with_care(&mut self, verb: Verb) {
        match verb {
            Verb::Save(edit) if self.sees_own_save() => {
                self.read();
                self.save(edit);
                self.has_read = false;
            }
            Verb::Read => {
                self.wait_for_others();
                self.read();
                self.has_read = self.sees_own_save();
            }
            Verb::Stale(edit) if std::mem::take(&mut self.has_read) => self.save(edit),
            Verb::Open => {
                self.wait_for_others();
                if self.sees_own_save() {
                    self.open();
                }
            }
            Verb::Held(edit) => {
                self.write_held(edit);
                self.finish();
            }
            Verb::Meet(edit) => self.crossing = Some(Verb::Save(edit)),
            Verb::Within(edit) => self.amid = Some((self.some_call(edit), Verb::Save(edit))),
            _ => {}
        }
    }

    /// Nobody else is about to save.
    fn wait_for_others(&mut self) {
        (self.crossing, self.amid) = (None, None);
        self.finish();
    }

    fn sees_own_save(&self) -> bool {
        let text = self.text().unwrap_or_default();
        self.signed.as_ref().is_none_or(|signed| text.lines().any(|line| line == signed))
    }

    /// Where people take care, says in a text that it was saved once more. So no save is exactly a text that was there before.
    pub(super) fn sign(&mut self, text: String) -> String {
        if self.book.borrow().style != Style::Careful {
            return text;
        }
        let begin = signature(self.at);
        let signed = format!("{begin}{}", self.calls);
        let lines = text.lines().map(|line| if line.starts_with(&begin) { &signed } else { line });
        let text = lines.flat_map(|line| [line, "\n"]).collect();
        self.signed = Some(signed);
        text
    }
}
