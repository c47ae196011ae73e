//! What a command takes, however it is wrapped, and the way of a command that somebody may give into the log.
//!
//! ```text
//!   command ─▶ signed ─▶ each part: which role, where? ─▶ proposed with the rights that were looked at ─▶ outcome
//!                           ▲                                              │
//!                           └────────── somebody's rights have changed ◀───┘
//! ```
//! Of a project that somebody may not see nothing exists: a command that names something of it is told what one is told that names nothing.

use std::time::Duration;

use tokio::time::Instant;
use zyflow_api::ApiError;
use zyflow_api::v1::ErrorCode;
use zyflow_crypto::TokenKind;
use zyflow_machine::Level;
use zyflow_machine::command::{Author, BlockOp, BlockRef, Body, Command, Scope as Rolled, Step, TaskField};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::outcome::{Outcome, Reject};
use zyflow_machine::record::{Attached, Principal, Record, RightsChange, Role, RowKind};
use zyflow_machine::signature::signed;
use zyflow_machine::view::View;
use zyflow_raft::Consistency;
use zyflow_stdx::time::wall_clock_ms;
use zyflow_storage::tables::TablesView;

use super::{Asker, Looked, Rights, Scope, allowed, denied};
use crate::api_error::{propose_error, read_error, tables_error};

/// Since when there are rights to hold a command to.
const RIGHTS: Level = Level(3);

/// How long a change of rights may take: a few elections.
const CHANGE_MAX: Duration = Duration::from_secs(10);

/// What a part of a command takes.
struct Need<'b> {
    place: Place,
    role: Role,
    /// Completes "may not".
    what: &'b str,
}

#[derive(Clone, Copy)]
enum Place {
    Cluster,
    /// Any one project.
    Anywhere,
    Project(RecordId),
    /// The project that this record is in.
    Of(RecordId),
    /// The project of this point, or the cluster if it is missing or hidden.
    Point(RecordId),
    /// The blocker's project, unless the task waits for it already.
    Blocker {
        task: BlockRef,
        blocker: RecordId,
    },
}

/// Why a command isn't proposed.
enum Stop {
    Refused(ApiError),
    /// What it names doesn't exist for whoever asks.
    Unseen(RecordId),
}

impl From<ApiError> for Stop {
    fn from(error: ApiError) -> Self {
        Self::Refused(error)
    }
}

impl Rights {
    /// Has a command decided that somebody gives, if they may, and under their name.
    ///
    /// # Errors
    /// They may not, or it can't be proposed.
    pub(crate) async fn propose(
        &self,
        asker: &Asker,
        command: &Command,
        deadline: Instant,
    ) -> Result<Outcome, ApiError> {
        self.decide(asker, command, deadline, |given, looked| signed(given, &looked.asker.signature())).await
    }

    /// Changes the rights of `name`, if whoever asks may.
    ///
    /// # Errors
    /// They may not, or it wasn't accepted.
    pub(crate) async fn change(&self, asker: &Asker, name: String, change: RightsChange) -> Result<Revision, ApiError> {
        let body = Body::SetRights { name, change };
        let author = Author { name: String::new(), clock_ms: wall_clock_ms() };
        let deadline = Instant::now() + CHANGE_MAX;
        match self.propose(asker, &Command { request: None, author, body, extension: None }, deadline).await? {
            Outcome::Accepted { revision, .. } => Ok(revision),
            Outcome::Rejected(reject) => Err(ApiError::new(ErrorCode::Invalid, reject.message())),
            other @ (Outcome::Stale { .. } | Outcome::Duplicate(_)) => {
                Err(ApiError::new(ErrorCode::Precondition, format!("the rights were not changed: {other:?}")))
            }
        }
    }

    /// Has a command decided that is signed already.
    ///
    /// # Errors
    /// They may not, or it can't be proposed.
    pub(crate) async fn propose_as_signed(
        &self,
        asker: &Asker,
        command: &Command,
        deadline: Instant,
    ) -> Result<Outcome, ApiError> {
        self.decide(asker, command, deadline, |given, _| given.to_owned()).await
    }

