//! Holds the map: what ARCHITECTURE.md and STYLE.md promise and a program can check.
//!
//! Crate edges, which crate may name which library, module headers, words that must not stand in the source, and
//! documents that name files which aren't there. Each rule collects all its violations before it fails, so that one run
//! shows them all.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

/// For each of our crates, our crates that it may depend on (tests and benches aside), without `zyflow-`.
const EDGES: &[(&str, &[&str])] = &[
    ("spec", &[]),
    ("machine", &[]),
    ("crypto", &["stdx"]),
    ("stdx", &[]),
    ("queue", &["machine", "spec", "stdx"]),
    ("storage", &["crypto", "machine", "queue", "stdx"]),
    ("raft", &["crypto", "machine", "stdx", "storage"]),
    ("api", &["machine", "stdx"]),
    ("checkout", &["api", "machine", "spec", "stdx"]),
    ("supervisor", &["api", "checkout", "crypto", "spec", "stdx"]),
    ("platform", &[]),
    ("sdk", &["api", "crypto", "machine", "platform", "stdx"]),
    ("ops", &["api", "checkout", "crypto", "machine", "sdk", "spec", "stdx"]),
    ("agent", &["api", "checkout", "crypto", "machine", "platform", "sdk", "spec", "stdx", "supervisor"]),
    ("admin", &["api", "crypto", "machine", "ops", "platform", "sdk", "spec", "stdx"]),
    ("mcp", &["machine", "ops", "sdk", "stdx"]),
    ("commands", &["checkout", "machine", "mcp", "ops", "sdk", "spec", "stdx"]),
    (
        "cli",
        &[
            "admin",
            "agent",
            "api",
            "checkout",
            "commands",
            "crypto",
            "machine",
            "mcp",
            "ops",
            "platform",
            "sdk",
            "spec",
            "stdx",
            "supervisor",
        ],
    ),
    ("client", &["admin", "agent", "cli", "ops", "sdk"]),
    ("web", &["api", "commands", "crypto", "machine", "ops", "sdk"]),
    ("git", &["api", "checkout", "machine", "spec", "stdx"]),
    (
        "node",
        &[
            "api",
            "checkout",
            "git",
            "queue",
            "supervisor",
            "crypto",
            "machine",
            "raft",
            "spec",
            "stdx",
            "storage",
            "web",
        ],
    ),
    ("tests", &["*"]),
    ("bench", &["*"]),
    ("model", &["checkout", "machine", "spec"]),
    ("features", &[]),
    ("testkit", &[]),
    ("jepsen", &["*"]),
];

/// Libraries that only some source folders may name in code.
const NAMES: &[(&str, &[&str])] = &[
    ("openraft", &["raft/", "storage/src/log", "storage/src/types", "storage/tests/", "tests/", "jepsen/"]),
    ("rocksdb", &["storage/src/log"]),
    (
        "rusqlite",
        &[
            "storage/",
            "jepsen/",
            "client/checkout/src/base/",
            "client/admin/src/export.rs",
            "client/admin/src/import/",
            "tests/bench/",
            "tests/export.rs",
            "tests/import.rs",
            "tests/released/library.rs",
        ],
    ),
    ("notify", &["client/checkout/src/watch"]),
    (
        "tonic",
        &[
            "raft/",
            "client/api/",
            "client/sdk/",
            "client/platform/",
            "client/agent/",
            "client/admin/",
            "client/cli/",
            "client/tests/",
            "node/",
            "tests/",
        ],
    ),
];

/// What must not stand in a source file, and why.
const BANNED: &[(&str, &str)] = &[
    ("// TODO", "finish it or say it in an issue"),
    ("// FIXME", "finish it or say it in an issue"),
    ("#[ignore", "call `zyflow_testkit::skip` if the machine cannot run the test"),
    ("todo!(", "no stubs"),
    ("unimplemented!(", "no stubs"),
    ("#[allow(", "use #[expect(lint, reason = \"..\")]"),
];

pub fn root() -> PathBuf {
    Path::new(&std::env::var("CARGO_MANIFEST_DIR").expect("cargo sets it"))
        .parent()
        .expect("invariant: tests/ lies in the root")
        .to_path_buf()
}

