//! The `zyflow.v1` protocol between clients and nodes. This crate does no IO.
//!
//! [`v1`] is generated from `proto/zyflow/v1`. Start with `propose.proto` for writes and `query.proto` for reads.
//! [`convert`] validates messages and turns them into `zyflow-machine` types; a [`ConvertError`] names the bad field.
//! [`error`] carries an error code and a leader hint through a gRPC status. Retries are in `zyflow-sdk`.
//!
//! Field numbers are never reused. An enum's 0 and an absent `oneof` are errors, so an unknown command from a newer
//! peer is refused instead of misread.

pub mod convert;
pub mod error;
pub use zyflow_stdx::naming;

/// The generated code of package `zyflow.v1`.
#[expect(
    missing_docs,
    unused_qualifications,
    clippy::pedantic,
    clippy::as_conversions,
    reason = "generated; the documentation is in the .proto files"
)]
pub mod v1 {
    tonic::include_proto!("zyflow.v1");
}

pub use convert::ConvertError;
pub use error::ApiError;

/// The compiled `.proto` files, for gRPC reflection.
pub const FILE_DESCRIPTOR_SET: &[u8] = tonic::include_file_descriptor_set!("descriptors");

/// Largest message on the wire, in bytes: a change of 1 MiB (the limit of a synced file) as blocks, several times over, and
/// small enough that a hostile peer can't exhaust memory with a few calls.
pub const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The bytes that a message takes on the wire.
#[must_use]
pub fn message_bytes(message: &impl prost::Message) -> usize {
    message.encoded_len()
}
