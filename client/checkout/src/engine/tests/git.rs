//! Real `git` in a checkout: what it puts into the work tree, what it is in the middle of, and what our writes mean to it.

use super::*;

const BIG: &str = "## Plan\n\n- [ ] 1.1 write the big log\n- [ ] 1.2 read it back\n";
const SMALL: &str = "## Plan\n\n- [ ] 1.1 write the small log\n- [ ] 1.2 read it back\n";
const SMALL_THREE: &str = "## Plan\n\n- [ ] 1.1 write the small log\n- [ ] 1.2 read it back\n- [ ] 1.3 cut the power\n";

#[test]
fn each_file_of_an_operation_pauses() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Always).await;
        for (number, (file, reason)) in [
            ("MERGE_HEAD", "a merge"),
            ("CHERRY_PICK_HEAD", "a cherry-pick"),
            ("REVERT_HEAD", "a revert"),
            ("rebase-merge", "a rebase"),
            ("rebase-apply", "a rebase"),
            ("index.lock", "a git command"),
            ("HEAD.lock", "a git command"),
            ("BISECT_LOG", "a bisect"),
        ]
        .into_iter()
        .enumerate()
        {
            let other = format!("openspec/changes/c{number}/tasks.md");
            let marker = bench.root().join(".git").join(file);
            fs::write(&marker, "").unwrap();
            running.paused(reason).await;
            let before = cluster_text(&node);
            set(&node, if before == TWO { THREE } else { TWO });
            bench.write_at(&other, TWO);
            running.has_turned(reason).await;
            assert_eq!((bench.read(), cluster_text_at(&node, &other)), (before, String::new()));
            fs::remove_file(&marker).unwrap();
            bench.holds(&cluster_text(&node)).await;
            until(|| "the other file is synced".to_owned(), || cluster_text_at(&node, &other) == TWO).await;
        }
        running.stop().await;
    });
}

/// Git can't say so itself until somebody runs it, and no file is synced until then.
#[test]
fn a_lock_that_a_power_cut_left_behind_is_told() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Always).await;
        let lock = bench.root().join(".git/index.lock");
        fs::write(&lock, "").unwrap();
        running.paused("a git command is running").await;
        let yesterday = std::time::SystemTime::now() - Duration::from_hours(24);
        fs::File::options().write(true).open(&lock).unwrap().set_modified(yesterday).unwrap();
        running.paused("remove .git/index.lock").await;
        running.stop().await;
    });
}

#[test]
fn an_emptied_head_is_no_other_branch() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Always).await;
        let head = bench.root().join(".git/HEAD");
        let before = fs::read_to_string(&head).unwrap();
        fs::write(&head, "").unwrap();
        running.paused("cannot determine whether the bound branch main is checked out").await;
        fs::write(&head, before).unwrap();
        set(&node, THREE);
        bench.holds(THREE).await;
        running.stop().await;
    });
}

#[test]
fn another_branch_and_back_is_no_edit() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Always).await;
        bench.git(&["switch", "-qc", "other"]);
        running.paused("on branch other").await;
        bench.write(SMALL_THREE);
        bench.commit("on the other branch");
        set(&node, TWO_TICKED);
        running.has_turned("on branch other").await;
        assert_eq!((bench.read().as_str(), cluster_text(&node).as_str()), (SMALL_THREE, TWO_TICKED));
        bench.git(&["switch", "-q", "main"]);
        bench.holds(TWO_TICKED).await;
        running.synced().await;
        assert_eq!(cluster_text(&node), TWO_TICKED);
        // There and back so fast that nothing of it is seen but its traces.
        bench.git(&["checkout", "-q", "--", PATH]);
        for _ in 0..5 {
            // By force, as we may write in between.
            bench.git(&["switch", "-qf", "other"]);
            bench.git(&["switch", "-qf", "main"]);
        }
        bench.holds(TWO_TICKED).await;
        running.synced().await;
        assert_eq!(cluster_text(&node), TWO_TICKED);
        running.stop().await;
    });
}

/// HEAD has [`TWO`], and a colleague has added a task since.
async fn committed_and_added(node: &Arc<Node>) -> (Bench, Running) {
    let (bench, running) = committed(node, WritePolicy::Always).await;
    set(node, THREE);
    bench.holds(THREE).await;
    running.synced().await;
    (bench, running)
}

