//! Connections in both directions: incoming streams, the list of RPCs and their scheduling, and calls to outside
//! services.

pub mod breaker;
pub mod calls;
pub(crate) mod http_client;
pub(crate) mod scheduler;
pub mod stream;
