//! Subsumption: finds a stored box that has all the states and messages of another.
//!
//! The boxes are in a trie by the shared state, and then by the set of each process. A query follows
//! only the supersets of its own sets, and skips a subtree if a Bloom filter of the messages in it
//! lacks one of its own.

use pyo3::prelude::*;

use super::boxes::StateBox;
use super::interning::{Map, entry, grow, includes, out_of_memory, store};
use super::process::Process;

/// The messages of some inboxes, with each number taken modulo 256.
#[derive(Clone, Copy, Default)]
struct Filter([u64; 4]);

impl Filter {
    fn of(processes: &[Process], state_box: &StateBox) -> Self {
        let mut filter = Filter::default();
        for (slot, process) in processes.iter().enumerate() {
            for (at, word) in process.inboxes.get(state_box.inbox(slot)).iter().enumerate() {
                filter.0[at % 4] |= word;
            }
        }
        filter
    }

    #[inline]
    fn includes(&self, other: &Filter) -> bool {
        (0..4).fold(0, |missing, at| missing | other.0[at] & !self.0[at]) == 0
    }

    fn add(&mut self, other: &Filter) {
        (0..4).for_each(|at| self.0[at] |= other.0[at]);
    }
}

/// An edge of the trie, to the node `next`. Below the last process, `next` is the index of a box.
#[derive(Clone, Copy)]
struct Edge {
    rank: u32,
    next: u32,
    filter: Filter,
}

/// The stored sets that include one set. Each has its member `rarest`; `tested` of those are done.
struct Supersets {
    ranks: Vec<u32>,
    rarest: u32,
    tested: usize,
}

/// The sets of one process that are in stored boxes. A set's *rank* is its position among them.
#[derive(Default)]
struct StoredSets {
    sets: Vec<u32>,
    ranks: Vec<Option<u32>>,
    /// By member: the ranks of the sets that have it.
    with_member: Vec<Vec<u32>>,
    supersets: Vec<Option<Supersets>>,
}

impl StoredSets {
    fn rank(&mut self, process: &Process, set: u32) -> u32 {
        *entry(&mut self.ranks, set).get_or_insert_with(|| {
            let rank = self.sets.len() as u32;
            self.sets.push(set);
            for &(member, _) in process.sets.get(set) {
                entry(&mut self.with_member, member).push(rank);
            }
            rank
        })
    }

    /// Brings the supersets of `set` up to date.
    fn update(&mut self, process: &Process, set: u32) {
        let (members, with_member) = (process.sets.get(set), &self.with_member);
        let having = |member: u32| with_member.get(member as usize).map_or(&[][..], Vec::as_slice);
        let known = entry(&mut self.supersets, set).get_or_insert_with(|| {
            let rarest = members.iter().map(|each| each.0).min_by_key(|&each| having(each).len());
            Supersets { ranks: Vec::new(), rarest: rarest.unwrap_or(0), tested: 0 }
        });
        let candidates = having(known.rarest);
        for &rank in &candidates[known.tested..] {
            if is_superset(process.sets.get(self.sets[rank as usize]), members) {
                known.ranks.push(rank);
            }
        }
        known.tested = candidates.len();
    }

    fn above(&self, set: u32) -> &[u32] {
        self.supersets[set as usize].as_ref().map_or(&[], |known| &known.ranks)
    }
}

/// Returns whether `large` has each member of `small`, with at most its crashes.
fn is_superset(large: &[(u32, u32)], small: &[(u32, u32)]) -> bool {
    let mut rest = large.iter();
    large.len() >= small.len()
        && small.iter().all(|&(member, crashes)| {
            let found = rest.find(|each| each.0 >= member);
            found.is_some_and(|each| each.0 == member && each.1 <= crashes)
        })
}

pub struct Cover {
    width: usize,
    words: Vec<u32>,
    sets: Vec<StoredSets>,
    roots: Map<u32, u32>,
    /// The edges of each node, by ascending rank.
    nodes: Vec<Vec<Edge>>,
}

