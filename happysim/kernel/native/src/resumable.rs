//! A search that Python advances by an amount of work; see `Search` in `happysim/kernel/contract.py`.

use std::path::PathBuf;

use pyo3::exceptions::{PyMemoryError, PyRuntimeError, PyValueError};
use pyo3::intern;
use pyo3::prelude::*;

use crate::checkpoint::Saved;
use crate::context::Context;
use crate::orbits::Orbits;
use crate::parents::Parents;
use crate::search::Search;
use crate::tables::{Exports, Tables};
use crate::{Paths, Worlds, drive, layout_of, plan_of, refusal};

/// Everything that a search keeps between two calls.
struct State {
    search: Search,
    context: Context,
    worlds: Worlds,
    starts: Vec<Vec<u32>>,
}

impl State {
    /// Takes in the initial states, or reads the checkpoint that the plan names.
    fn new(
        model: Bound<'_, PyAny>,
        starts: Vec<Vec<i64>>,
        judge: &Bound<'_, PyAny>,
        plan: Option<Bound<'_, PyAny>>,
        progress: Option<Py<PyAny>>,
    ) -> PyResult<Self> {
        let py = model.py();
        let contract = py.import(intern!(py, "happysim.kernel.contract"))?;
        let plan = plan.map_or_else(|| contract.getattr("Plan")?.call0(), Ok)?;
        let histories = plan.getattr("histories")?.is_truthy()?;
        let partitions = plan.getattr("partitions")?.is_truthy()?;
        let found = contract.getattr("Exploration")?.call0()?.unbind();
        let slots = starts.first().map_or(0, Vec::len).checked_sub(2);
        let slots = slots.ok_or_else(|| PyValueError::new_err("a search needs a first world"))?;

        let symmetric = plan.getattr("symmetric")?.is_truthy()?;
        let mut orbits = if symmetric { Some(Orbits::new(&model, slots)?) } else { None };
        let mut tables = Tables::new(model, slots, partitions, histories)?;
        let mut packed = Vec::new();
        for mut start in starts {
            if !histories {
                start[slots + 1] = 0;
            }
            let start: Vec<u32> = start.into_iter().map(u32::try_from).collect::<Result<_, _>>()?;
            packed.push(tables.import(py, &start)?);
        }
        if let Some(orbits) = &mut orbits {
            for start in &packed {
                orbits.look(&mut tables, start)?;
            }
        }
        let layout = layout_of(&tables.largest)?;
        let mut context = Context::new(tables, layout);
        let parents = Parents::new(plan.getattr("traces")?.is_truthy()?);
        let mut saved = match plan.getattr("resume")?.extract::<Option<(PathBuf, u64)>>()? {
            None => None,
            Some((path, start)) => Some(Saved::open(&path, start)?),
        };
        if let Some(saved) = &mut saved {
            saved.context(py, &mut context).map_err(refusal)?;
        }
        let plan = plan_of(&plan)?;
        let mut worlds = Worlds::new(context.layout.words, plan.fingerprints, plan.cut(), plan.threads)
            .map_err(|_| PyMemoryError::new_err("no memory to begin a search"))?;
        let exports = Exports::new(py, &context.tables);
        let mut search = Search::new(exports, plan, parents, orbits, judge, progress, found)?;

        let began = py.detach(|| {
            with_store!(&mut worlds, store => match &mut saved {
                Some(saved) => saved.search(&mut search, &mut context, store),
                None => search.start(&mut context, store, &packed),
            })
        });
        began.map_err(refusal)?;
        Ok(State { search, context, worlds, starts: packed })
    }

    fn waiting(&self) -> usize {
        with_store!(&self.worlds, store => self.search.waiting(store))
    }

    fn advance(mut self, py: Python<'_>, expanded: usize) -> PyResult<Self> {
        if self.search.stopped.is_none() && self.search.expanded(self.waiting()) < expanded {
            (self.search.pause_at, self.search.paused) = (expanded, false);
            let (worlds, ended) = py.detach(|| drive(&mut self.search, &mut self.context, self.worlds));
            self.worlds = worlds;
            if let Err(stop) = ended {
                self.search.end_early(py, stop)?;
            }
        }
        self.search.report(py, self.waiting())?;
        Ok(self)
    }

    fn finish(self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        let is_unfinished = self.waiting() > 0;
        let State { mut search, mut context, mut worlds, starts } = self;
        if is_unfinished {
            search.stopped.get_or_insert("interrupt");
        }
        let bytes = with_store!(&mut worlds, store => {
            if let Err(stop) = search.look_beyond(&mut context, store) {
                search.end_early(py, stop)?;
            }
            search.report(py, search.waiting(store))?;
            if matches!(search.stopped, Some("interrupt" | "worlds" | "seconds" | "memory" | "disk full" | "disk")) {
                search.write_checkpoint(&context, store, true)?;
            }
            store.bytes() + search.sleep_sets.bytes_max()
        });
        drop(worlds);
        let Search { exports, parents, found, plan, orbits, .. } = search;
        if plan.fingerprints {
            found.setattr(py, "fingerprint_bits", 64)?;
        }
        if let Some(orbits) = orbits {
            found.setattr(py, "in_full", orbits.in_full)?;
        }
        let paths = Paths { context, exports, starts, parents, bytes };
        found.setattr(py, "path", Bound::new(py, paths)?.getattr("path")?)?;
        Ok(found)
    }
}

/// A search that has started. Its memory is freed by `finish`, or if a call raises.
#[pyclass(name = "Search")]
pub struct Resumable {
    state: Option<Box<State>>,
}

impl Resumable {
    fn take(&mut self) -> PyResult<State> {
        self.state.take().map(|state| *state).ok_or_else(|| PyRuntimeError::new_err("the search is finished"))
    }
}

#[pymethods]
impl Resumable {
    /// Search until at least `expanded` states are expanded, or to the end; return the counts.
    #[pyo3(signature = (expanded=None))]
    fn advance(&mut self, py: Python<'_>, expanded: Option<usize>) -> PyResult<Py<PyAny>> {
        let state = self.take()?.advance(py, expanded.unwrap_or(usize::MAX))?;
        Ok(self.state.insert(Box::new(state)).search.found.clone_ref(py))
    }

    /// End the search, and return its final counts and paths.
    fn finish(&mut self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.take()?.finish(py)
    }
}

/// Start a search from `starts`; as `reference.start`.
#[pyfunction]
#[pyo3(signature = (model, starts, judge, plan=None, progress=None))]
pub fn start(
    model: Bound<'_, PyAny>,
    starts: Vec<Vec<i64>>,
    judge: &Bound<'_, PyAny>,
    plan: Option<Bound<'_, PyAny>>,
    progress: Option<Py<PyAny>>,
) -> PyResult<Resumable> {
    Ok(Resumable { state: Some(Box::new(State::new(model, starts, judge, plan, progress)?)) })
}

/// Run a search from `starts` to its end; as `reference.explore`.
#[pyfunction]
#[pyo3(signature = (model, starts, judge, plan=None, progress=None))]
pub fn explore(
    model: Bound<'_, PyAny>,
    starts: Vec<Vec<i64>>,
    judge: &Bound<'_, PyAny>,
    plan: Option<Bound<'_, PyAny>>,
    progress: Option<Py<PyAny>>,
) -> PyResult<Py<PyAny>> {
    let py = model.py();
    State::new(model, starts, judge, plan, progress)?.advance(py, usize::MAX)?.finish(py)
}
