//! Backups from the outside: objects that a node makes are fetched, checked and kept, each only if no other has its place.
//!
//! ```text
//!   last object there is ──> node: what came after it? ──> bytes in memory ──> whole? the next one? ──> place, if its name is free
//!         ^                                                                                               |
//!         +-----------------------------------------------------------------------------------------------+
//!                                    until the node's state at the first question is covered
//! ```
//!
//! Two that do this at once meet in a name: one of them is told that the other was there. What was kept before a break is gone on with by
//! the next run. No key is needed or held here; what needs one is `zyflowd backup`'s.
//!
//! A chain is extended only under the data key that it began with, so the current key alone restores the newest backup.

mod first;
pub mod place;

use crate::channel::status_error;
use crate::client::Client;
use crate::error::ClientError;
use crate::{Code, Failure};
use place::{Kept, Place, PlaceError};
use std::time::Duration;
use tokio::time::timeout;
use zyflow_api::v1::backup_client::BackupClient;
use zyflow_api::v1::read_backup_request::After;
use zyflow_api::v1::read_backup_response::{Begun, Item};
use zyflow_api::v1::{ReadBackupRequest, ReadBackupResponse};
use zyflow_api::{ConvertError, MESSAGE_BYTES_MAX};
use zyflow_crypto::KeyId;
use zyflow_crypto::backup::{Checked, ObjectError, check, first_key, may_begin, object_name};
use zyflow_stdx::error_chain;

/// Bytes of one object, at most: one of 32 MiB, and a revision of a million rows of 2 KiB at its end.
const OBJECT_BYTES_MAX: usize = 2 << 30;

/// Why a backup can't be made, listed or verified.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The node.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// Where the objects are.
    #[error(transparent)]
    Place(#[from] PlaceError),
    /// An object that is there is wrong by itself or in its place.
    #[error("object {} in {place}: {source}", object_name(*.number))]
    Object {
        /// Its number.
        number: u32,
        /// Where.
        place: String,
        /// What is wrong.
        source: ObjectError,
    },
    /// What a node sent isn't an object, or not the next one.
    #[error(
        "{address} sent a part of a backup that can't be used: {source}; try again, or use another node with --node"
    )]
    Sent {
        /// The node.
        address: String,
        /// What is wrong.
        source: ObjectError,
    },
    /// A revision that is too large for one object.
    #[error(
        "{address} sent more than {} MiB for one object of the backup, which is the limit: a single revision changed that much, and revisions \
         aren't split. The objects before it are complete",
        OBJECT_BYTES_MAX >> 20
    )]
    TooLarge {
        /// The node.
        address: String,
    },
    /// Somebody else was faster.
    #[error(
        "object {} was created in {place} in the meantime: another backup is being made there. Nothing was overwritten; try again when it has \
         finished",
        object_name(*.number)
    )]
    Taken {
        /// Its number.
        number: u32,
        /// Where.
        place: String,
    },
    /// There is none.
    #[error("{0} has no backup: `zyflow backup create` creates one")]
    Empty(String),
}

impl From<BackupError> for Failure {
    fn from(error: BackupError) -> Self {
        let code = match &error {
            BackupError::Client(error) => error.code(),
            BackupError::Place(PlaceError::Malformed(_)) => Code::Usage,
            BackupError::Place(PlaceError::File { .. }) => Code::File,
            BackupError::Taken { .. } => Code::Exists,
            BackupError::Empty(_) => Code::NotFound,
            BackupError::TooLarge { .. } => Code::Limit,
            BackupError::Place(PlaceError::Store { .. } | PlaceError::Object { .. })
            | BackupError::Object { .. }
            | BackupError::Sent { .. } => Code::Backup,
        };
        Self::new(code, error_chain(&error))
    }
}

impl From<PlaceError> for Failure {
    fn from(error: PlaceError) -> Self {
        BackupError::from(error).into()
    }
}

