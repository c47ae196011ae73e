//! Connectivity graphs of a cluster. Vertex 0 is the leader.

use std::collections::BTreeSet;

use rand::RngExt;
use rand::rngs::StdRng;

/// The directed links that work.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Graph {
    size: usize,
    links: BTreeSet<(usize, usize)>,
}

impl Graph {
    /// Every graph of two-way links, up to a renaming of the followers.
    pub fn all(size: usize) -> BTreeSet<Self> {
        let mut renamings = vec![vec![0]];
        for vertex in 1..size {
            let extend =
                |names: Vec<usize>| (1..=vertex).map(move |at| [&names[..at], &[vertex], &names[at..]].concat());
            renamings = renamings.into_iter().flat_map(extend).collect();
        }
        let canonical = |edges: Vec<(usize, usize)>| {
            let renamed = renamings.iter().map(|names| {
                let links = edges.iter().flat_map(|&(a, b)| [(names[a], names[b]), (names[b], names[a])]);
                Self { size, links: links.collect() }
            });
            renamed.min()
        };
        subsets(pairs(size).filter(|(from, to)| from < to).collect()).filter_map(canonical).collect()
    }

    /// A random graph with one-way links and a fully connected majority.
    pub fn random_with_majority(size: usize, rng: &mut StdRng) -> Self {
        loop {
            let graph = Self { size, links: pairs(size).filter(|_| rng.random_bool(0.5)).collect() };
            if graph.majority().is_some() {
                return graph;
            }
        }
    }

    /// A fully connected majority.
    pub fn majority(&self) -> Option<Vec<usize>> {
        subsets((0..self.size).collect()).find(|nodes| {
            nodes.len() > self.size / 2
                && !self.missing().any(|(from, to)| nodes.contains(&from) && nodes.contains(&to))
        })
    }

    /// The links that are cut.
    pub fn missing(&self) -> impl Iterator<Item = (usize, usize)> {
        pairs(self.size).filter(|link| !self.links.contains(link))
    }
}

fn pairs(size: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..size).flat_map(move |from| (0..size).map(move |to| (from, to))).filter(|(from, to)| from != to)
}

fn subsets<T: Copy>(items: Vec<T>) -> impl Iterator<Item = Vec<T>> {
    (0..1_u32 << items.len())
        .map(move |mask| (0..items.len()).filter(|at| mask >> at & 1 == 1).map(|at| items[at]).collect())
}
