//! The data keys of a running node, and how the cluster changes to a new one.
//!
//! ```text
//!   zyflow key rotate ─▶ one node:  1. every member answers and can change its key
//!                                   2. every member has stored the new key      nothing is sealed under it yet
//!                                   3. it seals, here and on all others         who misses that follows with the first entry under it
//!   then each node:                 a new snapshot, a shorter log; a key that neither needs, and that isn't the key file's, is deleted
//! ```
//! A node that meets something under a key that it lacks waits, and asks the others for it.

mod source;
mod vault;
mod vault_token;

pub use vault_token::{VaultHealth, watch_vault};
pub(crate) use {source::load_now, vault::VaultError};

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Mutex as AsyncMutex, watch};
use tokio::time::sleep;
use tracing::{debug, info, warn};
use zyflow_crypto::{DataKey, KeyId, KeyStore, KeyStoreError, Lineage};
use zyflow_machine::level::Level;
use zyflow_raft::{Consensus, KeyHolder, KeysAsked, KeysHeld, NodeId};
use zyflow_stdx::error_chain;
use zyflow_storage::log::LogHandle;

use crate::config::Config;
use crate::transport::breaker::Breaker;

pub use source::{SourceError, load};

/// How often it is looked whether the key file has changed, whether a key is missing still, and whether an old one can go.
const LOOK: Duration = Duration::from_secs(2);

/// How long a key stays that was fetched because something needed it, though nothing here seems to: a snapshot may be on its way.
const FETCHED_STAY: Duration = Duration::from_hours(1);

/// Since this level no node can go back to a release that knows one key only.
const SINCE: Level = Level(2);

/// Why the data key didn't change. Everything is sealed as before then.
#[derive(Debug, thiserror::Error)]
pub enum RotateError {
    /// The first release could come back, and would read nothing.
    #[error(
        "rotating the data key needs a higher cluster level: see `zyflow cluster upgrade`, and add `--now` to \
         skip the wait"
    )]
    Level,
    /// Each member must have the key before anything is sealed under it.
    #[error(
        "node {node} can't take the new data key: {reason}. Every member must have it before it is used: start the node, or remove it with \
         `zyflow cluster remove {node}`; then run the command again"
    )]
    Member {
        /// Who.
        node: NodeId,
        /// Why not.
        reason: String,
    },
    /// The key was there before: what comes after it must not be taken for older.
    #[error(
        "the cluster has had data key {0} before: choose a file that doesn't exist yet with `--key`, and a new key is created"
    )]
    Former(KeyId),
    /// All have the key, and one of them doesn't use it yet.
    #[error(
        "the cluster has changed to data key {key}, but node {node} still encrypts with the old one: {reason}; run the command again"
    )]
    Behind {
        /// The new key.
        key: KeyId,
        /// Who.
        node: NodeId,
        /// Why.
        reason: String,
    },
    /// This node can't store it.
    #[error(transparent)]
    Own(#[from] KeyStoreError),
}

/// What is said of the keys of one node.
#[derive(Debug)]
pub struct NodeKeys {
    /// Who.
    pub node: NodeId,
    /// What it has, or why it doesn't say.
    pub held: Result<KeysHeld, String>,
}

/// The data keys of this node.
pub struct Keys {
    config: Config,
    store: KeyStore,
    lineage: Lineage,
    consensus: Consensus,
    log: LogHandle,
    files: Handle,
    /// What was found sealed under older keys.
    needs: Mutex<Needs>,
    /// Keys that others gave because something here needed them, and when.
    fetched: Mutex<BTreeMap<KeyId, Instant>>,
    /// Held while the key changes.
    changing: AsyncMutex<()>,
    /// That of the vault, where the key comes from one.
    pub(crate) breaker: Option<Breaker>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Needs {
    /// With the last entry under each.
    log: BTreeMap<KeyId, u64>,
    snapshots: BTreeSet<KeyId>,
    /// The active key then, and how far the log was cut.
    seen_at: Option<(KeyId, u64)>,
}

impl Needs {
    /// Whether nothing is sealed under another key than this.
    fn is_only(&self, active: KeyId) -> bool {
        self.log.keys().chain(&self.snapshots).all(|key| *key == active)
    }