/// All files that git tracks or would track.
pub fn files() -> Vec<String> {
    let output = Command::new("git")
        .args(["ls-files", "--cached", "--others", "--exclude-standard"])
        .current_dir(root())
        .output()
        .expect("git is installed by ./x setup");
    assert!(output.status.success(), "git ls-files failed");
    let listed = String::from_utf8(output.stdout).expect("our paths are UTF-8");
    listed.lines().filter(|file| root().join(file).is_file()).map(str::to_owned).collect()
}

fn has_extension(file: &str, wanted: &str) -> bool {
    Path::new(file).extension().is_some_and(|extension| extension == wanted)
}

pub fn read(file: &str) -> String {
    std::fs::read_to_string(root().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

fn sources() -> impl Iterator<Item = (String, String)> {
    files().into_iter().filter(|file| has_extension(file, "rs")).map(|file| (file.clone(), read(&file)))
}

#[track_caller]
pub fn assert_none(rule: &str, violations: &[String]) {
    assert!(violations.is_empty(), "{rule}:\n  {}", violations.join("\n  "));
}

#[test]
fn crates_depend_only_along_the_map() {
    let metadata = cargo_metadata::MetadataCommand::new()
        .manifest_path(root().join("Cargo.toml"))
        .no_deps()
        .exec()
        .expect("cargo metadata");
    let allowed: BTreeMap<&str, &[&str]> = EDGES.iter().copied().collect();
    let mut violations = Vec::new();
    for package in &metadata.packages {
        let Some(edges) = allowed.get(package.name.trim_start_matches("zyflow-")) else {
            violations.push(format!("{} is not on the map", package.name));
            continue;
        };
        let is_shipped = |kind| kind != cargo_metadata::DependencyKind::Development;
        let shipped = package.dependencies.iter().filter(|dependency| is_shipped(dependency.kind));
        let used: BTreeSet<&str> = shipped.filter_map(|dependency| dependency.name.strip_prefix("zyflow-")).collect();
        if edges.contains(&"*") {
            continue;
        }
        for other in used.iter().filter(|name| !edges.contains(name)) {
            violations.push(format!("{} -> {other} is not an edge of the map", package.name));
        }
        for other in edges.iter().filter(|name| !used.contains(*name)) {
            violations.push(format!("{} -> {other} is an edge of the map, and not used", package.name));
        }
    }
    assert_none("ARCHITECTURE.md shows the edges; a new one needs an ADR", &violations);
}

#[test]
fn libraries_are_named_only_where_the_map_says() {
    let mut violations = Vec::new();
    for (file, text) in sources() {
        for (library, folders) in NAMES {
            let names_it = text.lines().any(|line| {
                let code = line.split("//").next().unwrap_or_default();
                code.contains(&format!("{library}::")) || code.contains(&format!("use {library};"))
            });
            if names_it && !folders.iter().any(|folder| file.starts_with(folder)) && file != "tests/tidy.rs" {
                violations.push(format!("{file} names {library}; only {folders:?} may"));
            }
        }
    }
    assert_none("each library stays behind its module", &violations);
}

#[test]
fn the_modules_of_the_node_import_only_from_lower_layers() {
    let front_page = read("node/src/lib.rs");
    let layers: Vec<&str> =
        front_page.lines().filter_map(|line| line.strip_prefix("//! |")?.split('`').nth(1)).collect();
    let mut violations = Vec::new();
    for (file, text) in sources() {
        let module = file.strip_prefix("node/src/").and_then(|path| path.split(['/', '.']).next());
        let Some(module) = module.filter(|module| !["lib", "main"].contains(module)) else { continue };
        let allowed: Vec<_> = layers.iter().skip_while(|layer| **layer != module).collect();
        let code = text.lines().filter_map(|line| line.split("//").next());
        for path in code.flat_map(|line| line.split("crate::").skip(1)) {
            if !allowed.iter().any(|layer| path.starts_with(**layer)) {
                violations.push(format!("{file} imports {path}"));
            }
        }
    }
    assert_none("node/src/lib.rs lists the layers", &violations);
}

#[test]
fn the_parts_of_live_sync_form_no_cycle_and_each_type_is_in_one_file() {
    let words =
        |text: &str| text.split(|c: char| !c.is_alphanumeric() && c != '_').map(str::to_owned).collect::<Vec<_>>();
    let mut violations = Vec::new();
    for folder in ["client/checkout/src/sync/", "client/checkout/src/reconcile/"] {
        let mut imports = BTreeMap::<_, Vec<_>>::new();
        for (file, text) in sources() {
            let Some(module) = file.strip_prefix(folder).filter(|name| !name.starts_with("tests")) else { continue };
            let used = text.split("\nuse super::").skip(1).filter_map(|rest| rest.split([';', ':']).next());
            imports.insert(module.replace(".rs", ""), used.flat_map(words).collect());
            for line in text.lines().filter(|line| line.starts_with("impl")) {
                let is_own = |name: &String| {
                    name.len() > 1 && ["struct", "enum"].iter().any(|kind| text.contains(&format!("{kind} {name}")))
                };
                violations.extend((!words(line).iter().any(is_own)).then(|| format!("{file}: {line}")));
            }
        }
        assert!(!imports.is_empty(), "{folder}");
        while let Some((leaf, _)) = imports.iter().find(|(_, used)| used.iter().all(|name| !imports.contains_key(name)))
        {
            imports.remove(&leaf.clone());
        }
        violations.extend(imports.keys().map(|module| format!("{folder}{module}.rs depends on a cycle")));
    }
    assert_none("live sync", &violations);
}

#[test]
fn files_say_what_they_are_for() {
    let mut violations = Vec::new();
    for (file, text) in sources() {
        if !text.starts_with("//!") {
            violations.push(format!("{file} doesn't open with //!"));
        }
    }
    assert_none("files", &violations);
}

#[test]
fn no_banned_words_and_no_machine_paths() {
    let mut violations = Vec::new();
    for (file, text) in sources().filter(|(file, _)| file != "tests/tidy.rs") {
        for (number, line) in text.lines().enumerate() {
            for (word, reason) in BANNED {
                if line.contains(word) {
                    violations.push(format!("{file}:{}: `{word}`: {reason}", number + 1));
                }
            }
        }
    }
    for file in files().iter().filter(|file| *file != "tests/tidy.rs" && !has_extension(file, "lock")) {
        let Ok(text) = std::fs::read_to_string(root().join(file)) else { continue };
        for path in ["work/", "root/", "home/"] {
            let is_named =
                ["\"/", " /", "`/", "(/", "=/"].iter().any(|before| text.contains(&format!("{before}{path}")));
            if is_named {
                violations.push(format!("{file} names the machine path {path}"));
            }
        }
    }
    assert_none("words", &violations);
}

#[test]
fn a_pause_says_why_no_cause_can_be_waited_for() {
    let mut violations = Vec::new();
    for (file, text) in sources().filter(|(file, _)| file != "tests/tidy.rs") {
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        for (number, line) in lines.iter().enumerate().filter(|(_, line)| line.contains("thread::sleep(")) {
            if !number.checked_sub(1).is_some_and(|before| lines[before].starts_with("//")) && !line.contains("//") {
                violations.push(format!("{file}:{}", number + 1));
            }
        }
    }
    assert_none("a comment above `thread::sleep` has the reason", &violations);
}

#[test]
fn comments_name_only_files_that_are_there() {
    let (roots, files) = (["storage/", "raft/", "client/", "node/", "deploy/", "tests/", "jepsen/", "docs/"], files());
    let mut violations = Vec::new();
    for (file, text) in sources().filter(|(file, _)| file != "tests/tidy.rs") {
        let comments = text.lines().enumerate().filter_map(|(number, line)| Some((number, line.split_once("//")?.1)));
        for (number, comment) in comments {
            let is_part = |c: char| c.is_ascii_alphanumeric() || "/._-".contains(c);
            for path in comment.split(|c| !is_part(c)).map(|path| path.trim_end_matches(['.', '/'])) {
                // From the root, or from a folder around the file; the beginning of a name is enough.
                let is_there = || {
                    let mut around = Path::new(&file).ancestors().skip(1);
                    around.any(|folder| {
                        files.iter().any(|known| known.starts_with(&*folder.join(path).to_string_lossy()))
                    })
                };
                if roots.iter().any(|root| path.starts_with(root)) && !is_there() {
                    violations.push(format!("{file}:{} names {path}", number + 1));
                }
            }
        }
    }
    assert_none("comments", &violations);
}

#[test]
fn documents_name_only_files_that_are_there() {
    let roots: BTreeSet<&str> = ["storage", "raft", "client", "node", "deploy", "tests", "jepsen", "docs"].into();
    let mut violations = Vec::new();
    for file in files().iter().filter(|file| has_extension(file, "md")) {
        for span in read(file).split('`').skip(1).step_by(2) {
            let is_path = span.split_once('/').is_some_and(|(first, _)| roots.contains(first))
                && span.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c));
            if is_path && !root().join(span).exists() {
                violations.push(format!("{file} names `{span}`, which isn't there"));
            }
        }
        for target in read(file).split("](").skip(1).filter_map(|rest| rest.split_once(')')).map(|(target, _)| target) {
            let target = target.split('#').next().unwrap_or_default();
            let is_local = !target.is_empty() && !target.contains("://") && !target.starts_with("mailto:");
            let folder = root().join(file).parent().map(Path::to_path_buf).unwrap_or_default();
            if is_local && !folder.join(target).exists() {
                violations.push(format!("{file} links to {target}, which isn't there"));
            }
        }
    }
    assert_none("documents", &violations);
}

