//! Schedules that broke an invariant once, at their shortest, each with the reason in its name.

use super::run::run;
use super::script::{Schedule, Style, script};

struct Case {
    copies: usize,
    style: Style,
    is_bound: bool,
    actions: &'static str,
}

fn plain(copies: usize, actions: &'static str) -> Case {
    Case { copies, style: Style::Plain, is_bound: true, actions }
}

fn replay(case: &Case) {
    let Case { copies, style, is_bound, actions } = *case;
    let schedule = Schedule { copies, style, is_bound, noise: 1, actions: script(actions) };
    if let Err(violation) = run(&schedule, None) {
        panic!("{violation}");
    }
}

#[test]
fn a_rewording_over_an_unseen_rewording_keeps_both() {
    replay(&plain(
        3,
        "0 stale reword 4; 0 step; 0 deliver; 0 step; 2 stale add 0; 2 stale add 0; 0 step; 1 deliver; 0 step; 1 step; 1 step
         1 stale reword 4",
    ));
}

#[test]
fn a_crossing_save_that_is_saved_once_more_is_nothing_new() {
    replay(&plain(
        2,
        "0 stale delete 3; 0 step; 0 deliver; 0 step; 0 step; 1 deliver; 1 step; 0 stale delete 11; 1 cross add 27
         1 stale tick 32; 1 step; 1 stale tick 5; 0 stale move 8; 1 step",
    ));
}

/// The line that a crossing save brought was inserted once more where a later save had it at another place.
#[test]
fn a_line_of_a_crossing_save_that_its_writer_moved_stands_once() {
    replay(&plain(
        1,
        "0 save tick 24; 0 step; 0 deliver; 0 step; 0 step; 0 step; 0 stale add 29; 0 cross add 13; 0 save reword 8
         0 jump 3; 0 deliver; 0 step; 0 step; 0 stale delete 25; 0 save reword 8; 0 stale move 12",
    ));
}

#[test]
fn a_line_reworded_before_the_first_binding_stands_once() {
    replay(&Case { is_bound: false, ..plain(1, "0 save reword 29") });
}

/// What was read from the emptied file counted as agreed on, and all lines of the writer as new ones.
#[test]
fn a_file_emptied_at_the_first_binding_and_written_later_brings_no_line_twice() {
    replay(&Case { is_bound: false, ..plain(1, "0 stale reword 6; 0 open; 0 truncate; 0 step") });
    replay(&Case {
        is_bound: false,
        ..plain(2, "0 open; 1 save reword 1; 0 truncate; 0 step; 1 step; 1 deliver; 1 step; 1 step")
    });
}

/// The displaced text of a change that is made anew from it is not what the file was made from.
#[test]
fn a_crossing_save_survives_the_deletion_of_the_file_elsewhere() {
    replay(&plain(2, "1 save reword 17; 0 cross reword 7; 1 step; 1 deliver; 1 step; 1 remove"));
    replay(&plain(
        2,
        "1 save reword 17; 1 step; 0 cross reword 7; 1 deliver; 1 step; 1 step; 0 deliver; 0 step; 1 remove",
    ));
}

#[test]
fn a_crossing_save_and_the_file_make_a_deleted_change_anew_without_a_line_twice() {
    replay(&plain(
        3,
        "0 stale reword 38; 0 step; 0 deliver; 1 cross reword 11; 0 step; 0 step; 2 deliver; 2 cross add 16; 2 step; 2 step
         2 step; 2 stale tick 38; 2 step; 2 deliver; 0 remove; 2 step",
    ));
}

/// A writer's own lines were taken for undone by the writer, though git had put the older text there.
#[test]
fn an_edit_of_a_text_that_git_put_back_takes_nothing_away() {
    replay(&plain(1, "0 save add 23; 0 step; 0 deliver; 0 step; 0 step; 0 jump 2; 0 save reword 23"));
    replay(&plain(
        1,
        "0 cross reword 37; 0 save add 0; 0 step; 0 deliver; 0 step; 0 step; 0 jump 3; 0 save nothing 20",
    ));
}

#[test]
fn an_edit_of_a_text_that_git_put_back_that_looks_like_a_rewording_is_recorded() {
    replay(&Case {
        style: Style::Alike,
        ..plain(1, "0 save add 34; 0 step; 0 deliver; 0 step; 0 step; 0 jump 5; 0 save add 35")
    });
    replay(&Case {
        style: Style::Alike,
        ..plain(1, "0 save add 0; 0 step; 0 deliver; 0 step; 0 cross add 0; 0 step; 0 jump 1; 0 restore 2")
    });
}

