//! The folder that holds what one checkout remembers.
//!
//! ```text
//!   checkout     what it is bound to
//!   folder       which folder that is
//!   records.db   a record for each file, sealed: SQLite, as a save then costs one sync and makes no file. And which folders were made for files,
//!                by a hash of the path; releases before that leave this table alone
//!   files/       the records of releases before that: taken over at the first start
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use fs_err as fs;
use rusqlite::{Connection, OptionalExtension as _};
use serde::{Deserialize, Serialize};
use zyflow_stdx::atomic_file;

use super::codec::{self, FormatError};
use super::{Record, StateSeal};
use crate::beneath::MadeFolder;
use crate::path::{FilePath, hash};

/// What a checkout is bound to: written at the first binding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    /// The history that the bases belong to.
    pub lineage: String,
    /// The project's name.
    pub project: String,
    /// The branch that was checked out; `None` = no git, or a detached HEAD.
    pub branch: Option<String>,
    /// The commit that HEAD named when everything was last looked at.
    pub head: Option<String>,
    /// The first scan is over: from now on a file that is new on both sides is merged without asking.
    pub is_bound: bool,
    /// Paths that differed at the first binding and still wait to be told which text to take.
    pub asked: BTreeSet<String>,
}

/// Why the store failed.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A file of the store couldn't be read or written.
    #[error("state of the checkout: {0}")]
    Io(#[from] io::Error),
    /// A file of the store isn't what it should be.
    #[error("state of the checkout, {file}: remove the checkout and add it again (with --take)")]
    Format {
        /// Which file.
        file: PathBuf,
        /// What is wrong with it.
        #[source]
        source: FormatError,
    },
    /// The database of records couldn't be read or written.
    #[error("state of the checkout, {file}: {source}; if this persists, remove the checkout and add it again")]
    Database {
        /// The database.
        file: PathBuf,
        /// What SQLite said.
        #[source]
        source: rusqlite::Error,
    },
    /// The folder belongs to another checkout or another history.
    #[error("the state in {dir} belongs to project `{found_project}` of lineage {found_lineage}")]
    OtherBinding {
        /// The folder.
        dir: PathBuf,
        /// The project it was made for.
        found_project: String,
        /// The lineage it was made for.
        found_lineage: String,
    },
}

/// The folder that holds the records of one checkout. One owner: the checkout's thread.
pub struct Store {
    dir: PathBuf,
    records: Connection,
    seal: Arc<dyn StateSeal>,
    lineage: String,
}

/// What a store remembers.
#[derive(Default)]
pub struct Loaded {
    /// Records by path.
    pub records: BTreeMap<FilePath, Record>,
    /// What is no record, by its name, which is the hash of a path. That path must not be synced.
    pub damaged: BTreeMap<String, StoreError>,
}

const BINDING_FILE: &str = "checkout";
/// A file of its own: releases before it refuse a binding with a field that they don't know.
const FOLDER_FILE: &str = "folder";
const DATABASE: &str = "records.db";
const NEW_SUFFIX: &str = ".new";

/// Where releases before the database kept a file for each record.
const OLD_RECORDS: &str = "files";

/// Each commit is synced. The log is folded in early, as there may be hundreds of checkouts. What is replaced leaves no rest.
const SCHEMA: &str = "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 128;
    PRAGMA secure_delete = ON;
    CREATE TABLE IF NOT EXISTS records (name TEXT PRIMARY KEY, record BLOB NOT NULL);
    CREATE TABLE IF NOT EXISTS folders (name TEXT PRIMARY KEY, identity TEXT NOT NULL);";

/// The checkout state. Each change is durable when its call returns.
#[doc(hidden)]
pub trait StateStore {
    /// What the checkout is bound to, if it is.
    fn binding(&self, project: &str) -> Result<Option<Binding>, StoreError>;

    /// Stores what the checkout is bound to.
    fn bind(&self, binding: &Binding) -> Result<(), StoreError>;

    /// Which folder was synced last; `None` = that was never stored.
    fn folder(&self) -> Option<String>;

    /// Stores which folder is synced.
    fn remember_folder(&self, folder: &str) -> io::Result<()>;

    /// The records of all files.
    fn load(&self) -> Result<Loaded, StoreError>;

    /// Stores a file's record.
    fn save(&self, path: &FilePath, record: &Record) -> Result<(), StoreError>;

