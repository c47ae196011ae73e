//! Runs the commands of the README and of the getting-started page, as written.

use std::fs;
use std::process::{Command, Stdio};

use anyhow::ensure;
use zyflow_tests::{Said, binary, said};

/// Creates the reader's repository. `serve` stands in for their first terminal.
const PRELUDE: &str = r#"
git config --global user.name ann; git config --global user.email ann@example.com
git init -q your-repo; echo '- [ ] 1.1 Dig' >your-repo/tasks.md
git -C your-repo add .; git -C your-repo commit -qm plan
serve() {
    "$@" >server.log 2>&1 &
    server=$!
    trap 'zyflow agent stop || true; kill "$server"; wait' EXIT
    until grep -qs ready: server.log; do kill -0 "$server"; sleep 0.1; done
}
"#;

/// Returns the output of a page's commands. Those of `./x` would start this test again, so they only have to exist.
fn follow(page: &str) -> anyhow::Result<String> {
    let (text, x) = (fs::read_to_string(page)?, fs::read_to_string("../x")?);
    let mut script = vec![PRELUDE.to_owned()];
    for command in text.lines().filter_map(|line| line.strip_prefix("    ")) {
        match command.split_whitespace().collect::<Vec<_>>()[..] {
            ["./x", name, ..] => ensure!(x.contains(&format!("cmd_{name}()")), "no such command: {command}"),
            ["zyflow", "dev", ..] => script.push(format!("serve {command}")),
            _ => script.push(command.replace("TASK", "tasks.md#1.1")),
        }
    }
    let home = tempfile::tempdir()?;
    let path = format!("{}:{}", binary("zyflow")?.with_file_name("").display(), std::env::var("PATH")?);
    let mut shell = Command::new("sh");
    shell.args(["-evc", &script.join("\n")]).current_dir(&home).stdin(Stdio::null());
    let Said { code, out, err } = said(&shell.env_clear().env("PATH", path).env("HOME", home.path()).output()?)?;
    ensure!(code == 0, "{out}{err}");
    Ok(out)
}

#[test]
fn the_readme_finishes_a_task_in_the_readers_repository() -> anyhow::Result<()> {
    let out = follow("../README.md")?;
    assert!(out.contains("Dig") && out.contains("review"), "{out}");
    Ok(())
}

#[test]
fn getting_started_takes_a_task_from_its_claim_to_its_merge() -> anyhow::Result<()> {
    let out = follow("../docs/getting-started.md")?;
    assert!(out.contains("on `cart`, not merged"), "{out}");
    assert!(out.lines().any(|line| line.contains(" done ") && line.contains("Store the cart")), "{out}");
    Ok(())
}

#[test]
fn both_programs_print_their_version_and_commit() -> anyhow::Result<()> {
    for name in ["zyflow", "zyflowd"] {
        let out = said(&Command::new(binary(name)?).arg("--version").output()?)?.out;
        let commit = out.trim_start_matches(&format!("{name} {} (", env!("CARGO_PKG_VERSION"))).trim_end_matches(")\n");
        if fs::exists("../.git")? {
            assert!(Command::new("git").args(["cat-file", "-e", commit]).status()?.success(), "{out}");
        } else {
            assert_eq!(commit, "unknown commit");
        }
    }
    Ok(())
}
