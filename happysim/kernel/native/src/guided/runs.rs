//! The runs of one episode; see `runs.py`, which explains the constants.

use std::sync::Arc;

use pyo3::prelude::*;
use pyo3::{PyTraverseError, PyVisit};

use super::Draws;
use super::archive::Snapshot;
use super::bursts::{EVENT, FAULT, GuidedRuns, is_event};
use super::stepper::{DROP, Event, Message, Position, Stepper, ask, remove_first};
use crate::random::Random;

const BURSTS: u32 = 2;
const LONG_RUN: f64 = 0.06;
const DRAIN_STEPS: u32 = 100;
const FROM_START: f64 = 0.02;
const RESUME: f64 = 0.6;
const USE_UP: f64 = 0.7;
const CRASH: f64 = 0.1;
const PARTITION: f64 = 0.15;
const UNSEEN_PARTITION: f64 = 0.002;
pub const OLD_MESSAGES: f64 = 0.26;
const BY_KIND: f64 = 0.5;
const TOGETHER: f64 = 0.15;
const JOINS: f64 = 0.7;
const OF_DOWN_NODE: f64 = 0.8;
const RESTART_AT_ONCE: f64 = 0.7;
const LOSE_IN_OUTAGE: f64 = 0.3;
const ANY_MESSAGE: f64 = 0.1;
const ANY_DUPLICATE: f64 = 0.4;
const TO_NODE: f64 = 0.45;
const FROM_NODE: f64 = 0.25;
const IN_BACKLOG: f64 = 0.8;
const BACKLOG_MAX: usize = 12;
const LOSE_LATE: f64 = 0.6;
const LOSE_ONE: f64 = 0.7;
const OVERTAKE: f64 = 0.15;
const HELD_BURSTS_MIN: u32 = 2;
const HELD_BURSTS_SPREAD: usize = 8;

#[pymethods]
impl GuidedRuns {
    /// `seed` is in words of 64 bits, the lowest first.
    #[new]
    fn new(model: &Bound<'_, PyAny>, seed: Vec<u64>, stream: &str) -> PyResult<Self> {
        Ok(GuidedRuns::of(Stepper::new(model)?, Draws(Random::new(&seed, stream))))
    }

    fn counts(&self) -> (u64, u64, u64, usize) {
        (self.stepper.steps, self.stepper.calls, self.stepper.checks, self.archive.size)
    }

    fn steps(&self) -> Vec<u32> {
        self.stepper.path()
    }

    fn start(&self) -> usize {
        self.stepper.at.start
    }

    fn run(&mut self, py: Python<'_>, steps_max: u64) -> PyResult<i64> {
        if self.stepper.starts.is_empty() {
            return Ok(-1);
        }
        self.steps_max = steps_max;
        self.stepper.steps += 1;
        if self.setup.has_soup {
            if !self.run_with_soup(py)? {
                return Ok(-1);
            }
        } else if !self.splice(py)? {
            self.run_from_archive(py)?;
        }
        Ok(self.stepper.at.depth as i64)
    }

    fn __traverse__(&self, visit: PyVisit<'_>) -> Result<(), PyTraverseError> {
        visit.call(&self.stepper.model)?;
        visit.call(&self.stepper.checker)
    }
}

impl GuidedRuns {
    fn run_from_archive(&mut self, py: Python<'_>) -> PyResult<()> {
        let size = self.archive.size;
        let borrowed = if self.draws.chance(FROM_START) { None } else { self.archive.borrow(&mut self.draws) };
        let snapshot = match &borrowed {
            Some((_, snapshot)) => snapshot.clone(),
            None => {
                let at = self.stepper.starts[self.draws.below(self.stepper.starts.len())].clone();
                Arc::new(Snapshot { waiting: at.flight.clone(), at, pending: Vec::new(), actor: 0 })
            }
        };
        self.restart(snapshot.at.clone(), snapshot.waiting.clone(), snapshot.actor);
        let mut bursts = BURSTS;
        while bursts < 64 * BURSTS && self.draws.chance(LONG_RUN) {
            bursts *= 4;
        }
        self.resume(py, &snapshot.pending)?;
        if self.setup.has_connections && self.draws.chance(OVERTAKE) {
            self.overtake(py)?;
        }
        self.bursts(py, bursts)?;
        self.drain(py)?;
        if let Some((lease, _)) = borrowed {
            self.archive.release(&lease, self.archive.size > size, &mut self.draws);
        }
        Ok(())
    }