#[test]
fn an_older_text_that_git_puts_back_undoes_nothing() {
    run(async {
        for command in [&["checkout", "-q", "--", PATH][..], &["reset", "-q", "--hard"], &["stash", "-q"]] {
            let node = one();
            let (bench, running) = committed_and_added(&node).await;
            let proposals = node.proposals();
            bench.git(command);
            bench.holds(THREE).await;
            running.synced().await;
            assert_eq!((cluster_text(&node).as_str(), node.proposals()), (THREE, proposals), "{command:?}");
            running.stop().await;
        }
    });
}

/// An agent asks a node for past texts. One that it can't get now isn't one that the cluster never had.
#[test]
fn an_older_text_that_git_puts_back_waits_while_the_past_cannot_be_read() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Always).await;
        let mut text = TWO_TICKED.to_owned();
        for number in 0..=crate::reconcile::STORED_VERSIONS_MAX {
            text.push_str(&format!("- [ ] 3.{number} line {number}\n"));
            set(&node, &text);
            bench.holds(&text).await;
        }
        // After a restart the checkout doesn't remember the text of HEAD.
        running.looked_at().await;
        running.stop().await;
        let running = bench.start();
        running.synced().await;
        let (proposals, reads) = (node.proposals(), node.past_reads());
        node.lose_past(true);
        bench.git(&["checkout", "-q", "--", PATH]);
        until(|| "a past text is asked for".to_owned(), || node.past_reads() > reads).await;
        running.looked_at().await;
        assert_eq!((cluster_text(&node), node.proposals()), (text.clone(), proposals));
        running.says(PATH, "no connection").await;
        node.lose_past(false);
        bench.holds(&text).await;
        running.synced().await;
        assert_eq!((cluster_text(&node), node.proposals()), (text, proposals));
        running.stop().await;
    });
}

/// What coding agents do: one command changes the file, and the next one is git's. Whoever wrote the line that goes, its deletion is an edit. The
/// checkout is paused meanwhile, so that it sees all of it at once.
#[test]
fn a_deletion_right_before_git_runs_is_an_edit() {
    run(async {
        for commands in [
            &["status"][..],
            &["commit", "-qam", "other"],
            &["add", "."],
            &["stash", "push", "-q", "other.md"],
            &["checkout", "-q", "--", "other.md"],
        ] {
            for is_mine in [true, false] {
                let node = one();
                let mut bench = Bench::new(&node);
                bench.policy = WritePolicy::Always;
                bench.write(TWO);
                bench.write_at("other.md", "one\n");
                bench.init();
                let running = bench.start();
                running.synced().await;
                if is_mine {
                    bench.write(THREE);
                    cluster_holds(&node, THREE).await;
                } else {
                    set(&node, THREE);
                    bench.holds(THREE).await;
                }
                running.synced().await;
                bench.write_at("other.md", "two\n");
                running.handle.pause();
                running.paused("by request").await;
                bench.write(TWO);
                bench.git(commands);
                bench.git(&["status"]);
                running.handle.resume();
                let what = || {
                    let status = running.handle.status();
                    format!("it stays deleted after {commands:?}, by its writer: {is_mine}; the status is {status:#?}")
                };
                until(what, || cluster_text(&node) == TWO).await;
                bench.holds(TWO).await;
                running.synced().await;
                running.stop().await;
            }
        }
    });
}

/// The same of what git did itself, whatever runs after it.
#[test]
fn an_older_text_that_git_puts_back_right_before_others_run_undoes_nothing() {
    run(async {
        for command in [&["checkout", "-q", "--", PATH][..], &["reset", "-q", "--hard"], &["stash", "-q"]] {
            for is_saved_before in [true, false] {
                let node = one();
                let (bench, running) = committed_and_added(&node).await;
                let proposals = node.proposals();
                running.handle.pause();
                running.paused("by request").await;
                if is_saved_before {
                    bench.write(THREE_TICKED);
                }
                bench.git(command);
                bench.git(&["status"]);
                // A formatter with nothing to do.
                bench.write(bench.read());
                bench.git(&["status"]);
                running.handle.resume();
                bench.holds(THREE).await;
                running.synced().await;
                assert_eq!((cluster_text(&node).as_str(), node.proposals()), (THREE, proposals), "{command:?}");
                running.stop().await;
            }
        }
    });
}

