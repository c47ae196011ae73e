//! What git has to be asked, as no look at the files tells it: which files it took away, whose text stands there, and what happens
//! where it doesn't answer.

use super::*;
use crate::git::Repository as _;
use crate::git::{Git, Place};

const OTHER: &str = "openspec/changes/add-y/tasks.md";

/// A bench whose file and [`OTHER`] are agreed on; the second was added by the newest commit.
async fn two_commits(node: &Arc<Node>) -> (Bench, Running) {
    let (bench, running) = committed(node, WritePolicy::Always).await;
    bench.write_at(OTHER, THREE);
    bench.commit("another");
    running.is(OTHER, FileState::Synced).await;
    (bench, running)
}

/// Why the deletion of [`OTHER`] is held.
fn held_for(running: &Running) -> String {
    let files = running.handle.status().files;
    files.into_iter().find(|file| file.path == OTHER).and_then(|file| file.held_for).unwrap_or_default()
}

#[test]
fn what_a_sparse_checkout_hides_is_neither_deleted_nor_written() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Always).await;
        bench.write_at("src/main.rs", "fn main() {}\n");
        bench.commit("code");
        bench.git(&["sparse-checkout", "set", "src"]);
        running.says(PATH, "sparse-checkout").await;
        set(&node, THREE);
        running.looked_at().await;
        running.says(PATH, "sparse-checkout").await;
        assert_eq!((bench.read().as_str(), cluster_text(&node).as_str()), ("", THREE));
        running.handle.confirm_deletions();
        running.looked_at().await;
        assert_eq!(cluster_text(&node), THREE, "what is hidden is no deletion that could be confirmed");
        bench.git(&["sparse-checkout", "disable"]);
        bench.holds(THREE).await;
        running.synced().await;
        running.stop().await;
    });
}

#[test]
fn a_repository_that_is_made_after_the_binding_is_noticed() {
    run(async {
        let node = one();
        let (bench, running) = agreed(&node).await;
        bench.init();
        running.looked_at().await;
        bench.git(&["switch", "-qc", "other"]);
        running.paused("on branch other").await;
        bench.write_at(OTHER, THREE);
        bench.commit("on the other branch");
        running.has_turned("on branch other").await;
        bench.git(&["switch", "-q", "main"]);
        running.goes_on().await;
        running.looked_at().await;
        assert_eq!((cluster_text(&node).as_str(), cluster_text_at(&node, OTHER).as_str()), (TWO, ""));
        running.stop().await;
    });
}

/// As after `git init`, where the branch has the name that git gives it.
#[test]
fn a_branch_that_is_renamed_stays_bound() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Always).await;
        bench.git(&["branch", "-M", "trunk"]);
        bench.write(TWO_TICKED);
        cluster_holds(&node, TWO_TICKED).await;
        bench.git(&["switch", "-qc", "other"]);
        running.paused("bound to trunk").await;
        running.stop().await;
    });
}

/// Nobody was there to see on which branch the files were: what git had and has no more isn't deleted.
#[test]
fn a_repository_that_was_made_while_we_were_down_deletes_nothing() {
    run(async {
        let node = one();
        let (bench, running) = agreed(&node).await;
        bench.write_at(OTHER, THREE);
        running.is(OTHER, FileState::Synced).await;
        running.stop().await;
        bench.git(&["init", "-q"]);
        bench.git(&["add", PATH]);
        bench.git(&["commit", "-qm", "one"]);
        bench.git(&["switch", "-qc", "other"]);
        bench.commit("on the other branch");
        bench.git(&["switch", "-q", "main"]);
        let running = bench.start();
        running.is(OTHER, FileState::DeletionHeld).await;
        assert_eq!(cluster_text_at(&node, OTHER), THREE);
        running.stop().await;
    });
}

#[test]
fn what_a_reset_goes_behind_is_not_deleted() {
    run(async {
        for is_down in [false, true] {
            let node = one();
            let (bench, mut running) = two_commits(&node).await;
            if is_down {
                running.stop().await;
                bench.git(&["reset", "-q", "--hard", "HEAD~1"]);
                running = bench.start();
            } else {
                bench.git(&["reset", "-q", "--hard", "HEAD~1"]);
            }
            running.is(OTHER, FileState::DeletionHeld).await;
            assert!(held_for(&running).contains("when HEAD moved"));
            assert_eq!(cluster_text_at(&node, OTHER), THREE);
            bench.git(&["reset", "-q", "--hard", "ORIG_HEAD"]);
            running.is(OTHER, FileState::Synced).await;
            assert_eq!(held_for(&running), "");
            running.stop().await;
        }
    });
}

