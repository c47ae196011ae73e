//! What packing saves of a version, and what compression would save besides. Each is sealed by itself, so each would have to be compressed by itself.

use std::sync::Arc;

use miniz_oxide::deflate::compress_to_vec;
use zyflow_machine::Level;
use zyflow_machine::command::{Author, NewBlock, TaskField};
use zyflow_machine::event::{Event, Fact, Provenance, RowChange};
use zyflow_machine::evolve::evolve;
use zyflow_machine::id::{ClusterTime, EventId, RecordId};
use zyflow_machine::record::{KIND_TASK, OrderKey, Status};
use zyflow_machine::view::Stored;
use zyflow_storage::tables::Recorded;

const TEXT: &str = "] 2.3 Refuse a login after five wrong passwords within a minute\n";
const NOTE: &str = "The counter belongs in the session store, so that every server sees it. Support asked for a way to lift the lock by hand, \
    which needs a new permission. Tests for the lock pass; the mail to the account's owner and its translation are still missing today.";

/// The level at which deflate saves most.
const LEVEL: u8 = 9;

pub fn tell() -> anyhow::Result<()> {
    let block = NewBlock { kind: KIND_TASK, lead: "- [".to_owned(), mark: " ".to_owned(), text: TEXT.to_owned() };
    let (change, task) = (RecordId::from_u64(1 << 35), RecordId::from_u64(1 << 36));
    let facts = [
        (
            "a new task",
            Fact::BlockInserted { change, order: OrderKey(vec![128, 7]), block, status: Some(Status::Todo) },
        ),
        ("a tick", Fact::BlockMarked { mark: "x".to_owned(), status: Some(Status::Done) }),
        ("a note", Fact::TaskSet { fields: vec![TaskField::Note(NOTE.to_owned())], mark: None }),
    ];
    let now = zyflow_node::checkouts::cluster::wall_clock_ms();
    let by = Provenance {
        author: Author { name: "editor".to_owned(), clock_ms: now },
        time: ClusterTime(now),
        request: None,
    };
    let mut current = None;
    for (nth, (name, fact)) in (1..).zip(facts) {
        let event = Event { id: EventId::from_u64(nth << 36), record: task, fact };
        let row = evolve(event, current.as_ref())?;
        let at = |level| Recorded::new(row.version.revision(), vec![(row.clone(), Arc::new(by.clone()))], level);
        let (whole, packed) = (at(Level::FIRST), at(Level::NEWEST));
        println!(
            "{name}: {} bytes whole, {} as it is stored before it is sealed, {} if it were deflated",
            whole.bodies().len(),
            packed.bodies().len(),
            compress_to_vec(whole.bodies(), LEVEL).len()
        );
        let RowChange { version, kind, parent, order, record, .. } = row;
        current = Some(Stored { version, kind, parent, order, record });
    }
    Ok(())
}
