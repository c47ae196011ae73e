//! The name that a task keeps from its program, as the label `id:NAME`.
//!
//! The old ZyFlow numbers its tasks anew at every start. So these are named by when they were created and by their title,
//! `zyflow-1767312000-9f86d081`. A label with only the number, `id:zyflow-7`, says nothing about which task it is.

use sha2::{Digest as _, Sha256};
use zyflow_machine::limits::LABEL_BYTES_MAX;

use super::NAME_LABEL;

/// What the names of the old ZyFlow's tasks begin with.
const DATABASE: &str = "zyflow-";

/// Most bytes of a name that fits into a label.
const BYTES_MAX: usize = LABEL_BYTES_MAX - NAME_LABEL.len();

/// Hexadecimal digits of a digest in a name. It only has to tell apart a few texts.
const DIGEST_DIGITS: usize = 8;

/// The name as it stands in its label. One that is too long ends in a digest, so that it stays different from others.
pub(super) fn kept(name: &str) -> String {
    if name.len() <= BYTES_MAX {
        return name.to_owned();
    }
    format!("{}-{}", &name[..name.floor_char_boundary(BYTES_MAX - DIGEST_DIGITS - 1)], digest(name))
}

/// As much of a name as fits into a label.
pub(super) fn beginning(name: &str) -> &str {
    &name[..name.floor_char_boundary(BYTES_MAX)]
}

/// The name of a task of the old database.
pub(super) fn of_row(created_at: &str, title: &str) -> String {
    let created: String = created_at.chars().filter(char::is_ascii_digit).take(20).collect();
    format!("{DATABASE}{created}-{}", digest(title))
}

/// When a task of the old database was created, by its name: empty where that isn't known, `None` for other names.
pub(super) fn created(name: &str) -> Option<&str> {
    let mut parts = name.strip_prefix(DATABASE)?.split('-');
    let (created, digest) = (parts.next()?, parts.next()?);
    (created.bytes().all(|byte| byte.is_ascii_digit()) && digest.len() == DIGEST_DIGITS).then_some(created)
}

/// Whether a name is only the number that a task had in the old database.
pub(super) fn is_number(name: &str) -> bool {
    name.strip_prefix(DATABASE).is_some_and(|number| number.parse::<i64>().is_ok())
}

fn digest(text: &str) -> String {
    let bytes = Sha256::digest(text.as_bytes());
    format!("{:0DIGEST_DIGITS$x}", u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Labels in clusters have these names: another digest would bring every task a second time.
    #[test]
    fn the_name_of_a_row_never_changes() {
        assert_eq!(of_row("1767312000", "test"), "zyflow-1767312000-9f86d081");
        assert_eq!(created("zyflow-1767312000-9f86d081-2"), Some("1767312000"));
        assert_eq!(created("zyflow-7"), None);
    }

    #[test]
    fn long_names_stay_different() {
        let [one, two] = [1, 2].map(|nth| kept(&format!("{}{nth}", "가".repeat(60))));
        assert!(one != two && one.len() <= BYTES_MAX, "{one}, {two}");
    }
}
