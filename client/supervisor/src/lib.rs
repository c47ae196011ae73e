//! Runs the checkouts of one machine, each with its own `zyflow-checkout` engine.
//!
//! [`list`] stores the bindings, [`answers`] converts their status for the API, and [`Census`] counts them. A node and
//! an agent differ only in their [`Home`]: the connection, the author, and whether an engine may start.
//!
//! Bindings are local and never replicated. The list is written before an engine starts, and after it stops.

pub mod answers;
mod census;
mod disk;
pub mod list;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle as Runtime;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use zyflow_checkout::repo;
use zyflow_checkout::{Checkout, CheckoutStatus, Cluster, Config, Handle, SealError, StateSeal, Take};
use zyflow_crypto::LocalKey;

pub use census::Census;
pub use disk::ask_disk;
use list::{Binding, List};

/// Checkouts on one machine: each costs a thread's share of inotify and a scan a minute.
const CHECKOUTS_MAX: usize = 256;

/// How long an engine may take to stop. One whose disk doesn't answer is left behind, and ends when that does.
const STOP_WITHIN: Duration = Duration::from_secs(5);

/// The ending of a folder of state whose checkout is removed.
const RETIRED: &str = "removed";

/// Where the engines live.
pub trait Home: Send + Sync + 'static {
    /// How the cluster is reached.
    type Cluster: Cluster;

    /// A way to the cluster for a checkout, and what its engine is told. `state_dir` and what the binding says are set by the caller.
    fn open(&self, binding: &Binding) -> (Self::Cluster, Config);

    /// Whether the engine of a checkout may begin now; `Err` says why not. Asked each time before it begins.
    fn may_begin(&self, binding: &Binding) -> impl Future<Output = Result<(), String>> + Send;
}

/// Seals what checkouts remember of texts with a key of this machine.
pub struct LocalSeal(pub Arc<LocalKey>);

impl StateSeal for LocalSeal {
    fn seal(&self, context: &[u8], plaintext: &[u8]) -> Result<Vec<u8>, SealError> {
        self.0.seal(context, plaintext).map_err(|error| SealError(Box::new(error)))
    }

    fn open(&self, context: &[u8], sealed: &[u8]) -> Result<Vec<u8>, SealError> {
        self.0.open(context, sealed).map_err(|error| SealError(Box::new(error)))
    }
}

/// Why a checkout can't be added or isn't there.
#[derive(Debug, thiserror::Error)]
pub enum CheckoutsError {
    /// Not an absolute path of a folder.
    #[error("{path} is not a folder on this machine: {reason}; give the absolute path of a folder that exists")]
    NotAFolder {
        /// What was given.
        path: PathBuf,
        /// Why not.
        reason: String,
    },
    /// Only an administrator may bind it.
    #[error(
        "{path} can't be bound with this certificate: {reason}. Ask an administrator to run `zyflow checkout add`, or add a folder above it to \
         `checkouts.roots` in the node's configuration and restart the node"
    )]
    NeedsAdmin {
        /// What was given.
        path: PathBuf,
        /// Why.
        reason: String,
    },
    /// The folder, one in it or one around it is bound.
    #[error("{path} {} (project `{project}`); remove that checkout first", place_of(.path, .bound))]
    Bound {
        /// What was given.
        path: PathBuf,
        /// What is bound.
        bound: PathBuf,
        /// To which project.
        project: String,
    },
    /// No such project.
    #[error("project `{0}` doesn't exist; see `zyflow project list`, or run `zyflow project create`")]
    NoProject(String),
    /// No such checkout.
    #[error("{0} is not a checkout here; see `zyflow checkout list`")]
    NotBound(PathBuf),
    /// Its disk doesn't answer.
    #[error("the disk or network drive of {0} doesn't answer: try again when it does")]
    Hung(PathBuf),
    /// Too many.
    #[error("this machine has {CHECKOUTS_MAX} checkouts, which is the limit; remove one first")]
    TooMany,
    /// The list can't be read or written.
    #[error("the list of checkouts {path} can't be used: {source}")]
    List {
        /// Which file.
        path: PathBuf,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// The list is damaged.
    #[error("the list of checkouts {path} is damaged: {source}; restore it, or delete it and add the checkouts again")]
    Damaged {
        /// Which file.
        path: PathBuf,
        /// Why.
        #[source]
        source: serde_json::Error,
    },
    /// The engine can't start.
    #[error("the checkout {path} can't be opened: {reason}")]
    Engine {
        /// Which.
        path: PathBuf,
        /// Why.
        reason: String,
    },
}

