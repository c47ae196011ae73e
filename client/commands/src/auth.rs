//! `zyflow auth`.

use std::str::FromStr;

use clap::{Args, Subcommand};
use serde_json::json;
use zyflow_machine::id::ClusterTime;
use zyflow_machine::record::{CLIENTS, RightsChange, Role};
use zyflow_ops::permission::credential::{self, Target};
use zyflow_ops::permission::{self, Handover, NewToken};
use zyflow_ops::{Caller, Code, Commit, Failure, Result, Time};
use zyflow_stdx::time::wall_clock_ms;

use crate::options::length_ms;
use crate::{Data, Reply};

/// The subcommands of `zyflow auth`.
#[derive(Debug, Subcommand)]
pub enum AuthCommand {
    /// Show your name in the cluster and what you may do.
    Who,
    /// Check whether you, or another user, have a role; exits with 6 if not.
    Check {
        /// The role: reader, member or admin.
        #[arg(value_parser = Role::from_str)]
        role: Role,
        /// Only in this project [default: in all projects, and for the cluster itself].
        #[arg(long, value_name = "NAME")]
        project: Option<String>,
        /// Check this user, service account or node instead of yourself. Administrator certificates are not considered.
        #[arg(long = "of", value_name = "NAME")]
        whose: Option<String>,
    },
    /// List the users, service accounts, nodes and groups that have permissions.
    List {
        /// Show only this one.
        name: Option<String>,
    },
    /// Give a user, service account, node or group a role, replacing the previous one.
    Grant {
        /// Who gets the role; the group `clients` is everybody with a client certificate.
        name: String,
        /// reader (may read), member (may also change tasks and texts) or admin (may also change policies and rights).
        #[arg(value_parser = Role::from_str)]
        role: Role,
        /// Only in this project [default: in all projects, and for the cluster itself].
        #[arg(long, value_name = "NAME")]
        project: Option<String>,
    },
    /// Revoke a role from a user, service account, node or group.
    Revoke {
        /// Who loses the role.
        name: String,
        /// Take away the role in this project [default: the role for all projects; roles in single projects stay].
        #[arg(long, value_name = "NAME")]
        project: Option<String>,
    },
    /// Add a user to a group, or remove them from it.
    Group {
        /// Who is added or removed.
        name: String,
        /// The group; created if it doesn't exist.
        group: String,
        /// Remove them from the group.
        #[arg(long)]
        leave: bool,
    },
    /// Set the owner of a service account (an `agent` certificate); it never has more permissions than its owner.
    Owner {
        /// The agent.
        agent: String,
        /// Whom it works for.
        owner: String,
    },
    /// Create an access token for a program that can't use a certificate, or revoke one. The token is shown only once.
    Token(TokenArgs),
    /// List invitations, devices, node tokens and access tokens.
    Credentials {
        /// Show only those of this user or node.
        name: Option<String>,
    },
    /// Revoke one credential, such as a lost laptop. Its holder keeps their name, roles and other credentials.
    End {
        /// Its id, from `zyflow auth credentials`.
        #[arg(required_unless_present = "unlisted")]
        id: Option<String>,
        /// Instead, revoke this user's unlisted certificates: those issued by hand or by an earlier release.
        #[arg(long, value_name = "NAME", conflicts_with = "id")]
        unlisted: Option<String>,
    },
    /// Permanently remove a user, service account, node or group: certificates, tokens and open connections.
    Remove(RemoveArgs),
    /// After a restore from a backup, confirm that the permissions are correct; until then only administrators have
    /// access.
    Confirm,
}

/// The arguments of `zyflow auth token`.
#[derive(Debug, Args)]
pub struct TokenArgs {
    /// What the token is for.
    #[arg(required_unless_present = "end")]
    note: Option<String>,
    /// Highest role of the token; it never has more permissions than its owner.
    #[arg(long, default_value_t = Role::Reader, value_parser = Role::from_str)]
    role: Role,
    /// Limit the token to this project.
    #[arg(long, value_name = "NAME")]
    project: Option<String>,
    /// How long the token is valid, for example 12h or 90d.
    #[arg(long = "for", value_name = "TIME", default_value = "90d", value_parser = length_ms)]
    length_ms: u64,
    /// Revoke the token with this number, as `zyflow auth list` shows it, instead of creating one.
    #[arg(long, value_name = "NUMBER", value_parser = number)]
    end: Option<u64>,
    /// Owner of the token, if it isn't you; needs an administrator.
    #[arg(long = "of", value_name = "NAME")]
    whose: Option<String>,
}

/// The arguments of `zyflow auth remove`.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// A user, service account, group or node (`node-4`), even one that never joined.
    name: String,
    /// Release the tasks that they have claimed, and unassign their open tasks.
    #[arg(long, conflicts_with = "give_to")]
    free: bool,
    /// Release the tasks that they have claimed, and assign their open tasks to this person or agent.
    #[arg(long, value_name = "NAME")]
    give_to: Option<String>,
}

fn number(text: &str) -> Result<u64, String> {
    u64::from_str_radix(text, 16)
        .map_err(|_| format!("invalid token number `{text}`: `zyflow auth list` shows the numbers"))
}

