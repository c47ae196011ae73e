//! The sync agent: the background service that syncs the checkouts of a workstation.
//!
//! ```text
//!   checkouts ── the same engine as on a node (`zyflow-supervisor`, `zyflow-checkout`)
//!      │ reads              │ proposes
//!   mirror of each project  │
//!      ▲ follow             ▼
//!      └──── nodes of the profile, one after the other: outgoing connections only
//! ```
//! The agent uses its owner's certificate and has no data key. It encrypts its local state with its own key. While
//! it is offline, edits stay in their files, and are later merged against the last synced version.
//!
//! `follow` streams each project into a `mirror`, `cluster` exposes that to the checkouts, `breakers` tracks failing
//! nodes, and `local` serves the `zyflow` command on this machine.

mod breakers;
mod cluster;
mod follow;
mod followed;
mod heartbeat;
mod local;
mod mirror;
pub mod service;

pub use follow::Standing;
pub use followed::Followed;
pub use local::connect;

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use breakers::Breakers;
use cluster::AgentCluster;
use follow::Following;
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle as Runtime;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use zyflow_api::v1;
use zyflow_checkout::{Config, StateSeal, Timing, WritePolicy};
use zyflow_crypto::{KeyFileError, LocalKey, LocalKeyError, create_key_file, holder_in, load_key_ring};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::signature::of_agent;
use zyflow_platform::{end_process, machine_name, make_private_folder};
use zyflow_sdk::renewal::{is_due, renew, renew_ended};
use zyflow_sdk::user_dirs::{self, NoHome};
use zyflow_sdk::{Client, ClientError, Code, Failure, Profile};
use zyflow_supervisor::list::{Binding, List};
use zyflow_supervisor::{Checkouts, CheckoutsError, Home, LocalSeal};

/// How often the certificate and the endpoints are checked. Timers stop during sleep, so this is short.
const PROFILE_INTERVAL: Duration = Duration::from_secs(15);

/// How long a renewal may take.
const RENEWAL_DEADLINE: Duration = Duration::from_secs(30);

/// How long an engine waits for its project before it says what it waits for.
const PROJECT_WAIT: Duration = Duration::from_secs(5);

/// The pause before it is looked again whether an agent has ended.
const END_PAUSE: Duration = Duration::from_millis(20);

/// A client, or why there is none.
type Way = Result<Client, Arc<str>>;

