//! What each level decides, frozen: nodes of different releases decide alike only as long as nothing here changes.
//!
//! `tests/decisions/script.txt` asks for much, refusals included; `level-N.txt` has, for each part of it that exists at level N, a hash over every outcome, row and
//! text that the machine answered at level N. Add parts, with their hashes; never change one that is there, nor its hash. Whoever wants
//! another decision makes it since the next level (`zyflow_machine::level`).

use crate::harness::Node;
use crate::script;
use std::fmt::Write;
use zyflow_machine::Level;
use zyflow_machine::machine::Machine;

/// The other way to run a script, which isn't needed here.
const _: fn(&str) -> String = script::run;

const SCRIPT: &str = include_str!("decisions/script.txt");

/// A machine that has applied nothing, at a level: then each part has the same ids and revisions at all levels.
fn at_level(level: Level) -> Machine {
    let machine = Machine::new();
    if level == Level::FIRST {
        return machine;
    }
    let first = machine.save().header;
    let level = u8::try_from(level.0).unwrap();
    // Behind the rest levels 3 and 4 each say when one more thing happened last: never.
    let never = vec![0; usize::from(level.min(4)).saturating_sub(2)];
    let header = [&[1, 0, level], &first[2..], &never[..]].concat();
    Machine::restore(&header, std::iter::empty()).unwrap()
}

/// A line for each part of the script: its name and what was decided.
fn decided(level: Level) -> String {
    let mut written = String::new();
    for part in SCRIPT.split("== ").skip(1) {
        let (name, asked) = part.split_once('\n').unwrap();
        let (name, since) =
            name.split_once(" since ").map_or((name, 1), |(name, since)| (name, since.parse().unwrap()));
        if level < Level(since) {
            continue;
        }
        let mut node = Node { machine: at_level(level), ..Node::default() };
        script::run_on(&mut node, asked);
        assert_eq!(node.machine.level(), level);
        let hash = node.decided.iter().fold(String::new(), |mut hex, byte| {
            write!(hex, "{byte:02x}").unwrap();
            hex
        });
        writeln!(written, "{hash} {name}").unwrap();
    }
    written
}

#[test]
fn every_level_decides_as_it_always_did() {
    let frozen = [
        include_str!("decisions/level-1.txt"),
        include_str!("decisions/level-2.txt"),
        include_str!("decisions/level-3.txt"),
        include_str!("decisions/level-4.txt"),
        include_str!("decisions/level-5.txt"),
    ];
    assert_eq!(frozen.len(), usize::from(Level::NEWEST.0), "a new level needs its file");
    for (level, frozen) in (1..).map(Level).zip(frozen) {
        let decided = decided(level);
        for (now, then) in decided.lines().zip(frozen.lines()) {
            assert_eq!(
                now, then,
                "level {level} decides in another way than it did: nodes of two releases would part:\n{decided}"
            );
        }
        assert_eq!(decided.lines().count(), frozen.lines().count(), "level {level} lacks some hashes:\n{decided}");
    }
}
