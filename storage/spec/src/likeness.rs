//! How alike two texts are, by their words. Pure comparisons of two strings, for whoever has no identity to go by.

/// Titles are alike when `ALIKE / ALIKE_OF` of their words are the same: four in five. Lines of one pattern ("written by A", "written by
/// B") are not, or a tool's stale insert would pass for a rewording of its neighbour's line and undo it; a line that is taken for a
/// new one by mistake stands twice, which is the smaller evil.
const ALIKE: usize = 4;
const ALIKE_OF: usize = 5;

/// Words of a line that nobody writes again by chance.
const TELLING_WORDS_MIN: usize = 4;

/// Pairs of words compared for what two texts have in common, about a page against a page; of larger ones the common beginning.
const COMMON_CELLS_MAX: usize = 1 << 18;

/// Words of a title among which references are looked for: each is compared with each.
const REFERENCE_WORDS_MAX: usize = 64;

/// Digits that make a word a reference: fewer are in `v2` and `utf16`.
const REFERENCE_DIGITS_MIN: usize = 3;

/// Whether two titles name the same ticket or the like, as `#4711` or `SHOP-204`; `None` = one of them names none.
#[must_use]
pub fn share_a_reference(one: &str, other: &str) -> Option<bool> {
    let has_any = references(one).next().is_some() && references(other).next().is_some();
    has_any.then(|| references(one).any(|reference| references(other).any(|found| found == reference)))
}

/// The first words of a title that begin with a letter or `#` and end with several digits, without the punctuation around them.
fn references(title: &str) -> impl Iterator<Item = &str> {
    let words = title.split_whitespace().take(REFERENCE_WORDS_MAX);
    words.map(|word| word.trim_matches(|symbol: char| !symbol.is_alphanumeric() && symbol != '#')).filter(|word| {
        let digits = word.bytes().rev().take_while(u8::is_ascii_digit).count();
        digits >= REFERENCE_DIGITS_MIN && word.starts_with(|first: char| first.is_alphabetic() || first == '#')
    })
}

/// Whether `new` may be a rewording of `old`: they share most of their words, or all of a long enough old one are left.
#[must_use]
pub fn is_reworded(old: &str, new: &str) -> bool {
    let is_long = old.split_whitespace().count() >= TELLING_WORDS_MIN;
    is_alike(old, new) || (is_long && holds_words_of(new, old))
}

/// Whether two titles share most of their words.
fn is_alike(one: &str, other: &str) -> bool {
    let count = |text: &str| text.split_whitespace().count();
    let mut rest: Vec<&str> = other.split_whitespace().collect();
    let all = count(one) + count(other);
    let mut shared = 0;
    for word in one.split_whitespace() {
        if let Some(place) = rest.iter().position(|candidate| *candidate == word) {
            rest.swap_remove(place);
            shared += 2;
        }
    }
    shared * ALIKE_OF >= all * ALIKE
}

/// Whether every word of `theirs` is still in `ours`, as often.
#[must_use]
pub fn holds_words_of(ours: &str, theirs: &str) -> bool {
    let mut rest: Vec<&str> = ours.split_whitespace().collect();
    theirs.split_whitespace().all(|word| {
        let place = rest.iter().position(|other| *other == word);
        place.map(|place| rest.swap_remove(place)).is_some()
    })
}

/// A text without what formatters change of it: blanks and escapes.
#[must_use]
pub fn without_format(text: &str) -> String {
    text.chars().filter(|letter| *letter != '\\' && !letter.is_whitespace()).collect()
}

/// The words that two texts have in common, in order: what else either has is what that side wrote.
#[must_use]
pub fn common_words<'a>(one: &'a str, other: &str) -> Vec<&'a str> {
    let (ones, others): (Vec<&str>, Vec<&str>) = (one.split_whitespace().collect(), other.split_whitespace().collect());
    if ones.len().saturating_mul(others.len()) <= COMMON_CELLS_MAX {
        common_places(&ones, &others).into_iter().map(|(place, _)| ones[place]).collect()
    } else {
        ones.iter().zip(&others).take_while(|(one, other)| one == other).map(|(one, _)| *one).collect()
    }
}

/// A longest common subsequence: where each of its members stands on either side.
#[must_use]
pub fn common_places<T: PartialEq>(ones: &[T], others: &[T]) -> Vec<(usize, usize)> {
    let mut lengths = vec![vec![0_usize; others.len() + 1]; ones.len() + 1];
    for (i, one) in ones.iter().enumerate().rev() {
        for (j, other) in others.iter().enumerate().rev() {
            lengths[i][j] =
                if one == other { lengths[i + 1][j + 1] + 1 } else { lengths[i + 1][j].max(lengths[i][j + 1]) };
        }
    }
    let (mut i, mut j, mut common) = (0, 0, Vec::new());
    while i < ones.len() && j < others.len() {
        if ones[i] == others[j] {
            common.push((i, j));
            (i, j) = (i + 1, j + 1);
        } else if lengths[i + 1][j] >= lengths[i][j + 1] {
            i += 1;
        } else {
            j += 1;
        }
    }
    common
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rewording_shares_most_words_or_holds_all_of_a_long_line() {
        assert!(is_reworded("sew the torn old door", "sew the torn red door"));
        assert!(is_reworded("write the log file", "write the log file twice and read it back before the next one"));
        assert!(!is_reworded("written by A", "written by B"));
        assert!(!is_reworded("write it", "write it twice and read it back before the next one"));
    }

    #[test]
    fn a_reference_is_a_name_with_a_long_number() {
        for (one, other, expected) in [
            ("fix the crash (#4711)", "#4711: mend it", Some(true)),
            ("SHOP-204 and SHOP-205", "close SHOP-205.", Some(true)),
            ("fix the crash #4711", "fix the crash #4712", Some(false)),
            ("fix the crash #4711", "fix the crash", None),
            ("plan 2026 with v2 by 2026-12-24", "plan 2026 with v2 by 2026-12-24", None),
        ] {
            assert_eq!(share_a_reference(one, other), expected, "{one} / {other}");
        }
    }

    #[test]
    fn what_two_texts_have_in_common_keeps_its_order() {
        assert_eq!(common_words("cut the power and read", "read the power back"), ["the", "power"]);
        let long = "word ".repeat(1 << 10);
        assert_eq!(common_words(&long, &format!("{long}more")).len(), 1 << 10);
    }
}
