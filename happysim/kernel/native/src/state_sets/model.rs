//! The calls of the Python model (`contract.SetModel`), and the account of work (`account.py`).

use pyo3::call::PyCallArgs;
use pyo3::conversion::FromPyObjectOwned;
use pyo3::prelude::*;

use super::interning::{Map, Slices, entry, store};

pub const NONE: u32 = 0;
const TICKS: u64 = 100;
const PATIENCE: u64 = 20_000;
/// The ticks after which Python gets a chance to run its signal handlers and other threads.
const TICKS_PER_CALL: u64 = 200_000;

pub enum Stop {
    Overdue,
    Python(PyErr),
}

impl From<PyErr> for Stop {
    fn from(error: PyErr) -> Self {
        Stop::Python(error)
    }
}

pub type Outcome<T> = Result<T, Stop>;

#[derive(Clone, Copy, FromPyObject)]
pub struct Prices {
    pub arc: u64,
    pub closure: u64,
    pub successor: u64,
    #[pyo3(attribute("box"))]
    pub stored: u64,
    pub combination: u64,
}

/// See `contract.Label`. `sends` is a number in `Model::sends`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Label {
    pub sends: u32,
    pub change: u32,
    pub repeats: bool,
}

/// See `contract.Step`.
#[derive(Clone, Copy)]
pub struct Step {
    pub after: u32,
    pub label: Label,
    pub crashes: u32,
    pub consumes: bool,
    pub is_exit: bool,
}

type PythonStep = (u32, Vec<u32>, bool, u32, u32, bool, bool, Py<PyAny>);

pub struct Model {
    object: Py<PyAny>,
    pub prices: Prices,
    pub ticks: u64,
    own_work: u64,
    limit: u64,
    patience: u64,
    next_call: u64,
    /// Sorted lists of messages.
    pub sends: Slices<u32>,
    /// Sorted lists of a local state, the next one, and the fewest crashes.
    pub transitions: Slices<(u32, u32, u32)>,
    targets: Vec<Option<u32>>,
    changes: Map<(u32, u32), u32>,
}

impl Model {
    pub fn new(object: Py<PyAny>, prices: Prices) -> Self {
        Model {
            object,
            prices,
            ticks: 0,
            own_work: 0,
            limit: 0,
            patience: PATIENCE,
            next_call: 0,
            sends: Slices::new(),
            transitions: Slices::new(),
            targets: Vec::new(),
            changes: Map::default(),
        }
    }

    /// Calls the model's `method`, which may do work of its own.
    pub fn call<A, T>(&mut self, method: &str, arguments: A) -> PyResult<T>
    where
        A: for<'py> PyCallArgs<'py>,
        T: for<'py> FromPyObjectOwned<'py>,
    {
        let result = Python::attach(|py| {
            let answer = self.object.bind(py).call_method1(method, arguments)?;
            answer.extract().map_err(Into::into)
        })?;
        self.ask_for_work()?;
        Ok(result)
    }

    fn ask_for_work(&mut self) -> PyResult<()> {
        self.next_call = self.ticks + TICKS_PER_CALL;
        Python::attach(|py| {
            self.own_work = self.object.bind(py).call_method0(pyo3::intern!(py, "work"))?.extract()?;
            Ok(())
        })
    }

    pub fn begin_turn(&mut self, limit: u64) -> PyResult<()> {
        self.limit = limit;
        self.ask_for_work()
    }

    pub fn is_turn_over(&self) -> bool {
        self.ticks / TICKS + self.own_work >= self.limit
    }

    #[inline]
    pub fn spend(&mut self, ticks: u64) -> Outcome<()> {
        self.ticks += ticks;
        if self.ticks > self.next_call {
            self.ask_for_work()?;
        }
        if self.ticks / TICKS + self.own_work > self.limit + self.patience {
            self.patience *= 2;
            return Err(Stop::Overdue);
        }
        Ok(())
    }

    pub fn end_expansion(&mut self) {
        self.patience = PATIENCE;
    }

    pub fn steps(&mut self, question: (usize, u32, u32, bool)) -> PyResult<Vec<Step>> {
        let answer: Vec<PythonStep> = self.call("steps", question)?;
        let mut steps = Vec::with_capacity(answer.len());
        for (after, sends, repeats, change, crashes, consumes, is_exit, _) in answer {
            let label = Label { sends: self.sends.number(&sends)?, change, repeats };
            steps.push(Step { after, label, crashes, consumes, is_exit });
        }
        Ok(steps)
    }

    #[inline]
    pub fn target(&mut self, message: u32) -> PyResult<usize> {
        if let Some(&Some(slot)) = self.targets.get(message as usize) {
            return Ok(slot as usize);
        }
        let slot: u32 = self.call("target", (message,))?;
        *entry(&mut self.targets, message) = Some(slot);
        Ok(slot as usize)
    }

    pub fn changed(&mut self, shared: u32, change: u32) -> PyResult<u32> {
        if change == NONE {
            return Ok(shared);
        }
        if let Some(&after) = self.changes.get(&(shared, change)) {
            return Ok(after);
        }
        let after = self.call("changed", (shared, change))?;
        store(&mut self.changes, (shared, change), after)?;
        Ok(after)
    }
}
