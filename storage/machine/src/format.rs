//! The bytes of what is stored and sent: postcard behind a format version.
//!
//! ```text
//!   | version: u16, big endian | postcard |      nothing may follow
//! ```
//!
//! Every kind of value counts its own versions. A newer version than this program knows is an error of its own, since
//! the right answer is to stop and be updated, never to skip. Decoding never panics on any bytes. Frozen examples of every
//! format lie in `tests/compat`; a change of a type that alters them needs a new version number.
//!
//! What exists since a later [`Level`] than the first names that level before everything else:
//!
//! ```text
//!   | 256: u16, big endian | level | postcard |
//! ```

use crate::command::{Batch, Command};
use crate::event::{Fact, Provenance};
use crate::level::Level;
use crate::outcome::Outcome;
use crate::record::Record;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Format of a [`Batch`]: what an entry's envelope seals.
pub const BATCH_FORMAT: u16 = 2;
/// Format of a [`Record`] or of its absence.
pub const RECORD_FORMAT: u16 = 2;
/// Format of an [`Outcome`].
pub const OUTCOME_FORMAT: u16 = 2;
/// Format of a [`Provenance`].
pub const PROVENANCE_FORMAT: u16 = 1;
/// Format of a [`Fact`].
pub const FACT_FORMAT: u16 = 2;
/// Format of the machine's header, as [`crate::Machine::save`] writes it.
pub const HEADER_FORMAT: u16 = 1;
/// The version of everything that exists since a later level than the first: the level follows, and says the rest.
pub const LEVEL_FORMAT: u16 = 256;
/// Format of one saved session.
pub const SESSION_FORMAT: u16 = 1;

/// Bytes that can't be read as what they should be.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// Written by a newer program (or damaged): this one must not guess.
    #[error("{what} has format version {found}; this program knows version {known}: update it")]
    UnknownVersion {
        /// What was to be read.
        what: &'static str,
        /// The version in the bytes.
        found: u16,
        /// The version that is known.
        known: u16,
    },
    /// Exists since a level that this program doesn't know.
    #[error("{what} belongs to level {found} of the cluster; this program knows levels up to {known}: update it")]
    UnknownLevel {
        /// What was to be read.
        what: &'static str,
        /// The level in the bytes.
        found: Level,
        /// The highest level that is known.
        known: Level,
    },
    /// The bytes end too early or hold a value that can't be.
    #[error("{what} is malformed")]
    Malformed {
        /// What was to be read.
        what: &'static str,
        /// Where reading failed.
        #[source]
        source: postcard::Error,
    },
    /// More bytes than the value has.
    #[error("{what} is malformed: {count} bytes follow its end")]
    TrailingBytes {
        /// What was read.
        what: &'static str,
        /// How many.
        count: usize,
    },
    /// Readable, but not what this program would have written.
    #[error("{what} is inconsistent: {why}")]
    Inconsistent {
        /// What was read.
        what: &'static str,
        /// What doesn't hold.
        why: &'static str,
    },
}

/// A batch as bytes.
#[must_use]
pub fn encode_batch(batch: &Batch) -> Vec<u8> {
    match batch.commands.iter().map(Command::since).max().unwrap_or_default() {
        Level::FIRST => encode(BATCH_FORMAT, batch),
        level @ Level(..5) => encode(LEVEL_FORMAT, &(level, batch)),
        level => {
            let extensions: Vec<_> = batch.commands.iter().map(|command| &command.extension).collect();
            encode(LEVEL_FORMAT, &(level, batch, extensions))
        }
    }
}

/// How many bytes a command adds to those of [`encode_batch`]. Nothing is copied to count them.
///
/// # Panics
/// Never: the length of everything in a command is known.
#[must_use]
pub fn encoded_len(command: &Command) -> usize {
    fn len(value: &impl Serialize) -> usize {
        postcard::serialize_with_flavor(value, postcard::ser_flavors::Size::default())
            .expect("invariant: every length is known")
    }
    len(command) + command.extension.as_ref().map_or(0, len)
}

/// The batch in `bytes`.
///
/// # Errors
/// [`FormatError::UnknownVersion`] and [`FormatError::UnknownLevel`] must stop the node; the others mean damage.
pub fn decode_batch(bytes: &[u8]) -> Result<Batch, FormatError> {
    match level_of("batch", bytes)? {
        Level::FIRST => decode("batch", BATCH_FORMAT, bytes),
        Level(..5) => decode("batch", LEVEL_FORMAT, bytes).map(|(_, batch): (Level, Batch)| batch),
        _ => {
            let (_, mut batch, extensions): (Level, Batch, Vec<_>) = decode("batch", LEVEL_FORMAT, bytes)?;
            if extensions.len() != batch.commands.len() {
                return Err(FormatError::Inconsistent {
                    what: "batch",
                    why: "commands and extensions differ in number",
                });
            }
            for (command, extension) in batch.commands.iter_mut().zip(extensions) {
                command.extension = extension;
            }
            Ok(batch)
        }
    }
}

/// A version of a record as bytes; `None` = deleted.
#[must_use]
pub fn encode_record(record: Option<&Record>) -> Vec<u8> {
    encode(RECORD_FORMAT, &record)
}

/// Appends the bytes of [`encode_record`].
pub fn append_record(bytes: &mut Vec<u8>, record: Option<&Record>) {
    append(bytes, RECORD_FORMAT, &record);
}

/// The record in `bytes`; `None` = deleted.
///
/// # Errors
/// Where the bytes are of another version or damaged.
pub fn decode_record(bytes: &[u8]) -> Result<Option<Record>, FormatError> {
    decode("record", RECORD_FORMAT, bytes)
}

