//! Edits that commands make: a task more, a task less, a task elsewhere, other words. Each is written as the tasks around it are.
//!
//! ```text
//!   - ✅ Oil the gate                     | 1 | Oil the gate | Done |
//!     with the green can                  | 2 | Paint it     |      |      <- a row for "Paint it"
//!   - ⬜ Paint it   <- what is added
//! ```
//! A task is a line with its details: what is indented below it, and the lines that go on with it. Details go where their task goes. It gives
//! operations and changes nothing itself. Every result is tried before it is given: the text is parsed again, and has to have one task more, one less, or
//! as many as before; else the reason is told.

#[cfg(test)]
mod tests;

use std::fmt::Debug;

use crate::align::Known;
use crate::block::{Block, BlockKind, Content, MarkPlace};
use crate::convention::Convention;
use crate::dialect::rules::{Place, rules_of};
use crate::express::plain_mark;
use crate::facts::column_state;
use crate::line::{Shape, number_before_box, opens_comment, prefix_bytes, shape, without_close_bracket};
use crate::ops::{Anchor, Op, apply, print};
use crate::parse::parse;
use crate::remembered::parse_known;
use crate::state::State;
use crate::{front, naming, status, table};

/// Where a task is put.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target<I> {
    /// Before the first task.
    First,
    /// Behind this task and all that belongs to it.
    After(I),
    /// Right behind this block, whatever it is; without one, at the very start. The task stays as deep as it is.
    Behind(Option<I>),
    /// At the end of the column with this heading.
    Under(I),
    /// Behind the last task that isn't below another, or the last one that is numbered alike; in a board, in the column of what is to be done.
    Last,
}

/// Why an edit can't be made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EditError {
    /// There is no such task.
    #[error("{id} is not a task of this file")]
    NoTask {
        /// The id asked for.
        id: String,
    },
    /// The task is the whole file.
    #[error("the task is the file itself: move or delete the change")]
    IsFile,
    /// A task was to go below itself.
    #[error("a task can't go below itself")]
    BelowItself,
    /// A row would leave its table, or something else come into one.
    #[error("a row of a table can only go beside another row of a table with the same columns")]
    OtherTable,
    /// The file would be read otherwise than meant.
    #[error(
        "the file would have {found} tasks and not {wanted}: the text hides or adds tasks, for example by opening a comment"
    )]
    Misread {
        /// How many there would be.
        found: usize,
        /// How many there have to be.
        wanted: usize,
    },
}

/// Adds a task with these words, which may begin with its number.
///
/// # Errors
/// [`EditError`]; there is nothing to do then.
pub fn add_task<I: Copy + Ord + Debug>(
    blocks: &[Known<I>],
    words: &str,
    to: Target<I>,
    convention: &Convention,
) -> Result<Vec<Op<I>>, EditError> {
    let sibling = || sibling_by_number(blocks, words).map(Target::After);
    let to = if to == Target::Last { sibling().unwrap_or(to) } else { to };
    let (like, end) = destination(blocks, to, convention)?;
    let block = match like {
        Some(at) => task_like(blocks, at, words, convention),
        None => parse(&format!("- [ ] {words}\n"))
            .blocks
            .into_iter()
            .next()
            .unwrap_or_else(|| Block::whole(BlockKind::Prose, words)),
    };
    let op = Op::Insert { after: before(blocks, end), block };
    tried(blocks, vec![op], 1)
}

/// A task and its details: what stands below it and is no task.
///
/// # Errors
/// It isn't there.
pub fn with_details<I: Copy + Ord + Debug>(blocks: &[Known<I>], task: I) -> Result<&[Known<I>], EditError> {
    let at = find(blocks, task)?;
    Ok(blocks.get(at..item_end(blocks, at, Below::Details)).unwrap_or_default())
}

/// Takes a task away, with its details. Tasks below it stay.
///
/// # Errors
/// [`EditError`]; there is nothing to do then.
pub fn remove_task<I: Copy + Ord + Debug>(blocks: &[Known<I>], task: I) -> Result<Vec<Op<I>>, EditError> {
    let at = find(blocks, task)?;
    if place_at(blocks, at) == Some(MarkPlace::Front) {
        return Err(EditError::IsFile);
    }
    let end = item_end(blocks, at, Below::Details);
    let gone = blocks.get(at..end).unwrap_or_default();
    tried(blocks, gone.iter().map(|known| Op::Delete { id: known.id }).collect(), -1)
}

