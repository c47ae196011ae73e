//! `zyflow import`: tasks of other programs, first as lines of task files, then with all that the other program knew of them.

mod limits;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::path::PathBuf;

use serde_json::json;
use zyflow_admin::import::known::{self, Line};
use zyflow_admin::import::place::Places;
use zyflow_admin::import::{File, Program, Source, dependencies, fit, read};
use zyflow_checkout::fields::{Runtime, written};
use zyflow_checkout::reconcile::Side;
use zyflow_machine::command::{BlockOp, BlockRef, Body, EditMode};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::{Project, Status};
use zyflow_ops::coordinator::Change;
use zyflow_ops::{accepted, change, resolve};
use zyflow_sdk::read::{Consistency, Document, Read, Row};
use zyflow_sdk::{Client, Code, Failure, Session};

use super::context::Context;
use super::report::{Output, Report};

/// Operations in one command: those of a few thousand tasks, with notes of usual length far below a command's limit.
const OPS_PER_COMMAND: usize = 4_000;

/// Bytes of notes, labels and lines in one command.
const BYTES_PER_COMMAND: usize = 2 << 20;

#[derive(Debug, clap::Args)]
pub(super) struct ImportArgs {
    /// The other program's file, or the folder that has it.
    path: PathBuf,
    /// Project that the tasks go to.
    #[arg(long, value_name = "NAME")]
    project: String,
    /// Program that wrote the file [default: detected].
    #[arg(long, value_name = "PROGRAM", value_enum)]
    from: Option<Program>,
    /// Where tasks go that have no file of their own [default: openspec/changes/imported-PROGRAM/tasks.md].
    #[arg(long, value_name = "PATH")]
    into: Option<String>,
    /// Import only this project of a database that has several.
    #[arg(long, value_name = "ID")]
    only: Option<String>,
    /// Only show what would be imported.
    #[arg(long)]
    dry_run: bool,
}

/// What the cluster has of one file.
struct Found {
    /// The change that it is, where there is one.
    there: Option<There>,
    /// For each of its tasks, the one that it is there.
    known: Vec<Option<RecordId>>,
}

/// A change as it was read.
struct There {
    id: RecordId,
    revision: Revision,
    document: Document,
    change: Change,
}

/// The lines that one file gets.
enum Lines {
    /// It has all of its tasks.
    Complete,
    /// Its whole text, with the tasks that are missing.
    Text(String),
    /// The tasks that are missing stay out, for this reason.
    LeftOut(&'static str),
}

/// How many tasks of one file come, get a field, stay as they are, and don't come.
struct Counts {
    added: usize,
    updated: usize,
    unchanged: usize,
    left_out: usize,
}

struct Import<'c> {
    context: &'c Context,
    client: Client,
    project: Row<Project>,
    session: Session,
}

pub(super) async fn run(context: &Context, args: ImportArgs) -> Result<Report, Failure> {
    let mut source = read(&args.path, args.from, args.only.as_deref(), args.into.as_deref())?;
    if source.files.is_empty() {
        tell(&source.notes);
        return Err(Failure::new(Code::NotFound, format!("{} has no tasks to import", args.path.display())));
    }
    let client = context.client()?;
    let project = resolve::project(&client, context.read_now(), &args.project).await?.value;
    let session = Session::new(client.clone(), context.author(), 0);
    let import = Import { context, client, project, session };
    let project = &import.project.record;

    let places = import.places(&source).await?;
    import.gather(&mut source, &places).await?;
    let found = import.find(&source, &places).await?;
    let lines: Vec<Lines> = source.files.iter().zip(&found).map(|(file, found)| found.lines(file, project)).collect();
    limits::check(&source, &found, &lines, &places, project)?;
    let ids = ids(&source, &found, |nth| matches!(lines[nth], Lines::Text(_)));
    dependencies::keep_possible(&mut source, &ids, found.iter().filter_map(Found::change));
    let each = || source.files.iter().zip(&found).zip(&lines);
    let counts: Vec<Counts> = each().map(|((file, found), lines)| found.counts(file, lines, &ids)).collect();
    tell(&source.notes);
    tell(&left_out(&lines, &counts));
    tell(&forbidden(&source, &found, &lines, project));

    let mut point = None;
    if !args.dry_run && counts.iter().any(|counts| counts.added + counts.updated > 0) {
        point = Some(import.create_point().await?);
        for ((file, found), lines) in each() {
            if let Lines::Text(text) = lines {
                import.write(file, found.there.as_ref(), text).await?;
            }
        }
        import.set_fields(&source).await?;
        // A session that can't be closed in time expires by itself.
        let _ = import.session.end(context.within()).await;
    }
    match &point {
        Some(point) => context.remark(&format!("to undo it: zyflow rollback {point} --project {}", args.project)),
        None if args.dry_run => context.remark("nothing was imported, because of --dry-run"),
        None => context.remark("nothing was imported: there is no task to add, and no unset field to fill in"),
    }
    let item = |((file, found), counts): ((&File, &Found), &Counts)| {
        json!({
            "change": found.change().map_or(&file.path, |change| &change.path), "added": counts.added,
            "updated": counts.updated, "unchanged": counts.unchanged, "left_out": counts.left_out, "point": point,
        })
    };
    let items = source.files.iter().zip(&found).zip(&counts).map(item).collect();
    let columns = &["change", "added", "updated", "unchanged", "left_out"];
    Ok(Output::List { columns, items, revision: None }.into())
}

