//! Runs the queue on the real state machine. Each query also checks the updated queue against one built from scratch.

mod claims;
mod plans;

use proptest::prelude::*;
use zyflow_machine::command::{Author, Batch, Body, Command, Expected, Extension, NewBlock, TaskField};
use zyflow_machine::event::Fact;
use zyflow_machine::id::{ClusterTime, Revision};
use zyflow_machine::outcome::Outcome;
use zyflow_machine::record::{Extent, Priority, RowKind, Status};
use zyflow_machine::{Level, Machine, MapView};

use super::*;

const LEASE_MS: u64 = 60_000;

#[derive(Default)]
struct World {
    machine: Machine,
    view: MapView,
    queue: Queue,
    scope: Scope,
    now: ClusterTime,
}

/// `ann/2` is ann's worker 2.
fn worker(name: &str) -> Worker {
    Worker { holder: name.split('/').next().unwrap().to_owned(), id: name.to_owned(), site: Site::default() }
}

fn set(task: RecordId, field: TaskField) -> Body {
    Body::SetTask { task, expected: None, fields: vec![field], mark: None }
}

fn claim(task: RecordId, name: &str, starts: bool) -> Body {
    let holder = worker(name).holder;
    let start = [TaskField::Status(Status::InProgress), TaskField::Assignee(Some(holder.clone()))];
    Body::Claim { task, holder, lease_ms: LEASE_MS, fields: if starts { start.into() } else { Vec::new() }, mark: None }
}

#[track_caller]
fn created(outcome: Outcome) -> Vec<RecordId> {
    let Outcome::Accepted { created, .. } = outcome else { panic!("{outcome:?}") };
    created
}

impl World {
    fn new(files: &[(&str, &str)]) -> Self {
        let mut world = Self::default();
        world.run(Body::RaiseLevel { to: Level::NEWEST });
        world.scope.projects = created(world.run(Body::CreateProject { name: "p".into(), files: Vec::new() }));
        for (path, text) in files {
            created(world.add(path, text));
        }
        world
    }

    fn add(&mut self, path: &str, text: &str) -> Outcome {
        let new = |zyflow_spec::Block { kind, content }| NewBlock {
            kind: kind.into(),
            lead: content.lead,
            mark: content.mark,
            text: content.text,
        };
        let blocks = zyflow_spec::parse(text).blocks.into_iter().map(new).collect();
        self.run(Body::CreateChange { project: self.scope.projects[0], path: path.into(), blocks, ops: Vec::new() })
    }

    fn run(&mut self, body: Body) -> Outcome {
        self.run_as("lead", body, |_| {})
    }

    fn run_as(&mut self, name: &str, body: Body, extend: impl FnOnce(&mut Extension)) -> Outcome {
        let mut extension = Box::<Extension>::default();
        name.clone_into(&mut extension.worker);
        extend(&mut extension);
        let author = Author { name: worker(name).holder, clock_ms: 0 };
        let batch = Batch {
            stamped: self.now,
            commands: vec![Command { request: None, author, body, extension: Some(extension) }],
        };
        let mut effects = self.machine.apply(&self.view, Revision(self.machine.revision().0 + 1), &batch).unwrap();
        self.view.commit_effects(&effects);
        let touched = effects.rows.iter().map(|(row, _)| match row.fact {
            None => Touched::State(row.parent),
            Some(Fact::TaskSet { .. } | Fact::Claimed { .. } | Fact::Released) => Touched::State(row.id),
            Some(_) => Touched::File(if row.kind == RowKind::Block { row.parent } else { row.id }),
        });
        self.queue.update(&self.view, &touched.collect(), &self.scope.projects).unwrap();
        effects.outcomes.remove(0)
    }

    /// Tests name a task by the first word of its title.
    fn word(&self, id: RecordId) -> &str {
        self.queue.tasks[&id].title.split_whitespace().find(|word| word.starts_with(char::is_alphabetic)).unwrap()
    }

    fn id(&self, word: &str) -> RecordId {
        *self.queue.tasks.keys().find(|id| self.word(**id) == word).unwrap()
    }

    fn set(&mut self, word: &str, field: TaskField) {
        created(self.run(set(self.id(word), field)));
    }

