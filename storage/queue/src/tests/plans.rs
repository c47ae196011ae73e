//! The order in which plans are worked off, and mistakes in them.

use zyflow_machine::command::{BlockOp, BlockRef, Step};

use super::*;

const SPEC_KIT: &str = "specs/001-ferry/tasks.md";
const KIRO: &str = ".kiro/specs/ferry/tasks.md";
const STORIES: &str = "## Phase 1: Setup\n- [ ] T001 a\n- [ ] T002 [P] b\n- [ ] T003 [P] c\n\
    ## Phase 2: User Story 1\n### Tests\n- [ ] T004 [P] d\n### Code\n- [ ] T005 [P] e\n\
    ## Phase 3: User Story 2\n- [ ] T006 f\n## Final Phase: Polish\n- [ ] T007 [P] g\n";

#[track_caller]
fn check(files: &[(&str, &str)], rounds: &str) {
    assert_eq!(World::new(files).rounds(), rounds, "{files:?}");
}

fn backlog(id: &str, title: &str, more: &str) -> String {
    format!("---\nid: {id}\ntitle: {title}\nstatus: To Do\n{more}\n---\n\n## Plan\n- [ ] #1 box\n")
}

fn problems(world: &World) -> String {
    world.queue.problems(&world.scope).into_iter().map(|problem| problem.message).collect::<Vec<_>>().join("\n")
}

#[test]
fn phases_and_parallel_marks_order_a_spec_kit_plan() {
    check(&[(SPEC_KIT, STORIES)], "a | b c | d | e | f | g");
    check(&[(SPEC_KIT, &format!("{STORIES}\nUser stories can run in parallel.\n"))], "a | b c | d f | e | g");
    check(&[(SPEC_KIT, "## Phase 1\n- [ ] T001 a (depends on T002)\n- [ ] T002 b\n- [ ] T003 c\n")], "b | a | c");
    check(&[(SPEC_KIT, "- [ ] 1.1 a\n- [ ] 1.2 b\n")], "a b");
}

#[test]
fn implied_order_can_be_switched_off() {
    let mut world = World::new(&[(SPEC_KIT, STORIES)]);
    assert_eq!(world.ready("ann"), "a");
    let step = Step::Configure { project: world.scope.projects[0], implied_order: Some(false), strict_claims: None };
    created(world.run_as("lead", Body::Group { bodies: Vec::new() }, |extension| extension.steps.push(step)));
    assert_eq!(world.ready("ann"), "a b c d e f g");
}

#[test]
fn waves_order_a_kiro_plan_and_do_not_wait_for_optional_tasks() {
    let plan = "- [ ] 1. top\n  - [ ]* 1.1 extra\n  - [ ] 1.2 b\n  - [ ] 1.3 a\n- [ ] 2. checkpoint\n\n\
        ```json\n{\"waves\": [[\"1.1\", \"1.3\"], [\"1.2\"]]}\n```\n";
    check(&[(KIRO, plan)], "a extra | b | top checkpoint");
    let mut world = World::new(&[(KIRO, plan)]);
    world.set("a", TaskField::Status(Status::Done));
    assert_eq!(world.ready("ann"), "b extra");
}

#[test]
fn parents_come_after_their_parts_and_pass_on_their_dependencies() {
    check(&[(KIRO, "- [ ] 1. a\n- [ ] 2. top (depends on 1)\n- [ ] 2.1 b\n- [ ] 2.1.1 c\n")], "a | c | b | top");
    check(&[("x.md", "- [ ] T001 part\n  - Parent: T002\n- [ ] T002 top (depends on T001)\n")], "part | top");
    check(&[("x.md", "- [ ] top\n  - [x] middle\n    - [ ] leaf\n")], "leaf | top");
    let (top, by_field) = (backlog("SEA-1", "top", ""), backlog("SEA-2", "a", "parent_task_id: sea-01"));
    check(&[("1.md", &top), ("2.md", &by_field), ("3.md", &backlog("SEA-1.1", "b", ""))], "a b | top");
}