    async fn decide(
        &self,
        asker: &Asker,
        command: &Command,
        deadline: Instant,
        sign: impl Fn(&str, &Looked) -> String,
    ) -> Result<Outcome, ApiError> {
        let mut is_settled = false;
        loop {
            let looked = match self.check(asker, command) {
                Ok(looked) => looked,
                // Somebody may have given the right, or made the record, a moment ago on another node.
                Err(_) if !is_settled => {
                    // What is rarely waited for is boxed, or every command would carry room for it, and copy it.
                    Box::pin(self.settle()).await;
                    is_settled = true;
                    continue;
                }
                Err(Stop::Refused(error)) => return Err(error),
                Err(Stop::Unseen(id)) => {
                    return Ok(Outcome::Rejected(Reject::NotFound { what: "record".to_owned(), id }));
                }
            };
            let mut extension = command.extension.clone();
            extension.take_if(|extension| self.tables().level() < Level(5) && extension.is_optional());
            if let Some(extension) = &mut extension {
                extension.worker = asker.worker(std::mem::take(&mut extension.worker));
            }
            let body = self.redact_edit(command.body.clone())?;
            let proposed = if self.tables().level() >= RIGHTS {
                let author = Author { name: sign(&command.author.name, &looked), ..command.author.clone() };
                let body = Body::Checked { rights: looked.at, body: Box::new(body) };
                Command { request: command.request, author, body, extension }
            } else {
                Command { request: command.request, author: command.author.clone(), body, extension }
            };
            let outcome = self.consensus().propose(proposed, deadline).await.map_err(|error| propose_error(&error))?;
            let Outcome::Rejected(Reject::RightsChanged { changed, .. }) = outcome else { return Ok(outcome) };
            let known = Box::pin(self.consensus().read_barrier(Consistency::AtLeast(changed), deadline)).await;
            known.map_err(|error| read_error(&error))?;
        }
    }