/// The session of a run is newer than all that earlier runs proposed: nothing is proposed on a state older than it.
#[test]
fn an_edit_of_an_earlier_run_is_seen_before_anything_is_proposed() {
    replay(&plain(1, "0 stale add 18; 0 step; 0 deliver; 0 step; 0 step; 0 restore-state 5; 0 step"));
    replay(&plain(1, "0 save add 23; 0 step; 0 deliver; 0 step; 0 step; 0 crash; 0 expire; 0 step"));
}

/// What another checkout wrote was taken for this checkout's own once its state was an old one.
#[test]
fn a_stale_save_after_an_old_state_came_back_takes_nothing_away() {
    replay(&plain(
        2,
        "0 save reword 7; 0 step; 0 deliver; 0 step; 0 step; 1 deliver; 1 step; 1 step; 1 restore-state 7; 1 step
         1 stale renumber 8",
    ));
    replay(&plain(
        3,
        "0 save add 0; 0 step; 0 deliver; 0 step; 1 save add 3; 0 step; 2 deliver; 2 step; 2 step; 2 restore-state 5
         2 cross add 9",
    ));
}

#[test]
fn an_emptied_file_saved_twice_over_a_change_made_anew_is_recorded() {
    replay(&plain(
        1,
        "0 remove; 0 grace; 0 step; 0 step; 0 deliver; 0 step; 0 step; 0 step; 0 stale add 11; 0 deliver; 0 step; 0 step
         0 step; 0 cross add 5; 0 step; 0 deliver; 0 step; 0 step; 0 step; 0 save tick 33; 0 step; 0 step; 0 stale tick 35",
    ));
}

/// Two lines of one number: the one was aligned with the other's place.
#[test]
fn a_line_whose_number_repeats_is_known_by_its_words() {
    replay(&Case {
        style: Style::Numbered,
        ..plain(
            1,
            "0 stale add 7; 0 step; 0 deliver; 0 step; 0 stale add 28; 0 save delete 28; 0 step; 0 step; 0 deliver; 0 step
             0 stale add 10; 0 step; 0 stale reword 10; 0 jump 4; 0 stale add 16",
        )
    });
}

/// HEAD's move stayed the reason for every later save.
#[test]
fn a_save_after_what_head_brought_was_merged_is_a_save() {
    replay(&Case {
        style: Style::Mixed,
        ..plain(1, "0 jump 4; 0 save add 27; 0 step; 0 deliver; 0 step; 0 save move 28")
    });
}

/// A number that two people gave alike was taken for a proof that the one had seen the other's text.
#[test]
fn a_stale_renumbering_takes_no_unseen_line_away_unrecorded() {
    replay(&Case {
        style: Style::Numbered,
        ..plain(
            2,
            "1 stale add 38; 0 save add 36; 0 stale renumber 4; 1 stale add 22; 0 step; 1 save add 18; 0 deliver; 0 step
             1 step; 1 deliver; 1 step; 1 step; 0 step; 1 deliver; 1 step; 1 step; 1 crash; 1 stale renumber 39",
        )
    });
}

/// The older state didn't know which of the lines that stood in the file had come together: one of them proved the others seen.
#[test]
fn a_buffer_older_than_a_text_found_after_an_old_state_came_back_takes_nothing_away_unrecorded() {
    replay(&plain(
        3,
        "0 stale add 13; 1 save reword 30; 1 step; 1 deliver; 0 step; 0 deliver; 1 step; 0 step; 1 step; 1 step; 0 step
         1 deliver; 1 step; 1 step; 2 save reword 36; 1 cross reword 0; 1 restore-state 7",
    ));
}

/// A deleted line's number was given to a line that only the file had. A backup from before that brings the line once more.
#[test]
fn a_line_that_took_anothers_number_is_known_to_stand_twice() {
    replay(&Case {
        style: Style::Numbered,
        ..plain(
            1,
            "0 jump 3; 0 stale add 4; 0 step; 0 stale delete 11; 0 stale delete 19; 0 save renumber 28; 0 deliver
             0 stale reword 0; 0 stale delete 35; 0 step; 0 restore-state 0; 0 restore 5",
        )
    });
}

/// A blank line that stays deleted was taken for the one that the save brought.
#[test]
fn a_line_that_equals_a_deleted_one_is_the_one_that_is_new() {
    replay(&Case {
        style: Style::Mixed,
        ..plain(
            2,
            "0 cross move 18; 0 stale add 34; 0 stale reword 34; 0 step; 1 save delete 1; 0 deliver; 0 stale reword 37
             0 step; 0 jump 7; 0 open; 0 held delete 37",
        )
    });
}

