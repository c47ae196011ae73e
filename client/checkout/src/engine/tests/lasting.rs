//! Checkouts that never get stuck and never go on for ever: folders that are missing, replaced or mounted twice, programs that undo each other.

use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use super::*;
use crate::testing::deliver;

/// A checkout that begins anew whatever ends it.
struct Lasting {
    handle: Handle,
    stop: CancellationToken,
    task: JoinHandle<()>,
}

impl Lasting {
    fn start(bench: &Bench) -> Self {
        let (checkout, handle) = bench.checkout(bench.root());
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let task = tokio::spawn(async move { checkout.keep_running(stopped, async || Ok(())).await });
        Self { handle, stop, task }
    }

    async fn synced(&self) {
        let is_synced = || {
            let status = self.handle.status();
            status.stopped.is_none()
                && status.files.iter().any(|file| file.path == PATH && file.state == FileState::Synced)
        };
        until(|| format!("the file is synced: {:#?}", self.handle.status()), is_synced).await;
    }

    async fn paused(&self, part: &str) {
        let is_paused = || self.handle.status().paused.is_some_and(|reason| reason.contains(part));
        until(|| format!("paused for {part:?}: {:?}", self.handle.status()), is_paused).await;
    }

    async fn stop(self) {
        self.stop.cancel();
        self.task.await.unwrap();
    }
}

#[test]
fn a_folder_that_is_missing_at_the_start_is_synced_once_it_is_there() {
    run(async {
        let node = one();
        create(&node, PATH, TWO);
        let bench = Bench::new(&node);
        fs::remove_dir(bench.root()).unwrap();
        let lasting = Lasting::start(&bench);
        let is_told = || lasting.handle.status().stopped.is_some_and(|reason| reason.contains("No such file"));
        until(|| format!("the reason is told: {:?}", lasting.handle.status()), is_told).await;
        let number = lasting.handle.rescan();
        let pending = lasting.handle.looked(number, Duration::from_millis(50)).await;
        assert!(pending.is_err_and(|reason| reason.contains("No such file")), "nothing was looked at");
        fs::create_dir(bench.root()).unwrap();
        lasting.handle.looked(number, DEADLINE).await.unwrap();
        bench.holds(TWO).await;
        lasting.stop().await;
    });
}

/// On a busy machine the status is older than what was asked since.
#[test]
fn a_pause_that_may_be_over_is_no_reason() {
    run(async {
        let node = one();
        let bench = Bench::new(&node);
        let (checkout, handle) = bench.checkout(bench.root());
        let number = handle.resume();
        for (asked, reason) in [(number - 1, "it is still being scanned"), (number, "a merge is under way")] {
            checkout.status.send_modify(|status| {
                (status.asked, status.paused) = (asked, Some("a merge is under way".to_owned()));
            });
            assert_eq!(handle.looked(number, Duration::ZERO).await, Err(reason.to_owned()));
        }
    });
}

/// A clone holds what was committed last: that is older than what the cluster has, and lacks what nobody has committed yet.
#[test]
fn a_new_clone_in_the_place_of_the_checkout_takes_nothing_back() {
    for is_running in [true, false] {
        run(async {
            let node = one();
            let (bench, running) = committed(&node, WritePolicy::Always).await;
            running.stop().await;
            let other = "openspec/changes/add-y/tasks.md";
            bench.write_at(other, TWO);
            let lasting = Lasting::start(&bench);
            until(|| "the new file is synced".to_owned(), || cluster_text_at(&node, other) == TWO).await;
            set(&node, THREE_TICKED);
            bench.holds(THREE_TICKED).await;
            lasting.synced().await;
            let still = if is_running {
                Some(lasting)
            } else {
                lasting.stop().await;
                None
            };
            let old = bench.dir.path().join("old");
            fs::rename(bench.root(), &old).unwrap();
            git_in(bench.dir.path(), &["clone", "-q", old.to_str().unwrap(), "work"]).unwrap();
            assert_eq!(bench.read(), TWO, "as it was committed");
            let lasting = still.unwrap_or_else(|| Lasting::start(&bench));
            bench.holds(THREE_TICKED).await;
            until(|| "the file that wasn't committed is there".to_owned(), || bench.read_at(other) == TWO).await;
            assert_eq!((cluster_text(&node), cluster_text_at(&node, other)), (THREE_TICKED.to_owned(), TWO.to_owned()));
            assert!(node.ledger().conflicts().is_empty());
            bench.write(TWO);
            cluster_holds(&node, TWO).await;
            lasting.stop().await;
        });
    }
}

