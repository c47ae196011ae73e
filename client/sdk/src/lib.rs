//! A client for a ZyFlow cluster: connections, reads, writes and watches.
//!
//! A [`Profile`] says where the cluster is and who you are. A [`Client`] finds the leader and retries on other nodes.
//! A [`Session`] numbers writes, so that a retry is applied only once. For operations such as "add a task", which
//! also parse task files, use `zyflow-ops`.
//!
//! # Read and write
//!
//! ```
//! use std::time::Duration;
//! use zyflow_machine::{command::Body, outcome::Outcome};
//! use zyflow_sdk::read::{Consistency, Read};
//! use zyflow_sdk::{Client, Profile, Session};
//!
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = zyflow_testkit::ExampleCluster::start()?;
//! # let path = cluster.profile();
//! let client = Client::new(&Profile::load(&path)?)?;
//! let within = Duration::from_secs(30);
//!
//! let session = Session::new(client.clone(), "example", 0);
//! let create = Body::CreateProject { name: "web".into(), files: vec!["tasks.md".into()] };
//! let Outcome::Accepted { revision, .. } = session.propose(create, within).await? else { panic!("refused") };
//! session.close(within).await?;
//!
//! // Any node can serve this read, and it includes the write.
//! let read = Read { consistency: Consistency::AtLeast(revision), at: None, within };
//! assert!(client.projects(read).await?.value.iter().any(|project| project.record.name == "web"));
//! # Ok(()) }
//! ```
//!
//! # Watch
//!
//! A watch continues on another node if its connection breaks, without gaps or duplicates.
//!
//! ```
//! use zyflow_sdk::watch::{Begin, News, WatchFilter};
//!
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = zyflow_testkit::ExampleCluster::start()?;
//! # let client = zyflow_sdk::Client::new(&zyflow_sdk::Profile::load(&cluster.profile())?)?;
//! let mut watch = client.watch(WatchFilter::default(), Begin::Newest(10), None, None);
//! let mut past = Vec::new();
//! // The first bookmark marks the end of the past. Keep calling `next` for new events.
//! while let Some(News::Events { events, .. }) = watch.next().await? {
//!     past.extend(events);
//! }
//! assert!(!past.is_empty() && past.is_sorted_by_key(|event| event.id));
//! # Ok(()) }
//! ```
//!
//! # Features
//!
//! `backup` adds backups to folders and S3. Hidden items are for ZyFlow's other crates, and may change.

#[cfg(feature = "backup")]
pub mod backup;
#[doc(hidden)]
pub mod channel;
pub mod client;
pub mod code;
pub mod endpoints;
pub mod error;
mod failure;
pub mod moment;
mod pipeline;
pub mod profile;
pub mod read;
pub mod renewal;
pub mod replay;
pub mod session;
#[cfg(feature = "url")]
pub mod url;
#[doc(hidden)]
pub mod user_dirs;
pub mod watch;

pub use client::Client;
pub use code::{Code, Exit};
pub use error::ClientError;
pub use failure::Failure;
pub use profile::Profile;
pub use session::Session;
