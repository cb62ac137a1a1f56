//! Endings and splices; see `splices.py`, which explains the constants.

use std::sync::Arc;

use pyo3::prelude::*;

use super::archive::cost_of;
use super::bursts::{DELIVERY, EVENT, GuidedRuns};
use super::runs::OLD_MESSAGES;
use super::stepper::{Move, Position};

const ENDING_MAX: usize = 8;
const KEPT: usize = 6;
const SPLICE: f64 = 0.4;
const TIRING: f64 = 100.0;
const BURSTS_MIN: usize = 2;
const BURSTS_SPREAD: usize = 5;
const MORE_HOPS: usize = 4;

struct Ending {
    at: Position,
    moves: Vec<Move>,
}

pub struct Class {
    key: Vec<u32>,
    splices: f64,
    endings: Vec<Arc<Ending>>,
}

impl GuidedRuns {
    fn client(&self, of: &Move) -> Option<usize> {
        let source = (of.what == DELIVERY).then(|| self.stepper.messages[&of.which].source);
        source.filter(|each| !self.setup.nodes.contains(each))
    }

    fn kind(&self, of: &Move) -> u32 {
        match of.what {
            DELIVERY => self.stepper.messages[&of.which].kind,
            EVENT => self.stepper.events[of.which as usize].kind,
            _ => u32::MAX,
        }
    }

    pub(super) fn note_ending(&mut self, py: Python<'_>, slot: usize, sent: &[u32]) -> PyResult<()> {
        let mut moves = self.stepper.moves();
        let is_trigger = |each: &Move| each.slot == slot && (each.what != DELIVERY || self.client(each).is_some());
        let Some(first) = moves.iter().rposition(is_trigger) else { return Ok(()) };
        let mut ending = moves.split_off(first);
        ending.retain(|each| each.slot == slot);
        let mut key: Vec<u32> = sent.iter().map(|each| self.stepper.messages[each].kind).collect();
        key.sort_unstable();
        key.dedup();
        key.extend([self.kind(&ending[0]), self.kind(&ending[ending.len() - 1])]);
        let client = self.client(&ending[0]);
        if let Some(call) = moves.iter().rposition(|each| (Some(each.slot), each.what) == (client, EVENT)) {
            ending.insert(0, moves.remove(call));
        }
        if ending.len() > ENDING_MAX {
            return Ok(());
        }
        let now = self.stepper.rewind();
        for each in moves {
            self.stepper.redo(py, each)?;
        }
        let (at, mut is_alone) = (self.stepper.at.clone(), true);
        for &each in &ending {
            is_alone = is_alone && self.stepper.redo(py, each)?.is_some();
        }
        self.stepper.at = now;
        if is_alone {
            self.keep(key, Ending { at, moves: ending });
        }
        Ok(())
    }

    fn keep(&mut self, key: Vec<u32>, ending: Ending) {
        let index = self.classes.iter().position(|each| each.key == key).unwrap_or_else(|| {
            self.classes.push(Class { key, splices: 0.0, endings: Vec::new() });
            self.classes.len() - 1
        });
        let endings = &mut self.classes[index].endings;
        if endings.iter().all(|each| each.at.states != ending.at.states) {
            endings.push(Arc::new(ending));
            endings.sort_by_key(|each| cost_of(&each.at));
            endings.truncate(KEPT);
        }
    }

    pub(super) fn splice(&mut self, py: Python<'_>) -> PyResult<bool> {
        let Some(class) = self.classes.iter_mut().min_by(|one, other| one.splices.total_cmp(&other.splices)) else {
            return Ok(false);
        };
        if !self.draws.chance(SPLICE * TIRING / (TIRING + class.splices)) {
            return Ok(false);
        }
        class.splices += 1.0;
        let drawn = self.draws.unit();
        let ending = class.endings[(drawn * drawn * class.endings.len() as f64) as usize].clone();
        let slot = ending.moves[ending.moves.len() - 1].slot;
        self.restart(ending.at.clone(), ending.at.flight.clone(), slot);
        self.more_hops = MORE_HOPS;
        for _ in 0..BURSTS_MIN + self.draws.below(BURSTS_SPREAD) {
            let before = self.stepper.at.states.clone();
            self.paused = vec![slot, ending.moves[0].slot];
            if !self.is_over() && self.trigger(py, OLD_MESSAGES)? {
                self.spread(py)?;
            }
            self.paused.clear();
            if !self.is_over() && self.stepper.at.states != before {
                self.try_ending(py, slot, &ending.moves)?;
            }
        }
        self.more_hops = 0;
        Ok(true)
    }

    fn try_ending(&mut self, py: Python<'_>, slot: usize, moves: &[Move]) -> PyResult<()> {
        let saved = (self.stepper.at.clone(), self.waiting.clone());
        self.begin(slot);
        for &each in moves {
            let sent = self.stepper.redo(py, each)?.unwrap_or_default();
            self.route(&sent, 0);
        }
        self.spread(py)?;
        self.drain(py)?;
        (self.stepper.at, self.waiting) = saved;
        Ok(())
    }
}
