//! The search for an order of calls: that of `happysim/spec/linearizability/search.py`, which specifies it;
//! `lineup.py` there says what a configuration is. Both find the same order, the same dead end and the same count.

mod bits;
mod calls;
pub mod numbering;
mod ruled_out;
mod texts;
mod unique_values;

use pyo3::exceptions::PyOverflowError;
use pyo3::intern;
use pyo3::prelude::*;

use bits::{Bits, Map};
use calls::{Calls, Step, FALSE, NONE, NOTHING, TRUE};
use texts::Texts;

/// Look-ups of calls after which a turn ends early, so that Python can look at its budgets.
const TURN: usize = 1 << 22;

const STRETCH: usize = 200;

/// A table that need not grow at once.
fn table<K, V>(calls: usize) -> Map<K, V> {
    Map::with_capacity_and_hasher(calls.min(STRETCH), Default::default())
}

/// Which completed calls are placed: those before `at`, and those whose slot is in `slots`.
#[derive(Clone, Copy)]
struct Configuration<const N: usize> {
    at: u32,
    state: u32,
    slots: Bits<N>,
    used: Bits<N>,
}

/// A configuration in which something is still to be tried: the choices from `choices` on.
struct Frame<const N: usize> {
    configuration: Configuration<N>,
    choices: usize,
    length: usize,
}

struct Search<const N: usize> {
    calls: Calls,
    judge: Py<PyAny>,
    can_rule_out: bool,
    done: bool,
    refuted: bool,
    /// The order so far: completed calls, and !i for the open call i.
    trail: Vec<i32>,
    stack: Vec<Frame<N>>,
    /// What may come next, and the state then; those of the last frame are taken from the end.
    choices: Vec<(i32, u32)>,
    /// (L, state, slots) -> the first of the sets of open calls that were used then, plus 1.
    /// There is a table for each `STRETCH` of L, so that the one in use stays in the cache.
    visited: Vec<Map<(u32, u32, Bits<N>), u32>>,
    sets: Vec<(Bits<N>, u32)>,
    answers: Map<(u32, u32), (u32, u32)>,
    growths: Map<(u32, u32), bool>,
    texts: Option<Texts>,
    /// The dead end with the most calls placed, how many those are, and how many calls of its trail
    /// begin the present one too.
    best: (Vec<i32>, u32, i32),
    best_placed: i64,
    shared: usize,
    /// For each operation, the last configuration in which it was tried.
    tried: Vec<u64>,
    entered: u64,
    looked: usize,
    fits: Vec<(u32, u32)>,
    observed: Vec<u32>,
    wrong: Vec<u32>,
}

impl<const N: usize> Search<N> {
    fn new(py: Python<'_>, calls: Calls, judge: Py<PyAny>) -> PyResult<Self> {
        let can_rule_out = judge.getattr(py, intern!(py, "can_rule_out"))?.is_truthy(py)?;
        let state = calls.initial;
        let mut search = Search {
            can_rule_out,
            done: false,
            refuted: false,
            trail: Vec::new(),
            stack: Vec::new(),
            choices: Vec::new(),
            visited: (0..calls.len().div_ceil(STRETCH)).map(|_| table(calls.len())).collect(),
            sets: Vec::new(),
            answers: table(if calls.are_values { 0 } else { calls.len() }),
            growths: Map::default(),
            texts: Texts::of(py, &calls, &judge)?,
            best: (Vec::new(), state, -1),
            best_placed: -1,
            shared: 0,
            tried: vec![0; calls.steps.len()],
            entered: 0,
            looked: 0,
            fits: Vec::new(),
            observed: Vec::new(),
            wrong: Vec::new(),
            calls,
            judge,
        };
        search.enter(py, Configuration { at: 0, state, slots: Bits::EMPTY, used: Bits::EMPTY })?;
        search.backtrack();
        Ok(search)
    }

