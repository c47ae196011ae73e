//! A folder of Backlog.md: each task is a file, which ZyFlow reads as it stands.

use std::fs;
use std::path::Path;

use zyflow_spec::BlockKind;

use super::{File, ImportError, Source};

/// The line before and behind front matter.
const FENCE: &str = "---";

/// The files of the folder, by the paths that they have beside it.
pub(super) fn read(path: &Path) -> Result<Source, ImportError> {
    let failed = |path: &Path| {
        let path = path.to_owned();
        move |source| ImportError::File { path, source }
    };
    let (root, folder) = ["backlog", ".backlog"]
        .into_iter()
        .find(|folder| path.join(folder).join("tasks").is_dir())
        .map_or_else(|| (path.to_owned(), "backlog"), |folder| (path.join(folder), folder));
    let mut source = Source::default();
    for part in ["tasks", "completed"] {
        let place = root.join(part);
        if !place.is_dir() {
            continue;
        }
        for entry in fs::read_dir(&place).map_err(failed(&place))? {
            let file = entry.map_err(failed(&place))?.path();
            let name = file.file_name().unwrap_or_default();
            let is_markdown = file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("md"));
            if !is_markdown || name.eq_ignore_ascii_case("readme.md") {
                continue;
            }
            let name =
                name.to_str().ok_or_else(|| ImportError::content(&file, "its name", "it isn't UTF-8: rename it"))?;
            let (text, _) = zyflow_spec::decode(&fs::read(&file).map_err(failed(&file))?)
                .map_err(|error| ImportError::content(&file, "as a whole", error.to_string()))?;
            if text.contains('\0') {
                return Err(ImportError::content(&file, "as a whole", super::NO_TEXT));
            }
            if is_cut(&text) {
                let reason = "it ends before its front matter does: copy the file again";
                return Err(ImportError::content(&file, format!("line {}", text.lines().count().max(1)), reason));
            }
            if is_task(&text) {
                let path = format!("{folder}/{part}/{name}");
                source.files.push(File { path, text: Some(text), ..File::default() });
            } else {
                let why = "it has no front matter with `id`, `title` and `status`";
                source.notes.push(format!("{} was left out, because {why}", file.display()));
            }
        }
    }
    source.files.sort_by(|one, other| one.path.cmp(&other.path));
    source.notes.sort();
    Ok(source)
}

/// Whether a text ends before or within its front matter.
fn is_cut(text: &str) -> bool {
    let mut lines = text.lines().map(str::trim_end);
    let is_open = lines.next() == Some(FENCE) && !lines.any(|line| line == FENCE || line == "...");
    is_open || FENCE.starts_with(text.trim())
}

/// Whether the front matter of a text is a task.
fn is_task(text: &str) -> bool {
    text.starts_with(FENCE)
        && zyflow_spec::parse(text).blocks.first().is_some_and(|block| block.kind == BlockKind::Task)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRONT: &str = "---\nid: task-1\ntitle: Rake\nstatus: To Do\n---";

    fn read_one(bytes: &[u8]) -> Result<Source, ImportError> {
        let folder = tempfile::TempDir::new().unwrap();
        fs::create_dir(folder.path().join("tasks")).unwrap();
        fs::write(folder.path().join("tasks/task-1 - Rake.md"), bytes).unwrap();
        read(folder.path())
    }

    #[test]
    fn a_file_that_is_cut_in_its_front_matter_or_in_another_encoding_is_refused() {
        for length in 0..FRONT.len() {
            let error = read_one(&FRONT.as_bytes()[..length]).unwrap_err().to_string();
            assert!(error.contains("it ends before its front matter does"), "{length}: {error}");
        }
        assert_eq!(read_one(FRONT.as_bytes()).unwrap().files.len(), 1);
        let wide: Vec<u8> = FRONT.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [wide, [FRONT.as_bytes(), b"\ncaf\xe9"].concat()] {
            assert!(read_one(&bytes).unwrap_err().to_string().contains("save the file as UTF-8"));
        }
    }

    #[test]
    fn a_later_version_may_have_more_keys_and_is_told_where_it_has_others() {
        let more = FRONT.replace("status:", "effort: {days: 2}\nstatus:");
        assert_eq!(read_one(more.as_bytes()).unwrap().files.len(), 1);
        let other = read_one(FRONT.replace("status:", "state:").as_bytes()).unwrap();
        assert!(other.files.is_empty() && other.notes[0].contains("Rake.md was left out"), "{other:?}");
    }
}
