//! Tasks and files that move keep their ids, and accidental copies of files are reported.

use zyflow_tests::team::Team;

/// Besides `tasks.md`, there are the plans `specs/a` and `specs/b`. The task `Sweep` has a note and a claim.
async fn team() -> anyhow::Result<Team> {
    let team = Team::invited(1, &[("ann", "member"), ("bob", "member")]).await?;
    team.play("
        ann$ write specs/a/tasks.md '- [ ] 1.1 Rake (depends on 1.2)' '- [ ] 1.2 Mow'; write specs/b/tasks.md '- [ ] Oil'
        bob? test -e specs/a/tasks.md; test -e specs/b/tasks.md
        ann$ annotate Sweep; zyflow task claim $(id_of Sweep) --only; admin point create before
        ").await?;
    Ok(team)
}

#[tokio::test]
async fn a_task_moves_between_files_in_either_order_and_back_by_a_rollback() -> anyhow::Result<()> {
    let mut team = team().await?;
    team.play(
        "
        ann$ sed -i /Sweep/d tasks.md; echo '- [ ] 1.3 Sweep' >>specs/a/tasks.md
        bob? has Sweep <specs/a/tasks.md; lacks Sweep <tasks.md
        ann? is_same_task Sweep
        ann$ echo '- [ ] Sweep' >>specs/b/tasks.md
        bob? has Sweep <specs/b/tasks.md
        ann$ sed -i /Sweep/d specs/a/tasks.md
        ann? is_same_task Sweep; tasks | has 'specs/b.*Sweep'; zyflow conflict overwritten | lacks Sweep
        bob$ fails ann zyflow task claim $(id_of Sweep) --only
        ",
    )
    .await?;
    team.harness.cluster.stop_node(1).await?;
    team.harness.cluster.restart(1).await?;
    team.play(
        r#"
        ann? is_same_task Sweep; tasks | has 'specs/b.*Sweep'; admin --at before spec show tasks.md --project app | has Sweep
        ann$ admin --at before spec show specs/b/tasks.md | lacks Sweep
        ann$ admin sql "SELECT count(*) FROM tasks WHERE title = 'Sweep'" | has '^1$'; admin rollback before --yes
        bob? has Sweep <tasks.md; cat specs/*/tasks.md | lacks Sweep
        ann$ is_same_task Sweep; admin backup create ../store
        "#,
    )
    .await
}

#[tokio::test]
async fn a_file_that_is_copied_and_deleted_keeps_its_tasks() -> anyhow::Result<()> {
    team()
        .await?
        .play(
            "
        ann$ annotate Rake; cp -r specs/a specs/c
        bob? test -e specs/c/tasks.md
        ann$ rm -r specs/a
        ann? is_same_task Rake; tasks | has 'specs/c.*Rake'
        ann$ zyflow task why $(id_of Rake) | has 'c#1.2'; zyflow conflict list | lacks specs
        ",
        )
        .await
}

#[tokio::test]
async fn neither_of_two_candidates_gets_a_moved_tasks_state() -> anyhow::Result<()> {
    team()
        .await?
        .play(
            "
        ann$ echo '- [ ] Sweep' | tee -a specs/a/tasks.md specs/b/tasks.md
        ann? test $(id_of Sweep | wc -l) = 3
        ann$ sed -i /Sweep/d tasks.md
        bob? lacks Sweep <tasks.md
        ann$ settle; test $(id_of Sweep | wc -l) = 2; id_of Sweep | lacks ^$(cat ../Sweep.id)$
        ",
        )
        .await
}

#[tokio::test]
async fn a_move_that_crosses_a_rollback_loses_nothing() -> anyhow::Result<()> {
    team()
        .await?
        .play(
            "
        ann$ sed -i /Sweep/d tasks.md
        bob? lacks Sweep <tasks.md
        ann$ admin rollback before --yes; echo '- [ ] Sweep' >>specs/b/tasks.md
        bob? has Sweep <tasks.md; has Sweep <specs/b/tasks.md
        ann$ zyflow task show $(cat ../Sweep.id) | has 'about Sweep'
        ",
        )
        .await
}

#[tokio::test]
async fn the_first_of_two_renames_wins_and_the_other_can_be_chosen() -> anyhow::Result<()> {
    team()
        .await?
        .play(
            "
        bob$ zyflow agent stop; mv specs/a specs/second; tick 1.2 specs/second/tasks.md
        ann$ mv specs/a specs/first
        ann? tasks | has specs/first
        bob$ zyflow agent start
        bob? has 'x] 1.2' <specs/first/tasks.md; test ! -e specs/second/tasks.md; tasks | lacks second
        bob$ zyflow conflict resolve $(zyflow conflict list | awk '/second/ { print $1 }') --take other
        ann? has 'x] 1.2' <specs/second/tasks.md; test ! -e specs/first/tasks.md
        bob? has 'x] 1.2' <specs/second/tasks.md; test ! -e specs/first/tasks.md
        ",
        )
        .await
}

#[tokio::test]
async fn conflict_copies_and_unicode_twins_are_reported() -> anyhow::Result<()> {
    team()
        .await?
        .play(
            "
        ann$ mv specs/b specs/\u{d55c}; cp -r specs/a 'specs/a (conflicted copy 2026-01-01)'
        bob? test -e specs/\u{d55c}/tasks.md; cp -r specs/\u{d55c} specs/\u{1112}\u{1161}\u{11ab}
        bob? zyflow checkout status | has NFD
        ann? zyflow checkout status | has 'conflict copy'
        ann$ test $(tasks | grep -c -e Oil -e Mow) = 2
        ",
        )
        .await
}

#[tokio::test]
async fn a_retitled_task_file_and_a_files_only_task_keep_their_ids() -> anyhow::Result<()> {
    team()
        .await?
        .play(
            "
        ann$ write specs/c/tasks.md --- 'id: TASK-1' 'title: Buy planks' 'status: To Do' ---
        ann? annotate planks; annotate Oil; cp ../planks.id ../timber.id; cp ../Oil.id ../Grease.id
        ann$ rm -r specs/c; write specs/d/tasks.md --- 'id: TASK-1' 'title: Order timber' 'status: To Do' ---
        ann$ write specs/b/tasks.md '- [ ] Grease and Oil every hinge'
        ann? is_same_task timber; is_same_task Grease
        ",
        )
        .await
}