/// Notes are also told to programs, as they are about what isn't there.
fn tell(notes: &[String]) {
    for note in notes {
        // A closed stderr changes nothing.
        let _ = writeln!(std::io::stderr(), "{note}");
    }
}

/// The tasks of an import by their names. Those that the n-th file still gets, where `adds` says so, are numbered instead.
fn ids(source: &Source, found: &[Found], adds: impl Fn(usize) -> bool) -> BTreeMap<String, BlockRef> {
    let (mut ids, mut new) = (BTreeMap::new(), (0..).map(BlockRef::New));
    for (nth, (file, found)) in source.files.iter().zip(found).enumerate() {
        for (task, known) in file.tasks.iter().zip(&found.known) {
            let id = known.map(BlockRef::Known).or_else(|| new.next().filter(|_| adds(nth)));
            ids.extend(id.map(|id| (task.name.clone(), id)));
        }
    }
    ids
}

/// Why tasks are left out, with how many.
fn left_out(lines: &[Lines], counts: &[Counts]) -> Vec<String> {
    let mut reasons: BTreeMap<&str, usize> = BTreeMap::new();
    for (lines, counts) in lines.iter().zip(counts) {
        if let Lines::LeftOut(reason) = lines {
            *reasons.entry(reason).or_default() += counts.left_out;
        }
    }
    reasons.iter().map(|(reason, count)| format!("tasks that were left out, because {reason}: {count}")).collect()
}

/// The steps of status that the project doesn't allow, with how many tasks would take each.
fn forbidden(source: &Source, found: &[Found], lines: &[Lines], project: &Project) -> Vec<String> {
    let mut steps: BTreeMap<(Status, Status), usize> = BTreeMap::new();
    for ((file, found), lines) in source.files.iter().zip(found).zip(lines) {
        let all = fit::steps(file, &found.known, found.change(), matches!(lines, Lines::Text(_)));
        for step in all.into_iter().filter(|(from, to)| !project.policy.value.allows(*from, *to)) {
            *steps.entry(step).or_default() += 1;
        }
    }
    let told = steps.iter().map(|((from, to), count)| {
        format!("tasks that stay {from}, because project {} forbids the transition to {to}: {count}", project.name)
    });
    told.collect()
}

impl Found {
    fn change(&self) -> Option<&Change> {
        self.there.as_ref().map(|there| &there.change)
    }

    fn lines(&self, file: &File, project: &Project) -> Lines {
        if let Some(text) = &file.text {
            return if self.there.is_some() { Lines::Complete } else { Lines::Text(text.clone()) };
        }
        if self.known.iter().all(Option::is_some) {
            return Lines::Complete;
        }
        if self.there.is_none() && file.is_gone {
            return Lines::LeftOut("their change was archived or deleted");
        }
        if self.there.is_none() && file.is_mirrored && !limits::is_synced(&file.path, project) {
            return Lines::LeftOut("the project doesn't sync the file of their change");
        }
        let now = self.change().map(|change| change.blocks.iter().map(|part| part.block.print()).collect::<String>());
        let text = fit::with_missing(file, &self.known, now.as_deref(), &title(&file.path));
        text.map_or(Lines::LeftOut("the file of their change has no line with their title"), Lines::Text)
    }

