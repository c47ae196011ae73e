//! The checkouts on a node's machine: who may bind which folder, and with whose rights their files are synced.
//!
//! What is edited in a folder is done by whoever bound it: with their rights, and under their name. Who that is stands in a file beside the list,
//! `owners.json`, since the release before rights refuses a list with a field that it doesn't know. Of a folder that was bound before nobody knows
//! whose it is: it has the node's rights.
//!
//! What is bound stays bound, whatever the configuration says later of [`crate::checkouts::roots`]. But a folder that somebody without an administrator's
//! certificate bound is bound for where it lies: where its path has come to lead elsewhere, out of the roots, its engine doesn't start.

pub mod cluster;
pub(crate) mod git;
pub(crate) mod recent_changes;
pub mod roots;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle as Runtime;
use tokio::sync::watch;
use zyflow_checkout::{CheckoutStatus, Cluster, Config, StateSeal, Timing, WritePolicy};
use zyflow_crypto::Role;
use zyflow_machine::id::Revision;
use zyflow_machine::signature::of_checkout;
pub use zyflow_stdx::error_chain;
use zyflow_supervisor::answers::Wishes;
use zyflow_supervisor::list::{Binding, List};
use zyflow_supervisor::{CheckoutsError, Home, ask_disk, folder_at};

use crate::auth::Asker;
use crate::checkouts::cluster::NodeCluster;
use crate::checkouts::roots::Roots;

/// How the folder of state is called of a checkout that must stay below the roots, and of any other. It is in the name because the release before
/// the roots, which an upgrade may go back to, refuses a list with a field that it doesn't know.
const STATE_BELOW_ROOTS: &str = "below-roots-";
const STATE_ANYWHERE: &str = "checkout-";

/// The file beside the list that says whose the checkouts are.
const OWNERS: &str = "owners.json";

/// All checkouts of a node.
pub type Checkouts = zyflow_supervisor::Checkouts<NodeHome>;

/// Where a caller may bind folders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Everywhere: an administrator.
    Anywhere,
    /// Below the roots.
    BelowRoots,
}

/// Whose a checkout is, as the file of owners has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Owner {
    name: String,
    /// What their certificate was.
    role: String,
}

/// The owners of checkouts, by the names of their folders of state.
type Owners = BTreeMap<String, Owner>;

/// What every checkout of the node gets.
pub struct Setup {
    /// Where the list and the states lie.
    pub folder: PathBuf,
    /// This node's number.
    pub node_id: u64,
    /// The cluster's history.
    pub lineage: String,
    /// Below which folders everybody may bind.
    pub roots: Roots,
    /// How often everything is looked at, hints or not.
    pub rescan: Duration,
    /// Seals what is remembered of the texts.
    pub seal: Arc<dyn StateSeal>,
    /// Where the engines run: apart from consensus, whose one thread must not wait for files.
    pub runtime: Runtime,
    /// A way to the cluster, one per checkout, with the rights of its owner.
    pub connect: Box<dyn Fn(Option<Asker>) -> NodeCluster + Send + Sync>,
}

/// A node, as its checkouts see it.
pub struct NodeHome {
    setup: Setup,
    list: List,
    owners: Mutex<Owners>,
}

/// Starts the engines of all checkouts in the list.
///
/// # Errors
/// Where the list can't be read.
pub async fn start(setup: Setup) -> Result<Checkouts, CheckoutsError> {
    let (list, runtime) = (List::new(setup.folder.clone()), setup.runtime.clone());
    let owners = Mutex::new(list.read(OWNERS)?);
    Checkouts::start(NodeHome { setup, list: list.clone(), owners }, list, runtime).await
}

