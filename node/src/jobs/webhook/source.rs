//! Finds what there is to tell: in the events that this node applies and, for claims, by the clock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Interval, MissedTickBehavior, interval};
use tracing::warn;
use zyflow_machine::id::{ClusterTime, RecordId, Revision};
use zyflow_machine::record::{Claim, Record};
use zyflow_machine::view::View;
use zyflow_stdx::time::wall_clock_ms;
use zyflow_storage::tables::{Interest, News, Row, Subscription, Tables, TablesError};

use super::notice::{Notice, What};
use crate::config::NotifyEvent;

/// How often claims are held against the clock.
const CLAIMS_INTERVAL: Duration = Duration::from_secs(1);

/// Names of one comment that are told.
const MENTIONS_MAX: usize = 20;

/// Bytes of the longest name that counts as one: what a certificate's common name can hold.
const NAME_BYTES_MAX: usize = 64;

pub(super) struct Source {
    tables: Tables,
    events: Subscription,
    wants_claims: bool,
    /// When the claim on each task ends; `None` = they have to be read from the tables.
    claims: Option<BTreeMap<RecordId, ClusterTime>>,
    clock: Interval,
}

impl Source {
    pub(super) fn new(tables: Tables, wanted: &[NotifyEvent]) -> Self {
        let types = |event: &NotifyEvent| match event {
            NotifyEvent::Conflict => ["conflict", "conflict-restored"].as_slice(),
            NotifyEvent::Mention => &["commented"],
            NotifyEvent::ClaimEnded => &["claimed"],
        };
        let types: Vec<&str> = wanted.iter().flat_map(types).copied().collect();
        let events = tables.subscribe_to(Interest::in_types(&types));
        let mut clock = interval(CLAIMS_INTERVAL);
        clock.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { tables, events, wants_claims: wanted.contains(&NotifyEvent::ClaimEnded), claims: None, clock }
    }

    /// What happened next, which may be nothing to tell; `None` = the node stops.
    pub(super) async fn next(&mut self) -> Option<Vec<Notice>> {
        if self.wants_claims && self.claims.is_none() {
            let tables = self.tables.clone();
            let read = tokio::task::spawn_blocking(move || running_claims(&tables)).await.ok()?;
            let read = read.inspect_err(|error| warn!(%error, "cannot read earlier claims for the webhook"));
            self.claims = Some(read.unwrap_or_default());
        }
        tokio::select! {
            news = self.events.next() => match news? {
                News::Events { revision, rows } => Some(rows.iter().filter_map(|row| self.of_event(revision, row)).collect()),
                News::Behind { missed } => {
                    warn!(missed, "the webhook skipped revisions");
                    self.claims = None;
                    Some(Vec::new())
                }
            },
            _ = self.clock.tick(), if self.wants_claims => Some(self.ended_claims()),
        }
    }

    fn of_event(&mut self, revision: Revision, row: &Row) -> Option<Notice> {
        match &row.stored.record {
            Some(Record::Conflict(conflict)) if conflict.settled.is_none() => {
                let what = What::Conflict {
                    class: format!("{:?}", conflict.class).to_uppercase(),
                    severity: format!("{:?}", conflict.severity()).to_uppercase(),
                    field: conflict.field.clone(),
                    author: conflict.author.clone(),
                };
                Some(self.notice(revision, row.id, conflict.change, what))
            }
            // A later version comes of `zyflow forget`.
            Some(Record::Comment(comment)) if row.previous.is_none() => {
                let names = Some(mentions(&comment.text)).filter(|names| !names.is_empty())?;
                let Record::Block(block) = self.record(comment.task)? else { return None };
                let what = What::Mention { author: comment.author.clone(), names };
                Some(self.notice(revision, comment.task, block.change, what))
            }
            other => {
                self.claims.as_mut()?.insert(row.id, claim_of(other.as_ref()?)?.until);
                None
            }
        }
    }

    /// Claims that have run out, and were neither renewed nor released, on tasks that are still open.
    fn ended_claims(&mut self) -> Vec<Notice> {
        let (now, revision) = (wall_clock_ms(), *self.tables.applied().borrow());
        let Some(claims) = &mut self.claims else { return Vec::new() };
        let ended: Vec<_> = claims.extract_if(.., |_, until| until.0 <= now).collect();
        let notice = |(task, until)| {
            let Record::Block(block) = self.record(task)? else { return None };
            let fields = block.task.as_ref().filter(|fields| fields.status.value.is_open())?;
            let claim = fields.claim.value.as_ref().filter(|claim| claim.until == until)?;
            Some(self.notice(revision, task, block.change, What::ClaimEnded { holder: claim.holder.clone() }))
        };
        ended.into_iter().filter_map(notice).collect()
    }

    /// With the names of the project and the change; they are empty where these are gone or can't be read.
    fn notice(&self, revision: Revision, id: RecordId, change: RecordId, what: What) -> Notice {
        let mut notice = Notice { revision, id, project: String::new(), change: String::new(), what };
        if let Some(Record::Change(change)) = self.record(change) {
            if let Some(Record::Project(project)) = self.record(change.project) {
                notice.project = project.name;
            }
            notice.change = change.path;
        }
        notice
    }

    fn record(&self, id: RecordId) -> Option<Record> {
        self.tables.view(None).ok()?.get(id).ok()??.record.clone()
    }
}

fn claim_of(record: &Record) -> Option<&Claim> {
    let Record::Block(block) = record else { return None };
    block.task.as_ref()?.claim.value.as_ref()
}

/// Reads one change at a time, so that memory stays small.
fn running_claims(tables: &Tables) -> Result<BTreeMap<RecordId, ClusterTime>, TablesError> {
    let (view, now) = (tables.view(None)?, wall_clock_ms());
    let mut claims = BTreeMap::new();
    for (project, _) in view.projects()? {
        for (change, _) in view.changes(project)? {
            for (task, stored) in view.blocks(change)? {
                let claim = stored.record.as_ref().and_then(claim_of).filter(|claim| claim.until.0 > now);
                claims.extend(claim.map(|claim| (task, claim.until)));
            }
        }
    }
    Ok(claims)
}

/// The names that stand behind an `@` at the beginning of a word.
fn mentions(text: &str) -> Vec<String> {
    let words = text.split(|char: char| !char.is_ascii_alphanumeric() && !"@._-".contains(char));
    let names = words.filter_map(|word| word.strip_prefix('@')).map(|name| name.trim_end_matches('.'));
    let names: BTreeSet<&str> =
        names.filter(|name| (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.contains('@')).collect();
    names.into_iter().take(MENTIONS_MAX).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mention_begins_a_word_and_an_address_is_none() {
        assert_eq!(
            mentions("@bob, ask (@ann.lee) and @bob. Mail cy@example.com @ noon. @dan님"),
            ["ann.lee", "bob", "dan"]
        );
    }
}