/// Puts a task elsewhere, with its details and the tasks below it, as deep as the task that it comes beside.
///
/// # Errors
/// [`EditError`]; there is nothing to do then.
pub fn move_task<I: Copy + Ord + Debug>(
    blocks: &[Known<I>],
    task: I,
    to: Target<I>,
    convention: &Convention,
) -> Result<Vec<Op<I>>, EditError> {
    let at = find(blocks, task)?;
    if place_at(blocks, at) == Some(MarkPlace::Front) {
        return Err(EditError::IsFile);
    }
    let end = item_end(blocks, at, Below::All);
    let (beside, target) = destination(blocks, to, convention)?;
    if beside == Some(at) {
        return Ok(Vec::new());
    }
    if beside.is_some_and(|beside| (at..end).contains(&beside)) {
        return Err(EditError::BelowItself);
    }
    let is_beside = !matches!(to, Target::Behind(_));
    let row = |at: usize| (place_at(blocks, at) == Some(MarkPlace::Cell)).then(|| columns(blocks, at));
    if is_beside && row(at) != beside.and_then(row) {
        return Err(EditError::OtherTable);
    }
    let indent = |at: usize| blocks.get(at).map(|known| indent_of(&known.block)).unwrap_or_default();
    let old_indent = indent(at);
    let new_indent = if is_beside { beside.map(indent).unwrap_or_default() } else { old_indent };
    let mut ops = Vec::new();
    // Behind its own parent a task may stand already.
    let target = if (at + 1..=end).contains(&target) { at } else { target };
    let mut after = before(blocks, target);
    for known in blocks.get(at..end).unwrap_or_default() {
        if after != Anchor::After(known.id) {
            ops.push(Op::Move { id: known.id, after });
        }
        after = Anchor::After(known.id);
        let Block { kind, content } = indented(&known.block, old_indent, new_indent);
        if content != known.block.content {
            ops.push(Op::SetText { id: known.id, lead: content.lead, text: content.text, kind });
        }
    }
    tried(blocks, ops, 0)
}

/// What a text that somebody wrote in place of a block makes of it: the whole of it where it is written out, else its words, with marker, mark and the
/// other cells as they are. More than one block where the text has more. `None` where the block has no place for it.
#[must_use]
pub fn reworded(block: &Block, text: &str) -> Option<Vec<Block>> {
    let line = if text.ends_with('\n') { text.to_owned() } else { format!("{text}\n") };
    let written = parse(&line).blocks;
    let is_task = |block: &Block| block.kind == BlockKind::Task;
    match block.mark_place() {
        None => Some(written),
        Some(_) if written.iter().any(is_task) => Some(written),
        Some(MarkPlace::Cell) if table::cells(&line).count() > 1 && line.trim_start().starts_with('|') => {
            Some(vec![row_like(&line, table::column_at(&block.content.lead))?])
        }
        Some(_) if written.len() > 1 => None,
        Some(_) => Some(vec![with_words(block, text.trim())?]),
    }
}

/// A row of a table as the task that it is beside the others of a file, where one of its tables has such rows.
#[must_use]
pub fn row_of_table<'a>(blocks: impl IntoIterator<Item = &'a Block>, row: &str) -> Option<Block> {
    let width = table::cells(row).count();
    let is_like =
        |block: &&Block| block.mark_place() == Some(MarkPlace::Cell) && table::cells(&block.print()).count() == width;
    let like = blocks.into_iter().find(is_like)?;
    row_like(row, table::column_at(&like.content.lead))
}

fn row_like(row: &str, column: usize) -> Option<Block> {
    let (start, end) = table::status_in(row, column).or_else(|| table::other_status_in(row, column))?;
    let part = |start: usize, end: usize| row.get(start..end).map(str::to_owned);
    let content = Content { lead: part(0, start)?, mark: part(start, end)?, text: part(end, row.len())? };
    Some(Block { kind: BlockKind::Task, content })
}

