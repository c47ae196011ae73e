//! Invitations, devices, and what a role lets its holder see.

use zyflow_tests::team::Team;

use super::ANN;

#[tokio::test]
async fn a_revoked_device_keeps_its_edits_and_its_owner_keeps_her_name() -> anyhow::Result<()> {
    let team = Team::invited(1, ANN).await?;
    team.play(
        "
        ann$ admin auth end $(zyflow auth credentials | awk '/ device / { print $1 }'); tick 1.1
        ann? zyflow agent status | has revoked; zyflow agent status | lacks offline
        ann$ fails revoked tasks; admin invite ann | has 'adds a device'
        tablet$ zyflow join $(invitation ann); is Dig todo
        ann$ zyflow join $(invitation ann) --reattach
        tablet? is Dig done
        ",
    )
    .await
}

#[tokio::test]
async fn unused_credentials_end_one_by_one_and_with_their_issuer() -> anyhow::Result<()> {
    let team = Team::invited(1, &[]).await?;
    team.play("
        zoe$ link=$(invitation zoe); admin auth end $(admin auth credentials zoe | awk '/unused/ { print $1 }'); fails E-DENIED zyflow join $link
        max$ zyflow join $(invitation max --role admin); zyflow auth token script --of zoe
        max$ zyflow invite zoe | field 'then  *zyflow join' >link; zyflow cluster token | field token >token
        max$ admin auth remove max --yes | has 'access-token of zoe'
        max$ fails E-DENIED zyflow --profile other.toml join $(cat link)
        max$ fails E-DENIED zyflow cluster join $(cat token) --dir node --address 127.0.0.1 --prepare
        max$ admin auth revoke clients; admin auth token script | has 'auth grant dev'
        max$ admin auth group zoe ops; fails 'is a group' admin invite ops
        ").await
}

#[tokio::test]
async fn a_project_administrator_works_within_the_project() -> anyhow::Result<()> {
    let team = Team::invited(1, &[("ann", "member"), ("pam", "admin")]).await?;
    team.play("
        pam$ zyflow invite ivy --role reader --project app; zyflow auth list | has '^ann'
        pam$ admin auth revoke clients; zyflow auth list | lacks '^clients'
        pam$ fails E-DENIED zyflow invite ivy --role reader; fails E-DENIED zyflow invite ann --role admin --project app
        pam$ write ../rows.csv Title 'One row'; zyflow import ../rows.csv --project app; zyflow point create ours --project app
        pam$ admin point create hidden; zyflow point list | has ours; zyflow point list | lacks hidden
        pam$ fails E-NOT-FOUND zyflow task list --at hidden; fails E-NOT-FOUND zyflow project delete demo --yes
        pam$ zyflow project delete app --yes | field undo.point >point; zyflow rollback $(cat point) --project app --yes
        ann? is Dig todo
        ").await
}

#[tokio::test]
async fn a_readers_edit_is_refused_until_it_is_undone() -> anyhow::Result<()> {
    let team = Team::invited(1, &[("ann", "reader")]).await?;
    team.play(
        "
        ann$ tick 1.1
        ann? zyflow agent status | has 'may not'; zyflow agent status | lacks offline
        ann$ plan >tasks.md; admin task add tasks.md --project app '3.1 Rest'
        ann? has Rest <tasks.md
        ",
    )
    .await
}

#[tokio::test]
async fn the_role_of_an_unused_invitation_ends_with_it() -> anyhow::Result<()> {
    let team = Team::invited(1, &[]).await?;
    team.play("
        zoe$ invitation zoe --role admin; invitation zoe; admin auth list | has '^zoe.*admin'
        zoe$ invitation zoe --role reader --project app; admin auth list | lacks '^zoe.*admin'
        zoe$ admin auth end $(admin auth credentials zoe | awk '/unused/ { print $1 }'); admin auth list | lacks '^zoe.*reader'
        ").await
}
