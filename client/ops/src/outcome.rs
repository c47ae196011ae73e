//! Converts the outcome of a command to a result, with a message that says what to do next.

use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::outcome::{CLAIM_ENDED, Outcome, Reject, StaleField};

use crate::history::describe_origin;
use crate::{Caller, Code, Failure, Result, Time};

/// Stale fields that a message lists.
const LISTED_MAX: usize = 3;

/// Versions to search for the author of a conflicting write, which is usually recent.
const NEWEST_MAX: u32 = 100;

/// The revision and the new records of an accepted command; everything else is a failure that names `what`.
pub fn accepted(outcome: Outcome, what: &str) -> Result<(Revision, Vec<RecordId>)> {
    match outcome {
        Outcome::Accepted { revision, created } => Ok((revision, created)),
        Outcome::Duplicate(first) => accepted(*first, what),
        Outcome::Stale { revision, fields } => {
            let fields: Vec<String> = fields.iter().map(what_changed).collect();
            let message = format!(
                "{what} has changed in the meantime ({}), seen at revision {revision}: check it, then repeat the command",
                fields.join(", ")
            );
            Err(Failure::new(Code::Stale, message))
        }
        Outcome::Rejected(reject) => Err(rejected(&reject, what)),
    }
}

fn rejected(reject: &Reject, what: &str) -> Failure {
    let reason = reject.message();
    let (code, next) = match reject {
        Reject::NotFound { .. } => (Code::NotFound, "; see the `list` command"),
        Reject::Exists { .. } => (Code::Exists, "; use that one, or choose another name"),
        Reject::Invalid(why) if why.starts_with(CLAIM_ENDED) => {
            (Code::Claimed, "; stop working on it, or claim it again")
        }
        // The text after a colon already gives advice.
        Reject::Invalid(why) if why.contains(": ") => (Code::Invalid, ""),
        Reject::WrongKind { .. } | Reject::Invalid(_) => (Code::Invalid, "; correct it and repeat the command"),
        Reject::OverLimit { .. } => {
            // What is too long may be the name itself.
            let message = format!("{}: {reason}; make it smaller and repeat the command", shortened(what));
            return Failure::new(Code::Limit, message);
        }
        Reject::SessionExpired | Reject::RequestTooOld { .. } | Reject::RightsChanged { .. } => {
            (Code::FateUnknown, "; check whether it took effect before you repeat it")
        }
        Reject::Claimed { until, .. } => {
            let message = format!("{what}: {reason} until {}; choose another task, or wait", Time(*until));
            return Failure::new(Code::Claimed, message);
        }
        Reject::NoRevision { .. } => (Code::Revision, "; choose one of those"),
        Reject::Transition { .. } => (
            Code::Invalid,
            "; `zyflow project policy NAME`, with the name of the project, shows which statuses may follow",
        ),
    };
    Failure::new(code, format!("{what}: {reason}{next}"))
}

/// A long text without its middle.
fn shortened(text: &str) -> String {
    const END_CHARS: usize = 60;
    let chars = text.chars().count();
    if chars <= 2 * END_CHARS {
        return text.to_owned();
    }
    text.chars().take(END_CHARS).chain(['…']).chain(text.chars().skip(chars - END_CHARS)).collect()
}

/// `5.4 was changed at revision 38`, or the part of it that was.
fn what_changed(stale: &StaleField) -> String {
    let StaleField { record, field, changed_at } = stale;
    let done = match field.as_str() {
        "existence" => "was created or deleted".to_owned(),
        "place" => "was moved".to_owned(),
        "any" => "was changed".to_owned(),
        field => format!("changed its {field}"),
    };
    format!("{record} {done} at revision {}", changed_at.revision())
}

