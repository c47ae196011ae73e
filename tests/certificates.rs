//! Certificates of running nodes, on real processes: they are renewed before they end, and the CA is replaced, while writers go on and never
//! notice.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::{Context, ensure};
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, Issuer, KeyPair, SanType};
use zyflow_client::{Client, Profile};
use zyflow_tests::authority::{Files, NODES, authority, with_short_lives};
use zyflow_tests::load::{Load, first_tasks};
use zyflow_tests::{Harness, check, text, until, zyflow};

/// How long certificates are good in these tests: the next one is due after two thirds.
const LIFE: Duration = Duration::from_secs(15);

/// How often each node's certificate is renewed while writers go on.
const RENEWALS: usize = 3;

/// By the commands that they give.
fn persons_certificate_is_renewed(harness: &Harness) -> anyhow::Result<()> {
    let files = Files::of(harness);
    let issuer = Issuer::from_ca_cert_pem(&files.read("ca.pem")?, KeyPair::from_pem(&files.read("ca.key")?)?)?;
    let mut profile = Profile::load(&harness.cluster.layout().profile())?;
    let (key, mut params) = (KeyPair::generate()?, CertificateParams::default());
    params.distinguished_name.push(DnType::CommonName, "client-7");
    params.subject_alt_names = vec![SanType::URI("spiffe://dev/client/7".try_into()?)];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    let now = SystemTime::now();
    (params.not_before, params.not_after) = ((now - LIFE).into(), (now + LIFE / 3).into());
    (profile.cert, profile.key) = (harness.folder().join("person.pem"), harness.folder().join("person.key"));
    std::fs::write(&profile.cert, params.signed_by(&key, &issuer)?.pem())?;
    std::fs::set_permissions(&profile.cert, std::fs::Permissions::from_mode(0o640))?;
    std::fs::write(&profile.key, key.serialize_pem())?;
    std::fs::set_permissions(&profile.key, std::fs::Permissions::from_mode(0o600))?;
    let path = harness.folder().join("person.toml");
    std::fs::write(&path, toml::to_string(&profile)?)?;
    let before = zyflow_crypto::Validity::of(&profile.cert)?;
    check(&zyflow(Some(&path), &["task", "list"])?, 0, &[]);
    let after = zyflow_crypto::Validity::of(&profile.cert)?;
    ensure!(after.until > before.until && after.life() == before.life(), "{before:?}, then {after:?}");
    let renewed = std::fs::read(&profile.cert)?;
    let mode = std::fs::metadata(&profile.cert)?.permissions().mode() & 0o777;
    ensure!(mode == 0o640, "others could read it before: {mode:o}");
    // Whoever was away comes back: the certificate ended yesterday.
    (params.not_before, params.not_after) =
        ((now - Duration::from_hours(48)).into(), (now - Duration::from_hours(24)).into());
    std::fs::write(&profile.cert, params.signed_by(&key, &issuer)?.pem())?;
    check(&zyflow(Some(&path), &["task", "list"])?, 0, &[]);
    ensure!(!zyflow_crypto::Validity::of(&profile.cert)?.left(SystemTime::now()).is_zero(), "it is good again");
    let long_ago = now - Duration::from_hours(24 * 100);
    (params.not_before, params.not_after) = ((long_ago - Duration::from_hours(24)).into(), long_ago.into());
    std::fs::write(&profile.cert, params.signed_by(&key, &issuer)?.pem())?;
    check(
        &zyflow(Some(&path), &["task", "list"])?,
        2,
        &["E-CERTIFICATE", "has expired by this machine's clock", "zyflow invite"],
    );
    std::fs::write(&profile.cert, renewed)?;
    let doctor = zyflow(Some(&path), &["doctor"])?;
    ensure!(doctor.out.contains("your certificate expires in"), "{doctor:?}");
    Ok(())
}

