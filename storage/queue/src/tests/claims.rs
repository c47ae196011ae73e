//! Who gets which task, and what happens when a worker stops.

use zyflow_machine::command::Step;
use zyflow_machine::outcome::Reject;

use super::*;

const PLAN: [(&str, &str); 1] = [("x.md", "## One\n- [ ] a\n- [ ] b\n- [ ] c\n## Two\n- [ ] d\n- [ ] e\n")];
const DONE: TaskField = TaskField::Status(Status::Done);

fn is_refused(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Rejected(Reject::Claimed { .. }))
}

#[test]
fn workers_keep_to_their_own_sections_unless_priority_says_otherwise() {
    let mut world = World::new(&PLAN);
    assert_eq!(["ann/1", "ann/2"].map(|name| world.take(name, Extent::Task)), ["a", "d"]);
    world.set("a", DONE);
    world.set("d", DONE);
    assert_eq!(world.take("ann/2", Extent::Task), "e");
    world.set("c", TaskField::Priority(Some(Priority::High)));
    assert_eq!(["bob", "ann/2"].map(|name| world.take(name, Extent::Task)), ["c", "b"]);
}

#[test]
fn simultaneous_callers_are_offered_different_tasks_while_there_are_any() {
    let mut world = World::new(&PLAN);
    let request = Request { worker: worker("ann"), will_claim: true, ..Request::default() };
    let offers: BTreeSet<_> = (0..6).map(|_| world.queue.next(&world.scope, &request).unwrap()).collect();
    assert_eq!(offers.len(), 5);
}

#[test]
fn a_claimed_section_is_only_for_its_worker() {
    let mut world = World::new(&PLAN);
    assert_eq!(world.take("ann/1", Extent::Section), "a");
    assert_eq!(world.ready("ann/2"), "d e");
    assert_eq!(world.take("ann/2", Extent::File), "");
    assert!(is_refused(&world.run_as("ann/2", claim(world.id("b"), "ann", true), |_| {})));
    assert_eq!(world.take("ann/1", Extent::Task), "b");
    world.now.0 += LEASE_MS;
    assert_eq!(world.ready("bob"), "a b c d e");
}

#[test]
fn only_tasks_from_the_queue_are_abandoned_and_assignments_stay() {
    let mut world = World::new(&PLAN);
    world.set("b", TaskField::Assignee(Some("@Ann".into())));
    assert_eq!([(); 3].map(|()| world.take("ann", Extent::Task)), ["a", "b", "c"]);
    world.set("c", TaskField::Status(Status::Review));
    created(world.run_as("ann", claim(world.id("d"), "ann", true), |_| {}));
    assert_eq!(world.ready("bob"), "e");
    world.now.0 += LEASE_MS;
    assert_eq!([world.ready("bob"), world.ready("ann/2")], ["a e", "a b e"]);
    assert_eq!(world.take("bob", Extent::Task), "a");
    created(world.run(Body::Release { task: world.id("a"), holder: None }));
    assert!(world.context("a").is_abandoned);
    world.set("a", TaskField::Status(Status::Todo));
    assert_eq!(world.ready("eva"), "a e", "the queue's own assignment reserves nothing");
    world.set("a", TaskField::Status(Status::InProgress));
    assert_eq!(world.ready("eva"), "e", "a person has started it");
}

#[test]
fn a_claim_id_fences_off_the_worker_that_lost_it() {
    let mut world = World::new(&PLAN);
    let task = world.id("a");
    let with = |id| move |extension: &mut Extension| extension.claim_id = Some(id);
    world.take("ann/1", Extent::Task);
    let first = world.context("a").ticket.unwrap().id;
    for body in [claim(task, "ann", false), Body::Release { task, holder: Some("ann".into()) }] {
        assert!(is_refused(&world.run_as("ann/2", body, |_| {})));
    }
    let by_name = world.run_as("ann/shell", claim(task, "ann", false), |extension| extension.by_name = true);
    assert_eq!(created(by_name), [RecordId(first)]);
    created(world.run_as("ann/restarted", claim(task, "ann", false), with(first)));
    assert_eq!(world.context("a").ticket.unwrap().worker, "ann/restarted");

    world.now.0 += LEASE_MS;
    world.take("ann/restarted", Extent::Task);
    let second = world.context("a").ticket.unwrap().id;
    assert!(is_refused(&world.run_as("ann/restarted", set(task, DONE), with(first))));
    for _retry in 0..2 {
        created(world.run_as("ann/restarted", set(task, DONE), with(second)));
    }
    assert_eq!(world.queue.tasks[&task].state.claim, None);
    assert!(matches!(world.run_as("ann/1", set(task, DONE), with(first)), Outcome::Rejected(_)));
}

#[test]
fn strict_claims_let_only_the_worker_finish() {
    let mut world = World::new(&PLAN);
    let step = Step::Configure { project: world.scope.projects[0], implied_order: None, strict_claims: Some(true) };
    created(world.run_as("lead", Body::Group { bodies: Vec::new() }, |extension| extension.steps.push(step)));
    world.take("ann/1", Extent::Task);
    let refused =
        ["bob", "ann/2", "ann/1"].map(|name| is_refused(&world.run_as(name, set(world.id("a"), DONE), |_| {})));
    assert_eq!(refused, [true, true, false]);
}
