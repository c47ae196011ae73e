//! Tables of single decisions; the model in tests/model runs whole schedules.

mod saves;

use expect_test::{Expect, expect};
use zyflow_machine::command::{BlockOp, Body};
use zyflow_machine::id::{EventId, RecordId, Revision};
use zyflow_spec::{Known, Op, Strategies, align, merge3, parse};

use super::*;

const PROJECT: RecordId = RecordId::ROOT;

fn id(number: u64) -> RecordId {
    RecordId(EventId::from_u64(number))
}

/// `a b* (c)` is three tasks, the second one ticked and the third one commented out. `a,b` is one task of two words.
fn tasks(words: &str) -> String {
    let line = |word: &str| match (word.strip_suffix('*'), word.strip_prefix('(')) {
        (Some(word), _) => format!("- [x] {word}\n"),
        (_, Some(word)) => format!("<!--\n- [ ] {}\n-->\n", word.trim_end_matches(')')),
        (None, None) => format!("- [ ] {}\n", word.replace(',', " ")),
    };
    words.split_whitespace().map(line).collect()
}

/// Texts in order, with ids that follow their blocks.
struct Texts {
    next: u64,
    last: Vec<Known<RecordId>>,
    revision: u64,
}

impl Texts {
    fn new() -> Self {
        Self { next: 1, last: Vec::new(), revision: 1 }
    }

    fn text(&mut self, words: &str) -> KnownText {
        let document = parse(&tasks(words));
        let ids = align(&self.last, &document);
        let blocks = ids.into_iter().zip(document.blocks).map(|(known, block)| {
            let fresh = id(self.next);
            self.next += 1;
            Known { id: known.unwrap_or(fresh), block }
        });
        let blocks: Vec<_> = blocks.collect();
        // What is gone and comes back is the same.
        self.last.retain(|gone| blocks.iter().all(|known| known.id != gone.id));
        self.last.splice(0..0, blocks.iter().cloned());
        self.revision += 1;
        KnownText { revision: Revision(self.revision), blocks }
    }
}

/// `me a b` or `us a b` for each shown text.
fn shown(lines: &[&str], texts: &mut Texts) -> Vec<Version> {
    let shown = lines.iter().map(|line| {
        let (by, words) = line.split_once(' ').unwrap_or((line, ""));
        let by = match by {
            "us" => By::Us,
            "crossing" => By::Crossing,
            _ => By::Writer,
        };
        Version { text: texts.text(words), by }
    });
    shown.collect()
}

fn check_start(lines: &[&str], local: &str, expected: Expect) {
    check_origin(lines, local, Origin::Saved, expected);
}

fn check_origin(lines: &[&str], local: &str, origin: Origin, expected: Expect) {
    let shown = shown(lines, &mut Texts::new());
    let local = tasks(local);
    let start = choose(&shown, &parse(&local), &local, origin);
    expected.assert_eq(&format!("{:?} from {}", start.reason, start.index));
}

#[test]
fn an_ordinary_save_is_read_against_the_newest_text() {
    check_start(&["me a b"], "a b c", expect!["Newest from 0"]);
    check_start(&["me a b", "us a b c"], "a b c d", expect!["Newest from 1"]);
    check_start(&["me a b", "us a b* c"], "a* b* c", expect!["Newest from 1"]);
}

#[test]
fn a_stale_buffer_with_an_edit_is_read_against_the_text_it_was_made_from() {
    check_start(&["me a b", "us a b w1"], "a b mine", expect!["Stale from 0"]);
    check_start(&["me a b", "us a b w1", "us a b w1 w2"], "a b mine", expect!["Stale from 0"]);
    check_start(&["me a b", "us a b w1", "us a b w1 w2"], "a b w1 mine", expect!["Stale from 1"]);
    check_start(&["me a b", "us a b w1", "us a b w1 w2", "us w0 a b w1 w2"], "a b mine", expect!["Stale from 0"]);
    check_start(&["me a b", "us a* b"], "a b mine", expect!["Stale from 0"]);
    check_start(&["me a b", "us a*  b"], "a b*", expect!["Stale from 0"]);
    check_start(&["me a b c", "us c a b"], "a b c mine", expect!["Stale from 0"]);
    check_start(&["me a b c", "us a c"], "a b c mine", expect!["Stale from 0"]);
    check_start(&["me a b", "us a b w", "us a* b w"], "a* b", expect!["Stale from 0"]);
    check_start(&["me a b", "us a b w", "me a* b w"], "a* b*", expect!["Stale from 0"]);
}