/// Operations that were tried: the text that they make is read with as many tasks as are wanted.
fn tried<I: Copy + Ord + Debug>(blocks: &[Known<I>], ops: Vec<Op<I>>, change: isize) -> Result<Vec<Op<I>>, EditError> {
    // Also a task whose mark isn't understood is one.
    let count = |text: &str| {
        let document = parse_known(text, blocks);
        document.blocks.iter().filter(|block| block.kind == BlockKind::Task).count()
    };
    let applied = apply(blocks, &ops).expect("invariant: the operations name blocks of the file alone");
    let was = count(&print(blocks.iter().map(|known| &known.block)));
    let found = count(&print(applied.iter().map(|placed| &placed.block)));
    let wanted = was.saturating_add_signed(change);
    if found == wanted { Ok(ops) } else { Err(EditError::Misread { found, wanted }) }
}

fn find<I: Copy + Ord + Debug>(blocks: &[Known<I>], id: I) -> Result<usize, EditError> {
    let at = blocks.iter().position(|known| known.id == id && known.block.kind == BlockKind::Task);
    at.ok_or_else(|| EditError::NoTask { id: format!("{id:?}") })
}

fn place_at<I>(blocks: &[Known<I>], at: usize) -> Option<MarkPlace> {
    blocks.get(at).and_then(|known| known.block.mark_place())
}

/// The first task that isn't the file.
fn first_task<I>(blocks: &[Known<I>]) -> Option<usize> {
    blocks.iter().position(|known| !matches!(known.block.mark_place(), None | Some(MarkPlace::Front)))
}

/// What comes right before the block at this place.
fn before<I: Copy>(blocks: &[Known<I>], at: usize) -> Anchor<I> {
    at.checked_sub(1).and_then(|at| blocks.get(at)).map_or(Anchor::Start, |known| Anchor::After(known.id))
}

/// The task beside which another one is put, and the place of it.
fn destination<I: Copy + Ord + Debug>(
    blocks: &[Known<I>],
    to: Target<I>,
    convention: &Convention,
) -> Result<(Option<usize>, usize), EditError> {
    let behind = |at: usize| (Some(at), item_end(blocks, at, Below::All));
    let last = || {
        let last = blocks.iter().rposition(|known| known.block.kind == BlockKind::Task);
        let last = last.filter(|at| place_at(blocks, *at) != Some(MarkPlace::Front));
        last.map_or((None, blocks.len()), |last| behind(outermost(blocks, last)))
    };
    Ok(match to {
        Target::After(id) => match find(blocks, id)? {
            file if place_at(blocks, file) == Some(MarkPlace::Front) => last(),
            at => behind(at),
        },
        Target::First => {
            let first = first_task(blocks);
            (first, first.unwrap_or(blocks.len()))
        }
        Target::Behind(None) => (None, 0),
        Target::Behind(Some(id)) => {
            let block = blocks.iter().position(|known| known.id == id);
            (None, block.ok_or_else(|| EditError::NoTask { id: format!("{id:?}") })? + 1)
        }
        Target::Under(id) => {
            let heading = blocks.iter().position(|known| known.id == id && known.block.kind == BlockKind::Heading);
            end_of_column(blocks, heading.ok_or_else(|| EditError::NoTask { id: format!("{id:?}") })?)
        }
        Target::Last => {
            let is_board = rules_of(convention.dialect).place == Place::Column;
            let column = if is_board { open_column(blocks) } else { None };
            column.map_or_else(last, |heading| end_of_column(blocks, heading))
        }
    })
}

/// The task at this place, or the one that it is below in the end.
fn outermost<I>(blocks: &[Known<I>], task: usize) -> usize {
    let before = blocks.get(..task).unwrap_or_default();
    let column =
        before.iter().rposition(|known| known.block.kind == BlockKind::Heading).map_or(0, |heading| heading + 1);
    let mut outermost = task;
    for (at, known) in before.iter().enumerate().skip(column).rev() {
        let is_above = blocks.get(outermost).is_some_and(|task| known.block.indent() < task.block.indent());
        if known.block.kind == BlockKind::Task && is_above {
            outermost = at;
        }
    }
    outermost
}

/// The last task that is numbered below the same one as these words: behind 1.2 for 1.3, and behind 2 for 3.
fn sibling_by_number<I: Copy>(blocks: &[Known<I>], words: &str) -> Option<I> {
    let above = |number: &str| {
        let is_number = number.starts_with(|first: char| first.is_ascii_digit());
        is_number.then(|| number.rsplit_once('.').map_or("", |(above, _)| above).to_owned())
    };
    let new = parse(&format!("- [ ] {words}\n"));
    let wanted = above(new.blocks.first()?.explicit_id()?)?;
    let is_sibling = |known: &&Known<I>| {
        let is_task = !matches!(known.block.mark_place(), None | Some(MarkPlace::Front));
        is_task && known.block.explicit_id().and_then(above).as_ref() == Some(&wanted)
    };
    blocks.iter().rev().find(is_sibling).map(|known| known.id)
}