struct Query<'a> {
    processes: &'a [Process],
    state_box: &'a StateBox,
    filter: Filter,
    itself: Option<u32>,
}

impl Cover {
    pub fn new(processes: usize) -> Self {
        Cover {
            width: StateBox::width(processes),
            words: Vec::new(),
            sets: (0..processes).map(|_| StoredSets::default()).collect(),
            roots: Map::default(),
            nodes: Vec::new(),
        }
    }

    fn words_of(&self, index: usize) -> &[u32] {
        &self.words[index * self.width..][..self.width]
    }

    pub fn get(&self, index: usize) -> StateBox {
        StateBox(self.words_of(index).to_vec())
    }

    fn new_node(&mut self) -> PyResult<u32> {
        grow(&mut self.nodes, Vec::new())?;
        Ok(self.nodes.len() as u32 - 1)
    }

    /// Stores `new` under the next index.
    pub fn add(&mut self, processes: &[Process], new: &StateBox) -> PyResult<()> {
        let (index, filter) = ((self.words.len() / self.width) as u32, Filter::of(processes, new));
        self.words.try_reserve(self.width).map_err(out_of_memory)?;
        self.words.extend_from_slice(&new.0);
        if !self.roots.contains_key(&new.shared()) {
            let root = self.new_node()?;
            store(&mut self.roots, new.shared(), root)?;
        }
        let mut node = self.roots[&new.shared()] as usize;
        for (slot, process) in processes.iter().enumerate() {
            let rank = self.sets[slot].rank(process, new.set(slot));
            let at = self.nodes[node].partition_point(|edge| edge.rank < rank);
            if self.nodes[node].get(at).is_none_or(|edge| edge.rank != rank) {
                let next = self.new_node()?;
                self.nodes[node].reserve_exact(1);
                self.nodes[node].insert(at, Edge { rank, next, filter });
            }
            let edge = &mut self.nodes[node][at];
            edge.filter.add(&filter);
            node = edge.next as usize;
        }
        self.nodes[node].reserve_exact(1);
        self.nodes[node].push(Edge { rank: 0, next: index, filter });
        Ok(())
    }

    /// Returns whether a stored box, other than that with the index `itself`, includes `state_box`.
    pub fn covers(&mut self, processes: &[Process], state_box: &StateBox, itself: Option<u32>) -> bool {
        let Some(&root) = self.roots.get(&state_box.shared()) else { return false };
        for (slot, process) in processes.iter().enumerate() {
            self.sets[slot].update(process, state_box.set(slot));
        }
        let filter = Filter::of(processes, state_box);
        self.covers_below(&Query { processes, state_box, filter, itself }, root, 0)
    }

    fn covers_below(&self, query: &Query, node: u32, slot: usize) -> bool {
        let edges = &self.nodes[node as usize];
        let has_messages = |edge: &&Edge| edge.filter.includes(&query.filter);
        if slot == self.sets.len() {
            return edges.iter().filter(has_messages).any(|edge| self.has_as_much(query, edge.next));
        }
        let above = self.sets[slot].above(query.state_box.set(slot));
        let covers = |edge: &Edge| self.covers_below(query, edge.next, slot + 1);
        if edges.len() <= 8 * above.len() {
            let possible = edges.iter().rev().filter(has_messages);
            return possible.filter(|edge| above.binary_search(&edge.rank).is_ok()).any(covers);
        }
        let found = above.iter().rev().flat_map(|rank| edges.binary_search_by_key(rank, |e| e.rank));
        found.map(|at| &edges[at]).filter(has_messages).any(covers)
    }

    /// Returns whether the box at `index` is another one, with the budget and messages of `query`.
    fn has_as_much(&self, query: &Query, index: u32) -> bool {
        let words = self.words_of(index as usize);
        query.itself != Some(index)
            && words[0] >= query.state_box.crashes_left()
            && query.processes.iter().enumerate().all(|(slot, process)| {
                let (large, small) = (words[StateBox::inbox_at(slot)], query.state_box.inbox(slot));
                large == small || includes(process.inboxes.get(large), process.inboxes.get(small))
            })
    }
}
