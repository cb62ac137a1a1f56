//! Caches guards, steps and properties by the elements that they read; see `happysim/step/element_steps.py`.

use pyo3::exceptions::PyException;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyTuple};

use super::interner::{Varints, pack};
use super::runner::ActionRunner;
use super::trees::Trees;
use super::values::ValueTable;

/// The first branch of every tree is on this slot: the index of a guard, or the number of a step's arguments.
const ROW: u32 = u32::MAX;
/// The trees are cleared at this size, which takes about 20 MiB.
const SIZE_MAX: usize = 500_000;
/// A run on stubs takes about twice as long as a plain one. So a hit earns a tree one unit of credit, up to
/// this many, and a miss costs one. Without credit, it rests for `REST` look-ups.
const CREDIT: i32 = 2048;
const REST: i32 = 32 * CREDIT;

#[pyclass]
pub struct ElementCache {
    values: Py<ValueTable>,
    sites: Py<PyDict>,
    trees: Trees,
    credits: Vec<i32>,
    /// The number of guards of each action. Before its first call, any number that makes it miss.
    guards: Vec<u32>,
}

/// A state, and the columns of it that one call of the cache has read, in order.
struct Reading(Vec<u32>, Vec<u32>);

impl Reading {
    fn of(state: &Bound<'_, PyTuple>) -> PyResult<Self> {
        Ok(Reading(state.iter_borrowed().map(|it| it.extract()).collect::<PyResult<_>>()?, Vec::new()))
    }

    fn read(&mut self, py: Python<'_>, values: &mut ValueTable, slot: u32) -> PyResult<u32> {
        let column = values.elements.column(slot);
        if !self.1.contains(&column) {
            self.1.push(column);
        }
        values.read(py, slot, self.0[column as usize])
    }

    fn report(&self, reads: &Bound<'_, PyDict>) -> PyResult<()> {
        self.1.iter().try_for_each(|&column| reads.set_item(column, self.0[column as usize]))
    }
}

#[pymethods]
impl ElementCache {
    /// `count` is the number of trees: two for each action, or one for each property.
    #[new]
    fn new(values: Bound<'_, ValueTable>, sites: Py<PyDict>, stub_class: Py<PyAny>, count: usize) -> Self {
        values.borrow_mut().elements.stub_class = Some(stub_class);
        let (trees, credits, guards) = (Trees::new(count), vec![CREDIT; count], vec![2; count]);
        ElementCache { values: values.unbind(), sites, trees, credits, guards }
    }

    /// As `FieldSteps._outcomes`. `rule` is a result of `ElementSteps._rule`.
    fn outcomes<'py>(
        &mut self,
        runner: &Bound<'py, ActionRunner>,
        rule: (usize, u32, Bound<'py, PyAny>, Bound<'py, PyAny>),
    ) -> PyResult<Outcomes> {
        let (py, (index, guards, enabled, take)) = (runner.py(), rule);
        let (state, outer) = runner.try_borrow().map(|it| (it.state.bind(py).clone(), it.reads.bind(py).clone()))?;
        let mut reading = Reading::of(&state)?;
        self.guards[index] = guards;
        let run = |reads: &Bound<'py, PyDict>, tree: usize, given: &[u32]| {
            runner.try_borrow_mut()?.reads = reads.clone().unbind();
            let leaf = [&enabled, &take][tree % 2].call1((given,))?;
            (!runner.try_borrow()?.is_void).then(|| leaf.extract()).transpose()
        };
        let outcomes = self.steps(py, index, &mut reading, Some(&run))?;
        reading.report(&outer).map(|()| outcomes.unwrap_or_default())
    }

    /// Returns whether `evaluate(reads)` is true of `numbers`, and logs the columns that decide it in `reads`.
    fn passes(
        &mut self,
        tree: usize,
        numbers: &Bound<'_, PyTuple>,
        reads: &Bound<'_, PyDict>,
        evaluate: &Bound<'_, PyAny>,
    ) -> PyResult<bool> {
        let (mut reading, mut leaf) = (Reading::of(numbers)?, Vec::new());
        let run = |reads: &Bound<'_, PyDict>, _, _: &[u32]| Ok(evaluate.call1((reads,))?.is_truthy()?.then(|| vec![0]));
        self.look_up(numbers.py(), (tree, &[0]), &mut reading, &mut leaf, Some(&run))?;
        reading.report(reads).map(|()| !leaf.is_empty())
    }
}