/// The column of a board for what is to be done: the one that says so, else the first with tasks that isn't for finished ones.
fn open_column<I>(blocks: &[Known<I>]) -> Option<usize> {
    let headings = || blocks.iter().enumerate().filter(|(_, known)| known.block.kind == BlockKind::Heading);
    let todo = headings().find(|(_, known)| column_state(&known.block) == Some(State::Todo));
    let is_open = |(at, known): &(usize, &Known<I>)| {
        let is_closed = matches!(column_state(&known.block), Some(State::Done | State::Cancelled | State::Archived));
        !is_closed && end_of_column(blocks, *at).0.is_some()
    };
    todo.or_else(|| headings().find(is_open)).map(|(at, _)| at)
}

/// The last task below a heading, and the place behind it; without one, the place below the heading.
fn end_of_column<I>(blocks: &[Known<I>], heading: usize) -> (Option<usize>, usize) {
    let below = blocks.get(heading + 1..).unwrap_or_default();
    let length = below.iter().position(|known| known.block.kind == BlockKind::Heading).unwrap_or(below.len());
    let column = below.get(..length).unwrap_or_default();
    let is_task = |known: &&Known<I>| known.block.kind == BlockKind::Task;
    let indent = column.iter().filter(is_task).map(|known| known.block.indent()).min();
    match column.iter().rposition(|known| is_task(&known) && Some(known.block.indent()) == indent) {
        Some(last) => (Some(heading + 1 + last), item_end(blocks, heading + 1 + last, Below::All)),
        // Of a single blank line, which sets the next heading apart, it stands before.
        None => (None, heading + 1 + usize::from(column.iter().take_while(|known| known.block.is_blank()).count() > 1)),
    }
}

/// What belongs to a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Below {
    /// The lines that say more about it.
    Details,
    /// The tasks below it, too.
    All,
}

/// The place behind a task and what belongs to it.
fn item_end<I>(blocks: &[Known<I>], at: usize, below: Below) -> usize {
    let Some(task) = blocks.get(at).map(|known| &known.block) else { return at };
    match task.mark_place() {
        Some(MarkPlace::Cell) => return at + 1,
        Some(MarkPlace::Front) => return blocks.len(),
        Some(MarkPlace::Brackets | MarkPlace::Bare) | None => {}
    }
    let indent = task.indent();
    let mut end = at + 1;
    let mut last = task;
    for (next, known) in blocks.iter().enumerate().skip(at + 1) {
        let block = &known.block;
        let is_next = next == end;
        let is_deeper = block.indent() > indent;
        let belongs = match block.kind {
            // Only with what comes after it.
            BlockKind::Blank => continue,
            BlockKind::Heading | BlockKind::FrontMatter => false,
            BlockKind::Task => is_deeper && below == Below::All,
            BlockKind::Prose => is_deeper || (is_next && goes_on(&block.content.text)),
            BlockKind::Comment => is_deeper || (is_next && opens_comment(&last.print())),
            BlockKind::Fence | BlockKind::Table => is_deeper,
        };
        if !belongs {
            break;
        }
        end = next + 1;
        last = block;
    }
    end
}

/// Whether a paragraph goes on with the line above it.
fn goes_on(text: &str) -> bool {
    text.lines().next().is_some_and(|line| shape(line) == Shape::Text)
}

/// The names of the table that a row stands in.
fn columns<I>(blocks: &[Known<I>], row: usize) -> Vec<String> {
    let is_row =
        |known: &&Known<I>| known.block.kind == BlockKind::Table || known.block.mark_place() == Some(MarkPlace::Cell);
    let above = blocks.get(..=row).unwrap_or_default().iter().rev().take_while(is_row);
    above.last().map(|known| table::header_names(&known.block.print())).unwrap_or_default()
}

/// The blanks and quote signs that a block begins with.
fn indent_of(block: &Block) -> &str {
    let first = if block.content.lead.is_empty() { &block.content.text } else { &block.content.lead };
    first.get(..prefix_bytes(first)).unwrap_or_default()
}

