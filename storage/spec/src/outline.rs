//! The structure of a plan: sections, subtasks, acceptance criteria, dependencies and implied order.
//!
//! An outline depends on the text of one file, but not on which boxes are ticked. References that the file can't
//! resolve are left to the caller.

mod order;

use std::ops::Range;

use crate::block::{Block, BlockKind, MarkPlace};
use crate::dialect::rules::rules_of;
use crate::facts::{id_key, visible};
use crate::{Convention, Dialect, Flaw, IdIndex, TaskFacts, facts, front, table};

/// Labels and headings above checkboxes that describe a task's result.
const CRITERIA_LABELS: &[&str] =
    &["acceptance criteria", "acceptance", "success criteria", "definition of done", "dod", "done when"];

/// Keys that name a task's parent.
const PARENT_KEYS: &[&str] = &["parent", "parent_task_id", "parent_id", "parent task"];

/// The structure of one file.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Outline {
    /// The tasks, in order. All positions of tasks refer to this list.
    pub items: Vec<Item>,
    /// The runs of tasks under one heading.
    pub sections: Vec<Section>,
    /// The positions of tasks by their ids.
    pub ids: IdIndex<usize>,
    /// The whole file is one task, as in Backlog.md.
    pub is_one_task: bool,
    /// Ids are meant to be unique in the project, and not only in the file.
    pub has_global_ids: bool,
}

/// The tasks under one heading.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Section {
    /// The heading and those above it, outermost first, without the document's title.
    pub title: String,
    /// The positions of its tasks.
    pub items: Range<usize>,
}

/// A task in its plan.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Item {
    /// The position of its block.
    pub block: usize,
    /// Its explicit id.
    pub id: Option<String>,
    /// The position of its section.
    pub section: usize,
    /// The task that it is a subtask or a criterion of.
    pub parent: Option<usize>,
    /// The id of a parent that is not in this file.
    pub external_parent: Option<String>,
    /// Its subtasks and criteria.
    pub children: Vec<usize>,
    /// It is an acceptance criterion, and not work of its own.
    pub is_criterion: bool,
    /// It or its parent may be left out.
    pub is_optional: bool,
    /// The date before which it should not be started.
    pub starts: Option<String>,
    /// The tasks of this file that its text depends on.
    pub depends: Vec<usize>,
    /// References that are flawed within this file. An unknown one may be in another file.
    pub flaws: Vec<(String, Flaw)>,
    /// Words that are references only if another file has such an id.
    pub possible_references: Vec<String>,
    /// Its position in the implied order, if later steps wait for it.
    pub step: Option<usize>,
    /// The steps that it waits for.
    pub after: [Range<usize>; 2],
}

/// Reads the structure of a file.
#[must_use]
pub fn outline(blocks: &[Block], convention: &Convention) -> Outline {
    let facts: Vec<TaskFacts> = facts(blocks, convention).into_iter().flatten().collect();
    let is_one_task = blocks.first().is_some_and(|block| block.mark_place() == Some(MarkPlace::Front));
    let has_global_ids = is_one_task || !rules_of(convention.dialect).is_closed;
    let mut reader =
        Reader { outline: Outline { is_one_task, has_global_ids, ..Outline::default() }, ..Reader::default() };
    for (at, block) in blocks.iter().enumerate() {
        if block.kind == BlockKind::Heading {
            reader.heading(block);
        } else if block.kind == BlockKind::Prose {
            block.content.text.lines().for_each(|line| reader.prose(line));
        } else if block.kind == BlockKind::Task {
            reader.task(at, block, &facts[reader.outline.items.len()]);
        }
    }
    let mut outline = reader.outline;
    outline.link(&facts);
    if convention.dialect == Dialect::Checklist {
        outline.read_obsidian_links(blocks);
    }
    order::imply(&mut outline.items, blocks, &facts, convention.dialect);
    outline
}

impl Outline {
    /// Resolves the parents and dependencies that are in this file.
    fn link(&mut self, facts: &[TaskFacts]) {
        for (at, facts) in facts.iter().enumerate() {
            let item = &mut self.items[at];
            if let Some(&parent) = item.external_parent.as_ref().and_then(|id| self.ids.get(id).first()) {
                (item.parent, item.external_parent) = (Some(parent), None);
            }
            for reference in &facts.blocked_by {
                let (mut tasks, flaw) = self.ids.resolve(reference);
                if tasks.len() > 1 {
                    // If the reference is unclear, the plan most likely means tasks above this one.
                    let looks_up = flaw.is_some() && tasks.iter().any(|task| *task < at);
                    tasks.retain(|task| if looks_up { *task < at } else { *task != at });
                }
                if item.depends.len() + tasks.len() > crate::REFERENCE_TASKS_MAX {
                    item.flaws.push((reference.clone(), Flaw::TooMany));
                    break;
                }
                item.depends.extend(tasks);
                item.flaws.extend(flaw.map(|flaw| (reference.clone(), flaw)));
            }
            if let Some(parent) = item.parent {
                self.items[parent].children.push(at);
                self.items[at].is_optional |= self.items[parent].is_optional;
            }
        }
    }

    /// A note that only refers to other notes has no sign of Obsidian, so it is detected as a plain checklist.
    fn read_obsidian_links(&mut self, blocks: &[Block]) {
        for item in &mut self.items {
            let block = &blocks[item.block];
            if ["⛔", "::"].iter().any(|sign| block.content.text.contains(sign))
                && let Some(Some(facts)) = facts([block], &Convention::of(Dialect::ObsidianTasks)).pop()
            {
                item.id = facts.id;
                item.possible_references.extend(facts.blocked_by);
            }
        }
    }
}

