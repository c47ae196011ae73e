//! A checkout's access to the outside. It holds no sync state.

use std::sync::Arc;

use super::host::Host;
use crate::config::Config;

pub(super) struct Env<C, H: Host> {
    pub(super) config: Config,
    pub(super) cluster: Arc<C>,
    pub(super) host: H,
    pub(super) disk: H::Disk,
    pub(super) git: Option<H::Git>,
    pub(super) clock: H::Clock,
}