type Outcomes = Vec<Vec<u32>>;
/// Runs the user code of a tree for some rows, and logs its reads. Returns a leaf, or None if it must not be cached.
type Run<'a, 'py> = Option<&'a dyn Fn(&Bound<'py, PyDict>, usize, &[u32]) -> PyResult<Option<Vec<u32>>>>;

impl ElementCache {
    /// Returns the columns that the action `index` reads in `state` and its outcomes, if that needs no Python.
    pub fn hit(&mut self, py: Python<'_>, index: usize, state: &[u32]) -> PyResult<Option<(Vec<u32>, Outcomes)>> {
        let mut reading = Reading(state.to_vec(), Vec::new());
        // A key's `__eq__` may raise. Then the model repeats this, and gives up.
        let outcomes = self.steps(py, index, &mut reading, None);
        let outcomes = outcomes.or_else(|it| if it.is_instance_of::<PyException>(py) { Ok(None) } else { Err(it) })?;
        Ok(outcomes.map(|outcomes| (reading.1, outcomes)))
    }

    /// Returns None after a miss, if there is nothing to `run`.
    fn steps<'py>(
        &mut self,
        py: Python<'py>,
        index: usize,
        reading: &mut Reading,
        run: Run<'_, 'py>,
    ) -> PyResult<Option<Outcomes>> {
        let (tree, mut rows, mut edits) = (2 * index, Vec::new(), Vec::new());
        // A tree that rests gets all its guards, or all its steps, in one call.
        for at in if self.credits[tree] > 0 { 1..self.guards[index] } else { 0..1 } {
            if !self.look_up(py, (tree, &[at]), reading, &mut rows, run)? {
                return Ok(None);
            }
        }
        for some in rows.chunks(if self.credits[tree + 1] > 0 { 1 } else { usize::MAX }) {
            if !self.look_up(py, (tree + 1, some), reading, &mut edits, run)? {
                return Ok(None);
            }
        }
        let (mut values, mut rest, mut outcomes) = (self.values.try_borrow_mut(py)?, &edits[..], Vec::new());
        while let Some((&count, tail)) = rest.split_first() {
            let mut changes: Vec<u32> = Vec::new();
            // The edits of a column are adjacent.
            for edit in tail[..count as usize].as_chunks::<2>().0 {
                let column = values.elements.column(edit[0]);
                if changes.len() < 2 || changes[changes.len() - 2] != column {
                    changes.extend([column, reading.0[column as usize]]);
                }
                let last = changes.len() - 1;
                changes[last] = values.written(py, edit[0], edit[1], changes[last])?;
            }
            outcomes.push(changes);
            rest = &tail[count as usize..];
        }
        Ok(Some(outcomes))
    }

    /// Appends a cached leaf, or else that of `run`, to the vector `into`. Returns false if there is neither.
    fn look_up<'py>(
        &mut self,
        py: Python<'py>,
        (tree, rows): (usize, &[u32]),
        reading: &mut Reading,
        into: &mut Vec<u32>,
        run: Run<'_, 'py>,
    ) -> PyResult<bool> {
        let ElementCache { values, sites, trees, credits, .. } = self;
        let mut read =
            |slot| if slot == ROW { Ok(rows[0]) } else { reading.read(py, &mut values.borrow_mut(py), slot) };
        let (credit, is_active) = (credits[tree], credits[tree] > 0);
        if let Some(leaf) = if is_active { trees.find(tree, &mut read)? } else { None } {
            credits[tree] = CREDIT.min(credit + 1);
            into.extend(Varints(leaf));
            return Ok(true);
        }
        let Some(run) = run else { return Ok(false) };
        credits[tree] = if credit == -REST { CREDIT } else { credit - 1 };
        values.borrow_mut(py).elements.sites = is_active.then(|| sites.clone_ref(py));
        let reads = PyDict::new(py);
        let leaf = run(&reads, tree, rows);
        values.borrow_mut(py).elements.sites = None;
        let (leaf, mut slots, mut bytes) = (leaf?, vec![ROW], Vec::new());
        for (slot, _) in reads.iter() {
            slots.push(slot.extract()?);
            read(slots[slots.len() - 1])?;
        }
        if let Some(leaf) = leaf.as_ref().filter(|_| is_active) {
            if trees.size > SIZE_MAX {
                trees.clear();
            }
            pack(&mut bytes, leaf);
            trees.add(tree, read, &slots, &bytes, leaf.len() / 4)?;
        }
        into.extend(leaf.into_iter().flatten());
        Ok(true)
    }
}
