//! Finds the ids and ranges in a list of dependencies. [`crate::IdIndex`] resolves them.

use crate::facts::FACT_BYTES_MAX;
use crate::naming;

/// What may join the two ends of a range. The result always has `..`.
const RANGE_SIGNS: &[&str] = &["...", "..", "…", "-", "–", "—", "‑", "−", "~", "〜", "～", "to ", "through ", "thru "];

/// The references at the start of a text: `T003, T004–T006 and add-login#1.2)`.
pub(super) fn leading(text: &str) -> impl Iterator<Item = String> {
    let mut rest = text;
    std::iter::from_fn(move || {
        let start = rest.trim_start_matches([' ', '\t', ',', '、', '，', '&', '+', '[', ']', '`', '*', '_']);
        let start =
            ["and ", "tasks ", "Tasks "].iter().fold(start, |text, word| text.strip_prefix(word).unwrap_or(text));
        let (first, after) = split_id(start)?;
        let sign = RANGE_SIGNS.iter().find_map(|sign| after.trim_start_matches([' ', '`', '*']).strip_prefix(sign));
        let last = sign.and_then(|text| split_id(text.trim_start_matches([' ', '`', '*'])));
        // In `T001 - 3 days` the dash starts a remark.
        let is_alike = |last: &str| {
            let stem = |id: &str| crate::facts::id_key(id).replace(|symbol: char| symbol.is_ascii_digit(), "");
            stem(last) == stem(first) || stem(last).is_empty() && !after.starts_with(" -") && !after.starts_with(" —")
        };
        let last = last.filter(|(last, _)| last.ends_with(|symbol: char| symbol.is_ascii_digit()) && is_alike(last));
        rest = last.map_or(after, |(_, after)| after);
        Some(last.map_or_else(|| first.to_owned(), |(last, _)| format!("{first}..{last}")))
    })
}

/// The keys after Obsidian's `⛔`, which may be any words: `paint, buy-brush`.
pub(super) fn keys(text: &str) -> impl Iterator<Item = String> {
    let mut rest = Some(text);
    std::iter::from_fn(move || {
        let start = rest?.trim_start();
        let (key, after) = start.split_at(word(start).len());
        rest = after.trim_start().strip_prefix(',');
        (!key.is_empty()).then(|| key.to_owned())
    })
}

/// An id at the start of a text, and the rest.
fn split_id(text: &str) -> Option<(&str, &str)> {
    let word = word(text);
    // `T001/T002` is two ids, and `specs/auth#T001` is one.
    let word = if word.contains('#') { word } else { word.split('/').next()? };
    let length =
        if word.contains(|symbol: char| symbol.is_ascii_digit()) { word.len() } else { naming::reference(text)? };
    let (id, rest) = text.split_at_checked(length)?;
    Some((id, rest.strip_prefix('/').unwrap_or(rest)))
}

fn word(text: &str) -> &str {
    let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || b".-_#/".contains(byte);
    let length = text.bytes().take(FACT_BYTES_MAX / 2 - 1).take_while(is_part).count();
    let word = text.get(..length).unwrap_or_default();
    word.split("..").next().unwrap_or_default().trim_end_matches(['.', '-', '_'])
}