/// Whoever deletes a line and takes that back by git has it back, and what a colleague has added stays.
#[test]
fn a_deleted_line_comes_back_by_git() {
    run(async {
        let node = one();
        let (bench, running) = committed_and_added(&node).await;
        let change = change_at(&node, PATH).unwrap();
        let id = || {
            let ledger = node.ledger();
            let document = ledger.document(change, ledger.revision()).unwrap();
            document.blocks.iter().find(|known| known.block.title().contains("write the log")).map(|known| known.id)
        };
        let before = id();
        let without = THREE.replace("- [ ] 1.1 write the log\n", "");
        bench.write(&without);
        cluster_holds(&node, &without).await;
        running.synced().await;
        bench.git(&["checkout", "-q", "--", PATH]);
        cluster_holds(&node, THREE).await;
        bench.holds(THREE).await;
        assert_eq!((before.is_some(), id()), (true, before));
        running.stop().await;
    });
}

/// What a stash brings back may be older than the cluster's text by then.
#[test]
fn a_stash_that_comes_back_undoes_nothing() {
    run(async {
        let node = one();
        let (bench, running) = committed_and_added(&node).await;
        running.handle.pause();
        running.paused("by request").await;
        bench.git(&["stash", "-q"]);
        assert_eq!(bench.read(), TWO);
        set(&node, THREE_TICKED);
        bench.git(&["stash", "pop", "-q"]);
        assert_eq!(bench.read(), THREE);
        let proposals = node.proposals();
        running.handle.resume();
        bench.holds(THREE_TICKED).await;
        running.synced().await;
        assert_eq!((cluster_text(&node).as_str(), node.proposals()), (THREE_TICKED, proposals));
        running.stop().await;
    });
}

/// Git refuses to bring a stash back over a file that we have written meanwhile. Many take its text as it is then, with the command that every
/// answer to that refusal names.
#[test]
fn a_stash_whose_text_is_taken_as_it_is_undoes_nothing() {
    run(async {
        let take = &["checkout", "-q", "stash@{0}", "--", "."][..];
        let after: [&[&[&str]]; 3] = [&[], &[&["reset", "-q"]], &[&["reset", "-q"], &["stash", "drop", "-q"]]];
        for after in after {
            for is_seen_at_once in [true, false] {
                let node = one();
                let (bench, running) = committed_and_added(&node).await;
                bench.git(&["stash", "-q"]);
                bench.holds(THREE).await;
                set(&node, THREE_TICKED);
                bench.holds(THREE_TICKED).await;
                running.synced().await;
                let proposals = node.proposals();
                if is_seen_at_once {
                    running.handle.pause();
                    running.paused("by request").await;
                }
                bench.git(take);
                for command in after {
                    bench.git(command);
                }
                running.handle.resume();
                bench.holds(THREE_TICKED).await;
                running.synced().await;
                let found = (cluster_text(&node), node.proposals());
                assert_eq!(found, (THREE_TICKED.to_owned(), proposals), "{after:?}, at once: {is_seen_at_once}");
                running.stop().await;
            }
        }
    });
}

/// An edit that only the stash has is an edit when it comes, and nothing else of its text is.
#[test]
fn an_edit_in_a_stash_whose_text_is_taken_as_it_is_arrives_alone() {
    run(async {
        let node = one();
        let (bench, running) = committed_and_added(&node).await;
        running.handle.pause();
        running.paused("by request").await;
        let mine = "- [ ] 1.4 draw a map of the cables\n";
        bench.write(format!("{THREE}{mine}"));
        bench.git(&["stash", "-q"]);
        running.handle.resume();
        set(&node, THREE_TICKED);
        bench.holds(THREE_TICKED).await;
        running.synced().await;
        bench.git(&["checkout", "-q", "stash@{0}", "--", "."]);
        bench.git(&["reset", "-q"]);
        bench.git(&["stash", "drop", "-q"]);
        let both = format!("{THREE_TICKED}{mine}");
        cluster_holds(&node, &both).await;
        bench.holds(&both).await;
        running.stop().await;
    });
}