struct Running<C> {
    cluster: Arc<C>,
    binding: Binding,
    handle: Handle,
    stop: CancellationToken,
    task: JoinHandle<()>,
}

/// All checkouts of a machine.
pub struct Checkouts<H: Home> {
    home: Arc<H>,
    list: List,
    runtime: Runtime,
    running: Mutex<BTreeMap<PathBuf, Running<H::Cluster>>>,
    /// What was counted last.
    census: parking_lot::Mutex<Census>,
}

impl<H: Home> Checkouts<H> {
    /// Starts the engines of all checkouts in the list. `runtime` is where they are looked after: it may wait for files.
    ///
    /// # Errors
    /// Where the list can't be read.
    pub async fn start(home: H, list: List, runtime: Runtime) -> Result<Self, CheckoutsError> {
        let (running, census) = Default::default();
        let checkouts = Self { home: Arc::new(home), list, runtime, running, census };
        for binding in checkouts.list.load()? {
            let root = binding.root.clone();
            let running = checkouts.spawn(binding, None, None);
            checkouts.running.lock().await.insert(root, running);
        }
        Ok(checkouts)
    }

    /// Where the engines live.
    pub fn home(&self) -> &H {
        &self.home
    }

    /// Starts an engine, once the one that it replaces has ended.
    fn spawn(
        &self,
        binding: Binding,
        take: Option<Take>,
        replaced: Option<Running<H::Cluster>>,
    ) -> Running<H::Cluster> {
        let (cluster, config) = self.home.open(&binding);
        let config = Config {
            root: binding.root.clone(),
            project: binding.project.clone(),
            state_dir: self.list.state(&binding),
            policy: binding.policy.into(),
            take,
            convention: binding.convention.clone(),
            ..config
        };
        let cluster = Arc::new(cluster);
        let (checkout, handle) = Checkout::new(config, Arc::clone(&cluster));
        if let Some(replaced) = &replaced {
            replaced.stop.cancel();
            if replaced.handle.is_paused() {
                handle.pause();
            }
        }
        let stop = CancellationToken::new();
        let (stopped, home, bound) = (stop.clone(), Arc::clone(&self.home), binding.clone());
        let task = self.runtime.spawn(async move {
            if let Some(replaced) = replaced {
                // However it has ended, the new one begins with what is on the disk.
                drop(replaced.task.await);
            }
            let may_begin = || {
                let (home, bound) = (Arc::clone(&home), bound.clone());
                async move { home.may_begin(&bound).await }
            };
            checkout.keep_running(stopped, may_begin).await;
        });
        Running { cluster, binding, handle, stop, task }
    }

    /// Binds a folder and starts its engine. `before` runs once nothing is in the way, and before anything is stored of the binding; it is
    /// given all others.
    ///
    /// # Errors
    /// [`CheckoutsError`]; nothing has changed then.
    pub async fn add(
        &self,
        binding: Binding,
        take: Option<Take>,
        before: impl FnOnce(&[Binding]) -> Result<(), CheckoutsError>,
    ) -> Result<(), CheckoutsError> {
        // In the git workflow, a checkout covers all worktrees of its repository.
        let root = ask_disk(&binding.root, repo::Marker::find)
            .await?
            .map_or_else(|| binding.root.clone(), |marker| marker.root);
        let mut running = self.running.lock().await;
        if let Some(other) =
            running.values().find(|other| other.binding.root == root || overlap(&other.binding.root, &binding.root))
        {
            let (bound, project) = (other.binding.root.clone(), other.binding.project.clone());
            return Err(CheckoutsError::Bound { path: binding.root, bound, project });
        }
        if running.len() >= CHECKOUTS_MAX {
            return Err(CheckoutsError::TooMany);
        }
        let mut bindings = self.list.load()?;
        before(&bindings)?;
        bindings.push(binding.clone());
        self.list.save(&bindings)?;
        running.insert(binding.root.clone(), self.spawn(binding, take, None));
        Ok(())
    }

