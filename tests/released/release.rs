//! The folder of what was released: found by an environment variable, and unpacked into a temporary one. Nothing is ever written into it.

use std::fs::Permissions;
use std::ops::RangeInclusive;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use tempfile::TempDir;
use zyflow_tests::{Said, said};

/// Names the folder. Where it isn't set or is empty, there is nothing to test.
const VARIABLE: &str = "ZYFLOW_RELEASED";

/// The files that every release has.
const FILES: [&str; 3] = ["zyflow.xz", "zyflowd.xz", "cluster.tar.xz"];

/// A released commit, and facts about the stopped cluster that comes with it.
pub struct Version {
    pub commit: &'static str,
    pub ports: RangeInclusive<u16>,
    /// The cluster's newest revision.
    pub revision: &'static str,
    /// The key files that its backup needs, newest first.
    pub keys: &'static [&'static str],
}

/// Cluster level 1.
pub const FIRST: Version = Version { commit: "a4f2685", ports: 20_045..=20_053, revision: "45", keys: &["data.key"] };

/// Cluster levels 2 to 4, permissions and agents.
pub const SECOND: Version =
    Version { commit: "3671c60", ports: 30_050..=30_058, revision: "31", keys: &["data-2026-12-29.key", "data.key"] };

/// What was released, and a temporary folder for what a test makes of it.
pub struct Release {
    pub version: Version,
    files: PathBuf,
    own: TempDir,
}

impl Release {
    /// Skips the test and returns `None` if the variable is not set.
    pub fn find(version: Version) -> anyhow::Result<Option<Self>> {
        let Some(root) = std::env::var_os(VARIABLE).filter(|root| !root.is_empty()) else {
            zyflow_testkit::skip(format!("{VARIABLE} does not name the folder of released programs"));
            return Ok(None);
        };
        let files = Path::new(&root).join(version.commit);
        for file in FILES.map(|file| files.join(file)) {
            ensure!(
                file.is_file(),
                "{} isn't there: set {VARIABLE} to the folder that has it, or not at all",
                file.display()
            );
        }
        Ok(Some(Self { version, files, own: tempfile::Builder::new().prefix("zyflow-released-").tempdir()? }))
    }

    /// A file of the release itself, only to be read.
    pub fn file(&self, name: &str) -> PathBuf {
        self.files.join(name)
    }

    /// The test's own folder, without links in its path.
    pub fn own(&self) -> anyhow::Result<PathBuf> {
        Ok(self.own.path().canonicalize()?)
    }

    /// Unpacks one of the released programs, the first time that it is asked for.
    pub fn program(&self, name: &str) -> anyhow::Result<PathBuf> {
        let program = self.own()?.join(name);
        if !program.exists() {
            // `xz` makes the file, and not this process: a file that is open for writing can't be run, and whatever another test starts at
            // this moment would inherit it.
            let packed = program.with_extension("xz");
            std::fs::copy(self.file(&format!("{name}.xz")), &packed)?;
            done(Command::new("xz").arg("--decompress").arg(&packed))
                .with_context(|| format!("{name}.xz of {VARIABLE} can't be unpacked"))?;
            std::fs::set_permissions(&program, Permissions::from_mode(0o755))?;
        }
        Ok(program)
    }

    /// Unpacks the stopped cluster into a new folder, without what `excluded` matches.
    pub fn cluster(&self, folder: &str, excluded: &[&str]) -> anyhow::Result<PathBuf> {
        let folder = self.own()?.join(folder);
        std::fs::create_dir(&folder)?;
        let mut tar = Command::new("tar");
        tar.args(excluded.iter().map(|pattern| format!("--exclude={pattern}")));
        tar.args(["--extract", "--xz", "--strip-components=1", "--file"]).arg(self.file("cluster.tar.xz"));
        done(tar.arg("--directory").arg(&folder))
            .with_context(|| format!("cluster.tar.xz of {VARIABLE} can't be unpacked"))?;
        Ok(folder)
    }
}

/// Runs a program to its end.
pub fn run(program: &Path, args: &[&str]) -> anyhow::Result<Said> {
    said(&Command::new(program).args(args).output().with_context(|| program.display().to_string())?)
}

/// Runs a command that has to succeed, and returns what it printed.
pub fn done(command: &mut Command) -> anyhow::Result<Vec<u8>> {
    let output = command.output().with_context(|| format!("{command:?} can't be run"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(output.stdout)
}

/// The folder of the project.
pub fn project() -> anyhow::Result<PathBuf> {
    let tests = std::env::var("CARGO_MANIFEST_DIR").context("cargo sets it")?;
    Ok(Path::new(&tests).parent().context("the tests lie in the project")?.to_path_buf())
}
