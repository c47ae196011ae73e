//! The parts that all files of a checkout share. Each owns its state, and none knows this list.

use super::deletion::Deletions;
use super::env::Env;
use super::gate::Gate;
use super::git_observer::GitObserver;
use super::host::Host;
use super::modified::ModifiedFiles;
use super::outbox::Outbox;
use super::remote::Remote;
use super::replaced::Replaced;
use super::scanner::Scanner;
use super::state::State;
use super::task_moves::TaskMoves;

pub(super) struct Components<C, H: Host> {
    pub(super) env: Env<C, H>,
    pub(super) state: State<H::Store>,
    pub(super) gate: Gate,
    pub(super) scanner: Scanner,
    pub(super) observer: GitObserver,
    pub(super) remote: Remote,
    pub(super) outbox: Outbox,
    pub(super) replaced: Replaced,
    pub(super) deletions: Deletions,
    pub(super) task_moves: TaskMoves,
    pub(super) modified: ModifiedFiles,
}
