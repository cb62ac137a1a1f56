//! The search over states that are one number for each field. `happysim/kernel/by_field.py` specifies it.

mod batch;
mod element_cache;
mod interner;
mod runner;
mod trees;
mod values;

use pyo3::exceptions::{PyIndexError, PyValueError};
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use crate::judge::{DONE, OUTSIDE};
use batch::{Batch, Guess, hash_of, is_packed};
use element_cache::ElementCache;
use interner::{Interner, Varints, out_of_memory, pack, put};
use trees::Trees;

const NO_PARENT: u32 = u32::MAX;

pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<FieldKernel>()?;
    module.add_class::<ElementCache>()?;
    runner::register(module)?;
    values::register(module)
}

/// The lists of `FieldModel.checks`, in its order.
#[derive(Clone, Copy)]
enum Checks {
    Bound,
    Inside,
    Outside,
    Steps,
    StepsOut,
}

#[pyclass]
pub struct FieldKernel {
    model: Py<PyAny>,
    width: usize,
    rules: usize,
    judges_quiescence: bool,
    depth_first: bool,
    depth_max: Option<u32>,
    worlds_max: Option<usize>,
    cache_floor: usize,
    cache_per_state: usize,
    checks: [Vec<usize>; 5],
    trees: Trees,
    states: Interner,
    parents: Vec<u32>,
    /// Depth first: the index and the depth of each waiting state.
    stack: Vec<(u32, u32)>,
    /// Breadth first: the next state to expand, its depth, and the first state that is deeper.
    cursor: usize,
    level: u32,
    level_end: usize,
    steps: u64,
    depth: u32,
    outside: bool,
    depth_limited: bool,
    stopped: Option<&'static str>,
    key: Vec<u8>,
    /// The model's cache by element, if its answers are those of `FieldModel.outcomes`.
    elements: Option<Py<ElementCache>>,
    /// The answers taken from it that the model has not counted yet, and those of them with an outcome.
    hits: (u64, u64),
}

#[pymethods]
impl FieldKernel {
    #[new]
    fn new(model: &Bound<'_, PyAny>, plan: &Bound<'_, PyAny>, cache: (usize, usize)) -> PyResult<Self> {
        let rules: usize = model.getattr("rules")?.extract()?;
        let checks: usize = model.getattr("check_count")?.extract()?;
        Ok(FieldKernel {
            model: model.clone().unbind(),
            width: model.getattr("width")?.extract()?,
            rules,
            judges_quiescence: model.getattr("judges_quiescence")?.is_truthy()?,
            depth_first: plan.getattr("depth_first")?.is_truthy()?,
            // A limit that does not fit here is never reached.
            depth_max: plan.getattr("depth")?.extract().unwrap_or(None),
            worlds_max: plan.getattr("worlds")?.extract().unwrap_or(None),
            cache_floor: cache.0,
            cache_per_state: cache.1,
            checks: model.call_method0("checks")?.extract()?,
            trees: Trees::new(rules + checks),
            states: Interner::new(),
            parents: Vec::new(),
            stack: Vec::new(),
            cursor: 0,
            level: 0,
            level_end: 0,
            steps: 0,
            depth: 0,
            outside: false,
            depth_limited: false,
            stopped: None,
            key: Vec::new(),
            elements: model.getattr("elements")?.extract()?,
            hits: (0, 0),
        })
    }

    fn start(&mut self, py: Python<'_>, state: Vec<u32>) -> PyResult<()> {
        self.check_width(&state)?;
        self.arrive(py, &state, NO_PARENT, 1).map(drop)
    }

    fn expand(&mut self, py: Python<'_>, count: usize) -> PyResult<()> {
        let (mut step, mut batch) = (Vec::new(), Batch::default());
        let result = (0..count).rev().try_for_each(|later| self.expand_next(py, later, &mut step, &mut batch));
        self.model.call_method1(py, "count_hits", std::mem::take(&mut self.hits))?;
        result
    }

    fn count(&self, found: &Bound<'_, PyAny>) -> PyResult<()> {
        found.setattr("worlds", self.states.count())?;
        found.setattr("waiting", self.waiting())?;
        found.setattr("steps", self.steps)?;
        found.setattr("depth", self.depth)?;
        found.setattr("outside", self.outside)?;
        found.setattr("depth_limited", self.depth_limited)?;
        self.stopped.map_or(Ok(()), |why| found.setattr("stopped", why))
    }

    fn state<'py>(&self, py: Python<'py>, index: u32) -> PyResult<Bound<'py, PyTuple>> {
        self.parent(index)?;
        PyTuple::new(py, Varints(self.states.get(index)).collect::<Vec<_>>())
    }

    fn parent(&self, index: u32) -> PyResult<i64> {
        match self.parents.get(index as usize) {
            None => Err(PyIndexError::new_err(format!("there is no state {index}"))),
            Some(&NO_PARENT) => Ok(-1),
            Some(&parent) => Ok(parent.into()),
        }
    }

    fn __traverse__(&self, visit: pyo3::PyVisit<'_>) -> Result<(), pyo3::PyTraverseError> {
        visit.call(&self.model)
    }
}

