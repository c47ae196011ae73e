//! `zyflow checkout mode`: a folder comes to ZyFlow step by step, and can go back the same way.
//!
//! ```text
//!   observe ◀──────────▶ mirror ◀──────────▶ both
//!   not bound            --write off         --write clean or always
//! ```
//! Between mirror and both a checkout keeps what it has agreed on with the cluster, so what happened meanwhile is merged as usual. A checkout has
//! one setting for writing, and an observed folder has none, so a step back that gives up a setting says which command brings it back.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use serde_json::{Value, json};
use zyflow_api::v1;
use zyflow_machine::command::Body;
use zyflow_sdk::{Client, Code, Failure};

use super::{AddArgs, Keeper, TakeArg, WriteArg, absolute, add, all_nodes, bind};
use crate::checkout_preview::{effects, risks};
use crate::context::Context;
use crate::report::{Output, Report};

#[derive(Debug, Args)]
pub(crate) struct ModeArgs {
    /// The folder.
    path: PathBuf,
    /// The mode to go to [default: stay, and report whether the next step is safe].
    #[arg(value_enum)]
    mode: Option<Mode>,
    /// The project, for a folder that is only observed so far.
    #[arg(long, value_name = "NAME")]
    project: Option<String>,
    /// Which text to use for files of an observed folder that differ from the cluster's.
    #[arg(long, value_enum)]
    take: Option<TakeArg>,
    /// In mode both, when the edits of others may be written into files: clean or always [default: clean].
    #[arg(long, value_enum)]
    write: Option<WriteArg>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
enum Mode {
    /// Only report what would happen: nothing is sent or written.
    Observe,
    /// Edits in the folder go to the cluster; nothing is written into it.
    Mirror,
    /// The edits of others are written into the folder too.
    Both,
}

impl Mode {
    fn name(self) -> &'static str {
        match self {
            Self::Observe => "observe",
            Self::Mirror => "mirror",
            Self::Both => "both",
        }
    }
}

/// How a folder stands, and what its next step would do.
struct Standing {
    mode: Mode,
    project: String,
    keeper: Option<Keeper>,
    policy: v1::WritePolicy,
    dialect: Option<String>,
    files: Vec<Value>,
    /// Why the next step isn't safe.
    obstacle: Option<String>,
    /// Texts that it would replace.
    replaced: usize,
}

pub(super) async fn run(context: &Context, client: &Client, args: ModeArgs) -> Result<Report, Failure> {
    let policy = match (args.mode, args.write) {
        (Some(Mode::Both), Some(WriteArg::Always)) => v1::WritePolicy::Always,
        (Some(Mode::Both), None | Some(WriteArg::Clean)) => v1::WritePolicy::Clean,
        (_, None) => v1::WritePolicy::Off,
        (_, Some(_)) => {
            let message =
                "--write needs the mode `both`, and takes clean or always: to write nothing, choose the mode `mirror`";
            return Err(Failure::new(Code::Usage, message));
        }
    };
    let path = absolute(&args.path).await?;
    let now = standing(context, client, &path, &args).await?;
    let to = args.mode.unwrap_or(now.mode);
    let stays = to == now.mode && (args.write.is_none() || policy == now.policy);
    if stays || (to > now.mode && now.obstacle.is_some()) {
        return Ok(report(context, now));
    }
    if to == Mode::Mirror && matches!(args.take, Some(TakeArg::Cluster)) {
        return Err(Failure::new(
            Code::Usage,
            "a mirror writes no file, so it can't take the cluster's text: use --take merge, or the mode `both`",
        ));
    }
    if now.replaced > 0 {
        context.confirm(&format!("Files that this step overwrites: {}. Continue?", now.replaced))?;
    }
    let way_back = way_back(&path, &now, to);
    if to == Mode::Observe {
        context.confirm(&format!("Stop syncing {path}? Its files stay."))?;
    }
    let before = match point(context, client, to).await {
        Ok(point) => Some(point),
        // A step back changes nothing in the cluster, and has to work without it.
        Err(_) if to < now.mode => None,
        Err(failure) => return Err(failure),
    };
    let mut failure = None;
    match (&now.keeper, to) {
        (None, _) => {
            let write = (to == Mode::Mirror).then_some(WriteArg::Off).or(args.write);
            let args = AddArgs {
                consent: super::Consent { allow_other_files: false },
                path: args.path,
                project: now.project,
                take: args.take,
                write,
                dialect: None,
                dry_run: false,
            };
            failure = add(context, client, args).await?.failure;
        }
        (Some(keeper), Mode::Observe) => {
            let request = v1::CheckoutRemoveRequest { path: path.clone() };
            keeper.ask(context, client, |mut admin| async move { admin.checkout_remove(request).await }).await?;
        }
        (Some(keeper), Mode::Mirror | Mode::Both) => {
            let request = v1::CheckoutAddRequest {
                path: path.clone(),
                project: now.project,
                policy: Some(policy.into()),
                only_policy: true,
                ..Default::default()
            };
            bind(context, client, keeper, &request).await?;
        }
    }
    let mut item = json!({ "path": path, "was": now.mode.name(), "mode": to.name(), "undo_point": before });
    if let Some(way_back) = way_back {
        context.note(&mut item, &way_back);
    }
    Ok(Report { output: Output::One { item, revision: None }, failure })
}