/// A file that HEAD doesn't have goes with `git stash -u` and comes back later; meanwhile it must not be deleted everywhere.
#[test]
fn a_file_that_went_with_a_stash_is_not_deleted() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Always).await;
        let other = "openspec/changes/add-y/tasks.md";
        create(&node, other, THREE);
        running.is(other, FileState::Synced).await;
        bench.git(&["stash", "-q", "-u"]);
        running.is(other, FileState::DeletionHeld).await;
        assert!(change_at(&node, other).is_some());
        bench.git(&["stash", "pop", "-q"]);
        running.is(other, FileState::Synced).await;
        assert_eq!(cluster_text_at(&node, other), THREE);
        running.stop().await;
    });
}

#[test]
fn a_revert_by_git_is_nothing_new() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Clean).await;
        bench.write(THREE);
        cluster_holds(&node, THREE).await;
        bench.commit("two");
        running.synced().await;
        let proposals = node.proposals();
        bench.git(&["revert", "--no-edit", "HEAD"]);
        bench.holds(THREE).await;
        running.synced().await;
        assert_eq!((cluster_text(&node).as_str(), node.proposals()), (THREE, proposals));
        until(|| "our text is told to be ours".to_owned(), || running.handle.status().dirtied == [PATH]).await;
        running.stop().await;
    });
}

/// Both sides reworded one line. While the person resolves that, the file is theirs; what they made of it is then an edit of the text
/// that HEAD had before, and what the cluster did meanwhile stays.
#[test]
fn conflicts_are_resolved_in_peace() {
    run(async {
        for (start, marker, reason, finish) in [
            (&["merge", "up"][..], "MERGE_HEAD", "a merge", &["commit", "-qm", "merged"][..]),
            (&["rebase", "up"], "rebase-merge", "a rebase", &["rebase", "--continue"]),
            (&["cherry-pick", "up"], "CHERRY_PICK_HEAD", "a cherry-pick", &["commit", "-qm", "picked"]),
            (&["revert", "--no-edit", "HEAD~1"], "REVERT_HEAD", "a revert", &["commit", "-qm", "reverted"]),
        ] {
            let node = one();
            let mut bench = Bench::new(&node);
            bench.policy = WritePolicy::Always;
            bench.write(TWO);
            bench.init();
            bench.git(&["switch", "-qc", "up"]);
            bench.write(BIG);
            bench.commit("big");
            bench.git(&["switch", "-q", "main"]);
            if marker == "REVERT_HEAD" {
                bench.write(BIG);
                bench.commit("big here too");
            }
            bench.write(SMALL);
            bench.commit("small");
            let running = bench.start();
            running.synced().await;
            let complaint = git_in(&bench.root(), start).unwrap_err();
            assert!(complaint.contains("CONFLICT"), "{complaint}");
            assert!(bench.root().join(".git").join(marker).exists());
            running.paused(reason).await;
            let marked = bench.read();
            assert!(marked.contains("<<<<<<<"), "{marked}");
            set(&node, SMALL_THREE);
            running.has_turned(reason).await;
            assert_eq!(bench.read(), marked);
            let resolved = SMALL.replace("small", "big but small");
            bench.write(&resolved);
            running.has_turned(reason).await;
            assert_eq!((bench.read(), cluster_text(&node)), (resolved, SMALL_THREE.to_owned()));
            bench.git(&["add", "."]);
            bench.git(finish);
            let both = SMALL_THREE.replace("small", "big but small");
            bench.holds(&both).await;
            cluster_holds(&node, &both).await;
            assert_eq!(node.ledger().conflicts(), [], "{start:?}");
            running.stop().await;
        }
    });
}

#[test]
fn a_bisect_walks_through_old_texts_unseen() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Always).await;
        for text in [TWO_TICKED, THREE_TICKED, THREE] {
            bench.write(text);
            cluster_holds(&node, text).await;
            running.synced().await;
            bench.commit("another");
        }
        bench.git(&["bisect", "start", "HEAD", "HEAD~3"]);
        running.paused("a bisect").await;
        let old = bench.read();
        assert_ne!(old, THREE);
        set(&node, THREE_TICKED);
        running.has_turned("a bisect").await;
        assert_eq!((bench.read(), cluster_text(&node)), (old, THREE_TICKED.to_owned()));
        bench.git(&["bisect", "reset"]);
        bench.holds(THREE_TICKED).await;
        running.stop().await;
    });
}

