//! The wording of rejections for users.
//!
//! A rejection's text is stored in sessions and covered by digests, so it is frozen with its level. This module
//! rewords it for display only.

use super::Reject;

/// Frozen phrases, and their replacements.
const PHRASES: &[(&str, &str)] = &[
    ("a lease of no time takes nothing", "the lease must be longer than zero"),
    ("only an open task can be taken", "only an open task can be claimed"),
    ("no conflict is about", "there is no conflict field"),
    ("and stand side by side", "and can't be nested"),
    ("only what was there before can be forgotten", "only past revisions can be redacted"),
    ("stands where something was forgotten", "marks redacted text"),
    ("what a command was checked with stands around all of it", "a permission check must wrap the whole command"),
    ("look at the state as it is since", "read the state again at or after"),
    ("a comment says something", "a comment can't be empty"),
    ("a rollback point's name is not a number", "a rollback point's name can't be a number"),
    ("a retention of nothing would leave nothing to go back to", "the retention can't be zero"),
    ("this is said of those who are in it", "name one of its members"),
    ("groups of somebody", "groups of one user"),
    ("tokens of somebody", "tokens of one user"),
    ("an agent acts for somebody else", "a service account can't own itself"),
    ("is of all certificates: take its role away", "contains all certificates: revoke its role"),
    ("a principal's name holds no comma", "a name can't contain a comma"),
    ("and what was removed never comes back", "which is permanent"),
    ("what the author saw can't be older than what it goes back to", "the expected revision is older than the target"),
    ("a due date is a day written as", "a due date must be written as"),
    ("waits for, all told", "waits for, directly or indirectly"),
    ("can't be gone back to, only", "can't be restored, only"),
];

impl Reject {
    /// The message to show to a user.
    #[must_use]
    pub fn message(&self) -> String {
        PHRASES.iter().fold(self.to_string(), |text, (frozen, shown)| text.replace(frozen, shown))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_displayed_text_is_reworded() {
        let reject = Reject::Invalid("a comment says something".to_owned());
        assert_eq!(reject.message(), "a comment can't be empty");
        assert_eq!(reject.to_string(), "a comment says something");
    }
}
