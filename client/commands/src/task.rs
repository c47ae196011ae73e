//! `zyflow task`.

mod args;

pub use args::TaskCommand;

use args::{AddArgs, CommentArgs, FieldArgs, FilterArgs, MoveArgs};
use serde_json::json;
use zyflow_ops::task::{NewTask, Position, Task, TaskPatch, TaskQuery, Update};
use zyflow_ops::{Caller, Code, Commit, Failure, Id, Result, comment, history, queue, task};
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
    let nothing_ready = || Failure::new(Code::NotFound, queue::NOTHING_READY);
    Ok(match command {
        TaskCommand::List(args) => list(caller, args.filter, args.text, None).await?,
        TaskCommand::Search(args) => {
            Reply { failure: None, ..list(caller, args.filter, None, Some(args.words)).await? }
        }
        TaskCommand::Show(which) => one(task::get(caller, &which).await?),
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
            let patch = TaskPatch { status, assignee, priority, due, labels, blocked_by, note, ..TaskPatch::default() };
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
        TaskCommand::Next(args) if args.claim => {
            let commit = queue::claim_next(caller, &args.scope, &args.lease.into()).await?;
            read_back(caller, commit.ok_or_else(nothing_ready)?).await?
        }
        TaskCommand::Next(args) => one(queue::next(caller, &args.scope).await?.ok_or_else(nothing_ready)?),
        TaskCommand::Claim(args) => {
            let commit = queue::claim(caller, &args.which, &args.lease.into(), args.expect.revision()).await?;
            read_back(caller, commit).await?
        }
        TaskCommand::Release(args) => {
            let holder = (!args.force).then(|| args.holder.unwrap_or_else(|| caller.name.clone()));
            read_back(caller, queue::release(caller, &args.which, holder, args.expect.revision()).await?).await?
        }
        TaskCommand::Comment(CommentArgs { which, text: Some(text), expect }) => {
            let commit = comment::add(caller, &which, text, expect.revision()).await?;
            Reply::read(comment::list(&caller.after(commit.revision), &commit.value.into()).await?, Data::Comments)
        }
        TaskCommand::Comment(args) => Reply::read(comment::list(caller, &args.which).await?, Data::Comments),
    })
}

async fn list(caller: &Caller, args: FilterArgs, text: Option<String>, search: Option<String>) -> Result<Reply> {
    let FilterArgs { scope, status, assignee, limit } = args;
    let filter = TaskFilter { status: status.map(Into::into), assignee, text, search, limit, ..TaskFilter::default() };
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

async fn read_back(caller: &Caller, commit: Commit<Id>) -> Result<Reply> {
    task::get(&caller.after(commit.revision), &commit.value.into()).await.map(one)
}

fn one(task: Answer<Task>) -> Reply {
    Reply::read(task.map(Box::new), Data::Task)
}