/// A block with other blanks at the start of its lines.
fn indented(block: &Block, old: &str, new: &str) -> Block {
    let line = |line: &str| match line.strip_prefix(old) {
        Some(rest) if !line.trim().is_empty() => format!("{new}{rest}"),
        Some(_) | None => line.to_owned(),
    };
    let mut block = block.clone();
    if old == new {
        return block;
    }
    if block.content.lead.is_empty() {
        block.content.text = block.content.text.split_inclusive('\n').map(line).collect();
    } else {
        block.content.lead = line(&block.content.lead);
    }
    block
}

/// A task to be done with these words, written as the one at this place.
fn task_like<I>(blocks: &[Known<I>], at: usize, words: &str, convention: &Convention) -> Block {
    let plain = || parse(&format!("- [ ] {words}\n")).blocks.into_iter().next();
    let like = blocks.get(at).map(|known| &known.block);
    let written = like.and_then(|like| {
        let words = numbered(blocks, like, words);
        let is_row = like.mark_place() == Some(MarkPlace::Cell);
        let tasks = || blocks.iter().map(|known| &known.block).filter(|block| block.mark_place() == like.mark_place());
        let mut marks: Vec<String> = tasks().map(|block| block.content.mark.clone()).collect();
        // One whose mark says nothing is no model for others.
        let is_model = |mark: &&String| !mark.trim().is_empty() && convention.state_of(mark).is_some();
        let model =
            std::iter::once(&like.content.mark).chain(&marks).find(is_model).unwrap_or(&like.content.mark).clone();
        marks.extend(status::written_like(&model, State::Todo));
        marks.extend(convention.mark_of(State::Todo));
        marks.extend(status::signs(State::Todo).chain(status::bullet_words(State::Todo)).map(str::to_owned));
        marks.extend(plain_mark(State::Todo).map(str::to_owned));
        marks.retain(|mark| convention.state_of(mark) == Some(State::Todo));
        marks.sort_by_key(|mark| status::form(mark) != status::form(&model));
        let with_mark = |mark: String| {
            if is_row {
                return row_with_words(like, &mark, &words, OtherCells::Emptied);
            }
            let content = Content { lead: next_lead(&like.content.lead), mark, text: like.content.text.clone() };
            with_words(&Block { kind: BlockKind::Task, content }, &words).filter(is_one_task)
        };
        marks.into_iter().find_map(with_mark)
    });
    written.or_else(plain).unwrap_or_else(|| Block::whole(BlockKind::Prose, words))
}

fn is_one_task(block: &Block) -> bool {
    let blocks = parse(&block.print()).blocks;
    blocks.len() == 1 && blocks.iter().all(|block| block.kind == BlockKind::Task)
}

/// The lead of the next item: a numbered list counts on, and a number before the box is left out.
fn next_lead(lead: &str) -> String {
    let prefix = prefix_bytes(lead);
    let (indent, marker) = lead.split_at_checked(prefix).unwrap_or(("", lead));
    if let Some(number) = number_before_box(lead) {
        let bracket = lead.strip_suffix('\\').unwrap_or(lead).chars().next_back().unwrap_or('[');
        let Some(at) = marker.find(number) else { return lead.to_owned() };
        let start = marker.get(..at).unwrap_or_default().trim_end_matches(['*', '_', '`']);
        let start = if start.is_empty() { "- " } else { start };
        return format!("{indent}{start}{bracket}");
    }
    let digits = marker.bytes().take_while(u8::is_ascii_digit).count();
    let next =
        marker.get(..digits).and_then(|number| number.parse::<u32>().ok()).and_then(|number| number.checked_add(1));
    match next {
        Some(next) => format!("{indent}{next}{}", marker.get(digits..).unwrap_or_default()),
        None => lead.replace("\\[", "["),
    }
}

/// The words with the next number, where all tasks like this one have one of the form `#3` and the words bring none.
fn numbered<I>(blocks: &[Known<I>], like: &Block, words: &str) -> String {
    let number = |block: &Block| block.explicit_id()?.strip_prefix('#')?.parse::<u32>().ok();
    if number(like).is_none() || naming::has_id(words) {
        return words.to_owned();
    }
    let last = blocks.iter().filter_map(|known| number(&known.block)).max().unwrap_or_default();
    format!("#{} {words}", last.saturating_add(1))
}