/// A running checkout that holds [`TWO`], and where its folder is now.
async fn moved_away(node: &Arc<Node>) -> (Bench, Lasting, PathBuf) {
    let bench = Bench::new(node);
    bench.write(TWO);
    let lasting = Lasting::start(&bench);
    lasting.synced().await;
    let away = bench.dir.path().join("away");
    fs::rename(bench.root(), &away).unwrap();
    (bench, lasting, away)
}

#[test]
fn a_folder_that_was_moved_away_and_back_goes_on() {
    run(async {
        let node = one();
        let (bench, lasting, away) = moved_away(&node).await;
        lasting.paused("is gone").await;
        set(&node, THREE);
        fs::rename(&away, bench.root()).unwrap();
        bench.holds(THREE).await;
        bench.write(THREE_TICKED);
        cluster_holds(&node, THREE_TICKED).await;
        lasting.stop().await;
    });
}

/// As where a disk isn't mounted: its mount point is an empty folder.
#[test]
fn an_empty_folder_in_place_of_the_checkout_is_not_a_mass_deletion() {
    run(async {
        let node = one();
        let (bench, lasting, away) = moved_away(&node).await;
        fs::create_dir(bench.root()).unwrap();
        lasting.paused("empty folder").await;
        set(&node, THREE);
        lasting.stop().await;
        assert_eq!(fs::read_dir(bench.root()).unwrap().count(), 0, "nothing is written there");
        assert_eq!(cluster_text(&node), THREE);
        let lasting = Lasting::start(&bench);
        lasting.paused("empty folder").await;
        fs::remove_dir(bench.root()).unwrap();
        fs::write(away.join(PATH), TWO_TICKED).unwrap();
        fs::rename(&away, bench.root()).unwrap();
        cluster_holds(&node, THREE_TICKED).await;
        bench.holds(THREE_TICKED).await;
        lasting.stop().await;
    });
}

#[test]
fn a_panic_in_a_checkout_is_told_and_it_begins_anew() {
    run(async {
        let node = one();
        let mut bench = Bench::new(&node);
        bench.write(TWO);
        let panics = Arc::new(AtomicUsize::new(0));
        let seen = panics.clone();
        bench.seams.before_swap = Some(Arc::new(move |_| {
            assert!(seen.fetch_add(1, Ordering::Relaxed) > 0, "the first write fails in a way that nobody thought of");
        }));
        let lasting = Lasting::start(&bench);
        lasting.synced().await;
        set(&node, THREE);
        bench.holds(THREE).await;
        assert_eq!(panics.load(Ordering::Relaxed), 2);
        lasting.stop().await;
    });
}

/// Watches a file like an editor's format on save: whatever comes, `from` becomes `to`.
fn formatter(
    file: PathBuf,
    from: &'static str,
    to: &'static str,
    is_over: Arc<AtomicBool>,
) -> std::thread::JoinHandle<()> {
    std::thread::spawn(move || {
        while !is_over.load(Ordering::Relaxed) {
            let text = fs::read_to_string(&file).unwrap_or_default();
            if text.contains(from) {
                fs::write(&file, text.replace(from, to)).unwrap();
            }
            std::thread::yield_now();
        }
    })
}

#[test]
fn formatters_that_undo_each_other_are_noticed() {
    run(async {
        let nodes = cluster(2);
        make_project(&nodes[0]);
        deliver(&nodes);
        let benches = [Bench::new(&nodes[0]), Bench::new(&nodes[1])];
        benches[0].write(TWO);
        let running = benches.each_ref().map(Bench::start);
        let all = async |what: &str, holds: &dyn Fn(usize) -> bool| {
            let states = || running.iter().map(|running| running.handle.status().files).collect::<Vec<_>>();
            let held = || {
                deliver(&nodes);
                holds(0) && holds(1)
            };
            until(|| format!("{what}: {:#?}", states()), held).await;
        };
        all("both agree", &|at| running[at].state_of(PATH) == Some(FileState::Synced)).await;
        let is_over = Arc::new(AtomicBool::new(false));
        let formatters = [("- [", "* ["), ("* [", "- [")];
        let formatters: Vec<_> = formatters
            .iter()
            .zip(&benches)
            .map(|((from, to), bench)| formatter(bench.file(), from, to, is_over.clone()))
            .collect();
        let is_parked = |at: usize| matches!(running[at].state_of(PATH), Some(FileState::Parked(reason)) if reason.contains("formatter"));
        all("one is left alone", &|_| is_parked(0) || is_parked(1)).await;
        let accepted = nodes[0].ledger().accepted();
        assert!(accepted < 40, "{accepted} edits");
        is_over.store(true, Ordering::Relaxed);
        for formatter in formatters {
            formatter.join().unwrap();
        }
        benches[0].write(THREE);
        all("they agree again", &|at| {
            benches[at].read() == THREE && running[at].state_of(PATH) == Some(FileState::Synced)
        })
        .await;
        for running in running {
            running.stop().await;
        }
    });
}

