//! `zyflow change create|write`: a change's text from a file, as if a checkout had saved it.
//!
//! The same plan as for a checkout's file: lines that are known keep their tasks, and what the text says of runtime fields is set with it. Unlike a checkout
//! the caller has seen the newest text, so what stands in it and not in the new one is deleted.

use super::change::ChangeArgs;
use super::context::Context;
use super::expect::ExpectArgs;
use super::report::{Failure, Output, Report};
use super::resolve;
use crate::code::Code;
use crate::coordinator::spec_block;
use crate::read::Document;
use serde_json::json;
use std::io::Read;
use std::path::{Path, PathBuf};
use zyflow_checkout::fields::{Runtime, complete};
use zyflow_checkout::globs::Globs;
use zyflow_checkout::plan::{Input, Origin, Side, Step, base_of, plan};
use zyflow_checkout::{FilePath, KnownText, Take};
use zyflow_machine::command::Body;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::Policy;
use zyflow_spec::{FILE_BYTES_MAX, Known, Strategies, Strategy};

#[derive(Debug, clap::Args)]
pub(super) struct CreateArgs {
    /// Path of its file within the project.
    path: String,
    /// Project of the new change.
    #[arg(long, value_name = "NAME")]
    project: String,
    /// Read its text from this file, or from standard input with - [default: no text].
    #[arg(long, value_name = "FILE")]
    pub(super) from: Option<PathBuf>,
}

#[derive(Debug, clap::Args)]
pub(super) struct WriteArgs {
    #[command(flatten)]
    which: ChangeArgs,
    /// Read the new text from this file, or from standard input with -.
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
    #[command(flatten)]
    expect: ExpectArgs,
}

pub(super) async fn create(context: &Context, args: CreateArgs) -> Result<Report, Failure> {
    let text = args.from.as_deref().map(read).transpose()?.unwrap_or_default();
    let client = context.client()?;
    let project = resolve::project(&client, context.read_now(), &args.project).await?.value;
    let path =
        FilePath::parse(&args.path).map_err(|error| Failure::new(Code::Usage, format!("{}: {error}", args.path)))?;
    if !Globs::new(&project.record.files).is_file(&path) {
        let files = project.record.files.join(", ");
        let message = format!(
            "{path} would be in no checkout, because project {} has only these files: {files}. Choose another path",
            args.project
        );
        return Err(Failure::new(Code::Usage, message));
    }
    let policy = &project.record.policy.value;
    let body = command(&args.path, project.id, &text, &Side::Absent, policy, Runtime::default());
    let body = body.expect("invariant: what isn't there yet is made");
    let (revision, created) = context.propose(&client, body, &format!("change {}", args.path)).await?;
    let id = created.first().map(ToString::to_string);
    let item = json!({ "id": id, "path": args.path, "project": args.project });
    Ok(Output::One { item, revision: Some(revision) }.into())
}

pub(super) async fn write(context: &Context, args: WriteArgs) -> Result<Report, Failure> {
    let text = read(&args.from)?;
    let client = context.client()?;
    let change =
        resolve::change(&client, context.read_now(), args.which.project.as_deref(), &args.which.change).await?;
    let project = resolve::project(&client, context.read_now(), &change.project).await?.value;
    let document = client.document(context.read_now(), change.id).await?;
    let side = Side::Live { change: change.id, text: known_text(&document.value, document.revision) };
    let runtime = runtime(&document.value);
    let policy = &project.record.policy.value;
    let revision = match command(&change.path, project.id, &text, &side, policy, runtime) {
        Some(body) => {
            let body = args.expect.wrap(change.id, body);
            context.propose(&client, body, &format!("change {}", change.path)).await?.0
        }
        None => document.revision,
    };
    let item = json!({ "id": change.id.to_string(), "path": change.path, "project": change.project });
    Ok(Output::One { item, revision: Some(revision) }.into())
}

/// The command that makes `text` the change's; `None` where it is that already.
pub(super) fn command(
    path: &str,
    project: RecordId,
    text: &str,
    cluster: &Side,
    policy: &Policy,
    runtime: Runtime,
) -> Option<Body> {
    let input = Input {
        path,
        project,
        agreed: None,
        known: &[],
        local: Some(text),
        origin: Origin::Saved,
        cluster,
        take: Some(Take::Local),
        is_deletion_confirmed: false,
        strategies: &Strategies::all(Strategy::SpecWins),
    };
    let Step::Propose(proposal) = plan(&input) else { return None };
    let base = base_of(&input, &proposal);
    let runtime = Runtime { policy: policy.clone(), ..runtime };
    Some(complete(*proposal, base, path, &runtime).body)
}

/// The runtime fields of its tasks.
pub(super) fn runtime(document: &Document) -> Runtime {
    let tasks = document.blocks.iter().filter_map(|row| Some((row.id, row.record.task.as_deref()?.clone())));
    Runtime { tasks: tasks.collect(), ..Runtime::default() }
}

pub(super) fn known_text(document: &Document, revision: Revision) -> KnownText {
    let blocks = document.blocks.iter().map(|row| Known { id: row.id, block: spec_block(&row.record) });
    KnownText { revision, blocks: blocks.collect() }
}

/// The text of a file, as all checkouts have it.
fn read(path: &Path) -> Result<String, Failure> {
    let failed = |error: std::io::Error| {
        let code = if error.kind() == std::io::ErrorKind::NotFound { Code::NotFound } else { Code::File };
        Failure::new(code, format!("cannot read {}: {error}; check the path and its permissions", path.display()))
    };
    // One byte more than allowed tells a file that is too large.
    let limit = u64::try_from(FILE_BYTES_MAX).unwrap_or(u64::MAX).saturating_add(1);
    let mut bytes = Vec::new();
    if path == Path::new("-") {
        std::io::stdin().take(limit).read_to_end(&mut bytes).map_err(failed)?;
    } else {
        std::fs::File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes)).map_err(failed)?;
    }
    let decoded = zyflow_spec::decode(&bytes);
    decoded.map(|(text, _)| text).map_err(|error| Failure::new(Code::Check, format!("{}: {error}", path.display())))
}
