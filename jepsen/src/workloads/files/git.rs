//! Git in a checkout: commits, stashes and branches between the saves.

use std::path::Path;
use std::process::Command;

/// Runs git in a folder; whether it succeeded.
pub(super) fn git(root: &Path, arguments: &[&str]) -> bool {
    // No question to a person.
    let command = Command::new("git")
        .current_dir(root)
        .args(["-c", "user.name=editor", "-c", "user.email=editor@localhost"])
        // Otherwise a power cut damages the repository, whatever else is on the disk.
        .args(["-c", "core.fsync=all"])
        .args(arguments)
        .env("GIT_TERMINAL_PROMPT", "0")
        // Never a repository of somebody's: one above this folder, or one that a hook has named.
        .env("GIT_CEILING_DIRECTORIES", root.parent().unwrap_or(root))
        .env_remove("GIT_DIR")
        .env_remove("GIT_WORK_TREE")
        .env_remove("GIT_INDEX_FILE")
        // Whoever only looks takes no lock.
        .env("GIT_OPTIONAL_LOCKS", "0")
        .output();
    command.is_ok_and(|output| output.status.success())
}

/// Whether this machine has git.
pub(crate) fn is_installed() -> bool {
    git(Path::new("/"), &["--version"])
}

/// Makes a repository of a checkout whose plans are there; false = that can't be done here.
pub(super) fn begin(root: &Path, plans: &[String]) -> bool {
    let mut add = vec!["add", "--"];
    add.extend(plans.iter().map(String::as_str));
    git(root, &["init", "-q", "-b", "main"]) && git(root, &add) && git(root, &["commit", "-qm", "plans"])
}

/// Locks that are there only where a git command was cut off, while nobody runs one.
const LOCKS: [&str; 6] =
    ["index.lock", "HEAD.lock", "refs/heads/main.lock", "refs/heads/other.lock", "refs/stash.lock", "packed-refs.lock"];

/// Mends what a machine that failed has left half way, as a person would. Nobody else runs git there now, and it runs only where there is something
/// to mend: a checkout waits while git is at work.
fn tidy_up(root: &Path) {
    let git_dir = root.join(".git");
    for lock in LOCKS {
        // Most of them are rarely there.
        let _ = std::fs::remove_file(git_dir.join(lock));
    }
    let head = std::fs::read_to_string(git_dir.join("HEAD")).unwrap_or_default();
    if head.trim_matches(['\0', '\n']).is_empty() {
        // Git says of that only that there is no repository.
        let _ = std::fs::write(git_dir.join("HEAD"), "ref: refs/heads/main\n");
    } else if !head.trim_end().ends_with("/main") {
        git(root, &["switch", "-q", "main"]);
    }
    if git_dir.join("refs/stash").exists() {
        bring_back(root);
    }
    if !git(root, &["diff", "--quiet", "--diff-filter=D"]) {
        // Files that git was about to write. Those that are there stay as they are.
        git(root, &["checkout-index", "-q", "-a"]);
    }
}

/// Looks after a repository in which a git command was cut off: until its lock is gone, no checkout there is synced.
pub(super) fn unlock(root: &Path) {
    let git_dir = root.join(".git");
    let is_emptied = std::fs::metadata(git_dir.join("HEAD")).is_ok_and(|head| head.len() == 0);
    if is_emptied || LOCKS.iter().any(|lock| git_dir.join(lock).exists()) {
        tidy_up(root);
    }
}

/// Commits what is tracked, if anything has changed.
pub(super) fn commit(root: &Path) {
    tidy_up(root);
    if !git(root, &["diff", "--quiet"]) {
        git(root, &["commit", "-qam", "work"]);
    }
}

/// Puts what isn't committed aside, and back again after `meanwhile`.
pub(super) fn stash(root: &Path, meanwhile: impl FnOnce()) {
    tidy_up(root);
    if git(root, &["stash", "-q"]) {
        meanwhile();
        bring_back(root);
    }
}

fn bring_back(root: &Path) {
    if !git(root, &["stash", "pop", "-q"]) {
        // Others have changed the same lines meanwhile: this editor goes on with what they had put aside.
        git(root, &["checkout", "-q", "stash@{0}", "--", "."]);
        git(root, &["reset", "-q"]);
        git(root, &["stash", "drop", "-q"]);
    }
}

/// Looks at another branch for a while.
pub(super) fn switch(root: &Path, meanwhile: impl FnOnce()) {
    tidy_up(root);
    if git(root, &["switch", "-qc", "other"]) {
        meanwhile();
        git(root, &["switch", "-q", "main"]);
        git(root, &["branch", "-qD", "other"]);
    }
}