/// As with two volumes of a container: the folder of state is on the same disk, but nothing can be renamed from there.
#[test]
fn two_mounts_of_one_disk_send_and_receive() {
    let prefix = ["unshare", "--user", "--map-root-user", "--mount"];
    if !is_inside("engine::tests::lasting::two_mounts_of_one_disk_send_and_receive", &prefix) {
        return;
    }
    run(async {
        let node = one();
        let bench = Bench::new(&node);
        fs::create_dir(bench.state()).unwrap();
        let state = bench.state();
        let mounted = Command::new("mount").arg("--bind").args([&state, &state]).status().unwrap();
        assert!(mounted.success());
        bench.write(TWO);
        let running = bench.start();
        running.synced().await;
        set(&node, THREE);
        bench.holds(THREE).await;
        bench.write(THREE_TICKED);
        cluster_holds(&node, THREE_TICKED).await;
        running.stop().await;
    });
}

/// A service has a strict umask; the files are those of the people whose folder it is.
#[test]
fn a_new_file_may_be_read_by_those_who_may_read_its_folder() {
    let prefix = ["sh", "-c", "umask 077; exec \"$@\"", "sh"];
    if !is_inside("engine::tests::lasting::a_new_file_may_be_read_by_those_who_may_read_its_folder", &prefix) {
        return;
    }
    run(async {
        for (folder, file, below) in
            [(0o755, 0o644, 0o755), (0o775, 0o664, 0o775), (0o700, 0o600, 0o700), (0o1777, 0o644, 0o755)]
        {
            let node = one();
            let bench = Bench::new(&node);
            fs::set_permissions(bench.root(), std::fs::Permissions::from_mode(folder)).unwrap();
            create(&node, PATH, TWO);
            let running = bench.start();
            bench.holds(TWO).await;
            let mode = |path: &Path| fs::metadata(path).unwrap().mode() & 0o7777;
            assert_eq!(mode(&bench.file()), file, "a file in {folder:o}");
            assert_eq!(mode(bench.file().parent().unwrap()), below, "a folder in {folder:o}");
            running.stop().await;
        }
    });
}

#[test]
fn a_hard_link_is_told() {
    scene(async |_, bench, running| {
        let is_told = || running.handle.status().files.iter().any(|file| file.is_linked);
        assert!(!is_told());
        fs::hard_link(bench.file(), bench.dir.path().join("other")).unwrap();
        running.looked_at().await;
        until(|| "it is told".to_owned(), is_told).await;
    });
}

/// Programs write all the time beside the files that are synced, also where any folder may hold some.
#[test]
fn other_files_cost_no_walk() {
    run(async {
        let node = cluster(1).remove(0);
        created(&node.act(Body::CreateProject { name: "p".to_owned(), files: vec!["**/tasks.md".to_owned()] }));
        let mut bench = Bench::new(&node);
        let walks = bench.seams.walks.clone();
        bench.write_at("src/deep/main.rs", "one");
        bench.write_at("tasks.md", TWO);
        bench.timing.rescan = DEADLINE * 10;
        let running = bench.start();
        running.is("tasks.md", FileState::Synced).await;
        running.looked_at().await;
        let before = walks.load(Ordering::Relaxed);
        for number in 0..100 {
            bench.write_at("src/deep/main.rs", format!("{number}"));
        }
        bench.write_at("tasks.md", THREE);
        until(|| "the edit is there".to_owned(), || cluster_text_at(&node, "tasks.md") == THREE).await;
        assert_eq!(walks.load(Ordering::Relaxed), before, "walks");
        // What comes with a folder is found all the same.
        let beside = bench.dir.path().join("beside");
        fs::create_dir_all(beside.join("below")).unwrap();
        fs::write(beside.join("below/tasks.md"), TWO).unwrap();
        fs::rename(&beside, bench.root().join("src/moved")).unwrap();
        until(|| "it is found".to_owned(), || cluster_text_at(&node, "src/moved/below/tasks.md") == TWO).await;
        running.stop().await;
    });
}
