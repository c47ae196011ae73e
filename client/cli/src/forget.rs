//! `zyflow forget`: a secret that was pasted into a task goes from every version on every node.
//!
//! The text never stands in the arguments, where the shell's history and every process of the machine could read it.

use std::collections::BTreeMap;
use std::io::{IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use zyflow_api::v1;
use zyflow_api::v1::forget_status_response::Node;
use zyflow_crypto::backup::object_name;
use zyflow_machine::forget::{MARK, TEXT_BYTES_MIN};
use zyflow_sdk::backup::place::Place;
use zyflow_sdk::{Code, Failure};

use super::cluster::{Admin, at_leader};
use super::context::Context;
use super::report::{Output, Report};

/// How often the nodes are asked how far they are.
const LOOK: Duration = Duration::from_millis(500);

/// How long nodes are waited for that are at it.
const AT_IT_MAX: Duration = Duration::from_mins(1);

/// More than any key or password has.
const TEXT_BYTES_MAX: u64 = 64 << 10;

#[derive(Debug, Args)]
pub(super) struct ForgetArgs {
    /// File with the secrets, one per line [default: standard input, or a prompt].
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Only show how many tasks and older versions contain it.
    #[arg(long)]
    dry_run: bool,
    /// Also list the files of this backup that still contain it: a folder, or `s3://BUCKET/PREFIX`; may be repeated.
    #[arg(long, value_name = "DEST")]
    backup: Vec<String>,
}

pub(super) async fn run(context: &Context, args: ForgetArgs) -> Result<Report, Failure> {
    let places = args.backup.iter().map(|dest| Place::parse(dest)).collect::<Result<Vec<_>, _>>()?;
    let texts = texts(args.file.as_deref())?;
    let found = ask(context, &texts, true).await?;
    let Some(first) = found.first else {
        // Perhaps it was forgotten before, and a node was away.
        let left = if args.dry_run { left(context, 0).await? } else { wait(context, 0).await? };
        return Err(not_found(&left));
    };
    let backups = holding(&places, first).await?;
    let mut item = json!({ "records": found.records, "older_versions": found.versions, "since_revision": first });
    if args.dry_run {
        item["backups"] = backups.into();
        return Ok(Output::One { item, revision: None }.into());
    }
    context.confirm(&format!(
        "{} records and {} older versions contain it, since revision {first}. Permanently replace it with `{MARK}` everywhere?",
        found.records, found.versions
    ))?;
    let done = ask(context, &texts, false).await?;
    let revision = done.revision.unwrap_or_default();
    let left = wait(context, revision).await?;
    item["forgotten_at"] = revision.into();
    item["agents"] = agents(context, revision).await?.into();
    item["backups"] = backups.into();
    item["then"] =
        "change the secret itself: git, editors, offline agents and earlier readers may still have it. Start new \
                    backups with `zyflow backup create DEST` and delete the older ones"
            .into();
    Ok(Report { output: Output::One { item, revision: None }, failure: not_gone(&left) })
}

/// The agents' checkouts that have not confirmed it yet. Nodes know the agents that have called since they started.
async fn agents(context: &Context, revision: u64) -> Result<Vec<String>, Failure> {
    let mut all = context.client()?.workstations(context.within()).await.unwrap_or_default();
    all.sort_by_key(|each| each.contact_ms);
    let mut newest = BTreeMap::new();
    for v1::Workstation { person, machine, checkouts, .. } in all {
        newest.extend(
            checkouts
                .into_iter()
                .map(|each| (format!("{} on {machine} ({person})", each.path), (each.forgotten, each.is_git))),
        );
    }
    let remains = |(place, (forgotten, is_git))| {
        let when = if is_git { "as long as git has it" } else { "until it has synced" };
        (is_git || forgotten < revision).then(|| format!("a copy may remain in {place} {when}"))
    };
    Ok(newest.into_iter().filter_map(remains).collect())
}

/// That nobody has such a text, as far as the nodes could be asked.
fn not_found(left: &[Node]) -> Failure {
    if left.is_empty() {
        let message = "no task, comment, conflict or name contains that text on any node, now or in its history: there is nothing to forget";
        return Failure::new(Code::NotFound, message);
    }
    let nodes = left.iter().map(|node| match node {
        Node { node_id, is_away: true, .. } => format!("node {node_id} is unreachable"),
        Node { node_id, left, .. } => {
            format!("node {node_id} is still removing texts from an earlier `forget` ({left})")
        }
    });
    let message = format!(
        "no node that answered has that text in a task, comment, conflict or name, now or in its history, but {}. Repeat the command later to \
         check",
        nodes.collect::<Vec<_>>().join(", ")
    );
    Failure::new(Code::Behind, message)
}

/// That nodes still have what was forgotten; `None` = they don't.
fn not_gone(left: &[Node]) -> Option<Failure> {
    let nodes: Vec<String> = left.iter().map(|node| format!("node {}: {}", node.node_id, node.left)).collect();
    let message = format!(
        "the text can no longer be read, but it isn't gone from all disks yet: {}. Repeat the command later to check",
        nodes.join("; ")
    );
    (!left.is_empty()).then(|| Failure::new(Code::Behind, message))
}

async fn ask(context: &Context, texts: &[String], only_look: bool) -> Result<v1::ForgetResponse, Failure> {
    at_leader(context, |mut admin: Admin, timeout_ms| {
        let texts = texts.to_vec();
        async move { admin.forget(v1::ForgetRequest { texts, only_look, timeout_ms }).await }
    })
    .await
}

/// The nodes that aren't done, or can't be asked.
async fn left(context: &Context, revision: u64) -> Result<Vec<Node>, Failure> {
    let asked = at_leader(context, |mut admin: Admin, _timeout_ms| async move {
        admin.forget_status(v1::ForgetStatusRequest { revision }).await
    });
    let mut left = asked.await?.nodes;
    left.retain(|node| !node.left.is_empty());
    Ok(left)
}

/// The nodes that aren't done when the time is up. Those that are at it are waited for longer: checkouts keep a replaced file for half a minute.
async fn wait(context: &Context, revision: u64) -> Result<Vec<Node>, Failure> {
    let (begun, mut is_told) = (Instant::now(), false);
    loop {
        let left = left(context, revision).await?;
        let longest =
            if left.iter().all(|node| node.is_away) { context.within() } else { context.within().max(AT_IT_MAX) };
        if left.is_empty() || begun.elapsed() + LOOK >= longest {
            return Ok(left);
        }
        if std::io::stderr().is_terminal() && !std::mem::replace(&mut is_told, true) {
            // A courtesy: a closed stderr changes nothing.
            let _ =
                writeln!(std::io::stderr(), "the text can no longer be read; waiting until it is gone from all disks");
        }
        sleep(LOOK).await;
    }
}

/// The objects of backups that hold something of that revision or later: all were made before anything was forgotten.
async fn holding(places: &[Place], first: u64) -> Result<Vec<Value>, Failure> {
    let mut found = Vec::new();
    for place in places {
        for number in place.list().await? {
            let (header, _) = place.header(number).await?;
            if header.last >= first {
                found.push(format!("{place}: {}", object_name(number)).into());
            }
        }
    }
    Ok(found)
}

/// The lines of a file, of standard input, or of whoever is asked.
fn texts(file: Option<&Path>) -> Result<Vec<String>, Failure> {
    let failed =
        |what: String| move |error: std::io::Error| Failure::new(Code::File, format!("{what} can't be read: {error}"));
    let mut bytes = Vec::new();
    if let Some(file) = file {
        let opened = std::fs::File::open(file).map_err(failed(file.display().to_string()))?;
        opened.take(TEXT_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(failed(file.display().to_string()))?;
    } else if std::io::stdin().is_terminal() {
        let line = rpassword::prompt_password("Text to forget (not shown while you type): ");
        bytes = line.map_err(failed("the terminal".to_owned()))?.into_bytes();
    } else {
        let stdin = std::io::stdin().lock();
        stdin.take(TEXT_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(failed("standard input".to_owned()))?;
    }
    lines(&bytes).map_err(|message| Failure::new(Code::Usage, message))
}

fn lines(bytes: &[u8]) -> Result<Vec<String>, String> {
    if u64::try_from(bytes.len()).is_ok_and(|length| length > TEXT_BYTES_MAX) {
        return Err(format!("the text is longer than {TEXT_BYTES_MAX} bytes: give only the secret"));
    }
    let text = str::from_utf8(bytes)
        .map_err(|_| "the text isn't UTF-8: save the file as UTF-8, or give the text on standard input")?;
    let all = text.trim_start_matches('\u{feff}').lines().map(str::trim).filter(|line| !line.is_empty());
    let (long, short): (Vec<&str>, Vec<&str>) = all.partition(|line| line.len() >= TEXT_BYTES_MIN);
    if long.is_empty() {
        return Err(if short.is_empty() {
            "there is no text to forget: give it on standard input, or in a file with --file".to_owned()
        } else {
            format!(
                "a text to forget must have at least {TEXT_BYTES_MIN} bytes: a shorter one may be part of many words"
            )
        });
    }
    Ok(long.into_iter().map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_that_nobody_has_was_not_forgotten() {
        let node = |node_id, left: &str, is_away| Node { node_id, left: left.to_owned(), is_away };
        assert_eq!(not_found(&[]).code, Code::NotFound);
        let away = not_found(&[node(2, "it is down", true)]);
        assert_eq!(away.code, Code::Behind);
        assert!(away.message.contains("no node that answered has that text"), "{}", away.message);
        assert!(away.message.contains("node 2 is unreachable"), "{}", away.message);
        let busy = not_found(&[node(3, "a checkout keeps a replaced file", false)]);
        assert!(
            busy.message.contains("node 3 is still removing texts from an earlier `forget` (a checkout"),
            "{}",
            busy.message
        );
    }

    #[test]
    fn each_line_is_a_text_however_the_file_was_saved() {
        assert_eq!(
            lines("\u{feff}hunter2-x\r\n\r\n  another one\r\nab\r\n".as_bytes()).unwrap(),
            ["hunter2-x", "another one"]
        );
        for (bytes, said) in
            [(&b""[..], "no text"), (b"\n \n", "no text"), (b"abc\n", "at least 6 bytes"), (b"h\xffnter2-x", "UTF-8")]
        {
            assert!(lines(bytes).unwrap_err().contains(said), "{bytes:?}");
        }
        assert!(lines(&vec![b'a'; 65_537]).unwrap_err().contains("longer"));
    }
}