/// The commit came and went between two looks.
#[test]
fn a_commit_that_is_taken_back_at_once_deletes_nothing() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Always).await;
        create(&node, OTHER, THREE);
        running.is(OTHER, FileState::Synced).await;
        running.handle.pause();
        running.paused("by request").await;
        bench.commit("another");
        bench.git(&["reset", "-q", "--hard", "HEAD~1"]);
        running.handle.resume();
        running.is(OTHER, FileState::DeletionHeld).await;
        assert_eq!(cluster_text_at(&node, OTHER), THREE);
        running.stop().await;
    });
}

/// Git writes the log of the stashes before the stash: who asks in between is told of none, and must ask again.
#[test]
fn a_stash_that_was_half_written_is_seen() {
    run(async {
        let (bench, running) = committed(&one(), WritePolicy::Always).await;
        running.stop().await;
        bench.write(THREE);
        bench.git(&["stash", "-q"]);
        let stash = bench.root().join(".git/refs/stash");
        let commit = fs::read(&stash).unwrap();
        fs::remove_file(&stash).unwrap();
        let mut git = Git::new(Place::discover(&bench.root()).unwrap(), &bench.root());
        assert_eq!(git.traces().stashes, []);
        fs::write(&stash, commit).unwrap();
        assert_eq!(git.traces().stashes.len(), 1);
    });
}

/// Whichever way a person deletes a file, also through git, the deletion spreads.
#[test]
fn a_deletion_by_a_person_is_believed() {
    run(async {
        for steps in [
            &[&["rm", "-q", OTHER][..]][..],
            &[&["rm", "-q", OTHER], &["commit", "-qm", "gone"]],
            &[&["rm", "-q", OTHER], &["commit", "-qm", "gone"], &["commit", "-q", "--allow-empty", "-m", "on"]],
            &[&["revert", "--no-edit", "HEAD"]],
        ] {
            for is_down in [false, true] {
                let node = one();
                let (bench, mut running) = two_commits(&node).await;
                let delete = || {
                    for step in steps {
                        bench.git(step);
                    }
                };
                if is_down {
                    running.stop().await;
                    delete();
                    running = bench.start();
                } else {
                    delete();
                }
                until(|| format!("{steps:?} deletes it"), || change_at(&node, OTHER).is_none()).await;
                assert_eq!(cluster_text(&node), TWO);
                running.stop().await;
            }
        }
    });
}

/// The new text equals one that the cluster had before, and HEAD has it: it was committed from here, so it isn't git's.
#[test]
fn a_tick_that_is_committed_at_once_is_an_edit() {
    run(async {
        for is_down in [false, true] {
            let node = one();
            let (bench, mut running) = committed(&node, WritePolicy::Always).await;
            for text in [TWO_TICKED, TWO] {
                set(&node, text);
                bench.holds(text).await;
                running.synced().await;
            }
            let tick = || {
                bench.write(TWO_TICKED);
                bench.git(&["commit", "-qam", "ticked"]);
            };
            if is_down {
                running.stop().await;
                tick();
                running = bench.start();
            } else {
                running.handle.pause();
                running.paused("by request").await;
                tick();
                running.handle.resume();
            }
            cluster_holds(&node, TWO_TICKED).await;
            running.synced().await;
            assert_eq!(bench.read(), TWO_TICKED);
            running.stop().await;
        }
    });
}

/// As a script does it: whether the save or the commit is seen first is left to chance.
#[test]
fn ticks_that_are_committed_at_once_stay() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Always).await;
        for text in [TWO_TICKED, TWO].into_iter().cycle().take(16) {
            bench.write(text);
            bench.git(&["commit", "-qam", "another"]);
            cluster_holds(&node, text).await;
            running.synced().await;
            assert_eq!(bench.read(), text);
        }
        running.stop().await;
    });
}