/// `git commit -a` holds the index's lock while the message is being written.
#[test]
fn an_open_commit_message_pauses() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Always).await;
        bench.write(TWO_TICKED);
        cluster_holds(&node, TWO_TICKED).await;
        let go = bench.dir.path().join("go");
        let (go_on, folder) = (go.display(), bench.dir.path().display());
        let editor = format!("while test -d '{folder}' && ! test -e '{go_on}'; do :; done; echo two >");
        let root = bench.root();
        let commit =
            std::thread::spawn(move || git_in(&root, &["-c", &format!("core.editor={editor}"), "commit", "-qa"]));
        running.paused("a git command").await;
        set(&node, THREE_TICKED);
        running.has_turned("a git command").await;
        assert_eq!(bench.read(), TWO_TICKED);
        fs::write(&go, "").unwrap();
        commit.join().unwrap().unwrap();
        bench.holds(THREE_TICKED).await;
        running.stop().await;
    });
}

#[test]
fn a_worktree_has_a_git_folder_of_its_own() {
    run(async {
        let node = one();
        let bench = Bench::new(&node);
        let main = bench.dir.path().join("main");
        fs::create_dir(&main).unwrap();
        git_in(&main, &["init", "-q"]).unwrap();
        git_in(&main, &["commit", "-q", "--allow-empty", "-m", "one"]).unwrap();
        fs::remove_dir(bench.root()).unwrap();
        git_in(&main, &["worktree", "add", "-q", bench.root().to_str().unwrap(), "-b", "side"]).unwrap();
        assert!(bench.root().join(".git").is_file());
        bench.write(TWO);
        let running = bench.start();
        running.synced().await;
        fs::write(main.join(".git/MERGE_HEAD"), "").unwrap();
        running.looked_at().await;
        assert_eq!(running.handle.status().paused, None, "a merge in the main work tree is none of ours");
        let marker = main.join(".git/worktrees").join(bench.root().file_name().unwrap()).join("MERGE_HEAD");
        fs::write(&marker, "").unwrap();
        running.paused("a merge").await;
        fs::remove_file(&marker).unwrap();
        set(&node, THREE);
        bench.holds(THREE).await;
        assert!(!bench.root().join(".zyflow").exists());
        running.stop().await;
    });
}

#[test]
fn the_clean_policy_leaves_uncommitted_work_alone() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Clean).await;
        set(&node, TWO_TICKED);
        bench.holds(TWO_TICKED).await;
        set(&node, THREE_TICKED);
        bench.holds(THREE_TICKED).await;
        running.synced().await;
        let mine = format!("{THREE_TICKED}- [ ] 1.4 mine\n");
        bench.write(&mine);
        cluster_holds(&node, &mine).await;
        set(&node, &format!("{mine}- [ ] 1.5 theirs\n"));
        running.says(PATH, "until you commit").await;
        assert_eq!(bench.read(), mine);
        bench.git(&["commit", "-qam", "two"]);
        bench.holds(&format!("{mine}- [ ] 1.5 theirs\n")).await;
        running.stop().await;
    });
}

/// Git calls it an edit that isn't committed, but nobody has edited anything.
#[test]
fn a_tracked_file_that_a_crash_has_emptied_gets_its_text_back() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Clean).await;
        bench.write(THREE);
        cluster_holds(&node, THREE).await;
        running.synced().await;
        running.stop().await;
        bench.write("");
        let running = bench.start();
        bench.holds(THREE).await;
        running.synced().await;
        assert_eq!(cluster_text(&node), THREE);
        running.stop().await;
    });
}

/// What people do with an empty file that a crash has left: they take it back from git, which has an older text.
#[test]
fn an_emptied_file_that_is_taken_back_from_git_undoes_nothing() {
    run(async {
        for is_running in [true, false] {
            let node = one();
            let (bench, running) = committed_and_added(&node).await;
            set(&node, THREE_TICKED);
            bench.holds(THREE_TICKED).await;
            running.synced().await;
            running.stop().await;
            bench.write("");
            let take = || bench.git(&["checkout", "-q", "--", "."]);
            if !is_running {
                take();
            }
            let running = bench.start();
            if is_running {
                take();
            }
            bench.holds(THREE_TICKED).await;
            running.synced().await;
            assert_eq!(cluster_text(&node), THREE_TICKED, "while it ran: {is_running}");
            running.stop().await;
        }
    });
}

