//! What the clients of a run saw, and what was done to the nodes meanwhile: one list, in the order in which it happened.
//!
//! It is Jepsen's model: an operation is invoked, and later ends as `ok`, as `fail` (it certainly had no effect) or as `info` (nobody knows).
//! A process whose operation ended as `info` invokes nothing more; its worker goes on under a new number.
//!
//! A run writes it as JSON lines while it happens ([`Recorder`]), so that nothing is lost when a run is interrupted.

use std::io::{BufWriter, Write};
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// Who did something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Process {
    /// One that asks the cluster, one operation at a time.
    Client(u64),
    /// What does things to nodes and network.
    Nemesis(Nemesis),
}

/// The name under which faults stand in a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Nemesis {
    /// The only one.
    Nemesis,
}

/// What is known of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// It begins.
    Invoke,
    /// It was done, and `value` has the answer.
    Ok,
    /// It was certainly not done.
    Fail,
    /// It may have been done, now or later. Faults end so too.
    Info,
}

/// One line of a history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// Its place: 0, 1, 2, ...
    pub index: u64,
    /// Nanoseconds since the run began.
    pub time: u64,
    /// Which workload it belongs to, as several run at once; `None` = it is a fault, or the history has only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<String>,
    /// Who.
    pub process: Process,
    /// What is known of it.
    #[serde(rename = "type")]
    pub kind: Kind,
    /// The name of the operation: `txn`, `read`, `partition` ...
    #[serde(rename = "f")]
    pub function: String,
    /// What was asked, or answered; each workload says how (`workloads`).
    pub value: serde_json::Value,
    /// The revision of a write, or the one that a read is of: the log's own order, which the checkers compare with the order of time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// Which node was asked first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
    /// Why it didn't end as `ok`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// What an operation ended as.
#[derive(Clone, Debug, PartialEq)]
pub struct End {
    /// Never [`Kind::Invoke`].
    pub kind: Kind,
    /// The answer, or what was asked.
    pub value: serde_json::Value,
    /// See [`Entry::revision`].
    pub revision: Option<u64>,
    /// See [`Entry::error`].
    pub error: Option<String>,
}

/// Writes a history down while it happens. Its clones write to the same one.
#[derive(Clone)]
pub struct Recorder {
    began: Instant,
    workload: Option<Arc<str>>,
    written: Arc<Mutex<Written>>,
}

struct Written {
    entries: Vec<Entry>,
    operations: usize,
    faults: usize,
    lines: Box<dyn Write + Send>,
    failure: Option<std::io::Error>,
}

impl Recorder {
    /// Begins a history, and its clock. Each entry also goes to `lines`, as a line of JSON.
    #[must_use]
    pub fn new(lines: impl Write + Send + 'static) -> Self {
        let lines = Box::new(BufWriter::new(lines));
        let written = Written { entries: Vec::new(), operations: 0, faults: 0, lines, failure: None };
        Self { began: Instant::now(), workload: None, written: Arc::new(Mutex::new(written)) }
    }

    /// The same history, for what one workload does.
    #[must_use]
    pub fn of(&self, workload: &str) -> Self {
        Self { workload: Some(workload.into()), ..self.clone() }
    }

    /// When the history began.
    #[must_use]
    pub fn began(&self) -> Instant {
        self.began
    }

    /// An operation begins; `node` is the one that is asked first.
    pub fn invoke(&self, process: Process, node: Option<u64>, function: &str, value: serde_json::Value) {
        let end = End { kind: Kind::Invoke, value, revision: None, error: None };
        self.note(process, node, function, end);
    }

    /// The operation that `process` invoked last has ended.
    ///
    /// # Panics
    /// Where it ends as [`Kind::Invoke`].
    pub fn end(&self, process: Process, node: Option<u64>, function: &str, end: End) {
        assert_ne!(end.kind, Kind::Invoke, "an operation ends as something");
        self.note(process, node, function, end);
    }

    fn note(&self, process: Process, node: Option<u64>, function: &str, end: End) {
        let mut written = self.written.lock();
        let entry = Entry {
            index: u64::try_from(written.entries.len()).unwrap_or(u64::MAX),
            // Read under the lock, so that time and index have one order.
            time: u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX),
            workload: self.workload.as_deref().map(str::to_owned),
            process,
            kind: end.kind,
            function: function.to_owned(),
            value: end.value,
            revision: end.revision,
            node,
            error: end.error,
        };
        match process {
            Process::Client(_) => written.operations += usize::from(entry.kind == Kind::Ok),
            Process::Nemesis(_) => written.faults += usize::from(entry.value["phase"] == "healed"),
        }
        let line = serde_json::to_string(&entry).map_err(std::io::Error::from);
        if let Err(error) = line.and_then(|line| writeln!(written.lines, "{line}")) {
            written.failure.get_or_insert(error);
        }
        written.entries.push(entry);
    }

    /// How many operations were done so far, and how many faults took effect.
    #[must_use]
    pub fn counts(&self) -> (usize, usize) {
        let written = self.written.lock();
        (written.operations, written.faults)
    }

    /// Reads the entries so far without copying them. Recording waits meanwhile.
    pub(crate) fn inspect<T>(&self, read: impl FnOnce(&[Entry]) -> T) -> T {
        read(&self.written.lock().entries)
    }

    /// Everything so far.
    ///
    /// # Errors
    /// Where a line could not be written: the file then lacks what this has.
    pub fn entries(&self) -> std::io::Result<Vec<Entry>> {
        let mut written = self.written.lock();
        written.lines.flush()?;
        match written.failure.take() {
            Some(error) => Err(error),
            None => Ok(written.entries.clone()),
        }
    }
}