impl FieldKernel {
    fn waiting(&self) -> usize {
        if self.depth_first { self.stack.len() } else { self.states.count() - self.cursor }
    }

    /// Takes the index and the depth of the next waiting state.
    fn take(&mut self) -> (u32, u32) {
        self.stack.pop().unwrap_or_else(|| {
            if self.cursor == self.level_end {
                (self.level, self.level_end) = (self.level + 1, self.states.count());
            }
            self.cursor += 1;
            (self.cursor as u32 - 1, self.level)
        })
    }

    fn check_width(&self, state: &[u32]) -> PyResult<()> {
        if state.len() == self.width && self.width > 0 {
            return Ok(());
        }
        Err(PyValueError::new_err("a state needs one number for each column"))
    }

    /// Takes every step from the next state, if there is one. At most `later` more are expanded after it.
    fn expand_next(&mut self, py: Python<'_>, later: usize, step: &mut Vec<u32>, batch: &mut Batch) -> PyResult<()> {
        if self.stopped.is_some() || self.waiting() == 0 {
            return Ok(());
        }
        if self.trees.size > self.cache_floor + self.cache_per_state * self.states.count() {
            self.trees.clear();
            batch.ranges.clear();
        }
        let (index, depth) = self.take();
        step.clear();
        Varints(self.states.get(index)).for_each(|number| step.push(number));
        let (width, is_at_limit) = (self.width, Some(depth) == self.depth_max);
        if is_at_limit && self.depth_limited && !self.judges_quiescence {
            return Ok(());
        }
        let mut raising = Vec::new();
        if batch.ranges.is_empty() {
            raising = self.successors(py, step, &mut batch.successors)?;
            let ahead = if self.depth_first || self.depth_max.is_some() { 0 } else { later.min(self.waiting()) };
            batch.fill(step, (self.cursor as u32..).take(ahead), &self.states, (&self.trees, self.rules));
        }
        let range = batch.ranges.pop_front().unwrap_or_default();
        let is_moving = !(range.is_empty() && raising.is_empty());
        if is_at_limit {
            self.depth_limited |= is_moving;
        } else {
            for at in range {
                let after = &batch.successors[at * width..][..width];
                let is_known = match batch.guesses[at] {
                    Guess::Loop => true,
                    Guess::State(number) => is_packed(after, self.states.get(number)),
                    Guess::Hash(_) => false,
                };
                let is_inside = is_known || self.arrive(py, after, index, depth + 1)?;
                if !is_inside && self.stopped.is_some() {
                    continue;
                }
                self.steps += u64::from(is_inside);
                if is_inside && self.checks[Checks::Steps as usize].is_empty() {
                    continue;
                }
                step.truncate(width);
                step.extend_from_slice(after);
                if !self.passes(py, if is_inside { Checks::Steps } else { Checks::StepsOut }, step)? {
                    let said = self.ask(py, "step", index, PyTuple::new(py, &*step)?.into_any())?;
                    self.conclude(said);
                }
            }
            for raised in raising {
                self.steps += 1;
                let said = self.ask(py, "raised", index, raised)?;
                self.conclude(said);
            }
        }
        if !is_moving && self.judges_quiescence {
            let said = self.ask(py, "quiescent", index, PyTuple::new(py, &step[..width])?.into_any())?;
            self.conclude(said);
        }
        Ok(())
    }

