//! Support for reading the state and its history: the response cache, event filters and feeds, and replays.

pub mod cache;
pub(crate) mod event_filter;
pub(crate) mod feeds;
pub(crate) mod replay;
