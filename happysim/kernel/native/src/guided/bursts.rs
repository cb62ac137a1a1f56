//! The runs of one episode; see `bursts.py`, which explains the constants.

use std::collections::VecDeque;
use std::sync::Arc;

use pyo3::prelude::*;

use super::archive::{Archive, Snapshot};
use super::novelty::{Novelty, Step};
use super::stepper::{ask, remove_first, Outcome, Position, Setup, Stepper, DROP, DUPLICATE};
use super::Draws;
use crate::random::Random;

const BURSTS: u32 = 2;
const LONG_RUN: f64 = 0.06;
const HOPS_MIN: usize = 2;
const HOPS_SPREAD: usize = 8;
const DELIVERIES: usize = 12;
const DRAIN_STEPS: u32 = 100;
const FROM_START: f64 = 0.02;
const RESUME: f64 = 0.6;
const USE_UP: f64 = 0.7;
const CRASH: f64 = 0.1;
const PARTITION: f64 = 0.15;
const UNSEEN_PARTITION: f64 = 0.002;
const OLD_MESSAGE: f64 = 0.18;
const BY_KIND: f64 = 0.5;
const DEPTH_FIRST: f64 = 0.5;
const SAME_GROUP: f64 = 0.3;
const EVERYONE: f64 = 0.1;
const MAJORITY: f64 = 0.65;
const ONE_OTHER: f64 = 0.1;
const MEMBER: f64 = 0.6;
const REGROUP: f64 = 0.3;
const PROBE: f64 = 0.6;
const OF_DOWN_NODE: f64 = 0.8;
const RESTART_AT_ONCE: f64 = 0.7;
const CRASH_INSIDE: f64 = 0.04;
const MESSAGE_FAULT: f64 = 0.08;
const DROP_IN_THE_WAY: f64 = 0.3;
const ANY_MESSAGE: f64 = 0.1;
const ANY_DUPLICATE: f64 = 0.4;
const LOSE_LATE: f64 = 0.6;
const LOSE_ONE: f64 = 0.7;

/// What `Model.outcomes` can be asked for.
const DELIVERY: u32 = 0;
const EVENT: u32 = 1;
const FAULT: u32 = 2;

#[pyclass]
pub struct GuidedRuns {
    draws: Draws,
    stepper: Stepper,
    setup: Arc<Setup>,
    archive: Archive,
    novelty: Novelty,
    waiting: Vec<u32>,
    pending: VecDeque<(u32, usize)>,
    urgent: Vec<u32>,
    group: Vec<bool>,
    actor: usize,
    hops: usize,
    uses_up: bool,
    steps_max: u64,
}

#[pymethods]
impl GuidedRuns {
    /// `seed` is in words of 64 bits, the lowest first.
    #[new]
    fn new(model: &Bound<'_, PyAny>, seed: Vec<u64>, stream: &str) -> PyResult<Self> {
        let stepper = Stepper::new(model)?;
        Ok(GuidedRuns {
            draws: Draws(Random::new(&seed, stream)),
            setup: stepper.setup.clone(),
            stepper,
            archive: Archive::default(),
            novelty: Novelty::default(),
            waiting: Vec::new(),
            pending: VecDeque::new(),
            urgent: Vec::new(),
            group: Vec::new(),
            actor: 0,
            hops: 0,
            uses_up: false,
            steps_max: 0,
        })
    }

    fn counts(&self) -> (u64, u64, u64, usize) {
        (self.stepper.steps, self.stepper.calls, self.stepper.checks, self.archive.size)
    }

    fn steps(&self) -> Vec<u32> {
        self.stepper.at.steps.clone()
    }

    fn start(&self) -> usize {
        self.stepper.at.start
    }

