//! How people name a change.

/// How well a path fits what somebody wrote. The better first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fit {
    /// It is the path.
    Whole,
    /// The path, or the folder that the file is in, ends so: `add-login` means `openspec/changes/add-login/tasks.md`.
    End,
}

/// How a path fits; `None` = it doesn't.
#[must_use]
pub fn fit(path: &str, text: &str) -> Option<Fit> {
    let ends = |path: &str| path == text || path.strip_suffix(text).is_some_and(|rest| rest.ends_with('/'));
    if path == text {
        Some(Fit::Whole)
    } else if ends(path) || path.rsplit_once('/').is_some_and(|(folder, _)| ends(folder)) {
        Some(Fit::End)
    } else {
        None
    }
}

/// Those of the things that are meant: those whose whole path was written, else those that end so.
pub fn meant<T>(all: impl IntoIterator<Item = T>, text: &str, path: impl Fn(&T) -> &str) -> Vec<T> {
    let (mut best, mut found) = (Fit::End, Vec::new());
    for each in all {
        match fit(path(&each), text) {
            Some(fit) if fit == best => found.push(each),
            Some(fit) if fit < best => (best, found) = (fit, vec![each]),
            Some(_) | None => {}
        }
    }
    found
}

/// The part of a path that tells a change from others: `add-login` of `openspec/changes/add-login/tasks.md`.
#[must_use]
pub fn short(path: &str) -> &str {
    let folder = path.strip_suffix("/tasks.md").unwrap_or(path);
    folder.rsplit('/').next().unwrap_or(folder)
}