/// The mark was made where the line stood.
#[test]
fn whoever_deletes_a_line_after_a_tick_of_their_own_means_it() {
    check_start(&["me a b", "us a b w", "me a* b w"], "a* b", expect!["Newest from 2"]);
    check_start(&["me a b", "us a b w1 w2", "me a* b w1 w2"], "a* b", expect!["Newest from 2"]);
}

#[test]
fn a_pure_inverse_is_a_deliberate_revert() {
    check_start(&["me a b", "us a b w"], "a b", expect!["Revert from 1"]);
    check_start(&["me a b", "us a b* w", "us a b* w w2"], "a b* w", expect!["Revert from 2"]);
    check_start(&["me a b", "us a* b"], "a b", expect!["Revert from 1"]);
}

#[test]
fn a_replaced_file_that_holds_an_older_text_is_nothing_new() {
    check_origin(&["me a b", "us a b w"], "a b", Origin::Displaced(None), expect!["Past from 0"]);
}

#[test]
fn a_writers_own_undo_stays_an_undo() {
    check_start(&["me a", "me a b"], "a c", expect!["Newest from 1"]);
    check_start(&["me a", "me a b"], "a", expect!["Newest from 1"]);
    // Its own line goes, ours that it hasn't seen stays.
    check_start(&["me a", "me a b", "us a b w"], "a c", expect!["Stale from 1"]);
    check_start(&["me a", "me a b", "us a b w"], "a", expect!["Stale from 1"]);
    check_start(&["us a v", "me a v b", "us a v b w"], "a v c", expect!["Stale from 1"]);
}

#[test]
fn a_line_that_was_cut_while_we_wrote_can_be_pasted() {
    let lines = ["me a b c d e", "us a c b d e", "crossing a b c d", "us a c b d"];
    check_start(&lines, "a c e b d", expect!["Newest from 3"]);
}

#[test]
fn undoing_a_part_of_our_write_by_hand_is_an_edit() {
    check_start(&["me a", "us a w1 w2 w3"], "a w1 w3 mine", expect!["Newest from 1"]);
    check_start(&["me a b c", "us a* b* c*"], "a* b c* mine", expect!["Newest from 1"]);
    // A line that somebody removed, written again beside a newer one.
    check_start(&["me a x", "us a", "me a mine"], "a mine x", expect!["Newest from 2"]);
}

#[test]
fn showing_what_a_colleague_has_hidden_is_one_edit() {
    let hidden = ["me a b c d e", "us a (b) c d e", "us a (b) d e", "me a (b) e d"];
    check_start(&hidden, "a b e d", expect!["Newest from 3"]);
    let shown_again = ["me a (b) c d e", "us a b c d e", "us a b d e", "me a b e d"];
    check_start(&shown_again, "a (b) e d", expect!["Newest from 3"]);
    check_start(&["me a b", "us a (b)"], "a b mine", expect!["Stale from 0"]);
    let both_hide = ["me a b c d", "us a (b) c d", "me a (b) (c) d", "us a (c) b d"];
    check_start(&both_hide, "a c b d", expect!["Newest from 3"]);
    check_start(&both_hide[..3], "a (b) c d", expect!["Newest from 2"]);
}

