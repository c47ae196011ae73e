//! The data keys of one node: that of its key file, and in its data folder those that came after it.
//!
//! ```text
//!   key file (or credential, or vault)          its owner's, never written by the node
//!        |  opens
//!        v
//!   data folder / keys:   "zyflow-keys 1\n" | for each key that opens it: u32 be length | envelope
//!                                  envelope = "ACTIVE\n" and, for each key, "ID GENERATION KEY\n"; with - for KEY: it sealed once, and never will again
//! ```
//! The file is sealed under the key of the key file and, once more, under the active one: the new key file can be put in the place of the old one
//! while the node runs or while it is stopped. Once it is there, the old key opens nothing of this file any more. The node key goes with the key file
//! too. A node that has lost the file asks the others for its keys.
//!
//! Deliberately not here: when keys change, and who needs which.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hex::FromHex;
use parking_lot::{Mutex, MutexGuard};
use zeroize::{Zeroize, Zeroizing};

use crate::envelope::{self, Lineage, OpenError, SealError};
use crate::key::{DataKey, KeyId, KeyRing, Purpose};
use crate::local::{LocalKey, LocalKeyError};
use crate::private_file::{self, PrivateFileError};
use crate::random::{self, RandomError};

const HEADER: &[u8] = b"zyflow-keys 1\n";

/// Stands in the place of a key that sealed once.
const FORMER: &str = "-";

/// The store is made before its node has a lineage, and is told apart by its purpose.
const NO_LINEAGE: Lineage = Lineage([0; 16]);

