//! Edits that an outdated save overwrites: where they are shown, and how they are restored.

use zyflow_tests::team::Team;

async fn play(scenario: &str) -> anyhow::Result<()> {
    Team::invited(1, &[("ann", "member"), ("bob", "member")]).await?.play(scenario).await
}

#[tokio::test]
async fn an_overwritten_tick_is_shown_and_restored() -> anyhow::Result<()> {
    play(
        "
        bob$ tick 1.1
        ann? has 'x] 1.1' <tasks.md
        ann$ plan >tasks.md
        bob? zyflow conflict overwritten | has 'x] 1.1 Dig  *bob  *ann'
        bob$ zyflow conflict list | lacks tasks.md; zyflow checkout status | has '1 overwritten edit'
        bob$ zyflow task history $(id_of Dig) | has 'conflict restore'; restore Dig
        ann? has 'x] 1.1' <tasks.md; is Dig done; zyflow checkout status | lacks overwritten
        ",
    )
    .await
}

#[tokio::test]
async fn a_replaced_task_returns_with_its_state_beside_the_new_one() -> anyhow::Result<()> {
    play(
        "
        ann$ echo '- [ ] Implement login' >>tasks.md
        ann? annotate login
        ann$ { plan; echo '- [ ] Implement search'; } >tasks.md
        ann? restore login
        bob? has login <tasks.md; has search <tasks.md
        ann$ is_same_task login
        ann? has login <tasks.md
        ann$ cp tasks.md ../outdated; echo '- [ ] Weed' >>tasks.md
        ann? annotate Weed
        ann$ cp ../outdated tasks.md
        ann? restore Weed
        ann$ is_same_task Weed
        ",
    )
    .await
}

#[tokio::test]
async fn a_thousand_overwritten_lines_return_once() -> anyhow::Result<()> {
    play(
        "
        ann$ yes -- '- [ ] Water the plants' | head -n 1000 >>tasks.md
        bob? test $(grep -c Water tasks.md) = 1000
        ann$ id_of Water >../ids; plan >tasks.md
        bob? restore existence
        ann? id_of Water | cmp - ../ids; test $(tasks | grep -c Dig) = 1
        ",
    )
    .await
}

#[tokio::test]
async fn an_edit_is_restored_in_the_file_that_its_task_has_moved_to() -> anyhow::Result<()> {
    play(
        "
        ann$ annotate Paint; tick 2.1
        ann? is Paint done
        ann$ plan >tasks.md
        ann? is Paint todo
        ann$ sed -i /Paint/d tasks.md; write specs/a/tasks.md '- [ ] Paint'
        ann? tasks | has 'specs/a.*Paint'; is_same_task Paint
        ann$ restore mark
        bob? has 'x] Paint' <specs/a/tasks.md
        ",
    )
    .await
}

#[tokio::test]
async fn restoring_does_not_replace_a_later_edit() -> anyhow::Result<()> {
    play(
        "
        ann$ sed -i 's/Paint/Paint it blue/' tasks.md
        bob? has blue <tasks.md
        ann$ plan >tasks.md
        bob? lacks blue <tasks.md
        bob$ sed -i 's/Paint/Paint today/' tasks.md
        ann? has today <tasks.md
        ann$ fails 'edited again' restore blue
        ",
    )
    .await
}
