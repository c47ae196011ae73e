//! Encryption, keys and TLS identities. To *seal* is to encrypt and authenticate, and to *open* is the reverse.
//!
//! ```text
//!   data key (a file, outside the data folder)          CA certificate + own certificate and key
//!        |  HKDF extract, once                                     |
//!        v                                                         v
//!   [KeyRing] --seal/open--> envelope v1: log entries,        [TlsMaterial] --> [Acceptor]  who is calling?
//!        |                   snapshot chunks                       |
//!        | seals                                                   +----------> [Connector] did I reach that node?
//!        v
//!   node.key --> [LocalKey]: what one node derives (rows,
//!                base texts), never leaves that node
//! ```
//!
//! [`envelope`] seals shared data: log entries, snapshots and backups. [`local`] seals the small records that one node
//! derives, with that node's key. [`key_store`] holds rotated data keys, and [`backup`] is the outer format of a
//! backup, which can be checked without a key.
//!
//! [`identity`] and [`holder`] read the id and the name from a certificate, and [`tls`] accepts only certificates of
//! the cluster. [`join`] issues certificates, and [`access`] tokens. The node derives permissions from an [`Identity`].
//!
//! A log position can be written twice with different contents, so no nonce, key or associated data depends on one.

mod key;
mod private_file;
mod random;

pub mod access;
pub mod backup;
pub mod envelope;
pub mod holder;
pub mod identity;
pub mod join;
pub mod key_file;
pub mod key_store;
pub mod local;
pub mod tls;

pub use access::{AccessToken, AccessTokenError, TokenKind};
pub use envelope::{Lineage, OpenError, Opened, PLAINTEXT_BYTES_MAX, SealError, key_id_of, open, seal};
pub use holder::{Holder, holder_in, holder_of};
pub use identity::{Identity, IdentityError, Role, identity_of};
pub use key::{DataKey, KeyId, KeyRing, Purpose};
pub use key_file::{
    KeyFileError, create_key_file, key_file_text, key_text, load_key_file, load_key_ring, parse_key_ring,
    parse_key_text, store_key_file,
};
pub use key_store::{KeyStore, KeyStoreError};
pub use local::{LocalKey, LocalKeyError};
pub use private_file::{
    PrivateFileError, create as create_private_file, read as read_private_file, read_shared as read_group_file,
};
pub use random::RandomError;
pub use tls::{
    AcceptError, Accepted, Acceptor, Called, ConnectError, Connector, SERVER_NAME, TlsError, TlsFiles, TlsMaterial,
    Unfinished, Validity, connect_unknown, connect_without_certificate,
};
