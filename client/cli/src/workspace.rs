//! Derives the worker id and the preferred project from the current folder.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::select_ok;
use zyflow_agent::Places;
use zyflow_api::v1;
use zyflow_api::v1::admin_client::AdminClient;
use zyflow_ops::{Caller, Workspace};
use zyflow_sdk::user_dirs;

/// How long to wait for the nodes' lists of checkouts. The project is only a preference.
const NODES_WITHIN: Duration = Duration::from_millis(500);

/// Characters of a machine's or a folder's name in a worker id.
const NAME_CHARS_MAX: usize = 24;

/// `ZYFLOW_WORKER`, or else an id for the git worktree or folder, such as `laptop:web-3fa94c`.
pub(crate) fn worker_id(folder: &Path) -> String {
    if let Some(id) = std::env::var("ZYFLOW_WORKER").ok().filter(|id| !id.is_empty()) {
        return id;
    }
    let (root, machine) = (worktree(folder).unwrap_or(folder), zyflow_platform::machine_name());
    let name = root.file_name().unwrap_or_default().to_string_lossy();
    let hash = blake3::hash(format!("{machine}:{}", root.display()).as_bytes()).to_hex();
    format!("{machine:.NAME_CHARS_MAX$}:{name:.NAME_CHARS_MAX$}-{hash:.6}")
}

/// A worker id that no other running process has, and the lock that keeps it so. A process that is restarted in the
/// same folder gets the same id, unless another one has taken it.
pub(crate) fn exclusive_worker_id(base: &str) -> (String, Option<File>) {
    match lock_slot(base) {
        Some((slot, lock)) => (format!("{base}/mcp-{slot}"), Some(lock)),
        None => (format!("{base}/mcp-{:08x}", fastrand::u32(..)), None),
    }
}

fn lock_slot(base: &str) -> Option<(u32, File)> {
    let folder = user_dirs::state().ok()?.join("zyflow/.workers");
    fs::create_dir_all(&folder).ok()?;
    for slot in 1..=u32::MAX {
        let file = File::create(folder.join(format!("{:.16}-{slot}", blake3::hash(base.as_bytes()).to_hex()))).ok()?;
        match file.try_lock() {
            Ok(()) => return Some((slot, file)),
            Err(TryLockError::WouldBlock) => {}
            Err(TryLockError::Error(_)) => break,
        }
    }
    None
}

/// The caller's workspace, with the project that it is bound to.
pub(crate) async fn with_project(caller: &Caller) -> Option<Workspace> {
    Some(Workspace { project: project(caller).await, ..caller.workspace.clone()? })
}

/// The project of the checkout that contains the current folder, or that contains its main worktree.
async fn project(caller: &Caller) -> Option<String> {
    if let Some(project) = zyflow_ops::git::local_project(caller) {
        return Some(project);
    }
    let folder = caller.workspace.as_ref()?.folder.canonicalize().ok()?;
    let folders = [in_main_worktree(&folder), Some(folder)];
    let is_here = |root: &Path| folders.iter().flatten().any(|folder| folder.starts_with(root));
    let client = &caller.client;
    let bindings = Places::of(Path::new(""), client.cluster()).bindings();
    if let Some(binding) = bindings.into_iter().find(|binding| is_here(&binding.root)) {
        return Some(binding.project);
    }
    let ask = async |node| {
        let list = |mut admin: AdminClient<_>| async move { admin.checkout_list(v1::CheckoutListRequest {}).await };
        let checkouts = client.admin(node, NODES_WITHIN, list).await.map_err(drop)?.checkouts;
        checkouts.into_iter().find(|checkout| is_here(checkout.path.as_ref())).ok_or(())
    };
    let (checkout, _) = select_ok((0..client.endpoints().len()).map(|node| Box::pin(ask(node)))).await.ok()?;
    Some(checkout.project)
}

fn worktree(folder: &Path) -> Option<&Path> {
    folder.ancestors().find(|root| root.join(".git").exists())
}

/// A linked worktree's `.git` file names `MAIN/.git/worktrees/NAME`.
fn in_main_worktree(folder: &Path) -> Option<PathBuf> {
    let root = worktree(folder)?;
    let link = fs::read_to_string(root.join(".git")).ok()?;
    let git_dir = root.join(link.strip_prefix("gitdir:")?.trim()).canonicalize().ok()?;
    Some(git_dir.ancestors().nth(3)?.join(folder.strip_prefix(root).ok()?))
}
