//! The steps of a burst; see `bursts.py`, which explains the constants.

use std::collections::VecDeque;
use std::sync::Arc;

use pyo3::prelude::*;

use super::archive::{Archive, Snapshot};
use super::echoes::Echoes;
use super::novelty::{Novelty, Step};
use super::splices::Class;
use super::stepper::{DROP, DUPLICATE, Event, Outcome, Position, Setup, Stepper, remove_first};
use super::{Draws, Map};

const HOPS_MIN: usize = 2;
const HOPS_SPREAD: usize = 8;
const STEPS: usize = 12;
const COMPLETE: f64 = 0.1;
const HOPS_MAX: usize = 30;
const DEPTH_FIRST: f64 = 0.5;
const SAME_GROUP: f64 = 0.15;
const REGROUP: f64 = 0.6;
const EVERYONE: f64 = 0.1;
const MAJORITY: f64 = 0.65;
const ONE: f64 = 0.1;
const MEMBER: f64 = 0.6;
const FOLLOW_ALONE: f64 = 0.9;
const FOLLOW: f64 = 0.45;
const COUNT_DOWN: f64 = 0.9;
const TICKS_MAX: u32 = 40;
const END_AT_RESPONSE: f64 = 0.4;
const CRASH_INSIDE: f64 = 0.04;
const MESSAGE_FAULT: f64 = 0.08;
const DROP_IN_THE_WAY: f64 = 0.3;

/// What `Model.outcomes` can be asked for.
pub const DELIVERY: u32 = 0;
pub const EVENT: u32 = 1;
pub const FAULT: u32 = 2;

/// Whether a pending item is the complement of an event's number, and not a message.
pub fn is_event(item: u32) -> bool {
    item >> 31 != 0
}

#[pyclass]
pub struct GuidedRuns {
    pub(super) draws: Draws,
    pub(super) stepper: Stepper,
    pub(super) setup: Arc<Setup>,
    pub(super) archive: Archive,
    novelty: Novelty,
    pub(super) waiting: Vec<u32>,
    pub(super) pending: VecDeque<(u32, usize)>,
    pub(super) group: Vec<bool>,
    pub(super) actor: usize,
    pub(super) hops: usize,
    pub(super) uses_up: bool,
    pub(super) steps_max: u64,
    countdowns: Map<u32, (f64, f64)>,
    pub(super) paused: Vec<usize>,
    pub(super) more_hops: usize,
    pub(super) held: Vec<u32>,
    pub(super) idleness: Map<(u32, u32), (f64, f64)>,
    pub(super) echoes: Echoes,
    pub(super) classes: Vec<Class>,
}

impl GuidedRuns {
    pub(super) fn of(stepper: Stepper, draws: Draws) -> Self {
        GuidedRuns {
            draws,
            setup: stepper.setup.clone(),
            stepper,
            archive: Archive::default(),
            novelty: Novelty::default(),
            waiting: Vec::new(),
            pending: VecDeque::new(),
            group: Vec::new(),
            actor: 0,
            hops: 0,
            uses_up: false,
            steps_max: 0,
            countdowns: Map::default(),
            paused: Vec::new(),
            more_hops: 0,
            held: Vec::new(),
            idleness: Map::default(),
            echoes: Echoes::default(),
            classes: Vec::new(),
        }
    }

    pub(super) fn is_over(&self) -> bool {
        self.stepper.is_done || self.stepper.steps >= self.steps_max
    }

    pub(super) fn target(&self, message: u32) -> usize {
        self.stepper.messages[&message].target
    }

    fn observe(&mut self, py: Python<'_>, step: &Step) -> PyResult<()> {
        if self.setup.has_soup {
            return Ok(());
        }
        self.novelty.observe(py, &mut self.stepper, step)?;
        let (at, mut snapshot) = (&self.stepper.at, None);
        for offer in self.novelty.offers.drain(..) {
            let save = || {
                let pending = self.pending.iter().map(|each| each.0).collect();
                Arc::new(Snapshot { at: at.clone(), waiting: self.waiting.clone(), pending, actor: self.actor })
            };
            self.archive.offer(&offer, at, &mut self.draws, || snapshot.get_or_insert_with(save).clone());
        }
        Ok(())
    }

