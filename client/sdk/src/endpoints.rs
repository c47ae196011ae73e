//! Learns the voters' addresses, so that a profile outlives the nodes that it names.
//!
//! They are stored beside the profile, one per line, and [`Profile::load`] appends them. The user's default profile
//! always learns, and another one if that file exists: a handwritten profile may name one node on purpose.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use zyflow_stdx::atomic_file;

use crate::{Client, Profile};

/// How long a list stays fresh, once it has enough voters to survive a loss.
const FRESH_FOR: Duration = Duration::from_secs(30);
const ENOUGH: usize = 3;

fn file(profile: &Path) -> PathBuf {
    profile.with_extension("endpoints")
}

pub(crate) fn learned(profile: &Path) -> Vec<String> {
    let text = fs::read_to_string(file(profile)).unwrap_or_default();
    text.split_whitespace().filter(|address| crate::profile::is_address(address)).map(str::to_owned).collect()
}

/// Lets a new profile learn, and drops what an earlier one at its path has learned.
///
/// # Errors
/// If the file can't be written.
pub fn reset(profile: &Path) -> io::Result<()> {
    atomic_file::replace(&file(profile), b"")
}

/// Updates the list if that is due. After a failure, the old one stays.
pub async fn refresh(client: &Client, profile: &Path, within: Duration) {
    let is_due = match fs::metadata(file(profile)).and_then(|file| file.modified()) {
        Ok(time) => learned(profile).len() < ENOUGH || !time.elapsed().is_ok_and(|age| age < FRESH_FOR),
        Err(_) => profile == Profile::default_path(),
    };
    if !is_due {
        return;
    }
    let Ok(status) = client.node_status(client.preferred(), within).await else { return };
    // Through a tunnel or a load balancer, the advertised addresses may be unreachable.
    if status.members.iter().any(|member| client.endpoints().any(|known| known == member.api_address)) {
        let voters: Vec<_> =
            status.members.into_iter().filter(|member| member.voter).map(|member| member.api_address).collect();
        if voters.len() >= ENOUGH || voters != learned(profile) {
            drop(atomic_file::replace(&file(profile), (voters.join("\n") + "\n").as_bytes()));
        }
    }
}