#[test]
fn dependencies_cross_files_whichever_arrives_first() {
    check(&[("2.md", &backlog("SEA-2", "b", "dependencies: [task-1]")), ("1.md", &backlog("SEA-1", "a", ""))], "a | b");
    check(&[("ui/tasks.md", "- [ ] 1.1 b (depends on api#1.1)\n"), ("api/tasks.md", "- [ ] 1.1 a\n")], "a | b");
    check(&[("b.md", "- [ ] b ⛔ moor-boat\n"), ("a.md", "- [ ] a 🆔 moor-boat\n")], "a | b");
    check(&[("b.md", "- [ ] T002 b (depends on T001)\n"), ("a.md", "- [ ] T001 a\n")], "a b");
}

#[test]
fn ranges_and_hidden_characters_are_read() {
    for text in [
        "1.1-1.3",
        "1.1 – 1.3",
        "1.1..3",
        "tasks 1.1 through 1.3",
        "`1.1`~`1.3`",
        "\u{200b}1.2",
        "1.1\u{a0}and\u{a0}1.2",
    ] {
        for line in [format!("(depends on {text})"), format!("\n  - _Depends: {text}_")] {
            check(&[(KIRO, &format!("- [x] 1.1 x\n- [ ] 1.2 a\n- [x] 1.3 y\n- [ ] 2.1 b {line}\n"))], "a | b");
        }
    }
    check(&[("a.md", "- [ ] b ⛔\u{fe0f} k3y\n- [ ] a 🆔\u{fe0f} k3y\u{200e}\n")], "a | b");
}

#[test]
fn archived_and_deferred_tasks_and_criteria_are_not_offered() {
    let plan =
        "## Dock\n- [ ] a\n  - **Acceptance Criteria**:\n    - [ ] floats\n  - [ ] b\n## Definition of Done\n- [ ] c\n";
    let mut world = World::new(&[("openspec/changes/archive/old/tasks.md", "- [ ] old\n"), ("x.md", plan)]);
    let context = world.context("a");
    assert_eq!((context.section.as_str(), context.criteria[0].name.as_str()), ("Dock", "floats"));
    world.set("a", TaskField::Labels(["defer-until:1970-01-02".to_owned()].into()));
    assert_eq!(world.ready("ann"), "");
    world.now = world.queue.next_timer().unwrap();
    assert_eq!(world.rounds(), "b | a");
}

#[test]
fn mistakes_are_named_and_the_rest_keeps_working() {
    let plan = "- [ ] T001 a (depends on T002)\n- [ ] T002 b (depends on T001)\n- [ ] T003 c (depends on T999)\n\
        - [ ] T004 d\n- [ ] T004 e\n- [ ] T005 f (depends on T004)\n- [ ] T006 g (depends on T005-T1000000)\n";
    let mut world = World::new(&[("x.md", plan)]);
    let found = problems(&world);
    for words in ["cycle: x.md#T001", "T999, which is an unknown id", "T004, which is a duplicate", "T005-T1000000"] {
        assert!(found.contains(words), "{words}: {found}");
    }
    assert!(world.context("b").reasons[1].contains("cycle"));
    assert_eq!(world.rounds(), "c d e | f | g");
    assert!(world.queue.summary(&world.scope, &worker("ann"), world.now).starts_with("2 blocked"));

    let mut world =
        World::new(&[("1.md", &backlog("A-1", "a", "parent: A-2")), ("2.md", &backlog("A-2", "b", "parent: A-1"))]);
    assert!(world.ready("ann").is_empty() && problems(&world).contains("cycle of parents"));
}

#[test]
fn a_deep_chain_is_stored_worked_and_reported() {
    let line = |n| NewBlock { kind: 2, lead: "- [".into(), mark: " ".into(), text: format!("] T{n:05} t{n}\n") };
    let block_op = |n: u32| BlockOp::SetBlockers { block: BlockRef::New(n), on: [BlockRef::New(n - 1)].into() };
    let (mut world, blocks, ops) =
        (World::new(&[]), (0..10_000).map(line).collect(), (1..10_000).map(block_op).collect());
    let body = Body::CreateChange { project: world.scope.projects[0], path: "long.md".into(), blocks, ops };
    assert_eq!(created(world.run(body)).len(), 10_001, "no conflicts");
    world.add("x.md", "- [ ] all (depends on long.md#T0-T1000000)\n");
    assert_eq!(world.ready("ann"), "t0");
    assert!(world.context("t9999").reasons[1].contains("9999 tasks that starts with long.md#T00000"));
    let found = problems(&world);
    assert!(found.contains("chain of 10000 tasks") && found.contains("more than 1000 dependencies"), "{found}");
}
