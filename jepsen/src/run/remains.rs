//! Checks of the nodes themselves: do all have the same state, did one crash, is their backup whole, and is anything in clear on their disks?

use std::io::Read;
use std::path::Path;

use anyhow::Context;

use crate::place::Place;
use crate::verdict::{Holds, Verdict};
use crate::workloads::TOKEN;
use crate::world::Remains;

/// Bytes that are looked at at once.
const CHUNK_BYTES: usize = 1 << 20;

/// Digits after a token's first letters. Six of them by chance are in one of 10^13 places of a sealed file.
const DIGITS: usize = 6;

/// Whether all nodes have the same state, also when it is computed again from their databases. `None` = that is for whoever runs them to ask
/// (`zyflow verify --recompute`).
pub(super) async fn digests(place: &Place) -> Option<Verdict> {
    let (holds, reason) = match place.verify().await {
        Ok(true) => (Holds::Yes, "all nodes have the same state, also computed again from their databases".to_owned()),
        Ok(false) => return None,
        Err(error) => (Holds::No, format!("{error:#}")),
    };
    Some(Verdict { checker: "digests".to_owned(), holds, reason, counterexample: Vec::new() })
}

/// Whether the backup that was made under load can be replayed. `None` = there is none.
pub(super) async fn backup(place: &Place) -> Option<Verdict> {
    let (holds, reason) = match place.verify_backup().await {
        Ok(true) => (Holds::Yes, "the backup is complete, and replays to its digest".to_owned()),
        Ok(false) => return None,
        Err(error) => (Holds::No, format!("{error:#}")),
    };
    Some(Verdict { checker: "backup".to_owned(), holds, reason, counterexample: Vec::new() })
}

/// Looks at stopped nodes and agents, and copies what they said to a folder. Tasks in clear are looked for where editors have written tokens.
pub(super) fn check(remains: &Remains, logs: &Path, has_tokens: bool) -> anyhow::Result<Vec<Verdict>> {
    let (mut panicked, mut in_clear, mut bytes) = (Vec::new(), Vec::new(), 0);
    for machine in &remains.machines {
        let name = format!("{}.log", machine.name);
        std::fs::copy(&machine.log, logs.join(&name)).with_context(|| format!("copy {name}"))?;
        let said = std::fs::read_to_string(&machine.log).with_context(|| format!("read {name}"))?;
        let panic = said.lines().find(|line| line.contains("panicked at"));
        panicked.extend(panic.map(|line| format!("{name}: {line}")));
        panicked.extend(machine.crashes.iter().map(|crash| format!("{name}: {crash}")));
    }
    if has_tokens {
        let kept = remains.machines.iter().map(|machine| machine.data.as_path());
        for folder in kept.chain(remains.backup.as_deref()).chain([logs]) {
            look_below(folder, &mut in_clear, &mut bytes)?;
        }
    }
    let verdict = |checker: &str, found: &[String], fine: String| Verdict {
        checker: checker.to_owned(),
        holds: if found.is_empty() { Holds::Yes } else { Holds::No },
        reason: found.first().cloned().unwrap_or(fine),
        counterexample: Vec::new(),
    };
    let fine = format!("none of {} nodes and agents panicked, or ended without a cause", remains.machines.len());
    let sealed = format!("no plaintext task in {} MiB of data, logs and backups", bytes >> 20);
    let sealed = has_tokens.then(|| verdict("sealed", &in_clear, sealed));
    Ok([verdict("panics", &panicked, fine)].into_iter().chain(sealed).collect())
}

fn look_below(folder: &Path, in_clear: &mut Vec<String>, bytes: &mut u64) -> anyhow::Result<()> {
    for entry in std::fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if kind.is_dir() {
            look_below(&entry.path(), in_clear, bytes)?;
        } else if kind.is_file() {
            let file = std::fs::File::open(entry.path())?;
            *bytes += file.metadata()?.len();
            if has_token(file)? {
                in_clear.push(format!("{} contains a plaintext task", entry.path().display()));
            }
        }
    }
    Ok(())
}

/// Whether a token stands anywhere in it.
fn has_token(mut file: impl Read) -> std::io::Result<bool> {
    let width = TOKEN.len() + DIGITS;
    let (mut chunk, mut kept) = (vec![0; CHUNK_BYTES], 0);
    loop {
        let read = file.read(&mut chunk[kept..])?;
        if read == 0 {
            return Ok(false);
        }
        let filled = kept + read;
        let is_token = |window: &[u8]| {
            window.starts_with(TOKEN.as_bytes()) && window[TOKEN.len()..].iter().all(u8::is_ascii_digit)
        };
        // Most of a log is room that was set aside, all zeros.
        if chunk[..filled].contains(&TOKEN.as_bytes()[0]) && chunk[..filled].windows(width).any(is_token) {
            return Ok(true);
        }
        // One may lie across two reads.
        kept = filled.min(width - 1);
        chunk.copy_within(filled - kept..filled, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_found_also_across_two_reads() {
        let mut bytes = vec![b'j'; CHUNK_BYTES - 3];
        assert!(!has_token(&bytes[..]).unwrap());
        bytes.extend_from_slice(b"jz000123");
        assert!(has_token(&bytes[..]).unwrap());
        assert!(!has_token(&b"jz00012x jzebra"[..]).unwrap());
    }
}
