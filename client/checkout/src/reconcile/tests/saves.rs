//! Saves of one file, one after the other, against the real state machine: what becomes of the state of its tasks.
//!
//! One checkout without its engine: each save is planned, proposed and written back until both sides agree. A refused command fails the
//! test with its reason.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use expect_test::{Expect, expect};
use zyflow_machine::command::{Body, TaskField};
use zyflow_machine::id::{RequestId, SessionId};
use zyflow_machine::outcome::Outcome;
use zyflow_machine::record::Status;
use zyflow_spec::{Known, Strategies};

use super::super::*;
use crate::base::{Flight, Record};
use crate::cluster::Cluster as _;
use crate::fields::{Runtime, complete};
use crate::testing::{Node, cluster};

const PATH: &str = "openspec/changes/add-x/tasks.md";

/// Steps within which a save comes to rest: propose, learn, write.
const STEPS_MAX: usize = 6;

struct Desk {
    node: Arc<Node>,
    project: RecordId,
    record: Record,
    disk: String,
}

impl Desk {
    fn new(text: &str) -> Self {
        let node = cluster(1).remove(0);
        let files = vec!["**/tasks.md".to_owned()];
        let Outcome::Accepted { created, .. } = node.act(Body::CreateProject { name: "p".to_owned(), files }) else {
            panic!("a project can be made");
        };
        let mut desk = Self { node, project: created[0], record: Record::new(PATH), disk: String::new() };
        desk.save(text);
        desk
    }

    /// Another checkout, which has seen the text as it is.
    fn beside(&self) -> Self {
        let (node, record) = (self.node.clone(), Record::new(PATH));
        let mut other = Self { node, project: self.project, record, disk: self.disk.clone() };
        other.rest();
        other
    }

    fn side(&self) -> Side {
        let paths = self.node.paths(self.project).unwrap();
        let Some((_, change, _)) = paths.into_iter().find(|(path, _, is_deleted)| path == PATH && !is_deleted) else {
            return Side::Absent;
        };
        let document = self.node.document(change, None).unwrap().unwrap();
        Side::Live { change, text: KnownText { revision: document.revision, blocks: document.blocks } }
    }

    /// Somebody saves the file.
    fn save(&mut self, text: &str) {
        text.clone_into(&mut self.disk);
        self.rest();
    }

    fn rest(&mut self) {
        for _ in 0..STEPS_MAX {
            let cluster = self.side();
            let input = Input {
                path: PATH,
                project: self.project,
                agreed: self.record.agreed(),
                local: Some(&self.disk),
                origin: Origin::Saved,
                cluster: &cluster,
                take: None,
                is_deletion_confirmed: false,
                strategies: &Strategies::default(),
            };
            match reconcile(&input) {
                Step::Settled => return,
                Step::Learn { change, text } => self.record.learn(change, text, true),
                Step::Write { change, seen, text } => {
                    if let Some(seen) = seen {
                        self.record.learn(change, seen, true);
                    }
                    self.disk = text.text();
                    self.record.add_version(change, text, By::Us);
                }
                Step::Propose(proposal) => {
                    let tasks = match &cluster {
                        Side::Live { change, .. } => self.node.tasks(*change).unwrap(),
                        Side::Absent | Side::Deleted { .. } => BTreeMap::default(),
                    };
                    let runtime = Runtime { tasks, ..Runtime::default() };
                    let proposal = complete(*proposal, PATH, &runtime);
                    self.propose(proposal);
                }
                other @ (Step::Remove | Step::Forget | Step::AwaitDeletion | Step::NeedsTake | Step::Behind { .. }) => {
                    panic!("nothing else is to do here: {other:?}")
                }
            }
        }
        panic!("it doesn't come to rest");
    }

