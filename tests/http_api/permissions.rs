//! Calls every route with every kind of token, and compares the results with the table in docs/http.md.

use std::collections::BTreeSet;

use anyhow::Context;
use serde_json::{Value, json};

use super::{Api, World};
use crate::atomicity::record_conflicts;
use crate::tidy::read;

#[tokio::test]
async fn every_route_needs_the_role_that_the_table_lists() -> anyhow::Result<()> {
    let World { harness, api, file, tasks } = World::start(1).await?;
    let conflict = record_conflicts(&harness, &tasks[0], &["- [ ] 1.1 Uno\n"]).await?.remove(0);
    harness.json(&["project", "create", "other"])?;
    let reader = Api::new(&harness, &["--role", "reader", "--project", "demo"])?;
    let member = Api::new(&harness, &["--role", "member", "--project", "demo"])?;
    let outsider = Api::new(&harness, &["--role", "member", "--project", "other"])?;
    let removed = Api::new(&harness, &["--role", "member", "--of", "gone"])?;
    harness.json(&["auth", "remove", "gone"])?;
    let anonymous = Api { token: String::new(), ..api.clone() };
    let by_role = [("reader", &reader), ("member", &member), ("member everywhere", &api)];

    let page = read("docs/http.md");
    let mut tried = BTreeSet::new();
    for row in
        page.lines().skip_while(|line| !line.starts_with("| route |")).skip(2).take_while(|line| !line.is_empty())
    {
        let cells: Vec<_> = row.split('|').map(str::trim).collect();
        let lowest = by_role.iter().position(|(role, _)| *role == cells[2]).context("a role")?;
        for pattern in cells[1].split('`').skip(1).step_by(2) {
            let id = match pattern.split('/').nth(1) {
                Some("files") => &file,
                Some("conflicts") => &conflict,
                _ => &tasks[0],
            };
            let route = pattern.replace("{id}", id).replace("{name}", "demo");
            for client in [&anonymous, &removed] {
                client.fails(&route, body(pattern), "401 E-DENIED").await?;
            }
            match pattern {
                "POST /projects" => outsider.fails(&route, body(pattern), "403 E-DENIED").await?,
                list if list == route && lowest == 0 => {
                    assert!(!outsider.ok(list, Value::Null).await?.to_string().contains("demo"), "{list}");
                }
                _ => outsider.fails(&route, body(pattern), "404 E-NOT-FOUND").await?,
            }
            for (_, client) in &by_role[..lowest] {
                client.fails(&route, body(pattern), "403 E-DENIED").await?;
                client.with("idempotency-key", "key").fails(&route, body(pattern), "403 E-DENIED").await?;
            }
            by_role[lowest].1.ok(&route, body(pattern)).await?;
            tried.insert(pattern.to_owned());
        }
    }

    let mut described = BTreeSet::new();
    for (path, item) in anonymous.get("/openapi.json").await?["paths"].as_object().context("paths")? {
        let methods = item.as_object().context("methods")?.keys();
        described.extend(methods.map(|method| format!("{} {}", method.to_uppercase(), path.replace("/api/v1", ""))));
    }
    assert_eq!(tried, described);
    Ok(())
}

fn body(route: &str) -> Value {
    match route {
        "POST /projects" => json!({ "name": "new" }),
        "POST /files" => json!({ "project": "demo", "path": "specs/new/tasks.md" }),
        "PATCH /files/{id}" => json!({ "path": "specs/moved/tasks.md" }),
        "PUT /files/{id}" | "POST /tasks/{id}/comments" => json!({ "text": "Text\n" }),
        "POST /tasks" => json!({ "change": "api", "title": "New" }),
        "POST /claims" => json!({ "change": "api" }),
        "POST /conflicts/{id}/resolution" => json!({ "take": "other" }),
        _ => Value::Null,
    }
}