    fn counts(&self, file: &File, lines: &Lines, ids: &BTreeMap<String, BlockRef>) -> Counts {
        // A file that comes as it stands is one task.
        let (all, there) = match file.text {
            Some(_) => (1, usize::from(self.there.is_some())),
            None => (file.tasks.len(), self.known.iter().flatten().count()),
        };
        let updated = self.change().map_or(0, |change| fit::fields(file, &self.known, change, ids).len());
        let added = if matches!(lines, Lines::Text(_)) { all - there } else { 0 };
        Counts { added, updated, unchanged: there - updated, left_out: all - there - added }
    }
}

impl Import<'_> {
    /// What is there already, as of now.
    fn read(&self) -> Read {
        Read { consistency: Consistency::Linearizable, ..self.context.read_now() }
    }

    async fn places(&self, source: &Source) -> Result<Places, Failure> {
        let found = self.client.changes(self.read(), self.project.id).await?.value;
        Ok(Places::new(found.into_iter().filter_map(|row| Some((row.record?.path, row.id))).collect(), source))
    }

    async fn there(&self, path: &str, id: RecordId) -> Result<There, Failure> {
        let found = self.client.document(self.read(), id).await?;
        let change = Change::new(path, &found.value, &self.project.record.policy.value);
        Ok(There { id, revision: found.revision, document: found.value, change })
    }

    /// The tasks of a change, with the titles that they were imported with where nothing else tells which they are.
    async fn lines_of(&self, there: &There) -> Result<Vec<Line>, Failure> {
        let mut lines = known::lines(&there.change);
        let revisions: BTreeSet<Revision> = lines.iter().filter_map(|line| line.first_titled).collect();
        for revision in revisions {
            let then = match self.client.document(Read { at: Some(revision), ..self.read() }, there.id).await {
                Ok(then) => Change::new(&there.change.path, &then.value, &there.change.policy),
                // The history doesn't reach that far any more.
                Err(error) if error.code() == Code::Revision => continue,
                Err(error) => return Err(error.into()),
            };
            let mut titles: BTreeMap<RecordId, String> =
                known::lines(&then).into_iter().map(|line| (line.id, line.title)).collect();
            for line in lines.iter_mut().filter(|line| line.first_titled == Some(revision)) {
                if let Some(title) = titles.remove(&line.id) {
                    line.title = title;
                }
            }
        }
        Ok(lines)
    }

    /// Gives each task to the file that it stands in already: where there are several, others may have come or gone since.
    async fn gather(&self, source: &mut Source, places: &Places) -> Result<(), Failure> {
        // The files that are made for the import are parts of one list.
        let mut parts = source.files.iter().filter(|file| file.is_made());
        let made = parts.next().cloned().map(|mut first| {
            first.tasks.extend(parts.flat_map(|part| part.tasks.iter().cloned()));
            first
        });
        let mirrored: Vec<&File> = source.files.iter().filter(|file| file.is_mirrored).collect();
        let mut homes = BTreeMap::new();
        for file in made.iter().chain(mirrored) {
            let (around, own) = (places.around(file), places.of(file));
            if file.is_mirrored && around.len() == usize::from(own.is_some()) {
                continue;
            }
            let (mut lines, mut paths) = (Vec::new(), BTreeMap::new());
            for (path, id) in around {
                let more = self.lines_of(&self.there(path, id).await?).await?;
                let home = if own == Some((path, id)) { &file.path } else { path };
                paths.extend(more.iter().map(|line| (line.id, home)));
                lines.extend(more);
            }
            for (task, id) in file.tasks.iter().zip(known::known(file, &lines)) {
                homes.extend(id.and_then(|id| paths.get(&id)).map(|path| (task.name.clone(), (*path).clone())));
            }
        }
        source.gather(&homes);
        Ok(())
    }

    /// What the cluster has of each file.
    async fn find(&self, source: &Source, places: &Places) -> Result<Vec<Found>, Failure> {
        let mut found = Vec::new();
        for file in &source.files {
            found.push(self.find_file(file, places).await?);
        }
        Ok(found)
    }

    async fn find_file(&self, file: &File, places: &Places) -> Result<Found, Failure> {
        let Some((path, id)) = places.of(file) else {
            return Ok(Found { there: None, known: vec![None; file.tasks.len()] });
        };
        let there = self.there(path, id).await?;
        let known = known::known(file, &self.lines_of(&there).await?);
        Ok(Found { there: Some(there), known })
    }

    /// A name for the moment before, so that one command undoes all.
    async fn create_point(&self) -> Result<String, Failure> {
        let at = self.client.revision(self.read()).await?;
        let name = format!("before-import-{at}");
        let note = format!("import into project {}", self.project.record.name);
        let body = Body::CreatePoint { name: name.clone(), at: Some(at), note, is_automatic: true };
        self.propose(body, "the rollback point").await?;
        Ok(name)
    }

    async fn propose(&self, body: Body, what: &str) -> Result<Revision, Failure> {
        let outcome = self.session.propose(body, self.context.within()).await?;
        let failed = |failure: Failure| {
            let next = "The import stopped there; repeat it to continue, or undo it with the newest point of `zyflow point list`";
            Failure::new(failure.code, format!("{}. {next}", failure.message))
        };
        Ok(accepted(outcome, what).map_err(failed)?.0)
    }

    /// A new file, or new lines in one that is there. It is an edit of the text that was read, so what others have written since stays.
    async fn write(&self, file: &File, there: Option<&There>, text: &str) -> Result<(), Failure> {
        let (side, runtime) = match there {
            None => (Side::Absent, Runtime::default()),
            Some(There { id, revision, document, .. }) => {
                let text = change::known_text(document, *revision);
                (Side::Live { change: *id, text }, change::runtime(document))
            }
        };
        let policy = &self.project.record.policy.value;
        if let Some(body) = change::command(&file.path, self.project.id, text, &side, policy, runtime) {
            self.propose(body, &format!("change {}", file.path)).await?;
        }
        Ok(())
    }

    /// What the lines don't say. All tasks are there by now, so each can wait for any other.
    async fn set_fields(&self, source: &Source) -> Result<(), Failure> {
        if source.files.iter().all(|file| file.tasks.is_empty()) {
            return Ok(());
        }
        let found = self.find(source, &self.places(source).await?).await?;
        let ids = ids(source, &found, |_| false);
        for (file, found) in source.files.iter().zip(&found) {
            let Some(there) = &found.there else { continue };
            for ops in commands(fit::fields(file, &found.known, &there.change, &ids)) {
                let (change, base) = (there.id, there.revision);
                let body = Body::Edit { change, base, mode: EditMode::Merge, ops, conflicts: Vec::new() };
                self.propose(body, &format!("change {}", there.change.path)).await?;
            }
        }
        Ok(())
    }
}