    /// Gives the checkout that is bound as `root` another policy, and more allowed patterns. Its sync state stays.
    ///
    /// # Errors
    /// Where it isn't bound, or the list can't be written.
    pub async fn reconfigure(&self, root: &Path, wishes: answers::Wishes) -> Result<(), CheckoutsError> {
        let edit = |binding: &mut Binding| {
            binding.policy = wishes.policy;
            for glob in wishes.allowed {
                let allowed = binding.terms.allowed.get_or_insert_default();
                allowed.extend((!allowed.contains(&glob)).then_some(glob));
            }
        };
        self.update(root, true, edit).await
    }

    /// Gives bindings the new names of their projects, and older bindings their projects' ids.
    pub async fn follow_projects(&self) {
        let outdated = |Running { binding, cluster, handle, .. }: &Running<H::Cluster>| {
            let (id, project) = cluster.project(&binding.project).ok()??;
            let is_renamed = project.name != binding.project;
            // A checkout that doesn't run may be connected to another cluster.
            let is_running = || {
                Some(handle.status())
                    .is_some_and(|status| status.stopped.is_none() && (status.is_ready || status.is_git))
            };
            ((is_renamed || binding.terms.project_id.is_none()) && is_running())
                .then(|| (binding.root.clone(), id, project.name, is_renamed))
        };
        let outdated: Vec<_> = self.running.lock().await.values().filter_map(outdated).collect();
        for (root, id, name, is_renamed) in outdated {
            let edit = |binding: &mut Binding| {
                binding.terms.project_id = Some(id);
                binding.terms.first_name.get_or_insert(std::mem::replace(&mut binding.project, name));
            };
            if let Err(error) = self.update(&root, is_renamed, edit).await {
                tracing::warn!(%error, "cannot update a checkout's project");
            }
        }
    }

    async fn update(&self, root: &Path, restarts: bool, edit: impl FnOnce(&mut Binding)) -> Result<(), CheckoutsError> {
        let mut running = self.running.lock().await;
        let mut bindings = self.list.load()?;
        let binding = bindings
            .iter_mut()
            .find(|binding| binding.root == root)
            .ok_or_else(|| CheckoutsError::NotBound(root.into()))?;
        edit(binding);
        let binding = binding.clone();
        self.list.save(&bindings)?;
        if let Some(old) = running.remove(root) {
            running.insert(
                root.into(),
                if restarts { self.spawn(binding, None, Some(old)) } else { Running { binding, ..old } },
            );
        }
        Ok(())
    }

    /// Stops a checkout and forgets it. Its files stay as they are.
    ///
    /// # Errors
    /// Where it isn't bound, or the list can't be written.
    pub async fn remove(&self, path: &Path) -> Result<(), CheckoutsError> {
        let root = self.root(path).await?;
        let mut running = self.running.lock().await;
        let bindings = self.list.load()?;
        let kept: Vec<Binding> = bindings.into_iter().filter(|binding| binding.root != root).collect();
        self.list.save(&kept)?;
        if let Some(removed) = running.remove(&root) {
            let state = self.list.state(&removed.binding);
            drop(running);
            let status = removed.handle.status();
            stop(vec![removed]).await;
            if status.is_git && !status.is_hung {
                ask_disk(&root, repo::forget).await?;
            }
            // The base texts are of no use without the binding. Displaced texts of the last seconds are in there too, and
            // they are why it is renamed and not deleted.
            let retired = state.with_extension(RETIRED);
            if let Err(error) = std::fs::rename(&state, &retired) {
                tracing::warn!(state = %state.display(), %error, "the state of a removed checkout can't be moved away");
            }
        }
        Ok(())
    }