    /// Forgets a file.
    fn remove(&self, path: &FilePath) -> Result<(), StoreError>;

    /// The folder that was made at this path for a file, if one was.
    fn made_folder(&self, path: &str) -> Result<Option<MadeFolder>, StoreError>;

    /// Stores a folder that was made for a file.
    fn remember_made(&self, folder: &MadeFolder) -> Result<(), StoreError>;

    /// Forgets a folder that was made for a file.
    fn forget_made(&self, path: &str) -> Result<(), StoreError>;
}

impl StateStore for Store {
    fn binding(&self, project: &str) -> Result<Option<Binding>, StoreError> {
        let file = self.dir.join(BINDING_FILE);
        let Some(bytes) = read_if_there(&file)? else { return Ok(None) };
        let binding: Binding =
            codec::open_bytes(&bytes, &*self.seal, b"binding").map_err(|source| StoreError::Format { file, source })?;
        if binding.lineage != self.lineage || binding.project != project {
            return Err(StoreError::OtherBinding {
                dir: self.dir.clone(),
                found_project: binding.project,
                found_lineage: binding.lineage,
            });
        }
        Ok(Some(binding))
    }

    fn bind(&self, binding: &Binding) -> Result<(), StoreError> {
        let file = self.dir.join(BINDING_FILE);
        let bytes = codec::seal_bytes(binding, &*self.seal, b"binding")
            .map_err(|source| StoreError::Format { file: file.clone(), source })?;
        Ok(replace(&file, &bytes)?)
    }

    fn folder(&self) -> Option<String> {
        fs::read_to_string(self.dir.join(FOLDER_FILE)).ok()
    }

    fn remember_folder(&self, folder: &str) -> io::Result<()> {
        if self.folder().as_deref() == Some(folder) {
            return Ok(());
        }
        replace(&self.dir.join(FOLDER_FILE), folder.as_bytes())
    }

    fn load(&self) -> Result<Loaded, StoreError> {
        let mut loaded = Loaded::default();
        let mut all = self.records.prepare("SELECT name, record FROM records").map_err(|error| self.failed(error))?;
        let rows = all.query_map((), |row| Ok((row.get::<_, String>(0)?, row.get::<_, Vec<u8>>(1)?)));
        for row in rows.map_err(|error| self.failed(error))? {
            let (name, bytes) = row.map_err(|error| self.failed(error))?;
            match self.decode(&bytes, &name) {
                Ok((path, record)) => {
                    loaded.records.insert(path, record);
                }
                Err(source) => {
                    let file = self.dir.join(DATABASE);
                    loaded.damaged.insert(name, StoreError::Format { file, source });
                }
            }
        }
        Ok(loaded)
    }

    fn save(&self, path: &FilePath, record: &Record) -> Result<(), StoreError> {
        let name = path.hash();
        let bytes = codec::encode(record, &*self.seal, &self.context(&name))
            .map_err(|source| StoreError::Format { file: self.dir.join(DATABASE), source })?;
        // An update leaves the index and the row's place alone, and so writes fewer pages than a replacement.
        self.run("INSERT INTO records VALUES (?1, ?2) ON CONFLICT DO UPDATE SET record = ?2", (name, bytes))
    }

    fn remove(&self, path: &FilePath) -> Result<(), StoreError> {
        self.run("DELETE FROM records WHERE name = ?1", (path.hash(),))
    }

    fn made_folder(&self, path: &str) -> Result<Option<MadeFolder>, StoreError> {
        let query = "SELECT identity FROM folders WHERE name = ?1";
        let found = self.records.query_row(query, (hash(path),), |row| row.get(0)).optional();
        let identity: Option<String> = found.map_err(|error| self.failed(error))?;
        Ok(identity.map(|identity| MadeFolder { path: path.to_owned(), identity }))
    }

    fn remember_made(&self, folder: &MadeFolder) -> Result<(), StoreError> {
        self.run("INSERT OR REPLACE INTO folders VALUES (?1, ?2)", (hash(&folder.path), &folder.identity))
    }

    fn forget_made(&self, path: &str) -> Result<(), StoreError> {
        self.run("DELETE FROM folders WHERE name = ?1", (hash(path),))
    }
}