fn times(log: &Path, what: &str) -> usize {
    text(log).matches(what).count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_are_renewed_while_writers_go_on() -> anyhow::Result<()> {
    let mut harness = Harness::start(3).await?;
    with_short_lives(&mut harness, LIFE).await?;
    let client = harness.cluster.client().clone();
    let tasks = first_tasks(&client, 3).await?;
    let load = Load::start(&client, &tasks);
    let read_again =
        |harness: &Harness, node| times(&harness.cluster.layout().log(node), "the certificates were read again");
    for node in NODES {
        until(&format!("{RENEWALS} renewals of node {node}"), || read_again(&harness, node) >= RENEWALS).await?;
        // Whoever connects now sees one that isn't over.
        check(&zyflow(Some(&harness.cluster.layout().profile_of(node)), &["task", "list"])?, 0, &[]);
    }
    let report = load.stop(&client).await?;
    ensure!(report.writes > 100, "{report:?}");

    persons_certificate_is_renewed(&harness)?;

    // One of the two that have the CA's key is gone, and another node was away while its certificate ended.
    harness.cluster.stop_node(3).await?;
    let over = harness.cluster.layout().data(3).join("renewed.pem");
    let is_over =
        || zyflow_crypto::Validity::of(&over).is_ok_and(|validity| validity.left(SystemTime::now()).is_zero());
    until("the end of a certificate", is_over).await?;
    harness.cluster.restart(3).await?;
    harness.cluster.stop_node(1).await?;
    let before = read_again(&harness, 3);
    until("a renewal by the other one", || read_again(&harness, 3) > before).await?;
    let said = harness.zyflow(&["status", "-o", "json"])?;
    ensure!(said.out.contains("certificate_days_left"), "{said:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_ca_is_replaced_in_steps_while_writers_go_on() -> anyhow::Result<()> {
    let harness = Harness::start(3).await?;
    let files = Files::of(&harness);
    let client = harness.cluster.client().clone();
    let load = Load::start(&client, &first_tasks(&client, 3).await?);
    let next = authority("the next CA")?;
    let old = files.read("ca.pem")?;
    let mut step = 0;
    let mut all_have_read = async |what: &str| {
        step += 1;
        for node in NODES {
            let pid = harness.cluster.pid(node).context("it runs")?;
            ensure!(std::process::Command::new("kill").args(["-HUP", &pid.to_string()]).status()?.success());
            let log = harness.cluster.layout().log(node);
            until(&format!("{what}, on node {node}"), || times(&log, "the certificates were read again") >= step)
                .await?;
        }
        anyhow::Ok(())
    };
    // All believe both; then all show one of the next; then the old one is believed no more. Clients go the same way.
    files.write("ca.pem", &format!("{old}{}", next.pem()))?;
    all_have_read("both CAs").await?;
    for node in NODES {
        files.certify(node, &next, Duration::from_hours(24))?;
    }
    all_have_read("certificates of the next CA").await?;
    let mut profile = Profile::load(&harness.cluster.layout().profile())?;
    check(&harness.zyflow(&["task", "list"])?, 0, &[]);
    let report = load.stop(&client).await?;
    ensure!(report.writes > 10, "{report:?}");
    // The client's own certificate is still of the old CA.
    std::fs::write(harness.folder().join("next.pem"), next.pem())?;
    profile.ca = harness.folder().join("next.pem");
    let refused = Client::new(&profile).err().map(|error| error.to_string());
    ensure!(refused.as_ref().is_some_and(|error| error.contains("not issued by the CA")), "{refused:?}");
    files.write("ca.pem", &next.pem())?;
    all_have_read("the next CA alone").await?;
    let said = harness.zyflow(&["--timeout", "2s", "task", "list"])?;
    ensure!(said.code != 0, "a certificate of the old CA is believed no more: {said:?}");
    Ok(())
}

#[test]
fn a_cluster_is_created_without_a_shell_or_openssl() -> anyhow::Result<()> {
    let home = tempfile::tempdir()?;
    let mut create = std::process::Command::new(zyflow_tests::binary("zyflow")?);
    create.env_clear().env("PATH", home.path()).env("HOME", home.path());
    create
        .args(["cluster", "create", "team", "--address", "127.0.0.1", "--admin", "ann", "--dir"])
        .arg(home.path().join("node"));
    check(&zyflow_tests::said(&create.output()?)?, 0, &[]);
    let profile = Profile::load(&home.path().join(".config/zyflow/client.toml"))?;
    assert_eq!(zyflow_crypto::holder_in(&profile.cert)?.name, "ann");
    Ok(())
}