    fn propose(&mut self, proposal: Proposal) {
        let Proposal { body, text, ids, .. } = proposal;
        let outcome = self.node.act(body.clone());
        let Outcome::Accepted { revision, created } = outcome else { panic!("{outcome:?}\n{body:?}") };
        let request = RequestId { session: SessionId(self.project.0), seq: 1 };
        let flight = Flight { request, body, text, ids, displaced: None };
        let Side::Live { change, text: now } = self.side() else { panic!("it is there") };
        let text = flight.named_text(&created, revision).unwrap_or_else(|| {
            let document = parse(&self.disk);
            let ids = zyflow_spec::align(&now.blocks, &document);
            let blocks = ids.into_iter().zip(document.blocks).map(|(id, block)| Known { id: id.unwrap(), block });
            KnownText { revision, blocks: blocks.collect() }
        });
        self.record.add_version(change, text, By::Writer);
    }

    fn task(&self, words: &str) -> RecordId {
        let Side::Live { text, .. } = self.side() else { panic!("it is there") };
        text.blocks.iter().find(|known| known.block.print().contains(words)).unwrap().id
    }

    /// Somebody sets fields of a task by a command, and the mark by which the file shows it.
    fn set(&mut self, words: &str, fields: Vec<TaskField>, mark: Option<&str>) {
        let set = Body::SetTask { task: self.task(words), expected: None, fields, mark: mark.map(str::to_owned) };
        assert!(matches!(self.node.act(set), Outcome::Accepted { .. }));
        self.rest();
    }

    /// Status, assignee and note of each task.
    fn check(&self, expected: &Expect) {
        let Side::Live { change, text } = self.side() else { panic!("it is there") };
        assert_eq!(text.text(), self.disk);
        let tasks = self.node.tasks(change).unwrap();
        let line = |known: &Known<RecordId>| {
            let task = tasks.get(&known.id)?;
            let assignee = task.assignee.value.as_deref().unwrap_or("-");
            Some(format!("{}: {} {assignee} {:?}\n", known.block.title(), task.status.value, task.note.value))
        };
        expected.assert_eq(&text.blocks.iter().filter_map(line).collect::<String>());
        let ids: BTreeSet<RecordId> = text.blocks.iter().map(|known| known.id).collect();
        assert_eq!(ids.len(), text.blocks.len());
    }
}

fn kim() -> Vec<TaskField> {
    vec![TaskField::Assignee(Some("kim".to_owned())), TaskField::Note("half".to_owned())]
}

