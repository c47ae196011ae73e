//! Fingerprints of forgotten texts, by which nodes recognise them in files that were offline at the time.
//!
//! A fingerprint allows guessing a weak secret, so fingerprints never leave the nodes, and they expire.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Attached;
use crate::forget::Texts;
use crate::id::{ClusterTime, RecordId, Revision};
use crate::view::View;

/// 180 days. An agent that was offline for longer can't renew its certificate.
const LIFE_MS: u64 = 180 * 24 * 60 * 60 * 1_000;
/// Each fingerprint costs one pass over an edit's text. The oldest ones are dropped.
const FINGERPRINTS_MAX: usize = 512;
/// The base of the rolling hash (Rabin-Karp): the 32-bit FNV prime.
const BASE: u32 = 0x0100_0193;

/// The fingerprints of recently forgotten texts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Redactions {
    /// The revision of the last `forget`.
    pub at: Revision,
    fingerprints: Vec<Fingerprint>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Fingerprint {
    length: usize,
    /// The upper half of the rolling hash, which selects the places to hash in full.
    filter: u32,
    hash: [u8; 32],
    expires: ClusterTime,
}

impl Redactions {
    pub(crate) const KEY: &[u8] = b"redactions";

    /// Reads the cluster's fingerprints.
    ///
    /// # Errors
    /// If the view can't be read.
    pub fn read<V: View>(view: &V) -> Result<Self, V::Error> {
        Ok(Self::of(Attached::read(view, RecordId::ROOT, Self::KEY)?))
    }

    pub(crate) fn of(attached: Option<Attached>) -> Self {
        if let Some(Attached::Redactions(redactions)) = attached { redactions } else { Self::default() }
    }

    pub(crate) fn add(&mut self, texts: &Texts, at: Revision, now: ClusterTime) {
        self.at = at;
        for text in texts.all() {
            let (length, hash, filter) = (text.len(), hash(text), text.bytes().fold(0, roll) >> 16);
            self.fingerprints.retain(|old| old.expires > now && old.hash != hash);
            let expires = ClusterTime(now.0.saturating_add(LIFE_MS));
            self.fingerprints.push(Fingerprint { length, filter, hash, expires });
        }
        self.fingerprints.drain(..self.fingerprints.len().saturating_sub(FINGERPRINTS_MAX));
    }

    /// Replaces the forgotten texts in `text`.
    pub fn redact(&self, text: &mut String, now: ClusterTime) {
        let live = self.fingerprints.iter().filter(|fingerprint| fingerprint.expires > now);
        let found: BTreeSet<String> = live.filter_map(|fingerprint| Some(fingerprint.find(text)?.to_owned())).collect();
        if !found.is_empty() {
            *text = Texts::new(found).taken_out_of(text);
        }
    }
}

impl Fingerprint {
    fn find<'t>(&self, text: &'t str) -> Option<&'t str> {
        let (bytes, weight) = (text.as_bytes(), BASE.wrapping_pow(self.length.try_into().ok()?));
        let mut sum = bytes.get(..self.length)?.iter().copied().fold(0, roll);
        for (start, first) in bytes.iter().enumerate() {
            let end = start + self.length;
            if sum >> 16 == self.filter
                && let Some(window) = text.get(start..end).filter(|window| hash(window) == self.hash)
            {
                return Some(window);
            }
            sum = roll(sum, *bytes.get(end)?).wrapping_sub(weight.wrapping_mul((*first).into()));
        }
        None
    }
}

fn roll(sum: u32, byte: u8) -> u32 {
    sum.wrapping_mul(BASE).wrapping_add(byte.into())
}

fn hash(text: &str) -> [u8; 32] {
    blake3::derive_key("zyflow 2026-12 forgotten text", text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_fingerprint_finds_what_its_text_would(secret in "[aä]{6,8}", text in "[aä]{0,200}") {
            let (texts, mut redactions) = (Texts::new([secret]), Redactions::default());
            redactions.add(&texts, Revision(1), ClusterTime(0));
            let mut redacted = text.clone();
            redactions.redact(&mut redacted, ClusterTime(LIFE_MS));
            assert_eq!(redacted, text, "it has expired");
            redactions.redact(&mut redacted, ClusterTime(1));
            assert_eq!(redacted, texts.taken_out_of(&text));
        }
    }
}
