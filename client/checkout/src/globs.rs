//! Which files of a checkout are synced: a project's globs, relative to the checkout's root.
//!
//! `*` and `?` stay within one component, `**` crosses folders. A glob also says which folders are worth entering (and watching), so
//! that nothing walks through `node_modules` to find `openspec/changes/*/tasks.md`.

use globset::{GlobBuilder, GlobMatcher};

use crate::path::{COPIES, FilePath, TEMPORARY_PREFIX};

/// Folders that are never entered, whatever the globs say: git's own, and dependency trees of 10^5 files.
const SKIPPED_FOLDERS: [&str; 5] = [".git", ".hg", ".svn", ".jj", "node_modules"];

/// A project's globs, compiled.
#[derive(Debug, Default)]
pub struct Globs {
    patterns: Vec<Vec<Part>>,
    refused: Vec<(String, String)>,
    /// Files that are not Markdown must match these too.
    allowed: Option<Box<Self>>,
    pub(crate) only: Option<std::sync::Arc<dyn FileFilter>>,
}

/// Restricts live sync to some of a project's files, without making it depend on the git workflow.
pub trait FileFilter: std::fmt::Debug + Send + Sync {
    /// Whether a file is synced.
    fn contains(&self, path: &str) -> bool;

    /// Checks that a file may be written now.
    ///
    /// # Errors
    /// The reason, for the status.
    fn check_write(&self, path: &str) -> Result<(), String>;
}

#[derive(Debug)]
enum Part {
    /// `**`: any number of folders.
    Any,
    /// One component.
    One(Name),
}

/// Most components need no regular expression, which is slow to compile.
#[derive(Debug)]
enum Name {
    Any,
    Literal(String),
    Pattern(GlobMatcher),
}

impl Name {
    fn is_match(&self, name: &str) -> bool {
        match self {
            Self::Any => true,
            Self::Literal(literal) => literal == name,
            Self::Pattern(pattern) => pattern.is_match(name),
        }
    }
}

impl Globs {
    /// Compiles globs. One that can't be compiled or could lead out is left out and told by [`Globs::refused`].
    #[must_use]
    pub fn new(globs: &[String]) -> Self {
        Self::compiled(globs, false)
    }

    /// The same for the names in a folder that ignores letter case.
    #[must_use]
    pub fn ignoring_case(globs: &[String]) -> Self {
        Self::compiled(globs, true)
    }

    fn compiled(globs: &[String], ignores_case: bool) -> Self {
        let mut compiled = Self::default();
        for glob in globs {
            match compile(glob, ignores_case) {
                Ok(parts) => compiled.patterns.push(parts),
                Err(reason) => compiled.refused.push((glob.clone(), reason)),
            }
        }
        compiled
    }

    /// Globs that are not used, each with the reason.
    #[must_use]
    pub fn refused(&self) -> &[(String, String)] {
        &self.refused
    }

    /// Whether a file is synced.
    #[must_use]
    pub fn is_file(&self, path: &FilePath) -> bool {
        self.matches(path)
            && self.is_allowed(path)
            && self.only.as_ref().is_none_or(|only| only.contains(path.as_str()))
    }

    /// Leaves out the files that are neither Markdown nor in `allowed`.
    #[must_use]
    pub fn with_consent(self, allowed: &[String]) -> Self {
        Self { allowed: Some(Box::new(Self::ignoring_case(allowed))), ..self }
    }

    pub(crate) fn is_allowed(&self, path: &FilePath) -> bool {
        is_markdown(path.as_str()) || self.allowed.as_ref().is_none_or(|allowed| allowed.matches(path))
    }

    /// Whether a file belongs to the project, whatever this checkout does with it.
    pub(crate) fn matches(&self, path: &FilePath) -> bool {
        let parts: Vec<&str> = path.as_str().split('/').collect();
        let folders = &parts[..parts.len() - 1];
        !folders.iter().any(|part| SKIPPED_FOLDERS.contains(part))
            && self.patterns.iter().any(|glob| is_match(glob, &parts))
            && !path.as_str().starts_with(COPIES)
    }

    /// Whether a folder (`/`-separated, empty for the root) may hold synced files, itself or below.
    #[must_use]
    pub fn is_folder(&self, folder: &str) -> bool {
        if folder.is_empty() {
            return true;
        }
        let parts: Vec<&str> = folder.split('/').collect();
        !parts.iter().any(|part| SKIPPED_FOLDERS.contains(part) || part.starts_with(TEMPORARY_PREFIX))
            && self.patterns.iter().any(|glob| is_prefix(glob, &parts))
            && !folder.ends_with(COPIES)
    }
}

pub(crate) const NOT_SELECTED: &str = "no longer matches the project's file patterns, so it stays as it is";

/// The patterns that can match a file that is not Markdown.
#[must_use]
pub fn needing_consent(globs: &[String]) -> Vec<String> {
    globs.iter().filter(|glob| !is_markdown(glob) && compile(glob, false).is_ok()).cloned().collect()
}

