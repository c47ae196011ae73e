//! Compiles the program that was written against the released client library, against the library as it is now.
//!
//! Cargo would compile the library and all that it depends on once more, for a program outside the workspace. So the program is given to the compiler
//! alone, with the libraries that this test has been built from.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use cargo_metadata::Message;

use super::release::{Release, done, project};

/// What the program's manifest writes for the folder of the project.
const PROJECT: &str = "PROJECT";

/// Compiles the program.
pub fn compile(release: &Release) -> anyhow::Result<PathBuf> {
    let project = project()?;
    let libraries = libraries(&project)?;
    let manifest: toml::Table = std::fs::read_to_string(release.file("program/Cargo.toml"))?.parse()?;
    let program = release.own()?.join("program");
    let mut rustc = Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    rustc.arg(release.file("program/src/main.rs")).arg("-o").arg(&program);
    rustc.arg("--edition").arg(manifest["package"]["edition"].as_str().context("an edition")?);
    rustc.args(std::env::var("RUSTFLAGS").unwrap_or_default().split_whitespace());
    for (name, dependency) in manifest["dependencies"].as_table().context("dependencies")? {
        let name = code_name(name);
        let library = libraries.get(&name).with_context(|| format!("{name} isn't among the libraries of this test"))?;
        if let Some(path) = dependency.get("path").and_then(toml::Value::as_str) {
            let folder = path.replace(PROJECT, &project.display().to_string());
            ensure!(library.manifest == Path::new(&folder).join("Cargo.toml"), "{name} isn't in {folder} any more");
        }
        let of = library.file.parent().context("a library lies in a folder")?;
        rustc.arg("-L").arg(format!("dependency={}", of.display()));
        rustc.arg("--extern").arg(format!("{name}={}", library.file.display()));
    }
    done(&mut rustc).context("a program against the released library doesn't compile any more")?;
    Ok(program)
}

/// A library that has been built.
struct Library {
    manifest: PathBuf,
    file: PathBuf,
}

/// The libraries of this test, by the names that code has for them. They have been built with it, so Cargo only says where they are.
fn libraries(project: &Path) -> anyhow::Result<BTreeMap<String, Library>> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(project).args(["build", "--quiet", "--locked", "--offline", "--message-format=json"]);
    // As `./x test` selects them: fewer packages would have other features, and be compiled again.
    let said = done(cargo.args(["--workspace", "--test", "integration"]))?;
    let mut libraries = BTreeMap::new();
    for message in Message::parse_stream(Cursor::new(said)) {
        let Message::CompilerArtifact(artifact) = message? else { continue };
        if let Some(file) = artifact.filenames.into_iter().find(|file| file.extension() == Some("rlib")) {
            let library = Library { manifest: artifact.manifest_path.into(), file: file.into() };
            libraries.insert(code_name(&artifact.target.name), library);
        }
    }
    Ok(libraries)
}

/// A package's name as code writes it.
fn code_name(package: &str) -> String {
    package.replace('-', "_")
}
