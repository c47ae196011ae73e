//! `docs/install.md`, followed word for word on machines that are empty: the built programs are packed, installed and run there.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, ensure};
use zyflow_tests::binary;

fn run(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output()?;
    let said = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "{command:?}: {said}");
    Ok(said)
}

#[test]
fn the_page_leads_from_empty_machines_to_a_cluster() -> anyhow::Result<()> {
    if !rustix::process::geteuid().is_root() {
        zyflow_testkit::skip("only root may make machines");
        return Ok(());
    }
    let here = PathBuf::from(std::env::var("CARGO_MANIFEST_DIR")?);
    let folder = tempfile::tempdir()?;
    let programs = binary("zyflowd")?.parent().context("a folder")?.to_owned();
    let (pages, out) = (folder.path().join("pages"), folder.path().join("out"));
    zyflow_tests::pages::write(&pages)?;
    run(Command::new(here.join("../deploy/package.sh"))
        .arg(env!("CARGO_PKG_VERSION"))
        .args([&programs, &pages, &out])
        .arg("deb")
        .env("DPKG_DEB_COMPRESSOR_LEVEL", "1"))?;
    let packages: Vec<PathBuf> =
        std::fs::read_dir(&out)?.map(|entry| entry.map(|entry| entry.path())).collect::<Result<_, _>>()?;
    let package =
        packages.iter().find(|path| path.extension().is_some_and(|ending| ending == "deb")).context("a package")?;
    let said = run(Command::new(here.join("machines.sh")).arg(package))?;
    ensure!(said.contains("a cluster of three voters"), "{said}");
    Ok(())
}