/// An object that was kept.
#[derive(Clone, Debug)]
pub struct Made {
    /// What it says of itself.
    pub checked: Checked,
    /// The node that made it.
    pub node: u64,
}

/// What a backup covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Covered {
    /// Everything up to this revision.
    pub revision: u64,
    /// Each time it was asked, also where there was nothing new, the node knew all that was acknowledged before.
    pub is_current: bool,
}

impl Client {
    /// Brings a backup up to what the asked node knows now; `full` = by a new chain. `made` is told of each object as it is kept. `within` is
    /// how long the node or the place may take for one step. Gives what is covered, as far as the node has applied anything.
    ///
    /// # Errors
    /// What was kept before it failed stays, and is gone on with.
    pub async fn back_up(
        &self,
        place: &Place,
        full: bool,
        within: Duration,
        mut made: impl FnMut(Made),
    ) -> Result<Covered, BackupError> {
        let mut last = newest(place).await?;
        let (mut full, mut goal, mut is_current) = (full, None, true);
        let mut is_begun_here = full || last.is_none();
        let mut chain_key = if is_begun_here { None } else { sole_key_of_newest_chain(place).await? };
        loop {
            let (begun, object) = self.read_object(last.as_ref(), full, within).await?;
            let knows_until = if is_begun_here { goal.unwrap_or(begun.newest) } else { until(last.as_ref()) };
            let has_forgotten_text = knows_until < begun.forgotten;
            let key = begun.key_id.map(KeyId).or_else(|| first_key(object.as_ref()?));
            let needs_other_key = last.is_some() && key.is_some() && key != chain_key;
            if !full && (has_forgotten_text || needs_other_key) {
                (full, goal, is_begun_here) = (true, None, true);
                continue;
            }
            is_current &= begun.current;
            let goal = *goal.get_or_insert(begun.newest);
            let Some(object) = object else { return Ok(Covered { revision: begun.newest, is_current }) };
            let sent = |source| BackupError::Sent { address: self.address(self.preferred()).to_owned(), source };
            let checked = check(object.as_slice()).map_err(sent)?;
            let follows =
                last.as_ref().map_or_else(|| may_begin(&checked.header), |last| last.precedes(&checked.header));
            follows.map_err(sent)?;
            let number = checked.header.number;
            if place.keep(number, object).await? == Kept::Taken {
                return Err(BackupError::Taken { number, place: place.to_string() });
            }
            made(Made { checked: checked.clone(), node: begun.node_id });
            if checked.header.last >= goal && checked.header.is_settled {
                return Ok(Covered { revision: checked.header.last, is_current });
            }
            (last, chain_key, full) = (Some(checked), key, false);
        }
    }

    /// Tells the node that a current backup is stored. A failure, as with an older node, only leaves its metric behind.
    pub async fn confirm_backup(&self, within: Duration) {
        let mut service = BackupClient::new(self.channel(self.preferred(), 0));
        drop(timeout(within, service.confirm_backup(zyflow_api::v1::ConfirmBackupRequest {})).await);
    }

    /// One object, whole as far as its bytes came; `None` = there is nothing new.
    async fn read_object(
        &self,
        last: Option<&Checked>,
        full: bool,
        within: Duration,
    ) -> Result<(Begun, Option<Vec<u8>>), BackupError> {
        let node = self.preferred();
        let address = self.address(node).to_owned();
        let after = last.map(|Checked { header, hash, .. }| After {
            number: header.number,
            last: header.last,
            oldest: header.oldest,
            hash: hash.to_vec(),
            lineage: header.lineage.to_string(),
        });
        let late = |_| ClientError::Deadline { waited: within, last: None, may_apply: false };
        let failed = |status: tonic::Status| status_error(&address, &status);
        let missing = |field| ClientError::convert(&address, &ConvertError::Missing { field });
        let mut service = BackupClient::new(self.channel(node, 0)).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let asked = timeout(within, service.read_backup(ReadBackupRequest { after, full })).await;
        let mut stream = asked.map_err(late)?.map_err(failed)?.into_inner();
        let (mut begun, mut object): (Option<Begun>, Vec<u8>) = (None, Vec::new());
        while let Some(ReadBackupResponse { item }) =
            timeout(within, stream.message()).await.map_err(late)?.map_err(failed)?
        {
            match item.ok_or_else(|| missing("item"))? {
                Item::Begun(told) => begun = Some(told),
                Item::Part(part) if object.len() + part.len() > OBJECT_BYTES_MAX => {
                    return Err(BackupError::TooLarge { address: address.clone() });
                }
                Item::Part(part) => object.extend_from_slice(&part),
            }
        }
        let begun = begun.ok_or_else(|| missing("begun"))?;
        let object = (!begun.nothing_new).then_some(object);
        Ok((begun, object))
    }
}