    fn advance(&mut self, py: Python<'_>, limit: u64) -> PyResult<u64> {
        self.looked = 0;
        for entered in 0..limit {
            let Some(frame) = self.stack.last() else { return Ok(entered) };
            if self.done || self.looked > TURN {
                return Ok(entered);
            }
            let mut next = frame.configuration;
            self.trail.truncate(frame.length);
            self.shared = self.shared.min(frame.length);
            let Some((call, state)) = self.choices.pop() else { return Ok(entered) };
            self.trail.push(call);
            next.state = state;
            if call < 0 {
                next.used.add(!call as u32);
            } else {
                self.place(&mut next, call as u32);
            }
            self.enter(py, next)?;
            self.backtrack();
        }
        Ok(limit)
    }

    /// Go back to the last configuration in which a call is still to be tried.
    fn backtrack(&mut self) {
        while !self.done {
            match self.stack.last() {
                None => {
                    self.refuted = true;
                    return;
                }
                Some(frame) if frame.choices < self.choices.len() => return,
                Some(_) => self.stack.pop(),
            };
        }
    }

    #[inline]
    fn is_placed(&self, configuration: &Configuration<N>, call: u32) -> bool {
        let at = configuration.at;
        if call <= at {
            return call < at;
        }
        // A slot tells of the calls that were invoked before L returned; no later one is placed.
        configuration.slots.has(self.calls.slots[call as usize])
            && self.calls.invoked[call as usize] < self.calls.returned[at as usize]
    }

    /// Place a call that may come next.
    #[inline]
    fn place(&self, configuration: &mut Configuration<N>, call: u32) {
        let slots = &self.calls.slots;
        if call != configuration.at {
            configuration.slots.add(slots[call as usize]);
            return;
        }
        configuration.at += 1;
        while let Some(&slot) = slots.get(configuration.at as usize) {
            if !configuration.slots.has(slot) {
                break;
            }
            configuration.slots.remove(slot);
            configuration.at += 1;
        }
    }

    /// The next state and the result.
    #[inline]
    fn answer(&mut self, py: Python<'_>, state: u32, operation: u32) -> PyResult<(u32, u32)> {
        Ok(match self.calls.steps[operation as usize] {
            Step::Read => (state, state),
            Step::Write(value) => (value, NONE),
            Step::Cas { from, to, .. } if state == from => (to, TRUE),
            Step::Cas { .. } => (state, FALSE),
            Step::Append | Step::Asked => match self.answers.get(&(state, operation)) {
                Some(&known) => known,
                None if self.texts.is_some() => {
                    let joined = self.texts.as_mut().map_or(state, |texts| texts.join(state, operation));
                    self.answers.insert((state, operation), (joined, NONE));
                    (joined, NONE)
                }
                None => {
                    let asked = self.judge.call_method1(py, intern!(py, "ask"), (state, operation))?;
                    let made = asked.extract::<(u32, u32)>(py)?;
                    self.answers.insert((state, operation), made);
                    made
                }
            },
        })
    }

    /// Let observers come first; then, if the configuration is new, find what may be next.
    fn enter(&mut self, py: Python<'_>, mut here: Configuration<N>) -> PyResult<()> {
        self.entered += 1;
        loop {
            if here.at as usize == self.calls.len() {
                self.done = true;
                return Ok(());
            }
            self.look(py, &here)?;
            if self.observed.is_empty() {
                break;
            }
            for index in 0..self.observed.len() {
                let call = self.observed[index];
                self.place(&mut here, call);
                self.trail.push(call as i32);
            }
        }
        if !self.visit(&here) {
            return Ok(());
        }
        let ruled_out = if self.can_rule_out { self.ruled_out(py, &here)? } else { None };
        let first = self.choices.len();
        if ruled_out.is_none() {
            self.choose(py, &here)?;
        }
        if ruled_out.is_some() || self.fits.is_empty() {
            self.remember_dead_end(&here, ruled_out);
        }
        if self.choices.len() > first {
            self.choices[first..].reverse();
            self.stack.push(Frame { configuration: here, choices: first, length: self.trail.len() });
        }
        Ok(())
    }

