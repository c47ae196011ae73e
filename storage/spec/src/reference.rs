//! Resolves references to tasks, such as `1.2`, `Task 3`, `task-007` and the range `T001-T003`.
//!
//! A range is never expanded: it selects the ids that exist, so its width costs nothing.

use std::collections::BTreeMap;

use crate::facts::id_key;

/// Most tasks that one reference may select: more than the longest real plan has.
pub const REFERENCE_TASKS_MAX: usize = 1_000;

/// An id without its letter case and leading zeros, in the order of its final number.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    prefix: String,
    number: Vec<u64>,
}

impl Key {
    fn of(id: &str) -> Self {
        let mut prefix = id_key(id).to_lowercase();
        let stem = prefix.trim_end_matches(|symbol: char| symbol.is_ascii_digit() || symbol == '.').len();
        let number = prefix.split_off(stem);
        let parts = number.split('.').filter(|part| !part.is_empty());
        Self { prefix, number: parts.map(|part| part.parse().unwrap_or(u64::MAX)).collect() }
    }

    /// The ends of a range. The second end may omit the start of the first: `T001-003`, `2.1-4`.
    fn range(reference: &str) -> Option<(Self, Self)> {
        let at_hyphens =
            reference.match_indices('-').filter_map(|(at, _)| reference.get(..at).zip(reference.get(at + 1..)));
        reference.split_once("..").into_iter().chain(at_hyphens).find_map(|(first, last)| {
            let (first, mut last) = (Self::of(first), Self::of(last));
            if first.number.is_empty() || last.number.is_empty() {
                return None;
            }
            if last.prefix.is_empty() {
                last.prefix.clone_from(&first.prefix);
            }
            let omitted = first.number.len().saturating_sub(last.number.len());
            last.number.splice(..0, first.number[..omitted].iter().copied());
            (first.prefix == last.prefix).then(|| if first <= last { (first, last) } else { (last, first) })
        })
    }
}

/// What is wrong with a reference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// No task has the id.
    Unknown,
    /// Several tasks have the id.
    Duplicate,
    /// No task has the id at one end of the range.
    OpenRange,
    /// It selects more than [`REFERENCE_TASKS_MAX`] tasks.
    TooMany,
}

/// Tasks by their explicit ids.
#[derive(Clone, Debug)]
pub struct IdIndex<T>(BTreeMap<Key, Vec<T>>);

impl<T> Default for IdIndex<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: Copy + PartialEq> IdIndex<T> {
    /// Adds a task.
    pub fn insert(&mut self, id: &str, task: T) {
        self.0.entry(Key::of(id)).or_default().push(task);
    }

    /// Removes a task.
    pub fn remove(&mut self, id: &str, task: T) {
        let key = Key::of(id);
        let Some(tasks) = self.0.get_mut(&key) else { return };
        tasks.retain(|other| *other != task);
        if tasks.is_empty() {
            self.0.remove(&key);
        }
    }

    /// The tasks with this id, in the order of insertion.
    #[must_use]
    pub fn get(&self, id: &str) -> &[T] {
        self.0.get(&Key::of(id)).map_or(&[], Vec::as_slice)
    }

    /// The tasks that an id or a range selects. Ids may contain hyphens, so an exact match wins.
    #[must_use]
    pub fn resolve(&self, reference: &str) -> (Vec<T>, Option<Flaw>) {
        let exact = if reference.contains("..") { &[] } else { self.get(reference) };
        let (tasks, flaw): (Vec<T>, _) = match exact.is_empty().then(|| Key::range(reference)).flatten() {
            Some((first, last)) => {
                let is_open = !(self.0.contains_key(&first) && self.0.contains_key(&last));
                // `1.2-2.1` doesn't include the parent `2`.
                let depth = first.number.len();
                let ids = self.0.range(first..=last).filter(|(key, _)| key.number.len() >= depth);
                let tasks = ids.flat_map(|(_, tasks)| tasks).take(REFERENCE_TASKS_MAX + 1);
                (tasks.copied().collect(), is_open.then_some(Flaw::OpenRange))
            }
            None => (
                exact.iter().take(REFERENCE_TASKS_MAX + 1).copied().collect(),
                (exact.len() > 1).then_some(Flaw::Duplicate),
            ),
        };
        match tasks.len() {
            0 => (tasks, Some(Flaw::Unknown)),
            1..=REFERENCE_TASKS_MAX => (tasks, flaw),
            _ => (Vec::new(), Some(Flaw::TooMany)),
        }
    }

    /// The blockers to store for the task `own`: the first task of a duplicate id, and `limit` tasks at most.
    #[must_use]
    pub fn blockers<'r, C: FromIterator<T>>(
        &self,
        references: impl IntoIterator<Item = &'r String>,
        own: T,
        limit: usize,
    ) -> C {
        let selected = references.into_iter().flat_map(|reference| {
            let (tasks, flaw) = self.resolve(reference);
            tasks.into_iter().take(if flaw == Some(Flaw::Duplicate) { 1 } else { usize::MAX })
        });
        selected.filter(|task| *task != own).take(limit).collect()
    }
}

impl<'i, T: Copy + PartialEq> FromIterator<(&'i str, T)> for IdIndex<T> {
    fn from_iter<I: IntoIterator<Item = (&'i str, T)>>(tasks: I) -> Self {
        let mut index = Self::default();
        tasks.into_iter().for_each(|(id, task)| index.insert(id, task));
        index
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_ranges_select_the_tasks_that_exist() {
        let ids = "T008 T009 T010 1.1 1.2 2 2.1 2.2 T-P1-01 T-P1-02 TASK-7 9.9 9.9";
        let index: IdIndex<&str> = ids.split(' ').map(|id| (id, id)).collect();
        for (reference, tasks, flaw) in [
            ("task-007", "TASK-7", None),
            ("T-P1-02", "T-P1-02", None),
            ("T008-T010", "T008 T009 T010", None),
            ("T010..009", "T009 T010", None),
            ("T-P1-01-T-P1-02", "T-P1-01 T-P1-02", None),
            ("Task 1.2-2.1", "1.2 2.1", None),
            ("2.1-2", "2.1 2.2", None),
            ("T009-T99999999999999999999999", "T009 T010", Some(Flaw::OpenRange)),
            ("9.9", "9.9 9.9", Some(Flaw::Duplicate)),
            ("T-P1-03", "", Some(Flaw::Unknown)),
        ] {
            let found = index.resolve(reference);
            assert_eq!((found.0.join(" ").as_str(), found.1), (tasks, flaw), "{reference}");
        }
    }
}