#[test]
fn links_name_only_sections_that_exist() {
    let anchor = |heading: &str| heading.trim_start_matches(['#', ' ']).to_lowercase().replace(' ', "-");
    let mut violations = Vec::new();
    for file in files().iter().filter(|file| has_extension(file, "md") || has_extension(file, "rs")) {
        for (page, section) in read(file).split(['(', ')', ' ', '\n']).filter_map(|word| word.split_once(".md#")) {
            let page = root().join("docs").join(page.rsplit('/').next().unwrap_or_default()).with_extension("md");
            let Ok(text) = std::fs::read_to_string(page) else { continue };
            let section = section.split(|c: char| !c.is_alphanumeric() && c != '-').next().unwrap_or_default();
            if !text.contains(&format!("id=\"{section}\"")) && !text.lines().any(|line| anchor(line) == section) {
                violations.push(format!("{file} links to #{section}"));
            }
        }
    }
    assert_none("sections", &violations);
}

#[test]
fn every_shipped_part_is_on_the_page_that_draws_the_map() {
    let map = read("ARCHITECTURE.md");
    let missing: Vec<String> =
        EDGES.iter().map(|(name, _)| (*name).to_owned()).filter(|name| !map.contains(name)).collect();
    assert_none("ARCHITECTURE.md names every crate", &missing);
}

#[test]
fn the_readme_quotes_figures_word_for_word() {
    let (readme, figures) = (read("README.md"), read("docs/figures.md"));
    let headlines = readme.lines().filter(|line| line.starts_with("- "));
    let quotes: Vec<_> =
        headlines.filter_map(|line| line.split_once("](docs/figures.md#")?.0.rsplit('[').next()).collect();
    assert!(!quotes.is_empty(), "the README links to no figure");
    let reworded: Vec<_> = quotes.into_iter().filter(|quote| !figures.contains(quote)).map(str::to_owned).collect();
    assert_none("docs/figures.md does not say", &reworded);
}

#[test]
fn released_metrics_keep_their_names() {
    let code: String =
        sources().filter(|(file, _)| file.starts_with("node/src/telemetry/")).map(|(_, text)| text).collect();
    let released = read("tests/compat/metrics.txt");
    let missing: Vec<_> =
        released.lines().map(|name| format!("\"{name}\"")).filter(|name| !code.contains(name)).collect();
    assert_none("dashboards and alerts use these", &missing);
}