/// The line stood in a text that crossed our write, and its deletion looked like somebody else's.
#[test]
fn a_line_that_was_cut_while_our_write_crossed_is_there_again_when_it_is_pasted() {
    replay(&plain(
        2,
        "1 save add 32; 1 step; 1 step; 1 step; 1 deliver; 0 cut 17; 1 step; 1 step; 0 cross tick 6; 0 deliver; 0 discard
         0 step; 0 step; 0 step; 0 stale reword 0",
    ));
    replay(&plain(1, "0 cut 5; 0 step; 0 step; 0 step; 0 deliver; 0 step; 0 discard; 0 step"));
}

#[test]
fn words_of_a_pasted_line_that_somebody_else_brought_back_are_recorded() {
    replay(&plain(
        2,
        "1 save reword 29; 1 step; 1 step; 1 deliver; 1 step; 1 step; 1 step; 1 cut 1; 1 step; 1 deliver; 0 save reword 9
         1 step; 1 step",
    ));
}

/// The buffer was taken for an edit of what had been pulled, and the pulled lines for deleted.
#[test]
fn an_old_buffer_that_is_saved_right_after_a_pull_takes_nothing_away() {
    replay(&plain(
        2,
        "0 save add 25; 0 commit; 0 step; 0 step; 0 push; 0 step; 0 deliver; 1 pull; 0 step; 0 step; 0 step; 1 stale tick 5",
    ));
    replay(&plain(
        2,
        "1 save reword 3; 1 step; 1 save move 34; 1 step; 1 deliver; 1 stale add 14; 1 save delete 6; 1 step; 1 step; 1 step
         0 deliver; 0 step; 0 jump 6; 0 stale add 34; 0 stale tick 5",
    ));
}

#[test]
fn an_edit_of_an_older_text_right_after_a_reset_takes_nothing_away() {
    replay(&plain(
        2,
        "1 save add 23; 1 step; 1 step; 1 step; 1 deliver; 1 step; 1 step; 0 deliver; 0 step; 0 commit; 0 step; 0 step
         0 jump 3; 0 save add 25",
    ));
}

fn day(actions: &'static str) {
    replay(&Case { style: Style::Day, ..plain(3, actions) });
}

/// What git had put there was read against a cluster that hadn't applied this checkout's own last edit yet.
#[test]
fn a_line_that_is_undone_and_committed_before_its_deletion_has_arrived_stays() {
    day(
        "0 hurry; 0 begin cut 35; 0 begin format 12; 0 step; 0 step; 0 step; 0 deliver; 0 step; 1 begin hide 28; 0 step; 1 step; 1 step
         1 step; 1 deliver; 1 step; 0 step; 1 step; 0 begin undo 11; 0 deliver; 0 step; 0 step; 0 step; 0 begin stash 11; 0 step
         0 step; 0 begin commit 30; 0 step; 0 step",
    );
    day(
        "0 hurry; 1 hurry; 2 hurry; 0 begin cut 35; 1 begin cut 23; 1 end 1; 0 step; 1 step; 1 step; 0 step; 0 step; 1 deliver; 0 step
         1 step; 1 step; 1 step; 0 deliver; 0 step; 0 end 23; 0 step; 0 step; 0 begin stash 34; 0 step; 0 step; 0 step
         0 begin pull 31; 0 step; 0 step; 0 step",
    );
}

/// Hiding a line counted as two edits, so that an older text without the line explained the save better.
#[test]
fn a_line_that_is_hidden_while_others_write_is_hidden_and_not_doubled() {
    day(
        "2 begin hide 9; 1 begin cut 15; 2 step; 2 end 39; 2 begin stash 19; 2 end 20; 1 step; 2 begin undo 12; 1 step; 1 step
         1 step; 2 step; 1 deliver; 2 step; 1 step; 2 step; 1 step; 2 deliver; 2 step; 2 step; 2 end 9; 2 step; 2 step
         2 begin hide 4; 2 step; 2 deliver; 2 step; 2 step; 2 deliver; 2 step; 2 step",
    );
    day(
        "1 begin move 32; 1 begin stash 6; 2 deliver; 2 step; 2 begin format 36; 2 step; 2 begin stash 37; 2 step; 2 deliver
         2 step; 2 begin hide 29; 2 step; 2 end 19; 2 begin move 31; 2 step; 2 deliver; 2 step; 2 begin format 25; 2 step; 2 step",
    );
}