#[test]
fn without_writing_the_tree_stays_clean_and_edits_still_go_out() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Off).await;
        bench.git(&["branch", "other"]);
        set(&node, TWO_TICKED);
        running.says(PATH, "`off`").await;
        assert_eq!(bench.git(&["status", "--porcelain"]), "");
        bench.git(&["switch", "-q", "other"]);
        bench.git(&["switch", "-q", "main"]);
        running.goes_on().await;
        bench.write(THREE);
        cluster_holds(&node, THREE_TICKED).await;
        assert_eq!((bench.read().as_str(), running.handle.status().dirtied.len()), (THREE, 0));
        running.stop().await;
    });
}

/// A file that we changed is one that git won't check another text out over. It is told as ours, and throwing it away loses nothing.
#[test]
fn what_we_made_dirty_is_told_and_may_be_thrown_away() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Clean).await;
        bench.git(&["switch", "-qc", "other"]);
        bench.write(BIG);
        bench.commit("big");
        bench.git(&["switch", "-q", "main"]);
        running.goes_on().await;
        running.synced().await;
        assert_eq!(running.handle.status().dirtied, [""; 0]);
        set(&node, THREE);
        bench.holds(THREE).await;
        let dirtied = |running: &Running, paths: &[&str]| running.handle.status().dirtied == paths;
        until(|| "the file is told to be dirty".to_owned(), || dirtied(&running, &[PATH])).await;
        assert_eq!(bench.git(&["status", "--porcelain"]), format!(" M {PATH}\n"));
        let complaint = git_in(&bench.root(), &["switch", "-q", "other"]).unwrap_err();
        assert!(complaint.contains(PATH), "{complaint}");
        bench.git(&["switch", "-qf", "other"]);
        running.paused("on branch other").await;
        bench.git(&["switch", "-q", "main"]);
        bench.holds(THREE).await;
        running.synced().await;
        assert_eq!(cluster_text(&node), THREE);
        until(|| "it is dirty again".to_owned(), || dirtied(&running, &[PATH])).await;
        bench.commit("theirs");
        until(|| "a commit ends that".to_owned(), || dirtied(&running, &[])).await;
        bench.write(THREE_TICKED);
        cluster_holds(&node, THREE_TICKED).await;
        assert!(dirtied(&running, &[]), "what a person wrote isn't ours");
        running.stop().await;
    });
}

/// A node whose text is [`TWO_TICKED`], and a paused checkout of it into which git pulled [`THREE`], made from [`TWO`].
async fn pulled(is_deaf: bool) -> (Arc<Node>, Bench, Running) {
    let node = one();
    create(&node, PATH, TWO);
    set(&node, TWO_TICKED);
    let mut bench = Bench::new(&node);
    bench.seams.is_deaf |= is_deaf;
    bench.write(THREE);
    bench.init();
    bench.git(&["branch", "up"]);
    bench.write(TWO);
    bench.git(&["commit", "-qa", "--amend", "-m", "one"]);
    bench.git(&["switch", "-q", "up"]);
    bench.git(&["reset", "-q", "--soft", "main"]);
    bench.commit("two");
    bench.git(&["switch", "-q", "main"]);
    bench.write(TWO_TICKED);
    let running = bench.start();
    running.synced().await;
    running.handle.pause();
    running.paused("by request").await;
    bench.git(&["checkout", "-q", "--", PATH]);
    bench.git(&["merge", "-q", "--ff-only", "up"]);
    assert_eq!(bench.read(), THREE);
    (node, bench, running)
}

/// HEAD had a text that this checkout has never shown, and the commit that is pulled was made from that. What the cluster did since
/// isn't undone.
#[test]
fn a_pulled_text_is_read_against_the_one_that_head_had() {
    run(async {
        let (node, bench, running) = pulled(false).await;
        running.handle.resume();
        bench.holds(THREE_TICKED).await;
        cluster_holds(&node, THREE_TICKED).await;
        running.stop().await;
    });
}

/// What git did is not forgotten by a restart before its texts were merged.
#[test]
fn a_pulled_text_is_still_one_after_a_restart() {
    run(async {
        for is_deaf in [false, true] {
            let (node, bench, running) = pulled(is_deaf).await;
            node.set_unavailable(true);
            running.handle.resume();
            running.says(PATH, "no quorum").await;
            running.stop().await;
            node.set_unavailable(false);
            let running = bench.start();
            bench.holds(THREE_TICKED).await;
            cluster_holds(&node, THREE_TICKED).await;
            running.stop().await;
        }
    });
}