/// Why the keys of a node can't be read, or changed.
#[derive(Debug, thiserror::Error)]
pub enum KeyStoreError {
    /// The file itself.
    #[error("the data keys of this node: {0}")]
    File(#[from] PrivateFileError),
    /// Sealed under keys that aren't those of the key file.
    #[error(
        "the data keys in {} open with data key {}, and the key file has key {has}: put the key file with that id in place", path.display(), opens(.needs)
    )]
    OtherKey {
        /// The file.
        path: PathBuf,
        /// Either of these opens it.
        needs: Vec<KeyId>,
        /// What the key file has.
        has: KeyId,
    },
    /// Altered.
    #[error("the data keys in {} can't be read: {problem}; restore the file from a copy of this data folder", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
    },
    /// Keys from another node.
    #[error("data keys from another node can't be opened: {0}")]
    Given(#[from] OpenError),
    /// Sealing them.
    #[error("cannot encrypt the data keys: {0}")]
    Seal(#[from] SealError),
    /// No randomness, no sealing.
    #[error(transparent)]
    Random(#[from] RandomError),
    /// A key that isn't here.
    #[error("this node has no data key {0}")]
    Unknown(KeyId),
    /// Two keys that claim one id.
    #[error("there is another data key with the id {0}: make a new one")]
    Taken(KeyId),
    /// The node key, which is sealed under a data key too.
    #[error(transparent)]
    NodeKey(#[from] LocalKeyError),
}

fn opens(ids: &[KeyId]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(" or ")
}

/// The keys of a running node: on its disk, and in the ring that seals and opens.
#[derive(Debug)]
pub struct KeyStore {
    ring: Arc<KeyRing>,
    path: PathBuf,
    /// The node key. It is sealed under the key of the key file, so that it opens without this store.
    node_key: PathBuf,
    /// Held while the store changes.
    kept: Mutex<Kept>,
}

#[derive(Debug)]
struct Kept {
    /// The key of the key file.
    of_file: Arc<DataKey>,
    /// Keys that the cluster sealed with before. None of them is ever taken for a new one.
    former: BTreeSet<KeyId>,
}

impl KeyStore {
    /// Reads the keys in `path`, with those of the key file; where there are none, the first of the key file seals. `node_key` is the path of the
    /// node's own key.
    ///
    /// # Errors
    /// The file is damaged, or the key file has no key that opens it.
    pub fn open(path: PathBuf, node_key: PathBuf, given: &KeyRing) -> Result<Self, KeyStoreError> {
        let of_file = given.active();
        let is_new = path.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
        let (ring, former) = if is_new {
            (KeyRing::new(DataKey::clone(&of_file)), BTreeSet::new())
        } else {
            let Contents { active, mut keys, former } = load(&path, given)?;
            let active = keys.iter().position(|key| key.id() == active);
            let ring =
                KeyRing::new(keys.swap_remove(active.ok_or_else(|| damaged(&path, &"the active key is missing"))?));
            ring.add(keys);
            (ring, former)
        };
        // What stands below the first key of the key file opens as well.
        ring.add(given.all().iter().map(|key| DataKey::clone(key)));
        // The ring's own has the generation, where it is known.
        let of_file = ring.get(of_file.id()).unwrap_or(of_file);
        if node_key.exists() {
            LocalKey::seal_under(&node_key, &ring, &of_file)?;
        }
        Ok(Self { ring: Arc::new(ring), path, node_key, kept: Mutex::new(Kept { of_file, former }) })
    }

    /// What seals and opens with these keys.
    #[must_use]
    pub fn ring(&self) -> &Arc<KeyRing> {
        &self.ring
    }

    /// The id of the key in the key file, as of its last reading.
    #[must_use]
    pub fn id_of_file(&self) -> KeyId {
        self.turn().of_file.id()
    }

    /// Whether the cluster sealed with this key once, as far as this node has seen it.
    #[must_use]
    pub fn is_former(&self, id: KeyId) -> bool {
        self.turn().former.contains(&id)
    }

    /// Takes over keys, which open from now on. They are on the disk first.
    ///
    /// # Errors
    /// They can't be stored; nothing has changed then. Or one of them has the id of another.
    pub fn add(&self, keys: Vec<DataKey>) -> Result<(), KeyStoreError> {
        let kept = self.turn();
        for key in &keys {
            if self.ring.get(key.id()).is_some_and(|known| known.secret() == key.secret()) {
                self.ring.learn(key.id(), key.generation());
            }
        }
        let mut all = self.ring.all();
        for key in &keys {
            match self.ring.get(key.id()) {
                None => all.push(Arc::new(key.clone())),
                Some(known) if known.secret() == key.secret() => {}
                Some(_) => return Err(KeyStoreError::Taken(key.id())),
            }
        }
        self.store(&all, &self.ring.active(), &kept)?;
        self.ring.add(keys);
        Ok(())
    }

    /// Seals with another key from now on. Stored before it is so.
    ///
    /// # Errors
    /// The key isn't here, or it can't be stored.
    pub fn activate(&self, id: KeyId) -> Result<(), KeyStoreError> {
        let mut kept = self.turn();
        let (key, before) = (self.ring.get(id).ok_or(KeyStoreError::Unknown(id))?, self.ring.active().id());
        let mut next = Kept { of_file: Arc::clone(&kept.of_file), former: kept.former.clone() };
        if before != id {
            next.former.insert(before);
        }
        self.store(&self.ring.all(), &key, &next)?;
        *kept = next;
        self.ring.activate(id);
        Ok(())
    }

    /// Notes that the key file has another key now: what this node keeps is sealed under it from now on. What the cluster seals with changes on all
    /// nodes, and not by a file.
    ///
    /// # Errors
    /// It has the id of another one, or the store can't be written.
    pub fn take_file(&self, key: &DataKey) -> Result<(), KeyStoreError> {
        let mut kept = self.turn();
        let known = self.ring.get(key.id());
        if known.as_ref().is_some_and(|known| known.secret() != key.secret()) {
            return Err(KeyStoreError::Taken(key.id()));
        }
        let of_file = known.unwrap_or_else(|| Arc::new(key.clone()));
        let next = Kept { of_file: Arc::clone(&of_file), former: kept.former.clone() };
        self.ring.add([DataKey::clone(&of_file)]);
        self.store(&self.ring.all(), &self.ring.active(), &next)?;
        LocalKey::seal_under(&self.node_key, &self.ring, &of_file)?;
        *kept = next;
        Ok(())
    }

    /// Lets go of all keys but those that are needed, the active one, newer ones, which are about to be, and that of the key file. Gives those
    /// that are gone.
    ///
    /// # Errors
    /// The store can't be written; all are there still.
    pub fn keep(&self, needed: &BTreeSet<KeyId>) -> Result<Vec<KeyId>, KeyStoreError> {
        let kept = self.turn();
        let (stay, gone) = self.sorted(needed, &kept);
        let gone: Vec<_> = gone.into_iter().map(|key| key.id()).collect();
        if !gone.is_empty() {
            self.store(&stay, &self.ring.active(), &kept)?;
        }
        for id in &gone {
            self.ring.remove(*id);
        }
        Ok(gone)
    }

    /// Whether [`KeyStore::keep`] would delete something.
    #[must_use]
    pub fn has_surplus(&self, needed: &BTreeSet<KeyId>) -> bool {
        !self.sorted(needed, &self.turn()).1.is_empty()
    }

    /// Those that stay, and those that don't.
    fn sorted(&self, needed: &BTreeSet<KeyId>, kept: &Kept) -> (Vec<Arc<DataKey>>, Vec<Arc<DataKey>>) {
        let active = self.ring.active();
        self.ring.all().into_iter().partition(|key| {
            let id = key.id();
            let is_used = id == active.id() || id == kept.of_file.id() || needed.contains(&id);
            is_used || key.generation() > active.generation()
        })
    }

    /// Keys for another node, sealed under one that it has.
    ///
    /// # Errors
    /// This node lacks one of them.
    pub fn give(&self, ids: &[KeyId], under: KeyId, lineage: &Lineage) -> Result<Vec<u8>, KeyStoreError> {
        let key = |id| self.ring.get(id).ok_or(KeyStoreError::Unknown(id));
        let keys = ids.iter().map(|id| key(*id)).collect::<Result<Vec<_>, _>>()?;
        let under = key(under)?;
        sealed(&keys, self.ring.active().id(), &BTreeSet::new(), &under, lineage)
    }

    /// Opens what another node gave. Nothing is taken over yet.
    ///
    /// # Errors
    /// It isn't for this cluster, or was altered.
    pub fn given(&self, sealed: &[u8], lineage: &Lineage) -> Result<Vec<DataKey>, KeyStoreError> {
        let opened = envelope::open(&self.ring, Purpose::Keys, lineage, sealed)?;
        let given = parse(&Zeroizing::new(opened.plaintext)).map_err(|problem| damaged(&self.path, &problem))?;
        Ok(given.keys)
    }

    fn turn(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock()
    }

    fn store(&self, keys: &[Arc<DataKey>], active: &DataKey, kept: &Kept) -> Result<(), KeyStoreError> {
        let mut contents = HEADER.to_vec();
        let twice = (active.id() != kept.of_file.id()).then_some(active);
        for under in [Some(&*kept.of_file), twice].into_iter().flatten() {
            let envelope = sealed(keys, active.id(), &kept.former, under, &NO_LINEAGE)?;
            let length = u32::try_from(envelope.len()).expect("invariant: an envelope is far below 4 GiB");
            contents.extend_from_slice(&length.to_be_bytes());
            contents.extend_from_slice(&envelope);
        }
        Ok(private_file::replace(&self.path, &contents)?)
    }
}

fn sealed(
    keys: &[Arc<DataKey>],
    active: KeyId,
    former: &BTreeSet<KeyId>,
    under: &DataKey,
    lineage: &Lineage,
) -> Result<Vec<u8>, KeyStoreError> {
    // Room for all at once: a text that grows leaves copies behind.
    let mut text = Zeroizing::new(String::with_capacity((keys.len() + former.len() + 1) * 96));
    writeln!(text, "{active}").expect("invariant: a text takes all that is written");
    for key in keys {
        let digits = Zeroizing::new(hex::encode(key.secret()));
        writeln!(text, "{} {} {}", key.id(), key.generation(), *digits)
            .expect("invariant: a text takes all that is written");
    }
    for id in former {
        writeln!(text, "{id} 0 {FORMER}").expect("invariant: a text takes all that is written");
    }
    let ring = KeyRing::new(under.clone());
    Ok(envelope::seal(&ring, Purpose::Keys, lineage, &random::bytes()?, text.as_bytes())?)
}

/// What the store holds.
#[derive(Debug)]
struct Contents {
    active: KeyId,
    keys: Vec<DataKey>,
    former: BTreeSet<KeyId>,
}

fn load(path: &Path, ring: &KeyRing) -> Result<Contents, KeyStoreError> {
    let contents = private_file::read(path)?;
    let mut rest = contents.strip_prefix(HEADER).ok_or_else(|| damaged(path, &"its header is wrong"))?;
    let (has, mut needs) = (ring.active().id(), Vec::new());
    while let Some((length, after)) = rest.split_first_chunk() {
        let length = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
        let (envelope, after) = after.split_at_checked(length).ok_or_else(|| damaged(path, &"it is truncated"))?;
        rest = after;
        match envelope::open(ring, Purpose::Keys, &NO_LINEAGE, envelope) {
            Ok(opened) => return parse(&Zeroizing::new(opened.plaintext)).map_err(|problem| damaged(path, &problem)),
            Err(OpenError::UnknownKey { id }) => needs.push(id),
            Err(error) => return Err(damaged(path, &error)),
        }
    }
    if needs.is_empty() {
        Err(damaged(path, &"it is truncated"))
    } else {
        Err(KeyStoreError::OtherKey { path: path.to_owned(), needs, has })
    }
}

fn damaged(path: &Path, problem: &impl ToString) -> KeyStoreError {
    KeyStoreError::Damaged { path: path.to_owned(), problem: problem.to_string() }
}

fn parse(plain: &[u8]) -> Result<Contents, &'static str> {
    const OTHER: &str = "its contents are malformed";
    let mut lines = str::from_utf8(plain).map_err(|_| OTHER)?.lines();
    let active = lines.next().and_then(|line| line.parse().ok()).ok_or(OTHER)?;
    let mut contents = Contents { active: KeyId(active), keys: Vec::new(), former: BTreeSet::new() };
    for line in lines {
        let mut parts = line.split(' ');
        let mut number = || parts.next().and_then(|number| number.parse::<u32>().ok()).ok_or(OTHER);
        let (id, generation) = (KeyId(number()?), number()?);
        match parts.next().ok_or(OTHER)? {
            FORMER => drop(contents.former.insert(id)),
            digits => {
                let mut bytes = <[u8; 32]>::from_hex(digits).map_err(|_| OTHER)?;
                let secret = Zeroizing::new(bytes);
                bytes.zeroize();
                contents.keys.push(DataKey::new(id, secret).of_generation(generation));
            }
        }
    }
    Ok(contents)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(id: u32) -> DataKey {
        DataKey::new(KeyId(id), Zeroizing::new([u8::try_from(id).unwrap(); 32]))
    }

    struct Place(tempfile::TempDir);

    impl Place {
        fn new() -> Self {
            let place = Self(tempfile::tempdir().unwrap());
            LocalKey::create_or_load(&place.node_key(), &KeyRing::new(key(1))).unwrap();
            place
        }

        fn node_key(&self) -> PathBuf {
            self.0.path().join("node.key")
        }

        fn open(&self, of_file: u32) -> Result<KeyStore, KeyStoreError> {
            KeyStore::open(self.0.path().join("keys"), self.node_key(), &KeyRing::new(key(of_file)))
        }
    }

    fn ids(store: &KeyStore) -> Vec<u32> {
        store.ring().all().iter().map(|key| key.id().0).collect()
    }

    #[test]
    fn a_node_that_never_changed_its_key_has_no_file_of_keys() {
        let place = Place::new();
        let store = place.open(1).unwrap();
        assert_eq!((ids(&store), store.ring().active().id()), (vec![1], KeyId(1)));
        assert!(!place.0.path().join("keys").exists());
        assert!(store.keep(&BTreeSet::new()).unwrap().is_empty());
    }

    #[test]
    fn a_key_changes_in_steps_and_the_old_one_goes_last() {
        let place = Place::new();
        let store = place.open(1).unwrap();
        let old = envelope::seal(store.ring(), Purpose::Entry, &NO_LINEAGE, &[1; 16], b"before").unwrap();
        store.add(vec![key(2).of_generation(1)]).unwrap();
        assert_eq!(place.open(1).unwrap().ring().active().id(), KeyId(1), "it opens, and seals nothing yet");
        store.activate(KeyId(2)).unwrap();
        drop(store);

        // The old key file opens it still, and so does the new one.
        assert_eq!(place.open(1).unwrap().ring().active().generation(), 1);
        let store = place.open(2).unwrap();
        assert_eq!(ids(&store), [1, 2]);
        assert_eq!(envelope::open(store.ring(), Purpose::Entry, &NO_LINEAGE, &old).unwrap().plaintext, b"before");
        assert_eq!(envelope::key_id_of(&private_file::read(&place.node_key()).unwrap()), Some(KeyId(2)));

        assert_eq!(store.keep(&BTreeSet::from([KeyId(1)])).unwrap(), [], "the log needs it");
        assert_eq!(store.keep(&BTreeSet::new()).unwrap(), [KeyId(1)]);
        assert_eq!(ids(&store), [2]);
        let refused = place.open(1).unwrap_err();
        assert!(matches!(refused, KeyStoreError::OtherKey { ref needs, .. } if *needs == [KeyId(2)]), "{refused}");
    }

    #[test]
    fn the_key_of_the_key_file_stays_until_the_file_has_another() {
        let place = Place::new();
        let store = place.open(1).unwrap();
        store.add(vec![key(2).of_generation(1)]).unwrap();
        store.activate(KeyId(2)).unwrap();
        assert_eq!(store.keep(&BTreeSet::new()).unwrap(), []);
        store.take_file(&key(2)).unwrap();
        assert_eq!(store.keep(&BTreeSet::new()).unwrap(), [KeyId(1)]);
        assert!(store.is_former(KeyId(1)) && !store.is_former(KeyId(2)));

        // Any other key does too: it opens what this node keeps, and seals nothing of the cluster's.
        store.take_file(&key(3)).unwrap();
        assert_eq!(store.ring().active().id(), KeyId(2));
        drop(store);
        let store = place.open(3).unwrap();
        assert_eq!((store.ring().active().id(), store.is_former(KeyId(1))), (KeyId(2), true));
    }

    #[test]
    fn a_key_that_is_about_to_seal_is_not_taken_for_an_old_one() {
        let place = Place::new();
        let store = place.open(1).unwrap();
        store.add(vec![key(2).of_generation(1)]).unwrap();
        assert!(!store.has_surplus(&BTreeSet::new()));
        assert_eq!(store.keep(&BTreeSet::new()).unwrap(), []);
        store.activate(KeyId(2)).unwrap();
    }

    #[test]
    fn a_folder_of_before_the_change_opens_with_both_keys_in_the_key_file() {
        let place = Place::new();
        let both = KeyRing::new(key(2)).with_retired(key(1));
        let store = KeyStore::open(place.0.path().join("keys"), place.node_key(), &both).unwrap();
        assert_eq!(store.ring().active().id(), KeyId(2));
        assert_eq!(envelope::key_id_of(&private_file::read(&place.node_key()).unwrap()), Some(KeyId(2)));
    }

    #[test]
    fn keys_go_from_node_to_node_and_open_only_there() {
        let (one, other) = (Place::new(), Place::new());
        let (one, other) = (one.open(1).unwrap(), other.open(1).unwrap());
        one.add(vec![key(2).of_generation(7)]).unwrap();
        let lineage = Lineage([9; 16]);
        let given = one.give(&[KeyId(2)], KeyId(1), &lineage).unwrap();
        assert!(other.given(&given, &NO_LINEAGE).is_err(), "of another cluster");
        let keys = other.given(&given, &lineage).unwrap();
        assert_eq!(keys.iter().map(|key| (key.id(), key.generation())).collect::<Vec<_>>(), [(KeyId(2), 7)]);
        let false_one = DataKey::new(KeyId(1), Zeroizing::new([77; 32]));
        assert!(matches!(other.add(vec![false_one]), Err(KeyStoreError::Taken(KeyId(1)))));
        other.add(keys).unwrap();
        assert_eq!(ids(&other), [1, 2]);
    }

    #[test]
    fn what_is_damaged_is_told_and_not_replaced() {
        let place = Place::new();
        let store = place.open(1).unwrap();
        store.add(vec![key(2)]).unwrap();
        let path = place.0.path().join("keys");
        let whole = private_file::read(&path).unwrap();
        for cut in [0, 5, HEADER.len(), HEADER.len() + 3, whole.len() - 1] {
            private_file::replace(&path, &whole[..cut]).unwrap();
            let error = place.open(1).unwrap_err();
            assert!(matches!(error, KeyStoreError::Damaged { .. }), "{cut}: {error}");
        }
        let mut altered = whole.to_vec();
        *altered.last_mut().unwrap() ^= 1;
        private_file::replace(&path, &altered).unwrap();
        assert!(matches!(place.open(1), Err(KeyStoreError::Damaged { .. })));
    }
}
