//! `zyflow project policy`.

use std::collections::BTreeSet;

use clap::Args;
use clap::builder::BoolishValueParser;
use zyflow_checkout::fields::status_of;
use zyflow_machine::record::{Policy, Status, Strategy};
use zyflow_ops::project::{QueueRules, strategy_name};
use zyflow_ops::{Caller, Code, Failure, Result};
use zyflow_spec::{Convention, State};

use crate::options::ExpectArgs;
use crate::{Data, Reply};

/// Shows the policy; with options, changes those parts of it, which takes an administrator's certificate.
#[derive(Debug, Args)]
pub struct PolicyArgs {
    /// The project.
    name: String,
    /// How conflicts are resolved: STRATEGY for all fields, or FIELD=STRATEGY for one; may be repeated. Strategies are spec-wins (the file's
    /// value), runtime-wins (the cluster's value), last-write-wins, merge, manual and skip.
    #[arg(long = "strategy", value_name = "[FIELD=]STRATEGY")]
    strategies: Vec<String>,
    /// Which statuses may follow another, for example todo=in-progress,cancelled; may be repeated. `todo=any` allows all again.
    #[arg(long = "allow", value_name = "FROM=TO,..")]
    allow: Vec<String>,
    /// Statuses from weakest to strongest: where two people set different ones, the stronger wins. Empty restores the default order.
    #[arg(long, value_name = "STATUS,..")]
    order: Option<String>,
    /// How files write the status of tasks, for example kiro or kiro,~=blocked; empty means detected for each file (docs/dialects.md).
    #[arg(long, visible_alias = "dialect", value_name = "DIALECT[,MARK=STATUS..]")]
    convention: Option<String>,
    /// Whether the phases, parallel marks and waves of a plan make tasks wait.
    #[arg(long, value_name = "on|off", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    implied_order: Option<bool>,
    /// Whether finishing another worker's task is refused, instead of giving a warning.
    #[arg(long, value_name = "on|off", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    strict_claims: Option<bool>,
    #[command(flatten)]
    expect: ExpectArgs,
}

pub(crate) async fn run(caller: &Caller, args: PolicyArgs) -> Result<Reply> {
    let queue = QueueRules { implied_order: args.implied_order, strict_claims: args.strict_claims };
    let edit = |policy| changed(policy, &args);
    Ok(Reply::written(
        zyflow_ops::project::edit_policy(caller, &args.name, edit, queue, args.expect.revision()).await?,
        Data::Policy,
    ))
}

fn usage(message: String) -> Failure {
    Failure::new(Code::Usage, message)
}

fn changed(mut policy: Policy, args: &PolicyArgs) -> Result<Policy> {
    for text in &args.strategies {
        match text.split_once('=') {
            Some((field, name)) => drop(policy.strategies.insert(field.to_owned(), strategy(name)?)),
            None => policy.strategy = strategy(text)?,
        }
    }
    for text in &args.allow {
        let (from, to) = text.split_once('=').ok_or_else(|| {
            usage(format!("invalid rule `{text}`: write it as todo=in-progress,cancelled, or todo=any"))
        })?;
        let from = status(from)?;
        if to == "any" {
            policy.transitions.remove(&from);
        } else {
            policy.transitions.insert(from, statuses(to)?.into_iter().collect::<BTreeSet<_>>());
        }
    }
    if let Some(order) = &args.order {
        policy.order = statuses(order)?;
    }
    if let Some(text) = &args.convention {
        let parsed = (!text.is_empty()).then(|| text.parse::<Convention>()).transpose();
        policy.convention = parsed.map_err(|error| usage(error.to_string()))?.map(|convention| convention.to_string());
    }
    Ok(policy)
}

fn statuses(text: &str) -> Result<Vec<Status>> {
    text.split(',').filter(|word| !word.is_empty()).map(status).collect()
}

fn status(word: &str) -> Result<Status> {
    word.trim().parse::<State>().map(status_of).map_err(|error| usage(error.to_string()))
}

fn strategy(name: &str) -> Result<Strategy> {
    let all = [
        Strategy::SpecWins,
        Strategy::RuntimeWins,
        Strategy::LastWriteWins,
        Strategy::Merge,
        Strategy::Manual,
        Strategy::Skip,
    ];
    let wanted = name.trim().replace('-', "_").to_uppercase();
    all.into_iter().find(|strategy| strategy_name(*strategy) == wanted).ok_or_else(|| {
        usage(format!("unknown strategy `{name}`: choose from {}", all.map(strategy_name).map(option).join(", ")))
    })
}

/// A name in capitals as an option has it: `LAST_WRITE_WINS` is `last-write-wins`.
#[must_use]
pub fn option(name: &str) -> String {
    name.to_lowercase().replace('_', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(strategies: &[&str], allow: &[&str], order: Option<&str>, convention: Option<&str>) -> PolicyArgs {
        let owned = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        PolicyArgs {
            implied_order: None,
            strict_claims: None,
            name: "p".to_owned(),
            strategies: owned(strategies),
            allow: owned(allow),
            order: order.map(str::to_owned),
            convention: convention.map(str::to_owned),
            expect: ExpectArgs { expect: None },
        }
    }

    #[test]
    fn only_what_is_said_changes() {
        let before = Policy { convention: Some("kiro".to_owned()), ..Policy::default() };
        let policy = changed(before, &args(&["merge", "mark=SPEC_WINS"], &["todo=in-progress"], None, None)).unwrap();
        assert_eq!(policy.strategy, Strategy::Merge);
        assert_eq!(policy.strategy_for("mark"), Strategy::SpecWins);
        assert!(!policy.allows(Status::Todo, Status::Done));
        assert_eq!(policy.convention.as_deref(), Some("kiro"));
        let lifted = changed(policy, &args(&[], &["todo=any"], Some("done,todo"), Some(""))).unwrap();
        assert!(lifted.allows(Status::Todo, Status::Done));
        assert_eq!(lifted.stronger(Status::Done, Status::Todo), Some(Status::Todo));
        assert_eq!(lifted.convention, None);
    }

    #[test]
    fn what_there_isnt_is_refused_with_what_there_is() {
        let refused = |args: PolicyArgs| changed(Policy::default(), &args).unwrap_err().message;
        assert!(refused(args(&["best"], &[], None, None)).contains("choose from spec-wins, runtime-wins"));
        assert!(refused(args(&[], &["todo"], None, None)).contains("write it as todo=in-progress"));
        assert!(refused(args(&[], &["todo=finished"], None, None)).contains("there are todo, in-progress"));
        assert!(refused(args(&[], &[], None, Some("kirro"))).contains("no dialect is called"));
    }
}
