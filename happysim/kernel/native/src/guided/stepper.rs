//! Takes and checks the steps of a run; see `stepper.py`. The records are those of `model.py`.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use pyo3::call::PyCallArgs;
use pyo3::conversion::FromPyObjectOwned;
use pyo3::prelude::*;
use pyo3::types::{PyString, PyTuple};

use super::bursts::{DELIVERY, EVENT};
use super::values::Values;
use super::{Folded, Map, hash_of};
use crate::judge::{DONE, FOUND, OUTSIDE};

const LEARNED: u32 = 16;
pub const DROP: u32 = 1;
pub const DUPLICATE: u32 = 2;
const MESSAGE_FAULT: u32 = 3;
const PARTITION: u32 = 4;
const NOWHERE: usize = usize::MAX;
const ARRIVED_MAX: usize = 30;
const REDONE_PER_STEP: usize = 8;

#[derive(FromPyObject)]
pub struct Setup {
    pub slots: usize,
    pub nodes: Vec<usize>,
    pub groups: Vec<Vec<usize>>,
    pub acting: Vec<usize>,
    pub is_ordered: bool,
    pub has_connections: bool,
    pub is_duplicating: bool,
    pub has_drops: bool,
    pub has_duplicates: bool,
    pub has_crashes: bool,
    pub has_partitions: bool,
    pub has_outages: bool,
    pub uses_up: bool,
    keeps_history: bool,
    checks_steps: bool,
    pub checks_ends: bool,
    pub has_monitor: bool,
    reset_cost: u32,
    pub has_patience: bool,
    pub has_echoes: bool,
    pub has_soup: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub struct Column {
    pub number: u32,
    pub sort: u32,
    pub value: u32,
    pub is_core: bool,
}

pub struct Part {
    pub kind: u32,
    pub columns: Vec<Column>,
}

impl Part {
    pub fn value(&self, column: u32) -> Option<u32> {
        self.columns.binary_search_by_key(&column, |each| each.number).ok().map(|at| self.columns[at].value)
    }
}

pub struct Local {
    pub is_up: bool,
    pub parts: Vec<Part>,
    key: u64,
}

impl Local {
    /// See `Stepper.changes`.
    pub fn changes_since(&self, old: &Local) -> Vec<(&Part, Vec<(Column, u32)>)> {
        let parts = old.parts.iter().zip(&self.parts).map(|(old, new)| {
            let pairs = new.columns.iter().map(|each| (*each, old.value(each.number)));
            let changed = pairs.filter(|(each, before)| *before != Some(each.value));
            (new, changed.map(|(each, before)| (each, before.unwrap_or(each.value))).collect::<Vec<_>>())
        });
        parts.filter(|each| !each.1.is_empty()).collect()
    }
}

type Layout = Vec<(u32, Vec<(u32, u32, usize, bool)>)>;

#[derive(Clone, Copy, FromPyObject)]
pub struct Event {
    pub slot: usize,
    pub kind: u32,
    pub name: u32,
    pub is_timer: bool,
}

#[derive(Clone)]
pub struct Outcome {
    /// None if the handler raises.
    pub state: Option<u32>,
    pub sent: Vec<u32>,
    cuts: Vec<usize>,
    record: u32,
    pub cost: u32,
    is_crash: bool,
    pub is_ignored: bool,
    step: u32,
    updates: Vec<(usize, u32)>,
}

type OutcomeParts = (i64, Vec<u32>, Vec<usize>, u32, u32, bool, bool, u32, Vec<(usize, u32)>);

#[derive(Clone, Copy)]
pub struct Message {
    pub source: usize,
    pub target: usize,
    pub kind: u32,
    queue: u32,
}

#[derive(Clone, Copy)]
pub struct Move {
    pub slot: usize,
    pub what: u32,
    pub which: u32,
    pub index: usize,
}

#[derive(Clone, Default)]
pub struct Position {
    pub states: Vec<u32>,
    pub flight: Vec<u32>,
    pub ledger: u32,
    pub history: u32,
    pub start: usize,
    pub memory: u32,
    pub novelty: u32,
    pub faults: usize,
    pub idle_calls: usize,
    pub has_crashed: bool,
    pub ticks: usize,
    pub arrived: Vec<u32>,
    /// The number of steps, and the index of the last one in `Stepper.trail`.
    pub depth: usize,
    last: u32,
}

impl Position {
    fn state(&self) -> (&[u32], &[u32], u32, u32) {
        (&self.states, &self.flight, self.ledger, self.history)
    }
}

/// Calls a method of a Python object, by a name that is interned once.
macro_rules! ask {
    ($py:expr, $of:expr, $method:literal, $arguments:expr) => {
        $crate::guided::stepper::call($of.bind($py), pyo3::intern!($py, $method), $arguments)
    };
}
pub(super) use ask;

pub fn call<'py, T: FromPyObjectOwned<'py>>(
    of: &Bound<'py, PyAny>,
    method: &Bound<'py, PyString>,
    arguments: impl PyCallArgs<'py>,
) -> PyResult<T> {
    of.call_method1(method, arguments)?.extract().map_err(Into::into)
}

/// Returns what `cache` has for `key`, which `compute` makes if it is missing.
pub fn cached<K: Hash + Eq, V: Clone>(
    cache: &mut Map<K, V>,
    key: K,
    compute: impl FnOnce() -> PyResult<V>,
) -> PyResult<V> {
    if let Some(known) = cache.get(&key) {
        return Ok(known.clone());
    }
    let made = compute()?;
    cache.insert(key, made.clone());
    Ok(made)
}

/// What depends on the parts of a state that properties read.
#[derive(Default)]
pub struct Reads {
    fields: Vec<Vec<usize>>,
    whole: Vec<bool>,
    pub history: bool,
    pub ledger: bool,
    pub messages: bool,
    layouts: Map<i64, Arc<Layout>>,
    locals: Map<(usize, u32), Arc<Local>>,
    verdicts: Map<u64, (bool, u32)>,
    fine_steps: Map<(u64, u64), ()>,
    memories: Map<(u32, usize, u64), u32>,
}

#[derive(Default)]
struct Caches {
    events: Map<(usize, u32), Arc<[u32]>>,
    outcomes: Map<(usize, u32, u32, u32), Arc<[Outcome]>>,
    partitions: Map<u32, Arc<[(u32, u32)]>>,
    message_faults: Map<(u32, u32), i64>,
    outage_costs: Map<(u32, u32), u32>,
    paid: Map<(u32, u32), i64>,
    blocked: Map<(u32, usize, usize), bool>,
    recorded: Map<(u32, u32), u32>,
    updated: Map<(usize, u32, u32), u32>,
    lost: Map<(usize, u32, u32), bool>,
    ends: Map<u64, ()>,
    moves: Map<u32, Move>,
}

pub struct Stepper {
    pub model: Py<PyAny>,
    pub checker: Py<PyAny>,
    pub setup: Arc<Setup>,
    pub steps: u64,
    pub calls: u64,
    pub checks: u64,
    pub is_done: bool,
    pub messages: Map<u32, Message>,
    /// By number.
    pub events: Vec<Event>,
    pub values: Values,
    /// The steps of all runs, each with the index of the one before it.
    trail: Vec<(u32, u32)>,
    pub reads: Reads,
    caches: Caches,
    pub starts: Vec<Position>,
    pub at: Position,
}

impl Stepper {
    pub fn new(model: &Bound<'_, PyAny>) -> PyResult<Self> {
        let py = model.py();
        let mut made = Stepper {
            model: model.clone().unbind(),
            checker: model.getattr("checker")?.unbind(),
            setup: Arc::new(model.getattr("setup")?.extract()?),
            steps: 0,
            calls: 0,
            checks: 0,
            is_done: false,
            messages: Map::default(),
            events: Vec::new(),
            values: Values::new(model.getattr("values")?)?,
            trail: Vec::new(),
            reads: Reads::default(),
            caches: Caches::default(),
            starts: Vec::new(),
            at: Position::default(),
        };
        made.relearn(py)?;
        let initial: Vec<(Vec<u32>, Vec<u32>, u32, u32)> = ask!(py, made.model, "initial_states", ())?;
        for (start, (states, flight, ledger, history)) in initial.into_iter().enumerate() {
            made.learn(py, &flight)?;
            made.at = Position { states, flight, ledger, history, start, ..Position::default() };
            if made.admit(py, made.at.clone(), None, false)?.is_some() {
                if made.setup.has_monitor {
                    let bits;
                    (bits, made.at.memory) = ask!(py, made.checker, "watch", (0, made.at.state(), -1))?;
                    made.conclude(py, bits)?;
                }
                made.starts.push(made.at.clone());
            }
        }
        Ok(made)
    }