/// Why an agent can't run.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// The profile.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The key that seals its state.
    #[error(transparent)]
    Key(#[from] KeyFileError),
    /// The same.
    #[error(
        "the sync agent's state in {state} can't be read with its key {key}: restore the key. If it is lost, \
         move that folder away, start the agent and add your folders again; your files stay as they are"
    )]
    Seal {
        /// The folder.
        state: PathBuf,
        /// The key.
        key: PathBuf,
        /// Why.
        #[source]
        source: LocalKeyError,
    },
    /// The list of checkouts.
    #[error(transparent)]
    Checkouts(#[from] CheckoutsError),
    /// Another one runs.
    #[error("a sync agent is already running for this user and cluster: see `zyflow agent status`")]
    Runs,
    /// A file or the socket.
    #[error("{path}: {source}; check the folder's mode, and that the disk isn't full")]
    File {
        /// Which.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
}

impl From<AgentError> for Failure {
    fn from(error: AgentError) -> Self {
        let code = match &error {
            AgentError::Client(error) => error.code(),
            AgentError::Runs => Code::Exists,
            AgentError::Key(_) | AgentError::Seal { .. } | AgentError::Checkouts(_) | AgentError::File { .. } => {
                Code::File
            }
        };
        Self::new(code, error.to_string())
    }
}

/// Where an agent's files lie.
#[derive(Clone, Debug)]
pub struct Places {
    /// The profile.
    pub profile: PathBuf,
    /// What it remembers.
    pub state: PathBuf,
    /// Where `zyflow` on this machine reaches it.
    pub socket: PathBuf,
    /// Seals what it remembers.
    pub key: PathBuf,
}

impl Places {
    /// Holds the number of the agent's process.
    fn process(&self) -> PathBuf {
        self.state.join("process")
    }

    /// Of the agent for a cluster: its state in the user's folder for that, its key beside the user's own profile, so that two users of one
    /// profile have a key each.
    #[must_use]
    pub fn of(profile: &Path, cluster: &str) -> Self {
        let state = user_dirs::state().unwrap_or_default().join("zyflow").join(cluster);
        Self {
            profile: profile.to_owned(),
            socket: state.join("agent.sock"),
            key: Profile::default_path().with_file_name(format!("agent-{cluster}.key")),
            state,
        }
    }

    /// The agent's checkouts, whether or not it is running; none if its list can't be read.
    #[doc(hidden)]
    #[must_use]
    pub fn bindings(&self) -> Vec<Binding> {
        List::new(self.state.clone()).load().unwrap_or_default()
    }

    /// Like [`Places::of`], but fails if the user has no home folder, instead of returning relative paths.
    #[doc(hidden)]
    pub fn try_of(profile: &Path, cluster: &str) -> Result<Self, NoHome> {
        user_dirs::config()?;
        user_dirs::state()?;
        Ok(Self::of(profile, cluster))
    }
}

/// Asks the agent that runs with these files to end, and waits until it has. Whether there was one.
///
/// # Errors
/// It can't be asked.
pub async fn end(places: &Places) -> Result<bool, AgentError> {
    let path = places.process();
    let failed = |source| AgentError::File { path: path.clone(), source };
    let mut was_there = false;
    while connect(&places.socket).await?.is_some() {
        if !was_there {
            let number = std::fs::read_to_string(&path).map_err(failed)?;
            let process = number.trim().parse().map_err(|_| failed(io::ErrorKind::InvalidData.into()))?;
            end_process(process).map_err(failed)?;
            was_there = true;
        }
        tokio::time::sleep(END_PAUSE).await;
    }
    // The socket closes first. A new agent can start only when the lock is free.
    while was_there
        && File::open(places.state.join("lock"))
            .is_ok_and(|lock| matches!(lock.try_lock(), Err(TryLockError::WouldBlock)))
        && connect(&places.socket).await?.is_none()
    {
        tokio::time::sleep(END_PAUSE).await;
    }
    Ok(was_there)
}

/// Runs the agent until `stop`.
///
/// # Errors
/// See [`AgentError`]. A cluster that doesn't answer is no error.
pub async fn run(places: Places, stop: CancellationToken) -> Result<(), AgentError> {
    let failed = |path: &Path| {
        let path = path.to_owned();
        move |source| AgentError::File { path, source }
    };
    make_private_folder(&places.state).map_err(failed(&places.state))?;
    let lock_path = places.state.join("lock");
    let lock = File::create(&lock_path).map_err(failed(&lock_path))?;
    lock.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => AgentError::Runs,
        TryLockError::Error(source) => failed(&lock_path)(source),
    })?;
    std::fs::write(places.process(), std::process::id().to_string()).map_err(failed(&places.process()))?;
    if !places.key.exists() {
        let folder = places.key.parent().unwrap_or(Path::new("/"));
        make_private_folder(folder).map_err(failed(folder))?;
        create_key_file(&places.key)?;
    }
    let ring = load_key_ring(&places.key, &places.state)?;
    let local = LocalKey::create_or_load(&places.state.join("seal.key"), &ring);
    let local =
        local.map_err(|source| AgentError::Seal { state: places.state.clone(), key: places.key.clone(), source })?;
    let seal = Arc::new(LocalSeal(Arc::new(local)));
    let (way, clients) = watch::channel(way(&places.profile));
    let (runtime, list) = (Runtime::current(), List::new(places.state.clone()));
    let home = AgentHome {
        owner: owner(&places.profile)?,
        clients,
        seal,
        runtime: runtime.clone(),
        list: list.clone(),
        projects: Mutex::default(),
    };
    let checkouts = Arc::new(Checkouts::start(home, list, runtime).await?);
    let served = local::serve(&places.socket, Arc::clone(&checkouts), stop.clone());
    let served = served.map_err(failed(&places.socket))?;
    tokio::select! {
        () = stop.cancelled() => {}
        () = heartbeat::run(&checkouts, &way) => {}
        () = keep_certificate(&places.profile, &way) => {}
    }
    served.await;
    checkouts.shutdown().await;
    Ok(())
}