/// Says what has changed, at which revision and by whom.
pub(crate) async fn explain_stale(caller: &Caller, revision: Revision, fields: &[StaleField], what: &str) -> Failure {
    let Caller { client, read, .. } = caller.after(Revision(revision.0.saturating_sub(1)));
    let mut changes = Vec::new();
    let mut current = Revision(0);
    for stale in fields.iter().take(LISTED_MAX) {
        let at = stale.changed_at.revision();
        let mut noun = "";
        let mut who = String::new();
        // The author is optional detail, so a failed lookup is ignored.
        if let Ok(history) = client.newest_history(read, stale.record, NEWEST_MAX).await {
            let newest = history.value.last().map_or(at, |version| version.version.revision());
            current = current.max(newest);
            let made = history.value.iter().rfind(|version| version.version.revision() == at);
            if let Some(version) = made {
                let provenance = &version.provenance;
                who = format!(
                    ", by {} ({}) on {}",
                    provenance.author.name,
                    describe_origin(provenance),
                    Time(provenance.time)
                );
            }
            if history.value.iter().any(|version| version.block.as_ref().is_some_and(|block| block.task.is_some())) {
                noun = "task ";
            }
        }
        current = current.max(at);
        changes.push(format!("{noun}{}{who}", what_changed(stale)));
    }
    let more = fields.len().saturating_sub(LISTED_MAX);
    if more > 0 {
        changes.push(format!("and {more} more"));
    }
    let message = format!(
        "{what} has changed in the meantime: {}; its current version is {current}. Check it, then repeat the command",
        changes.join("; ")
    );
    Failure::new(Code::Stale, message)
}

#[cfg(test)]
mod tests {
    use zyflow_machine::id::EventId;

    use super::*;

    #[test]
    fn advice_is_given_once() {
        let told = |why: &str| rejected(&Reject::Invalid(why.to_owned()), "the history").message;
        assert_eq!(told("a point is at 7: remove the point"), "the history: a point is at 7: remove the point");
        assert_eq!(told("it is blank"), "the history: it is blank; correct it and repeat the command");
    }

    #[test]
    fn a_name_that_is_too_long_is_not_repeated_in_full() {
        let reject = Reject::OverLimit { what: "bytes of a name".to_owned(), actual: 2000, limit: 256 };
        let told = |name: &str| rejected(&reject, &format!("project `{name}`")).message;
        let why = "too many bytes of a name: 2000, and at most 256 are allowed; make it smaller and repeat the command";
        assert_eq!(told("garden"), format!("project `garden`: {why}"));
        assert_eq!(told(&"é".repeat(1000)), format!("project `{}…{}`: {why}", "é".repeat(51), "é".repeat(59)));
    }

    #[test]
    fn outcomes_become_exit_codes() {
        let exit = |outcome| accepted(outcome, "task 1.2").map_or_else(|failure| failure.code.exit().number(), |_| 0);
        let revision = Revision(9);
        let accepted_outcome = Outcome::Accepted { revision, created: vec![] };
        let id = RecordId::from_u64(5);
        assert_eq!(exit(Outcome::Duplicate(Box::new(accepted_outcome.clone()))), 0);
        assert_eq!(exit(accepted_outcome), 0);
        assert_eq!(exit(Outcome::Stale { revision, fields: vec![] }), 4);
        assert_eq!(exit(Outcome::Rejected(Reject::NotFound { what: "task".to_owned(), id })), 3);
        let exists = Reject::Exists { what: "project".to_owned(), name: "a".to_owned(), id };
        assert_eq!(exit(Outcome::Rejected(exists)), 4);
        assert_eq!(exit(Outcome::Rejected(Reject::Invalid("no".to_owned()))), 2);
        let none = Reject::NoRevision { revision: Revision(1), oldest: Revision(3), newest: Revision(9) };
        assert_eq!(exit(Outcome::Rejected(none)), 3);
        assert_eq!(exit(Outcome::Rejected(Reject::SessionExpired)), 5);
    }

    #[test]
    fn what_has_changed_is_told_in_a_sentence() {
        let told = |field: &str| {
            let changed_at = EventId::new(Revision(38), 0).unwrap();
            let record = RecordId(EventId::new(Revision(5), 4).unwrap());
            what_changed(&StaleField { record, field: field.to_owned(), changed_at })
        };
        assert_eq!(told("any"), "5.4 was changed at revision 38");
        assert_eq!(told("text"), "5.4 changed its text at revision 38");
        assert_eq!(told("place"), "5.4 was moved at revision 38");
        assert_eq!(told("existence"), "5.4 was created or deleted at revision 38");
    }
}
