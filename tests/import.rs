//! Tasks of other programs come over whole, once, and without touching what was done here since.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use rusqlite::Connection;
use serde_json::Value;
use zyflow_tests::{Harness, Said, check, text, until};

const ISSUES: &str = r#"{"id":"bd-1","title":"Write the index","description":"One file each.","status":"in_progress","priority":1,"assignee":"ann","labels":["search"]}
{"id":"bd-2","title":"Rank what is found","status":"open","priority":3,"dependencies":[{"issue_id":"bd-2","depends_on_id":"bd-1","type":"blocks"}]}
{"id":"bd-3","title":"Begin","status":"closed","priority":2}
"#;

/// What the old ZyFlow does at every start: it numbers the tasks without a change from 1, in the order of their creation.
const RESTART: &str = "
    CREATE TEMP TABLE numbers (old INTEGER PRIMARY KEY, new INTEGER);
    INSERT INTO numbers SELECT id, row_number() OVER (ORDER BY created_at, id) FROM tasks WHERE origin = 'inbox';
    UPDATE tasks SET id = -id WHERE origin = 'inbox';
    UPDATE tasks SET id = (SELECT new FROM numbers WHERE old = -tasks.id) WHERE id < 0;
    DROP TABLE numbers;";

/// The rows of an import: what was added, updated, there as it is, and left out.
fn counts(said: &Said) -> anyhow::Result<Vec<[u64; 4]>> {
    check(said, 0, &[]);
    let answer: Value = serde_json::from_str(&said.out)?;
    let rows = answer["items"].as_array().or(answer.as_array()).context("a list")?;
    let keys = ["added", "updated", "unchanged", "left_out"];
    Ok(rows.iter().map(|row| keys.map(|key| row[key].as_u64().unwrap_or(99))).collect())
}

/// The same for all rows together.
fn totals(said: &Said) -> anyhow::Result<[u64; 4]> {
    let rows = counts(said)?;
    Ok([0, 1, 2, 3].map(|column| rows.iter().map(|row| row[column]).sum()))
}

fn import_into(harness: &Harness, project: &str, path: &Path, more: &[&str]) -> anyhow::Result<Said> {
    let path = path.to_str().context("a UTF-8 path")?;
    harness.zyflow(&[&["-o", "json", "--timeout", "2m", "import", path, "--project", project], more].concat())
}

/// A database of the old ZyFlow, which is still running.
fn database(harness: &Harness, rows: &str) -> anyhow::Result<(PathBuf, Connection)> {
    let path = harness.folder().join("tasks.db");
    let database = Connection::open(&path)?;
    database.execute_batch(include_str!("import/schema.sql"))?;
    database.execute_batch(rows)?;
    Ok((path, database))
}

/// Runs `zyflow change create` or `zyflow change write` with a text.
fn change(harness: &Harness, verb: &str, project: &str, path: &str, text: &str) -> anyhow::Result<()> {
    let file = harness.folder().join("text.md");
    std::fs::write(&file, text)?;
    let file = file.to_str().context("a UTF-8 path")?;
    check(&harness.zyflow(&["change", verb, path, "--project", project, "--from", file])?, 0, &[]);
    Ok(())
}

/// The title and the assignee of each task of a change.
fn assigned(harness: &Harness, change: &str) -> anyhow::Result<Vec<String>> {
    let shown = |task: &Value| ["title", "assignee"].map(|key| task[key].as_str().unwrap_or("nobody")).join(": ");
    Ok(tasks(harness, &["--change", change])?.iter().map(shown).collect())
}