/// The status note about patterns that the machine's owner hasn't agreed to.
pub(crate) fn consent_note(globs: &[String], allowed: &[String]) -> Option<String> {
    let mut open = needing_consent(globs);
    open.retain(|glob| !allowed.contains(glob));
    (!open.is_empty()).then(|| {
        format!("only Markdown files are synced for {}, until you run `zyflow checkout allow`", open.join(", "))
    })
}

fn is_markdown(name: &str) -> bool {
    name.rsplit_once('.')
        .is_some_and(|(_, ending)| ["md", "markdown"].iter().any(|known| ending.eq_ignore_ascii_case(known)))
}

fn compile(glob: &str, ignores_case: bool) -> Result<Vec<Part>, String> {
    let mut parts = Vec::new();
    for part in glob.split('/') {
        match part {
            "" | "." | ".." => return Err("has an empty component, `.` or `..`".to_owned()),
            "**" => parts.push(Part::Any),
            "*" => parts.push(Part::One(Name::Any)),
            part if !ignores_case && !part.contains(['*', '?', '[', ']', '{', '}', '\\']) => {
                parts.push(Part::One(Name::Literal(part.to_owned())));
            }
            part => {
                let mut builder = GlobBuilder::new(part);
                let builder = builder.literal_separator(true).backslash_escape(true).case_insensitive(ignores_case);
                let glob = builder.build();
                parts.push(Part::One(Name::Pattern(glob.map_err(|error| error.to_string())?.compile_matcher())));
            }
        }
    }
    match parts.last() {
        Some(Part::One(_)) => Ok(parts),
        Some(Part::Any) | None => Err("doesn't end with a file name".to_owned()),
    }
}

fn is_match(glob: &[Part], path: &[&str]) -> bool {
    match (glob, path) {
        ([], []) => true,
        ([Part::Any, rest @ ..], _) => {
            is_match(rest, path) || path.split_first().is_some_and(|(_, tail)| is_match(glob, tail))
        }
        ([Part::One(part), rest @ ..], [first, tail @ ..]) => part.is_match(first) && is_match(rest, tail),
        ([], [_, ..]) | ([Part::One(_), ..], []) => false,
    }
}

/// Whether a path below `folder` could match.
fn is_prefix(glob: &[Part], folder: &[&str]) -> bool {
    match (glob, folder) {
        ([Part::Any, ..], _) | ([Part::One(_), ..], []) => true,
        ([Part::One(part), rest @ ..], [first, tail @ ..]) => part.is_match(first) && is_prefix(rest, tail),
        ([], _) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn globs(globs: &[&str]) -> Globs {
        Globs::new(&globs.iter().map(|glob| (*glob).to_owned()).collect::<Vec<_>>())
    }

    fn is_file(globs: &Globs, path: &str) -> bool {
        globs.is_file(&FilePath::parse(path).expect("invariant: a plain path"))
    }

    #[test]
    fn a_star_stays_within_one_component() {
        let globs = globs(&["openspec/changes/*/tasks.md", "tasks.md"]);
        assert!(is_file(&globs, "openspec/changes/add-x/tasks.md"));
        assert!(is_file(&globs, "tasks.md"));
        assert!(!is_file(&globs, "openspec/changes/archive/add-x/tasks.md"));
        assert!(!is_file(&globs, "openspec/changes/tasks.md"));
        assert!(!is_file(&globs, "openspec/changes/add-x/tasks.md.swp"));
    }

    #[test]
    fn only_folders_that_may_hold_a_match_are_entered() {
        let globs = globs(&["openspec/changes/*/tasks.md"]);
        for folder in ["", "openspec", "openspec/changes", "openspec/changes/add-x"] {
            assert!(globs.is_folder(folder), "{folder}");
        }
        for folder in ["src", "openspec/specs", "openspec/changes/add-x/specs"] {
            assert!(!globs.is_folder(folder), "{folder}");
        }
        for ours in [".zyflow-replaced", "a/.zyflow-replaced"] {
            assert!(!globs.is_folder(ours), "{ours}");
        }
    }

    #[test]
    fn two_stars_cross_folders_but_not_dependency_trees() {
        let globs = globs(&["**/tasks.md"]);
        assert!(is_file(&globs, "tasks.md"));
        assert!(is_file(&globs, "a/b/tasks.md"));
        assert!(!is_file(&globs, "a/node_modules/b/tasks.md"));
        assert!(globs.is_folder("a/b") && !globs.is_folder("a/.git"));
    }

    #[test]
    fn globs_that_could_lead_out_are_refused() {
        let globs = globs(&["../x/tasks.md", "/etc/*", "a/**", "a/[", "ok/*.md"]);
        assert_eq!(globs.refused().len(), 4);
        assert!(is_file(&globs, "ok/a.md"));
    }
}