impl Store {
    /// Deletes a closed store, as its texts are no merge bases after a change of workflow.
    pub(crate) fn delete(dir: &Path) -> io::Result<()> {
        for entry in fs_err::read_dir(dir)? {
            let entry = entry?;
            if entry
                .file_name()
                .to_str()
                .is_some_and(|name| name.starts_with(DATABASE) || [BINDING_FILE, FOLDER_FILE].contains(&name))
            {
                fs_err::remove_file(entry.path())?;
            }
        }
        Ok(())
    }

    /// Opens or makes the folder, removes what an interrupted write left, and takes over what a release before the database stored.
    ///
    /// # Errors
    /// [`StoreError`] when it can't be made or read.
    pub fn open(dir: &Path, lineage: &str, seal: Arc<dyn StateSeal>) -> Result<Self, StoreError> {
        fs::create_dir_all(dir)?;
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().ends_with(NEW_SUFFIX) {
                fs::remove_file(entry.path())?;
            }
        }
        let file = dir.join(DATABASE);
        let opened = Connection::open(&file).and_then(|records| records.execute_batch(SCHEMA).map(|()| records));
        let records = opened.map_err(|source| StoreError::Database { file, source })?;
        let mut store = Self { dir: dir.to_owned(), records, seal, lineage: lineage.to_owned() };
        store.take_over()?;
        Ok(store)
    }

    /// Moves the files of an earlier release into the database. They go once they are there, so where there are some again, that release has run since
    /// and knows better.
    fn take_over(&mut self) -> Result<(), StoreError> {
        let old = self.dir.join(OLD_RECORDS);
        if !old.is_dir() {
            return Ok(());
        }
        let mut records = Vec::new();
        for entry in fs::read_dir(&old)? {
            let file = entry?.path();
            let name = file.file_name().and_then(|name| name.to_str()).map(str::to_owned);
            if let Some(name) = name.filter(|name| !name.ends_with(NEW_SUFFIX)) {
                records.push((name, fs::read(&file)?));
            }
        }
        let stored = self.records.transaction().and_then(|transaction| {
            for (name, record) in &records {
                transaction.execute("INSERT OR REPLACE INTO records VALUES (?1, ?2)", (name, record))?;
            }
            transaction.commit()
        });
        stored.map_err(|source| self.failed(source))?;
        Ok(fs::remove_dir_all(old)?)
    }

    fn failed(&self, source: rusqlite::Error) -> StoreError {
        if source.sqlite_error_code() == Some(rusqlite::ErrorCode::DiskFull) {
            return io::Error::new(io::ErrorKind::StorageFull, "No space left on device").into();
        }
        StoreError::Database { file: self.dir.join(DATABASE), source }
    }

    fn decode(&self, bytes: &[u8], name: &str) -> Result<(FilePath, Record), FormatError> {
        let record = codec::decode(bytes, &*self.seal, &self.context(name))?;
        let path = FilePath::parse(&record.path).map_err(|error| FormatError::Malformed(error.to_string()))?;
        if path.hash() != name {
            return Err(FormatError::Malformed("the record is about another path".to_owned()));
        }
        Ok((path, record))
    }

    fn run(&self, statement: &str, values: impl rusqlite::Params) -> Result<(), StoreError> {
        let done = self.records.prepare_cached(statement).and_then(|mut statement| statement.execute(values));
        done.map(drop).map_err(|error| self.failed(error))
    }

    /// The stored bytes of a record, and other bytes in their place.
    #[cfg(test)]
    pub(crate) fn exchange_bytes(&self, path: &FilePath, new: Option<&[u8]>) -> Vec<u8> {
        let name = path.hash();
        let query = "SELECT record FROM records WHERE name = ?1";
        let before = self.records.query_row(query, (&name,), |row| row.get(0)).unwrap_or_default();
        if let Some(new) = new {
            self.run("INSERT OR REPLACE INTO records VALUES (?1, ?2)", (name, new)).unwrap();
        }
        before
    }

    fn context(&self, name: &str) -> Vec<u8> {
        format!("zyflow checkout record\0{}\0{name}", self.lineage).into_bytes()
    }
}

fn read_if_there(file: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::read(file) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Replaces a file so that after a power cut it is the old or the new one.
fn replace(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut name = file.as_os_str().to_owned();
    name.push(NEW_SUFFIX);
    atomic_file::replace_via(Path::new(&name), file, bytes)
}