/// A commit and a pull leave the same behind then.
#[test]
fn a_text_waits_where_git_keeps_no_reflog() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Always).await;
        for text in [TWO_TICKED, TWO] {
            set(&node, text);
            bench.holds(text).await;
            running.synced().await;
        }
        running.handle.pause();
        running.paused("by request").await;
        fs::remove_dir_all(bench.root().join(".git/logs")).unwrap();
        bench.git(&["config", "core.logAllRefUpdates", "false"]);
        bench.write(TWO_TICKED);
        bench.git(&["commit", "-qam", "ticked"]);
        running.handle.resume();
        running.says(PATH, "keeps no reflog").await;
        running.looked_at().await;
        assert_eq!((bench.read().as_str(), cluster_text(&node).as_str()), (TWO_TICKED, TWO));
        bench.write(TWO_TICKED);
        cluster_holds(&node, TWO_TICKED).await;
        running.stop().await;
    });
}

/// What git puts into the work tree isn't what was committed: it stands there in a form that the cluster has never had.
#[test]
fn a_text_that_git_changes_on_its_way_undoes_nothing() {
    run(async {
        let with_id = format!("<!-- $Id$ -->\n{TWO}");
        let with_spaces = TWO.replace("log\n", "log  \n");
        let with_mixed_ends = TWO.replace("Plan\n", "Plan\r\n");
        for (attributes, setting, text) in [
            ("*.md ident\n", ["user.name", "t"], with_id.as_str()),
            ("*.md filter=loud\n", ["filter.loud.smudge", "sed s/write/WRITE/"], TWO),
            ("*.md filter=tidy\n", ["filter.tidy.clean", "sed 's/ *$//'"], &with_spaces),
            ("", ["core.autocrlf", "input"], &with_mixed_ends),
        ] {
            let node = one();
            let mut bench = Bench::new(&node);
            bench.policy = WritePolicy::Always;
            bench.git(&["init", "-q"]);
            bench.git(&["config", setting[0], setting[1]]);
            bench.git(&["config", "filter.loud.clean", "sed s/WRITE/write/"]);
            bench.write_at(".gitattributes", attributes);
            bench.write(text);
            bench.commit("one");
            let running = bench.start();
            running.synced().await;
            let theirs = format!("{text}- [ ] 1.3 theirs\n");
            let in_cluster = theirs.replace("\r\n", "\n");
            set(&node, &in_cluster);
            bench.holds(&theirs).await;
            running.synced().await;
            let proposals = node.proposals();
            bench.git(&["checkout", "-q", "--", PATH]);
            // The line ends are git's now.
            bench.holds(&in_cluster).await;
            running.synced().await;
            assert_eq!((cluster_text(&node), node.proposals()), (in_cluster, proposals), "{attributes}{setting:?}");
            running.stop().await;
        }
    });
}

/// Nobody was there to see git at work, and HEAD stands where it stood. A person's own undo, by git or by hand, is one as before.
#[test]
fn a_text_that_git_put_back_while_we_were_down_undoes_nothing() {
    run(async {
        for (is_by_git, is_theirs) in [(true, true), (false, true), (true, false)] {
            let node = one();
            let (bench, running) = committed(&node, WritePolicy::Always).await;
            if is_theirs {
                set(&node, THREE);
            } else {
                bench.write(THREE);
            }
            bench.holds(THREE).await;
            cluster_holds(&node, THREE).await;
            running.synced().await;
            running.stop().await;
            if is_by_git {
                bench.git(&["checkout", "-q", "--", PATH]);
            } else {
                bench.write(TWO);
            }
            let running = bench.start();
            let expected = if is_by_git && is_theirs { THREE } else { TWO };
            cluster_holds(&node, expected).await;
            bench.holds(expected).await;
            running.synced().await;
            assert_eq!(cluster_text(&node), expected);
            running.stop().await;
        }
    });
}