    fn bursts(&mut self, py: Python<'_>, mut count: u32) -> PyResult<()> {
        while count > 0 && !self.is_over() && self.trigger(py, OLD_MESSAGES)? {
            self.spread(py)?;
            count -= 1;
        }
        Ok(())
    }

    fn overtake(&mut self, py: Python<'_>) -> PyResult<()> {
        if self.stepper.at.flight.is_empty() || self.is_over() {
            return Ok(());
        }
        let late = self.stepper.at.flight[self.draws.below(self.stepper.at.flight.len())];
        if !self.end_connection(py, late)? {
            return Ok(());
        }
        let link = self.link(late);
        self.held = self.stepper.at.flight.iter().copied().filter(|&sent| self.link(sent) == link).collect();
        let (source, target) = link;
        if !self.stepper.current(py, source)?.is_up {
            self.node_fault(py, source)?;
        }
        self.spread(py)?;
        let count = HELD_BURSTS_MIN + self.draws.below(HELD_BURSTS_SPREAD) as u32;
        self.bursts(py, count)?;
        self.held.clear();
        self.begin(target);
        self.pending.push_back((late, 0));
        self.spread(py)
    }

    fn end_connection(&mut self, py: Python<'_>, message: u32) -> PyResult<bool> {
        let (source, target) = self.link(message);
        let slot = if self.setup.nodes.contains(&source) { source } else { target };
        let mut faults = self.stepper.outcomes(py, slot, FAULT, 0)?.to_vec();
        faults.retain(|fault| fault.sent.iter().any(|&notice| self.link(notice) == (source, target)));
        self.begin(slot);
        Ok(self.take(py, slot, &faults, None, None, 0)?.is_some())
    }

    fn link(&self, message: u32) -> (usize, usize) {
        let Message { source, target, .. } = self.stepper.messages[&message];
        (source, target)
    }

    pub(super) fn restart(&mut self, at: Position, waiting: Vec<u32>, actor: usize) {
        (self.stepper.at, self.waiting, self.actor) = (at, waiting, actor);
        self.group = vec![false; self.setup.slots];
        self.uses_up = self.setup.has_patience || (self.setup.uses_up && self.draws.chance(USE_UP));
    }

    fn resume(&mut self, py: Python<'_>, pending: &[u32]) -> PyResult<()> {
        if !pending.is_empty() && self.draws.chance(RESUME) {
            self.begin(self.actor);
            self.route(pending, 0);
            return self.spread(py);
        }
        self.waiting.extend(pending.iter().filter(|&&each| !is_event(each)));
        Ok(())
    }

    pub(super) fn trigger(&mut self, py: Python<'_>, old_messages: f64) -> PyResult<bool> {
        if self.setup.has_partitions && self.partition(py)? {
            return Ok(true);
        }
        if self.setup.has_crashes && self.crash_or_restart(py)? {
            return Ok(true);
        }
        let events = self.events(py)?;
        if !self.stepper.at.flight.is_empty() && (events.is_empty() || self.draws.chance(old_messages)) {
            self.old_messages();
        } else if !events.is_empty() {
            self.own_event(py, events)?;
        } else {
            return Ok(self.setup.has_crashes || self.setup.has_partitions);
        }
        Ok(true)
    }

    fn partition(&mut self, py: Python<'_>) -> PyResult<bool> {
        let is_seen = self.stepper.reads.ledger || self.setup.checks_ends;
        if !self.draws.chance(if is_seen { PARTITION } else { UNSEEN_PARTITION }) {
            return Ok(false);
        }
        let options = self.stepper.partitions(py)?;
        if options.is_empty() {
            return Ok(false);
        }
        let (ledger, step) = options[self.draws.below(options.len())];
        self.lose_in_outages(py)?;
        let before = self.stepper.take_fault(py, ledger, step, |_| ())?;
        self.observe_fault(py, before)
    }

