//! ZyFlow beside real git. Each file in `git/scenarios` is a test; `zyflow_tests::team` explains their form.

use zyflow_tests::team::Team;

const INIT: &str =
    "ann$ zyflow init | has 'Created the project app, with the git'\nann? is Dig todo\nbob$ zyflow init | has Using";

const INIT_LIVE: &str =
    "ann$ zyflow init --workflow live 2>&1 | has 'refuse to pull.*--workflow git'\nann? is Dig todo";

macro_rules! scenarios {
    ($setup:expr => $($name:ident)*) => {$(
        #[tokio::test]
        async fn $name() -> anyhow::Result<()> {
            let team = Team::new(1).await?;
            team.play($setup).await?;
            team.play(&std::fs::read_to_string(concat!("git/scenarios/", stringify!($name), ".txt"))?).await
        }
    )*};
}

scenarios! { INIT =>
    a_dependent_task_is_offered_only_where_the_work_is
    one_worker_drains_three_phases_on_its_branch
    a_fork_or_a_clone_without_a_remote_only_reports
    a_laptop_without_the_recorded_commit_keeps_reporting
    a_force_push_waits_for_a_reset
    a_pushed_report_lasts_until_its_remote_branch_is_gone
    a_branch_can_be_dismissed_or_private
    a_hidden_tick_or_draft_returns_with_its_state
    a_report_freezes_during_a_rebase_or_a_conflict
    a_squash_and_its_revert_in_one_fetch_reopen_the_task
    a_claim_edits_no_file_and_is_not_pending
    edits_without_a_worktree_are_pending_until_merged_or_discarded
    a_rollback_does_not_offer_merged_work_again
    only_the_trunks_ignore_rules_select_live_files
    two_branches_that_add_one_path_have_two_plans
    a_task_keeps_its_id_from_draft_to_archive
    commands_edit_the_worktree_that_they_run_in
    a_number_that_the_branch_has_changed_is_refused
    a_tick_does_not_pass_to_a_task_that_replaces_it
    a_renamed_trunk_is_named_and_followed
    a_shallow_or_unrelated_clone_marks_nothing_done
    the_copies_are_written_outside_the_worktree_if_possible
    the_merge_driver_resolves_neighbouring_ticks_only
}

scenarios! { "" =>
    two_branches_that_create_one_backlog_id_have_two_tasks
    a_folder_of_a_new_repository_follows_its_local_trunk
}

scenarios! { INIT_LIVE =>
    the_workflow_can_be_switched_both_ways
    live_sync_leaves_hidden_edits_alone
    a_fresh_clone_joins_live_sync_and_its_clean_deletes_nothing
    every_status_says_that_sync_is_paused
}

#[tokio::test]
async fn git_behaves_the_same_with_and_without_zyflow() -> anyhow::Result<()> {
    zyflow_tests::twins::run(0..4).await
}