/// How far a chain goes that an earlier run made. One that was begun after a forgetting and broken off before it got so far begins anew once more:
/// nothing in it says when it was begun.
fn until(last: Option<&Checked>) -> u64 {
    last.map_or(0, |last| last.header.last)
}

/// The last object there is, read to its last byte.
async fn newest(place: &Place) -> Result<Option<Checked>, BackupError> {
    let Some(number) = place.list().await?.last().copied() else { return Ok(None) };
    read(place, number).await.map(Some)
}

/// The data key of the newest chain, or `None` if it needs several: older releases extended a chain after a rotation.
async fn sole_key_of_newest_chain(place: &Place) -> Result<Option<KeyId>, BackupError> {
    let numbers = place.list().await?;
    let Some(newest) = numbers.last() else { return Ok(None) };
    // A damaged object counts as a change of key: a new chain is the remedy for both.
    let summary = async |number: u32| match place.summary(number).await {
        Ok(summary) => Ok((summary.key, summary.header.previous.is_none())),
        Err(PlaceError::Object { .. }) => Ok((None, false)),
        Err(error) => Err(error),
    };
    let (key, _) = summary(*newest).await?;
    // A cluster never returns to an earlier key, so bisection finds the first object with this one. Reading a whole
    // chain of hourly backups would take thousands of requests.
    let (mut low, mut high) = (0, numbers.len() - 1);
    while low < high {
        let middle = usize::midpoint(low, high);
        if summary(numbers[middle]).await?.0 == key {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    for number in &numbers[low..] {
        let (_, is_base) = summary(*number).await?;
        if is_base {
            return Ok(key);
        }
    }
    Ok(None)
}

async fn read(place: &Place, number: u32) -> Result<Checked, BackupError> {
    let checked = place.check(number).await?;
    if checked.header.number == number {
        return Ok(checked);
    }
    let source = ObjectError::Damaged("its number doesn't match its name");
    Err(BackupError::Object { number, place: place.to_string(), source })
}

/// Reads every object of a backup, in order, checks its trailer and that it follows the one before; `found` is told of each.
///
/// # Errors
/// The first that is wrong, missing, or can't be read.
pub async fn verify(place: &Place, found: impl FnMut(&Checked)) -> Result<(), BackupError> {
    verify_after(place, None, found).await
}

/// Like [`verify`], for the objects after `last`.
///
/// # Errors
/// As [`verify`].
pub async fn verify_after(
    place: &Place,
    mut last: Option<Checked>,
    mut found: impl FnMut(&Checked),
) -> Result<(), BackupError> {
    let after = last.as_ref().map(|last| last.header.number);
    for number in place.list().await?.into_iter().filter(|number| Some(*number) > after) {
        let checked = read(place, number).await?;
        let follows = last.as_ref().map_or_else(|| may_begin(&checked.header), |last| last.precedes(&checked.header));
        follows.map_err(|source| BackupError::Object { number, place: place.to_string(), source })?;
        found(&checked);
        last = Some(checked);
    }
    last.map(drop).ok_or_else(|| BackupError::Empty(place.to_string()))
}