/// A task with other words: marker and mark stay, and in a table all other cells.
fn with_words(task: &Block, words: &str) -> Option<Block> {
    let Content { lead, mark, text } = &task.content;
    let end = if text.ends_with('\n') { "\n" } else { "" };
    let text = match task.mark_place()? {
        MarkPlace::Brackets => {
            let rest = text.strip_prefix('\\').unwrap_or(text);
            let close = rest.get(..rest.len() - without_close_bracket(rest).len())?;
            // A number that stands before the box isn't written again.
            let number = number_before_box(lead).and_then(|number| words.strip_prefix(number));
            let words = number.map_or(words, |rest| rest.trim_start_matches(['.', ' ']));
            format!("{close} {words}{end}")
        }
        MarkPlace::Bare => {
            let closing = text.len() - text.trim_start_matches(['*', '_', '`', ':']).len();
            format!("{} {words}{end}", text.get(..closing)?)
        }
        MarkPlace::Cell => return row_with_words(task, mark, words, OtherCells::Kept),
        MarkPlace::Front => return front::with_title(&task.content, words),
    };
    let content = Content { lead: lead.clone(), mark: mark.clone(), text };
    Some(Block { kind: BlockKind::Task, content })
}

/// What becomes of the cells of a row that hold neither its title nor its status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OtherCells {
    Kept,
    Emptied,
}

/// A row with this status, other words in the cell that holds its title, and another number where the words begin with one.
fn row_with_words(row: &Block, mark: &str, words: &str, others: OtherCells) -> Option<Block> {
    let text = row.print();
    let status = table::column_at(&row.content.lead);
    let (mark_at, mark_end) = (row.content.lead.len(), row.content.lead.len() + row.content.mark.len());
    let cells: Vec<(usize, usize)> = table::cells(&text).collect();
    let cell = |at: usize| cells.get(at).and_then(|(start, end)| text.get(*start..*end)).unwrap_or_default();
    let mut open = (0..cells.len()).filter(|at| *at != status);
    let (first, second) = (open.next()?, open.next().filter(|second| !cell(*second).is_empty()));
    let number_cell =
        second.filter(|_| cell(first).is_empty() || naming::whole_id(cell(first)).is_some()).map(|_| first);
    let title_cell = if number_cell.is_some() { second? } else { first };
    let words = words.replace('|', "\\|");
    let number = number_cell.and_then(|_| naming::reference(&words)).unwrap_or(0);
    let (number, title) = words.split_at_checked(number)?;
    let title = if number.is_empty() { title } else { title.trim_start_matches(['.', ':', ')', ' ']) };
    let (mut out, mut from, mut new_mark_at) = (String::new(), 0, None);
    for (at, (start, end)) in cells.iter().copied().enumerate() {
        out.push_str(text.get(from..start)?);
        let new = match at {
            at if at == title_cell => title,
            at if Some(at) == number_cell && !number.is_empty() => number,
            at if at == status || others == OtherCells::Kept => cell(at),
            _ => "",
        };
        let is_filled = start == end && !new.is_empty();
        if is_filled && out.ends_with("  ") {
            out.pop();
        }
        if at == status {
            // Where the cell is empty, its mark stands before its last blank.
            let begin = text.get(start..mark_at.max(start))?;
            let rest = text.get(mark_end.max(start)..end.max(mark_end))?;
            let kept = rest.len() - rest.trim_start_matches([']', '*', '_', '`', '~']).len();
            if mark_at < start && out.ends_with(' ') {
                out.pop();
            }
            out.push_str(begin);
            new_mark_at = Some(out.len());
            out.push_str(mark);
            out.push_str(if others == OtherCells::Kept { rest } else { rest.get(..kept)? });
            if mark_at < start {
                out.push(' ');
            }
        } else {
            out.push_str(new);
        }
        if is_filled {
            out.push(' ');
        }
        from = end;
    }
    out.push_str(text.get(from..)?);
    let start = new_mark_at?;
    let part = |start: usize, end: usize| out.get(start..end).map(str::to_owned);
    let (lead, rest) = (part(0, start)?, part(start + mark.len(), out.len())?);
    Some(Block { kind: BlockKind::Task, content: Content { lead, mark: mark.to_owned(), text: rest } })
}