    /// Puts the successors of `state` end to end `into` a vector, and returns the steps that raise.
    fn successors<'py>(
        &mut self,
        py: Python<'py>,
        state: &[u32],
        into: &mut Vec<u32>,
    ) -> PyResult<Vec<Bound<'py, PyAny>>> {
        into.clear();
        let mut exported = None;
        for rule in 0..self.rules {
            if let Some(leaf) = self.trees.find(rule, |at| Ok(state[at as usize]))? {
                apply(leaf, state, into);
                continue;
            }
            let cached = self.elements.as_ref().map(|it| it.borrow_mut(py).hit(py, rule, state)).transpose()?;
            let (reads, outcomes) = if let Some((reads, outcomes)) = cached.flatten() {
                self.hits = (self.hits.0 + 1, self.hits.1 + u64::from(!outcomes.is_empty()));
                (reads, outcomes)
            } else {
                let shown = match &exported {
                    Some(shown) => shown,
                    None => exported.insert(PyTuple::new(py, state)?),
                };
                let answer = self.model.bind(py).call_method1(intern!(py, "outcomes"), (rule, shown))?;
                if answer.is_none() {
                    let all = self.model.bind(py).call_method1(intern!(py, "successors"), (shown,))?;
                    let (states, raising): (Vec<Vec<u32>>, _) = all.extract()?;
                    into.clear();
                    for after in states {
                        self.check_width(&after)?;
                        into.extend(after);
                    }
                    return Ok(raising);
                }
                let (reads, outcomes): (Bound<'_, PyAny>, Vec<Vec<u32>>) = answer.extract()?;
                (columns(&reads, state.len())?, outcomes)
            };
            self.key.clear();
            for changes in &outcomes {
                put(&mut self.key, changes.len() as u32 / 2);
                for change in changes.as_chunks::<2>().0 {
                    put(&mut self.key, change[0]);
                    self.key.extend(change[1].to_le_bytes());
                }
            }
            apply(&self.key, state, into);
            if reads.len() < state.len() {
                self.trees.add(rule, |at| Ok(state[at as usize]), &reads, &self.key, outcomes.len())?;
            }
        }
        Ok(Vec::new())
    }

    /// Visits `state` if it is new. Returns false if it is outside the bound, or there is no room for it.
    fn arrive(&mut self, py: Python<'_>, state: &[u32], parent: u32, depth: u32) -> PyResult<bool> {
        let hash = hash_of(state);
        if self.states.find_by(hash, |number| is_packed(state, self.states.get(number))).is_some() {
            return Ok(true);
        }
        let index = self.states.count();
        let (checks, mut said) =
            if self.passes(py, Checks::Bound, state)? { (Checks::Inside, 0) } else { (Checks::Outside, OUTSIDE) };
        if !self.passes(py, checks, state)? {
            said = self.ask(py, "world", index as u32, PyTuple::new(py, state)?.into_any())?;
        }
        if said & OUTSIDE != 0 {
            self.outside = true;
            return Ok(false);
        }
        if Some(index) == self.worlds_max {
            self.stopped.get_or_insert("worlds");
            return Ok(false);
        }
        self.conclude(said);
        self.parents.try_reserve(1).map_err(out_of_memory)?;
        self.stack.try_reserve(1).map_err(out_of_memory)?;
        pack(&mut self.key, state);
        self.states.add_hashed(&self.key, hash)?;
        self.parents.push(parent);
        if self.depth_first {
            self.stack.push((index as u32, depth));
        }
        self.depth = self.depth.max(depth);
        Ok(true)
    }

    /// Returns whether each check of a list passes for `numbers`, which is a state or a step.
    #[inline]
    fn passes(&mut self, py: Python<'_>, list: Checks, numbers: &[u32]) -> PyResult<bool> {
        let value_of = |at| Ok(numbers[at as usize]);
        for &check in &self.checks[list as usize] {
            let passed = match self.trees.find(self.rules + check, value_of)? {
                Some(leaf) => leaf.is_empty(),
                None => {
                    let arguments = (check, PyTuple::new(py, numbers)?);
                    let answer = self.model.bind(py).call_method1(intern!(py, "check"), arguments)?;
                    let (reads, passed): (Bound<'_, PyAny>, bool) = answer.extract()?;
                    let reads = columns(&reads, numbers.len())?;
                    if reads.len() < numbers.len() {
                        self.trees.add(self.rules + check, value_of, &reads, if passed { &[] } else { &[0] }, 0)?;
                    }
                    passed
                }
            };
            if !passed {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Calls a method of the model that may decide a property, and so close its checks.
    fn ask(&mut self, py: Python<'_>, method: &str, index: u32, about: Bound<'_, PyAny>) -> PyResult<u32> {
        let model = self.model.bind(py);
        let said = model.call_method1(method, (index, about))?.extract()?;
        self.checks = model.call_method0(intern!(py, "checks"))?.extract()?;
        Ok(said)
    }

    fn conclude(&mut self, said: u32) {
        if said & DONE != 0 {
            self.stopped = Some("done");
        }
    }
}

/// Appends a successor of `state` for each outcome in `leaf`: a count, then so many columns with their values.
/// A value takes four bytes, because branches on its length would be hard to predict.
#[inline(always)]
fn apply(leaf: &[u8], state: &[u32], into: &mut Vec<u32>) {
    let mut numbers = Varints(leaf);
    while let Some(count) = numbers.next() {
        let start = into.len();
        into.extend_from_slice(state);
        for _ in 0..count {
            if let (Some(column), Some((value, rest))) = (numbers.next(), numbers.0.split_first_chunk()) {
                (into[start + column as usize], numbers.0) = (u32::from_le_bytes(*value), rest);
            }
        }
    }
}

fn columns(reads: &Bound<'_, PyAny>, width: usize) -> PyResult<Vec<u32>> {
    let found: Vec<u32> = reads.try_iter()?.map(|column| column?.extract()).collect::<PyResult<_>>()?;
    if found.iter().any(|&column| column as usize >= width) {
        return Err(PyIndexError::new_err("a column was read that the state does not have"));
    }
    Ok(found)
}
