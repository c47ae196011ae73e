//! One pass: brings the trunk record and all of a clone's reports up to date, and reads only what has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;
use zyflow_api::v1;
use zyflow_api::v1::git_request::Operation;

use crate::repo::report::{Action, Source, Summary};
use crate::repo::snapshot::Snapshot;
use crate::repo::status::{self, TrunkFiles};
use crate::repo::trunk::Relation;
use crate::repo::watches::Watches;
use crate::repo::{Error, Link, Result, Session};
use crate::{ClusterError, FileStatus};

/// How long another checkout may pause between the parts of a large commit before this one takes over.
const TAKEOVER: Duration = Duration::from_secs(10);

/// A session, and what earlier passes have read.
pub(super) struct Passes<L> {
    pub(super) session: Session<L>,
    pub(super) watches: Watches,
    pub(super) trunk_files: TrunkFiles,
    read: BTreeMap<String, Reading>,
    /// The project's patterns that all this was read with.
    patterns: Vec<String>,
    /// The remote branches in the last pass.
    remote_branches: BTreeSet<String>,
    /// The record's sequence number, and since when it has had it.
    sequence: (u64, Instant),
}

struct Reading {
    source: Source,
    /// The trunk commits that `base` was computed with.
    bases: Vec<String>,
    base: Option<String>,
    relation: Relation,
    result: std::result::Result<Summary, String>,
}

impl<L: Link> Passes<L> {
    pub(super) fn new(session: Session<L>) -> Self {
        let watches = Watches::new(&session.marker.root);
        Self {
            patterns: session.state.files.clone(),
            session,
            watches,
            trunk_files: TrunkFiles::default(),
            read: BTreeMap::new(),
            remote_branches: BTreeSet::new(),
            sequence: (0, Instant::now()),
        }
    }

    /// Waits for a change on disk, and returns how long to wait for more.
    pub(super) async fn next_hint(&mut self) -> Duration {
        loop {
            let hint = self.watches.watcher.next().await;
            if let Some(quiet) = self.watches.note(&hint, &self.session) {
                return quiet;
            }
        }
    }

    pub(super) async fn run(&mut self, is_poll: bool) -> Result<()> {
        if is_poll {
            self.session.send(Operation::State(v1::Nothing {})).await?;
            self.read.retain(|_, reading| reading.result.is_ok());
        }
        if self.patterns != self.session.state.files {
            (self.patterns, self.read) = (self.session.state.files.clone(), BTreeMap::new());
            self.trunk_files.select_again(&self.session);
            self.watches.invalidate();
        }
        if self.watches.has_git_changed {
            self.watches.update(&self.session);
            self.session.snapshot = Snapshot::read(&self.session.git, &self.session.marker)?;
            self.session.trunk = self.session.compare_trunk()?;
            self.watches.update(&self.session);
            self.watches.has_git_changed = false;
        }
        self.advance().await?;
        // New reports go first, so that work which moves between branches is never withdrawn in between.
        let mut sources: Vec<_> = self.session.sources().into_values().collect();
        sources.sort_by_cached_key(|source| (self.session.stored_for(&source.name).is_some(), source.tree.is_none()));
        let names: BTreeSet<_> = sources.iter().map(|source| source.name.clone()).collect();
        let deleted: Vec<_> =
            self.session.stored().into_keys().filter(|name| !names.contains(*name)).map(str::to_owned).collect();
        for source in sources {
            self.report(source).await?;
        }
        self.read.retain(|name, _| names.contains(name));
        self.withdraw(deleted).await?;
        self.end_reports().await?;
        self.trunk_files.update(&self.session)
    }