/// Binds a folder to a project and starts its engine, or gives a bound one another policy. Gives the path that it is bound under.
///
/// # Errors
/// [`CheckoutsError`]; nothing has changed then.
pub async fn add(
    checkouts: &Checkouts,
    path: &Path,
    project: &str,
    reach: Reach,
    wishes: Wishes,
    owner: Asker,
) -> Result<PathBuf, CheckoutsError> {
    let home = checkouts.home();
    let engine = |reason: String| CheckoutsError::Engine { path: path.into(), reason };
    let roots = (reach == Reach::BelowRoots).then(|| home.setup.roots.clone());
    let found = ask_disk(path, move |asked| {
        let needs_admin = |reason: String| CheckoutsError::NeedsAdmin { path: asked.into(), reason };
        folder_at(asked, |found| match &roots {
            Some(roots) => roots.check(found).map_err(|reason| needs_admin(reason.to_string())),
            None => Ok(()),
        })
    });
    let root = found.await??;
    // Under configured roots, the node's owner has agreed to whatever a project syncs when a folder is bound.
    let needs_consent = home.setup.roots.is_in_home(&root);
    if needs_consent && !wishes.allowed.is_empty() && !(reach == Reach::Anywhere && owner.is_near) {
        let reason = "in the home of the node's user, only an administrator on that machine may allow files that are not Markdown";
        return Err(CheckoutsError::NeedsAdmin { path: root, reason: reason.to_owned() });
    }
    if wishes.only_policy {
        // The caller's rights were checked for the checkout that is bound under `path`, and a link may lead to another.
        if root != path {
            return Err(CheckoutsError::NotBound(path.into()));
        }
        return checkouts.reconfigure(&root, wishes).await.map(|()| root);
    }
    let known = (home.setup.connect)(None).project(project).map_err(|error| engine(error_chain(&error)))?;
    let (id, record) = known.ok_or_else(|| CheckoutsError::NoProject(project.to_owned()))?;
    let kind = match reach {
        Reach::Anywhere => STATE_ANYWHERE,
        Reach::BelowRoots => STATE_BELOW_ROOTS,
    };
    let mut binding = Binding::new(root.clone(), project, wishes.policy, wishes.convention, kind);
    binding.terms.project_id = Some(id);
    binding.terms.allowed = Some(if needs_consent { wishes.allowed } else { record.files });
    let state = binding.state.clone();
    // Before the checkout is bound, so that there is never one without its owner.
    checkouts.add(binding, wishes.take, |others| home.set_owner(state, &owner, others)).await.map(|()| root)
}

/// Lets the checkouts follow renamed projects, until the node stops.
pub(crate) async fn follow_projects(
    checkouts: Arc<Checkouts>,
    mut applied: watch::Receiver<Revision>,
    mut stopped: watch::Receiver<bool>,
) {
    let follow = async {
        applied.mark_changed();
        while applied.changed().await.is_ok() {
            checkouts.follow_projects().await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::select! {
        () = follow => {}
        _ = stopped.wait_for(|stop| *stop) => {}
    }
}

/// Which checkouts still remember what was forgotten by a revision, and why. What was remembered for those that are removed is deleted.
pub(crate) async fn still_remembering(checkouts: &Checkouts, by: Revision) -> BTreeMap<PathBuf, String> {
    let left = |(binding, status): (Binding, CheckoutStatus)| {
        let reason =
            status.stopped.or(status.paused).or(status.remembers).unwrap_or_else(|| "it is being scanned".to_owned());
        (status.forgotten < by).then_some((binding.root, reason))
    };
    let left = checkouts.all().await.into_iter().filter_map(left).collect();
    checkouts.delete_retired().await;
    left
}

impl NodeHome {
    fn set_owner(&self, state: String, owner: &Asker, others: &[Binding]) -> Result<(), CheckoutsError> {
        let mut owners = self.owners.lock();
        owners.retain(|state, _| others.iter().any(|binding| binding.state == *state));
        owners.insert(state, Owner { name: owner.name.clone(), role: owner.certificate.to_string() });
        self.list.write(OWNERS, &*owners)
    }
}

impl Home for NodeHome {
    type Cluster = NodeCluster;

    fn open(&self, binding: &Binding) -> (NodeCluster, Config) {
        let owners = self.owners.lock();
        let owner = owners.get(&binding.state).and_then(Owner::asker);
        let whose = owner.as_ref().map(|owner| owner.name.as_str());
        let config = Config {
            root: binding.root.clone(),
            project: binding.project.clone(),
            lineage: self.setup.lineage.clone(),
            state_dir: self.list.state(binding),
            seal: Arc::clone(&self.setup.seal),
            author: of_checkout(whose, self.setup.node_id, &binding.root.display().to_string()),
            policy: WritePolicy::default(),
            take: None,
            terms: binding.terms.clone(),
            convention: None,
            timing: Timing { rescan: self.setup.rescan, ..Timing::default() },
        };
        ((self.setup.connect)(owner).for_project(binding.terms.project_id), config)
    }

    /// Not where a link has come to stand in the path of a folder that must stay below the roots, and leads out of them.
    async fn may_begin(&self, binding: &Binding) -> Result<(), String> {
        if !binding.state.starts_with(STATE_BELOW_ROOTS) {
            return Ok(());
        }
        let (root, roots) = (binding.root.clone(), self.setup.roots.clone());
        let look = move || {
            let now = std::fs::canonicalize(&root).ok().filter(|now| *now != root);
            now.map_or(Ok(()), |now| roots.check(&now))
        };
        let looked = tokio::task::spawn_blocking(look).await.map_err(|error| error.to_string())?;
        looked.map_err(|error| {
            format!(
                "the folder or a parent was replaced by a link ({error}): put the folder back, or remove the \
                 checkout. `checkouts.roots` in the node's configuration sets where links may lead"
            )
        })
    }
}

impl Owner {
    /// As somebody on this machine who shows the certificate that they had.
    fn asker(&self) -> Option<Asker> {
        let certificate = Role::ALL.into_iter().find(|role| role.as_str() == self.role)?;
        Some(Asker::known(&self.name, certificate))
    }
}
