//! Rules for the Cargo manifests. Breaking one would drop tests, slow the build or break `cargo install`, silently.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::Context;
use cargo_metadata::{MetadataCommand, Package, TargetKind};
use zyflow_tests::{check, said};

use crate::tidy::{assert_none, files, read, root};

fn packages() -> anyhow::Result<Vec<Package>> {
    Ok(MetadataCommand::new().current_dir(root()).no_deps().exec()?.packages)
}

/// The packages that Cargo builds for a selection, each with its features.
fn resolve(selection: &str) -> anyhow::Result<BTreeSet<String>> {
    let mut cargo = Command::new(std::env::var_os("CARGO").context("cargo sets it")?);
    cargo.current_dir(root()).args(["tree", "--frozen", "--color=never", "--prefix=none", "--format={p} {f}"]);
    let tree = said(&cargo.args(selection.split(' ')).output()?)?;
    check(&tree, 0, &["tokio"]);
    Ok(tree.out.lines().map(|line| line.replace(" (*)", "")).collect())
}

#[test]
fn the_sdk_is_small_and_the_node_does_not_contain_the_command_line() -> anyhow::Result<()> {
    for (selection, packages_max, banned) in [
        ("-p zyflow-sdk", 220, ["rusqlite ", "clap ", "object_store "]),
        ("-p zyflow-client --no-default-features", 220, ["rusqlite ", "clap ", "object_store "]),
        ("-p zyflow-node", usize::MAX, ["zyflow-cli", "zyflow-admin ", "zyflow-agent "]),
    ] {
        let lines = resolve(&format!("{selection} --edges=normal,build"))?;
        let packages: BTreeSet<Vec<_>> = lines.iter().map(|line| line.split(' ').take(2).collect()).collect();
        assert!(packages.len() <= packages_max, "{selection} builds {} packages", packages.len());
        let is_banned = |line: &&String| banned.iter().any(|name| line.starts_with(name));
        assert_none(selection, &lines.iter().filter(is_banned).cloned().collect::<Vec<_>>());
    }
    Ok(())
}

#[test]
fn every_test_file_is_in_its_crates_one_test_binary() -> anyhow::Result<()> {
    let (files, mut violations) = (files(), Vec::new());
    for package in packages()? {
        // The simulation replaces the clocks of its process, so it cannot share a binary.
        for target in package.targets.iter().filter(|target| target.is_kind(TargetKind::Test) && target.name != "sim") {
            let main = target.src_path.strip_prefix(root())?;
            let (folder, modules) = (format!("{}/", main.parent().context("a folder")?), read(main.as_str()));
            for file in files.iter().filter(|file| *file != main && *file != "tests/sim.rs") {
                let module = file.strip_prefix(&folder).and_then(|name| name.strip_suffix(".rs"));
                if module.is_some_and(|name| !name.contains('/') && !modules.contains(&format!("\nmod {name};"))) {
                    violations.push(format!("{file} is not a module of {main}"));
                }
            }
        }
    }
    assert_none("test files", &violations);
    Ok(())
}

#[test]
fn targets_that_are_not_tested_have_no_tests() -> anyhow::Result<()> {
    let (files, mut violations) = (files(), Vec::new());
    for package in packages()? {
        let has_tested_library = package.targets.iter().any(|target| target.is_lib() && target.test);
        for target in package.targets.iter().filter(|target| !target.test && !target.is_custom_build()) {
            let main = target.src_path.strip_prefix(root())?;
            let sources = if has_tested_library { main } else { main.parent().context("a folder")? };
            let sources = files.iter().filter(|file| file.starts_with(sources.as_str()));
            let has_tests = |file: &&String| ["#[test]", "#[tokio::test"].iter().any(|mark| read(file).contains(mark));
            violations.extend(sources.filter(has_tests).cloned());
        }
    }
    assert_none("`test = false` in a manifest hides the tests in", &violations);
    Ok(())
}

#[test]
fn the_programs_and_the_tests_use_the_same_features_of_dependencies() -> anyhow::Result<()> {
    let programs = resolve("-p zyflow-node -p zyflow-client -p zyflow-features --edges=normal,no-proc-macro")?;
    let tests = resolve("--workspace --edges=normal,dev,no-proc-macro")?;
    let built_twice: Vec<_> =
        programs.difference(&tests).filter(|line| !line.starts_with("zyflow-")).cloned().collect();
    assert_none("add the test library that changes these features to tests/features/Cargo.toml", &built_twice);
    Ok(())
}

/// A requirement such as `0.10.0-alpha.37` also matches `0.10.2`, and `cargo install` ignores the lock file by default.
#[test]
fn every_prerelease_dependency_is_pinned() -> anyhow::Result<()> {
    let dependencies = packages()?.into_iter().flat_map(|package| package.dependencies);
    let required: BTreeSet<_> = dependencies.map(|required| format!("{} {}", required.name, required.req)).collect();
    let lock: toml::Table = read("Cargo.lock").parse()?;
    let pin = |package: &toml::Value| {
        let (name, version) = (package["name"].as_str()?, package["version"].as_str()?.split('+').next()?);
        version.contains('-').then(|| format!("{name} ={version}"))
    };
    let pins = lock["package"].as_array().context("packages")?.iter().filter_map(pin);
    assert_none("no crate requires", &pins.filter(|pin| !required.contains(pin)).collect::<Vec<_>>());
    Ok(())
}
