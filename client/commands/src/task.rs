//! `zyflow task`.

mod args;

pub use args::TaskCommand;

use args::{AddArgs, CommentArgs, FieldArgs, FilterArgs, MoveArgs};
use serde_json::json;
use zyflow_ops::queue::{Claimed, Detail, Lease};
use zyflow_ops::task::{NewTask, Position, TaskPatch, TaskQuery, Update};
use zyflow_ops::{Caller, Code, Commit, Failure, Result, comment, history, queue, task};
use zyflow_sdk::read::{Answer, TaskFilter};

use crate::{Data, Reply};

/// Runs a task command.
pub async fn run(caller: &Caller, command: TaskCommand) -> Result<Reply> {
    use TaskCommand::{Add, Claim, Move, Release, Remove, Set};
    if matches!(command, Add(_) | Set(_) | Move(_) | Remove(_) | Claim(_) | Release(_)) {
        if caller.read.at.is_some() {
            let message = "the past can't be changed, so nothing was done: leave out --at, or restore an earlier state with `zyflow rollback`";
            return Err(Failure::new(Code::Usage, message));
        }
        caller.prepare_write();
    }
    let reply = Box::pin(dispatch(caller, command)).await;
    caller.finish().await;
    reply
}

async fn dispatch(caller: &Caller, command: TaskCommand) -> Result<Reply> {
    Ok(match command {
        TaskCommand::List(args) => list(caller, args.filter, args.text, None).await?,
        TaskCommand::Search(args) => {
            Reply { failure: None, ..list(caller, args.filter, None, Some(args.words)).await? }
        }
        TaskCommand::Show(which) => detail(queue::detail(caller, &which).await?),
        TaskCommand::Why(args) => {
            let answer = queue::detail(&caller.named(args.holder), &args.which).await?;
            if answer.value.ready.is_none() {
                return Err(Failure::new(Code::Upgrade, "this node is too old to explain a task: upgrade it"));
            }
            Reply::read(answer.map(Box::new), Data::Why)
        }
        TaskCommand::History(args) => {
            Reply::read(history::of_task(caller, &args.which, args.limit).await?, Data::History)
        }
        TaskCommand::Add(AddArgs { change, text, after, project, expect }) => {
            let new = NewTask { change, project, title: text, after, ..NewTask::default() };
            Reply::written(task::add(caller, new, expect.revision()).await?, Data::fields)
        }
        TaskCommand::Set(args) => {
            let FieldArgs { status, note, assignee, priority, due, labels, blocked_by } = args.fields;
            let (assignee, due, priority) = (assignee.map(Some), due.map(Some), priority.map(Into::into));
            let patch = TaskPatch {
                status,
                assignee,
                priority,
                due,
                labels,
                blocked_by,
                note,
                claim_id: args.claim_id,
                ..TaskPatch::default()
            };
            let (tasks, project, expect) = (args.tasks, args.project, args.expect.revision());
            let update = Update { tasks, project, patch, expect, ..Update::default() };
            Reply::written(task::update(caller, update).await?, Data::Updated)
        }
        TaskCommand::Move(MoveArgs { which, to, expect }) => {
            let patch =
                TaskPatch { position: Some(to.after.map_or(Position::First, Position::After)), ..TaskPatch::default() };
            let update = Update { project: which.project, expect: expect.revision(), ..Update::new(which.task, patch) };
            let commit = task::update(caller, update).await?;
            Reply::written(commit, |moved| Data::Fields(json!({ "id": moved[0].id, "change": moved[0].change })))
        }
        TaskCommand::Remove(args) => {
            Reply::written(task::remove(caller, &args.which, args.expect.revision()).await?, Data::fields)
        }
        TaskCommand::Next(args) => {
            let on_branch = args.branch.map(|branch| caller.on_branch(branch));
            let caller = on_branch.as_ref().unwrap_or(caller);
            let (lease, wait) = (Lease::from(args.lease), args.wait.unwrap_or_default());
            if args.claim {
                return claimed(
                    caller,
                    lease.holder.clone(),
                    queue::claim_next(caller, &args.scope, &lease, wait).await?.required()?,
                )
                .await;
            }
            let id = queue::next(caller, &args.scope, &lease, wait).await?.required()?.value;
            detail(queue::detail(&caller.named(lease.holder), &id.into()).await?)
        }
        TaskCommand::Claim(args) => {
            let lease = Lease { claim_id: args.claim_id, ..args.lease.into() };
            let commit = queue::claim(caller, &args.which, &lease, args.expect.revision()).await?;
            claimed(caller, lease.holder, commit).await?
        }
        TaskCommand::Release(args) => {
            let lease = Lease { holder: args.holder, whole: args.whole, claim_id: args.claim_id, ..Lease::default() };
            let commit = queue::release(caller, &args.which, &lease, args.force, args.expect.revision()).await?;
            Reply::read(
                task::get(&caller.after(commit.revision), &commit.value.into()).await?.map(Box::new),
                Data::Task,
            )
        }
        TaskCommand::Comment(CommentArgs { which, text: Some(text), expect }) => {
            let commit = comment::add(caller, &which, text, expect.revision()).await?;
            Reply::read(comment::list(&caller.after(commit.revision), &commit.value.into()).await?, Data::Comments)
        }
        TaskCommand::Comment(args) => Reply::read(comment::list(caller, &args.which).await?, Data::Comments),
    })
}

async fn list(caller: &Caller, args: FilterArgs, text: Option<String>, search: Option<String>) -> Result<Reply> {
    let FilterArgs { scope, status, assignee, ready: is_ready, limit } = args;
    let filter =
        TaskFilter { status: status.map(Into::into), assignee, text, search, is_ready, limit, ..TaskFilter::default() };
    let found = task::list(caller, TaskQuery { scope, filter, skip: 0 }).await?;
    let count = found.value.tasks.len();
    // Reaching the requested limit is not a failure.
    let failure = (found.value.is_truncated && u32::try_from(count) != Ok(limit)).then(|| {
        Failure::new(
            Code::Limit,
            format!("there are more than these {count} tasks: narrow the filter, or raise --limit"),
        )
    });
    Ok(Reply { failure, ..Reply::read(found, |list| Data::Tasks(list.tasks)) })
}

async fn claimed(caller: &Caller, holder: Option<String>, commit: Commit<Claimed>) -> Result<Reply> {
    queue::claimed_detail(&caller.after(commit.revision).named(holder), &commit.value).await.map(detail)
}

fn detail(task: Answer<Detail>) -> Reply {
    Reply::read(task.map(Box::new), Data::Detail)
}
