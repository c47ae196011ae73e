//! `zyflow key`: the data key, under which everything is encrypted.

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use serde_json::{Value, json};
use zyflow_api::v1;
use zyflow_api::v1::data_keys_response::{Key, Node};
use zyflow_crypto::{create_key_file, key_file_text, parse_key_text};
use zyflow_sdk::{Code, Failure};

use super::cluster::{Admin, at_leader};
use super::context::Context;
use super::report::{Output, Report};

#[derive(Debug, Subcommand)]
pub(super) enum KeyCommand {
    /// Show which data keys each node has, and what it still needs them for.
    Status,
    /// Change to a new data key, while the cluster runs.
    Rotate {
        /// File with the new key; created if it doesn't exist. New backups need it: store it safely, apart from them
        /// [default: data-DATE.key].
        #[arg(long = "key", value_name = "FILE")]
        file: Option<PathBuf>,
    },
}

pub(super) async fn run(context: &Context, command: KeyCommand) -> Result<Report, Failure> {
    match command {
        KeyCommand::Status => Ok(shown(&status(context).await?)),
        KeyCommand::Rotate { file } => {
            let usual = || format!("data-{}.key", jiff::Zoned::now().date()).into();
            rotate(context, &file.unwrap_or_else(usual)).await
        }
    }
}

async fn status(context: &Context) -> Result<v1::DataKeysResponse, Failure> {
    at_leader(context, |mut admin: Admin, _timeout_ms| async move { admin.data_keys(v1::DataKeysRequest {}).await })
        .await
}

async fn rotate(context: &Context, file: &Path) -> Result<Report, Failure> {
    let failed = |error: zyflow_crypto::KeyFileError| Failure::new(Code::Usage, error.to_string());
    // Before a file is made: a caller that may not change the key leaves none behind.
    let before = status(context).await?;
    if !file.exists() {
        create_key_file(file).map_err(failed)?;
    }
    if let Some(repository) = enclosing_repository(file) {
        // A closed stderr must not stop the rotation.
        let _ = writeln!(
            std::io::stderr(),
            "warning: {} is inside the git repository {}. It decrypts all of the cluster's data: move it out, and do \
             not commit it",
            file.display(),
            repository.display()
        );
    }
    let text = key_file_text(file).map_err(failed)?;
    let id = parse_key_text(&text).map_err(|problem| Failure::new(Code::Usage, problem.to_owned()))?.id().0;
    if before.nodes.iter().all(|node| node.active == id) {
        let message = format!(
            "the cluster already uses the key in {}: keep that file, and choose another one with --key for the new key",
            file.display()
        );
        return Err(Failure::new(Code::Exists, message));
    }
    at_leader(context, |mut admin: Admin, _timeout_ms| {
        let key_file = text.to_string();
        async move { admin.rotate_data_key(v1::RotateDataKeyRequest { key_file }).await }
    })
    .await?;
    let item = json!({
        "key": id,
        "file": std::path::absolute(file).unwrap_or_else(|_| file.to_owned()).display().to_string(),
        "then": "store this file safely, apart from the backups: new backups need it, and older ones need a copy of the old key. \
                 Run `zyflow backup create`, then replace the key file of each node with this one; no restart is needed",
    });
    Ok(Output::One { item, revision: None }.into())
}

/// The root of the git worktree that contains `file`. Works without git installed.
fn enclosing_repository(file: &Path) -> Option<PathBuf> {
    file.canonicalize().ok()?.ancestors().find(|folder| folder.join(".git").exists()).map(Path::to_owned)
}

fn shown(found: &v1::DataKeysResponse) -> Report {
    let items = found.nodes.iter().flat_map(|node| {
        if node.silent.is_empty() {
            node.keys.iter().map(|key| line(node, *key)).collect()
        } else {
            vec![json!({ "node": node.node_id, "key": Value::Null, "use": node.silent })]
        }
    });
    Output::List { columns: &["node", "key", "use"], items: items.collect(), revision: None }.into()
}

fn line(node: &Node, key: Key) -> Value {
    let is_active = key.id == node.active;
    let mut uses = Vec::new();
    if is_active {
        uses.push("encrypts");
    } else if key.in_log {
        uses.push("the log needs it");
    }
    if key.in_snapshots && !is_active {
        uses.push("a snapshot needs it");
    }
    if key.id == node.of_file {
        uses.push(if is_active { "in the key file" } else { "in the key file: put the new one in its place" });
    }
    if uses.is_empty() {
        uses.push("nothing: it is about to be deleted");
    }
    json!({ "node": node.node_id, "key": key.id, "use": uses.join("; ") })
}