/// How to get the settings back that a step gives up, where naming the old mode again isn't enough.
fn way_back(path: &str, now: &Standing, to: Mode) -> Option<String> {
    let is_always = now.policy == v1::WritePolicy::Always;
    let project = &now.project;
    let command = match (to, &now.dialect) {
        (Mode::Observe, Some(dialect)) => {
            let write = match now.mode {
                Mode::Both if is_always => "always",
                Mode::Both => "clean",
                Mode::Observe | Mode::Mirror => "off",
            };
            format!("add {path} --project {project} --write {write} --dialect '{dialect}'")
        }
        (Mode::Observe, None) if is_always => format!("mode {path} both --project {project} --write always"),
        (Mode::Mirror, _) if is_always => format!("mode {path} both --write always"),
        (Mode::Observe | Mode::Mirror | Mode::Both, _) => return None,
    };
    Some(format!("this step discards a setting of the checkout. To restore it, run `zyflow checkout {command}`"))
}

async fn standing(context: &Context, client: &Client, path: &str, args: &ModeArgs) -> Result<Standing, Failure> {
    let (answers, unanswered) = all_nodes(context, client).await?;
    let mut bound = Vec::new();
    for (keeper, answer) in answers {
        for item in answer.checkouts {
            if let Some(checkout) = item.checkout.filter(|checkout| checkout.path == path) {
                bound.push(of_checkout(keeper.clone(), checkout, &item.files));
            }
        }
    }
    // This machine's agent is asked first, and its folder is the one that is meant.
    if bound.len() > 1 && !matches!(bound[0].keeper, Some(Keeper::Agent(_))) {
        return Err(Failure::new(
            Code::Ambiguous,
            format!("several nodes have a checkout at {path}: choose one with --node"),
        ));
    }
    if let Some(found) = bound.into_iter().next() {
        if args.project.as_ref().is_some_and(|project| *project != found.project) {
            return Err(Failure::new(
                Code::Exists,
                format!("{path} is a checkout of project {}: leave out --project", found.project),
            ));
        }
        return Ok(found);
    }
    if let Some(failure) = unanswered {
        // Whoever doesn't answer may have the folder.
        return Err(failure);
    }
    let project = args.project.clone().ok_or_else(|| {
        Failure::new(Code::Usage, format!("{path} isn't a checkout yet: name its project with --project"))
    })?;
    let files = effects(context, client, &args.path, &project, args.take.map(Into::into)).await?;
    let (waiting, replaced) = risks(&files);
    let obstacle = (waiting > 0).then(|| {
        format!("files differ from the cluster's ({waiting}). Choose a version with --take merge, local or cluster")
    });
    let policy = v1::WritePolicy::Unspecified;
    Ok(Standing { mode: Mode::Observe, project, keeper: None, policy, dialect: None, files, obstacle, replaced })
}

fn of_checkout(keeper: Keeper, checkout: v1::Checkout, files: &[v1::CheckoutFile]) -> Standing {
    let policy = checkout.policy();
    let mode = if policy == v1::WritePolicy::Off { Mode::Mirror } else { Mode::Both };
    let held =
        files.iter().filter(|file| matches!(file.state(), v1::FileState::Conflict | v1::FileState::Paused)).count();
    let held = (held > 0).then(|| format!("files wait for a decision ({held}); see the list"));
    let what = |file: &v1::CheckoutFile| match file.state() {
        v1::FileState::Synced => "the same in the cluster".to_owned(),
        v1::FileState::Unsynced => format!("brought up to date in mode both; now {}", file.reason),
        v1::FileState::Unspecified | v1::FileState::Parked | v1::FileState::Paused | v1::FileState::Conflict => {
            file.reason.clone()
        }
    };
    let files = files.iter().map(|file| json!({ "path": file.path, "what": what(file) })).collect();
    let obstacle = checkout.paused.or(checkout.offline).or(held).filter(|_| mode == Mode::Mirror);
    let (project, dialect) = (checkout.project, checkout.convention);
    Standing { mode, project, keeper: Some(keeper), policy, dialect, files, obstacle, replaced: 0 }
}

fn report(context: &Context, now: Standing) -> Report {
    let mode = now.mode.name();
    let failure = now.obstacle.map(|why| {
        Failure::new(Code::Precondition, format!("the mode stays {mode}, and the next step isn't safe yet: {why}"))
    });
    if failure.is_none() {
        context.remark(&match (now.mode, now.replaced) {
            (Mode::Observe, 0) => "the mode is observe. The step to mirror is safe: it replaces no text".to_owned(),
            (Mode::Observe, replaced) => {
                format!("the mode is observe. Files that the next steps overwrite: {replaced}")
            }
            (Mode::Mirror, _) => {
                "the mode is mirror. The step to both is safe: the edits of others are merged into the files".to_owned()
            }
            (Mode::Both, _) => "the mode is both: there is no further step".to_owned(),
        });
    }
    Report { output: Output::List { columns: &["path", "what"], items: now.files, revision: None }, failure }
}

/// What `zyflow rollback` takes to go back to before the step: a new point, or the bare revision for somebody who may not make points.
async fn point(context: &Context, client: &Client, to: Mode) -> Result<String, Failure> {
    let at = client.revision(context.read_now()).await?;
    let name = format!("before-{}-{at}", to.name());
    let body = Body::CreatePoint {
        name: name.clone(),
        at: Some(at),
        note: "a checkout changed its mode".to_owned(),
        is_automatic: true,
    };
    match context.propose(client, body, &format!("rollback point {name}")).await {
        Ok(_) => Ok(name),
        Err(failure) if failure.code == Code::Denied => Ok(at.to_string()),
        Err(failure) => Err(failure),
    }
}
