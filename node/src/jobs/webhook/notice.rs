//! One notification, in the formats that programs and chats read. Pure.

use serde_json::{Value, json};
use zyflow_machine::id::{RecordId, Revision};

use crate::config::NotifyFormat;

/// Characters of a name or a path in a chat message; Discord takes 2,000 in all.
const SHOWN_CHARS_MAX: usize = 300;

pub(super) struct Notice {
    pub(super) revision: Revision,
    /// The conflict or the task.
    pub(super) id: RecordId,
    pub(super) project: String,
    pub(super) change: String,
    pub(super) what: What,
}

pub(super) enum What {
    Conflict { class: String, severity: String, field: String, author: String },
    Mention { author: String, names: Vec<String> },
    ClaimEnded { holder: String },
}

impl Notice {
    /// What is posted. `console` is the address of the console, where others can reach it.
    pub(super) fn body(&self, format: NotifyFormat, console: Option<&str>) -> Value {
        let link = console.and_then(|console| match self.what {
            What::Conflict { .. } => zyflow_web::link(console, &[("view", "conflicts"), ("project", &self.project)]),
            What::Mention { .. } | What::ClaimEnded { .. } => {
                zyflow_web::link(console, &[("project", &self.project), ("task", &self.id.to_string())])
            }
        });
        let with_link = |text: String| link.as_ref().map_or_else(|| text.clone(), |link| format!("{text} {link}"));
        match format {
            NotifyFormat::Json => self.for_programs(),
            NotifyFormat::Slack => {
                let text = self.sentence(code).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
                json!({ "text": with_link(text) })
            }
            NotifyFormat::Discord => {
                json!({ "content": with_link(self.sentence(code)), "allowed_mentions": { "parse": [] } })
            }
            NotifyFormat::Teams => {
                // Unlike a TextBlock, a TextRun reads no Markdown.
                let text = json!({ "type": "RichTextBlock", "inlines": [{ "type": "TextRun", "text": self.sentence(short) }] });
                let actions: Vec<_> =
                    link.iter().map(|link| json!({ "type": "Action.OpenUrl", "title": "Open", "url": link })).collect();
                let card = json!({ "type": "AdaptiveCard", "version": "1.2", "body": [text], "actions": actions });
                json!({ "type": "message", "attachments": [{ "contentType": "application/vnd.microsoft.card.adaptive", "content": card }] })
            }
        }
    }

    fn for_programs(&self) -> Value {
        let id = self.id.to_string();
        let mut body = match &self.what {
            What::Conflict { class, severity, field, author } => {
                json!({ "type": "conflict:opened", "conflict": id, "class": class, "severity": severity, "field": field, "author": author })
            }
            What::Mention { author, names } => {
                json!({ "type": "task:mentioned", "task": id, "author": author, "names": names })
            }
            What::ClaimEnded { holder } => json!({ "type": "claim:ended", "task": id, "holder": holder }),
        };
        body["revision"] = self.revision.0.into();
        body["project"] = self.project.as_str().into();
        body["change"] = self.change.as_str().into();
        body
    }

    /// For people; `quoted` keeps what users chose from being read as markup.
    fn sentence(&self, quoted: fn(&str) -> String) -> String {
        let (id, place) = (self.id, format!("{} of {}", quoted(&self.change), quoted(&self.project)));
        match &self.what {
            What::Conflict { author, .. } => {
                format!(
                    "An edit by {} in {place} contradicts another one. Conflict {id} waits for a decision.",
                    quoted(author)
                )
            }
            What::Mention { author, names } => {
                format!("{} mentioned {} on task {id} in {place}.", quoted(author), quoted(&names.join(", ")))
            }
            What::ClaimEnded { holder } => {
                format!(
                    "The claim of {} on task {id} in {place} has ended, and the task is still open.",
                    quoted(holder)
                )
            }
        }
    }
}

fn short(text: &str) -> String {
    text.chars().filter(|char| !char.is_control()).take(SHOWN_CHARS_MAX).collect()
}

fn code(text: &str) -> String {
    format!("`{}`", short(text).replace('`', "'"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_text_in_every_chat() {
        let what = What::ClaimEnded { holder: "`<!channel> @everyone".to_owned() };
        let (project, change) = ("a&b".to_owned(), "tasks.md".to_owned());
        let notice = Notice { revision: Revision(9), id: "7.1".parse().unwrap(), project, change, what };
        let body = |format| notice.body(format, Some("https://tasks.example.com"));
        let link = "https://tasks.example.com/?project=a%26b&task=7.1";
        let text = "The claim of `'&lt;!channel&gt; @everyone` on task 7.1 in `tasks.md` of `a&amp;b` has ended, and the task is still open.";
        assert_eq!(body(NotifyFormat::Slack), json!({ "text": format!("{text} {link}") }));
        assert_eq!(body(NotifyFormat::Discord)["allowed_mentions"], json!({ "parse": [] }));
        let card = &body(NotifyFormat::Teams)["attachments"][0]["content"];
        assert_eq!([&card["body"][0]["inlines"][0]["type"], &card["actions"][0]["url"]], ["TextRun", link]);
    }
}