/// An outcome as bytes.
#[must_use]
pub fn encode_outcome(outcome: &Outcome) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(USUAL_OUTCOME_BYTES);
    append(&mut bytes, OUTCOME_FORMAT, outcome);
    bytes
}

/// The outcome in `bytes`.
///
/// # Errors
/// Where the bytes are of another version or damaged.
pub fn decode_outcome(bytes: &[u8]) -> Result<Outcome, FormatError> {
    refuse_nesting(bytes)?;
    decode("outcome", OUTCOME_FORMAT, bytes)
}

/// A provenance as bytes.
#[must_use]
pub fn encode_provenance(provenance: &Provenance) -> Vec<u8> {
    encode(PROVENANCE_FORMAT, provenance)
}

/// Appends the bytes of [`encode_provenance`].
pub fn append_provenance(bytes: &mut Vec<u8>, provenance: &Provenance) {
    append(bytes, PROVENANCE_FORMAT, provenance);
}

/// The provenance in `bytes`.
///
/// # Errors
/// Where the bytes are of another version or damaged.
pub fn decode_provenance(bytes: &[u8]) -> Result<Provenance, FormatError> {
    decode("provenance", PROVENANCE_FORMAT, bytes)
}

/// A fact as bytes.
#[must_use]
pub fn encode_fact(fact: &Fact) -> Vec<u8> {
    encode(FACT_FORMAT, fact)
}

/// Appends the bytes of [`encode_fact`].
pub fn append_fact(bytes: &mut Vec<u8>, fact: &Fact) {
    append(bytes, FACT_FORMAT, fact);
}

/// The fact in `bytes`.
///
/// # Errors
/// Where the bytes are of another version or damaged.
pub fn decode_fact(bytes: &[u8]) -> Result<Fact, FormatError> {
    decode("fact", FACT_FORMAT, bytes)
}

/// Room for a task with a note, so that its buffer needn't grow.
const USUAL_BYTES: usize = 512;
/// The same for an outcome.
const USUAL_OUTCOME_BYTES: usize = 16;

pub(crate) fn encode<T: Serialize>(version: u16, value: &T) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(USUAL_BYTES);
    append(&mut bytes, version, value);
    bytes
}

fn append<T: Serialize>(bytes: &mut Vec<u8>, version: u16, value: &T) {
    bytes.extend_from_slice(&version.to_be_bytes());
    append_value(bytes, value);
}

/// Appends a part of a format, so without a version.
pub(crate) fn append_value<T: Serialize>(bytes: &mut Vec<u8>, value: &T) {
    postcard::serialize_with_flavor(value, Appended(bytes))
        .expect("invariant: memory is the only sink and every length is known");
}

/// What postcard writes to. Most of what it hands over are numbers of a byte or two, for which a call of `memcpy` costs more than the rest of encoding.
struct Appended<'a>(&'a mut Vec<u8>);

impl postcard::ser_flavors::Flavor for Appended<'_> {
    type Output = ();

    #[inline]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        match *bytes {
            [] => {}
            [one] => self.0.push(one),
            [one, two] => self.0.extend_from_slice(&[one, two]),
            [one, two, three] => self.0.extend_from_slice(&[one, two, three]),
            _ => self.0.extend_from_slice(bytes),
        }
        Ok(())
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}

pub(crate) fn decode<T: DeserializeOwned>(what: &'static str, known: u16, bytes: &[u8]) -> Result<T, FormatError> {
    let body = body(what, known, bytes)?;
    let (value, rest) = postcard::take_from_bytes(body).map_err(|source| FormatError::Malformed { what, source })?;
    match rest.len() {
        0 => Ok(value),
        count => Err(FormatError::TrailingBytes { what, count }),
    }
}

/// The level since which the bytes exist: the first where they name none.
pub(crate) fn level_of(what: &'static str, bytes: &[u8]) -> Result<Level, FormatError> {
    if !bytes.starts_with(&LEVEL_FORMAT.to_be_bytes()) {
        return Ok(Level::FIRST);
    }
    let malformed = |source| FormatError::Malformed { what, source };
    // It is looked at first, since the rest may be of a shape that isn't known.
    let (level, _) = postcard::take_from_bytes(body(what, LEVEL_FORMAT, bytes)?).map_err(malformed)?;
    match level {
        Level::FIRST | Level(0) => Err(FormatError::Inconsistent { what, why: "it names a level that is never named" }),
        found if found > Level::NEWEST => Err(FormatError::UnknownLevel { what, found, known: Level::NEWEST }),
        known => Ok(known),
    }
}

fn body<'b>(what: &'static str, known: u16, bytes: &'b [u8]) -> Result<&'b [u8], FormatError> {
    let Some((version, body)) = bytes.split_first_chunk::<2>() else {
        return Err(FormatError::Malformed { what, source: postcard::Error::DeserializeUnexpectedEnd });
    };
    let found = u16::from_be_bytes(*version);
    if found == known { Ok(body) } else { Err(FormatError::UnknownVersion { what, found, known }) }
}

/// A duplicate of a duplicate is never made, and decoding one nested a million deep would exhaust the stack.
fn refuse_nesting(bytes: &[u8]) -> Result<(), FormatError> {
    const DUPLICATE: u32 = 3;
    let variant = |bytes: &[u8]| postcard::take_from_bytes::<u32>(bytes).ok().map(|(tag, rest)| (tag, rest.len()));
    let body = body("outcome", OUTCOME_FORMAT, bytes)?;
    let inner = match variant(body) {
        Some((DUPLICATE, rest)) => &body[body.len() - rest..],
        Some(_) | None => return Ok(()),
    };
    match variant(inner) {
        Some((DUPLICATE, _)) => Err(FormatError::Inconsistent { what: "outcome", why: "a duplicate of a duplicate" }),
        Some(_) | None => Ok(()),
    }
}