    /// The log up to here has to go for that. `None` = nothing is sealed under another key.
    fn last_under_others(&self, active: KeyId) -> Option<u64> {
        let last = self.log.iter().filter(|(key, _)| **key != active).map(|(_, last)| *last).max();
        last.or_else(|| (!self.is_only(active)).then_some(1))
    }
}

impl Keys {
    /// Of a node that has begun with these.
    #[must_use]
    pub fn new(
        config: &Config,
        store: KeyStore,
        lineage: Lineage,
        consensus: Consensus,
        log: LogHandle,
        files: Handle,
    ) -> Arc<Self> {
        let (needs, fetched, changing) = (Mutex::default(), Mutex::default(), AsyncMutex::default());
        let (config, breaker) = (config.clone(), config.vault.is_some().then(|| Breaker::new("vault")));
        let keys = Arc::new(Self { config, store, lineage, consensus, log, files, needs, fetched, changing, breaker });
        let holder: Arc<dyn KeyHolder> = Arc::<Self>::clone(&keys);
        keys.consensus.answer_for_keys(holder);
        keys
    }

    /// The key that a node gets that joins. It asks for older ones when it needs them.
    #[must_use]
    pub fn active(&self) -> Arc<DataKey> {
        self.store.ring().active()
    }

    /// Why this node doesn't apply the log, if that is for want of a key.
    #[must_use]
    pub fn lacks(&self) -> Option<String> {
        let missing = self.store.ring().missing().borrow().clone();
        let ids: Vec<_> = missing.iter().map(ToString::to_string).collect();
        (!ids.is_empty()).then(|| {
            format!(
                "this node lacks data key {}: it asks the others for it, and reads its key file when that changes",
                ids.join(", ")
            )
        })
    }

    /// Looks after the keys until the node stops. SIGHUP makes it read the key file, or ask the vault, at once.
    pub async fn keep(self: Arc<Self>, mut stopped: watch::Receiver<bool>) {
        let mut hangup = signal(SignalKind::hangup()).ok();
        let (mut missing, mut newer) = (self.store.ring().missing(), self.store.ring().newer());
        let (mut changed, mut sealed_with) = (source::changed(&self.config), self.active().id());
        let mut is_due = false;
        loop {
            let hung_up = async {
                match &mut hangup {
                    Some(hangup) => drop(hangup.recv().await),
                    None => std::future::pending().await,
                }
            };
            let is_told = tokio::select! {
                _ = stopped.wait_for(|stop| *stop) => return,
                () = hung_up => true,
                _ = missing.changed() => false,
                _ = newer.changed() => false,
                () = sleep(LOOK) => false,
            };
            // Once the key has changed, what the key file has may be worth more than before.
            let (now, active) = (source::changed(&self.config), self.active().id());
            is_due |= now != changed || active != sealed_with;
            (changed, sealed_with) = (now, active);
            if is_told || (is_due && self.breaker.as_ref().is_none_or(Breaker::lets_through)) {
                is_due = !self.read_again().await;
            }
            if !missing.borrow_and_update().is_empty() {
                self.fetch().await;
            }
            let newer = *newer.borrow_and_update();
            if let Some(key) = newer.filter(|key| self.is_newer(*key)) {
                let this = Arc::clone(&self);
                self.do_and_tell("cannot encrypt with the cluster's new data key", move || this.store.activate(key))
                    .await;
            }
            self.let_go().await;
        }
    }

    fn is_newer(&self, id: KeyId) -> bool {
        let ring = self.store.ring();
        ring.get(id).is_some_and(|key| key.generation() > ring.active().generation())
    }

    /// Work that waits for the disk.
    async fn do_and_tell(
        &self,
        failed: &'static str,
        work: impl FnOnce() -> Result<(), KeyStoreError> + Send + 'static,
    ) {
        match self.files.spawn_blocking(work).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => warn!(error = %error_chain(&error), "{failed}"),
            Err(error) => warn!(%error, "{failed}"),
        }
    }

    /// Reads the key file, or asks the vault. `false` = the vault failed, and is to be asked again.
    async fn read_again(self: &Arc<Self>) -> bool {
        match (load_now(&self.config).await, &self.breaker) {
            (Ok(ring), breaker) => {
                breaker.iter().for_each(Breaker::close);
                self.take_given(ring).await;
            }
            (Err(error), None) => warn!(error = %error_chain(&error), "the key file has changed and can't be used"),
            (Err(error), Some(breaker)) => {
                breaker.failed(&error_chain(&error));
                return false;
            }
        }
        true
    }

    async fn take_given(self: &Arc<Self>, ring: zyflow_crypto::KeyRing) {
        let (of_file, mut others) = (ring.active(), ring.all());
        others.retain(|key| key.id() != of_file.id());
        let missing = self.store.ring().missing().borrow().clone();
        let this = Arc::clone(self);
        let take = move || {
            // What a person puts there for a node that lacks it is taken; a key of another cluster opens nothing.
            let wanted = others.iter().chain([&of_file]).filter(|key| missing.contains(&key.id()));
            this.store.add(wanted.map(|key| DataKey::clone(key)).collect())?;
            if of_file.id() == this.store.id_of_file() {
                return Ok(());
            }
            this.store.take_file(&of_file)?;
            info!(key = %of_file.id(), "the key file has another data key now");
            Ok(())
        };
        self.do_and_tell("the data key in the key file can't be used", take).await;
    }

