//! Which change of a project a file of an import is, also where the file has moved since.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_machine::id::RecordId;

use super::{File, Source};

/// The changes of a project, by their paths.
pub struct Places {
    changes: BTreeMap<String, RecordId>,
    /// Those that the import doesn't name, by what stays of their paths when they move. Of several, the last.
    moved: BTreeMap<String, String>,
}

impl Places {
    /// The places for the files of `source`.
    #[must_use]
    pub fn new(changes: BTreeMap<String, RecordId>, source: &Source) -> Self {
        let named: BTreeSet<&String> = source.files.iter().map(|file| &file.path).collect();
        let others = changes.keys().filter(|path| !named.contains(path));
        let moved = others.filter_map(|path| Some((lasting(path)?, path.clone()))).collect();
        Self { changes, moved }
    }

    /// The paths of all changes.
    pub fn paths(&self) -> impl Iterator<Item = &String> {
        self.changes.keys()
    }

    /// The change that a file is, with the path that it has now.
    #[must_use]
    pub fn of(&self, file: &File) -> Option<(&String, RecordId)> {
        let at = |path: &String| self.changes.get_key_value(path).map(|(path, id)| (path, *id));
        let moved = || at(self.moved.get(&lasting(&file.path).filter(|_| !file.is_made())?)?);
        at(&file.path).or_else(moved)
    }

    /// All changes in which tasks of a file may stand, its own first: the other files that an import has made, or the other files of a spec.
    #[must_use]
    pub fn around(&self, file: &File) -> Vec<(&String, RecordId)> {
        let own = self.of(file);
        let is_near = |path: &str| {
            if file.is_made() {
                first_of_parts(path) == first_of_parts(&file.path) || first_of_parts(path) == file.path
            } else {
                file.is_mirrored && folder(path) == folder(&file.path)
            }
        };
        let others = self.changes.iter().filter(|(path, id)| is_near(path) && own.is_none_or(|own| own.1 != **id));
        own.into_iter().chain(others.map(|(path, id)| (path, *id))).collect()
    }
}

fn folder(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(folder, _)| folder)
}

/// What stays of a path when a change is archived, or a task of Backlog.md is completed or gets another title.
fn lasting(path: &str) -> Option<String> {
    let parts: Vec<&str> = path.split('/').collect();
    match parts[..] {
        ["backlog" | ".backlog", "tasks" | "completed", name] => {
            Some(format!("task {}", name.split_once(" - ").map_or(name, |(id, _)| id).to_lowercase()))
        }
        ["openspec", "changes", "archive", name, "tasks.md"] => {
            let is_dated = name.get(..10).is_some_and(|date| date.parse::<jiff::civil::Date>().is_ok());
            Some(format!("change {}", name.get(11..).filter(|_| is_dated).unwrap_or(name)))
        }
        ["openspec", "changes", name, "tasks.md"] | [".moai", .., name, "tasks.md"] => Some(format!("change {name}")),
        _ => None,
    }
}

/// The path of the n-th (from 0) of the files that are made for `into`.
pub(super) fn part(into: &str, nth: usize) -> String {
    match (nth, into.rsplit_once('/')) {
        (0, _) => into.to_owned(),
        (_, Some((folder, name))) => format!("{folder}-{}/{name}", nth + 1),
        (_, None) => format!("{}-{into}", nth + 1),
    }
}

/// The path that [`part`] was given.
fn first_of_parts(path: &str) -> String {
    let is_number = |word: &str| word.parse::<u32>().is_ok();
    let first = match path.rsplit_once('/') {
        Some((folder, name)) => {
            folder.rsplit_once('-').filter(|(_, nth)| is_number(nth)).map(|(stem, _)| format!("{stem}/{name}"))
        }
        None => path.split_once('-').filter(|(nth, _)| is_number(nth)).map(|(_, name)| name.to_owned()),
    };
    first.unwrap_or_else(|| path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places(paths: &[&str], file: &File) -> Places {
        let changes = paths.iter().zip(1..).map(|(path, id)| ((*path).to_owned(), RecordId::from_u64(id)));
        Places::new(changes.collect(), &Source { files: vec![file.clone()], notes: Vec::new() })
    }

    #[test]
    fn a_file_is_found_where_it_has_moved() {
        for (path, now, is_found) in [
            ("openspec/changes/add-login/tasks.md", "openspec/changes/archive/2026-01-02-add-login/tasks.md", true),
            ("openspec/changes/add-login/tasks.md", "openspec/changes/archive/add-login/tasks.md", true),
            ("openspec/changes/login/tasks.md", "openspec/changes/archive/2026-01-02-add-login/tasks.md", false),
            (".moai/specs/SPEC-1/tasks.md", "openspec/changes/SPEC-1/tasks.md", true),
            ("backlog/completed/task-1 - Rake all.md", "backlog/tasks/task-1 - Rake.md", true),
            ("backlog/tasks/task-11 - Rake.md", "backlog/tasks/task-1 - Rake.md", false),
        ] {
            let file = File { path: path.to_owned(), is_mirrored: true, ..File::default() };
            assert_eq!(places(&[now], &file).of(&file).is_some(), is_found, "{path} at {now}");
            let made = File { is_mirrored: false, ..file };
            assert_eq!(places(&[now], &made).of(&made), None, "a made file stays where it is made");
        }
    }

    #[test]
    fn files_of_one_import_are_known_by_their_paths() {
        for into in ["openspec/changes/imported-beads/tasks.md", "specs/old-1/tasks.md", "tasks.md"] {
            let file = File { path: into.to_owned(), ..File::default() };
            let second = part(into, 1);
            let places = places(&[second.as_str(), into, "openspec/changes/imported-github/tasks.md"], &file);
            let found: Vec<&str> = places.around(&file).into_iter().map(|(path, _)| path.as_str()).collect();
            assert_eq!(found, [into, second.as_str()]);
        }
    }
}