    fn relearn(&mut self, py: Python<'_>) -> PyResult<()> {
        let (fields, whole, history, ledger, messages) = ask!(py, self.model, "reads", ())?;
        self.reads = Reads { fields, whole, history, ledger, messages, ..Reads::default() };
        Ok(())
    }

    fn learn(&mut self, py: Python<'_>, messages: &[u32]) -> PyResult<()> {
        for &each in messages {
            cached(&mut self.messages, each, || {
                let (source, target, kind, content, queue) = ask!(py, self.model, "message", (each,))?;
                if !self.setup.nodes.contains(&source) {
                    let request = self.values.number(&content)?;
                    self.values.add_commands(request);
                }
                Ok(Message { source, target, kind, queue })
            })?;
        }
        Ok(())
    }

    /// The numbers of the steps that led to the present state.
    pub fn path(&self) -> Vec<u32> {
        let (mut steps, mut at) = (vec![0; self.at.depth], self.at.last);
        for each in steps.iter_mut().rev() {
            (*each, at) = self.trail[at as usize];
        }
        steps
    }

    fn note_step(&mut self, step: u32) {
        self.trail.push((step, self.at.last));
        (self.at.depth, self.at.last) = (self.at.depth + 1, self.trail.len() as u32 - 1);
    }

    pub fn local(&mut self, py: Python<'_>, slot: usize, state: u32) -> PyResult<Arc<Local>> {
        if let Some(known) = self.reads.locals.get(&(slot, state)) {
            return Ok(known.clone());
        }
        let (number, is_up, content): (i64, bool, Bound<'_, PyTuple>) = ask!(py, self.model, "local", (slot, state))?;
        let values = content.iter_borrowed().map(|each| self.values.number(&each)).collect::<PyResult<Vec<_>>>()?;
        let layout = cached(&mut self.reads.layouts, number, || {
            Ok(Arc::new(if number < 0 { Vec::new() } else { ask!(py, self.model, "layout", (number,))? }))
        })?;
        let column =
            |&(number, sort, at, is_core): &(_, _, usize, _)| Column { number, sort, value: values[at], is_core };
        let parts =
            layout.iter().map(|(kind, sources)| Part { kind: *kind, columns: sources.iter().map(column).collect() });
        let key = self.reads.fields[slot].iter().fold(is_up.into(), |key: u64, &each| hash_of((key, values.get(each))));
        let made = Arc::new(Local { is_up, parts: parts.collect(), key });
        self.reads.locals.insert((slot, state), made.clone());
        Ok(made)
    }

    pub fn current(&mut self, py: Python<'_>, slot: usize) -> PyResult<Arc<Local>> {
        self.local(py, slot, self.at.states[slot])
    }

    pub fn enabled(&mut self, py: Python<'_>, slot: usize, state: u32) -> PyResult<Arc<[u32]>> {
        cached(&mut self.caches.events, (slot, state), || {
            let found: Vec<u32> = ask!(py, self.model, "events", (slot, state))?;
            while found.iter().any(|&each| each as usize >= self.events.len()) {
                self.events.push(ask!(py, self.model, "event", (self.events.len(),))?);
            }
            Ok(found.into())
        })
    }

    pub fn outcomes(&mut self, py: Python<'_>, slot: usize, what: u32, which: u32) -> PyResult<Arc<[Outcome]>> {
        self.steps += 1;
        let key = (slot, self.at.states[slot], what, which);
        if let Some(known) = self.caches.outcomes.get(&key) {
            return Ok(known.clone());
        }
        self.calls += 1;
        let mut made = Vec::new();
        let outcomes: Vec<OutcomeParts> = ask!(py, self.model, "outcomes", key)?;
        for parts in outcomes {
            let (state, sent, cuts, record, cost, is_crash, is_ignored, step, updates) = parts;
            let state = u32::try_from(state).ok();
            self.learn(py, &sent)?;
            self.caches.moves.insert(step, Move { slot, what, which, index: made.len() });
            made.push(Outcome { state, sent, cuts, record, cost, is_crash, is_ignored, step, updates });
        }
        let made: Arc<[Outcome]> = made.into();
        self.caches.outcomes.insert(key, made.clone());
        Ok(made)
    }

    pub fn known(&self, slot: usize, what: u32, which: u32) -> Option<Arc<[Outcome]>> {
        self.caches.outcomes.get(&(slot, self.at.states[slot], what, which)).cloned()
    }

    pub fn peek(&mut self, py: Python<'_>, slot: usize, what: u32, which: u32) -> PyResult<Arc<[Outcome]>> {
        self.known(slot, what, which).map_or_else(|| self.outcomes(py, slot, what, which), Ok)
    }

    pub fn may_change(&self, slot: usize, outcomes: &[Outcome]) -> bool {
        outcomes.iter().any(|each| each.state != Some(self.at.states[slot]) && each.cost == 0)
    }

    pub fn is_idle(&self, slot: usize, outcome: &Outcome) -> bool {
        let is_same = outcome.state == Some(self.at.states[slot]);
        is_same && outcome.cost == 0 && outcome.record == 0 && !outcome.sent.is_empty()
    }

    pub fn note_arrival(&mut self, message: u32) {
        if self.setup.has_echoes && self.setup.nodes.contains(&self.messages[&message].source) {
            remove_first(&mut self.at.arrived, message);
            if self.at.arrived.len() == ARRIVED_MAX {
                self.at.arrived.remove(0);
            }
            self.at.arrived.push(message);
        }
    }

    pub fn moves(&self) -> Vec<Move> {
        let partition = |step| Move { slot: NOWHERE, what: PARTITION, which: step, index: 0 };
        self.path().into_iter().map(|each| self.caches.moves.get(&each).copied().unwrap_or(partition(each))).collect()
    }

    pub fn rewind(&mut self) -> Position {
        self.steps += (self.at.depth / REDONE_PER_STEP) as u64;
        let first = self.starts.iter().find(|each| each.start == self.at.start).expect("the run began there").clone();
        std::mem::replace(&mut self.at, first)
    }

    pub fn redo(&mut self, py: Python<'_>, step: Move) -> PyResult<Option<Vec<u32>>> {
        let Move { slot, what, which, index } = step;
        let is_enabled = match what {
            DELIVERY => self.is_next(py, which)?,
            EVENT => self.enabled(py, slot, self.at.states[slot])?.contains(&which),
            MESSAGE_FAULT | PARTITION => return Ok(self.redo_network_fault(py, step)?.map(|_| Vec::new())),
            _ => true,
        };
        if !is_enabled {
            return Ok(None);
        }
        let outcomes = self.peek(py, slot, what, which)?;
        let Some(outcome) = outcomes.get(index) else { return Ok(None) };
        let is_idle = self.is_idle(slot, outcome);
        let is_paid = outcome.cost == 0 || outcome.is_ignored || self.pay(py, outcome.cost)?.is_some();
        if !is_paid || self.take(py, slot, outcome, (what == DELIVERY).then_some(which))?.is_none() {
            return Ok(None);
        }
        self.at.ticks += usize::from(is_idle);
        Ok(Some(outcome.sent.clone()))
    }

    fn redo_network_fault(&mut self, py: Python<'_>, step: Move) -> PyResult<Option<Position>> {
        if step.what == MESSAGE_FAULT {
            let is_next = self.head(step.which) == Some(step.which);
            let cost = step.index as u32;
            let has_budget = cost == DROP || cost == DUPLICATE;
            if !is_next || !(has_budget || self.outage_cost(py, step.which)? == Some(cost)) {
                return Ok(None);
            }
            return self.drop_or_duplicate(py, step.which, cost);
        }
        match self.partitions(py)?.iter().find(|each| each.1 == step.which) {
            Some(&(ledger, step)) => self.take_fault(py, ledger, step, |_| ()),
            None => Ok(None),
        }
    }

    /// The fault state after paying `cost`, or None if there is no budget for it.
    pub fn pay(&mut self, py: Python<'_>, cost: u32) -> PyResult<Option<u32>> {
        let key = (self.at.ledger, cost);
        Ok(u32::try_from(cached(&mut self.caches.paid, key, || ask!(py, self.model, "pay", key))?).ok())
    }

    pub fn head(&self, message: u32) -> Option<u32> {
        if !self.at.flight.contains(&message) {
            return None;
        }
        if !self.setup.is_ordered {
            return Some(message);
        }
        let link = |each: u32| (self.messages[&each].queue, self.messages[&each].target);
        self.at.flight.iter().copied().find(|&each| link(each) == link(message))
    }

    pub fn can_arrive(&mut self, py: Python<'_>, message: u32) -> PyResult<bool> {
        let Message { source, target, .. } = self.messages[&message];
        if !self.current(py, target)?.is_up {
            return Ok(false);
        }
        let key = (self.at.ledger, source, target);
        Ok(!(self.setup.has_partitions
            && cached(&mut self.caches.blocked, key, || ask!(py, self.model, "blocked", key))?))
    }

    pub fn is_next(&mut self, py: Python<'_>, message: u32) -> PyResult<bool> {
        Ok(self.head(message) == Some(message) && self.can_arrive(py, message)?)
    }

    pub fn partitions(&mut self, py: Python<'_>) -> PyResult<Arc<[(u32, u32)]>> {
        let ledger = self.at.ledger;
        cached(&mut self.caches.partitions, ledger, || {
            ask!(py, self.model, "partitions", (ledger,)).map(|found: Vec<_>| found.into())
        })
    }

    pub fn take(
        &mut self,
        py: Python<'_>,
        slot: usize,
        outcome: &Outcome,
        message: Option<u32>,
    ) -> PyResult<Option<Position>> {
        let before = self.at.clone();
        self.note_step(outcome.step);
        let Some(state) = outcome.state else {
            let bits = ask!(py, self.model, "check_raise", (slot, outcome.step))?;
            self.conclude(py, bits)?;
            self.at = before;
            return Ok(None);
        };
        if let Some(message) = message.filter(|_| outcome.is_ignored || !self.setup.is_duplicating) {
            remove_first(&mut self.at.flight, message);
        }
        if let Some(message) = message {
            self.note_arrival(message);
        }
        if outcome.cost != 0 && !outcome.is_ignored {
            self.at.ledger = self.pay(py, outcome.cost)?.expect("the caller has checked the budget");
            self.at.faults += 1;
        }
        if outcome.is_crash {
            self.at.has_crashed = true;
            if self.setup.is_ordered {
                self.at.flight.retain(|each| {
                    let Message { source, target, .. } = self.messages[each];
                    target != slot && !(source == slot && outcome.cuts.contains(&target))
                });
            }
        }
        if !outcome.updates.is_empty() {
            self.change_connections(py, slot, state, outcome)?;
        }
        for &each in &outcome.sent {
            if !(self.setup.is_duplicating && self.at.flight.contains(&each)) {
                self.at.flight.push(each);
            }
        }
        if outcome.record != 0 && self.setup.keeps_history {
            let key = (self.at.history, outcome.record);
            self.at.history = cached(&mut self.caches.recorded, key, || ask!(py, self.model, "record", key))?;
        }
        let is_call = message.is_some_and(|each| !self.setup.nodes.contains(&self.messages[&each].source));
        self.at.idle_calls += usize::from(is_call && state == self.at.states[slot]);
        self.at.states[slot] = state;
        let moved = (outcome.cost != self.setup.reset_cost).then_some(slot);
        self.admit(py, before, moved, !outcome.is_ignored)
    }

    fn change_connections(&mut self, py: Python<'_>, slot: usize, state: u32, outcome: &Outcome) -> PyResult<()> {
        for &(peer, batch) in &outcome.updates {
            let key = (peer, self.at.states[peer], batch);
            self.at.states[peer] = cached(&mut self.caches.updated, key, || ask!(py, self.model, "updated", key))?;
        }
        for message in std::mem::take(&mut self.at.flight) {
            let key = (slot, state, message);
            let is_lost = self.messages[&message].target == slot
                && cached(&mut self.caches.lost, key, || ask!(py, self.model, "is_lost", key))?;
            if !is_lost {
                self.at.flight.push(message);
            }
        }
        Ok(())
    }

    /// The cost of losing `message` in an outage, or None if it is not in one.
    pub fn outage_cost(&mut self, py: Python<'_>, message: u32) -> PyResult<Option<u32>> {
        let key = (message, self.at.states[self.messages[&message].target]);
        let cost = cached(&mut self.caches.outage_costs, key, || ask!(py, self.model, "outage_cost", key))?;
        Ok((cost != 0 && self.pay(py, cost)?.is_some()).then_some(cost))
    }

    pub fn drop_or_duplicate(&mut self, py: Python<'_>, message: u32, cost: u32) -> PyResult<Option<Position>> {
        let Some(ledger) = self.pay(py, cost)? else { return Ok(None) };
        let key = (message, cost);
        let step = cached(&mut self.caches.message_faults, key, || ask!(py, self.model, "message_fault", key))?;
        let Ok(step) = u32::try_from(step) else { return Ok(None) };
        self.caches
            .moves
            .insert(step, Move { slot: NOWHERE, what: MESSAGE_FAULT, which: message, index: cost as usize });
        self.take_fault(py, ledger, step, |flight| {
            let index = flight.iter().position(|&each| each == message).expect("it is in flight");
            if cost != DUPLICATE {
                flight.remove(index);
            } else {
                flight.insert(index, message);
            }
        })
    }

    pub fn take_fault(
        &mut self,
        py: Python<'_>,
        ledger: u32,
        step: u32,
        change: impl FnOnce(&mut Vec<u32>),
    ) -> PyResult<Option<Position>> {
        let before = self.at.clone();
        change(&mut self.at.flight);
        self.at.ledger = ledger;
        self.at.faults += 1;
        self.note_step(step);
        self.steps += 1;
        self.admit(py, before, None, true)
    }

    pub fn check_end(&mut self, py: Python<'_>) -> PyResult<()> {
        let mut flight = self.at.flight.clone();
        flight.sort_unstable();
        let key = hash_of((&self.at.states, flight, self.at.ledger, self.at.history));
        if self.caches.ends.insert(key, ()).is_none() {
            self.checks += 1;
            let bits = ask!(py, self.checker, "check_end", (self.at.state(),))?;
            self.conclude(py, bits)?;
        }
        Ok(())
    }

    /// Checks the present state and returns `before`, or goes back there and returns None.
    fn admit(
        &mut self,
        py: Python<'_>,
        before: Position,
        slot: Option<usize>,
        is_step: bool,
    ) -> PyResult<Option<Position>> {
        let key = self.present_key(py)?;
        let is_inside;
        (is_inside, self.at.novelty) = match self.reads.verdicts.get(&key) {
            Some(&known) => known,
            None => {
                self.checks += 1;
                let (bits, novelty): (u32, u32) = ask!(py, self.checker, "check_state", (self.at.state(),))?;
                self.reads.verdicts.insert(key, (bits & OUTSIDE == 0, novelty));
                self.conclude(py, bits)?;
                (bits & OUTSIDE == 0, novelty)
            }
        };
        if !is_inside {
            self.at = before;
            return Ok(None);
        }
        if is_step && self.setup.checks_steps {
            let pair = (self.key(py, &before)?, self.present_key(py)?);
            if self.reads.fine_steps.insert(pair, ()).is_none() {
                self.checks += 1;
                let bits = ask!(py, self.checker, "check_step", (before.state(), self.at.state()))?;
                self.conclude(py, bits)?;
            }
        }
        if let Some(slot) = slot.filter(|_| self.setup.has_monitor) {
            self.watch(py, slot)?;
        }
        Ok(Some(before))
    }

    fn watch(&mut self, py: Python<'_>, slot: usize) -> PyResult<()> {
        let key = (self.at.memory, slot, self.present_key(py)?);
        if let Some(&known) = self.reads.memories.get(&key) {
            self.at.memory = known;
            return Ok(());
        }
        self.checks += 1;
        let bits;
        (bits, self.at.memory) = ask!(py, self.checker, "watch", (self.at.memory, self.at.state(), slot))?;
        self.reads.memories.insert(key, self.at.memory);
        self.conclude(py, bits)
    }

    fn present_key(&mut self, py: Python<'_>) -> PyResult<u64> {
        let at = std::mem::take(&mut self.at);
        let key = self.key(py, &at);
        self.at = at;
        key
    }

    fn key(&mut self, py: Python<'_>, at: &Position) -> PyResult<u64> {
        let mut hasher = Folded::default();
        for (slot, &state) in at.states.iter().enumerate() {
            hasher.write_u64(if self.reads.whole[slot] { state.into() } else { self.local(py, slot, state)?.key });
        }
        let Reads { history, ledger, messages, .. } = self.reads;
        (history.then_some(at.history), ledger.then_some(at.ledger), messages.then_some(&at.flight)).hash(&mut hasher);
        Ok(hasher.finish())
    }

    fn conclude(&mut self, py: Python<'_>, bits: u32) -> PyResult<()> {
        if bits & FOUND != 0 {
            self.model.call_method1(py, "note_found", (self.at.start, self.path()))?;
        }
        if bits & LEARNED != 0 {
            self.relearn(py)?;
        }
        self.is_done |= bits & DONE != 0;
        Ok(())
    }
}

pub fn remove_first(messages: &mut Vec<u32>, message: u32) {
    if let Some(index) = messages.iter().position(|&each| each == message) {
        messages.remove(index);
    }
}
