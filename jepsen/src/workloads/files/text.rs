//! What editors do to a text, without any file.
//!
//! Each task that an editor writes has a token, a word that no other has. By it the task is found again, wherever the line went.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

/// What all tokens begin with; digits follow.
pub(crate) const TOKEN: &str = "jz";

/// The last heading of a whole text: where it is missing, only a part was read.
const END: &str = "## The end of this plan\n";

/// Stands behind it, and has to come through byte for byte though it is no task.
const PROSE: &str = "Kept\tas it is: caf\u{e9}, cafe\u{301}, \u{65e5}\u{672c}, <b>, \\, and two blanks  \n";

/// Words for titles, so that tasks differ by more than their tokens.
const VERBS: [&str; 12] =
    ["Sew", "Buy", "Wash", "Oil", "Call", "Paint", "Order", "Sharpen", "Pack", "Charge", "Print", "Book"];

/// See [`VERBS`].
const THINGS: [&str; 12] = [
    "the torn door",
    "twenty steel pegs",
    "a muddy floor",
    "both rusty hinges",
    "our insurance company",
    "every garden fence",
    "fresh cooking gas",
    "that kitchen knife",
    "warm winter clothes",
    "all camera batteries",
    "some hiking maps",
    "seats for Friday",
];

/// What a plan begins with.
pub(super) fn first(name: &str) -> String {
    format!("# {name}\n\n{END}{PROSE}")
}

/// Whether it is all there.
pub(super) fn is_whole(text: &str) -> bool {
    text.starts_with("# ") && text.contains(END) && text.contains(PROSE)
}

/// The same for the same text, whatever its last line ends with: each checkout has that its own way.
pub(super) fn digest(text: &str) -> String {
    let mut hasher = DefaultHasher::new();
    text.trim_end().hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

/// The token with this number.
pub(super) fn token(number: u64) -> String {
    format!("{TOKEN}{number:06}")
}

/// All tokens in a text.
pub(super) fn tokens(text: &str) -> BTreeSet<&str> {
    let is_token = |word: &&str| {
        word.strip_prefix(TOKEN).is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|byte| byte.is_ascii_digit()))
    };
    text.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(is_token).collect()
}

/// Tokens that a text has more than once.
pub(super) fn repeated(text: &str) -> BTreeSet<&str> {
    let mut lines = BTreeSet::new();
    text.lines().flat_map(tokens).filter(|token| !lines.insert(*token)).collect()
}

/// A new task; `choice` makes its words.
pub(super) fn task(token: &str, choice: usize) -> String {
    let (verb, thing) = (VERBS[choice % VERBS.len()], THINGS[choice / VERBS.len() % THINGS.len()]);
    format!("- [ ] {verb} {thing} {token}\n")
}

/// Puts a line somewhere between the heading and the end; `choice` says where.
pub(super) fn insert(text: &str, line: &str, choice: usize) -> String {
    let mut lines: Vec<&str> = text.split_inclusive('\n').collect();
    let end = lines.iter().position(|line| *line == END).unwrap_or(lines.len());
    let first = 2.min(end);
    lines.insert(first + choice % (end - first + 1), line);
    lines.concat()
}

/// Takes out the lines that have this token; the first of them is answered too.
pub(super) fn take(text: &str, token: &str) -> Option<(String, String)> {
    let has = |line: &&str| tokens(line).contains(token);
    let line = text.split_inclusive('\n').find(has)?.to_owned();
    Some((text.split_inclusive('\n').filter(|line| !has(line)).collect(), line))
}

/// Another verb in a line, and another mark.
pub(super) fn reword(text: &str, token: &str, choice: usize) -> Option<String> {
    let (_, old) = take(text, token)?;
    let thing = THINGS.iter().position(|thing| old.contains(thing))?;
    let marked_verbs = 2 * VERBS.len();
    rewrite(text, token, thing * marked_verbs + choice % marked_verbs)
}

/// Nothing of a line stays but its token. To whoever reads it, that is another task.
pub(super) fn rewrite(text: &str, token: &str, choice: usize) -> Option<String> {
    let mark = if choice.is_multiple_of(2) { "x" } else { " " };
    let new = task(token, choice / 2).replacen("[ ]", &format!("[{mark}]"), 1);
    let (_, old) = take(text, token)?;
    Some(text.replacen(&old, &new, 1))
}

/// No two empty lines after each other, as formatters like it.
pub(super) fn format(text: &str) -> String {
    let mut is_empty = false;
    let keeps = |line: &&str| {
        let was_empty = std::mem::replace(&mut is_empty, line.trim().is_empty());
        !(was_empty && line.trim().is_empty())
    };
    text.split_inclusive('\n').filter(keeps).collect()
}

/// Says how often this editor has saved, and gives the line that says it. So no save is exactly a text that was there before: that would take back
/// what others wrote since.
pub(super) fn sign(text: &str, editor: usize, saves: u64) -> (String, String) {
    let (verb, thing) = (VERBS[editor % VERBS.len()], THINGS[editor % THINGS.len()]);
    let begin = format!("- [ ] {verb} {thing}: editor {editor} is at save ");
    let line = format!("{begin}{saves}\n");
    let Some(old) = text.split_inclusive('\n').find(|line| line.starts_with(&begin)) else {
        return (text.replacen(END, &format!("{line}{END}"), 1), line);
    };
    (text.replacen(old, &line, 1), line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_is_found_by_its_token_wherever_it_goes() {
        let plan = first("Plan");
        assert!(is_whole(&plan) && !is_whole(&plan[..plan.len() - 1]) && !is_whole(""));
        let (one, two) = (token(1), token(12));
        let text = insert(&insert(&plan, &task(&one, 0), 0), &task(&two, 13), 1);
        assert_eq!(
            text,
            format!("# Plan\n\n- [ ] Sew the torn door {one}\n- [ ] Buy twenty steel pegs {two}\n{END}{PROSE}")
        );
        assert_eq!(tokens(&text), BTreeSet::from([one.as_str(), two.as_str()]));
        let (left, line) = take(&text, &one).unwrap();
        assert_eq!(tokens(&left), BTreeSet::from([two.as_str()]));
        assert_eq!(tokens(&insert(&left, &line, 5)), tokens(&text));
        let reworded = reword(&text, &one, 28).unwrap();
        assert!(reworded.contains(&format!("- [x] Wash the torn door {one}\n")), "{reworded}");
        assert!(rewrite(&text, &one, 28).unwrap().contains(&format!("- [x] Wash twenty steel pegs {one}\n")));
        assert_eq!(take(&left, &one), None);
    }

    #[test]
    fn a_formatter_takes_nothing_but_empty_lines() {
        assert_eq!(format("# A\n\n\n \nb\n\nc\n"), "# A\n\nb\n\nc\n");
    }

    #[test]
    fn each_save_is_a_new_text() {
        let plan = first("Plan");
        let (once, _) = sign(&plan, 3, 1);
        let (twice, _) = sign(&once, 3, 2);
        let expected =
            |saves| format!("# Plan\n\n- [ ] Oil both rusty hinges: editor 3 is at save {saves}\n{END}{PROSE}");
        assert_eq!((once, twice), (expected(1), expected(2)));
    }
}
