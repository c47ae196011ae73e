//! A body without what it says twice. A new text stands in the record and in the fact, and is most of both.
//!
//! ```text
//!   packed = 2: u16 | at: u32 | from: u32 | length: u32 | the body, but for `length` bytes at `at`, which are the same as those at `from`
//! ```
//!
//! Only SQLite and what waits for it have bodies in this form; they are unpacked when they are opened, so snapshots and backups never do. What is left
//! out lies in the fact, so the record can be read without unpacking.

use zyflow_machine::Level;

use super::body::Lies;

/// Until then an older program may come back to the data folder.
pub(super) const SINCE: Level = Level(4);

const FORMAT: [u8; 2] = 2_u16.to_be_bytes();
const HEADER_BYTES: usize = FORMAT.len() + 3 * size_of::<u32>();

/// Bytes that are compared at once.
const STEP: usize = 8;

/// Less isn't worth the header.
const LEFT_OUT_MIN: usize = 4 * STEP;

/// Packs the body that `bodies` ends with from `start` on, where that makes it shorter.
pub(super) fn pack(bodies: &mut Vec<u8>, start: usize, lies: &Lies) {
    let Some((in_record, in_fact, length)) = shared(&bodies[lies.record.clone()], &bodies[lies.fact.clone()]) else {
        return;
    };
    let (from, at) = (lies.record.start + in_record, lies.fact.start + in_fact);
    bodies.copy_within(start..at, start + HEADER_BYTES);
    bodies.drain(at + HEADER_BYTES..at + length);
    let (format, numbers) = bodies[start..start + HEADER_BYTES].split_at_mut(FORMAT.len());
    format.copy_from_slice(&FORMAT);
    for (place, number) in numbers.as_chunks_mut().0.iter_mut().zip([at - start, from - start, length]) {
        *place =
            u32::try_from(number).expect("invariant: the machine's limits keep a body far below 4 GiB").to_be_bytes();
    }
}

/// Where the bytes around the middle of the fact begin in the record and in the fact, and how many they are.
fn shared(record: &[u8], fact: &[u8]) -> Option<(usize, usize, usize)> {
    let middle = fact.len().checked_sub(LEFT_OUT_MIN)? / 2;
    let sought = &fact[middle..middle + LEFT_OUT_MIN];
    // `memmem` takes longer to prepare a search than this takes for a usual record.
    let found = memchr::memchr_iter(sought[0], record).find(|at| record[*at..].starts_with(sought))?;
    let is_same = |(one, other): &(&[u8; STEP], &[u8; STEP])| one == other;
    let (one, other) = (record[..found].as_rchunks().1, fact[..middle].as_rchunks().1);
    let before = STEP * one.iter().rev().zip(other.iter().rev()).take_while(is_same).count();
    let (one, other) = (record[found..].as_chunks().0, fact[middle..].as_chunks().0);
    let after = STEP * one.iter().zip(other).take_while(is_same).count();
    Some((found - before, middle - before, before + after))
}

/// The body as it was, packed or not; `None` = it is malformed.
pub(super) fn unpack(bytes: Vec<u8>) -> Option<Vec<u8>> {
    let Some(rest) = bytes.strip_prefix(&FORMAT) else { return Some(bytes) };
    let (numbers, kept) = rest.split_at_checked(HEADER_BYTES - FORMAT.len())?;
    let mut numbers = numbers.as_chunks().0.iter().map(|number| usize::try_from(u32::from_be_bytes(*number)).ok());
    let (at, from, length) = (numbers.next()??, numbers.next()??, numbers.next()??);
    let (before, after) = kept.split_at_checked(at)?;
    Some([before, before.get(from..)?.get(..length)?, after].concat())
}

/// Bytes that begin as the body does, packed or not, at least to the end of its record.
pub(super) fn beginning(bytes: &[u8]) -> &[u8] {
    bytes.get(HEADER_BYTES..).filter(|_| bytes.starts_with(&FORMAT)).unwrap_or(bytes)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// A body of these parts, and the same packed behind another one.
    fn both(record: &[u8], fact: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let body = [b"\0\x01", record, fact, b"by"].concat();
        let mut bodies = [b"other", &body[..]].concat();
        let (start, between) = (5, 7 + record.len());
        pack(&mut bodies, start, &Lies { record: 7..between, fact: between..between + fact.len() });
        assert_eq!(&bodies[..start], b"other");
        (body, bodies.split_off(start))
    }

    #[test]
    fn the_frozen_example_is_made_and_read() {
        let frozen =
            b"\0\x02\0\0\0\x35\0\0\0\x09\0\0\0\x20\0\x01rec:Ask the gardener where the rakes are now.f: Aske now.by";
        let (body, packed) =
            both(b"rec:Ask the gardener where the rakes are now.", b"f: Ask the gardener where the rakes are now.");
        assert_eq!(packed, frozen);
        assert_eq!(unpack(frozen.to_vec()), Some(body));
    }

    #[test]
    fn numbers_that_lead_out_of_the_body_are_refused() {
        let unpacked =
            |numbers: [u32; 3]| unpack([&FORMAT, numbers.map(u32::to_be_bytes).as_flattened(), b"abcd"].concat());
        assert_eq!(unpacked([3, 1, 2]).unwrap(), b"abcbcd");
        for numbers in [[5, 0, 1], [3, 2, 2], [3, 4, 0], [3, 1, u32::MAX]] {
            assert_eq!(unpacked(numbers), None, "{numbers:?}");
        }
        assert_eq!(unpack(vec![0, 2, 0]), None);
    }

    proptest! {
        #[test]
        fn nothing_is_lost_and_a_long_text_stands_once(
            text in vec(any::<u8>(), 0..300),
            around in [vec(0..2_u8, 0..40), vec(0..2_u8, 0..40), vec(0..2_u8, 0..40), vec(0..2_u8, 0..40)],
        ) {
            let record = [&around[0][..], &text, &around[1]].concat();
            let (body, packed) = both(&record, &[&around[2][..], &text, &around[3]].concat());
            prop_assert!(beginning(&packed).starts_with(&body[..2 + record.len()]));
            prop_assert!(packed.len() <= body.len());
            if text.len() >= 80 {
                prop_assert!(packed.len() + text.len() < body.len() + HEADER_BYTES + 2 * STEP);
            }
            prop_assert_eq!(unpack(packed), Some(body));
        }
    }
}