    fn ready(&mut self, name: &str) -> String {
        let mut fresh = Queue::default();
        fresh.update(&self.view, &BTreeSet::new(), &self.scope.projects).unwrap();
        let ready = fresh.ready(&self.scope, &worker(name), self.now);
        assert_eq!(self.queue.ready(&self.scope, &worker(name), self.now), ready);
        // Skipping each offer in turn must find every ready task, the most urgent first.
        let mut request = Request { worker: worker(name), now: self.now, ..Request::default() };
        for expected in &ready {
            let next = self.queue.next(&self.scope, &request).unwrap();
            assert!(ready.contains(&next) && request.skip.insert(next));
            assert_eq!(fresh.tasks[&next].state.urgency, fresh.tasks[expected].state.urgency);
        }
        assert_eq!(self.queue.next(&self.scope, &request), None);
        ready.iter().map(|id| self.word(*id)).collect::<Vec<_>>().join(" ")
    }

    /// Finishes all ready tasks, round by round.
    fn rounds(&mut self) -> String {
        let mut rounds = Vec::new();
        while let Some(ready) = Some(self.ready("ann")).filter(|ready| !ready.is_empty()) {
            ready.split(' ').for_each(|word| self.set(word, TaskField::Status(Status::Done)));
            rounds.push(ready);
        }
        rounds.join(" | ")
    }

    /// Claims the next task, as the client does.
    fn take(&mut self, name: &str, extent: Extent) -> String {
        let request = Request { worker: worker(name), now: self.now, will_claim: true, extent, ..Request::default() };
        let Some(task) = self.queue.next(&self.scope, &request) else { return String::new() };
        let others =
            self.queue.covered(task, extent, &request.worker, self.now).into_iter().filter(|other| *other != task);
        let bodies =
            [claim(task, name, true)].into_iter().chain(others.map(|other| claim(other, name, false))).collect();
        let offer = Some(Expected { record: task, revision: self.machine.revision() });
        created(self.run_as(name, Body::Group { bodies }, |extension| {
            (extension.offer, extension.extent) = (offer, extent);
        }));
        self.word(task).to_owned()
    }

    fn context(&self, word: &str) -> Context {
        self.queue.context(&self.view, self.id(word), &worker("ann"), self.now).unwrap()
    }
}

const MIXED: [(&str, &str); 4] = [
    (
        "specs/a/tasks.md",
        "## Phase 1\n- [ ] T001 [P] a\n- [ ] T002 [P] b (depends on T004)\n## Phase 2\n- [ ] T003 c\n- [ ] T004 d\n",
    ),
    (
        "b/tasks.md",
        "- [ ] 1. e (depends on a#T001)\n  - [ ] 1.1 f\n    - [ ] 1.1.1 g\n# Two\n- [ ] 2. h (depends on BUG-1)\n",
    ),
    ("one.md", "---\nid: BUG-1\ntitle: i\nstatus: To Do\n---\n"),
    ("two.md", "---\nid: BUG-1.1\ntitle: j\nstatus: To Do\n---\n"),
];

proptest! {
    #[test]
    fn updates_and_parking_never_change_what_is_ready(steps in prop::collection::vec((0..12, 0..100_usize, 0..100_usize), 1..40)) {
        let mut world = World::new(&MIXED);
        for (action, one, other) in steps {
            let ids: Vec<_> = world.queue.tasks.keys().copied().collect();
            prop_assume!(!ids.is_empty());
            let (task, name) = (ids[one % ids.len()], ["ann/1", "ann/2", "bob"][other % 3]);
            let (change, base) = (world.queue.tasks[&task].file, world.machine.revision());
            match action {
                0 | 1 => drop(world.run(set(task, TaskField::Status(Status::ALL[other % Status::ALL.len()])))),
                2 => drop(world.run(set(task, TaskField::BlockedBy(ids.get(other % 20).copied().into_iter().collect())))),
                3 => drop(world.run(set(task, TaskField::Assignee((other < 50).then(|| worker(name).holder))))),
                4 => drop(world.run(set(task, TaskField::Priority((other < 50).then_some(Priority::High))))),
                5 => drop(world.run(set(task, TaskField::Labels([["deferred", "optional", "x"][other % 3].to_owned()].into())))),
                6 | 7 => drop(world.take(name, [Extent::Task, Extent::Section, Extent::File][one % 3])),
                8 => drop(world.run(Body::Release { task, holder: None })),
                9 => world.now.0 += LEASE_MS / 2,
                10 if other < 50 => drop(world.run(Body::DeleteChange { change, base })),
                _ => drop(world.add(MIXED[one % 4].0, MIXED[one % 4].1)),
            }
            world.ready(name);
            world.scope.file = Some(change);
            world.ready(name);
            world.scope.file = None;
        }
    }
}
