//! The judge, and what it has said: a decision tree over the parts of a world that it read.
//!
//! What a judge reads first is always the same part; what it reads next depends on what it found.
//! So its answers form a tree: a part at each branching, a branch for each content, the answer at
//! the leaf. A part's content is a small number too, remembered by the number of the cell, the
//! ledger or the history that holds it.

use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use crate::flat::{pair, Flat};
use crate::tables::{Exports, Tables};

/// The bits of an answer; see `contract.LOCAL`. By what to remember an answer, `Judge.reads` says.
pub const OUTSIDE: u32 = 2;
pub const DONE: u32 = 4;
pub const FOUND: u32 = 8;

/// What is remembered of a world or a step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// The judge need not be asked.
    Fine,
    /// The world lies outside the bounds.
    Outside,
    /// Not known: the judge must be asked.
    Unknown,
}

/// A mark that the judge has not been asked for yet.
#[derive(Clone, Copy, Debug)]
pub struct MarkMiss {
    part: u32,
    number: u32,
}

const UNMARKED: u32 = u32::MAX;

/// What it takes to ask the judge about a part of a world.
pub struct Asking<'a, 'py> {
    pub judge: &'a Bound<'py, PyAny>,
    pub tables: &'a Tables,
    pub exports: &'a mut Exports,
}

struct Part {
    number: u32,
    /// Of a part of the world after a step: that of the world, plus the number of places of a world.
    place: usize,
    /// By what stands at the place.
    marks: Vec<u32>,
}

impl Part {
    #[inline(always)]
    fn mark(&self, number: u32) -> Result<u32, MarkMiss> {
        match self.marks.get(number as usize) {
            Some(&mark) if mark != UNMARKED => Ok(mark),
            _ => Err(MarkMiss { part: self.number, number }),
        }
    }
}

/// The parts that the judge has read so far.
#[derive(Default)]
pub struct Parts(Vec<Part>);

impl Parts {
    /// What steps of a model with so many processes cannot change.
    fn quiet(&self, slots: usize) -> Quiet {
        let mut quiet = Quiet { states: 0, never: slots > 127, inboxes: false };
        for &Part { place, .. } in &self.0 {
            if place >= slots + 2 {
                quiet.states |= 1 << (place - slots - 2).min(127);
            }
            quiet.inboxes |= place < slots;
        }
        quiet
    }

    /// Asks the judge what a part holds.
    fn fill(&mut self, on: &mut Asking<'_, '_>, miss: MarkMiss) -> PyResult<()> {
        let Asking { judge, tables, exports } = on;
        let place = self.0[miss.part as usize].place % (2 * tables.slots + 2);
        let mut mark = miss.number;
        // A ledger and a history are read as a whole, and their numbers tell them apart.
        if !(tables.slots..tables.slots + 2).contains(&place) {
            if place < tables.slots {
                mark = exports.cell(judge.py(), tables, place, mark)?;
            }
            let name = intern!(judge.py(), "mark");
            mark = judge.call_method1(name, (miss.part, mark))?.extract()?;
        }
        let marks = &mut self.0[miss.part as usize].marks;
        let at = miss.number as usize;
        if at >= marks.len() {
            marks.resize((at + 1).max(marks.len() * 2), UNMARKED);
        }
        marks[at] = mark;
        Ok(())
    }

    /// The parts that the judge's last answer depended on; `None`: on the whole world.
    pub fn last_read(&mut self, judge: &Bound<'_, PyAny>) -> PyResult<Option<Vec<u32>>> {
        let py = judge.py();
        let reads = judge.call_method0(intern!(py, "reads"))?;
        if reads.is_none() {
            return Ok(None);
        }
        let mut parts = Vec::with_capacity(reads.len()?);
        for each in reads.cast::<PyTuple>()?.iter() {
            let part: u32 = each.extract()?;
            while self.0.len() <= part as usize {
                let place = judge.call_method1(intern!(py, "place"), (self.0.len(),))?;
                self.0.push(Part { number: self.0.len() as u32, place: place.extract()?, marks: Vec::new() });
            }
            parts.push(part);
        }
        Ok(Some(parts))
    }
}

/// What a step may change without the judge having anything new to say.
///
/// A world that was expanded is fine. One that differs from it in nothing that was ever read is too.
#[derive(Clone, Copy)]
pub struct Quiet {
    /// Processes whose local state was read, as bits.
    states: u128,
    /// Nothing is known.
    never: bool,
    /// An inbox was read.
    inboxes: bool,
}

impl Quiet {
    pub const NEVER: Quiet = Quiet { states: 0, never: true, inboxes: true };

    /// True where a plain step of a process, that changes its local state or not, leads to no news.
    #[inline(always)]
    pub fn on(self, slot: usize, changes: bool) -> bool {
        !self.never && !self.inboxes && (!changes || self.states >> slot & 1 == 0)
    }
}

