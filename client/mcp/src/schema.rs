//! The tools' descriptions and argument schemas. Agents pay for them in every conversation, so they are terse.

use rmcp::model::{JsonObject, Tool, ToolAnnotations};
use serde_json::{Value, json};

use crate::tools::LIMIT_DEFAULT;

pub(super) fn tools() -> Vec<Tool> {
    let task = json!({ "type": "string", "description": "id, or change#number as in add-login#1.2" });
    let one_of = |values: &[&str]| json!({ "type": "string", "enum": values });
    let status = one_of(&["todo", "in-progress", "review", "blocked", "done", "cancelled"]);
    let priority = one_of(&["low", "medium", "high"]);
    let change = json!({ "type": "string", "description": "its file, or a unique end of the path, as in add-login" });
    let blocked_by = json!({ "type": "array", "items": task, "description": "all dependencies" });
    let text = json!({ "type": "string" });
    let only = json!({ "type": "string", "description": "filter by this value" });
    let flag = |description: &str| json!({ "type": "boolean", "description": description });
    let reads = || ToolAnnotations::new().read_only(true);
    let writes = || ToolAnnotations::new().read_only(false).destructive(false);
    vec![
        tool(
            "task_next",
            "Claim the best ready task, and get its context and claim_id.",
            &json!({
                "project": only, "change": only, "claim": flag("false: preview without claiming"),
                "whole": { "type": "string", "enum": ["section", "file"], "description": "also reserve the rest of it for you" },
                "branch": { "type": "string", "description": "your git branch, if remote" },
                "request_id": { "type": "string", "description": "random; a retry with the same one gets the same task" },
            }),
            &[],
            writes(),
        ),
        tool("task_get", "Get a task with its details and comments.", &json!({ "task": task }), &["task"], reads()),
        tool(
            "task_find",
            "List tasks, one per line: id, status, change#number, title, (assignee).",
            &json!({
                "text": { "type": "string", "description": "in title, note, labels or comments" },
                "status": status, "assignee": text, "project": only, "change": only, "ready": flag("only ready tasks"),
                "limit": { "type": "integer", "description": format!("default {LIMIT_DEFAULT}") },
            }),
            &[],
            reads(),
        ),
        tool(
            "task_update",
            "Update a task, comment on it, or renew or release your claim. Empty arguments are ignored. Safe to repeat.",
            &json!({
                "task": task, "status": status, "comment": text, "title": text, "priority": priority, "blocked_by": blocked_by,
                "claim_id": { "type": "string", "description": "from your claim; refuses the call if you lost it" },
                "clear": { "type": "array", "items": one_of(&["note", "priority", "blocked_by", "assignee"]), "description": "fields to erase" },
                "note": { "type": "string", "description": "replaces the note" },
                "claim": flag("true: claim, renew or resume it; false: release it"),
            }),
            &["task"],
            writes().destructive(true).idempotent(true),
        ),
        tool(
            "task_add",
            "Add a task to a task file, unless an open task has this title.",
            &json!({
                "change": change, "project": only, "title": text, "after": task, "priority": priority, "blocked_by": blocked_by,
            }),
            &["change", "title"],
            writes(),
        ),
        tool(
            "plan_get",
            "Read the text of a plan.",
            &json!({ "change": change, "project": only, "from_line": { "type": "integer" } }),
            &["change"],
            reads(),
        ),
    ]
}

fn tool(name: &'static str, what: &'static str, properties: &Value, required: &[&str], is: ToolAnnotations) -> Tool {
    let mut schema = JsonObject::new();
    schema.insert("type".to_owned(), "object".into());
    schema.insert("properties".to_owned(), properties.clone());
    if !required.is_empty() {
        schema.insert("required".to_owned(), required.into());
    }
    schema.insert("additionalProperties".to_owned(), false.into());
    Tool::new(name, what, schema).with_annotations(is)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An agent pays for what it reads about tools in each conversation. About four characters are a token.
    #[test]
    fn the_tools_cost_few_tokens() {
        let text = serde_json::to_string(&tools()).unwrap();
        assert!(text.len() / 4 < 1_000, "{} characters", text.len());
    }
}
