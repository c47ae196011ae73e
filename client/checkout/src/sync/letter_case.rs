//! Folders that ignore letter case, as those of Windows and macOS do: `Tasks.md` and `tasks.md` are one file there.
//!
//! A file is known by one path here, however others write it. The cluster refuses two changes whose paths differ only in that; of those that the first
//! release has let in, one is synced here, and people are told of the other.

use std::collections::BTreeMap;

use zyflow_machine::id::RecordId;
use zyflow_machine::order_key::fold;

use super::files::Files;
use crate::path::FilePath;

/// A change of the cluster: its path, which it is, and whether it is deleted.
pub(super) type Listed = (String, RecordId, bool);

/// Gives each change the path by which its file is known here. Of live ones whose paths are one here only one stays: the one that was synced before,
/// or else the oldest. What people are to know about the others is given back.
pub(super) fn one_path_each(paths: &mut Vec<Listed>, files: &Files) -> Vec<String> {
    if !files.ignores_case() {
        return Vec::new();
    }
    let mut synced: BTreeMap<String, (bool, RecordId, String)> = BTreeMap::new();
    for (path, change, _) in paths.iter().filter(|(_, _, is_deleted)| !is_deleted) {
        let is_other = known(path, files).and_then(|path| files.get(&path)?.record.change) != Some(*change);
        let this = (is_other, *change, path.clone());
        let first = synced.entry(fold(path)).or_insert_with(|| this.clone());
        if this < *first {
            *first = this;
        }
    }
    let mut told = Vec::new();
    paths.retain(|(path, change, is_deleted)| {
        let first = synced.get(&fold(path)).filter(|(_, first, _)| !is_deleted && first != change);
        let Some((_, _, first)) = first else { return true };
        told.push(format!(
            "{path} isn't synced here: this folder ignores letter case, and {first} has that name; rename one of them"
        ));
        false
    });
    for (path, ..) in paths {
        if let Some(known) = known(path, files) {
            known.as_str().clone_into(path);
        }
    }
    told
}

fn known(path: &str, files: &Files) -> Option<FilePath> {
    FilePath::parse(path).ok().map(|path| files.known_as(&path))
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;
    use zyflow_machine::id::EventId;

    use super::*;

    fn listed(path: &str, change: u64) -> Listed {
        (path.to_owned(), RecordId(EventId::from_u64(change)), false)
    }

    #[test]
    fn of_two_changes_whose_paths_are_one_here_one_is_synced() {
        let both = || vec![listed("Add-X/tasks.md", 1), listed("add-x/tasks.md", 2), listed("other.md", 3)];
        let mut paths = both();
        let mut files = Files::default();
        assert_eq!(one_path_each(&mut paths, &files), [""; 0]);
        assert_eq!(paths, both(), "elsewhere they are two files");

        files = Files::new(true);
        let told = one_path_each(&mut paths, &files);
        assert_eq!(paths, [listed("Add-X/tasks.md", 1), listed("other.md", 3)], "the older one");
        assert!(told.len() == 1 && told[0].starts_with("add-x/tasks.md isn't synced here"), "{told:?}");

        // What was synced here before goes on, by the path that it has here.
        let here = FilePath::parse("ADD-X/tasks.md").expect("invariant: a plain path");
        files.add(&here, Instant::now());
        files.update(&here, |file| file.record.change = Some(listed("", 2).1));
        let mut paths = both();
        assert_eq!(one_path_each(&mut paths, &files).len(), 1);
        assert_eq!(paths, [listed("ADD-X/tasks.md", 2), listed("other.md", 3)]);
    }
}