/// Git refuses to pull over a file that we have written, so people throw that away first. However many edits the pulled commit doesn't know, none of
/// them is undone by it.
#[test]
fn a_pulled_text_undoes_nothing_that_is_newer_than_its_commit() {
    run(async {
        let node = one();
        // The text that is committed was never the cluster's.
        create(&node, PATH, THREE);
        let committed = format!("{TWO}- [ ] 1.8 write a letter to the author\n");
        let mut bench = Bench::new(&node);
        bench.policy = WritePolicy::Always;
        bench.write(&committed);
        bench.init();
        bench.git(&["switch", "-qc", "up"]);
        let theirs = "- [ ] 1.9 say thanks to the reader\n";
        bench.write(format!("{committed}{theirs}"));
        bench.commit("theirs");
        bench.git(&["switch", "-q", "main"]);
        bench.write(THREE);
        let running = bench.start();
        running.synced().await;
        let mut text = cluster_text(&node);
        for number in 1..=300 {
            text = format!("{text}- [ ] 2.{number} count shelf {number} in the cellar\n");
            set(&node, &text);
        }
        bench.holds(&text).await;
        running.synced().await;
        // What a run has seen of the past it doesn't know in the next one.
        running.stop().await;
        let running = bench.start();
        running.synced().await;
        running.handle.pause();
        running.paused("by request").await;
        bench.git(&["checkout", "-q", "--", PATH]);
        bench.git(&["merge", "-q", "--ff-only", "up"]);
        running.handle.resume();
        let is_there = || cluster_text(&node).contains("thanks to the reader");
        until(|| "the pulled line arrives".to_owned(), is_there).await;
        running.synced().await;
        let now = cluster_text(&node);
        let gone: Vec<&str> = text.lines().filter(|line| !now.contains(line)).collect();
        assert_eq!(gone, [""; 0], "lines are gone");
        running.stop().await;
    });
}

/// A colleague committed the file while a line was cut, and pasted it after that: the cluster has heard of both, and git only of the first. The
/// checkout is paused, and the text that git made lacks the line. With it comes the cluster's text.
async fn merged_with_an_old_cut(is_cut_here: bool) -> (Arc<Node>, Bench, Running, String) {
    let node = one();
    let mut bench = Bench::new(&node);
    bench.policy = WritePolicy::Always;
    let whole = format!("{THREE}- [ ] 1.4 count the lines\n- [ ] 1.5 tell the others\n");
    let cut = whole.replace("- [ ] 1.2 read it back\n", "");
    let ticked = whole.replace("- [ ] 1.5", "- [x] 1.5");
    bench.write(&whole);
    bench.init();
    bench.git(&["branch", "up"]);
    let running = bench.start();
    running.synced().await;
    for text in [&cut, &whole, &ticked] {
        if is_cut_here {
            bench.write(text);
            cluster_holds(&node, text).await;
        } else {
            set(&node, text);
            bench.holds(text).await;
        }
        running.synced().await;
    }
    bench.commit("ticked");
    running.handle.pause();
    running.paused("by request").await;
    bench.git(&["switch", "-q", "up"]);
    bench.write(&cut);
    bench.commit("cut");
    bench.git(&["switch", "-q", "main"]);
    bench.git(&["merge", "-q", "--no-edit", "up"]);
    assert_eq!(bench.read(), cut.replace("- [ ] 1.5", "- [x] 1.5"));
    (node, bench, running, ticked)
}

#[test]
fn a_merge_of_what_the_cluster_has_had_is_nothing_new() {
    run(async {
        let (node, bench, running, expected) = merged_with_an_old_cut(false).await;
        running.handle.resume();
        bench.holds(&expected).await;
        cluster_holds(&node, &expected).await;
        running.stop().await;
    });
}

/// Nobody has looked at what was merged before somebody works on.
#[test]
fn a_save_right_after_a_merge_brings_nothing_but_itself() {
    run(async {
        let (node, bench, running, expected) = merged_with_an_old_cut(true).await;
        let tick = |text: &str| text.replace("- [ ] 1.1", "- [x] 1.1");
        bench.write(tick(&bench.read()));
        running.handle.resume();
        bench.holds(&tick(&expected)).await;
        cluster_holds(&node, &tick(&expected)).await;
        running.stop().await;
    });
}