    /// Asks the others for keys that this node lacks.
    async fn fetch(self: &Arc<Self>) {
        let wanted: Vec<KeyId> = self.store.ring().missing().borrow().iter().copied().collect();
        warn!(keys = ?wanted, "this node lacks data keys and waits for them");
        for (node, address) in self.consensus.others() {
            let under = Some(self.store.ring().active().id());
            let asked = KeysAsked { wanted: wanted.clone(), under, ..KeysAsked::default() };
            let held = match self.consensus.ask_for_keys(node, &address, asked).await {
                Ok(held) => held,
                Err(reason) => {
                    debug!(node, reason, "cannot request the key from a node");
                    continue;
                }
            };
            // Before an older key is here: it must not be taken for a newer one.
            for (key, generation, ..) in &held.keys {
                self.store.ring().learn(*key, *generation);
            }
            if held.given.is_empty() {
                debug!(node, refused = held.refused, "a node didn't return the key");
                continue;
            }
            let this = Arc::clone(self);
            let take = move || {
                let given = this.store.given(&held.given, &this.lineage)?;
                let now = Instant::now();
                this.fetched().extend(given.iter().map(|key| (key.id(), now)));
                this.store.add(given)
            };
            self.do_and_tell("cannot import another node's keys", take).await;
            if self.store.ring().missing().borrow().is_empty() {
                return info!(node, "another node had the keys");
            }
        }
    }

