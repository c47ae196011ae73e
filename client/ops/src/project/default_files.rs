//! The default file patterns of a project: the layouts of common planning tools, and one folder deeper.

/// The globs, relative to a checkout's root.
pub const DEFAULT_FILES: [&str; 9] = [
    "tasks.md",
    "openspec/changes/*/tasks.md",
    "openspec/changes/archive/*/tasks.md",
    "specs/*/tasks.md",
    ".kiro/specs/*/tasks.md",
    "openspec/changes/*/*/tasks.md",
    "openspec/changes/archive/*/*/tasks.md",
    "specs/*/*/tasks.md",
    ".kiro/specs/*/*/tasks.md",
];

#[cfg(test)]
mod tests {
    use super::*;
    use zyflow_checkout::FilePath;
    use zyflow_checkout::globs::Globs;

    #[test]
    fn a_change_in_parts_is_synced_and_stays_so_when_it_is_archived() {
        let globs = Globs::new(&DEFAULT_FILES.map(str::to_owned));
        for (path, is_synced) in [
            ("tasks.md", true),
            ("openspec/changes/add-login/tasks.md", true),
            ("openspec/changes/move-house/kitchen/tasks.md", true),
            ("openspec/changes/archive/2026-01-02-add-login/tasks.md", true),
            ("openspec/changes/archive/2026-01-02-move-house/kitchen/tasks.md", true),
            (".kiro/specs/login/part-2/tasks.md", true),
            ("docs/tasks.md", false),
            ("openspec/specs/login/spec.md", false),
        ] {
            assert_eq!(globs.is_file(&FilePath::parse(path).unwrap()), is_synced, "{path}");
        }
    }
}