    fn crash_or_restart(&mut self, py: Python<'_>) -> PyResult<bool> {
        let mut down = Vec::new();
        for &each in &self.setup.nodes {
            if !self.stepper.current(py, each)?.is_up {
                down.push(each);
            }
        }
        if !self.draws.chance(if down.is_empty() { CRASH } else { 3.0 * CRASH }) {
            return Ok(false);
        }
        let among = if !down.is_empty() && self.draws.chance(OF_DOWN_NODE) { &down } else { &self.setup.nodes };
        let slot = among[self.draws.below(among.len())];
        self.begin(slot);
        if self.paused.contains(&slot) || !self.node_fault(py, slot)? {
            return Ok(false);
        }
        if self.setup.has_connections && self.stepper.current(py, slot)?.is_up {
            return Ok(true);
        }
        if !down.contains(&slot) && self.draws.chance(RESTART_AT_ONCE) {
            self.node_fault(py, slot)?;
        }
        Ok(true)
    }

    fn lose_in_outages(&mut self, py: Python<'_>) -> PyResult<()> {
        if !self.setup.has_outages {
            return Ok(());
        }
        for message in self.stepper.at.flight.clone() {
            let Some(cost) = self.stepper.outage_cost(py, message)? else { continue };
            if !self.is_over() && self.draws.chance(LOSE_IN_OUTAGE) {
                let before = self.stepper.drop_or_duplicate(py, message, cost)?;
                self.observe_fault(py, before)?;
            }
        }
        Ok(())
    }

    fn node_fault(&mut self, py: Python<'_>, slot: usize) -> PyResult<bool> {
        self.lose_in_outages(py)?;
        let outcomes = self.stepper.outcomes(py, slot, FAULT, 0)?;
        Ok(self.take(py, slot, &outcomes, None, None, 0)?.is_some())
    }

    fn old_messages(&mut self) {
        let is_any = self.draws.chance(if self.setup.is_duplicating { ANY_DUPLICATE } else { ANY_MESSAGE });
        let (messages, flight) = (&self.stepper.messages, &self.stepper.at.flight);
        let among = if is_any || self.waiting.is_empty() { flight } else { &self.waiting };
        let (first, drawn) = (among[self.draws.below(among.len())], self.draws.unit());
        let Message { source, target, .. } = messages[&first];
        let is_from_node = (TO_NODE..TO_NODE + FROM_NODE).contains(&drawn);
        let mut backlog: Vec<u32> = Vec::new();
        if drawn < TO_NODE {
            let target = if drawn < TO_NODE / 2.0 { self.actor } else { target };
            backlog.extend(flight.iter().filter(|each| messages[each].target == target));
        } else if is_from_node {
            backlog.extend(among.iter().filter(|each| messages[each].source == source));
        }
        backlog.retain(|_| self.draws.chance(IN_BACKLOG));
        if backlog.is_empty() {
            backlog.push(first);
        }
        while backlog.len() > BACKLOG_MAX {
            backlog.remove(self.draws.below(backlog.len()));
        }
        self.begin(self.target(backlog[0]));
        for each in backlog {
            remove_first(&mut self.waiting, each);
            self.pending.push_back((each, 0));
            if is_from_node {
                let target = self.target(each);
                (self.group[source], self.group[target]) = (true, true);
            }
        }
    }

    fn events(&mut self, py: Python<'_>) -> PyResult<Vec<u32>> {
        let mut found = Vec::new();
        for slot in (0..self.setup.slots).filter(|each| !self.paused.contains(each)) {
            found.extend_from_slice(&self.stepper.enabled(py, slot, self.stepper.at.states[slot])?);
        }
        Ok(found)
    }

    fn pick(&mut self, events: &[u32]) -> u32 {
        let mut events = events.to_vec();
        self.prefer_causes(&mut events);
        let kind_of = |each: u32| self.stepper.events[each as usize].kind;
        if self.draws.chance(BY_KIND) {
            let mut kinds = Vec::new();
            for &each in &events {
                if !kinds.contains(&kind_of(each)) {
                    kinds.push(kind_of(each));
                }
            }
            let kind = kinds[self.draws.below(kinds.len())];
            events.retain(|&each| kind_of(each) == kind);
        }
        events[self.draws.below(events.len())]
    }