    fn fetched(&self) -> MutexGuard<'_, BTreeMap<KeyId, Instant>> {
        self.fetched.lock()
    }

    fn needs(&self) -> MutexGuard<'_, Needs> {
        self.needs.lock()
    }

    /// Lets go of keys that nothing needs, and of what needs them.
    async fn let_go(self: &Arc<Self>) {
        let active = self.active().id();
        if self.store.ring().all().len() == 1 {
            return;
        }
        let seen_at = (active, self.consensus.status().purged);
        let this = Arc::clone(self);
        let looked = self.files.spawn_blocking(move || this.look(seen_at)).await;
        let needs = match looked {
            Ok(Ok(needs)) => needs,
            Ok(Err(reason)) => {
                return warn!(reason, "cannot determine whether the old data keys are needed; keeping them");
            }
            Err(error) => return warn!(%error, "cannot determine whether the old data keys are needed; keeping them"),
        };
        self.consensus.renew_log(needs.last_under_others(active), active).await;
    }

    /// What needs which key; deletes those that nothing needs. All of the log is read for it, so only when something can have changed: it was cut,
    /// there is a new key, or one would be deleted.
    fn look(&self, seen_at: (KeyId, u64)) -> Result<Needs, String> {
        let read = |log: Option<BTreeMap<KeyId, u64>>| {
            let log = log.map_or_else(|| self.log.keys().map_err(|error| error_chain(&error)), Ok)?;
            Ok::<_, String>(Needs { log, snapshots: self.consensus.keys_of_snapshots()?, seen_at: Some(seen_at) })
        };
        let known = self.needs().clone();
        let is_done = known.seen_at.is_some_and(|(key, _)| key == seen_at.0) && known.is_only(seen_at.0);
        let is_known = is_done || known.seen_at == Some(seen_at);
        let mut needs = read(is_known.then_some(known.log))?;
        if is_known && self.store.has_surplus(&self.needed(&needs)) {
            needs = read(None)?;
        }
        *self.needs() = needs.clone();
        let gone = self.store.keep(&self.needed(&needs)).map_err(|error| error_chain(&error))?;
        if !gone.is_empty() {
            info!(keys = ?gone, "nothing on this node needs these data keys any more: they are deleted here");
        }
        Ok(needs)
    }

    /// The keys that something needs, or may need in a moment.
    fn needed(&self, needs: &Needs) -> BTreeSet<KeyId> {
        let mut fetched = self.fetched();
        fetched.retain(|_, since| since.elapsed() < FETCHED_STAY);
        needs.log.keys().chain(&needs.snapshots).chain(fetched.keys()).copied().collect()
    }

    /// What this node has.
    fn held(&self) -> KeysHeld {
        let needs = self.needs().clone();
        let (ring, active) = (self.store.ring(), self.active().id());
        let keys = ring.all().into_iter().map(|key| {
            let id = key.id();
            (id, key.generation(), id == active || needs.log.contains_key(&id), needs.snapshots.contains(&id))
        });
        KeysHeld {
            keys: keys.collect(),
            active: Some(active),
            of_file: Some(self.store.id_of_file()),
            ..KeysHeld::default()
        }
    }

    /// The keys of all members, this node first.
    pub async fn status(&self) -> Vec<NodeKeys> {
        let asking = self.consensus.others().into_iter().map(|(node, address)| async move {
            NodeKeys { node, held: self.consensus.ask_for_keys(node, &address, KeysAsked::default()).await }
        });
        let own = NodeKeys { node: self.config.node.id, held: Ok(self.held()) };
        let mut all = vec![own];
        all.extend(join_all(asking).await);
        all
    }

    /// Changes the cluster to a new data key. It may be given twice: what is done already stays.
    ///
    /// # Errors
    /// [`RotateError`].
    pub async fn rotate(self: &Arc<Self>, key: DataKey) -> Result<KeyId, RotateError> {
        let _one_at_a_time = self.changing.lock().await;
        if self.consensus.level() < SINCE {
            return Err(RotateError::Level);
        }
        let mut generations = vec![self.active().generation()];
        let mut members = Vec::new();
        for NodeKeys { node, held } in self.status().await {
            let held = held.map_err(|reason| RotateError::Member { node, reason })?;
            generations.extend(held.keys.iter().map(|(_, generation, ..)| *generation));
            members.extend(held.active.map(|active| (node, active)));
        }
        let (id, active) = (key.id(), self.active());
        if active.id() != id && self.store.is_former(id) {
            return Err(RotateError::Former(id));
        }
        // One that is here already, by an earlier try, stays what it is.
        let known = self.store.ring().get(id).map(|known| known.generation());
        let known = known.filter(|known| active.id() == id || *known > active.generation());
        let generation = known.unwrap_or_else(|| generations.into_iter().max().unwrap_or_default().saturating_add(1));
        self.blocking(move |store| store.add(vec![key.of_generation(generation)])).await?;

        let addresses: Vec<(NodeId, String)> = self.consensus.others();
        for (node, address) in &addresses {
            let refused = |reason| RotateError::Member { node: *node, reason };
            let under = members.iter().find(|(member, _)| member == node).map(|(_, active)| *active);
            let under = under.ok_or_else(|| refused("it has just become a member".to_owned()))?;
            let asked = KeysAsked { given: self.store.give(&[id], under, &self.lineage)?, ..KeysAsked::default() };
            let held = self.consensus.ask_for_keys(*node, address, asked).await.map_err(refused)?;
            if let Some(reason) = held.refused {
                return Err(refused(reason));
            }
        }
        self.blocking(move |store| store.activate(id)).await?;
        info!(key = %id, "the cluster has a new data key");
        let telling = addresses.iter().map(|(node, address)| async move {
            let asked = KeysAsked { activate: Some(id), ..KeysAsked::default() };
            let held = self.consensus.ask_for_keys(*node, address, asked).await;
            let reason = held.map_or_else(Some, |held| held.refused);
            reason.map(|reason| RotateError::Behind { key: id, node: *node, reason })
        });
        join_all(telling).await.into_iter().flatten().next().map_or(Ok(id), Err)
    }

    async fn blocking(
        self: &Arc<Self>,
        work: impl FnOnce(&KeyStore) -> Result<(), KeyStoreError> + Send + 'static,
    ) -> Result<(), RotateError> {
        let this = Arc::clone(self);
        let done = self.files.spawn_blocking(move || work(&this.store)).await;
        let stopped = |error: tokio::task::JoinError| RotateError::Member {
            node: self.config.node.id,
            reason: error.to_string(),
        };
        Ok(done.map_err(stopped)??)
    }
}

impl KeyHolder for Keys {
    fn answer(&self, asked: KeysAsked) -> KeysHeld {
        let done = || {
            if !asked.given.is_empty() {
                self.store.add(self.store.given(&asked.given, &self.lineage)?)?;
            }
            if let Some(key) = asked.activate {
                self.store.activate(key)?;
            }
            let has: Vec<KeyId> = asked.wanted.iter().copied().filter(|id| self.store.ring().has(*id)).collect();
            match asked.under {
                Some(under) if !has.is_empty() => self.store.give(&has, under, &self.lineage),
                _ => Ok(Vec::new()),
            }
        };
        match done() {
            Ok(given) => KeysHeld { given, ..self.held() },
            Err(error) => KeysHeld { refused: Some(error_chain(&error)), ..self.held() },
        }
    }
}
