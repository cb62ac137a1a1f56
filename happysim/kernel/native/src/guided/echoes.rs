//! Echoes and take-backs; see `redeliveries.py`, which explains the constants.

use pyo3::prelude::*;

use super::Map;
use super::bursts::{DELIVERY, GuidedRuns};
use super::stepper::remove_first;

const ECHO: f64 = 0.7;
const ECHO_AGAIN: f64 = 0.9;
const TIRING: f64 = 30.0;
const LOST_MAX: usize = 4;
const CALLS_MAX: u64 = 12;
const CAUSE: f64 = 0.2;
const EFFECTIVE: f64 = 0.2;

#[derive(Clone, Copy)]
struct Record {
    tried: f64,
    changed: f64,
    taken: f64,
}

const UNTRIED: Record = Record { tried: 1.0, changed: 1.0, taken: 0.0 };

#[derive(Default)]
pub struct Echoes {
    records: Map<(Option<u32>, u32), Record>,
    is_echoing: bool,
}

impl GuidedRuns {
    pub(super) fn prefer_causes(&mut self, events: &mut Vec<u32>) {
        if !self.echoes.records.is_empty() && self.draws.chance(CAUSE) {
            let effective = self.echoes.records.iter().filter(|(_, each)| each.changed > 1.0 + EFFECTIVE * each.tried);
            let causes: Vec<_> = effective.map(|(key, _)| key.0).collect();
            let is_cause = |event: &u32| causes.contains(&Some(self.stepper.events[*event as usize].kind));
            if events.iter().any(is_cause) {
                events.retain(is_cause);
            }
        }
    }

    pub(super) fn echo(&mut self, py: Python<'_>, slot: usize, mut cause: Option<u32>, hop: usize) -> PyResult<()> {
        if self.echoes.is_echoing || self.hops == 0 || !self.paused.is_empty() || !self.setup.nodes.contains(&slot) {
            return Ok(());
        }
        let mut is_again = false;
        while !self.is_over() && self.draws.chance(if is_again { ECHO_AGAIN } else { ECHO }) {
            let Some(message) = self.effective_echo(py, slot, cause, is_again)? else { break };
            if !(self.stepper.is_next(py, message)? || self.take_back(py, message)?) {
                break;
            }
            remove_first(&mut self.waiting, message);
            let (before, outcomes) =
                (self.stepper.at.states[slot], self.stepper.outcomes(py, slot, DELIVERY, message)?);
            (cause, is_again) = (Some(self.stepper.messages[&message].kind), true);
            self.echoes.is_echoing = true;
            let taken = self.take(py, slot, &outcomes, Some(message), cause, hop.min(1))?;
            self.echoes.is_echoing = false;
            let Some(taken) = taken.filter(|each| each.state != Some(before) && !self.is_over()) else { break };
            self.note_ending(py, slot, &taken.sent)?;
        }
        Ok(())
    }

    fn effective_echo(
        &mut self,
        py: Python<'_>,
        slot: usize,
        cause: Option<u32>,
        is_again: bool,
    ) -> PyResult<Option<u32>> {
        let mut order = Vec::new();
        for each in self.stepper.at.arrived.clone() {
            let about = self.stepper.messages[&each];
            let is_due = self.pending.iter().any(|due| due.0 == each);
            if about.target == slot && !is_due && self.stepper.can_arrive(py, each)? {
                let taken = self.echoes.records.entry((cause, about.kind)).or_insert(UNTRIED).taken;
                order.push((self.draws.unit() * (1.0 + taken).sqrt(), each, about.kind));
            }
        }
        order.sort_by(|one, other| one.0.total_cmp(&other.0));
        for (_, message, kind) in order {
            let record = self.echoes.records.entry((cause, kind)).or_insert(UNTRIED);
            let known = self.stepper.known(slot, DELIVERY, message);
            let odds = if known.is_some() { 1.0 } else { record.changed / record.tried };
            let taken = if is_again && cause != Some(kind) { 0.0 } else { record.taken };
            if !self.draws.chance(odds * TIRING / (TIRING + taken)) {
                continue;
            }
            let outcomes = self.stepper.peek(py, slot, DELIVERY, message)?;
            let changes = self.stepper.may_change(slot, &outcomes);
            if known.is_none() {
                record.tried += 1.0;
                record.changed += f64::from(changes);
            }
            if changes {
                record.taken += 1.0;
                return Ok(Some(message));
            }
        }
        Ok(None)
    }

    fn take_back(&mut self, py: Python<'_>, message: u32) -> PyResult<bool> {
        let moves = self.stepper.moves();
        let Some(cut) = moves.iter().rposition(|each| (each.what, each.which) == (DELIVERY, message)) else {
            return Ok(false);
        };
        let (old, calls, mut lost) = (self.stepper.rewind(), self.stepper.calls, 0);
        for (number, &each) in moves.iter().enumerate() {
            if number == cut {
                self.send_idly(py, Some(message))?;
            }
            let is_left_out = number == cut && self.lacks(&[message], Some(message));
            lost += usize::from(is_left_out || self.stepper.redo(py, each)?.is_none());
            if lost > LOST_MAX || self.stepper.calls > calls + CALLS_MAX {
                self.stepper.at = old;
                return Ok(false);
            }
        }
        if !self.stepper.is_next(py, message)? {
            self.stepper.at = old;
            return Ok(false);
        }
        self.stepper.at.ticks = self.stepper.at.ticks.max(old.ticks).min(self.stepper.at.depth);
        self.waiting = self.stepper.at.flight.clone();
        for &(each, _) in &self.pending {
            remove_first(&mut self.waiting, each);
        }
        Ok(true)
    }
}
