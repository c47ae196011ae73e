//! Projects that change under their checkouts, and what a checkout agrees to sync.

use zyflow_tests::team::Team;

use super::{ANN, ANN_AND_BOB};

#[tokio::test]
async fn checkouts_follow_a_rename_and_not_the_old_name() -> anyhow::Result<()> {
    let team = Team::invited(1, ANN_AND_BOB).await?;
    team.play("
        bob$ zyflow agent stop; tick 1.1
        node$ admin checkout add . --project app --node 1
        ann$ admin project rename app garden; admin project create app; admin auth grant bob member --project app; tick 2.1
        bob$ zyflow agent start
        bob? zyflow agent status | has 'garden.*in sync'; has 'x] 2.1' <tasks.md; tasks | lacks Dig
        node? admin checkout list | has garden; has 'x] 1.1' <tasks.md
        ann? has 'x] 1.1' <tasks.md
        ").await
}

#[tokio::test]
async fn a_deleted_project_leaves_files_and_can_be_restored() -> anyhow::Result<()> {
    let team = Team::invited(1, ANN_AND_BOB).await?;
    team.play(
        "
        node$ admin checkout add . --project app --node 1
        node? test -e tasks.md
        bob$ zyflow agent stop; tick 1.1
        ann$ admin project delete app --dry-run | has tasks.md; fails --yes admin project delete app
        ann$ admin project delete app --yes | field undo.point >point
        bob$ zyflow agent start
        bob? zyflow agent status | has 'was deleted'; has 'x] 1.1' <tasks.md
        ann? zyflow agent status | has 'was deleted'; has Dig <tasks.md
        node? admin checkout list -o json | has 'was deleted'; has Dig <tasks.md
        ann$ admin rollback $(cat point) --dry-run | has restored; admin rollback $(cat point) --project app --yes
        bob? zyflow agent reset-breakers; is Dig done
        node? has 'x] 1.1' <tasks.md; admin verify
        ",
    )
    .await
}

#[tokio::test]
async fn files_outside_narrowed_patterns_stay_and_merge_later() -> anyhow::Result<()> {
    let team = Team::invited(1, ANN).await?;
    team.play(
        "
        ann$ admin project set app --files 'docs/*.md' --yes | has tasks.md
        ann? zyflow agent status | has 'no longer matches'
        ann$ tick 1.1; settle; is Dig todo; admin project set app --files tasks.md
        ann? is Dig done
        ann$ fails patterns zyflow change move tasks.md --to task.md
        ",
    )
    .await
}

#[tokio::test]
async fn other_files_need_the_owners_consent_for_each_pattern() -> anyhow::Result<()> {
    let team = Team::invited(1, ANN).await?;
    team.play(
        "
        ann$ write notes.txt private; write .env private; admin project set app --files tasks.md --files '*.txt'
        ann$ echo theirs | admin change create theirs.txt --project app --from -
        ann? zyflow agent status | has 'checkout allow'
        ann$ settle; zyflow change list | lacks notes; test ! -e theirs.txt; zyflow checkout allow . --yes
        ann? zyflow change list | has notes; test -e theirs.txt
        ann$ admin project set app --files '**/*'
        ann? zyflow agent status | has 'checkout allow'
        ann$ settle; zyflow change list | lacks env
        ",
    )
    .await
}

#[tokio::test]
async fn the_git_workflow_follows_renames_patterns_and_consent() -> anyhow::Result<()> {
    let team = Team::new(1).await?;
    team.play(
        "
        ann$ write docs/more.md '- [ ] 9.1 Rest'; write docs/key.txt private; push; zyflow init --project first
        ann? zyflow task list --project first | has Dig
        ann$ admin project rename first app; admin project set app --files tasks.md --files 'docs/*'
        ann? is Rest todo; zyflow agent status | has 'checkout allow'
        ann$ zyflow change list | lacks key.txt; tick 1.1; push
        ann? is Dig done
        ann$ admin project delete app --yes | field undo.point >../point
        ann? zyflow agent status | has 'was deleted'; is_clean
        ann$ admin rollback $(cat ../point) --project app --yes; tick 2.1; push
        ann? zyflow agent reset-breakers; is Paint done; is Dig done
        ann$ admin project set app --files tasks.md --yes
        ann? zyflow agent status | has 'docs/more.md: no longer matches'
        ",
    )
    .await
}

#[tokio::test]
async fn a_linked_folder_is_reported() -> anyhow::Result<()> {
    let team = Team::invited(1, ANN).await?;
    team.play(
        "
        ann$ mkdir elsewhere; ln -s elsewhere specs; plan | zyflow change create specs/a/tasks.md --project app --from -
        ann? zyflow agent status | has specs/a/tasks.md
        ",
    )
    .await
}
