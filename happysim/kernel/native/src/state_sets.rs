//! The search over sets of local states. `happysim/kernel/state_sets/` specifies it, and has a
//! module of the same name for most of those here.
//!
//! Both make their first call of each method of the model with the same arguments in the same
//! order, and count the same ticks. Here, masks, sets and lists are interned, and answers cached.

mod boxes;
mod closures;
mod combinations;
mod cover;
mod interning;
mod model;
mod process;

use pyo3::prelude::*;
use pyo3::types::PyTuple;

use boxes::{Boxes, Start, StateBox};
use combinations::Combinations;
use cover::Cover;
use interning::{Keys, grow};
use model::{Label, Model, NONE, Outcome, Prices, Stop};

const PAUSED: u8 = 0;
const FOUND: u8 = 1;
const FINISHED: u8 = 2;

/// How a stored box was reached: from the box `parent`, or from the start with that index.
#[derive(Clone, Copy)]
struct Origin {
    depth: u32,
    parent: u32,
    by: Option<(u32, Label)>,
}

#[derive(Default)]
struct Failure {
    check: usize,
    classes: Vec<u32>,
    /// The slot, the change and `is_exit` of its step.
    step: Option<(usize, u32, bool)>,
}

/// What `begin_pass` forgets.
struct Pass {
    cover: Cover,
    origins: Vec<Origin>,
    /// All boxes that were looked up. Each is stored or covered, so it needs no second look.
    seen: Keys,
    next_start: usize,
    next_box: usize,
    expanded: u64,
    successors: u64,
}

impl Pass {
    fn new(processes: usize) -> Self {
        Pass {
            cover: Cover::new(processes),
            origins: Vec::new(),
            seen: Keys::new(StateBox::key_width(processes)),
            next_start: 0,
            next_box: 0,
            expanded: 0,
            successors: 0,
        }
    }
}

/// See `contract.SetSearch`.
#[pyclass]
pub struct StateSetSearch {
    model: Model,
    starts: Vec<Start>,
    boxes: Boxes,
    checks: Vec<Combinations>,
    has_step_checks: bool,
    pass: Pass,
    failure: Failure,
}

type PathMove<'py> = (u32, (Bound<'py, PyTuple>, bool, u32));

#[pymethods]
impl StateSetSearch {
    #[new]
    fn new(model: Py<PyAny>, starts: Vec<Start>, scopes: Vec<(bool, bool)>, prices: Prices) -> Self {
        let count = starts.first().map_or(0, |start| start.states.len());
        let checks = scopes.iter().enumerate();
        StateSetSearch {
            model: Model::new(model, prices),
            starts,
            boxes: Boxes::new(count),
            checks: checks.map(|(at, &scope)| Combinations::new(at, scope, count)).collect(),
            has_step_checks: scopes.iter().any(|scope| scope.1),
            pass: Pass::new(count),
            failure: Failure::default(),
        }
    }

    fn begin_pass(&mut self) -> PyResult<()> {
        self.pass = Pass::new(self.boxes.processes.len());
        for process in &mut self.boxes.processes {
            process.begin_pass(&mut self.model)?;
        }
        Ok(())
    }

    fn set_starts(&mut self, starts: Vec<Start>) {
        self.starts = starts;
    }

    fn advance(&mut self, work: u64) -> PyResult<u8> {
        self.model.begin_turn(work)?;
        match self.search() {
            Ok(status) => Ok(status),
            Err(Stop::Overdue) => Ok(PAUSED),
            Err(Stop::Python(error)) => Err(error),
        }
    }

    fn close_check(&mut self, check: usize) {
        self.checks.retain(|each| each.check != check);
    }

    fn counts(&self) -> (usize, usize, u64, u64, u32, u64, usize) {
        let pass = &self.pass;
        let stored = pass.origins.len();
        let depth = pass.origins.last().map_or(0, |origin| origin.depth);
        let copies = self.boxes.processes.iter().map(|each| each.most_copies).max();
        let waiting = stored - pass.next_box;
        let ticks = self.model.ticks;
        (stored, waiting, pass.expanded, pass.successors, depth, ticks, copies.unwrap_or(0))
    }

    fn failure<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyTuple>> {
        let Failure { check, classes, step } = &self.failure;
        let classes = PyTuple::new(py, classes)?;
        match *step {
            Some((slot, change, is_exit)) => (check, classes, slot, change, is_exit).into_pyobject(py),
            None => (check, classes).into_pyobject(py),
        }
    }