fn tasks(harness: &Harness, args: &[&str]) -> anyhow::Result<Vec<Value>> {
    let said = harness.zyflow(&[&["-o", "jsonl", "task", "list"], args].concat())?;
    check(&said, 0, &[]);
    Ok(said.out.lines().map(serde_json::from_str).collect::<Result<_, _>>()?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn issues_come_over_once_and_go_out_as_they_came() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let path = harness.folder().join("issues.jsonl");
    let import = |more: &[&str]| import_into(&harness, "demo", &path, more);
    std::fs::write(&path, &ISSUES[..ISSUES.len() - 9])?;
    check(&import(&[])?, 1, &["line 3: it ends early; nothing was imported"]);
    std::fs::write(&path, ISSUES)?;
    let before = tasks(&harness, &[])?.len();
    assert_eq!(counts(&import(&["--dry-run"])?)?, [[3, 0, 0, 0]]);
    assert_eq!(tasks(&harness, &[])?.len(), before, "a dry run changes nothing");
    assert_eq!(counts(&import(&[])?)?, [[3, 0, 0, 0]]);

    let found = tasks(&harness, &["--change", "imported-beads"])?;
    let of = |key: &str| found.iter().map(|task| task[key].clone()).collect::<Vec<_>>();
    assert_eq!(of("title"), ["Write the index", "Rank what is found", "Begin"]);
    assert_eq!(of("status"), ["in-progress", "todo", "done"]);
    assert_eq!(of("assignee")[0], "ann");
    assert_eq!(found[1]["blocked_by"], Value::from(vec![found[0]["id"].clone()]));

    // What is done here since stays, and a new issue comes alone.
    let id = found[0]["id"].as_str().context("an id")?;
    check(&harness.zyflow(&["task", "set", id, "--status", "review", "--assignee", ""])?, 0, &[]);
    assert_eq!(counts(&import(&[])?)?, [[0, 0, 3, 0]]);
    std::fs::write(&path, format!("{ISSUES}{}\n", r#"{"id":"bd-4","title":"Begin","status":"open","priority":0}"#))?;
    assert_eq!(counts(&import(&[])?)?, [[1, 0, 3, 0]]);
    let found = tasks(&harness, &["--change", "imported-beads"])?;
    assert_eq!((found.len(), found[0]["status"].as_str()), (4, Some("review")));
    assert_eq!(found[3]["priority"], "high");

    let exported = harness.zyflow(&["task", "export", "--project", "demo"])?;
    check(&exported, 0, &[]);
    let line =
        exported.out.lines().find(|line| line.contains("\"bd-2\"") && line.contains("Rank")).context("it is there")?;
    let issue: Value = serde_json::from_str(line)?;
    assert_eq!((&issue["priority"], &issue["dependencies"][0]["depends_on_id"]), (&3.into(), &"bd-1".into()));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dependency_comes_later_too_and_a_circle_is_left_out() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let path = harness.folder().join("issues.jsonl");
    let import = |waits: [&str; 2]| {
        let issue = |id: &str, on: &str| {
            let dependencies = if on.is_empty() { vec![] } else { vec![serde_json::json!({ "depends_on_id": on })] };
            serde_json::json!({ "id": id, "title": format!("Task {id}"), "dependencies": dependencies })
        };
        std::fs::write(&path, format!("{}\n{}\n", issue("a", waits[0]), issue("b", waits[1])))?;
        import_into(&harness, "demo", &path, &[])
    };
    assert_eq!(counts(&import(["", ""])?)?, [[2, 0, 0, 0]]);
    assert_eq!(counts(&import(["", "a"])?)?, [[0, 1, 1, 0]]);
    let found = tasks(&harness, &["--change", "imported-beads"])?;
    assert_eq!(found[1]["blocked_by"], Value::from(vec![found[0]["id"].clone()]));
    let circle = import(["b", "a"])?;
    check(&circle, 0, &["a (Task a): the dependency on b was left out, because the task would wait for itself"]);
    assert_eq!(counts(&circle)?, [[0, 0, 2, 0]]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_the_cluster_would_reject_is_refused_before_anything_is_written() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let files = ["--files", "backlog/tasks/*.md", "--files", "openspec/changes/*/tasks.md"];
    check(&harness.zyflow(&[&["project", "create", "shop"], &files[..]].concat())?, 0, &[]);
    check(&harness.zyflow(&["project", "policy", "shop", "--allow", "todo=done"])?, 0, &[]);
    let listed = |what: &str| anyhow::Ok(harness.json(&[what, "list"])?["items"].as_array().context("a list")?.len());
    let written = || anyhow::Ok([listed("point")?, listed("change")?]);
    let before = written()?;
    let refused = |path: &Path, code: i32, told: &str| {
        for more in [&["--dry-run"][..], &[]] {
            check(&import_into(&harness, "shop", path, more)?, code, &[told, "othing was imported"]);
        }
        assert_eq!(written()?, before);
        anyhow::Ok(())
    };

    let issues = harness.folder().join("issues.jsonl");
    for (field, told) in
        [(r#""due_at":"next tuesday""#, "line 4: the due date"), (r#""labels":["a\u0007"]"#, "has a control character")]
    {
        std::fs::write(&issues, format!("{ISSUES}{{\"id\":\"bd-4\",\"title\":\"Sort\",{field}}}\n"))?;
        refused(&issues, 1, told)?;
    }

    let folder = harness.folder().join("backlog");
    std::fs::create_dir_all(folder.join("tasks"))?;
    let task = |status: &str| format!("---\nid: task-1\ntitle: Rake\nstatus: {status}\n---\n");
    std::fs::write(folder.join("tasks/task-1 - Rake.md"), task("To Do"))?;
    std::fs::write(folder.join("tasks/task-2 - Mow.md"), task("In Progress"))?;
    refused(&folder, 2, "task-2 - Mow.md")?;
    std::fs::write(folder.join("tasks/task-2 - Mow.md"), task("To Do"))?;
    if !folder.join("tasks/task-2 - mow.md").exists() {
        std::fs::write(folder.join("tasks/task-2 - mow.md"), task("To Do"))?;
        refused(&folder, 4, "would be one file on some machines")?;
    }

    // A status that is set apart from the text can wait until the project allows it.
    std::fs::write(&issues, ISSUES)?;
    let said = import_into(&harness, "shop", &issues, &[])?;
    check(&said, 0, &["tasks that stay todo, because project shop forbids the transition to in-progress: 1"]);
    assert_eq!(assigned(&harness, "imported-beads")?[0], "Write the index: ann");
    assert_eq!(counts(&import_into(&harness, "shop", &issues, &[])?)?, [[0, 0, 3, 0]]);
    check(&harness.zyflow(&["project", "policy", "shop", "--allow", "todo=done,in-progress"])?, 0, &[]);
    assert_eq!(counts(&import_into(&harness, "shop", &issues, &[])?)?, [[0, 1, 2, 0]]);
    Ok(())
}

const THREE_TASKS: &str = "INSERT INTO tasks (id, title, created_at, updated_at)
    VALUES (1, 'Ask', 1767312001, 0), (2, 'Buy', 1767312002, 0), (3, 'Cook', 1767312003, 0)";

/// After this and a restart, each task has the number that the one before it had.
const ONE_LESS_ONE_MORE: &str = "DELETE FROM tasks WHERE id = 1;
    UPDATE tasks SET assignee = 'bob' WHERE id = 2;
    INSERT INTO tasks (id, title, assignee, created_at, updated_at) VALUES (4, 'Dust', 'dan', 1767312004, 0)";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_of_a_database_are_known_again_under_other_numbers_and_titles() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let (path, database) = database(&harness, THREE_TASKS)?;
    let import = || import_into(&harness, "demo", &path, &[]);
    check(&import()?, 0, &[]);
    database.execute_batch(ONE_LESS_ONE_MORE)?;
    database.execute_batch(RESTART)?;
    let second = import()?;
    assert_eq!(assigned(&harness, "imported-zyflow")?, ["Ask: nobody", "Buy: bob", "Cook: nobody", "Dust: dan"]);
    assert_eq!(counts(&second)?, [[1, 1, 1, 0]]);
    database.execute_batch("UPDATE tasks SET title = 'Bake', assignee = 'cat' WHERE title = 'Cook'")?;
    assert_eq!(counts(&import()?)?, [[0, 1, 2, 0]]);
    assert_eq!(assigned(&harness, "imported-zyflow")?, ["Ask: nobody", "Buy: bob", "Cook: cat", "Dust: dan"]);
    assert_eq!(counts(&import()?)?, [[0, 0, 3, 0]]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_that_are_labelled_with_their_old_numbers_do_not_come_twice() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let file = "openspec/changes/imported-zyflow/tasks.md";
    change(&harness, "create", "demo", file, "- [ ] Ask\n- [ ] Buy the blue paint\n- [ ] Cook\n")?;
    for (task, number) in tasks(&harness, &["--change", "imported-zyflow"])?.iter().zip(1..) {
        let (id, label) = (task["id"].as_str().context("an id")?, format!("id:zyflow-{number}"));
        check(&harness.zyflow(&["task", "set", id, "--label", &label, "--label", "mine"])?, 0, &[]);
    }
    change(&harness, "write", "demo", file, "- [ ] Ask\n- [ ] Buy the blue paint today\n- [ ] Cook\n")?;
    let (path, database) = database(&harness, &THREE_TASKS.replace("Buy", "Buy the blue paint"))?;
    database.execute_batch(ONE_LESS_ONE_MORE)?;
    database.execute_batch(RESTART)?;
    let first = import_into(&harness, "demo", &path, &[])?;
    let wanted = ["Ask: nobody", "Buy the blue paint today: bob", "Cook: nobody", "Dust: dan"];
    assert_eq!(assigned(&harness, "imported-zyflow")?, wanted);
    assert_eq!(counts(&first)?, [[1, 2, 0, 0]]);
    let labels = tasks(&harness, &["--change", "imported-zyflow"])?[2]["labels"].to_string();
    assert!(labels.starts_with("[\"id:zyflow-1767312003-") && labels.ends_with("\",\"mine\"]"), "{labels}");
    assert_eq!(counts(&import_into(&harness, "demo", &path, &[])?)?, [[0, 0, 3, 0]]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_of_a_moai_spec_stay_in_its_folder() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let (path, _writer) = database(
        &harness,
        "INSERT INTO changes (id, project_id, title, spec_path, created_at, updated_at)
           VALUES ('SPEC-1', 'web', 'Login', '.moai/specs/SPEC-1/spec.md', 0, 0);
         INSERT INTO tasks (id, project_id, change_id, origin, title, assignee, created_at, updated_at)
           VALUES (1, 'web', 'SPEC-1', 'moai', 'Write the form', 'ann', 0, 0), (2, 'web', 'SPEC-1', 'moai', 'It locks', 'bob', 0, 0)",
    )?;
    check(&harness.zyflow(&["project", "create", "web", "--files", ".moai/specs/*/*.md"])?, 0, &[]);
    change(&harness, "create", "web", ".moai/specs/SPEC-1/acceptance.md", "- [ ] It locks\n")?;
    assert_eq!(totals(&import_into(&harness, "web", &path, &[])?)?, [1, 1, 0, 0]);
    assert_eq!(assigned(&harness, ".moai/specs/SPEC-1/tasks.md")?, ["Write the form: ann"]);
    assert_eq!(assigned(&harness, ".moai/specs/SPEC-1/acceptance.md")?, ["It locks: bob"]);
    assert_eq!(totals(&import_into(&harness, "web", &path, &[])?)?, [0, 0, 2, 0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_of_ten_thousand_tasks_comes_over_once() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let (path, database) = database(&harness, include_str!("import/ten_thousand.sql"))?;
    // An active and an archived change are there, with two tasks less than the database has, and one that it hasn't.
    let lines = (0..48).map(|number| format!("- [ ] Count shelf {number} in the cellar\n"));
    let plan = format!("# Cellar\n\n{}- [ ] Lock the door\n", lines.collect::<Vec<_>>().concat());
    let files = ["openspec/changes/plan-0/tasks.md", "openspec/changes/archive/2026-01-02-plan-80/tasks.md"];
    for file in files {
        change(&harness, "create", "demo", file, &plan)?;
    }

    let import = || import_into(&harness, "demo", &path, &["--only", "web"]);
    let since = std::time::Instant::now();
    let first = import()?;
    println!("imported in {:.1} s", since.elapsed().as_secs_f64());
    let changes = harness.zyflow(&["change", "list"])?.out;
    for gone in ["/plan-80/", "/plan-81/", "/plan-100/", "SPEC-"] {
        assert!(!changes.contains(gone), "{gone} isn't made: {changes}");
    }
    let told = [
        "because their change was archived or deleted: 1250",
        "because the project doesn't sync the file of their change: 500",
        "because the file of their change has no line with their title: 4",
    ];
    check(&first, 0, &told);
    assert_eq!(totals(&first)?, [79 * 50 + 4_200, 2 * 48, 0, 1_754]);
    assert_eq!(totals(&import()?)?, [0, 0, 8_246, 1_754]);
    for file in files {
        let found = tasks(&harness, &["--change", file, "--text", "Count shelf 45 in"])?;
        assert_eq!((found[0]["status"].as_str(), found[0]["assignee"].as_str()), (Some("in-progress"), Some("ann")));
    }

    // Ten tasks go and one comes, so all others get another number, and some would belong into another file.
    database.execute_batch(
        "DELETE FROM tasks WHERE id <= 10;
         INSERT INTO tasks (id, project_id, title, assignee, \"order\", created_at, updated_at)
           VALUES (4201, 'web', 'Water the palm', 'dan', 4201, 1767312000, 1767312000)",
    )?;
    database.execute_batch(RESTART)?;
    assert_eq!(totals(&import()?)?, [1, 0, 8_236, 1_754]);
    assert_eq!(tasks(&harness, &["--text", "Water the palm"])?.len(), 1);
    let found = tasks(&harness, &["--text", "Answer letter 4006 today"])?;
    let [task] = &found[..] else { panic!("it is there once: {found:?}") };
    assert_eq!((task["status"].as_str(), task["due"].as_str()), (Some("in-progress"), Some("2026-01-02")));
    assert_eq!(task["change"], "openspec/changes/imported-zyflow-2/tasks.md");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_folder_of_backlog_md_comes_over_as_it_stands() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let folder = harness.folder().join("shop");
    std::fs::create_dir_all(folder.join("backlog/tasks"))?;
    let text = "---\nid: task-1\ntitle: Rake the leaves\nstatus: In Progress\nassignee:\n  - '@ann'\nlabels: []\n---\n\n## Description\n\nAll of them.\n";
    std::fs::write(folder.join("backlog/tasks/task-1 - Rake the leaves.md"), text)?;
    let folder = folder.to_str().context("a UTF-8 path")?;
    check(
        &harness.zyflow(&["import", folder, "--project", "demo"])?,
        2,
        &["zyflow project create NAME --files 'backlog/tasks/*.md'"],
    );
    check(&harness.zyflow(&["project", "create", "shop", "--files", "backlog/tasks/*.md"])?, 0, &[]);
    let import = || harness.zyflow(&["-o", "json", "import", folder, "--project", "shop"]);
    assert_eq!(counts(&import()?)?, [[1, 0, 0, 0]]);
    assert_eq!(counts(&import()?)?, [[0, 0, 1, 0]]);
    let backlog = Path::new(folder).join("backlog");
    std::fs::create_dir(backlog.join("completed"))?;
    std::fs::rename(backlog.join("tasks/task-1 - Rake the leaves.md"), backlog.join("completed/task-1 - Rake.md"))?;
    assert_eq!(counts(&import()?)?, [[0, 0, 1, 0]], "a file that has moved is the same task");
    let found = tasks(&harness, &["--project", "shop"])?;
    assert_eq!((found.len(), found[0]["status"].as_str()), (1, Some("in-progress")));
    Ok(())
}

/// Look, then one way, then both; and back after each step.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_folder_joins_step_by_step() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let folder = harness.folder().join("mine");
    let file = folder.join("openspec/changes/move-house/tasks.md");
    std::fs::create_dir_all(file.parent().context("it has one")?)?;
    std::fs::write(&file, "- [ ] 1.1 Pack the books\n")?;
    let folder = folder.to_str().context("a UTF-8 path")?;
    let add = |more: &[&str]| harness.zyflow(&[&["checkout", "add", folder, "--project", "demo"], more].concat());
    let changes = || harness.zyflow(&["change", "list"]).map(|said| said.out).unwrap_or_default();
    check(&add(&["--dry-run"])?, 0, &["sent to the cluster", "made here", "replaces no text"]);
    assert!(!changes().contains("move-house"), "looking changes nothing");

    check(&add(&["--write", "off"])?, 0, &[]);
    until("the plan is in the cluster", || changes().contains("move-house")).await?;
    check(&harness.zyflow(&["task", "set", "move-house#1.1", "--status", "done"])?, 0, &[]);
    check(&harness.zyflow(&["checkout", "rescan", folder])?, 0, &[]);
    assert_eq!(text(&file), "- [ ] 1.1 Pack the books\n", "one way");

    check(&harness.zyflow(&["--yes", "checkout", "remove", folder])?, 0, &[]);
    check(&add(&["--dry-run"])?, 0, &["waits: another text in the cluster", "need a decision: 1"]);
    check(&add(&["--dry-run", "--take", "cluster"])?, 0, &["written over", "would be overwritten: 1"]);
    check(&add(&["--take", "cluster"])?, 0, &[]);
    until("both ways", || text(&file) == "- [x] 1.1 Pack the books\n").await?;
    Ok(())
}