    /// Find which of the calls that may come next have the right result here.
    fn look(&mut self, py: Python<'_>, here: &Configuration<N>) -> PyResult<()> {
        self.fits.clear();
        self.observed.clear();
        self.wrong.clear();
        let count = self.calls.ready(here.at).len();
        self.looked += count;
        for index in 0..count {
            let call = self.calls.ready(here.at)[index];
            if here.slots.has(self.calls.slots[call as usize]) {
                continue;
            }
            let at = call as usize;
            let (after, result) = self.answer(py, here.state, self.calls.operations[at])?;
            if result != self.calls.results[at] {
                self.wrong.push(call);
                continue;
            }
            if self.calls.observers[at] != 0 {
                if after != here.state {
                    let refuse = intern!(py, "refuse_observer");
                    self.judge.call_method1(py, refuse, (here.state, call))?;
                }
                if self.calls.ending.is_empty() || !self.calls.ending[at] {
                    self.observed.push(call);
                    continue;
                }
            }
            self.fits.push((call, after));
        }
        Ok(())
    }

    /// Remember a configuration; false if one as good was visited before.
    fn visit(&mut self, here: &Configuration<N>) -> bool {
        let new = self.sets.len() as u32 + 1;
        let visited = &mut self.visited[here.at as usize / STRETCH];
        let first = visited.entry((here.at, here.state, here.slots)).or_insert(0);
        if self.calls.open_operations.is_empty() {
            return std::mem::replace(first, 1) == 0;
        }
        let mut at = *first;
        while at != 0 {
            let (less, next) = &self.sets[at as usize - 1];
            if less.is_within(&here.used) {
                return false;
            }
            at = *next;
        }
        self.sets.push((here.used, *first));
        *first = new;
        true
    }

    /// Note what may come next, and the state then: of calls that are alike, the first alone.
    fn choose(&mut self, py: Python<'_>, here: &Configuration<N>) -> PyResult<()> {
        for &(call, after) in &self.fits {
            let tried = &mut self.tried[self.calls.operations[call as usize] as usize];
            if *tried != self.entered {
                self.choices.push((call as i32, after));
                if self.calls.ending.is_empty() || !self.calls.ending[call as usize] {
                    *tried = self.entered;
                }
            }
        }
        let count = self.calls.open_ready[here.at as usize];
        self.looked += count as usize;
        let helped = if self.entered * count as u64 > self.calls.helps_after && self.calls.are_values {
            Some(self.values_that_help(here, count))
        } else {
            None
        };
        for call in 0..count {
            if here.used.has(call) || self.is_too_late(here, call) {
                continue;
            }
            let operation = self.calls.open_operations[call as usize];
            let (after, _) = self.answer(py, here.state, operation)?;
            if helped.as_ref().is_some_and(|(any, values)| !any && !values.contains(&after)) {
                continue;
            }
            let twin = self.calls.twins[call as usize];
            let like_completed =
                self.tried[operation as usize] == self.entered && self.calls.ends.is_empty();
            if after != here.state && !like_completed && (twin == NOTHING || here.used.has(twin)) {
                self.choices.push((!(call as i32), after));
            }
        }
        Ok(())
    }

    /// Which values let a call be right, or an open one have an effect, that is not so here; and
    /// whether any other value does.
    fn values_that_help(&self, here: &Configuration<N>, opened: u32) -> (bool, Vec<u32>) {
        let (mut any, mut values) = (false, Vec::new());
        for &call in &self.wrong {
            let result = self.calls.results[call as usize];
            match self.calls.steps[self.calls.operations[call as usize] as usize] {
                Step::Read => values.push(result),
                Step::Cas { from, .. } if result == TRUE => values.push(from),
                Step::Cas { .. } => any |= result == FALSE,
                _ => {}
            }
        }
        for call in (0..opened).filter(|&call| !here.used.has(call)) {
            let operation = self.calls.open_operations[call as usize];
            if let Step::Cas { from, .. } = self.calls.steps[operation as usize] {
                values.push(from);
            }
        }
        (any, values)
    }

