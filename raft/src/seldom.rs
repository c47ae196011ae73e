//! For warnings whose cause comes back several times a second: each subject is logged once a minute.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// How often one subject is logged.
const EVERY: Duration = Duration::from_mins(1);
/// Subjects within one such time. Further ones aren't logged: callers choose some of them.
const SUBJECTS_MAX: usize = 1_024;

/// What was logged lately.
#[derive(Debug, Default)]
pub(crate) struct Seldom(Mutex<BTreeMap<String, Instant>>);

impl Seldom {
    /// Whether a subject is to be logged now.
    pub(crate) fn is_due(&self, subject: &str, now: Instant) -> bool {
        let mut logged = self.0.lock();
        if logged.get(subject).is_some_and(|last| now < *last + EVERY) {
            return false;
        }
        logged.retain(|_, last| now < *last + EVERY);
        let is_due = logged.len() < SUBJECTS_MAX;
        if is_due {
            logged.insert(subject.to_owned(), now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_subject_is_logged_once_a_minute_and_not_too_many_of_them() {
        let (seldom, begun) = (Seldom::default(), Instant::now());
        let is_due = |subject: &str, second| seldom.is_due(subject, begun + Duration::from_secs(second));
        let due = (0..=130).filter(|second| is_due("one", *second)).collect::<Vec<_>>();
        assert_eq!(due, [0, 60, 120]);
        assert!(is_due("other", 130));
        let many = (0..2 * SUBJECTS_MAX).filter(|nth| is_due(&nth.to_string(), 131)).count();
        assert_eq!(many, SUBJECTS_MAX - 2);
        assert!(is_due("later", 200));
    }
}
