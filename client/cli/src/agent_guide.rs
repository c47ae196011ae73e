//! `zyflow agent-guide`: what a team puts into its AGENTS.md.

use serde_json::json;

use super::report::{Output, Report};

const GUIDE: &str = include_str!("agent_guide.md");

pub(super) fn guide() -> Report {
    Output::Text { text: GUIDE.as_bytes().to_vec(), value: json!({ "guide": GUIDE }) }.into()
}
