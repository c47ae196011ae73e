//! Looks at a path that somebody has named, which may lead to a network drive that never answers.
//!
//! Such a look can't be ended. So each has a thread of its own, which no runtime waits for, and only so many may hang at once.

use std::path::Path;
use std::time::Duration;

use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use crate::CheckoutsError;

/// Long enough for a disk to wake up, and shorter than a caller waits for an answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// Looks at once, the hanging ones included; each holds a thread.
const LOOKS_MAX: usize = 256;

static LOOKS: Semaphore = Semaphore::const_new(LOOKS_MAX);

/// What `look` finds at `path`.
///
/// # Errors
/// [`CheckoutsError::Hung`], where it doesn't end in time.
pub async fn ask_disk<T: Send + 'static>(
    path: &Path,
    look: impl FnOnce(&Path) -> T + Send + 'static,
) -> Result<T, CheckoutsError> {
    let looking = async {
        let (turn, path, (answer, answered)) = (LOOKS.acquire().await.ok()?, path.to_owned(), oneshot::channel());
        let run = move || {
            // Whoever asked may have given up.
            drop(answer.send(look(&path)));
            drop(turn);
        };
        std::thread::Builder::new().name("path".to_owned()).spawn(run).ok()?;
        answered.await.ok()
    };
    timeout(ANSWER_WITHIN, looking).await.ok().flatten().ok_or_else(|| CheckoutsError::Hung(path.into()))
}
