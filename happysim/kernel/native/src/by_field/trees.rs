//! Decision trees over the columns of a state; as `_Trees` in `happysim/kernel/by_field.py`.

use pyo3::prelude::*;

use super::interner::{Interner, filled, out_of_memory};
use crate::flat::{fold, pair};

/// A node is the index of a branch, or this bit and the number of a leaf.
const LEAF: u32 = 1 << 31;
const NONE: u32 = u32::MAX;

#[derive(Clone, Copy)]
struct Edge {
    branch: u32,
    value: u32,
    node: u32,
}

const NO_EDGE: Edge = Edge { branch: NONE, value: 0, node: NONE };

pub struct Trees {
    roots: Vec<u32>,
    /// The column that each branch reads.
    columns: Vec<u32>,
    /// A hash table with open addressing.
    edges: Vec<Edge>,
    edge_count: usize,
    leaves: Interner,
    /// The edges and the outcomes that were added.
    pub size: usize,
}

impl Trees {
    pub fn new(count: usize) -> Self {
        let (roots, edges) = (vec![NONE; count], vec![NO_EDGE; 16]);
        Trees { roots, columns: Vec::new(), edges, edge_count: 0, leaves: Interner::new(), size: 0 }
    }

    pub fn clear(&mut self) {
        *self = Trees::new(self.roots.len());
    }

    /// Returns the leaf of `tree` that a state leads to. `state` gives the value of a column.
    #[inline(always)]
    pub fn find(&self, tree: usize, mut state: impl FnMut(u32) -> PyResult<u32>) -> PyResult<Option<&[u8]>> {
        let mut node = self.roots[tree];
        while node & LEAF == 0 {
            node = self.edges[self.place(node, state(self.columns[node as usize])?)].node;
        }
        Ok((node != NONE).then(|| self.leaves.get(node & !LEAF)))
    }

    /// Adds the `leaf` that `find` has missed. It has `outcomes` outcomes, and depends on the columns `reads`.
    pub fn add(
        &mut self,
        tree: usize,
        mut state: impl FnMut(u32) -> PyResult<u32>,
        reads: &[u32],
        leaf: &[u8],
        outcomes: usize,
    ) -> PyResult<()> {
        let (mut node, mut last) = (self.roots[tree], None);
        let mut unread = reads.to_vec();
        while node != NONE {
            let column = self.columns[node as usize];
            unread.retain(|&each| each != column);
            let value = state(column)?;
            last = Some((node, value));
            node = self.edges[self.place(node, value)].node;
        }
        self.size += 1 + unread.len() + outcomes;
        node = LEAF | self.leaves.number(leaf)?;
        for &column in unread.iter().rev() {
            let branch = u32::try_from(self.columns.len()).ok().filter(|&at| at < LEAF);
            let branch = branch.ok_or_else(|| out_of_memory(()))?;
            self.columns.try_reserve(1).map_err(out_of_memory)?;
            self.columns.push(column);
            self.link(Edge { branch, value: state(column)?, node })?;
            node = branch;
        }
        match last {
            Some((branch, value)) => self.link(Edge { branch, value, node })?,
            None => self.roots[tree] = node,
        }
        Ok(())
    }

    /// Returns the place of an edge in the table, or the free one that it would take.
    #[inline(always)]
    fn place(&self, branch: u32, value: u32) -> usize {
        let mask = self.edges.len() - 1;
        let mut at = fold(pair(branch, value) ^ 0x9e37_79b9_7f4a_7c15, 0xd6e8_feb8_6659_fd93) as usize & mask;
        loop {
            let edge = &self.edges[at];
            if edge.branch == NONE || (edge.branch == branch && edge.value == value) {
                return at;
            }
            at = (at + 1) & mask;
        }
    }

    fn link(&mut self, edge: Edge) -> PyResult<()> {
        if 4 * (self.edge_count + 1) > 3 * self.edges.len() {
            let larger = filled(NO_EDGE, 2 * self.edges.len())?;
            for old in std::mem::replace(&mut self.edges, larger).into_iter().filter(|old| old.branch != NONE) {
                let at = self.place(old.branch, old.value);
                self.edges[at] = old;
            }
        }
        let at = self.place(edge.branch, edge.value);
        self.edges[at] = edge;
        self.edge_count += 1;
        Ok(())
    }
}