/// What a branch leads to: the number of a branching, or one of these.
const OPEN: u32 = u32::MAX;
const FINE: u32 = u32::MAX - 1;
const IS_OUTSIDE: u32 = u32::MAX - 2;

/// A read of a part, and its branches for small marks: half a line of the processor's cache.
#[repr(align(32))]
struct Branching {
    part: u32,
    near: [u32; 7],
}

pub struct Memo {
    root: u32,
    branchings: Vec<Branching>,
    /// The other branches, by branching and mark.
    far: Flat,
    /// Some answer depended on more than the tree holds.
    pub partial: bool,
}

impl Memo {
    pub fn new() -> Self {
        Memo { root: OPEN, branchings: Vec::new(), far: Flat::new(), partial: false }
    }

    /// Which steps need no look at the tree.
    pub fn quiet(&self, parts: &Parts, slots: usize) -> Quiet {
        if self.partial { Quiet::NEVER } else { parts.quiet(slots) }
    }

    #[inline(always)]
    fn branch(&self, at: u32, mark: u32) -> u32 {
        match self.branchings[at as usize].near.get(mark as usize) {
            Some(&below) => below,
            None => self.far.get(pair(at, mark)).unwrap_or(OPEN),
        }
    }

    /// What is remembered; `number` gives what stands at a place.
    #[inline(always)]
    pub fn recall(&self, parts: &Parts, number: impl Fn(usize) -> u32) -> Result<Verdict, MarkMiss> {
        let mut at = self.root;
        while let Some(&Branching { part: first, .. }) = self.branchings.get(at as usize) {
            // Parts are mostly read in the order of their numbers. On that guess the processor finds the
            // next marks while it waits for a branching.
            for part in &parts.0[first as usize..] {
                at = self.branch(at, part.mark(number(part.place))?);
                if self.branchings.get(at as usize).is_none_or(|below| below.part != part.number + 1) {
                    break;
                }
            }
        }
        Ok(match at {
            FINE => Verdict::Fine,
            IS_OUTSIDE => Verdict::Outside,
            _ => Verdict::Unknown,
        })
    }

    /// As `recall`, asking the judge for the marks that it takes.
    #[inline(always)]
    pub fn recall_asking(
        &self,
        parts: &mut Parts,
        mut on: Asking<'_, '_>,
        number: impl Fn(usize) -> u32 + Copy,
    ) -> PyResult<Verdict> {
        loop {
            match self.recall(parts, number) {
                Ok(verdict) => return Ok(verdict),
                Err(miss) => parts.fill(&mut on, miss)?,
            }
        }
    }

    /// Remembers a verdict that depended on the parts `reads`, asking the judge for their marks.
    #[inline(never)]
    pub fn remember(
        &mut self,
        parts: &mut Parts,
        mut on: Asking<'_, '_>,
        reads: &[u32],
        verdict: Verdict,
        number: &dyn Fn(usize) -> u32,
    ) -> PyResult<()> {
        loop {
            match self.insert(parts, reads, verdict, number) {
                Ok(()) => return Ok(()),
                Err(miss) => parts.fill(&mut on, miss)?,
            }
        }
    }

    /// A branching that is there already stays: it tells worlds apart that need not be, which is
    /// sound. This happens once a property is decided, and is read no more.
    fn insert(
        &mut self,
        parts: &Parts,
        reads: &[u32],
        verdict: Verdict,
        number: impl Fn(usize) -> u32,
    ) -> Result<(), MarkMiss> {
        let mut passed = Vec::with_capacity(reads.len());
        let (mut at, mut above) = (self.root, None);
        loop {
            if at == OPEN {
                at = if verdict == Verdict::Fine { FINE } else { IS_OUTSIDE };
                if let Some(&part) = reads.iter().find(|part| !passed.contains(*part)) {
                    at = self.branchings.len() as u32;
                    self.branchings.push(Branching { part, near: [OPEN; 7] });
                }
                self.attach(above, at);
            }
            let Some(branching) = self.branchings.get(at as usize) else { return Ok(()) };
            passed.push(branching.part);
            let part = &parts.0[branching.part as usize];
            let mark = part.mark(number(part.place))?;
            (at, above) = (self.branch(at, mark), Some((at, mark)));
        }
    }

    /// Lets the branch for a mark of a branching, or else the root, lead somewhere.
    fn attach(&mut self, above: Option<(u32, u32)>, below: u32) {
        let Some((at, mark)) = above else { return self.root = below };
        match self.branchings[at as usize].near.get_mut(mark as usize) {
            Some(branch) => *branch = below,
            None => self.far.insert(pair(at, mark), below),
        }
    }
}
