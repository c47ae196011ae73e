//! Recognises new files that would duplicate a synced one: conflict copies, and other Unicode forms of its path.

use unicode_normalization::UnicodeNormalization as _;
use zyflow_spec::parse;

use super::file::File;
use super::files::Files;
use super::remote::Remote;
use crate::path::FilePath;

const REMEDY: &str = "move any edits to the original and delete it, or rename it";

/// Why a new file must not become a change.
pub(super) fn reason(path: &FilePath, text: &str, others: &Files, remote: &Remote) -> Option<String> {
    if is_conflict_copy(path.as_str()) {
        return Some(format!("it is another sync tool's conflict copy: {REMEDY}"));
    }
    if let Some(original) = original_of(path, text, others) {
        return Some(format!("it is a copy of `{original}`, with the same id: {REMEDY}"));
    }
    let forms: [String; 2] = [path.as_str().nfc().collect(), path.as_str().nfd().collect()];
    let mut twins = forms.iter().filter_map(|form| others.named(form));
    let is_renamed = |twin: &File| !twin.is_present && twin.record.base().is_some();
    let twin = twins.find(|twin| !is_renamed(twin) && (remote.is_live(&twin.path) || twin.record.flight.is_some()))?;
    Some(format!("its path differs from `{}` only in how accents are encoded (NFC and NFD): {REMEDY}", twin.path))
}

/// The names that Syncthing, Dropbox, Nextcloud, ownCloud and Seafile give.
fn is_conflict_copy(path: &str) -> bool {
    let path = path.to_lowercase();
    let is_dated = |marker| {
        path.split_once(marker).is_some_and(|(_, rest)| rest.chars().take_while(char::is_ascii_digit).count() == 8)
    };
    let is_bracketed =
        |marker| path.split_once(marker).is_some_and(|(start, rest)| start.contains('(') && rest.contains(')'));
    [".sync-conflict-", "_conflict-"].into_iter().any(is_dated)
        || ["conflicted copy", "case conflict", "sfconflict"].into_iter().any(is_bracketed)
}

/// Other tools append a number or a host name, so only the task's id gives their copies away.
fn original_of<'a>(path: &FilePath, text: &str, others: &'a Files) -> Option<&'a FilePath> {
    let (stem, extension) = path.as_str().rsplit_once('.')?;
    let mut shorter = stem
        .match_indices([' ', '-', '_', '.'])
        .filter_map(|(end, _)| others.named(&format!("{}.{extension}", &stem[..end])));
    shorter.find_map(|other| {
        let id = other.record.base()?.blocks.first()?.block.file_id()?;
        (other.is_present && parse(text).blocks.first()?.file_id()? == id).then_some(&other.path)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_about_conflicts_is_no_conflict_copy() {
        for copy in [
            "a.sync-conflict-20260101-120000-ABC.md",
            "a (Laptop's conflicted copy 2026-01-01)/tasks.md",
            "a_conflict-20260101-120000.md",
        ] {
            assert!(is_conflict_copy(copy), "{copy}");
        }
        for task in
            ["task-3 - Delete the conflicted copy.md", "merge_conflict-2.md", "fix.sync-conflict-dialog/tasks.md"]
        {
            assert!(!is_conflict_copy(task), "{task}");
        }
    }
}