#[test]
fn another_line_at_the_same_place_is_no_rewording() {
    let start = |base: &str, ours: &str, local: &str| {
        let texts = [base.to_owned(), format!("{base}{ours}")];
        let mut last: Vec<Known<RecordId>> = Vec::new();
        let mut shown = Vec::new();
        for (at, text) in texts.iter().enumerate() {
            let document = parse(text);
            let ids = align(&last, &document);
            let fresh = (100 * u64::try_from(at).unwrap()..).map(id);
            let blocks = ids.into_iter().zip(document.blocks).zip(fresh);
            last = blocks.map(|((known, block), fresh)| Known { id: known.unwrap_or(fresh), block }).collect();
            let by = if at == 0 { By::Writer } else { By::Us };
            shown.push(Version { text: KnownText { revision: Revision(1), blocks: last.clone() }, by });
        }
        let local = format!("{base}{local}");
        choose(&shown, &parse(&local), &local, Origin::Saved).reason
    };
    let base = "- [ ] 1.1 write the log\n";
    assert_eq!(start(base, "- [ ] 1.2 cut the power at random\n", "- [ ] 1.2 draw a picture\n"), Reason::Stale);
    assert_eq!(
        start(base, "- [ ] 1.2 cut the power at random\n", "- [ ] 1.2 cut all power at random\n"),
        Reason::Newest
    );
}

#[test]
fn a_second_save_from_the_same_old_buffer_is_read_against_the_first() {
    let lines = ["me a", "us a w1", "me a one", "us a w1 one", "us a w1 one w2"];
    check_start(&lines, "a one two", expect!["Stale from 2"]);
}

/// A save that was made from the first version.
fn stale_save(versions: &[Version], document: zyflow_spec::Document) -> base::Save<'_> {
    let (base, cluster) = (std::borrow::Cow::Borrowed(&versions[0].text), &versions[versions.len() - 1].text);
    base::Save { document, base, cluster, versions, candidates: versions, missed: &versions[1..] }
}

fn describe(step: &Step) -> String {
    let ops = |body: &Body| match body {
        Body::Edit { ops, conflicts, .. } => {
            let ops: Vec<String> = ops.iter().map(describe_op).collect();
            format!("{} conflicts {}", ops.join(", "), conflicts.len())
        }
        Body::CreateChange { blocks, .. } => format!("create with {} blocks", blocks.len()),
        Body::DeleteChange { .. } => "delete the change".to_owned(),
        other => format!("{other:?}"),
    };
    let words = |text: &KnownText| text.text().replace("- [ ] ", "").replace("- [x] ", "*").replace('\n', " ");
    match step {
        Step::Propose(proposal) => format!("propose: {}", ops(&proposal.body)),
        Step::Write { text, seen, .. } => {
            let seen = seen.as_ref().map(|seen| format!(", having seen {}", words(seen))).unwrap_or_default();
            format!("write {}{seen}", words(text))
        }
        Step::Learn { text, .. } => format!("learn {}", words(text)),
        other => format!("{other:?}"),
    }
}

fn describe_op(op: &BlockOp) -> String {
    match op {
        BlockOp::Insert { block, .. } => format!("insert{}", block.text.trim_start_matches(']').trim_end()),
        BlockOp::SetText { text, .. } => format!("set text{}", text.trim_start_matches(']').trim_end()),
        BlockOp::SetMark { mark, .. } => format!("set mark {mark:?}"),
        BlockOp::Move { .. } => "move".to_owned(),
        BlockOp::Delete { .. } => "delete".to_owned(),
        other => format!("{other:?}"),
    }
}

struct Case<'a> {
    shown: &'a [&'a str],
    /// `-` = no file.
    local: &'a str,
    /// `-` = no change, `deleted` = a deleted one.
    cluster: &'a str,
    take: Option<Take>,
    is_deletion_confirmed: bool,
}