/// Removes what a stopped agent remembers, and its key.
///
/// # Errors
/// A file can't be removed.
pub fn forget(places: &Places) -> Result<(), AgentError> {
    for (path, removed) in
        [(&places.state, std::fs::remove_dir_all(&places.state)), (&places.key, std::fs::remove_file(&places.key))]
    {
        match removed {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                return Err(AgentError::File { path: path.clone(), source });
            }
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

/// Moves a stopped agent's state to where the agent of a restored cluster looks for it. It can be repeated.
///
/// # Errors
/// If a file can't be moved, or the destination has a state of its own.
pub fn move_state(from: &Places, to: &Places) -> Result<(), AgentError> {
    for (old, new) in [(&from.state, &to.state), (&from.key, &to.key)] {
        if old != new && old.exists() {
            std::fs::rename(old, new).map_err(|source| AgentError::File { path: new.clone(), source })?;
        }
    }
    Ok(())
}

fn way(profile: &Path) -> Way {
    let client = Profile::load(profile).map_err(ClientError::from).and_then(|profile| Client::resting(&profile));
    client.map_err(|error| error.to_string().into())
}

/// Has the certificate renewed in time, and uses the new one.
async fn keep_certificate(path: &Path, way_out: &watch::Sender<Way>) {
    let mut used = certificate(path);
    loop {
        let is_usable = way_out.borrow().is_ok();
        if let Ok(profile) = Profile::load(path) {
            // Where nobody can, `zyflow agent status` has the reason, and it is tried again.
            drop(renew_ended(&profile, RENEWAL_DEADLINE).await);
            let client = way_out.borrow().clone();
            if let Ok(client) = client {
                if is_due(&profile) {
                    drop(renew(&client, &profile, RENEWAL_DEADLINE).await);
                }
                zyflow_sdk::endpoints::refresh(&client, path, RENEWAL_DEADLINE).await;
            }
        }
        let now = certificate(path);
        if now != used || !is_usable {
            used = now;
            drop(way_out.send_replace(way(path)));
        }
        tokio::time::sleep(PROFILE_INTERVAL).await;
    }
}

/// What the profile and its certificate say now.
fn certificate(profile: &Path) -> Option<(Vec<u8>, Profile)> {
    let loaded = Profile::load(profile).ok()?;
    Some((std::fs::read(&loaded.cert).ok()?, loaded))
}

/// An agent, as its checkouts see it.
pub(crate) struct AgentHome {
    /// Who the certificate is for.
    owner: String,
    clients: watch::Receiver<Way>,
    seal: Arc<dyn StateSeal>,
    runtime: Runtime,
    list: List,
    /// Projects that checkouts or others follow.
    projects: Mutex<Vec<Weak<Following>>>,
}

impl AgentHome {
    fn projects(&self) -> MutexGuard<'_, Vec<Weak<Following>>> {
        self.projects.lock()
    }

    /// Follows a project, as long as somebody has what this gives.
    fn follow(&self, project: &str, id: Option<RecordId>) -> Arc<Following> {
        let mut projects = self.projects();
        projects.retain(|following| following.strong_count() > 0);
        if let Some(following) = projects.iter().filter_map(Weak::upgrade).find(|each| each.link.follows(project, id)) {
            return following;
        }
        let following = Arc::new(Following::begin(project, id, self.clients.clone(), &self.runtime));
        projects.push(Arc::downgrade(&following));
        following
    }

    /// Ends the pauses of those that wait to call a node again.
    fn call_again(&self) {
        for following in self.projects().iter().filter_map(Weak::upgrade) {
            following.link.call_again.notify_waiters();
        }
    }

    /// The breaker of each node of the profile. Each project has a connection of its own, and the worst one counts.
    fn breakers(&self) -> Vec<v1::Breaker> {
        let Ok(client) = self.clients.borrow().clone() else { return Vec::new() };
        let all: Vec<_> = self.projects().iter().filter_map(Weak::upgrade).collect();
        let breaker = |address: &str| {
            let state = all.iter().map(|following| following.link.breakers().state(address)).max();
            v1::Breaker { service: address.to_owned(), state: state.unwrap_or_default().name().to_owned() }
        };
        client.endpoints().map(breaker).collect()
    }

    /// Closes all breakers, and ends their pauses.
    fn reset_breakers(&self) {
        for following in self.projects().iter().filter_map(Weak::upgrade) {
            *following.link.breakers() = Breakers::default();
        }
        self.call_again();
    }

    fn following(&self, binding: &Binding) -> Arc<Following> {
        self.follow(&binding.project, binding.terms.project_id)
    }

    /// The history of the cluster that this agent's checkouts were bound in.
    fn lineage(&self) -> Option<String> {
        self.list.read::<Option<String>>("lineage.json").ok().flatten()
    }

    /// Waits until a project is here, and gives the cluster's history.
    ///
    /// # Errors
    /// Why it isn't.
    async fn wait_for(following: &Following) -> Result<String, String> {
        let (mut applied, standing) = (following.link.mirror.applied(), following.link.standing());
        let is_here = applied.wait_for(|applied| *applied > Revision::default());
        if let Ok(Ok(_)) = timeout(PROJECT_WAIT, is_here).await
            && let Some(lineage) = following.link.mirror.lineage()
        {
            return Ok(lineage);
        }
        let standing = standing.borrow().clone();
        Err(match standing {
            Standing::Refused(reason) => reason,
            Standing::Away { reason, .. } => format!("the cluster can't be reached: {reason}"),
            Standing::Connected => "the project is being read".to_owned(),
        })
    }
}

impl Home for AgentHome {
    type Cluster = AgentCluster;

    fn open(&self, binding: &Binding) -> (AgentCluster, Config) {
        let following = self.following(binding);
        let cluster = AgentCluster { following, clients: self.clients.clone(), runtime: self.runtime.clone() };
        let config = Config {
            root: binding.root.clone(),
            project: binding.project.clone(),
            terms: binding.terms.clone(),
            lineage: self.lineage().unwrap_or_default(),
            state_dir: self.list.state(binding),
            seal: Arc::clone(&self.seal),
            author: of_agent(&self.owner, &machine_name(), &binding.root.display().to_string()),
            policy: WritePolicy::default(),
            take: None,
            convention: None,
            timing: Timing::default(),
        };
        (cluster, config)
    }

    /// Not before the project is here: until then edits wait in their files.
    async fn may_begin(&self, binding: &Binding) -> Result<(), String> {
        let following = self.following(binding);
        let lineage = Self::wait_for(&following).await?;
        if self.lineage().is_none_or(|known| known == lineage) {
            following.link.pin();
            return Ok(());
        }
        Err("this folder was synced with a different cluster than the profile's: remove the checkout, and add it again"
            .to_owned())
    }
}

fn owner(profile: &Path) -> Result<String, AgentError> {
    let profile = Profile::load(profile).map_err(ClientError::from)?;
    Ok(holder_in(&profile.cert).map_err(ClientError::from)?.name)
}

#[cfg(test)]
mod tests {
    use zyflow_supervisor::list::Policy;

    use super::*;

    #[tokio::test]
    async fn checkouts_are_counted_while_another_one_is_being_added() {
        let folder = tempfile::tempdir().unwrap();
        let (key, state) = (folder.path().join("key"), folder.path().join("state"));
        make_private_folder(&state).unwrap();
        create_key_file(&key).unwrap();
        let local = LocalKey::create_or_load(&state.join("seal.key"), &load_key_ring(&key, &state).unwrap()).unwrap();
        let (_way, clients) = watch::channel(Err("there is no profile".into()));
        let (runtime, list) = (Runtime::current(), List::new(state));
        let home = AgentHome {
            owner: "ann".to_owned(),
            clients,
            seal: Arc::new(LocalSeal(Arc::new(local))),
            runtime: runtime.clone(),
            list: list.clone(),
            projects: Mutex::default(),
        };
        let checkouts = Checkouts::start(home, list, runtime).await.unwrap();
        for (before, name) in ["one", "two"].into_iter().enumerate() {
            let binding = Binding::new(folder.path().join(name), "demo", Policy::Off, None, "checkout-");
            let meanwhile = |_: &[Binding]| {
                assert_eq!(checkouts.census().checkouts(), before);
                Ok(())
            };
            checkouts.add(binding, None, meanwhile).await.unwrap();
            assert_eq!(checkouts.census().checkouts(), before + 1);
        }
    }
}