/// The operations in commands of a size that the cluster takes; those of one task stay together.
fn commands(tasks: Vec<Vec<BlockOp>>) -> Vec<Vec<BlockOp>> {
    let (mut commands, mut bytes) = (vec![Vec::new()], 0);
    for ops in tasks {
        let size: usize = ops.iter().map(text_bytes).sum();
        let last = commands.last().map_or(0, Vec::len);
        if last > 0 && (last + ops.len() > OPS_PER_COMMAND || bytes + size > BYTES_PER_COMMAND) {
            commands.push(Vec::new());
            bytes = 0;
        }
        bytes += size;
        commands.last_mut().expect("invariant: it begins with one").extend(ops);
    }
    commands.retain(|ops| !ops.is_empty());
    commands
}

fn text_bytes(op: &BlockOp) -> usize {
    if let BlockOp::SetText { lead, text, .. } = op {
        return lead.len() + text.len();
    }
    let BlockOp::SetFields { fields, .. } = op else { return 0 };
    fields.iter().filter_map(written).map(|value| value.len()).sum()
}

/// The title of a made file: the name of its folder.
fn title(path: &str) -> String {
    let folder = path.rsplit('/').nth(1).unwrap_or("Imported");
    folder.replace('-', " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_takes_as_many_tasks_as_fit() {
        use zyflow_machine::command::TaskField;
        let note = |bytes: usize| {
            let fields = vec![TaskField::Note("x".repeat(bytes))];
            vec![BlockOp::SetFields { block: BlockRef::New(0), fields }]
        };
        let sizes = |tasks| commands(tasks).iter().map(Vec::len).collect::<Vec<_>>();
        assert_eq!(sizes(vec![]), Vec::<usize>::new());
        assert_eq!(sizes(vec![note(1); OPS_PER_COMMAND + 1]), [OPS_PER_COMMAND, 1]);
        assert_eq!(sizes(vec![note(BYTES_PER_COMMAND / 2); 3]), [2, 1]);
    }
}