    pub(super) fn observe_fault(&mut self, py: Python<'_>, before: Option<Position>) -> PyResult<bool> {
        let Some(before) = &before else { return Ok(false) };
        self.observe(py, &Step { before, slot: None, cause: None, sent: &[] })?;
        Ok(true)
    }

    pub(super) fn begin(&mut self, actor: usize) {
        self.actor = actor;
        if self.draws.chance(COMPLETE) {
            self.hops = HOPS_MAX;
            self.group.fill(true);
        } else {
            self.hops = HOPS_MIN + self.draws.below(HOPS_SPREAD) + self.more_hops;
            self.regroup(actor);
        }
    }

    fn regroup(&mut self, slot: usize) {
        if self.group[slot] && self.draws.chance(SAME_GROUP) {
            return;
        }
        self.group.fill(true);
        for peers in &self.setup.groups {
            let mut others: Vec<usize> = peers.iter().copied().filter(|&each| each != slot).collect();
            others.retain(|each| !self.paused.contains(each));
            let drawn = self.draws.unit();
            if drawn >= EVERYONE + MAJORITY + ONE {
                for each in others {
                    self.group[each] = self.draws.chance(MEMBER);
                }
            } else if drawn >= EVERYONE {
                let majority = peers.len() / 2 + usize::from(!peers.contains(&slot));
                while others.len() > if drawn < EVERYONE + MAJORITY { majority } else { 1 } {
                    self.group[others.remove(self.draws.below(others.len()))] = false;
                }
            }
        }
    }

    pub(super) fn route(&mut self, caused: &[u32], hop: usize) {
        for &each in caused {
            if is_event(each) || (hop < self.hops && self.group[self.target(each)]) {
                self.pending.push_back((each, hop + 1));
            } else if !(self.setup.is_duplicating && self.waiting.contains(&each)) {
                self.waiting.push(each);
            }
        }
    }

    fn end_at_response(&mut self, sent: &[u32]) {
        let responses: Vec<u32> =
            sent.iter().copied().filter(|&each| !self.setup.nodes.contains(&self.target(each))).collect();
        let kept = self.pending.iter().filter(|(each, _)| responses.contains(each)).count();
        let has_more = responses.len() < sent.len() && kept < self.pending.len();
        if 0 < kept && has_more && self.draws.chance(END_AT_RESPONSE) {
            let items = self.pending.iter().map(|&(each, _)| each);
            self.waiting.extend(items.filter(|each| !is_event(*each) && !responses.contains(each)));
            self.pending.retain(|(each, _)| responses.contains(each));
        }
    }

    fn follow(&mut self, py: Python<'_>, slot: usize, before: u32, hop: usize) -> PyResult<()> {
        let old = self.stepper.enabled(py, slot, before)?;
        let mut enabled = self.stepper.enabled(py, slot, self.stepper.at.states[slot])?.to_vec();
        enabled.retain(|each| !old.contains(each) && !self.stepper.events[*each as usize].is_timer);
        if !enabled.is_empty() {
            let follow = if self.setup.nodes.len() == 1 { FOLLOW_ALONE } else { FOLLOW };
            let first = self.draws.below(enabled.len());
            for (at, each) in enabled.into_iter().enumerate() {
                if self.draws.chance(if at == first { follow } else { follow / 2.0 }) {
                    self.pending.push_back((!each, hop + 1));
                }
            }
        }
        Ok(())
    }

    pub(super) fn spread(&mut self, py: Python<'_>) -> PyResult<()> {
        let mut left = STEPS * self.setup.slots;
        let is_depth_first = self.draws.chance(DEPTH_FIRST);
        while let Some((item, hop)) = self.next_pending(is_depth_first) {
            if left == 0 || self.is_over() {
                self.waiting.extend(Some(item).filter(|&each| !is_event(each)));
            } else if !is_event(item) {
                left -= 1;
                self.deliver(py, item, hop)?;
            } else if self.is_enabled(py, !item)? {
                left -= 1;
                if hop == 0 {
                    self.count_down(py, !item)?;
                } else {
                    self.act(py, !item, hop)?;
                }
            }
        }
        Ok(())
    }

    fn next_pending(&mut self, is_depth_first: bool) -> Option<(u32, usize)> {
        if !is_depth_first {
            return self.pending.pop_front();
        }
        let hop = self.pending.back()?.1;
        let newest = self.pending.iter().filter(|each| each.1 == hop).count();
        self.pending.remove(self.pending.len() - 1 - self.draws.below(newest))
    }

