//! Data keys, as the Admin service shows and changes them.

use std::sync::Arc;

use zyflow_api::ApiError;
use zyflow_api::v1::data_keys_response::{Key, Node};
use zyflow_api::v1::{DataKeysResponse, ErrorCode};
use zyflow_crypto::parse_key_text;
use zyflow_stdx::error_chain;

use crate::pki::data_keys::{Keys, NodeKeys, RotateError};

/// The keys of all members.
pub(crate) async fn shown(keys: &Keys) -> DataKeysResponse {
    let node = |NodeKeys { node: node_id, held }: NodeKeys| match held {
        Ok(held) => Node {
            node_id,
            keys: held
                .keys
                .into_iter()
                .map(|(id, _, in_log, in_snapshots)| Key { id: id.0, in_log, in_snapshots })
                .collect(),
            active: held.active.map_or(0, |key| key.0),
            of_file: held.of_file.map_or(0, |key| key.0),
            silent: String::new(),
        },
        Err(silent) => Node { node_id, silent, ..Node::default() },
    };
    DataKeysResponse { nodes: keys.status().await.into_iter().map(node).collect() }
}

/// Changes to the key in the text of a key file.
pub(crate) async fn rotate(keys: &Arc<Keys>, text: &str) -> Result<DataKeysResponse, ApiError> {
    let key = parse_key_text(text).map_err(|problem| {
        ApiError::new(
            ErrorCode::Invalid,
            format!("this isn't a data key file ({problem}): `certificates.sh key FILE` creates one"),
        )
    })?;
    keys.rotate(key).await.map_err(|error| {
        let code = match error {
            RotateError::Level => ErrorCode::Upgrade,
            RotateError::Former(_) => ErrorCode::Exists,
            RotateError::Member { .. } | RotateError::Behind { .. } | RotateError::Own(_) => ErrorCode::Precondition,
        };
        ApiError::new(code, error_chain(&error))
    })?;
    Ok(shown(keys).await)
}