#[test]
fn a_line_that_git_leaves_twice_is_there_once_whoever_edits_the_merged_text() {
    day(
        "1 begin cut 34; 1 step; 1 step; 1 begin format 37; 1 begin commit 16; 1 begin move 10; 0 deliver; 1 begin stash 28
         1 begin cut 4; 1 begin pull 1; 0 step; 0 begin pull 7; 0 begin hide 8; 0 step; 0 step",
    );
}

#[test]
fn an_edit_right_after_a_popped_stash_undoes_nothing_that_came_meanwhile() {
    day(
        "0 begin undo 3; 0 step; 0 step; 0 step; 0 step; 0 begin hide 7; 0 begin undo 38; 0 deliver; 0 step; 0 step; 1 deliver
         1 step; 0 step; 1 begin stash 38; 0 end 8; 0 deliver; 0 step; 1 step; 0 step; 1 step; 1 step; 1 end 22; 1 step; 1 step
         1 begin format 35; 1 step",
    );
    day(
        "0 begin cut 14; 0 step; 0 step; 0 step; 0 step; 0 deliver; 0 end 34; 0 step; 0 step; 0 deliver; 0 step; 0 begin cut 17
         0 step; 0 step; 0 begin format 11; 0 begin stash 12; 0 begin format 25; 0 step; 0 step; 0 begin hide 25; 0 step; 0 step
         0 step; 0 deliver; 0 step",
    );
}

#[test]
fn a_deletion_that_was_undone_before_a_pull_stays_undone() {
    day(
        "0 hurry; 1 hurry; 1 begin cut 25; 1 begin stash 20; 1 begin pull 26; 0 begin undo 27; 0 step; 0 step; 0 step; 0 step
         0 deliver; 0 step; 0 begin format 15; 0 begin pull 17",
    );
}

/// A colleague pulled the line and proposed it as well, and it stood there twice, once as it was committed.
#[test]
fn a_line_that_was_committed_and_reworded_before_anybody_looked_stands_once() {
    replay(&plain(2, "1 save add 8; 1 commit; 1 save reword 35; 1 push; 0 pull"));
    replay(&plain(2, "0 stale add 9; 0 commit; 0 push; 1 pull; 0 stale delete 10"));
    replay(&Case { style: Style::Mixed, ..plain(2, "0 save add 23; 0 commit; 0 push; 1 pull; 0 stale delete 25") });
}

#[test]
fn people_are_told_of_a_replaced_text_whose_file_is_deleted_by_now() {
    replay(&plain(
        1,
        "0 cross reword 20; 0 save add 14; 0 step; 0 step; 0 step; 0 deliver; 0 step; 0 stash; 0 step; 0 deliver; 0 step; 0 step
         0 step; 0 step; 0 crash; 0 remove",
    ));
}

/// It was one of a text that was on its way, and was merged as a line of its own.
#[test]
fn a_line_that_is_half_written_at_the_first_binding_is_waited_for() {
    replay(&Case {
        is_bound: false,
        ..plain(
            1,
            "0 stale add 11; 0 fall 26; 0 stale add 28; 0 stale add 27; 0 step; 0 crash; 0 open; 0 part; 0 step; 0 step
             0 deliver; 0 step; 0 step; 0 step; 0 step; 0 crash; 0 deliver; 0 step",
        )
    });
}

#[test]
fn words_of_a_pasted_line_that_others_replaced_meanwhile_are_recorded() {
    replay(&plain(
        2,
        "0 stale delete 30; 0 save reword 2; 1 stale reword 11; 1 step; 1 step; 1 deliver; 1 step; 1 step; 1 stale reword 27
         0 step; 1 cut 35; 1 step; 1 step; 1 step; 1 deliver; 1 step",
    ));
}

#[test]
fn a_copy_from_between_two_unread_saves_overwrites_the_second_with_a_record() {
    replay(&plain(
        1,
        "0 stale add 27; 0 open; 0 held reword 0; 0 crash; 0 step; 0 step; 0 deliver; 0 step; 0 step; 0 step
             0 stale reword 35",
    ));
}

#[test]
fn a_copy_from_before_the_first_sync_overwrites_with_a_record() {
    let actions = "0 save tick 19; 0 step; 0 open; 0 held delete 2; 0 step; 0 step; 0 step; 0 held reword 26; 0 step
                   0 deliver; 0 step; 0 step; 0 step; 0 deliver; 0 step; 0 stale add 28";
    replay(&Case { is_bound: false, ..plain(1, actions) });
}