    fn is_enabled(&mut self, py: Python<'_>, event: u32) -> PyResult<bool> {
        let slot = self.stepper.events[event as usize].slot;
        Ok(self.stepper.enabled(py, slot, self.stepper.at.states[slot])?.contains(&event))
    }

    /// Returns whether the step sent a message, or None if it was not taken.
    pub(super) fn act(&mut self, py: Python<'_>, event: u32, hop: usize) -> PyResult<Option<bool>> {
        let Event { slot, kind, .. } = self.stepper.events[event as usize];
        let outcomes = self.stepper.outcomes(py, slot, EVENT, event)?;
        Ok(self.take(py, slot, &outcomes, None, Some(kind), hop)?.map(|each| !each.sent.is_empty()))
    }

    pub(super) fn count_down(&mut self, py: Python<'_>, event: u32) -> PyResult<()> {
        let Event { slot, kind, .. } = self.stepper.events[event as usize];
        let (good, bad) = self.countdowns.get(&kind).copied().unwrap_or_default();
        let repeats = self.draws.chance(COUNT_DOWN * (good + 1.0) / (good + 1.0 + bad * bad));
        let mut first = Vec::new();
        for count in 0..TICKS_MAX {
            let (before, pending) = (self.stepper.at.states[slot], self.pending.len());
            let Some(has_sent) = self.act(py, event, 0)? else { return Ok(()) };
            if !repeats || self.stepper.at.states[slot] == before || self.is_over() {
                return Ok(());
            }
            let (old, new) = (self.stepper.local(py, slot, before)?, self.stepper.current(py, slot)?);
            let changes = new.changes_since(&old).into_iter().flat_map(|each| each.1);
            let changed: Vec<u32> = changes.map(|each| each.0.number).collect();
            if has_sent || self.pending.len() > pending || (count > 0 && changed != first) {
                self.countdowns.insert(kind, (good + f64::from(count.min(1)), bad));
                return Ok(());
            }
            if !self.is_enabled(py, event)? {
                return Ok(());
            }
            first = changed;
            self.stepper.at.ticks += usize::from(good > bad);
        }
        self.countdowns.insert(kind, (good, bad + 1.0));
        Ok(())
    }

    pub(super) fn deliver(&mut self, py: Python<'_>, message: u32, hop: usize) -> PyResult<bool> {
        while let Some(head) = self.stepper.head(message).filter(|_| !self.is_over()) {
            let is_held = self.held.contains(&head) || self.paused.contains(&self.target(head));
            if !self.stepper.can_arrive(py, head)? || is_held {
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
            self.stepper.note_arrival(message);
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
        let kind = self.stepper.messages[&message].kind;
        Ok(self.take(py, slot, &outcomes, Some(message), Some(kind), hop)?.is_some())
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

    pub(super) fn take<'a>(
        &mut self,
        py: Python<'_>,
        slot: usize,
        outcomes: &'a [Outcome],
        message: Option<u32>,
        cause: Option<u32>,
        hop: usize,
    ) -> PyResult<Option<&'a Outcome>> {
        let Some(outcome) = self.choose(py, outcomes)? else { return Ok(None) };
        let Some(before) = self.stepper.take(py, slot, outcome, message)? else { return Ok(None) };
        let may_regroup = outcome.sent.len() > 1 && 0 < hop && hop < self.hops && self.hops < HOPS_MAX;
        if may_regroup && self.draws.chance(REGROUP) {
            self.regroup(slot);
        }
        self.route(&outcome.sent, hop);
        if hop < self.hops && self.setup.acting.contains(&slot) {
            self.follow(py, slot, before.states[slot], hop)?;
        }
        if self.hops < HOPS_MAX {
            self.end_at_response(&outcome.sent);
        }
        self.observe(py, &Step { before: &before, slot: Some(slot), cause, sent: &outcome.sent })?;
        if outcome.state != Some(before.states[slot]) && !self.is_over() {
            if self.setup.has_soup {
                self.send_idly(py, None)?;
            }
            if self.setup.has_echoes {
                self.echo(py, slot, cause, hop)?;
            }
        }
        Ok(Some(outcome))
    }
}