    fn run(&mut self, py: Python<'_>, steps_max: u64) -> PyResult<i64> {
        let size = self.archive.size;
        if self.stepper.starts.is_empty() {
            return Ok(-1);
        }
        self.steps_max = steps_max;
        self.stepper.steps += 1;
        let borrowed = if self.draws.chance(FROM_START) { None } else { self.archive.borrow(&mut self.draws) };
        let snapshot = match &borrowed {
            Some((_, snapshot)) => snapshot.clone(),
            None => {
                let at = self.stepper.starts[self.draws.below(self.stepper.starts.len())].clone();
                Arc::new(Snapshot { waiting: at.flight.clone(), at, pending: Vec::new(), actor: 0 })
            }
        };
        (self.stepper.at, self.waiting, self.actor) = (snapshot.at.clone(), snapshot.waiting.clone(), snapshot.actor);
        self.group = vec![false; self.setup.slots];
        self.uses_up = self.setup.has_patience || (self.setup.uses_up && self.draws.chance(USE_UP));
        let mut bursts = BURSTS;
        while bursts < 64 * BURSTS && self.draws.chance(LONG_RUN) {
            bursts *= 4;
        }
        self.resume(py, &snapshot.pending)?;
        while bursts > 0 && !self.is_over() && self.trigger(py)? {
            self.spread(py)?;
            bursts -= 1;
        }
        if self.setup.checks_ends {
            self.drain(py)?;
        }
        if let Some((lease, _)) = borrowed {
            self.archive.release(&lease, self.archive.size > size, &mut self.draws);
        }
        Ok(self.stepper.at.steps.len() as i64)
    }
}

impl GuidedRuns {
    fn is_over(&self) -> bool {
        self.stepper.is_done || self.stepper.steps >= self.steps_max
    }

    fn target(&self, message: u32) -> usize {
        self.stepper.messages[&message].target
    }

    fn begin(&mut self, actor: usize) {
        (self.actor, self.hops) = (actor, HOPS_MIN + self.draws.below(HOPS_SPREAD));
        self.regroup(actor);
    }

    fn regroup(&mut self, slot: usize) {
        if self.group[slot] && self.draws.chance(SAME_GROUP) {
            return;
        }
        let drawn = self.draws.unit();
        self.group.fill(true);
        let mut others: Vec<usize> = self.setup.nodes.iter().copied().filter(|&each| each != slot).collect();
        if drawn < EVERYONE {
            return;
        }
        if drawn >= EVERYONE + MAJORITY + ONE_OTHER {
            for each in others {
                self.group[each] = self.draws.chance(MEMBER);
            }
            return;
        }
        let members = if drawn < EVERYONE + MAJORITY { self.setup.nodes.len() / 2 } else { 1 };
        while others.len() > members {
            self.group[others.remove(self.draws.below(others.len()))] = false;
        }
    }

    fn resume(&mut self, py: Python<'_>, pending: &[u32]) -> PyResult<()> {
        if self.novelty.has_suspects() && self.draws.chance(PROBE) {
            self.probe(py, self.actor)?;
        }
        if !pending.is_empty() && self.draws.chance(RESUME) {
            self.begin(self.actor);
            self.route(pending, 0);
            return self.spread(py);
        }
        self.waiting.extend(pending);
        self.hops = 0;
        self.spread(py)
    }

