//! Lost machines, restores, and texts that must stay forgotten.

use zyflow_tests::spare::free_addresses;
use zyflow_tests::team::Team;

use super::{ANN, ANN_AND_BOB};

#[tokio::test]
async fn a_link_and_a_profile_outlive_their_node() -> anyhow::Result<()> {
    let mut team = Team::invited(3, ANN).await?;
    team.play(
        "
        ann$ zyflow agent stop; sed -i '/^endpoints/s/,.*/]/' ../client.toml; : >../client.endpoints; zyflow agent start
        ann? test $(wc -l <../client.endpoints) = 3
        bob$ invitation bob --node 1 >link
        ",
    )
    .await?;
    team.harness.cluster.kill(1).await?;
    team.play(
        r#"
        bob? zyflow join $(cat link) --via $(tail -n 2 ../../dev/node-2.toml | field 'advertise =' | tr -d "'")
        ann$ is Dig todo; zyflow agent stop; zyflow agent start; tick 1.1
        bob? is Dig done
        bob$ admin backup create store
        "#,
    )
    .await
}

#[tokio::test]
async fn a_reattached_laptop_keeps_the_work_since_the_backup() -> anyhow::Result<()> {
    let mut team = Team::invited(1, ANN_AND_BOB).await?;
    team.play(
        "
        ann$ tick 1.1
        bob? has 'x] 1.1' <tasks.md
        eva$ admin backup create store
        ann$ sed -i 's/x] 1.1/ ] 1.1/; s/Paint/Paint the door/; /Sweep/d' tasks.md; cp tasks.md ../expected
        bob? cmp tasks.md ../../ann/expected
        ",
    )
    .await?;
    team.harness.cluster.stop_node(1).await?;
    team.must("eva", "zyflow cluster create again --address 127.0.0.1 --dir node --admin eva; rm -rf node/data")?;
    for (port, address) in [7101, 7201, 7301, 7401].into_iter().zip(free_addresses::<4>()?) {
        team.must("eva", &format!("sed -i s/127.0.0.1:{port}/{address}/ node/*.toml ../client.toml"))?;
    }
    team.play(r#"
        eva$ cp ../../dev/keys/data.key node; sed -i "s/^lineage.*/$(grep ^lineage ../../dev/node-1.toml)/" node/zyflowd.toml
        eva$ zyflow backup restore store --config node/zyflowd.toml
        "#).await?;
    team.spawn("eva", "zyflowd run --config node/zyflowd.toml")?;
    team.play(
        "
        eva? zyflow auth confirm
        eva$ for name in ann bob; do zyflow invite $name | field 'then  *zyflow join' >../../$name/link; done
        ann$ zyflow join $(cat ../link) --reattach
        bob$ zyflow join $(cat ../link) --reattach
        ann? settle; zyflow spec show tasks.md | cmp - ../expected; cmp tasks.md ../expected
        bob? settle; cmp tasks.md ../../ann/expected; zyflow conflict list | lacks tasks.md
        ",
    )
    .await
}

#[tokio::test]
async fn an_offline_agent_does_not_bring_back_a_forgotten_text() -> anyhow::Result<()> {
    let team = Team::invited(1, ANN_AND_BOB).await?;
    team.play("
        ann$ zyflow task add tasks.md '3.1 Log in with hunter2-hunter2 today'
        bob? has hunter2 <tasks.md; admin agent list | has 'bob.*app'
        bob$ zyflow agent stop; tick 3.1; tick 1.1
        ann$ zyflow task remove $(id_of Log) --yes; echo hunter2-hunter2 | admin forget --yes -o json | has 'remain in [^ ]*bob'
        bob$ zyflow agent start
        ann? has 'x] 1.1' <tasks.md; lacks hunter2 <tasks.md
        bob? lacks hunter2 <tasks.md
        bob$ admin sql 'SELECT data FROM versions' -o jsonl | lacks hunter2
        ").await
}

#[tokio::test]
async fn verification_with_a_state_reads_only_new_objects_until_a_week_has_passed() -> anyhow::Result<()> {
    let team = Team::invited(1, &[]).await?;
    team.play(r#"
        eva$ zyflow join $(invitation backup --role reader); zyflow backup create store; zyflow backup verify store --state state
        eva$ admin point create later; zyflow backup create store; zyflow backup verify store --state state 2>&1 | has 'read 1 of 2'
        eva$ echo damage >>store/000001.zybackup; zyflow backup verify store --state state
        eva$ sed -i 's/pass_ms":[0-9]*/pass_ms":0/' state; fails E-BACKUP zyflow backup verify store --state state
        "#).await
}