/// It was looked at, couldn't be written over, and was saved once more: still nobody here has cut anything.
#[test]
fn a_merged_text_that_is_saved_once_more_brings_nothing() {
    run(async {
        let (node, mut bench, running, expected) = merged_with_an_old_cut(true).await;
        running.stop().await;
        bench.policy = WritePolicy::Off;
        let running = bench.start();
        running.says(PATH, "the write policy is `off`").await;
        bench.write(bench.read());
        running.looked_at().await;
        running.says(PATH, "the write policy is `off`").await;
        assert_eq!(cluster_text(&node), expected);
        running.stop().await;
    });
}

/// git has written the work tree and the index, and HEAD comes last: until then nobody knows what the text is.
#[test]
fn half_a_checkout_is_no_edit() {
    run(async {
        for is_pull in [true, false] {
            let node = one();
            let bench = Bench::new(&node);
            bench.write(TWO);
            bench.init();
            bench.git(&["switch", "-qc", "other"]);
            bench.write(THREE);
            bench.commit("three");
            bench.git(&["switch", "-q", "main"]);
            let running = bench.start();
            running.synced().await;
            let (proposals, accepted) = (node.proposals(), node.ledger().accepted());
            bench.git(&["read-tree", "-m", "-u", "HEAD", "other"]);
            running.is(PATH, FileState::Syncing).await;
            running.looked_at().await;
            assert_eq!((bench.read().as_str(), node.proposals()), (THREE, proposals));
            if is_pull {
                bench.git(&["update-ref", "refs/heads/main", "other"]);
                cluster_holds(&node, THREE).await;
                running.synced().await;
                assert_eq!(node.ledger().accepted(), accepted + 1);
            } else {
                bench.git(&["symbolic-ref", "HEAD", "refs/heads/other"]);
                running.paused("on branch other").await;
                assert_eq!((cluster_text(&node).as_str(), node.proposals()), (TWO, proposals));
            }
            running.stop().await;
        }
    });
}

/// `git commit && git revert HEAD`: HEAD has moved, but for the first command, and the second has yet to move it.
#[test]
fn half_a_revert_right_after_a_commit_is_no_edit() {
    run(async {
        let node = one();
        let (bench, running) = committed(&node, WritePolicy::Clean).await;
        bench.write(THREE);
        cluster_holds(&node, THREE).await;
        running.synced().await;
        let proposals = node.proposals();
        running.handle.pause();
        running.paused("by request").await;
        bench.commit("two");
        bench.git(&["read-tree", "-m", "-u", "HEAD", "HEAD~1"]);
        running.handle.resume();
        let is_judged = || running.state_of(PATH) == Some(FileState::Syncing) || node.proposals() != proposals;
        until(|| "the text is looked at".to_owned(), is_judged).await;
        running.looked_at().await;
        assert_eq!(node.proposals(), proposals);
        let revert = bench.git(&["commit-tree", "-p", "HEAD", "-m", "back", "HEAD~1^{tree}"]);
        bench.git(&["update-ref", "-m", "revert: back", "HEAD", revert.trim()]);
        bench.holds(THREE).await;
        running.synced().await;
        assert_eq!((cluster_text(&node).as_str(), node.proposals()), (THREE, proposals));
        running.stop().await;
    });
}

/// While the new text is written down and not yet in its place, git sees a clean tree: a temporary in it would come and go under the
/// feet of `git add .`, which gives up then.
#[test]
fn a_write_under_way_is_not_in_the_way_of_git() {
    run(async {
        let node = one();
        let (mut bench, running) = committed(&node, WritePolicy::Clean).await;
        running.stop().await;
        let (root, seen) = (bench.root(), Arc::new(std::sync::Mutex::new(Vec::new())));
        let notes = seen.clone();
        bench.seams.before_swap = Some(Arc::new(move |_| {
            notes.lock().unwrap().push(git_in(&root, &["status", "--porcelain", "-uall"]).unwrap());
        }));
        let running = bench.start();
        running.synced().await;
        set(&node, THREE);
        bench.holds(THREE).await;
        assert_eq!(*seen.lock().unwrap(), [""]);
        running.stop().await;
    });
}
