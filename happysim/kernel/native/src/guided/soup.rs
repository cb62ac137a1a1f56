//! Idle steps and the soup; see `flooding.py`, which explains the constants.

use pyo3::prelude::*;

use super::bursts::{DELIVERY, EVENT, GuidedRuns};
use super::stepper::Move;

const PEEK: f64 = 0.3;
const PEEK_FOR_COPY: f64 = 3.0;
const BURSTS_MIN: usize = 4;
const BURSTS_SPREAD: usize = 4;
const STIRS: usize = 30;
const TRIAL_STEPS: u64 = 300;

impl GuidedRuns {
    /// Returns each idle outcome of a step, with the messages that it sends.
    fn idle(&mut self, py: Python<'_>, step: Move, kind: u32, odds: f64) -> PyResult<Vec<(Move, Vec<u32>)>> {
        let Move { slot, what, which, .. } = step;
        let is_new = self.stepper.known(slot, what, which).is_none();
        let (idle, tried) = self.idleness.entry((what, kind)).or_insert((1.0, 1.0));
        if is_new && !self.draws.chance(odds * *idle / *tried) {
            return Ok(Vec::new());
        }
        let outcomes = self.stepper.peek(py, slot, what, which)?;
        let found = outcomes.iter().enumerate().filter(|each| self.stepper.is_idle(slot, each.1));
        let found: Vec<_> = found.map(|(index, each)| (Move { index, ..step }, each.sent.clone())).collect();
        if is_new {
            (*idle, *tried) = (*idle + f64::from(!found.is_empty()), *tried + 1.0);
        }
        Ok(found)
    }

    pub(super) fn lacks(&self, sent: &[u32], copied: Option<u32>) -> bool {
        let flight = &self.stepper.at.flight;
        match copied {
            Some(message) => sent.contains(&message) && flight.iter().filter(|&&each| each == message).count() < 2,
            None => sent.iter().any(|each| !flight.contains(each)),
        }
    }

    pub(super) fn send_idly(&mut self, py: Python<'_>, copied: Option<u32>) -> PyResult<()> {
        let odds = if copied.is_some() { PEEK_FOR_COPY } else { PEEK };
        for &slot in &self.setup.clone().nodes {
            for &which in self.stepper.enabled(py, slot, self.stepper.at.states[slot])?.iter() {
                let kind = self.stepper.events[which as usize].kind;
                for (first, sent) in self.idle(py, Move { slot, what: EVENT, which, index: 0 }, kind, odds)? {
                    if self.lacks(&sent, copied) {
                        self.stepper.redo(py, first)?;
                    }
                    for each in if self.setup.is_ordered { Vec::new() } else { sent } {
                        self.reply_idly(py, first, each, copied, odds)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn reply_idly(&mut self, py: Python<'_>, first: Move, which: u32, copied: Option<u32>, odds: f64) -> PyResult<()> {
        let (slot, kind) = (self.target(which), self.stepper.messages[&which].kind);
        if copied.is_some_and(|each| self.stepper.messages[&each].source != slot)
            || !self.stepper.can_arrive(py, which)?
        {
            return Ok(());
        }
        for (reply, sent) in self.idle(py, Move { slot, what: DELIVERY, which, index: 0 }, kind, odds)? {
            if self.lacks(&sent, copied) && self.stepper.redo(py, first)?.is_some() {
                self.stepper.redo(py, reply)?;
            }
        }
        Ok(())
    }

    pub(super) fn run_with_soup(&mut self, py: Python<'_>) -> PyResult<bool> {
        if self.stepper.steps > TRIAL_STEPS && self.idleness.values().all(|each| each.0 == 1.0) {
            return Ok(false);
        }
        let first = self.stepper.starts[self.draws.below(self.stepper.starts.len())].clone();
        self.restart(first, Vec::new(), 0);
        self.send_idly(py, None)?;
        for _ in 0..BURSTS_MIN + self.draws.below(BURSTS_SPREAD) {
            if !self.is_over() && self.trigger(py, 0.0)? {
                self.spread(py)?;
            }
        }
        self.stir(py)?;
        self.drain(py)?;
        Ok(true)
    }

    fn stir(&mut self, py: Python<'_>) -> PyResult<()> {
        self.hops = 0;
        for _ in 0..STIRS {
            let mut options = Vec::new();
            for &each in &self.stepper.at.flight {
                let (slot, stepper) = (self.target(each), &self.stepper);
                let is_open = stepper.known(slot, DELIVERY, each).is_none_or(|all| stepper.may_change(slot, &all));
                if is_open && !options.contains(&each) {
                    options.push(each);
                }
            }
            if options.is_empty() || self.is_over() {
                break;
            }
            let message = options[self.draws.below(options.len())];
            self.deliver(py, message, 0)?;
        }
        Ok(())
    }
}