/// Runs an auth command.
pub async fn run(caller: &Caller, command: AuthCommand) -> Result<Reply> {
    match command {
        AuthCommand::Who => Ok(Reply::new(Data::OwnPermissions(permission::own(caller).await?), None)),
        AuthCommand::Check { role, project, whose } => {
            let verdict = permission::check(caller, whose, role, project).await?;
            let failure = (!verdict.allowed).then(|| Failure::new(Code::Denied, &verdict.reason));
            Ok(Reply { failure, ..Reply::new(Data::fields(verdict), None) })
        }
        AuthCommand::List { name } => {
            Ok(Reply::new(Data::Principals(permission::list(caller, name.as_deref()).await?), None))
        }
        AuthCommand::Grant { name, role, project } => {
            let scope = permission::scope(caller, project.as_deref()).await?;
            change(caller, &name, RightsChange::Granted { scope, role }).await
        }
        AuthCommand::Revoke { name, project } => {
            let scope = permission::scope(caller, project.as_deref()).await?;
            change(caller, &name, RightsChange::Revoked { scope }).await
        }
        AuthCommand::Group { name, group, leave: false } => change(caller, &name, RightsChange::Joined { group }).await,
        AuthCommand::Group { name, group, leave: true } => change(caller, &name, RightsChange::Left { group }).await,
        AuthCommand::Owner { agent, owner } => change(caller, &agent, RightsChange::Owned { by: owner }).await,
        AuthCommand::Token(args) => token(caller, args).await,
        AuthCommand::Credentials { name } => {
            let mut all = credential::list(caller).await?;
            all.retain(|each| name.as_ref().is_none_or(|name| *name == each.holder));
            Ok(Reply::new(Data::Credentials(all), None))
        }
        AuthCommand::End { id, unlisted } => {
            let target = id.map_or_else(|| Target::UnlistedOf(unlisted.unwrap_or_default()), Target::Id);
            Ok(Reply::new(Data::Credentials(credential::revoke(caller, target).await?), None))
        }
        AuthCommand::Remove(args) => remove(caller, args).await,
        AuthCommand::Confirm => change(caller, CLIENTS, RightsChange::Confirmed).await,
    }
}

async fn change(caller: &Caller, name: &str, change: RightsChange) -> Result<Reply> {
    let data = if change == RightsChange::Confirmed { Data::Confirmed } else { Data::Principal };
    let Commit { revision, value, .. } = permission::change(caller, name, change).await?;
    let note = value.is_new.then(|| format!("{}: if that surprises you, check the spelling", was_unknown(name)));
    let data = value.principal.map_or_else(|| Data::Fields(json!({ "name": name })), data);
    Ok(Reply { note, ..Reply::new(data, Some(revision)) })
}

async fn token(caller: &Caller, args: TokenArgs) -> Result<Reply> {
    let owner = match args.whose {
        Some(owner) => owner,
        None => permission::own(caller).await?.name,
    };
    if let Some(number) = args.end {
        return change(caller, &owner, RightsChange::TokenEnded { number }).await;
    }
    let (note, until) = (args.note.unwrap_or_default(), Time(ClusterTime(wall_clock_ms() + args.length_ms)));
    let request = NewToken { owner: owner.clone(), note, role: args.role, project: args.project.clone(), until };
    let reply = Reply::written(permission::create_token(caller, request).await?, |token| {
        Data::Fields(json!({
            "token": token.to_string(),
            "number": format!("{:x}", token.number),
            "owner": owner,
            "until": until,
            "use": "send it in the header `authorization: Bearer TOKEN`, and save it now: it isn't shown again",
        }))
    });
    let scope = args.project.as_ref().map(|name| format!(" --project {name}")).unwrap_or_default();
    let lacks_role = permission::lacks_role_by_name(caller, &owner, args.project.as_deref()).await;
    let note = lacks_role.unwrap_or(false).then(|| {
        format!(
            "the token has no access yet, as {owner} has no role for it: run `zyflow auth grant {owner} {}{scope}`",
            args.role
        )
    });
    Ok(Reply { note, ..reply })
}

async fn remove(caller: &Caller, RemoveArgs { name, free, give_to }: RemoveArgs) -> Result<Reply> {
    let handover = if free || give_to.is_some() { Handover::Reassign(give_to.clone()) } else { Handover::Keep };
    let Commit { revision, created, value: tasks, .. } = permission::remove(caller, &name, handover).await?;
    let tasks_are = match give_to {
        _ if tasks.is_empty() => "they had no open tasks".to_owned(),
        Some(other) => format!("given to {other}"),
        None if free => "free".to_owned(),
        None => format!("still theirs: `zyflow auth remove {name} --free` or `--give-to NAME` changes that"),
    };
    let note = (!created.is_empty())
        .then(|| format!("{}: check the spelling. Nobody can join under this name any more", was_unknown(&name)));
    let mut item = json!({ "name": name, "removed": true, "tasks": tasks, "tasks_are": tasks_are });
    // An older node can't list them, and has recorded no issuers.
    let issued = credential::list(caller)
        .await
        .unwrap_or_default()
        .into_iter()
        .filter(|each| each.issuer == name && each.state == "active");
    let issued: Vec<_> = issued.map(|each| format!("{} ({} of {})", each.id, each.kind, each.holder)).collect();
    if !issued.is_empty() {
        item["issued"] = issued.into();
        item["issued_are"] = "still valid: revoke each with `zyflow auth end ID`".into();
    }
    Ok(Reply { note, ..Reply::new(Data::Fields(item), Some(revision)) })
}

fn was_unknown(name: &str) -> String {
    format!("`{name}` had no roles, groups or tokens before")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_lasts_as_long_as_is_said() {
        assert_eq!(length_ms("90d"), Ok(90 * 86_400_000));
        assert!(length_ms("soon").is_err() && length_ms("0d").is_err());
        assert_eq!(number("1f"), Ok(31));
        assert!(number("nightly").is_err());
    }
}
