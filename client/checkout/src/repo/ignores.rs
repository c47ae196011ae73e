//! The trunk's ignore rules, which select the files that keep two-way sync.

use std::collections::{BTreeMap, BTreeSet};

use ignore::gitignore::{Gitignore, GitignoreBuilder};

use super::Plumbing;
use crate::globs::FileFilter;

/// Compiled `.gitignore` files.
#[derive(Clone, Debug, Default)]
pub struct Ignores {
    /// The project's folder in the repository.
    prefix: String,
    /// By folder, ending in `/` unless it is the top.
    rules: BTreeMap<String, Gitignore>,
}

impl Ignores {
    /// Takes texts by their paths in the repository. The empty path holds the project's folder.
    #[must_use]
    pub fn new(files: &BTreeMap<String, String>) -> Self {
        let compile = |(path, text): (&String, &String)| {
            let mut builder = GitignoreBuilder::new(".");
            // Like git, skip a malformed pattern.
            text.lines().for_each(|line| drop(builder.add_line(None, line)));
            Some((path.strip_suffix(".gitignore")?.to_owned(), builder.build().ok()?))
        };
        Self { prefix: files.get("").cloned().unwrap_or_default(), rules: files.iter().filter_map(compile).collect() }
    }

    /// Whether a file of the project, or a folder above it, is ignored.
    #[must_use]
    pub fn contains(&self, path: &str) -> bool {
        let path = format!("{}{path}", self.prefix);
        path.match_indices('/').map(|(end, _)| end).chain([path.len()]).any(|end| {
            let nearest_first = self.rules.iter().rev();
            let mut matches = nearest_first.filter_map(|(folder, rules)| {
                Some(rules.matched(path.get(..end)?.strip_prefix(folder)?, end < path.len()))
            });
            matches.find(|found| !found.is_none()).is_some_and(|found| found.is_ignore())
        })
    }
}

/// Restricts the live engine to the files that the trunk ignores.
#[derive(Debug)]
pub struct LiveFiles {
    pub(super) ignores: Ignores,
    /// Files that the trunk has although it ignores them.
    pub(super) tracked: BTreeSet<String>,
    pub(super) git: Plumbing,
}

impl FileFilter for LiveFiles {
    fn contains(&self, path: &str) -> bool {
        self.ignores.contains(path) && !self.tracked.contains(path)
    }

    /// The current branch may have other rules than the trunk.
    fn check_write(&self, path: &str) -> Result<(), String> {
        let ignored = self.git.ignored([path]).map_err(|error| error.to_string())?;
        if ignored.is_empty() {
            Err("the trunk ignores it but this branch doesn't, so it is not written".to_owned())
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_rule_wins_except_below_an_ignored_folder() {
        let files = [("", "web/"), (".gitignore", "*.md\n/web/private/\n"), ("web/.gitignore", "!tasks.md\n")];
        let ignores = Ignores::new(&files.map(|(path, text)| (path.to_owned(), text.to_owned())).into());
        assert_eq!(
            ["TODO.md", "a/tasks.md", "private/tasks.md"].map(|path| ignores.contains(path)),
            [true, false, true]
        );
    }
}
