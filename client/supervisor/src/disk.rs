//! Looks at a path that somebody has named, which may lead to a network drive that never answers.
//!
//! Such a look can't be ended. So each has a thread of its own, which no runtime waits for, and only so many may hang at once.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use crate::CheckoutsError;

/// Long enough for a disk to wake up, and shorter than a caller waits for an answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// Looks at once, the hanging ones included; each holds a thread.
const LOOKS_MAX: usize = 256;

static LOOKS: Semaphore = Semaphore::const_new(LOOKS_MAX);

/// Looks that were given up. Whoever asks again for the same path, or one below it, gets no further thread.
static HUNG: Mutex<BTreeMap<PathBuf, JoinHandle<()>>> = Mutex::new(BTreeMap::new());

/// What `look` finds at `path`.
///
/// # Errors
/// [`CheckoutsError::Hung`], where it doesn't end in time.
pub async fn ask_disk<T: Send + 'static>(
    path: &Path,
    look: impl FnOnce(&Path) -> T + Send + 'static,
) -> Result<T, CheckoutsError> {
    if hung().keys().any(|hung| path.starts_with(hung)) {
        return Err(CheckoutsError::Hung(path.into()));
    }
    let mut thread = None;
    let looking = async {
        let (turn, path, (answer, answered)) = (LOOKS.acquire().await.ok()?, path.to_owned(), oneshot::channel());
        let run = move || {
            // Whoever asked may have given up.
            drop(answer.send(look(&path)));
            drop(turn);
        };
        thread = std::thread::Builder::new().name("path".to_owned()).spawn(run).ok();
        answered.await.ok()
    };
    let found = timeout(ANSWER_WITHIN, looking).await.ok().flatten();
    found.ok_or_else(|| {
        hung().extend(thread.map(|thread| (path.to_owned(), thread)));
        CheckoutsError::Hung(path.into())
    })
}

fn hung() -> MutexGuard<'static, BTreeMap<PathBuf, JoinHandle<()>>> {
    let mut hung = HUNG.lock();
    hung.retain(|_, thread| !thread.is_finished());
    hung
}