    fn own_event(&mut self, py: Python<'_>, mut events: Vec<u32>) -> PyResult<()> {
        let mut event = self.pick(&events);
        if self.setup.has_patience && ask!(py, self.stepper.model, "is_patient", (event,))? {
            events = if self.settle(py)? { self.events(py)? } else { Vec::new() };
            if events.is_empty() {
                return Ok(());
            }
            if !events.contains(&event) {
                event = self.pick(&events);
            }
        }
        let Event { slot, kind, name, .. } = self.stepper.events[event as usize];
        if !self.setup.nodes.contains(&slot) {
            let all = self.stepper.outcomes(py, slot, EVENT, event)?;
            let outcomes = if all.len() > 1 { &all[self.draws.below(all.len())..][..1] } else { &all[..] };
            let request = outcomes.first().and_then(|each| each.sent.first());
            self.begin(request.map_or(slot, |&each| self.target(each)));
            self.hops += 1;
            return self.take(py, slot, outcomes, None, Some(kind), 0).map(drop);
        }
        self.begin(slot);
        if !self.setup.has_patience && self.draws.chance(TOGETHER) {
            for each in events {
                let other = self.stepper.events[each as usize];
                if each != event && other.name == name && self.draws.chance(JOINS) {
                    self.group[other.slot] = true;
                    self.pending.push_back((!each, 0));
                }
            }
        }
        self.count_down(py, event)
    }

    fn next_arrival(&mut self, py: Python<'_>) -> PyResult<Option<u32>> {
        let left = if self.setup.is_duplicating { self.waiting.clone() } else { self.stepper.at.flight.clone() };
        for each in left {
            if self.stepper.can_arrive(py, each)? {
                return Ok(Some(each));
            }
        }
        Ok(None)
    }

    fn settle(&mut self, py: Python<'_>) -> PyResult<bool> {
        self.hops = 0;
        let mut late = if self.draws.chance(LOSE_LATE) { self.waiting.len() } else { 0 };
        for _ in 0..DRAIN_STEPS {
            let Some(message) = self.next_arrival(py)? else { return Ok(true) };
            if self.is_over() {
                break;
            }
            let is_late = self.waiting.iter().take(late).any(|&each| each == message);
            remove_first(&mut self.waiting, message);
            late -= usize::from(is_late);
            let may_be_lost = is_late && self.setup.has_drops && self.stepper.head(message) == Some(message);
            if may_be_lost && self.draws.chance(LOSE_ONE) {
                let before = self.stepper.drop_or_duplicate(py, message, DROP)?;
                if self.observe_fault(py, before)? {
                    continue;
                }
            }
            self.deliver(py, message, 0)?;
        }
        Ok(false)
    }

    pub(super) fn drain(&mut self, py: Python<'_>) -> PyResult<()> {
        self.hops = 0;
        for _ in 0..DRAIN_STEPS {
            if !self.setup.checks_ends || self.is_over() {
                break;
            }
            if self.deliver_any(py)? {
                continue;
            }
            let events = self.events(py)?;
            if !events.is_empty() {
                let event = events[self.draws.below(events.len())];
                self.act(py, event, 0)?;
                continue;
            }
            self.stepper.check_end(py)?;
            if !self.recover(py)? {
                break;
            }
        }
        self.pending.clear();
        Ok(())
    }

    fn deliver_any(&mut self, py: Python<'_>) -> PyResult<bool> {
        let mut flight = self.stepper.at.flight.clone();
        let first = self.draws.below(flight.len());
        flight.rotate_left(first);
        for each in flight {
            if self.stepper.can_arrive(py, each)? && self.deliver(py, each, 0)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn recover(&mut self, py: Python<'_>) -> PyResult<bool> {
        for &slot in &self.setup.clone().nodes {
            if !self.stepper.current(py, slot)?.is_up && self.node_fault(py, slot)? {
                return Ok(true);
            }
        }
        if !self.setup.has_partitions {
            return Ok(false);
        }
        let [(ledger, step)] = self.stepper.partitions(py)?[..] else { return Ok(false) };
        self.lose_in_outages(py)?;
        let before = self.stepper.take_fault(py, ledger, step, |_| ())?;
        self.observe_fault(py, before)
    }
}