    /// Whether somebody may give a command, as far as this node knows.
    fn check(&self, asker: &Asker, Command { body, extension, .. }: &Command) -> Result<Looked, Stop> {
        let looked = self.look(asker)?;
        // Looked at only for those who may not do everything.
        let mut view: Option<TablesView> = None;
        let mut stop = None;
        let mut check = |need: Need<'_>| {
            if stop.is_none() && looked.allowed.cluster < Some(need.role) {
                stop = self.check_need(&looked, &mut view, &need).err();
            }
        };
        let steps = extension.as_ref().map_or(&[][..], |extension| &extension.steps);
        if !matches!((body, steps), (Body::CreatePoint { .. }, [Step::PointFor(_)])) {
            each_need(body, &mut check);
        }
        steps.iter().map(need_of_step).for_each(check);
        if let Some(stop) = stop {
            return Err(stop);
        }
        each_change(body, &mut |name, change| {
            if stop.is_none() {
                stop = self.check_change(&looked, name, change).err().map(Stop::Refused);
            }
        });
        stop.map_or(Ok(looked), Err)
    }

    fn check_need(&self, looked: &Looked, view: &mut Option<TablesView>, need: &Need<'_>) -> Result<(), Stop> {
        let view = match view {
            Some(view) => view,
            None => view.insert(self.view()?),
        };
        let project = match need.place {
            Place::Anywhere if looked.allowed.projects.values().any(|role| *role >= need.role) => return Ok(()),
            Place::Cluster | Place::Anywhere => None,
            Place::Project(project) => Some(project),
            Place::Point(point) => match project_of(view, point) {
                Err(Stop::Unseen(_)) => None,
                project => project?.filter(|project| looked.allowed.role(*project).is_some()),
            },
            Place::Blocker { task, blocker } if waits_for(view, task, blocker)? => return Ok(()),
            Place::Of(record) | Place::Blocker { blocker: record, .. } => project_of(view, record)?,
        };
        let Some(project) = project else { return Ok(looked.require(Scope::CLUSTER, need.role, need.what)?) };
        if looked.allowed.role(project).is_none() && looked.allowed.sight().is_some() {
            let (Place::Project(named) | Place::Of(named) | Place::Blocker { blocker: named, .. }) = need.place else {
                return Err(Stop::Unseen(project));
            };
            return Err(Stop::Unseen(named));
        }
        let name = name_of(view, project)?;
        Ok(looked.require(Scope { id: project, name: name.as_deref() }, need.role, need.what)?)
    }

    /// What a change of rights takes beyond a role: tokens are their owner's, and an administrator stays one.
    fn check_change(&self, looked: &Looked, name: &str, change: &RightsChange) -> Result<(), ApiError> {
        let is_token = matches!(change, RightsChange::TokenMade { .. } | RightsChange::TokenEnded { .. });
        let is_new_token = matches!(change, RightsChange::TokenMade { .. });
        match looked.asker.token.map(|token| token.kind) {
            Some(TokenKind::Program) => {
                let message = "a token can't change rights, or create or revoke tokens: use a certificate";
                return Err(denied(message.to_owned()));
            }
            // It would outlast the session.
            Some(TokenKind::Session | TokenKind::OpenId) if is_new_token => {
                return Err(denied("a session of the console can't create tokens: use a certificate".to_owned()));
            }
            // No call accepts a link: it comes here only to be replaced by its session.
            Some(TokenKind::Link | TokenKind::Session | TokenKind::OpenId) | None => {}
        }
        if is_token {
            let whose = if looked.asker.name == name {
                Ok(())
            } else {
                looked.require(Scope::CLUSTER, Role::Admin, "create or revoke tokens of others")
            };
            return whose;
        }
        if looked.allowed.cluster != Some(Role::Admin) {
            return Ok(());
        }
        let view = self.view()?;
        let principals = |wanted: &str| {
            let known = view.principal(wanted)?.map(|(_, principal)| principal);
            let changed = |known: Option<Principal>| {
                let known = known.unwrap_or_else(|| Principal::new(name, false, Revision::default()));
                known.after(change, Revision::default())
            };
            Ok(if wanted == name { Some(changed(known)) } else { known })
        };
        let after = allowed::of_certificate(&principals, looked.asker.certificate, &looked.asker.name);
        if after.map_err(|error| tables_error(&error))?.cluster != Some(Role::Admin) {
            return Err(denied(format!(
                "{} would no longer be an administrator, and may be the last one: ask another administrator to do it",
                looked.asker.name
            )));
        }
        Ok(())
    }
}

/// The project that a record is in; `None` = it is of the cluster itself.
fn project_of(view: &TablesView, record: RecordId) -> Result<Option<RecordId>, Stop> {
    let mut at = record;
    loop {
        let Some(stored) = view.get(at).map_err(|error| tables_error(&error))? else {
            return Err(Stop::Unseen(record));
        };
        match stored.kind {
            RowKind::Project => return Ok(Some(at)),
            RowKind::Change | RowKind::Block | RowKind::Conflict | RowKind::Comment => at = stored.parent,
            RowKind::Point => return Ok(Attached::project_of(view, at).map_err(|error| tables_error(&error))?),
            RowKind::Retention | RowKind::Restore | RowKind::Attachment | RowKind::Principal => {
                return Ok(None);
            }
        }
    }
}

/// What a project is called.
pub(crate) fn name_of(view: &TablesView, project: RecordId) -> Result<Option<String>, ApiError> {
    let stored = view.get(project).map_err(|error| tables_error(&error))?;
    Ok(stored.and_then(|stored| match &stored.record {
        Some(Record::Project(project)) => Some(project.name.clone()),
        _ => None,
    }))
}

