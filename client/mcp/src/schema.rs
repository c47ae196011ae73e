//! The tools' descriptions and argument schemas. Agents pay for them in every conversation, so they are terse.

use rmcp::model::{JsonObject, Tool, ToolAnnotations};
use serde_json::{Value, json};

use crate::tools::LIMIT_DEFAULT;

pub(super) fn tools() -> Vec<Tool> {
    let task = json!({ "type": "string", "description": "id, or change#number as in add-login#1.2" });
    let status = json!({ "enum": ["todo", "in-progress", "review", "blocked", "done", "cancelled"] });
    let text = json!({ "type": "string" });
    let only = json!({ "type": "string", "description": "only of this one" });
    let flag = |description: &str| json!({ "type": "boolean", "description": description });
    let reads = || ToolAnnotations::new().read_only(true);
    let writes = || ToolAnnotations::new().read_only(false).destructive(false);
    vec![
        tool(
            "task_next",
            "Get the most urgent task that can be started, and claim it for an hour, so that nobody else works on it.",
            &json!({ "project": only, "change": only, "claim": flag("false: only look") }),
            &[],
            writes(),
        ),
        tool("task_get", "All about a task, with details and comments.", &json!({ "task": task }), &["task"], reads()),
        tool(
            "task_find",
            "List tasks, one a line: id, status, change#number, title, (assignee).",
            &json!({
                "text": { "type": "string", "description": "in title, note, labels or comments" },
                "status": status, "assignee": text, "project": only, "change": only,
                "limit": { "type": "integer", "description": format!("usually {LIMIT_DEFAULT}") },
            }),
            &[],
            reads(),
        ),
        tool(
            "task_update",
            "Set the status of a task, comment on it, or keep or release your claim. Repeating a call does no harm.",
            &json!({
                "task": task, "status": status, "comment": text,
                "note": { "type": "string", "description": "replaces the note" },
                "claim": flag("true: claim it, or for an hour more; false: release it"),
            }),
            &["task"],
            writes(),
        ),
        tool(
            "task_add",
            "Add a task to a change. If there is an open one with this title, nothing is added.",
            &json!({
                "change": { "type": "string", "description": "its file, or a unique end of the path, as in add-login" },
                "title": text, "after": task,
            }),
            &["change", "title"],
            writes(),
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