    /// The path that a checkout was bound under: `path`, also where a link to another folder has taken its place; else where it leads.
    ///
    /// # Errors
    /// Where it isn't bound.
    pub async fn root(&self, path: &Path) -> Result<PathBuf, CheckoutsError> {
        if self.running.lock().await.contains_key(path) {
            return Ok(path.to_owned());
        }
        let root = ask_disk(path, Path::canonicalize).await?.ok();
        let running = self.running.lock().await;
        root.filter(|root| running.contains_key(root)).ok_or_else(|| CheckoutsError::NotBound(path.into()))
    }

    /// The handle of one checkout.
    ///
    /// # Errors
    /// Where it isn't bound.
    pub async fn handle(&self, path: &Path) -> Result<Handle, CheckoutsError> {
        let root = self.root(path).await?;
        let running = self.running.lock().await;
        running.get(&root).map(|checkout| checkout.handle.clone()).ok_or_else(|| CheckoutsError::NotBound(path.into()))
    }

    /// All bindings with what is known of them, by path.
    pub async fn all(&self) -> Vec<(Binding, CheckoutStatus)> {
        let status = |running: &Running<_>| (running.binding.clone(), running.handle.status());
        self.running.lock().await.values().map(status).collect()
    }

    /// How the checkouts and their files stand. It never waits: while somebody else has the list, it gives the last count.
    #[must_use]
    pub fn census(&self) -> Census {
        let mut census = self.census.lock();
        if let Ok(running) = self.running.try_lock() {
            *census = Census::default();
            running.values().for_each(|running| census.count(&running.handle.status()));
        }
        *census
    }

    /// Deletes what was remembered for checkouts that are removed.
    pub async fn delete_retired(&self) {
        let folder = self.list.folder().to_owned();
        if let Ok(Err(error)) = self.runtime.spawn_blocking(move || delete_retired(&folder)).await {
            tracing::warn!(%error, "cannot delete the state of removed checkouts");
        }
    }

    /// Stops every engine and waits for them.
    pub async fn shutdown(&self) {
        let running = std::mem::take(&mut *self.running.lock().await);
        stop(running.into_values().collect()).await;
    }
}

fn delete_retired(folder: &Path) -> std::io::Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == RETIRED) {
            std::fs::remove_dir_all(path)?;
        }
    }
    Ok(())
}

async fn stop<C>(all: Vec<Running<C>>) {
    for running in &all {
        running.stop.cancel();
    }
    let end = Instant::now() + STOP_WITHIN;
    for Running { binding, task, handle, .. } in all {
        let checkout = binding.root.display();
        match timeout_at(end, task).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::error!(%checkout, %error, "a checkout's task failed"),
            Err(_elapsed) => {
                // It begins no further write then.
                handle.pause();
                tracing::warn!(%checkout, "a checkout is blocked on its disk, and will stop when it responds");
            }
        }
    }
}

/// The folder that a path leads to; `check` is asked first whether it may be, so that of others not even that they exist is told.
///
/// # Errors
/// It is none.
pub fn folder_at(
    path: &Path,
    check: impl FnOnce(&Path) -> Result<(), CheckoutsError>,
) -> Result<PathBuf, CheckoutsError> {
    let not_a_folder = |reason: String| CheckoutsError::NotAFolder { path: path.into(), reason };
    if !path.is_absolute() {
        return Err(not_a_folder("the path is relative".to_owned()));
    }
    let found = std::fs::canonicalize(path);
    // What is bound is what was checked, also where a link changes meanwhile.
    check(found.as_deref().unwrap_or(path))?;
    let root = found.map_err(|error| not_a_folder(error.to_string()))?;
    if root.is_dir() { Ok(root) } else { Err(not_a_folder("it is a file".to_owned())) }
}

/// Where a folder is that is bound already, as seen from one that is to be.
fn place_of(path: &Path, bound: &Path) -> String {
    if path == bound {
        "is already a checkout".to_owned()
    } else if bound.starts_with(path) {
        format!("contains {}, which is already a checkout", bound.display())
    } else {
        format!("is inside {}, which is already a checkout", bound.display())
    }
}

fn overlap(one: &Path, other: &Path) -> bool {
    one.starts_with(other) || other.starts_with(one)
}