    /// Whether a call that ends the time of an open one has come.
    fn is_too_late(&self, here: &Configuration<N>, call: u32) -> bool {
        self.calls.ends.get(call as usize).is_some_and(|(completed, opened)| {
            completed.iter().any(|&other| self.is_placed(here, other))
                || opened.iter().any(|&other| here.used.has(other))
        })
    }

    fn remember_dead_end(&mut self, here: &Configuration<N>, ruled_out: Option<u32>) {
        let placed = here.at as i64 + here.slots.count() as i64;
        if placed > self.best_placed {
            self.best.0.truncate(self.shared);
            self.best.0.extend_from_slice(&self.trail[self.shared..]);
            self.best.1 = here.state;
            self.best.2 = ruled_out.map_or(-1, |call| call as i32);
            self.best_placed = placed;
            self.shared = self.trail.len();
        }
    }
}

/// A search whose sets are as wide as they must be.
trait Turns: Send + Sync {
    fn advance(&mut self, py: Python<'_>, limit: u64) -> PyResult<u64>;
    fn is_over(&self) -> (bool, bool);
    fn trail(&self) -> &[i32];
    fn dead_end(&self, py: Python<'_>) -> PyResult<(Vec<i32>, u32, i32)>;
    fn unique_values(&self) -> Option<unique_values::Verdict>;
}

impl<const N: usize> Turns for Search<N> {
    fn advance(&mut self, py: Python<'_>, limit: u64) -> PyResult<u64> {
        Search::advance(self, py, limit)
    }

    fn is_over(&self) -> (bool, bool) {
        (self.done, self.refuted)
    }

    fn trail(&self) -> &[i32] {
        &self.trail
    }

    fn dead_end(&self, py: Python<'_>) -> PyResult<(Vec<i32>, u32, i32)> {
        let mut end = self.best.clone();
        if let Some(texts) = &self.texts {
            let text = texts.text(end.1).map(String::from_utf8_lossy);
            end.1 = self.judge.call_method1(py, intern!(py, "learn"), (text,))?.extract(py)?;
        }
        Ok(end)
    }

    fn unique_values(&self) -> Option<unique_values::Verdict> {
        unique_values::judge(&self.calls)
    }
}

#[pyclass]
pub struct OrderSearch(Box<dyn Turns>);

#[pymethods]
impl OrderSearch {
    #[new]
    fn new(py: Python<'_>, calls: &Bound<'_, PyAny>, judge: Py<PyAny>) -> PyResult<Self> {
        let calls = Calls::extract(calls)?;
        let bits = calls.width.max(calls.open_operations.len());
        Ok(OrderSearch(match bits.div_ceil(64) {
            0 | 1 => Box::new(Search::<1>::new(py, calls, judge)?),
            2..=4 => Box::new(Search::<4>::new(py, calls, judge)?),
            5..=16 => Box::new(Search::<16>::new(py, calls, judge)?),
            17..=64 => Box::new(Search::<64>::new(py, calls, judge)?),
            _ => return Err(PyOverflowError::new_err("too many calls are open at once")),
        }))
    }

    /// Enter at most `limit` configurations; returns how many.
    fn advance(&mut self, py: Python<'_>, limit: u64) -> PyResult<u64> {
        self.0.advance(py, limit)
    }

    #[getter]
    fn done(&self) -> bool {
        self.0.is_over().0
    }

    #[getter]
    fn refuted(&self) -> bool {
        self.0.is_over().1
    }

    #[getter]
    fn trail(&self) -> Vec<i32> {
        self.0.trail().to_vec()
    }

    /// Where the longest order ended that no call could follow; the judge then knows its state.
    fn dead_end(&self, py: Python<'_>) -> PyResult<(Vec<i32>, u32, i32)> {
        self.0.dead_end(py)
    }

    /// What is known without a search: calls that are wrong by themselves, or else an order.
    fn unique_values(&self) -> Option<unique_values::Verdict> {
        self.0.unique_values()
    }
}