#[test]
fn signs_of_every_kind_leave_a_task_its_state() {
    let mut desk = Desk::new("- ⏳ 1. Rake\n- ⏳ 2. Oil\n");
    desk.set("Oil", kim(), None);
    desk.save("- ⏳ 1. Rake\n- 🔄 2. Oil\n");
    desk.check(&expect![[r#"
        Rake: todo - ""
        Oil: in-progress kim "half"
    "#]]);
    desk.save("- ⏳ 1. Rake\n- 🟣 2. Oil\n");
    desk.save("- ⏳ 1. Rake\n- ✅ 2. Oil\n");
    desk.check(&expect![[r#"
        Rake: todo - ""
        Oil: done kim "half"
    "#]]);
}

#[test]
fn a_file_goes_on_being_synced_after_any_signs() {
    let mut desk = Desk::new("- ⏳ 1. Rake\n- ⏳ 2. Oil\n");
    desk.set("Oil", vec![TaskField::Status(Status::InProgress)], Some("🚧"));
    for sign in ["🔄", "✅", "❌", "⏳", "[x]", "\\[x]", "[ ]", "", "✅"] {
        desk.save(&format!("- ⏳ 1. Rake\n- {sign} 2. Oil\n").replace("-  ", "- "));
        desk.set("Rake", kim(), None);
    }
    let mut desk = Desk::new("- [ ] 1. Rake\n- [ ] 2. Oil\n");
    desk.set("Oil", vec![TaskField::Status(Status::InProgress)], Some("-"));
    desk.save("- [ ] 1. Rake\n- \\[-] 2. Oil\n");
    desk.save("- [ ] 1. Rake\n- [x] 2. Oil\n");
    desk.check(&expect![[r#"
        Rake: todo - ""
        Oil: done - ""
    "#]]);
}

/// A formatter escapes the box that a command has just marked, and the next save has it as it was, ticked.
#[test]
fn a_tick_after_a_formatter_is_a_tick() {
    let mut desk = Desk::new("- [ ] 1. Rake\n- [ ] 2. Oil the gate\n");
    desk.set("Oil", vec![TaskField::Status(Status::InProgress)], Some("-"));
    desk.save("- [ ] 1. Rake\n- \\[-] 2. Oil the gate\n");
    desk.save("- [ ] 1. Rake\n- [x] 2. Oil the gate\n");
    assert_eq!(desk.disk, "- [ ] 1. Rake\n- [x] 2. Oil the gate\n");
}

#[test]
fn a_row_keeps_its_state_whatever_its_status_is_called() {
    let table = |one: &str, two: &str| {
        format!("| Nr | Work | Status |\n|---|---|---|\n| 1 | Rake | {one} |\n| 2 | Oil | {two} |\n")
    };
    let mut desk = Desk::new(&table("Todo", "In progress"));
    desk.set("Oil", kim(), None);
    desk.save(&table("Todo", "Drying"));
    desk.save(&table("Drying", "Drying"));
    desk.save(&table("Drying", "Done"));
    desk.check(&expect![[r#"
        Rake: todo - ""
        Oil: done kim "half"
    "#]]);
}

#[test]
fn a_new_plan_begins_without_a_past() {
    let mut desk = Desk::new("## 1. Garden\n- [ ] 1.1 Rake the leaves\n- [ ] 1.2 Oil the gate\n");
    desk.set("Oil", kim(), None);
    desk.save("## 1. Kitchen\n- [ ] 1.1 Order a sink\n- [ ] 1.2 Paint the shelf\n");
    desk.check(&expect![[r#"
        Order a sink: todo - ""
        Paint the shelf: todo - ""
    "#]]);
}

const PLAN: &str = "## 1. Tent\n- [ ] 1.1 Buy pegs\n- [ ] 1.2 Sew the door\n- [ ] 1.3 Wash the floor\n";

/// The state of a task of [`PLAN`] after these saves, the last of which has it again; it is the same record.
fn check_comes_back(saves: &[&str], expected: &Expect) {
    let mut desk = Desk::new(PLAN);
    desk.set("Sew", kim(), None);
    let claim = Body::Claim {
        task: desk.task("Sew"),
        holder: "kim".to_owned(),
        lease_ms: 60_000,
        fields: Vec::new(),
        mark: None,
    };
    assert!(matches!(desk.node.act(claim), Outcome::Accepted { .. }));
    desk.rest();
    let task = desk.task("Sew");
    for save in saves {
        desk.save(save);
    }
    assert_eq!(desk.task("Sew"), task, "the same task");
    let Side::Live { change, .. } = desk.side() else { panic!("it is there") };
    let claim = desk.node.tasks(change).unwrap()[&task].claim.value.clone();
    assert_eq!(claim.map(|claim| claim.holder).as_deref(), Some("kim"));
    desk.check(expected);
}

#[test]
fn a_task_that_is_cut_and_pasted_is_the_same_task() {
    let cut = "## 1. Tent\n- [ ] 1.1 Buy pegs\n- [ ] 1.3 Wash the floor\n";
    let pasted = &format!("{cut}- [ ] 1.2 Sew the door\n");
    let expected = expect![[r#"
        Buy pegs: todo - ""
        Wash the floor: todo - ""
        Sew the door: todo kim "half"
    "#]];
    check_comes_back(&[cut, pasted], &expected);
    check_comes_back(&[cut, "## 1. Tent\n", cut, pasted], &expected);
}

#[test]
fn a_task_that_comes_back_with_other_words_or_ticked_is_the_same_task() {
    let cut = "## 1. Tent\n- [ ] 1.1 Buy pegs\n- [ ] 1.3 Wash the floor\n";
    check_comes_back(
        &[cut, &format!("{cut}- [x] 1.2 Sew the back door\n")],
        &expect![[r#"
            Buy pegs: todo - ""
            Wash the floor: todo - ""
            Sew the back door: done kim "half"
        "#]],
    );
    check_comes_back(
        &[cut, &format!("{cut}- [ ] 1.4 Sew the door\n")],
        &expect![[r#"
            Buy pegs: todo - ""
            Wash the floor: todo - ""
            Sew the door: todo kim "half"
        "#]],
    );
}

#[test]
fn tasks_that_are_hidden_for_a_while_are_the_same_tasks() {
    let expected = expect![[r#"
        Buy pegs: todo - ""
        Sew the door: todo kim "half"
        Wash the floor: todo - ""
    "#]];
    let fenced = &format!("```\n{PLAN}");
    let commented = &PLAN.replace("- [ ] 1.2 Sew the door\n", "<!--\n- [ ] 1.2 Sew the door\n-->\n");
    let bullet = &PLAN.replace("- [ ] 1.2 Sew", "- Sew");
    let escaped = &PLAN.replace("- [", "*   \\[");
    let half = &PLAN.replace("[ ] 1.2", "[x 1.2");
    for hidden in ["", "# Tent\n", fenced, commented, bullet, escaped, half] {
        println!("{hidden}");
        check_comes_back(&[hidden, PLAN], &expected);
    }
}

/// [`PLAN`] with a line commented out, and two checkouts that hold that.
fn hidden_by_me() -> (String, Desk, Desk) {
    let hidden = PLAN.replace("- [ ] 1.2 Sew the door\n", "<!--\n- [ ] 1.2 Sew the door\n-->\n");
    let mut mine = Desk::new(PLAN);
    mine.set("Sew", kim(), None);
    let mut theirs = mine.beside();
    mine.save(&hidden);
    theirs.rest();
    (hidden, mine, theirs)
}

/// The comment that a colleague has made anew is the one that stands in the file: whoever shows its line again means it.
#[test]
fn a_line_that_was_hidden_twice_is_shown_again_once() {
    let (hidden, mut mine, mut theirs) = hidden_by_me();
    let hidden = &hidden;
    mine.save(PLAN);
    mine.save(hidden);
    theirs.save(PLAN);
    mine.rest();
    assert_eq!((mine.disk.as_str(), theirs.disk.as_str()), (PLAN, PLAN));
    mine.check(&expect![[r#"
        Buy pegs: todo - ""
        Sew the door: todo kim "half"
        Wash the floor: todo - ""
    "#]]);
}

/// What a colleague has done to the comment meanwhile is about a line that stands in the file again.
#[test]
fn a_hidden_line_that_somebody_reformats_is_shown_again_once() {
    let (hidden, mut mine, mut theirs) = hidden_by_me();
    let hidden = &hidden;
    mine.save(&hidden.replace("- [ ] 1.2", "- \\[ ] 1.2"));
    theirs.save(PLAN);
    mine.rest();
    assert_eq!((mine.disk.as_str(), theirs.disk.as_str()), (PLAN, PLAN));
    mine.check(&expect![[r#"
        Buy pegs: todo - ""
        Sew the door: todo kim "half"
        Wash the floor: todo - ""
    "#]]);
    mine.save(hidden);
    theirs.rest();
    mine.save(&hidden.replace("-->", "Not before May.\n-->"));
    theirs.save(PLAN);
    assert!(theirs.disk.contains("Not before May."), "what was written beside it stays");
}

#[test]
fn a_line_that_could_be_several_deleted_tasks_is_a_new_one() {
    let mut desk = Desk::new("- [ ] Test it\n- [ ] Test it\n- [ ] Pack\n");
    desk.set("Test", kim(), None);
    desk.save("- [ ] Pack\n");
    desk.save("- [ ] Pack\n- [ ] Test it\n");
    desk.check(&expect![[r#"
        Pack: todo - ""
        Test it: todo - ""
    "#]]);
}

#[test]
fn of_a_line_that_is_pasted_twice_the_first_is_the_task() {
    let mut desk = Desk::new("- [ ] Test it\n- [ ] Pack\n");
    desk.set("Test", kim(), None);
    let task = desk.task("Test");
    desk.save("- [ ] Pack\n");
    desk.save("- [ ] Test it\n- [ ] Pack\n- [ ] Test it\n");
    assert_eq!(desk.task("Test"), task);
    desk.check(&expect![[r#"
        Test it: todo kim "half"
        Pack: todo - ""
        Test it: todo - ""
    "#]]);
}

#[test]
fn equal_lines_come_back_in_their_order() {
    let lines = "- [ ] 1. Test it\n".repeat(1000);
    let mut desk = Desk::new(&format!("{lines}- [ ] Pack\n"));
    desk.set("Test", kim(), None);
    let task = desk.task("Test");
    desk.save("- [ ] Pack\n");
    desk.save(&format!("- [ ] Pack\n{lines}"));
    assert_eq!(desk.task("Test"), task);
}

/// What two people do to a plan one after the other, each having seen all before: `me +4` adds task 4, `they -4` deletes it and `they x1` ticks task 1.
/// Each step stands as it was meant, and the result is how many conflicts are left.
/// Returns the number of open conflicts, and that of all records.
fn conflicts_after(steps: &str) -> (usize, usize) {
    let lines = ["rake all leaves", "oil the gate", "paint a fence", "sew the door", "wash the floor"];
    let line = |number: &str| format!("{number} {}\n", lines[number.parse::<usize>().unwrap() - 1]);
    let mut mine = Desk::new(&["1", "2", "3"].map(|number| format!("- [ ] {}", line(number))).concat());
    let mut theirs = mine.beside();
    for step in steps.split(", ") {
        let (who, what) = step.split_once(' ').unwrap();
        let (desk, other) = if who == "me" { (&mut mine, &mut theirs) } else { (&mut theirs, &mut mine) };
        let (what, number) = what.split_at(1);
        let (open, done) = (format!("- [ ] {}", line(number)), format!("- [x] {}", line(number)));
        let text = match what {
            "+" => format!("{}{open}", desk.disk),
            "-" => desk.disk.replace(&open, "").replace(&done, ""),
            "x" => desk.disk.replace(&open, &done),
            "o" => desk.disk.replace(&done, &open),
            "~" => desk.disk.replace(&line(number), &line(number).replace(" the ", " the big ")),
            _ => desk.disk.replace(" the big ", " the "),
        };
        desk.save(&text);
        other.rest();
        assert_eq!((&desk.disk, &other.disk), (&text, &text), "{step} of {steps}");
    }
    let ledger = mine.node.ledger();
    (ledger.open_conflicts().len(), ledger.conflicts().len())
}

/// An undo is no outdated save, whatever a colleague did before.
#[test]
fn whoever_takes_back_their_own_lines_and_words_leaves_no_conflict() {
    for steps in [
        "they x1, me +4, me -4",
        "they x1, me +4, they x2, me -4",
        "they x1, they o1, me +4, me -4",
        "they +4, they -4, me +5, me -5",
        "they x1, me ~2, me .2",
        "they x1, me -2",
        "they +4, they +5, me -4",
    ] {
        assert_eq!(conflicts_after(steps).0, 0, "{steps}");
    }
    // An editor that has the plan open since before the new line would save the same.
    for steps in ["they +4, me -4", "they +4, they x1, they x2, me -4", "they +4, me x1, me -4"] {
        assert_eq!(conflicts_after(steps), (0, 1), "{steps}");
    }
}

/// What the open conflicts keep after these saves of [`PLAN`] in one checkout. Each stands as it was saved.
fn kept_after(saves: &[&str]) -> String {
    let mut desk = Desk::new(PLAN);
    for save in saves {
        desk.save(save);
        assert_eq!(desk.disk, *save);
    }
    let conflicts = desk.node.ledger().open_conflicts();
    conflicts.into_iter().filter_map(|conflict| conflict.runtime).collect()
}

/// An editor has had [`PLAN`] open while a coding agent in the same checkout wrote into the file.
#[test]
fn what_another_program_in_the_checkout_wrote_is_kept_when_an_old_buffer_is_saved() {
    let (one, two) = ("- [ ] 1.4 Patch a torn roof\n", "- [ ] Count all poles\n");
    let (with_one, with_both) = (&format!("{PLAN}{one}"), &format!("{PLAN}{one}{two}"));
    for edited in [
        &format!("{PLAN}- [ ] 1.4 Order new ropes\n"),
        &format!("{PLAN}- [ ] Patch both sleeping bags\n"),
        &format!("Before May.\n{PLAN}"),
        &PLAN.replace("[ ] 1.1", "[x] 1.1"),
        &PLAN.replace("Buy pegs", "Buy steel pegs"),
        "## 1. Tent\n- [ ] 1.2 Sew the door\n- [ ] 1.3 Wash the floor\n- [ ] 1.1 Buy pegs\n",
    ] {
        assert_eq!(kept_after(&[with_one, edited]), one, "{edited}");
        assert_eq!(kept_after(&[with_one, with_both, edited]), [one, two].concat(), "{edited}");
        assert_eq!(kept_after(&[with_one, &with_one.replace("[ ] 1.3", "[x] 1.3"), edited]), one, "{edited}");
        let reworded = &PLAN.replace("the door", "the door by hand");
        assert_eq!(kept_after(&[reworded, edited]), "- [ ] 1.2 Sew the door by hand\n", "{edited}");
        for added in ["The poles are in the shed.\n", "- [ ] 屋根を修理する\n"] {
            assert_eq!(kept_after(&[&format!("{PLAN}{added}"), edited]), added, "{edited}");
        }
    }
    assert_eq!(kept_after(&[with_one, with_both, &with_one.replace("[ ] 1.4", "[x] 1.4")]), two);
    let alike = |numbers: &[u32]| {
        numbers.iter().map(|number| format!("- [ ] written by tool-{number}\n")).collect::<Vec<_>>().concat()
    };
    let saves = [&alike(&[1, 2, 3])[..], &alike(&[1, 2, 3, 4]), &alike(&[1, 2, 3, 4, 5]), &alike(&[1, 6, 2, 3])];
    assert_eq!(kept_after(&saves), alike(&[4, 5]));
    let long = format!("{PLAN}{}", two.repeat(1000));
    assert_eq!(kept_after(&[&long, &format!("Before May.\n{PLAN}")]), long, "one conflict has all");
}

#[test]
fn one_writer_who_works_on_new_lines_leaves_no_conflict() {
    let check = |ends: &[&str]| {
        let saves: Vec<String> = ends.iter().map(|end| format!("{PLAN}{end}\n")).collect();
        assert_eq!(kept_after(&saves.iter().map(String::as_str).collect::<Vec<_>>()), "", "{ends:?}");
    };
    for line in ["- [ ] 1.4 Patch a torn roof", "- [ ] Patch a torn roof", "## 2. Camp stove", "Not before May."] {
        for step in 1..8 {
            let typed: Vec<&str> = (1..=line.len()).step_by(step).map(|end| &line[..end]).collect();
            check(&typed);
            check(&typed.into_iter().rev().collect::<Vec<_>>());
        }
    }
    let new = "- [ ] Patch a torn roof";
    check(&["- [ ] Pach a tonr roof", new]);
    check(&["- [ ] Fi", new]);
    check(&[new, "- [ ] Quickly mend a torn roof"]);
    check(&[new, "<!--\n- [ ] Patch a torn roof\n-->"]);
    check(&[new, "- [ ] Patch a torn roof\n- [ ] Count all poles", "- [x] Count all poles"]);

    let added = &format!("{PLAN}{new}\n");
    let ticked = |text: &str| text.replace("[ ] 1.1", "[x] 1.1");
    assert_eq!(kept_after(&[added, &PLAN.replace("- [ ] 1.1 Buy pegs\n", "")]), "", "it only deletes");
    assert_eq!(kept_after(&[&ticked(added), PLAN]), "", "it only undoes");
    assert_eq!(kept_after(&[added, &ticked(added), &ticked(&format!("Soon.\n{PLAN}"))]), "", "it has the later tick");
    assert_eq!(kept_after(&[added, "## 1. Kitchen\n- [ ] Order a sink\n"]), "", "it is another plan");
}

/// A colleague deletes tasks; whoever has the file open meanwhile writes on their lines. Each line comes back as the task that it was,
/// however much of it is new, and both hear of it.
#[test]
fn a_task_that_is_deleted_while_its_line_is_edited_keeps_its_state() {
    let before = "- [ ] read the log\n- [ ] written by ann\n- [ ] written by bob\n- [ ] pack\n";
    let edits = [
        ("written by ann", "written at last by ann after a long pause"),
        ("written by bob", "written at last by bob after a long pause"),
    ];
    for count in [1, 2] {
        let mut mine = Desk::new(before);
        mine.set("by ann", kim(), None);
        let tasks = edits.map(|(old, _)| mine.task(old));
        let mut theirs = mine.beside();
        theirs.save("- [ ] read the log\n- [ ] pack\n");
        let mut edited = mine.disk.clone();
        for (old, new) in &edits[..count] {
            edited = edited.replace(&format!("- [ ] {old}"), &format!("- [x] {new}"));
        }
        mine.save(&edited);
        theirs.rest();
        assert_eq!(mine.disk, theirs.disk);
        for ((_, new), task) in edits[..count].iter().zip(tasks) {
            assert_eq!(mine.task(new), task, "{new} is the same task");
        }
        assert_eq!(mine.node.ledger().conflicts().len(), count);
        if count == 1 {
            mine.check(&expect![[r#"
                read the log: todo - ""
                written at last by ann after a long pause: done kim "half"
                pack: todo - ""
            "#]]);
        }
    }
}

/// The values in all records after these saves of [`PLAN`].
fn recorded_after(saves: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut desk = Desk::new(PLAN);
    saves.into_iter().for_each(|text| desk.save(&text));
    desk.node.ledger().all_conflicts().into_iter().filter_map(|conflict| conflict.runtime).collect()
}

#[test]
fn every_edit_that_a_second_program_overwrites_is_recorded() {
    let with = |line: &str| format!("{PLAN}{line}");
    for second in ["- [ ] Implement search\n", "- [ ] Call the printer\n", ""] {
        for line in ["- [ ] Implement login\n", "- [ ] CI\n", "- [ ] 배포\n", "ok\n"] {
            assert!(recorded_after([with(line), with(second)]).concat().contains(line), "{line} {second}");
        }
        assert_eq!(recorded_after([PLAN.replace("[ ] 1.2", "[x] 1.2"), with(second)]), ["x"], "{second}");
    }
}

#[test]
fn a_tool_that_keeps_saving_its_copy_leaves_a_bounded_number_of_records() {
    let saves = (0..300).map(|second| format!("{PLAN}\nLast saved after {second} seconds\n"));
    assert!(recorded_after(saves).len() <= STORED_VERSIONS_MAX);
}

#[test]
fn a_thousand_overwritten_identical_lines_are_one_record() {
    let many = format!("{PLAN}{}", "- [ ] Water the plants\n".repeat(1_000));
    assert_eq!(recorded_after([many.clone(), format!("{PLAN}- [ ] Rest\n")]), [many]);
}

/// Two checkouts take turns to save the versions of real files, which `ZYFLOW_HISTORIES` has as one folder each.
#[test]
fn real_histories_converge() {
    let Some(root) = std::env::var_os("ZYFLOW_HISTORIES") else {
        return zyflow_testkit::skip("ZYFLOW_HISTORIES names no folder of file histories");
    };
    let list = |folder: &std::path::Path| -> BTreeSet<_> {
        std::fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path()).collect()
    };
    for writers in [1, 2] {
        let (mut saves, mut open, mut records) = (0, 0, 0);
        for folder in list(root.as_ref()) {
            let versions =
                list(&folder).into_iter().filter(|path| path.extension().is_some_and(|ending| ending == "md"));
            let mut versions = versions.map(|path| zyflow_spec::decode(&std::fs::read(path).unwrap()).unwrap().0);
            let Some(first) = versions.next().map(|text| Desk::new(&text)) else { continue };
            let mut desks = [first.beside(), first];
            for text in versions {
                desks[saves % writers].save(&text);
                desks.iter_mut().for_each(Desk::rest);
                assert_eq!(desks[0].disk, desks[1].disk, "{}", folder.display());
                saves += 1;
            }
            open += desks[0].node.ledger().open_conflicts().len();
            records += desks[0].node.ledger().conflicts().len();
        }
        println!("{writers} writers, {saves} saves: {open} open conflicts, {} overwritten edits", records - open);
    }
}
