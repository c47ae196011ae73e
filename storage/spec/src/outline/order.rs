//! The order that a plan implies without naming dependencies.
//!
//! Each task gets a step, and waits for up to two ranges of steps. That takes linear space, whereas an edge from every
//! task of a phase to every task of the one before would take quadratic space.

use std::collections::BTreeMap;

use super::Item;
use crate::{Block, BlockKind, Dialect, TaskFacts};

pub(super) fn imply(items: &mut [Item], blocks: &[Block], facts: &[TaskFacts], dialect: Dialect) {
    if facts.iter().any(|facts| facts.wave.is_some()) {
        waves(items, facts);
    } else if dialect == Dialect::SpecKit {
        phases(items, blocks, facts);
    }
}

/// Kiro: a wave waits for all earlier waves. A checkpoint is in no wave, and waits for the waves of the tasks above it.
fn waves(items: &mut [Item], facts: &[TaskFacts]) {
    let mut waves: Vec<_> = facts.iter().map(|facts| facts.wave).collect();
    let is_leaf: Vec<_> =
        items.iter().map(|item| item.children.iter().all(|child| items[*child].is_criterion)).collect();
    let mut order = Vec::new();
    for (at, item) in items.iter().enumerate() {
        waves[at] = waves[at].or_else(|| waves[item.parent?]);
        order.extend(waves[at].filter(|_| is_leaf[at]).map(|wave| (wave, at)));
    }
    order.sort_unstable();
    let mut starts = BTreeMap::new();
    for (step, (wave, at)) in order.into_iter().enumerate() {
        items[at].step = Some(step);
        items[at].after[0] = 0..*starts.entry(wave).or_insert(step);
    }
    let mut reached = 0;
    for (item, _) in items.iter_mut().zip(is_leaf).filter(|(_, is_leaf)| *is_leaf) {
        match item.step {
            Some(step) => reached = reached.max(step + 1),
            None => item.after[0] = 0..reached,
        }
    }
}

/// spec-kit: a phase waits for all earlier phases. Within a phase, tasks run in order, except that consecutive `[P]`
/// tasks under one heading run together. Consecutive user stories run together if the plan says so.
fn phases(items: &mut [Item], blocks: &[Block], facts: &[TaskFacts]) {
    let mut phases = blocks.iter().enumerate().filter(|(_, block)| is_phase(block)).peekable();
    let has_codes = || items.iter().any(|item| item.id.as_ref().is_some_and(|id| id.starts_with("T0")));
    let is_sequential = facts.iter().any(|facts| facts.is_parallel) || phases.peek().is_some() && has_codes();
    let has_parallel_stories = blocks.iter().any(allows_parallel_stories);
    let (mut group_start, mut phase_start, mut run_start) = (0, 0, 0);
    let (mut was_story, mut parallel_section) = (false, None);
    for (at, item) in items.iter_mut().enumerate().filter(|(_, item)| item.parent.is_none() && !item.is_criterion) {
        while let Some((_, heading)) = phases.next_if(|(position, _)| *position < item.block) {
            let is_story = heading.content.text.to_lowercase().contains("user story");
            if !(has_parallel_stories && is_story && was_story) {
                group_start = at;
            }
            (phase_start, run_start, was_story) = (at, at, is_story);
        }
        if is_sequential && !(facts[at].is_parallel && parallel_section == Some(item.section)) {
            run_start = at;
        }
        parallel_section = facts[at].is_parallel.then_some(item.section);
        (item.step, item.after) = (Some(at), [0..group_start, phase_start..run_start]);
    }
}

fn is_phase(block: &Block) -> bool {
    let words = block.content.text.split(|symbol: char| !symbol.is_alphabetic()).filter(|word| !word.is_empty());
    block.kind == BlockKind::Heading && words.take(2).any(|word| word.eq_ignore_ascii_case("phase"))
}

/// The template says "User stories can then proceed in parallel".
fn allows_parallel_stories(block: &Block) -> bool {
    let allows = |line: &str| {
        ["user stor", " can ", "in parallel"].iter().all(|words| line.contains(words))
            && !["[p]", " not "].iter().any(|words| line.contains(words))
    };
    block.kind == BlockKind::Prose && block.content.text.to_lowercase().lines().any(allows)
}