fn case<'a>(shown: &'a [&'a str], local: &'a str, cluster: &'a str) -> Case<'a> {
    Case { shown, local, cluster, take: None, is_deletion_confirmed: false }
}

fn check(case: &Case<'_>, expected: Expect) {
    let mut texts = Texts::new();
    let shown = shown(case.shown, &mut texts);
    let change = id(1 << 20);
    let cluster = match case.cluster {
        "-" => Side::Absent,
        "deleted" => Side::Deleted { change, at: Revision(u64::MAX) },
        words => Side::Live { change, text: texts.text(words) },
    };
    let local = (case.local != "-").then(|| tasks(case.local));
    let input = Input {
        path: "tasks.md",
        project: PROJECT,
        agreed: (!shown.is_empty()).then_some((change, &shown[..])),
        local: local.as_deref(),
        origin: Origin::Saved,
        cluster: &cluster,
        take: case.take,
        is_deletion_confirmed: case.is_deletion_confirmed,
        strategies: &Strategies::default(),
    };
    expected.assert_eq(&describe(&reconcile(&input)));
}

#[test]
fn agreement_asks_for_nothing() {
    check(&case(&["me a b"], "a b", "a b"), expect!["Settled"]);
    check(&case(&["me a b"], "a b c", "a b c"), expect!["learn a b c "]);
}

#[test]
fn an_edit_of_the_file_is_proposed_and_one_of_the_cluster_is_written() {
    check(&case(&["me a b"], "a* b", "a b"), expect![[r#"propose: set mark "x" conflicts 0"#]]);
    check(&case(&["me a b"], "a b", "a b c"), expect!["write a b c "]);
    check(&case(&["me a b"], "a b mine", "a* b"), expect!["propose: insert mine conflicts 0"]);
}

#[test]
fn a_stale_whole_file_save_reverts_nothing() {
    check(&case(&["me a b", "us a b w1"], "a b mine", "a b w1"), expect!["propose: insert mine conflicts 0"]);
    check(
        &case(&["me a b", "us a b w1", "us a* b w1", "us a* b w1 w3"], "a b mine", "a* b w1 w3"),
        expect!["propose: insert mine conflicts 0"],
    );
    check(&case(&["me a b", "us a b w1"], "a b", "a b w1"), expect!["propose: delete conflicts 1"]);
}

/// Nobody saves an empty text from an old buffer: what stood in the file is meant. What its writer may not have seen is in a conflict.
#[test]
fn an_emptied_file_is_emptied_for_everybody() {
    let shown = ["me a b", "us a b theirs"];
    check(&case(&shown, "", "a b theirs"), expect!["propose: delete, delete, delete conflicts 3"]);
    check(&case(&shown, "", "a b theirs unseen"), expect!["propose: delete, delete, delete conflicts 3"]);
}

#[test]
fn an_edit_that_the_cluster_has_already_is_remembered_and_written_over() {
    check(&case(&["me a b"], "a* b", "a* b w"), expect!["write *a b w , having seen *a b "]);
}

/// A merge puts a text back in which a line was hidden; somebody takes the line out of the comment, and puts it elsewhere.
#[test]
fn a_line_that_was_shown_before_a_pull_is_the_same_after_it() {
    let mut texts = Texts::new();
    let shown = [Version { text: texts.text("a b c"), by: By::Us }];
    let pulled = [Version { text: texts.text("a (b) c"), by: By::Us }];
    let change = id(1 << 20);
    let cluster = Side::Live { change, text: texts.text("a b c") };
    let check = |known: &[Version], expected: Expect| {
        let input = Input {
            path: "tasks.md",
            project: PROJECT,
            agreed: Some((change, known)),
            local: Some("- [ ] a\n<!--\n-->\n- [ ] c\n- [ ] b\n"),
            origin: Origin::Git(&FromGit::Restored(pulled[0].text.clone())),
            cluster: &cluster,
            take: None,
            is_deletion_confirmed: false,
            strategies: &Strategies::default(),
        };
        expected.assert_eq(&describe(&reconcile(&input)));
    };
    check(
        &shown,
        expect![[r"
        propose: insert<!--
        --> conflicts 0"]],
    );
    check(
        &pulled,
        expect![[r"
        propose: insert<!--
        -->, insert b conflicts 0"]],
    );
}

#[test]
fn first_binding_adopts_asks_or_takes() {
    check(&case(&[], "a b", "a b"), expect!["learn a b "]);
    check(&case(&[], "a b", "-"), expect!["propose: create with 2 blocks"]);
    check(&case(&[], "-", "a b"), expect!["write a b "]);
    check(&case(&[], "a c", "a b"), expect!["NeedsTake"]);
    let with = |take| Case { take: Some(take), ..case(&[], "a mine", "a* b") };
    check(&with(Take::Cluster), expect!["write *a b "]);
    check(&with(Take::Local), expect![[r#"propose: set mark " ", insert mine, delete conflicts 0"#]]);
    check(&with(Take::Merge), expect!["propose: insert mine conflicts 0"]);
    check(&case(&[], "a", "deleted"), expect!["NeedsTake"]);
    check(&Case { take: Some(Take::Cluster), ..case(&[], "a", "deleted") }, expect!["Remove"]);
}

#[test]
fn a_deletion_waits_and_an_edit_beats_it() {
    check(&case(&["me a"], "-", "a"), expect!["AwaitDeletion"]);
    check(&case(&["me a"], "-", "a b"), expect!["write a b "]);
    let confirmed = Case { is_deletion_confirmed: true, ..case(&["me a"], "-", "a") };
    check(&confirmed, expect!["propose: delete the change"]);
    check(&case(&["me a"], "a", "deleted"), expect!["Remove"]);
    check(&case(&["me a"], "a mine", "deleted"), expect!["propose: create with 2 blocks"]);
    check(&case(&["me a"], "-", "deleted"), expect!["Forget"]);
}

#[test]
fn nothing_is_done_on_a_state_older_than_the_base() {
    let mut texts = Texts::new();
    let old = texts.text("a");
    let shown = vec![Version { text: texts.text("a b"), by: By::Writer }];
    let change = id(1 << 20);
    let cluster = Side::Live { change, text: old };
    let local = tasks("a b");
    let input = Input {
        path: "tasks.md",
        project: PROJECT,
        agreed: Some((change, &shown)),
        local: Some(&local),
        origin: Origin::Saved,
        cluster: &cluster,
        take: None,
        is_deletion_confirmed: false,
        strategies: &Strategies::default(),
    };
    assert_eq!(reconcile(&input), Step::Behind { need: shown[0].text.revision });
}

#[test]
fn a_task_that_came_back_since_is_not_deleted_by_a_text_without_it() {
    let shown = ["me a b f c d", "us a* b* f* c d", "us a* b* f* d", "me d a* b* f*"];
    check_start(&shown, "d a b f", expect!["Stale from 0"]);
    check(&case(&shown, "d a b f", "d a* b* f* c"), expect!["write d *a *b *f c , having seen d a b f "]);
}

/// Two buffers: an old one, saved while we wrote, lacks a line that is newer than it. A later save has the line, so nobody here took it away.
#[test]
fn a_line_that_an_old_buffer_lacked_and_a_later_save_has_is_not_pasted() {
    let shown = ["me a", "us a b", "crossing a mine", "us a b mine", "me a b mine two", "us a", "us a mine two theirs"];
    check_start(&shown, "a b mine two three", expect!["Stale from 4"]);
    check(&case(&shown, "a b mine two three", "a mine two theirs"), expect!["propose: insert three conflicts 0"]);
}

/// Whoever took a line away and put it back has it: if others delete it then, an old buffer doesn't paste it.
#[test]
fn a_line_that_its_writer_took_away_and_put_back_is_not_pasted() {
    let shown = ["me a b", "me a", "me a b two", "us a two theirs"];
    check_start(&shown, "a b two three", expect!["Stale from 2"]);
    check(&case(&shown, "a b two three", "a two theirs"), expect!["propose: insert three conflicts 0"]);
}

/// A save from before a line came met our write, and somebody else took the line away since. A buffer that still has it doesn't paste it.
#[test]
fn a_line_that_came_after_a_crossing_buffer_was_not_cut_by_it() {
    let shown = ["me a b", "us a b theirs", "crossing a b mine", "us a b theirs mine", "us a b mine new"];
    check_start(&shown, "a b theirs mine two", expect!["Stale from 3"]);
    check(&case(&shown, "a b theirs mine two", "a b mine new"), expect!["propose: insert two conflicts 0"]);
}

/// The record of a rewording that took an unseen rewording away: whole blocks, as in every conflict about a text.
#[test]
fn what_an_edit_may_have_taken_away_unseen_is_recorded_whole() {
    let text = |revision, line: &str| {
        let blocks = parse(line).blocks.into_iter().map(|block| Known { id: id(1), block }).collect();
        KnownText { revision: Revision(revision), blocks }
    };
    let newer = "- [ ] cut the power at a random time by hand\n";
    let shown = [
        Version { text: text(2, "- [ ] cut the power at a random time\n"), by: By::Writer },
        Version { text: text(3, newer), by: By::Us },
    ];
    let cluster = Side::Live { change: id(9), text: shown[1].text.clone() };
    let local = "- [ ] cut the power at a random time twice\n";
    let input = Input {
        path: "tasks.md",
        project: PROJECT,
        agreed: Some((id(9), &shown)),
        local: Some(local),
        origin: Origin::Saved,
        cluster: &cluster,
        take: None,
        is_deletion_confirmed: false,
        strategies: &Strategies::default(),
    };
    let Step::Propose(proposal) = reconcile(&input) else { panic!("an edit is proposed") };
    let Body::Edit { conflicts, .. } = proposal.body else { panic!("it is an edit") };
    let kept: Vec<_> =
        conflicts.iter().map(|conflict| (conflict.spec.as_deref(), conflict.runtime.as_deref())).collect();
    assert_eq!(kept, [(Some(local), Some(newer))]);
}

/// Twenty of our writes came between: the text that the buffer was read from is none of the near ones.
#[test]
fn a_buffer_older_than_the_near_texts_undoes_nothing() {
    let mut lines = vec!["me a b".to_owned()];
    for number in 1..=20 {
        let ours: Vec<String> = (1..=number).map(|number| format!("w{number}")).collect();
        lines.push(format!("us a b {}", ours.join(" ")));
    }
    let shown: Vec<&str> = lines.iter().map(String::as_str).collect();
    let cluster = lines.last().unwrap().trim_start_matches("us ");
    check_start(&shown, "a b mine", expect!["Stale from 0"]);
    check(&case(&shown, "a b mine", cluster), expect!["propose: insert mine conflicts 0"]);
    // A fresh buffer from which its writer takes the oldest of ours. A line of one word proves no start, so it is recorded.
    let fresh = format!("{} mine", cluster.replace(" w1 ", " "));
    check(&case(&shown, &fresh, cluster), expect!["propose: insert mine, delete conflicts 1"]);
}

/// Our write brought one short line, and the writer's only edit was to reword it: read as a stale buffer with a new line, it stands
/// twice. That is the smaller evil, and is recorded.
#[test]
fn a_new_line_that_holds_all_words_of_an_unseen_one_is_recorded_as_maybe_the_same() {
    let text = |revision: u64, lines: &[(u64, &str)]| {
        let known = |(number, line): &(u64, &str)| {
            let block = parse(&format!("- [ ] {line}\n")).blocks.remove(0);
            Known { id: id(*number), block }
        };
        KnownText { revision: Revision(revision), blocks: lines.iter().map(known).collect() }
    };
    let shown = [
        Version { text: text(2, &[(1, "read the log")]), by: By::Writer },
        Version { text: text(3, &[(1, "read the log"), (2, "written by ann")]), by: By::Us },
    ];
    let cluster = Side::Live { change: id(9), text: shown[1].text.clone() };
    let conflicts = |local: &str| {
        let input = Input {
            path: "tasks.md",
            project: PROJECT,
            agreed: Some((id(9), &shown)),
            local: Some(local),
            origin: Origin::Saved,
            cluster: &cluster,
            take: None,
            is_deletion_confirmed: false,
            strategies: &Strategies::default(),
        };
        let Step::Propose(proposal) = reconcile(&input) else { panic!("an edit is proposed") };
        let Body::Edit { conflicts, ops, .. } = proposal.body else { panic!("it is an edit") };
        assert!(matches!(&ops[..], [zyflow_machine::command::BlockOp::Insert { .. }]), "{ops:?}");
        conflicts.into_iter().map(|conflict| (conflict.spec, conflict.runtime)).collect::<Vec<_>>()
    };
    let reworded = "- [x] written at last by ann again\n";
    let twins = (Some(reworded.to_owned()), Some("- [ ] written by ann\n".to_owned()));
    assert_eq!(conflicts(&format!("- [ ] read the log\n{reworded}")), [twins]);
    assert_eq!(conflicts("- [ ] read the log\n- [ ] written by bob and others\n"), []);
}

/// An old buffer holds a line as it was before others reworded it beyond likeness. Read against a text that lacks the line it is
/// still that line, and not a new one that then stands twice.
#[test]
fn a_line_that_was_reworded_since_is_known_by_the_words_it_had() {
    let text = |revision: u64, lines: &[(u64, &str)]| {
        let known = |(number, line): &(u64, &str)| {
            let block = parse(&format!("- [ ] {line}\n")).blocks.remove(0);
            Known { id: id(*number), block }
        };
        KnownText { revision: Revision(revision), blocks: lines.iter().map(known).collect() }
    };
    let shown = [
        Version { text: text(2, &[(1, "read the log")]), by: By::Writer },
        Version { text: text(3, &[(1, "read the log"), (2, "cut power")]), by: By::Us },
        Version { text: text(4, &[(1, "read the log"), (2, "pull every plug at a random moment")]), by: By::Us },
    ];
    let document = parse("- [ ] read the log\n- [ ] cut power\n- [ ] mine\n");
    let save = stale_save(&shown, document.clone());
    let base = known_lines::base_lines(&save);
    assert_eq!(base, shown[1].text.blocks);
    let ops = merge3(&base, &document, &shown[2].text.blocks).ops;
    assert!(matches!(&ops[..], [Op::Insert { .. }]), "{ops:?}");
}

/// Somebody else's outdated copy has put `c` back as a new task, and that wasn't shown here yet.
#[test]
fn a_line_that_is_pasted_here_and_put_back_elsewhere_is_named_in_a_conflict() {
    let conflicts = |lines: &[&str], pasted: &str, elsewhere: &str| {
        let mut texts = Texts::new();
        let shown = shown(lines, &mut texts);
        let mut text = texts.text(elsewhere);
        text.blocks[0].id = id(99);
        let (change, local) = (id(100), tasks(pasted));
        let step = reconcile(&Input {
            path: "tasks.md",
            project: PROJECT,
            agreed: Some((change, &shown)),
            local: Some(&local),
            origin: Origin::Saved,
            cluster: &Side::Live { change, text },
            take: None,
            is_deletion_confirmed: false,
            strategies: &Strategies::default(),
        });
        let Step::Propose(proposal) = step else { panic!("an edit is proposed") };
        let Body::Edit { conflicts, .. } = proposal.body else { panic!("it is an edit") };
        conflicts.len()
    };
    assert_eq!(conflicts(&["me c a b", "me a b"], "a b c", "c a b"), 1);
    let (older, newer) = ("sew,torn,tent,door,flap", "sew,torn,tent,door,flap,today");
    assert_eq!(conflicts(&[&format!("me {newer} a b"), "me a b"], &format!("a b {newer}"), &format!("{older} a b")), 1);
    assert_eq!(conflicts(&["me a b"], "a b c", "c a b"), 0, "two people may each write a new task with the same words");
}

#[test]
fn an_old_buffer_that_brings_a_pasted_line_in_its_older_words_is_told() {
    let versions = shown(&["me a b", "us a b open,the,old,queue,today"], &mut Texts::new());
    let told = |saved| {
        let save = stale_save(&versions, parse(&tasks(saved)));
        duplicates::find(&save, &save.base.blocks, &merge3(&save.base.blocks, &save.document, &save.cluster.blocks))
            .len()
    };
    assert_eq!(["open,the,old,queue a b", "close,the,new,list a b"].map(told), [1, 0]);
}

#[test]
fn a_new_task_with_another_ticket_number_is_not_one_that_was_deleted() {
    let is_revived = |words: &str| {
        let shown = shown(&["me a review,the,old,papers,#4711", "me a"], &mut Texts::new());
        revive::former_ids(&[(&parse(&tasks(words)).blocks[0], None)], &shown, [].into_iter())[0].is_some()
    };
    assert_eq!(["sign,the,old,papers,#4711", "review,the,old,papers,#4712"].map(is_revived), [true, false]);
}