    async fn advance(&mut self) -> Result<()> {
        let record = self.session.record.clone();
        if self.sequence.0 != record.sequence {
            self.sequence = (record.sequence, Instant::now());
        }
        if !self.session.can_advance() {
            return Ok(());
        }
        // Work that was done offline must be known before its merge, or a revert of that merge would not retire it.
        for source in self.session.sources().into_values() {
            if self.session.trunk.relation == Relation::Ahead
                && self.read.get(&source.name).is_none_or(|reading| reading.source.tip != source.tip)
                && let Some(base) = self.session.merge_base(&source)?
                && self.session.git.is_ancestor(&base, &record.commit)?
            {
                self.report(source).await?;
            }
        }
        while self.session.can_advance() {
            if self.session.record.is_partial
                && (self.session.record.sequence != record.sequence || self.sequence.1.elapsed() < TAKEOVER)
            {
                return Err(Error::Waiting("another checkout is sending a large trunk commit".to_owned()));
            }
            if self.session.trunk.relation == Relation::Replaces {
                // A command may have recorded a commit that is newer than the snapshot.
                self.session.snapshot = Snapshot::read(&self.session.git, &self.session.marker)?;
                self.session.trunk = self.session.compare_trunk()?;
            }
            self.session.advance().await?;
        }
        Ok(())
    }

    async fn report(&mut self, source: Source) -> Result<()> {
        let session = &mut self.session;
        let (bases, relation) = (session.trunk.bases.clone(), session.trunk.relation);
        let old = self.read.remove(&source.name).filter(|old| old.source == source);
        let base = match old.as_ref().filter(|old| old.bases == bases) {
            Some(old) => old.base.clone(),
            None => session.merge_base(&source)?,
        };
        let is_edited = source.tree.as_ref().is_some_and(|tree| self.watches.unchanged.insert(tree.root.clone()));
        let is_stored = |summary: &Summary| {
            Action::of(&source, summary.digest, session.stored_for(&source.name)) == Action::Nothing
        };
        let old = old.filter(|old| {
            !is_edited && old.base == base && (old.relation != Relation::Diverged || old.relation == relation)
        });
        let result = if let Some(old) = old.filter(|old| old.result.as_ref().map_or(true, is_stored)) {
            old.result
        } else {
            let _lock = session.marker.lock().await?;
            match session.report(&source, base.as_deref()).await {
                Err(offline @ Error::Cluster(ClusterError::Unavailable(_))) => return Err(offline),
                result => result.map_err(|error| error.to_string()),
            }
        };
        self.read.insert(source.name.clone(), Reading { source, bases, base, relation, result });
        tokio::task::yield_now().await;
        Ok(())
    }

    async fn withdraw(&mut self, names: Vec<String>) -> Result<()> {
        if names.is_empty() {
            return Ok(());
        }
        let session = &mut self.session;
        let _lock = session.marker.lock().await?;
        // A command may have reported a branch that is newer than the snapshot. Then another pass follows.
        if Snapshot::read(&session.git, &session.marker)? == session.snapshot {
            for name in names {
                session.withdraw(name).await?;
            }
        }
        Ok(())
    }

    /// Ends the reports of any clone that have expired, or whose remote branches a fetch has just pruned.
    async fn end_reports(&mut self) -> Result<()> {
        let Session { snapshot, state, .. } = &self.session;
        let present: BTreeSet<_> = snapshot.remote_branches().into_keys().collect();
        let has_remote =
            |name: &str| snapshot.remotes.values().any(|repository| name.starts_with(&format!("{repository} ")));
        let mut endings = Vec::new();
        for v1::Branch { id, pushed_to, expires_ms, .. } in
            state.branches.iter().filter(|report| report.ending() == v1::Ending::None)
        {
            if expires_ms.is_some_and(|at| at <= state.time_ms) {
                endings.push((*id, v1::Ending::Expired));
            } else if self.remote_branches.contains(pushed_to) && !present.contains(pushed_to) && has_remote(pushed_to)
            {
                endings.push((*id, v1::Ending::Gone));
            }
        }
        for (id, ending) in endings {
            self.session.end(id, ending).await?;
        }
        self.remote_branches = present;
        Ok(())
    }

    /// The files and the notes.
    pub(super) fn status(&self) -> (Vec<FileStatus>, Vec<String>) {
        let reports = self.read.iter().map(|(name, reading)| (name, &reading.result));
        (status::files(&self.session, &self.trunk_files, reports, &self.watches.files), status::notes(&self.session))
    }
}