    fn path<'py>(&self, py: Python<'py>) -> PyResult<(u32, Vec<PathMove<'py>>)> {
        let mut moves = Vec::new();
        let mut origin = self.pass.origins[self.pass.next_box];
        while let Some((slot, label)) = origin.by {
            let sends = PyTuple::new(py, self.model.sends.get(label.sends))?;
            moves.push((slot, (sends, label.repeats, label.change)));
            origin = self.pass.origins[origin.parent as usize];
        }
        moves.reverse();
        Ok((origin.parent, moves))
    }
}

impl StateSetSearch {
    fn search(&mut self) -> Outcome<u8> {
        loop {
            let (next_start, next_box) = (self.pass.next_start, self.pass.next_box);
            if next_start == self.starts.len() && next_box == self.pass.origins.len() {
                return Ok(FINISHED);
            }
            if self.model.is_turn_over() {
                return Ok(PAUSED);
            }
            if let Some(start) = self.starts.get(next_start) {
                let first = self.boxes.initial(&mut self.model, start)?;
                self.visit(&first, Origin { depth: 1, parent: next_start as u32, by: None })?;
                self.pass.next_start += 1;
            } else if self.expand(next_box)? {
                self.pass.next_box += 1;
            } else {
                return Ok(FOUND);
            }
            self.model.end_expansion();
        }
    }

    fn visit(&mut self, new: &StateBox, origin: Origin) -> PyResult<()> {
        let (pass, processes) = (&mut self.pass, &self.boxes.processes);
        if pass.seen.insert(new.key())? && !pass.cover.covers(processes, new, None) {
            self.model.ticks += self.model.prices.stored;
            pass.cover.add(processes, new)?;
            grow(&mut pass.origins, origin)?;
        }
        Ok(())
    }

    /// Checks the box at `index`, and visits those that follow it. Returns false if it fails.
    fn expand(&mut self, index: usize) -> Outcome<bool> {
        let from = self.pass.cover.get(index);
        if self.pass.cover.covers(&self.boxes.processes, &from, Some(index as u32)) {
            return Ok(true);
        }
        let slots = 0..self.boxes.processes.len();
        let closures = slots.map(|slot| self.boxes.closure(&mut self.model, &from, slot));
        let closures = closures.collect::<Outcome<Vec<u32>>>()?;
        if let Some(failure) = self.failure_in(&from, &closures)? {
            self.failure = failure;
            return Ok(false);
        }
        let (depth, parent) = (self.pass.origins[index].depth + 1, index as u32);
        let mut next = from.clone();
        for (slot, &closure) in closures.iter().enumerate() {
            for &taken in self.boxes.processes[slot].moves(&mut self.model, closure)?.iter() {
                next.clone_from(&from);
                if self.boxes.take(&mut self.model, &mut next, slot, taken)? {
                    self.pass.successors += 1;
                    let by = Some((slot as u32, taken.label));
                    self.visit(&next, Origin { depth, parent, by })?;
                }
            }
        }
        self.pass.expanded += 1;
        Ok(true)
    }

    /// Makes the open checks on the states of `from`, and on its steps. Returns the first failure.
    fn failure_in(&mut self, from: &StateBox, closures: &[u32]) -> Outcome<Option<Failure>> {
        let (model, left, count) = (&mut self.model, from.crashes_left(), closures.len());
        let mut parts = Vec::with_capacity(count + 1);
        for (slot, process) in self.boxes.processes.iter_mut().enumerate() {
            parts.push(process.states(model, from.set(slot))?);
        }
        parts.push(model.transitions.number(&[(NONE, from.shared(), 0)])?);
        for check in self.checks.iter_mut().filter(|check| check.of_states) {
            if let Some(classes) = check.failing(model, &parts, left)? {
                return Ok(Some(Failure { check: check.check, classes, step: None }));
            }
        }
        for (slot, process) in self.boxes.processes.iter_mut().enumerate() {
            let states = parts[slot];
            for view in process.views(model, closures[slot], self.has_step_checks)?.iter() {
                let shared = model.changed(from.shared(), view.change)?;
                if shared == NONE {
                    continue;
                }
                parts[slot] = view.transitions;
                parts[count] = model.transitions.number(&[(from.shared(), shared, 0)])?;
                for check in self.checks.iter_mut().filter(|check| view.is_exit || check.of_steps) {
                    if let Some(classes) = check.failing(model, &parts, left)? {
                        let step = Some((slot, view.change, view.is_exit));
                        return Ok(Some(Failure { check: check.check, classes, step }));
                    }
                }
            }
            parts[slot] = states;
        }
        Ok(None)
    }
}
