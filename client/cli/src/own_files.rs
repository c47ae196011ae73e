//! `zyflow dev PATH`: a try with one's own task files. The folder is one checkout, a copy beside it the other; both follow each other until Ctrl-C,
//! and then nothing of the try is left but what was edited.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use tokio::time::{Instant, sleep};
use zyflow_admin::dev::{DevCluster, DevConfig};
use zyflow_api::v1;
use zyflow_api::v1::admin_client::AdminClient;
use zyflow_checkout::write::forget_replaced;
use zyflow_machine::command::Body;
use zyflow_machine::outcome::Outcome;
use zyflow_sdk::{Code, Failure, Session};

use super::dev::{say, signals, watch};
use super::report::{Output, Report};

/// What the project is called.
const PROJECT: &str = "own";

/// How long a call may take.
const WITHIN: Duration = Duration::from_secs(30);

/// How long the first look at the files may take; more than any folder needs that somebody tries.
const FIRST_SYNC: Duration = Duration::from_mins(2);

/// How often it is looked how far that is.
const LOOK: Duration = Duration::from_millis(50);

/// Runs until a signal comes.
pub(super) async fn run(path: &Path, files: &[String], nodes: u64) -> Result<Report, Failure> {
    check_files(files)?;
    let mut signals = signals()?;
    let own = folder(path)?;
    let beside = Beside::make(&own)?;
    let state = tempfile::Builder::new().prefix("zyflow-try-").tempdir();
    let state = state.map_err(|error| {
        Failure::new(Code::File, format!("the temporary folder for the cluster can't be created: {error}"))
    })?;
    say("starting; Ctrl-C stops it")?;
    let config = DevConfig { dir: state.path().join("dev"), nodes: Some(nodes), zyflowd: None };
    let mut cluster = tokio::select! {
        started = DevCluster::start_bare(config) => started?,
        () = signals.any() => return Err(Failure::new(Code::Dev, "stopped before the cluster was up")),
    };
    let tried = tokio::select! {
        tried = follow_each_other(&cluster, files, &own, &beside.path) => tried,
        () = signals.any() => Err(Failure::new(Code::Dev, "stopped before all files were read")),
    };
    let ended = match tried {
        Ok(files) => {
            say(&format!("{files} task files of {} were copied to {}", own.display(), beside.path.display()))?;
            say("edit one of them in one folder, and see the edit in the other")?;
            let profile = cluster.layout().profile();
            say(&format!("in another terminal: export ZYFLOW_PROFILE={}; zyflow task list", profile.display()))?;
            watch(&mut cluster, &mut signals).await
        }
        Err(failure) => Err(failure),
    };
    say("stopping")?;
    cluster.stop().await?;
    for folder in [&own, &beside.path] {
        let forgotten = forget_replaced(folder);
        forgotten
            .map_err(|error| Failure::new(Code::File, format!("{} can't be cleaned up: {error}", folder.display())))?;
    }
    let left = beside.remove(&own)?;
    if left > 0 {
        say(&format!(
            "{} is kept, because {left} of its files differ from those in {}",
            beside.path.display(),
            own.display()
        ))?;
    }
    match ended? {
        None => Ok(Output::Nothing.into()),
        Some(message) => Err(Failure::new(Code::Dev, message)),
    }
}

fn folder(path: &Path) -> Result<PathBuf, Failure> {
    let found = path.canonicalize().ok().filter(|found| found.is_dir());
    found.ok_or_else(|| {
        Failure::new(Code::File, format!("{} isn't a folder: give the one with your task files", path.display()))
    })
}

/// Makes both folders checkouts of one project, and gives the number of their task files.
async fn follow_each_other(cluster: &DevCluster, globs: &[String], own: &Path, beside: &Path) -> Result<u32, Failure> {
    let client = cluster.client();
    let session = Session::new(client.clone(), "zyflow dev", 0);
    let made = session.propose(Body::CreateProject { name: PROJECT.to_owned(), files: globs.to_vec() }, WITHIN).await?;
    if !matches!(made, Outcome::Accepted { .. }) {
        return Err(Failure::new(Code::Dev, format!("the project wasn't made: {made:?}")));
    }
    let mut files = 0;
    for path in [own, beside] {
        let path = path.display().to_string();
        let request = v1::CheckoutAddRequest {
            path: path.clone(),
            project: PROJECT.to_owned(),
            policy: Some(v1::WritePolicy::Always.into()),
            allowed: globs.to_vec(),
            ..Default::default()
        };
        let add = |mut admin: AdminClient<_>| async move { admin.checkout_add(request).await };
        client.admin(0, WITHIN, add).await?;
        files = in_agreement(cluster, globs, &path, files).await?;
    }
    Ok(files)
}

