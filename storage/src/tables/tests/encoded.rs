//! Rows that are kept encoded, in memory and in SQLite, read as they were made.

use std::sync::Arc;

use rusqlite::{Connection, OpenFlags};
use zyflow_machine::command::{Anchor, BlockOp, Body, TaskField};
use zyflow_machine::event::Fact;
use zyflow_machine::id::{ClusterTime, RecordId};
use zyflow_machine::outcome::Outcome;
use zyflow_machine::view::View;
use zyflow_machine::{Digest, Level};

use super::harness::{Model, Node, batch, command, edit, insert_first, note, populate};

const NOTE: &str = "The rakes are in the shed behind the greenhouse. Ask the gardener for its key, and bring it back before the gate closes at six.";

/// The bytes that SQLite has of the newest version.
fn newest_bytes(node: &Node) -> usize {
    node.tables().flush().unwrap();
    let connection = Connection::open_with_flags(node.database(), OpenFlags::SQLITE_OPEN_READ_ONLY).unwrap();
    let newest = "SELECT body FROM versions ORDER BY version DESC LIMIT 1";
    connection.query_row(newest, [], |row| row.get::<_, Vec<u8>>(0)).unwrap().len()
}

/// At the first level the first release may come back, which reads no packed body.
#[test]
fn a_new_text_is_stored_once_from_level_4_on() {
    let mut node = Node::new(|_| {});
    let (_, _, tasks) = populate(&mut node, 2);
    node.run(note(tasks[0], NOTE));
    let whole = newest_bytes(&node);
    node.run(Body::RaiseLevel { to: Level(4) });
    node.run(note(tasks[1], NOTE));
    let packed = newest_bytes(&node);
    assert!(whole > 2 * NOTE.len() && packed < whole - NOTE.len() * 3 / 4, "{packed} of {whole} bytes");
}

#[test]
fn a_packed_row_reads_the_same_from_the_overlay_the_cache_and_sqlite() {
    let mut node = Node::new(|_| {});
    node.run(Body::RaiseLevel { to: Level(4) });
    let (_, _, tasks) = populate(&mut node, 2);
    node.run(note(tasks[0], NOTE));
    node.run(note(tasks[0], &NOTE.to_uppercase()));
    let mut model = Model::default();
    for entry in &node.log {
        model.apply(entry);
    }
    let check = |node: &Node| {
        for (revision, map) in &model.past {
            model.assert_same_at(*revision, map, node.tables());
        }
        let history = node.view().history(tasks[0]).unwrap();
        assert_eq!(history[1].fact, Fact::TaskSet { fields: vec![TaskField::Note(NOTE.to_owned())], mark: None });
    };
    check(&node);
    assert_eq!(node.assert_digests_equal(), model.digest());
    check(&node);
    assert_eq!(node.reopen().unwrap(), 0);
    check(&node);
}

/// The tables encode each row as it is made. The model keeps them decoded, and must come to the same.
#[test]
fn commands_read_the_encoded_rows_of_their_entry_and_a_refused_one_leaves_none() {
    let mut node = Node::new(|_| {});
    node.run(Body::RaiseLevel { to: Level(4) });
    let (_, change, tasks) = populate(&mut node, 3);
    let base = node.view().revision();
    let refused = |mut bodies: Vec<Body>| {
        bodies.push(note(RecordId::from_u64(u64::from(u32::MAX)), "of no task"));
        Body::Group { bodies }
    };
    let to_start = |block| edit(change, base, vec![BlockOp::Move { block, after: Anchor::Start }]);
    let compact = || Body::Compact { to: base, time: ClusterTime(1000) };
    let bodies = [
        note(tasks[0], NOTE),
        to_start(tasks[2]),
        refused(vec![note(tasks[0], "undone"), to_start(tasks[1]), note(tasks[2], "undone"), compact()]),
        edit(change, base, vec![insert_first("before the one that has moved")]),
        Body::SetTask {
            task: tasks[0],
            expected: None,
            fields: vec![TaskField::Assignee(Some("bo".into()))],
            mark: None,
        },
    ];
    let outcomes = node.apply(batch(bodies.map(|body| command(None, body)).into())).unwrap();
    let is_accepted = outcomes.iter().map(|outcome| matches!(outcome, Outcome::Accepted { .. }));
    assert!(is_accepted.eq([true, true, false, true, true]), "{outcomes:?}");

    let mut bus = node.tables().subscribe();
    node.apply(batch(vec![command(None, refused(vec![compact()]))])).unwrap();
    let nothing = bus.try_recv().unwrap();
    assert_eq!((nothing.time(), nothing.retention(), nothing.bodies()), (None, None, &[][..]));

    let mut model = Model::default();
    for entry in &node.log {
        model.apply(entry);
    }
    for (revision, map) in &model.past {
        model.assert_same_at(*revision, map, node.tables());
    }
    assert_eq!(node.assert_digests_equal(), model.digest());
}

#[test]
fn a_record_in_the_cache_is_decoded_once_for_all_readers() {
    let mut node = Node::new(|_| {});
    let (_, _, tasks) = populate(&mut node, 1);
    node.tables().flush().unwrap();
    let read = |task: RecordId| node.view().get(task).unwrap().unwrap();
    assert!(Arc::ptr_eq(&read(tasks[0]), &read(tasks[0])));
}

/// Nodes have a version in different places when an entry replaces it, and all must come to one digest.
#[test]
fn a_version_counts_the_same_whether_its_summand_is_kept_or_hashed_again() {
    let mut node = Node::new(|_| {});
    let task = populate(&mut node, 1).2[0];
    let hashed = |node: &Node| Digest::of_row(task, node.view().get(task).unwrap().unwrap().record.as_ref().unwrap());
    let kept = |node: &Node| node.view().get_summed(task).unwrap().unwrap().1;

    assert_eq!(kept(&node), Some(hashed(&node)));
    node.run(note(task, "replaces a version in the overlay"));
    node.assert_digests_equal();

    node.run(note(task, "replaces an encoded version in the cache"));
    node.assert_digests_equal();

    assert_eq!(kept(&node), Some(hashed(&node)));
    assert_eq!(kept(&node), None, "a reader has left it decoded");
    node.run(note(task, "replaces a decoded version in the cache"));
    node.assert_digests_equal();

    assert_eq!(node.reopen().unwrap(), 0);
    node.run(note(task, "replaces a version that only SQLite has"));
    node.assert_digests_equal();
}