/// A repository of another user: git says nothing about it, and that isn't taken for "no such file".
#[test]
fn a_text_waits_where_git_refuses_to_answer() {
    if !rustix::process::geteuid().is_root() {
        return zyflow_testkit::skip("only root can give a repository to another user");
    }
    run(async {
        let node = one();
        let mut bench = Bench::new(&node);
        bench.policy = WritePolicy::Always;
        // The machine's settings may allow every owner.
        let program = bench.program("HOME=/nowhere GIT_CONFIG_NOSYSTEM=1 exec git \"$@\"");
        bench.seams.git = Some((program, DEADLINE));
        bench.write(TWO);
        bench.init();
        let running = bench.start();
        running.synced().await;
        set(&node, THREE);
        bench.holds(THREE).await;
        running.synced().await;
        let owner = |id: u32| {
            let done = Command::new("chown").args(["-R", &id.to_string()]).arg(bench.root()).status().unwrap();
            assert!(done.success());
        };
        running.handle.pause();
        running.paused("by request").await;
        bench.git(&["checkout", "-q", "--", PATH]);
        owner(4711);
        running.handle.resume();
        running.says(PATH, "dubious ownership").await;
        running.looked_at().await;
        assert_eq!((bench.read().as_str(), cluster_text(&node).as_str()), (TWO, THREE));
        running.handle.pause();
        running.paused("by request").await;
        owner(0);
        running.handle.resume();
        bench.holds(THREE).await;
        running.synced().await;
        running.stop().await;
    });
}

/// Needs git 2.45 or newer.
#[test]
fn a_repository_with_reftable_is_understood() {
    run(async {
        let node = one();
        let mut bench = Bench::new(&node);
        bench.policy = WritePolicy::Always;
        bench.write(TWO);
        if let Err(reason) = git_in(&bench.root(), &["init", "-q", "--ref-format=reftable"]) {
            return zyflow_testkit::skip(format!("needs git 2.45 or newer: {}", reason.lines().next().unwrap()));
        }
        bench.commit("one");
        refs_are_asked_for(&node, &bench, &|args| drop(bench.git(args))).await;
    });
}

/// The same with any git. The checkout's git folder looks as with reftable: its `HEAD` names no branch, and of refs it has only the list of
/// tables. The refs lie in another folder, of which a program answers that stands for a git that knows the format.
#[test]
fn a_git_folder_without_refs_is_understood() {
    run(async {
        let node = one();
        let mut bench = Bench::new(&node);
        bench.policy = WritePolicy::Always;
        bench.write(TWO);
        bench.init();
        let (dot_git, refs) = (bench.root().join(".git"), bench.dir.path().join("refs.git"));
        fs::rename(&dot_git, &refs).unwrap();
        fs::create_dir_all(dot_git.join("reftable")).unwrap();
        fs::rename(refs.join("index"), dot_git.join("index")).unwrap();
        fs::write(dot_git.join("HEAD"), "ref: refs/heads/.invalid\n").unwrap();
        let (list, lock) = (dot_git.join("reftable/tables.list"), dot_git.join("reftable/tables.list.lock"));
        fs::write(&list, "").unwrap();
        let (refs, root, index) = (refs.display(), bench.root(), dot_git.join("index"));
        let program = bench.program(&format!(
            "GIT_DIR='{refs}' GIT_WORK_TREE='{}' GIT_INDEX_FILE='{}' exec git \"$@\"",
            root.display(),
            index.display()
        ));
        bench.seams.git = Some((program.clone(), DEADLINE));
        let git = |args: &[&str]| {
            fs::write(&lock, args.join(" ")).unwrap();
            git_by(&program, &root, args).unwrap();
            fs::rename(&lock, &list).unwrap();
        };
        refs_are_asked_for(&node, &bench, &git).await;
    });
}

/// What can be told by asking git for its refs and not by looking for them: the branch, a stash, and what is under way.
async fn refs_are_asked_for(node: &Arc<Node>, bench: &Bench, git: &dyn Fn(&[&str])) {
    let running = bench.start();
    running.synced().await;
    git(&["switch", "-qc", "other"]);
    running.paused("on branch other").await;
    bench.write(TWO_TICKED);
    git(&["commit", "-qam", "on the other branch"]);
    running.has_turned("on branch other").await;
    git(&["switch", "-q", "main"]);
    running.goes_on().await;
    create(node, OTHER, THREE);
    running.is(OTHER, FileState::Synced).await;
    git(&["stash", "-q", "-u"]);
    running.is(OTHER, FileState::DeletionHeld).await;
    assert_eq!((cluster_text(node).as_str(), cluster_text_at(node, OTHER).as_str()), (TWO, THREE));
    git(&["stash", "pop", "-q"]);
    running.is(OTHER, FileState::Synced).await;
    git(&["update-ref", "CHERRY_PICK_HEAD", "HEAD"]);
    running.paused("a cherry-pick").await;
    git(&["update-ref", "-d", "CHERRY_PICK_HEAD"]);
    running.goes_on().await;
    running.stop().await;
}