    fn trigger(&mut self, py: Python<'_>) -> PyResult<bool> {
        if self.setup.has_partitions && self.partition(py)? {
            return Ok(true);
        }
        if self.setup.has_crashes && self.crash_or_restart(py)? {
            return Ok(true);
        }
        let events = self.events(py)?;
        if !self.stepper.at.flight.is_empty() && (events.is_empty() || self.draws.chance(OLD_MESSAGE)) {
            self.old_message();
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
        if !self.node_fault(py, slot)? {
            return Ok(false);
        }
        if !down.contains(&slot) && self.draws.chance(RESTART_AT_ONCE) {
            self.node_fault(py, slot)?;
        }
        Ok(true)
    }

    fn old_message(&mut self) {
        let any = if self.setup.is_duplicating { ANY_DUPLICATE } else { ANY_MESSAGE };
        let message = if self.waiting.is_empty() || self.draws.chance(any) {
            self.stepper.at.flight[self.draws.below(self.stepper.at.flight.len())]
        } else {
            self.waiting.remove(self.draws.below(self.waiting.len()))
        };
        self.begin(self.target(message));
        self.pending.push_back((message, 0));
    }

    fn events(&mut self, py: Python<'_>) -> PyResult<Vec<(usize, u32)>> {
        let mut found = Vec::new();
        for slot in 0..self.setup.slots {
            found.extend(self.stepper.events(py, slot)?.iter().map(|&event| (slot, event)));
        }
        Ok(found)
    }

    fn pick(&mut self, mut events: Vec<(usize, u32)>) -> (usize, u32) {
        if self.draws.chance(BY_KIND) {
            let mut kinds = Vec::new();
            for &(_, event) in &events {
                if !kinds.contains(&event) {
                    kinds.push(event);
                }
            }
            let kind = kinds[self.draws.below(kinds.len())];
            events.retain(|each| each.1 == kind);
        }
        events[self.draws.below(events.len())]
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

    fn own_event(&mut self, py: Python<'_>, events: Vec<(usize, u32)>) -> PyResult<()> {
        let (mut slot, mut event) = self.pick(events);
        if self.setup.has_patience && ask(py, &self.stepper.model, "is_patient", (slot, event))? {
            let events = if self.settle(py)? { self.events(py)? } else { Vec::new() };
            if events.is_empty() {
                return Ok(());
            }
            if !events.contains(&(slot, event)) {
                (slot, event) = self.pick(events);
            }
        }
        let outcomes = self.stepper.outcomes(py, slot, EVENT, event)?;
        let is_script = self.stepper.current(py, slot)?.is_script();
        if let Some(&request) = outcomes.first().and_then(|each| each.sent.first()).filter(|_| is_script) {
            self.begin(self.target(request));
            self.hops += 1;
        } else {
            self.begin(slot);
        }
        self.take(py, slot, &outcomes, None, Some(event), 0).map(drop)
    }

    fn spread(&mut self, py: Python<'_>) -> PyResult<()> {
        let mut left = DELIVERIES * self.setup.slots;
        let is_depth_first = self.draws.chance(DEPTH_FIRST);
        while let Some((message, hop)) = self.next_message(is_depth_first) {
            if left > 0 && !self.is_over() {
                left -= 1;
                self.deliver(py, message, hop)?;
            } else {
                self.waiting.push(message);
            }
        }
        Ok(())
    }

    fn next_message(&mut self, is_depth_first: bool) -> Option<(u32, usize)> {
        if let Some(message) = self.urgent.pop() {
            return Some((message, 0));
        }
        if !is_depth_first {
            return self.pending.pop_front();
        }
        let hop = self.pending.back()?.1;
        let newest = self.pending.iter().filter(|each| each.1 == hop).count();
        self.pending.remove(self.pending.len() - 1 - self.draws.below(newest))
    }

    fn deliver(&mut self, py: Python<'_>, message: u32, hop: usize) -> PyResult<bool> {
        while let Some(head) = self.stepper.head(message).filter(|_| !self.is_over()) {
            if !self.stepper.can_arrive(py, head)? {
                self.waiting.push(message);
                return Ok(false);
            }
            if head != message {
                remove_first(&mut self.waiting, head);
            }
            let has_moved = self.lose(py, head, head != message)? || self.arrive(py, head, hop)?;
            if head == message || !has_moved {
                return Ok(has_moved);
            }
        }
        Ok(false)
    }

    fn lose(&mut self, py: Python<'_>, message: u32, is_in_the_way: bool) -> PyResult<bool> {
        let is_seen = self.setup.checks_ends || self.stepper.reads.messages || self.stepper.reads.ledger;
        if !self.setup.has_drops || !(is_in_the_way || is_seen) {
            return Ok(false);
        }
        if !self.draws.chance(if is_in_the_way { DROP_IN_THE_WAY } else { MESSAGE_FAULT }) {
            return Ok(false);
        }
        let before = self.stepper.drop_or_duplicate(py, message, DROP)?;
        self.observe_fault(py, before)
    }

    fn arrive(&mut self, py: Python<'_>, message: u32, hop: usize) -> PyResult<bool> {
        let slot = self.target(message);
        let outcomes = self.stepper.outcomes(py, slot, DELIVERY, message)?;
        if outcomes.first().is_none_or(|first| first.is_ignored && !self.uses_up) {
            if self.novelty.is_stale_suspect(py, &mut self.stepper, message)? {
                self.waiting.push(message);
            }
            return Ok(false);
        }
        if self.setup.has_duplicates && self.draws.chance(MESSAGE_FAULT) {
            let before = self.stepper.drop_or_duplicate(py, message, DUPLICATE)?;
            if self.observe_fault(py, before)? {
                if self.draws.chance(0.5) {
                    self.waiting.push(message);
                } else {
                    self.pending.push_back((message, hop));
                }
            }
        }
        self.take(py, slot, &outcomes, Some(message), None, hop)
    }

    fn node_fault(&mut self, py: Python<'_>, slot: usize) -> PyResult<bool> {
        let outcomes = self.stepper.outcomes(py, slot, FAULT, 0)?;
        self.take(py, slot, &outcomes, None, None, 0)
    }

    fn choose<'a>(&mut self, py: Python<'_>, outcomes: &'a [Outcome]) -> PyResult<Option<&'a Outcome>> {
        let is_fault = |each: &&Outcome| each.cost != 0 && !each.is_ignored;
        let mut options: Vec<_> =
            outcomes.iter().filter(|each| each.cost == 0 || (each.is_ignored && self.uses_up)).collect();
        if outcomes.iter().any(|each| is_fault(&each)) && (options.is_empty() || self.draws.chance(CRASH_INSIDE)) {
            let mut faults = Vec::new();
            for each in outcomes.iter().filter(is_fault) {
                faults.extend(self.stepper.pay(py, each.cost)?.map(|_| each));
            }
            if !faults.is_empty() {
                options = faults;
            }
        }
        Ok(options.get(if options.len() > 1 { self.draws.below(options.len()) } else { 0 }).copied())
    }

    fn take(
        &mut self,
        py: Python<'_>,
        slot: usize,
        outcomes: &[Outcome],
        message: Option<u32>,
        event: Option<u32>,
        hop: usize,
    ) -> PyResult<bool> {
        let Some(outcome) = self.choose(py, outcomes)? else { return Ok(false) };
        let Some(before) = self.stepper.take(py, slot, outcome, message)? else { return Ok(false) };
        let (is_broadcast, left) = (outcome.sent.len() > 1, self.waiting.len());
        if is_broadcast && 0 < hop && hop < self.hops && self.draws.chance(REGROUP) {
            self.regroup(slot);
        }
        self.route(&outcome.sent, hop);
        let delayed = self.waiting[left..].to_vec();
        self.observe(py, &Step { before: &before, slot: Some(slot), message, event, delayed: &delayed })?;
        if is_broadcast && self.novelty.has_suspects() && self.draws.chance(PROBE) {
            self.probe(py, slot)?;
        }
        Ok(true)
    }

    fn route(&mut self, messages: &[u32], hop: usize) {
        for &each in messages {
            if hop < self.hops && self.group[self.target(each)] {
                self.pending.push_back((each, hop + 1));
            } else if !(self.setup.is_duplicating && self.waiting.contains(&each)) {
                self.waiting.push(each);
            }
        }
    }

    fn probe(&mut self, py: Python<'_>, slot: usize) -> PyResult<()> {
        for each in std::mem::take(&mut self.waiting) {
            if self.target(each) == slot && self.novelty.is_stale_suspect(py, &mut self.stepper, each)? {
                self.urgent.push(each);
            } else {
                self.waiting.push(each);
            }
        }
        Ok(())
    }

    fn observe(&mut self, py: Python<'_>, step: &Step) -> PyResult<()> {
        self.novelty.observe(py, &mut self.stepper, step, &self.waiting)?;
        let (at, mut snapshot) = (&self.stepper.at, None);
        for offer in self.novelty.offers.drain(..) {
            let save = || {
                let pending = self.pending.iter().map(|each| each.0).collect();
                let waiting = [&self.waiting[..], &self.urgent[..]].concat();
                Arc::new(Snapshot { at: at.clone(), waiting, pending, actor: self.actor })
            };
            self.archive.offer(&offer, at, &mut self.draws, || snapshot.get_or_insert_with(save).clone());
        }
        Ok(())
    }

    fn observe_fault(&mut self, py: Python<'_>, before: Option<Position>) -> PyResult<bool> {
        let Some(before) = &before else { return Ok(false) };
        self.observe(py, &Step { before, slot: None, message: None, event: None, delayed: &[] })?;
        Ok(true)
    }

    fn drain(&mut self, py: Python<'_>) -> PyResult<()> {
        self.hops = 0;
        for _ in 0..DRAIN_STEPS {
            if self.is_over() {
                break;
            }
            if self.deliver_any(py)? {
                continue;
            }
            let events = self.events(py)?;
            if !events.is_empty() {
                let (slot, event) = events[self.draws.below(events.len())];
                let outcomes = self.stepper.outcomes(py, slot, EVENT, event)?;
                self.take(py, slot, &outcomes, None, Some(event), 0)?;
                continue;
            }
            self.stepper.check_end(py)?;
            if !self.recover(py)? {
                break;
            }
        }
        self.pending.clear();
        self.urgent.clear();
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
        let before = self.stepper.take_fault(py, ledger, step, |_| ())?;
        self.observe_fault(py, before)
    }
}