#[derive(Default)]
struct Reader<'b> {
    outline: Outline,
    /// The levels and texts of the headings above.
    headings: Vec<(usize, &'b str)>,
    is_section_started: bool,
    /// The indents and positions of the tasks that can still get children.
    open: Vec<(usize, usize)>,
    /// The least indent of a criterion, while a label such as `Acceptance criteria:` applies.
    criteria_indent: Option<usize>,
}

impl<'b> Reader<'b> {
    fn heading(&mut self, block: &'b Block) {
        let level = block.heading_level();
        self.headings.retain(|(above, _)| *above < level);
        self.headings.push((level, block.content.text.trim().trim_start_matches(['>', '#', ' '])));
        self.open.clear();
        self.criteria_indent = None;
        self.is_section_started &= self.outline.is_one_task;
    }

    fn prose(&mut self, line: &str) {
        let indent = crate::line::indent_columns(line);
        let text = line.trim_start();
        let unbulleted = ["- ", "* ", "+ "].iter().find_map(|bullet| text.strip_prefix(bullet));
        let text = unbulleted.unwrap_or(text);
        let (key, value) = text.split_once([':', '：']).unwrap_or((text, ""));
        let value = value.trim_matches(['*', '_', '`', ' ', '\r']);
        if value.is_empty() && is_one_of(key, CRITERIA_LABELS) {
            self.criteria_indent = Some(indent + usize::from(unbulleted.is_some()));
        } else if unbulleted.is_none() && self.criteria_indent == Some(indent) || self.criteria_indent > Some(indent) {
            self.criteria_indent = None;
        }
        if is_one_of(key, PARENT_KEYS)
            && let Some(&(_, task)) = self.open.iter().rfind(|(above, _)| *above < indent)
        {
            self.outline.items[task].external_parent = facts::first_reference(value);
        }
    }

    fn task(&mut self, position: usize, block: &Block, facts: &TaskFacts) {
        let (at, indent) = (self.outline.items.len(), block.indent());
        let section = self.enter_section(at);
        self.open.truncate(self.open.partition_point(|(above, _)| *above < indent));
        self.criteria_indent.take_if(|least| indent < *least);
        let mut item = Item { block: position, id: facts.id.clone(), section, ..Item::default() };
        if !self.outline.is_one_task {
            let by_indent = self.open.last().map(|(_, parent)| *parent);
            item.parent = by_indent.max(self.parent_by_number(&item));
            item.is_criterion = self.criteria_indent.is_some()
                || self.headings.iter().any(|(_, title)| is_one_of(title, CRITERIA_LABELS));
            let text = &block.content.text;
            item.is_optional = facts.is_optional || is_marked_optional(text);
            item.starts = ["🛫", "start::"].iter().find_map(|sign| facts::leading_date(text.split_once(sign)?.1));
        } else if at == 0 {
            item.external_parent = parent_of_file(block, item.id.as_deref());
        } else {
            (item.parent, item.is_criterion) = (Some(0), true);
        }
        if let Some(id) = item.id.as_ref().filter(|_| !item.is_criterion) {
            self.outline.ids.insert(id, at);
        }
        self.open.push((indent, at));
        self.outline.items.push(item);
    }

    /// Adds a task to the current section, and returns the section's position.
    fn enter_section(&mut self, task: usize) -> usize {
        let sections = &mut self.outline.sections;
        if !std::mem::replace(&mut self.is_section_started, true) {
            let shown = self.headings.iter().filter(|(level, _)| *level > 1 || self.headings.len() == 1);
            let titles = shown.map(|(_, title)| title.chars().take(crate::FACT_BYTES_MAX).collect::<String>());
            sections.push(Section { title: titles.collect::<Vec<_>>().join(" > "), items: task..task });
        }
        let last = sections.len() - 1;
        sections[last].items.end += 1;
        last
    }

    /// Task 2 is the parent of 2.1 if it is in the same section, or if only its own subtasks lie between them.
    fn parent_by_number(&self, item: &Item) -> Option<usize> {
        let Outline { items, ids, .. } = &self.outline;
        let (stem, _) = id_key(item.id.as_deref()?).rsplit_once('.')?;
        let parent = *ids.get(stem).last()?;
        let follows = parent + 1 == items.len() || items.last()?.parent >= Some(parent);
        (follows || items[parent].section == item.section).then_some(parent)
    }
}

/// The parent in the front matter, or else `TASK-2` for `TASK-2.1`.
fn parent_of_file(block: &Block, id: Option<&str>) -> Option<String> {
    let text = block.print();
    let entry = front::entries(&text).into_iter().find(|entry| PARENT_KEYS.contains(&entry.key));
    let named = entry.and_then(|entry| facts::first_reference(entry.value().items.first()?));
    named.or_else(|| Some(id?.rsplit_once('.')?.0.to_owned()))
}

fn is_marked_optional(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    ["]* ", "]\\* ", "] * "].iter().any(|star| text.starts_with(star))
        || ["(optional)", "[optional]"].iter().any(|word| text.contains(word))
}

fn is_one_of(label: &str, names: &[&str]) -> bool {
    let label = label.trim_matches(|symbol: char| !symbol.is_alphabetic());
    label.len() <= crate::FACT_BYTES_MAX && names.contains(&table::plain_name(&visible(label)).as_str())
}