/// What needs no answer goes on, and what needs one waits and says why.
#[test]
fn a_git_that_hangs_or_is_missing_stops_no_save_and_deletes_nothing() {
    run(async {
        for (script, reason) in [(Some("exec tail -f /dev/null"), "didn't answer"), (None, "can't be started")] {
            let node = one();
            let (mut bench, running) = two_commits(&node).await;
            running.stop().await;
            let program = script.map_or_else(|| bench.dir.path().join("no-git"), |script| bench.program(script));
            bench.seams.git = Some((program, Duration::from_millis(200)));
            let running = bench.start();
            running.synced().await;
            bench.write(TWO_TICKED);
            cluster_holds(&node, TWO_TICKED).await;
            set(&node, THREE_TICKED);
            bench.holds(THREE_TICKED).await;
            running.synced().await;
            running.handle.pause();
            running.paused("by request").await;
            bench.git(&["checkout", "-q", "--", PATH]);
            fs::remove_file(bench.root().join(OTHER)).unwrap();
            running.handle.resume();
            running.says(PATH, reason).await;
            running.is(OTHER, FileState::DeletionHeld).await;
            assert_eq!((cluster_text(&node).as_str(), cluster_text_at(&node, OTHER).as_str()), (THREE_TICKED, THREE));
            assert!(held_for(&running).contains(reason), "{}", held_for(&running));
            running.handle.confirm_deletions();
            until(|| "a confirmed deletion spreads".to_owned(), || change_at(&node, OTHER).is_none()).await;
            // The same bytes, saved by a person: the box is unticked again.
            bench.write(TWO);
            cluster_holds(&node, THREE).await;
            running.stop().await;
        }
    });
}

/// Every question costs a process, so it is counted.
#[test]
fn a_save_asks_git_nothing_and_a_pull_asks_for_all_files_at_once() {
    run(async {
        let node = one();
        let mut bench = Bench::new(&node);
        bench.policy = WritePolicy::Always;
        let log = bench.dir.path().join("asked");
        let program = bench.program(&format!("echo \"$@\" >> '{}'\nexec git \"$@\"", log.display()));
        bench.seams.git = Some((program, DEADLINE));
        let path = |number: usize| format!("openspec/changes/c{number}/tasks.md");
        let files = 0..40;
        bench.write(TWO);
        files.clone().for_each(|number| bench.write_at(&path(number), TWO));
        bench.init();
        bench.git(&["switch", "-qc", "up"]);
        files.clone().for_each(|number| bench.write_at(&path(number), THREE));
        bench.commit("three");
        bench.git(&["switch", "-q", "main"]);
        let running = bench.start();
        let all_hold = |text: &str| files.clone().all(|number| cluster_text_at(&node, &path(number)) == text);
        until(|| "all are synced".to_owned(), || all_hold(TWO) && running.handle.status().is_ready).await;
        running.looked_at().await;
        let asked = || fs::read_to_string(&log).unwrap().lines().map(str::to_owned).collect::<Vec<_>>();
        let before = asked();
        for text in [TWO_TICKED, THREE_TICKED, THREE] {
            bench.write(text);
            cluster_holds(&node, text).await;
            running.synced().await;
        }
        assert_eq!(asked(), before);
        bench.git(&["merge", "-q", "--ff-only", "up"]);
        until(|| "all are pulled".to_owned(), || all_hold(THREE)).await;
        let new = asked().split_off(before.len());
        assert!(new.len() < files.len() / 2, "{new:#?}");
        running.stop().await;
    });
}

/// Git would refuse every question, and no file that somebody had saved could be written again.
#[cfg(target_os = "linux")]
#[test]
fn a_repository_beyond_the_file_system_of_a_checkout_is_not_its_own() {
    let (top, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir_in("/dev/shm").unwrap());
    let [dot_git, plain, mounted] = [".git", "plain", "mounted"].map(|name| top.path().join(name));
    fs::create_dir(&dot_git).unwrap();
    fs::write(dot_git.join("HEAD"), "ref: refs/heads/main\n").unwrap();
    fs::create_dir(&plain).unwrap();
    std::os::unix::fs::symlink(elsewhere.path(), &mounted).unwrap();
    assert!(Place::discover(&plain).is_some());
    assert_eq!(Place::discover(&mounted), None);
}