fn need_of_step(step: &Step) -> Need<'static> {
    match step {
        Step::StartWithGit => Need { place: Place::Cluster, role: Role::Member, what: "create a project" },
        Step::Git(update)
            if update.attachments.iter().any(|(_, value)| matches!(value, Some(Attached::Settings(_)))) =>
        {
            Need { place: Place::Project(update.project), role: Role::Admin, what: "change the workflow of a project" }
        }
        Step::Git(update) => Need { place: Place::Project(update.project), role: Role::Member, what: "change a text" },
        Step::SetAccount(_) => Need { place: Place::Cluster, role: Role::Admin, what: "change an account" },
        Step::EditProject { project, .. } | Step::DeleteProject(project) => {
            Need { place: Place::Project(*project), role: Role::Admin, what: "change or delete a project" }
        }
        Step::PointFor(project) => {
            Need { place: Place::Project(*project), role: Role::Member, what: "create a rollback point" }
        }
        Step::Configure { project, .. } => {
            Need { place: Place::Project(*project), role: Role::Admin, what: "change the policy of a project" }
        }
    }
}

fn each_need(body: &Body, need: &mut impl FnMut(Need<'_>)) {
    let (place, role, what) = match body {
        Body::OpenSession
        | Body::CloseSession
        // Leaders alone propose it; from others it does nothing.
        | Body::RaiseLevel { .. } => return,
        Body::Expecting { expected, body } => {
            for expected in expected {
                need(Need { place: Place::Of(expected.record), role: Role::Reader, what: "read that" });
            }
            return each_need(body, need);
        }
        Body::Checked { body, .. } => return each_need(body, need),
        Body::Group { bodies } => return bodies.iter().for_each(|body| each_need(body, need)),
        Body::CreateProject { .. } => (Place::Cluster, Role::Member, "create a project"),
        Body::CreateChange { project, .. } => (Place::Project(*project), Role::Member, "create a change"),
        Body::MoveChange { change, .. } | Body::DeleteChange { change, .. } | Body::Edit { change, .. } => {
            (Place::Of(*change), Role::Member, "change a text")
        }
        Body::SetTask { task, .. }
        | Body::Claim { task, .. }
        | Body::Release { task, .. }
        | Body::Comment { task, .. } => (Place::Of(*task), Role::Member, "change a task"),
        Body::CreatePoint { is_automatic: true, .. } => (Place::Anywhere, Role::Member, "create a rollback point"),
        Body::CreatePoint { .. } => (Place::Cluster, Role::Member, "create a rollback point without --project"),
        Body::RemovePoint { point } => (Place::Point(*point), Role::Member, "delete a rollback point"),
        Body::SetPolicy { project, .. } => (Place::Project(*project), Role::Admin, "change the policy of a project"),
        Body::SetRetention { .. } => (Place::Cluster, Role::Admin, "change how much history is kept"),
        Body::Compact { .. } => (Place::Cluster, Role::Admin, "delete history"),
        Body::Forget(_) => (Place::Cluster, Role::Admin, "remove a text from the history"),
        Body::Rollback { scope: Rolled::All, .. } => (Place::Cluster, Role::Member, "roll everything back"),
        Body::Rollback { scope: Rolled::Project(project), .. } => (Place::Project(*project), Role::Member, "roll a project back"),
        Body::Rollback { scope: Rolled::Change(change), .. } => (Place::Of(*change), Role::Member, "roll a change back"),
        Body::SetRights { change, .. } => match change {
            RightsChange::Granted { scope, .. } | RightsChange::Revoked { scope } if *scope != RecordId::ROOT => {
                (Place::Project(*scope), Role::Admin, "change rights in a project")
            }
            // Everybody makes and ends their own.
            RightsChange::TokenMade { .. } | RightsChange::TokenEnded { .. } => return,
            RightsChange::Granted { .. }
            | RightsChange::Revoked { .. }
            | RightsChange::Joined { .. }
            | RightsChange::Left { .. }
            | RightsChange::Owned { .. }
            | RightsChange::Confirmed
            | RightsChange::Removed => (Place::Cluster, Role::Admin, "change rights in the cluster"),
        },
    };
    need(Need { place, role, what });
    for (task, blocker) in blockers(body) {
        need(Need { place: Place::Blocker { task, blocker }, role: Role::Reader, what: "read that" });
    }
}

/// The blockers that a body names, which may be in other projects, each with the task that waits for it.
fn blockers(body: &Body) -> Vec<(BlockRef, RecordId)> {
    let of_fields = |task: BlockRef, fields: &[TaskField]| -> Vec<_> {
        let sets =
            fields.iter().filter_map(|field| if let TaskField::BlockedBy(ids) = field { Some(ids) } else { None });
        sets.flatten().map(|id| (task, *id)).collect()
    };
    if let Body::SetTask { task, fields, .. } | Body::Claim { task, fields, .. } = body {
        return of_fields(BlockRef::Known(*task), fields);
    }
    let (Body::Edit { ops, .. } | Body::CreateChange { ops, .. }) = body else { return Vec::new() };
    let of_op = |op: &BlockOp| {
        if let BlockOp::SetBlockers { block, on } = op {
            return on
                .iter()
                .filter_map(|other| if let BlockRef::Known(id) = other { Some((*block, *id)) } else { None })
                .collect();
        }
        if let BlockOp::SetFields { block, fields } = op { of_fields(*block, fields) } else { Vec::new() }
    };
    ops.iter().flat_map(of_op).collect()
}

fn waits_for(view: &TablesView, task: BlockRef, blocker: RecordId) -> Result<bool, ApiError> {
    let BlockRef::Known(task) = task else { return Ok(false) };
    let stored = view.get(task).map_err(|error| tables_error(&error))?;
    let Some(Record::Block(block)) = stored.as_ref().and_then(|stored| stored.record.as_ref()) else {
        return Ok(false);
    };
    Ok(block.task.as_ref().is_some_and(|task| task.blocked_by.value.contains(&blocker)))
}

fn each_change(body: &Body, change: &mut impl FnMut(&str, &RightsChange)) {
    match body {
        Body::SetRights { name, change: made } => change(name, made),
        Body::Expecting { body, .. } | Body::Checked { body, .. } => each_change(body, change),
        Body::Group { bodies } => bodies.iter().for_each(|body| each_change(body, change)),
        Body::OpenSession
        | Body::CloseSession
        | Body::CreateProject { .. }
        | Body::CreateChange { .. }
        | Body::MoveChange { .. }
        | Body::DeleteChange { .. }
        | Body::Edit { .. }
        | Body::SetTask { .. }
        | Body::Claim { .. }
        | Body::Release { .. }
        | Body::Comment { .. }
        | Body::CreatePoint { .. }
        | Body::RemovePoint { .. }
        | Body::SetPolicy { .. }
        | Body::SetRetention { .. }
        | Body::Compact { .. }
        | Body::Rollback { .. }
        | Body::Forget(_)
        | Body::RaiseLevel { .. } => {}
    }
}

#[cfg(test)]
mod tests {
    use zyflow_machine::record::Keep;

    use super::*;

    /// The highest role that a command takes.
    fn highest(body: &Body) -> Option<Role> {
        let mut highest = None;
        each_need(body, &mut |need| highest = highest.max(Some(need.role)));
        highest
    }

    #[test]
    fn a_wrapped_command_takes_what_it_holds() {
        let retention = || Body::SetRetention { keep: Keep::default() };
        let expecting = |body| Body::Expecting { expected: Vec::new(), body: Box::new(body) };
        let checked = |body| Body::Checked { rights: Revision::default(), body: Box::new(body) };
        let group = |bodies| Body::Group { bodies };
        let ordinary = || Body::CreateProject { name: "web".to_owned(), files: Vec::new() };
        for body in [retention(), expecting(retention()), checked(expecting(group(vec![ordinary(), retention()])))] {
            assert_eq!(highest(&body), Some(Role::Admin), "{body:?}");
        }
        for body in [ordinary(), checked(expecting(group(vec![ordinary()])))] {
            assert_eq!(highest(&body), Some(Role::Member), "{body:?}");
        }
        let removal = Body::SetRights { name: "ann".to_owned(), change: RightsChange::Removed };
        let mut seen = Vec::new();
        each_change(&checked(expecting(group(vec![removal]))), &mut |name, _| seen.push(name.to_owned()));
        assert_eq!(seen, ["ann"]);
    }
}
