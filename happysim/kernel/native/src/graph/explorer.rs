//! Fills a graph breadth first, as `PlainExplorer` of `happysim/search/liveness/explorer.py` does.
//!
//! Every step is kept, in the order of `World.enabled`: sleep sets and symmetry would hide cycles.

use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use super::{Graph, Step, ASKED, BEYOND, HELD, HOT, PATIENT};
use crate::flat::{fold, pair, Flat};
use crate::judge::{Asking, Memo, Parts, Verdict, OUTSIDE};
use crate::sorting::Sorting;
use crate::tables::{Exports, Move, Tables, NONE, RAISES};

/// Worlds, numbered in order of first sight.
struct Worlds {
    width: usize,
    numbers: Vec<u32>,
    /// Open addressing, at most a quarter full.
    index: Vec<u32>,
}

fn hash_of(world: &[u32]) -> u64 {
    let mixed = |hash: u64, &number: &u32| (hash.rotate_left(26) ^ number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    fold(world.iter().fold(1, mixed), 0xd6e8_feb8_6659_fd93)
}

impl Worlds {
    fn len(&self) -> usize {
        self.numbers.len() / self.width
    }

    fn get(&self, world: u32) -> &[u32] {
        &self.numbers[world as usize * self.width..][..self.width]
    }

    /// Reads what looking these up will read, all at once: memory answers them side by side.
    fn warm(&self, hashes: impl Iterator<Item = u64>) {
        let first = |hash: u64| self.index[hash as usize & (self.index.len() - 1)] as usize * self.width;
        let last = self.numbers.len() - 1;
        std::hint::black_box(hashes.fold(0, |all, hash| all ^ self.numbers[first(hash).min(last)]));
    }

    /// Where in the index a world stands, or would.
    fn place(&self, world: &[u32], hash: u64) -> usize {
        let mask = self.index.len() - 1;
        let mut at = hash as usize & mask;
        while self.index[at] != NONE && self.get(self.index[at]) != world {
            at = (at + 1) & mask;
        }
        at
    }

    fn add(&mut self, at: usize, world: &[u32]) {
        self.index[at] = self.len() as u32;
        self.numbers.extend_from_slice(world);
        if 4 * self.len() > self.index.len() {
            self.index = vec![NONE; 2 * self.index.len()];
            for each in 0..self.len() as u32 {
                let mask = self.index.len() - 1;
                let mut at = hash_of(self.get(each)) as usize & mask;
                while self.index[at] != NONE {
                    at = (at + 1) & mask;
                }
                self.index[at] = each;
            }
        }
    }
}

/// A question about a world, as a judge that answers no by `OUTSIDE`.
struct Predicate {
    judge: Py<PyAny>,
    parts: Parts,
    memo: Memo,
}

impl Predicate {
    fn of(&mut self, py: Python<'_>, tables: &Tables, exports: &mut Exports, world: &[u32]) -> PyResult<bool> {
        let judge = self.judge.bind(py);
        let number = |place: usize| match place.checked_sub(world.len()) {
            None => world[place],
            Some(slot) => tables.state(slot, world[slot]),
        };
        let mut verdict = self.memo.recall_asking(&mut self.parts, Asking { judge, tables, exports }, number)?;
        if verdict == Verdict::Unknown {
            let mut numbers = world.to_vec();
            exports.world(py, tables, &mut numbers)?;
            let said: u32 = judge.call_method1(intern!(py, "world"), (0, PyTuple::new(py, numbers)?))?.extract()?;
            verdict = if said & OUTSIDE == 0 { Verdict::Fine } else { Verdict::Outside };
            if let Some(reads) = self.parts.last_read(judge)? {
                self.memo.remember(&mut self.parts, Asking { judge, tables, exports }, &reads, verdict, &number)?;
            }
        }
        Ok(verdict == Verdict::Fine)
    }
}

/// What an enabled step does: a move of a process, if it is one, and the ledger after it.
type Enabled = (Option<(usize, Move)>, u32);

#[pyclass]
pub struct GraphExplorer {
    graph: Py<Graph>,
    labels: Py<PyAny>,
    tables: Tables,
    exports: Exports,
    worlds: Worlds,
    /// Whether a world is inside the bounds, is good, and asks for a good one.
    predicates: [Predicate; 3],
    ends_when_good: bool,
    /// Of a place of a world and the number there: where the labels of its moves begin in `lists`.
    labelled: Flat,
    lists: Vec<u32>,
    held: Flat,
    #[pyo3(get)]
    outside: bool,
    #[pyo3(get)]
    full: bool,
    #[pyo3(get)]
    raising: Option<(u32, u32)>,
    /// The label of a step that is added to each state that is `ASKED`, and leads nowhere.
    #[pyo3(get, set)]
    asked_label: Option<u32>,
}

#[pymethods]
impl GraphExplorer {
    #[new]
    fn new(
        graph: Py<Graph>,
        labels: Py<PyAny>,
        model: Bound<'_, PyAny>,
        shape: (usize, bool, bool),
        judges: [Py<PyAny>; 3],
        ends_when_good: bool,
    ) -> PyResult<Self> {
        let (py, (slots, partitions, histories)) = (model.py(), shape);
        let tables = Tables::new(model, slots, partitions, histories)?;
        Ok(GraphExplorer {
            graph,
            labels,
            exports: Exports::new(py, &tables),
            tables,
            worlds: Worlds { width: slots + 2, numbers: Vec::new(), index: vec![NONE; 64] },
            predicates: judges.map(|judge| Predicate { judge, parts: Parts::default(), memo: Memo::new() }),
            ends_when_good,
            labelled: Flat::new(),
            lists: Vec::new(),
            held: Flat::new(),
            outside: false,
            full: false,
            raising: None,
            asked_label: None,
        })
    }

    fn start(&mut self, py: Python<'_>, numbers: Vec<u32>) -> PyResult<u32> {
        let world = self.tables.import(py, &numbers)?;
        self.meet(py, &world, hash_of(&world), usize::MAX)
    }

    fn expand(&mut self, py: Python<'_>, until: u32, worlds_max: usize) -> PyResult<()> {
        let (mut enabled, mut steps, mut world, mut afters) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        // Of each step that leads to a world: its place, where that begins in `afters`, and its hash.
        let mut leading: Vec<(usize, usize, u64)> = Vec::new();
        let from = self.graph.borrow(py).expanded() as u32;
        for index in from..until {
            self.worlds.get(index).clone_into(&mut world);
            if !self.ends_when_good || self.graph.borrow(py).is(index, HOT) {
                self.gather(py, &world, &mut enabled, &mut steps)?;
                self.hold_back(py, &mut steps)?;
            }
            for (place, (step, (moved, ledger))) in steps.iter().zip(enabled.drain(..)).enumerate() {
                if step.to == HELD {
                    continue;
                }
                let begin = afters.len();
                afters.extend_from_slice(&world);
                let after = &mut afters[begin..];
                after[self.tables.slots] = ledger;
                if let Some((slot, moved)) = moved {
                    if moved.cell == RAISES {
                        self.raising.get_or_insert((index, place as u32));
                        continue;
                    }
                    self.apply(after, slot, &moved)?;
                }
                leading.push((place, begin, hash_of(after)));
            }
            self.worlds.warm(leading.iter().map(|each| each.2));
            for (place, begin, hash) in leading.drain(..) {
                steps[place].to = self.meet(py, &afters[begin..][..world.len()], hash, worlds_max)?;
            }
            afters.clear();
            if let Some(label) = self.asked_label.filter(|_| self.graph.borrow(py).is(index, ASKED)) {
                steps.push(Step { to: BEYOND, label });
            }
            self.graph.borrow_mut(py).extend(steps.drain(..));
        }
        Ok(())
    }
}

impl GraphExplorer {
    /// The number of a world, which is taken in if it is new and may be; else `BEYOND`.
    fn meet(&mut self, py: Python<'_>, world: &[u32], hash: u64, worlds_max: usize) -> PyResult<u32> {
        let at = self.worlds.place(world, hash);
        if self.worlds.index[at] != NONE {
            return Ok(self.worlds.index[at]);
        }
        let [inside, good, asks] = &mut self.predicates;
        let mut is = |predicate: &mut Predicate| predicate.of(py, &self.tables, &mut self.exports, world);
        if !is(inside)? {
            self.outside = true;
            return Ok(BEYOND);
        }
        if self.worlds.len() >= worlds_max {
            self.full = true;
            return Ok(BEYOND);
        }
        let marks = if is(good)? { 0 } else { HOT } | if is(asks)? { ASKED } else { 0 };
        self.worlds.add(at, world);
        Ok(self.graph.borrow_mut(py).add_world(marks) as u32)
    }

    /// Where the labels of the moves of a cell, or of a ledger, begin in `lists`.
    fn labels_of(&mut self, py: Python<'_>, place: usize, number: u32) -> PyResult<usize> {
        let key = pair(place as u32, number);
        if let Some(known) = self.labelled.get(key) {
            return Ok(known as usize);
        }
        let labels = if place == self.tables.slots {
            self.labels.call_method1(py, intern!(py, "of_ledger"), (number,))?
        } else {
            let cell = self.exports.cell(py, &self.tables, place, number)?;
            self.labels.call_method1(py, intern!(py, "of_cell"), (place, cell))?
        };
        let start = self.lists.len();
        self.lists.extend(labels.extract::<Vec<u32>>(py)?);
        self.labelled.insert(key, start as u32);
        Ok(start)
    }

    /// All that is enabled in a world, each as a step that leads nowhere yet.
    fn gather(&mut self, py: Python<'_>, world: &[u32], enabled: &mut Vec<Enabled>, steps: &mut Vec<Step>) -> PyResult<()> {
        let (slots, mut moves) = (self.tables.slots, Vec::new());
        let ledger = world[slots];
        for is_free in [true, false] {
            for (slot, &cell) in world[..slots].iter().enumerate() {
                let row = self.tables.look(|tables| tables.row(slot, cell))?;
                let (from, to) = if is_free { (row.plain, row.faults) } else { (row.faults, row.end) };
                if from == to {
                    continue;
                }
                let labels = self.labels_of(py, slot, cell)? + (from - row.plain) as usize;
                self.tables.moves[from as usize..to as usize].clone_into(&mut moves);
                if is_free {
                    moves.order_by_key(|moved| moved.place);
                }
                for (at, moved) in moves.iter().enumerate() {
                    let may_be_cut = self.tables.partitions && moved.source != NONE;
                    if may_be_cut && self.tables.look(|tables| tables.blocked(ledger, moved.source, slot))? {
                        continue;
                    }
                    let paid = if is_free { ledger } else { self.tables.look(|tables| tables.pay(ledger, moved.cost))? };
                    if paid != NONE {
                        enabled.push((Some((slot, *moved)), paid));
                        steps.push(Step { to: BEYOND, label: self.lists[labels + at] });
                    }
                }
            }
        }
        let ledgers = self.tables.look(|tables| tables.ledger_moves(ledger).map(<[u32]>::to_vec))?;
        for (at, after) in ledgers.into_iter().enumerate() {
            let labels = self.labels_of(py, slots, ledger)?;
            enabled.push((None, after));
            steps.push(Step { to: BEYOND, label: self.lists[labels + at] });
        }
        Ok(())
    }

    /// Marks the steps of patient timers that wait for another of these steps.
    fn hold_back(&mut self, py: Python<'_>, steps: &mut [Step]) -> PyResult<()> {
        let graph = self.graph.borrow(py);
        for at in 0..steps.len() {
            let timer = steps[at].label;
            if !graph.has(timer, PATIENT) {
                continue;
            }
            for other in 0..steps.len() {
                let other = steps[other].label;
                let key = pair(timer, other);
                if self.held.get(key).is_none() {
                    let waits = self.labels.call_method1(py, intern!(py, "waits_for"), (timer, other))?;
                    self.held.insert(key, waits.is_truthy(py)? as u32);
                }
                if self.held.get(key) == Some(1) {
                    steps[at].to = HELD;
                    break;
                }
            }
        }
        Ok(())
    }

    fn apply(&mut self, world: &mut [u32], slot: usize, moved: &Move) -> PyResult<()> {
        world[slot] = moved.cell;
        for at in moved.sends..moved.sends_end {
            let (target, batch) = self.tables.sends[at as usize];
            let target = target as usize;
            world[target] = self.tables.look(|tables| tables.put(target, world[target], batch))?;
        }
        if moved.record != 0 && self.tables.histories {
            let at = self.tables.slots + 1;
            world[at] = self.tables.look(|tables| tables.record(world[at], moved.record))?;
        }
        Ok(())
    }
}