/// Waits until a checkout has at least so many files and all are in agreement.
async fn in_agreement(cluster: &DevCluster, globs: &[String], path: &str, at_least: u32) -> Result<u32, Failure> {
    let end = Instant::now() + FIRST_SYNC;
    loop {
        let list = |mut admin: AdminClient<_>| async move { admin.checkout_list(v1::CheckoutListRequest {}).await };
        let listed = cluster.client().admin(0, WITHIN, list).await?;
        let found = listed.checkouts.into_iter().find(|found| found.path == path).unwrap_or_default();
        let is_done = found.paused.is_none() && found.unsynced == 0;
        if is_done && found.synced == 0 && found.parked == 0 && at_least == 0 {
            let message = format!(
                "{path} has no task files; ZyFlow looked for {}. If yours have other names, say so with --files, for example --files TODO.md",
                globs.join(", ")
            );
            return Err(Failure::new(Code::File, message));
        }
        if is_done && found.synced > 0 && found.synced >= at_least {
            return Ok(found.synced);
        }
        if Instant::now() >= end {
            let message = format!("the files of {path} aren't in sync after {} s", FIRST_SYNC.as_secs());
            return Err(Failure::new(Code::Timeout, message));
        }
        sleep(LOOK).await;
    }
}

/// The copy beside the folder.
struct Beside {
    path: PathBuf,
}

impl Beside {
    fn make(own: &Path) -> Result<Self, Failure> {
        let mut name = own.file_name().unwrap_or_default().to_owned();
        name.push("-second");
        let path = own.with_file_name(name);
        let refused = |error: io::Error| {
            let message = format!(
                "{} can't be created for the copy: {error}; if it exists, move away what is there",
                path.display()
            );
            Failure::new(Code::File, message)
        };
        fs::create_dir(&path).map_err(refused)?;
        Ok(Self { path })
    }

    /// Removes what is the same in the folder itself, and gives the number of files that aren't.
    fn remove(&self, own: &Path) -> Result<u32, Failure> {
        let failed = |error: io::Error| {
            Failure::new(Code::File, format!("{} can't be cleaned up: {error}", self.path.display()))
        };
        remove_same(&self.path, own).map_err(failed)
    }
}

/// Whatever goes wrong before the end, a folder with nothing in it doesn't stay.
impl Drop for Beside {
    fn drop(&mut self) {
        drop(fs::remove_dir(&self.path));
    }
}

/// Each file has its own line ends, and may begin with a mark of its encoding: the text counts.
fn is_same(one: &[u8], other: &[u8]) -> bool {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_start_matches('\u{feff}').replace("\r\n", "\n");
    one == other || text(one) == text(other)
}

fn remove_same(copy: &Path, own: &Path) -> io::Result<u32> {
    let mut left = 0;
    for entry in fs::read_dir(copy)? {
        let entry = entry?;
        let (path, same) = (entry.path(), own.join(entry.file_name()));
        if entry.file_type()?.is_dir() {
            left += remove_same(&path, &same)?;
        } else if fs::read(&path).ok().is_some_and(|text| fs::read(&same).is_ok_and(|same| is_same(&text, &same))) {
            fs::remove_file(&path)?;
        } else {
            left += 1;
        }
    }
    if left == 0 {
        fs::remove_dir(copy)?;
    }
    Ok(left)
}

/// Refuses absolute patterns, and warns of others that can match no file.
pub(super) fn check_files(globs: &[String]) -> Result<(), Failure> {
    for warning in zyflow_ops::project::check_files(globs)? {
        drop(writeln!(io::stderr(), "{warning}"));
    }
    Ok(())
}
