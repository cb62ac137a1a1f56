//! Boxes, and the box that follows a move.

use pyo3::prelude::*;

use super::closures::{Key, Move};
use super::interning::has;
use super::model::{Model, NONE, Outcome};
use super::process::Process;

/// See `contract.Start`.
#[derive(FromPyObject)]
pub struct Start {
    pub states: Vec<u32>,
    once: Vec<u32>,
    repeating: Vec<u32>,
    crashes_left: u32,
    shared: u32,
}

/// The crashes left and the shared state; a set and an inbox for each process; its known messages.
pub struct StateBox(pub Vec<u32>);

impl Clone for StateBox {
    fn clone(&self) -> Self {
        StateBox(self.0.clone())
    }

    fn clone_from(&mut self, other: &Self) {
        self.0.clone_from(&other.0);
    }
}

impl StateBox {
    pub fn width(processes: usize) -> usize {
        2 + 3 * processes
    }

    pub fn key_width(processes: usize) -> usize {
        2 + 2 * processes
    }

    /// All but the known messages, which follow from the rest.
    pub fn key(&self) -> &[u32] {
        &self.0[..self.known_at(0)]
    }

    pub fn crashes_left(&self) -> u32 {
        self.0[0]
    }

    pub fn shared(&self) -> u32 {
        self.0[1]
    }

    pub fn set(&self, slot: usize) -> u32 {
        self.0[Self::set_at(slot)]
    }

    pub fn inbox(&self, slot: usize) -> u32 {
        self.0[Self::inbox_at(slot)]
    }

    fn set_at(slot: usize) -> usize {
        2 + 2 * slot
    }

    pub fn inbox_at(slot: usize) -> usize {
        3 + 2 * slot
    }

    fn known_at(&self, slot: usize) -> usize {
        Self::key_width(self.0.len() / 3) + slot
    }

    fn closure_key(&self, slot: usize) -> Key {
        Key {
            members: self.set(slot),
            inbox: self.inbox(slot),
            crashes_left: self.crashes_left(),
            known: self.0[self.known_at(slot)],
        }
    }
}

pub struct Boxes {
    pub processes: Vec<Process>,
    messages: Vec<u32>,
}

impl Boxes {
    pub fn new(count: usize) -> Self {
        Boxes { processes: (0..count).map(Process::new).collect(), messages: Vec::new() }
    }

    /// Returns the box of all that can follow `start` before something new is sent.
    pub fn initial(&mut self, model: &mut Model, start: &Start) -> Outcome<StateBox> {
        let mut first = StateBox(vec![0; StateBox::width(self.processes.len())]);
        first.0[..2].copy_from_slice(&[start.crashes_left, start.shared]);
        for (slot, process) in self.processes.iter_mut().enumerate() {
            let mut pending = Vec::new();
            for &message in &start.once {
                if model.target(message)? == slot {
                    pending.push(message);
                }
            }
            let member = process.member(model, start.states[slot], &pending)?;
            first.0[StateBox::set_at(slot)] = process.set_of(&mut vec![(member, 0)])?;
        }
        for &message in &start.repeating {
            self.add_to_inbox(model, &mut first, message)?;
        }
        self.settle(model, &mut first, 0)?;
        Ok(first)
    }

    /// Changes `now` by a move of process `slot`. Returns false if a budget forbids it.
    pub fn take(&mut self, model: &mut Model, now: &mut StateBox, slot: usize, by: Move) -> Outcome<bool> {
        let shared = model.changed(now.shared(), by.label.change)?;
        if shared == NONE {
            return Ok(false);
        }
        let crashes_left = now.crashes_left() - by.crashes;
        now.0[..2].copy_from_slice(&[crashes_left, shared]);
        now.0[StateBox::set_at(slot)] = by.after;
        for at in 0..model.sends.get(by.label.sends).len() {
            let message = model.sends.get(by.label.sends)[at];
            if by.label.repeats {
                self.add_to_inbox(model, now, message)?;
            } else {
                let target = model.target(message)?;
                let after = self.processes[target].put(model, now.set(target), message)?;
                now.0[StateBox::set_at(target)] = after;
            }
        }
        self.settle(model, now, slot)?;
        Ok(true)
    }

    /// Returns the number of the closure of process `slot` in `now`.
    pub fn closure(&mut self, model: &mut Model, now: &StateBox, slot: usize) -> Outcome<u32> {
        self.processes[slot].close(model, now.closure_key(slot))
    }

    fn add_to_inbox(&mut self, model: &mut Model, now: &mut StateBox, message: u32) -> PyResult<()> {
        let slot = model.target(message)?;
        let inbox = self.processes[slot].inboxes.with(now.inbox(slot), &[message])?;
        now.0[StateBox::inbox_at(slot)] = inbox;
        Ok(())
    }

    /// Closes the sets of `now`, from the process `first` on, and drops its dead messages.
    fn settle(&mut self, model: &mut Model, now: &mut StateBox, first: usize) -> Outcome<()> {
        let count = self.processes.len();
        model.ticks += model.prices.successor * count as u64;
        let (mut slot, mut unchanged) = (first, 0);
        while unchanged < count {
            let number = self.closure(model, now, slot)?;
            let closure = &self.processes[slot].closures.all[number as usize];
            let (key, unknown, known_at) = (closure.key, closure.unknown, now.known_at(slot));
            (now.0[StateBox::set_at(slot)], now.0[known_at]) = (key.members, key.known);
            self.find_known(model, now, slot, unknown)?;
            let process = &mut self.processes[slot];
            if !self.messages.is_empty() {
                now.0[known_at] = process.closures.known.with(key.known, &self.messages)?;
                continue;
            }
            let eager = process.eager(model, number)?;
            if eager == NONE {
                (slot, unchanged) = (if slot + 1 == count { 0 } else { slot + 1 }, unchanged + 1);
                continue;
            }
            unchanged = 0;
            for at in 0..process.closures.lists.get(eager).len() {
                self.add_to_inbox(model, now, self.processes[slot].closures.lists.get(eager)[at])?;
            }
        }
        for (slot, process) in self.processes.iter_mut().enumerate() {
            let inbox = process.without_dead(model, now.set(slot), now.inbox(slot))?;
            now.0[StateBox::inbox_at(slot)] = inbox;
        }
        Ok(())
    }

    /// Sets `messages` to those of the list `unknown` of `sender` that are in an inbox, or dead.
    fn find_known(&mut self, model: &mut Model, now: &StateBox, sender: usize, unknown: u32) -> PyResult<()> {
        self.messages.clear();
        for at in 0..self.processes[sender].closures.lists.get(unknown).len() {
            let message = self.processes[sender].closures.lists.get(unknown)[at];
            let slot = model.target(message)?;
            let receiver = &mut self.processes[slot];
            if has(receiver.inboxes.get(now.inbox(slot)), message) || receiver.is_dead(model, now.set(slot), message)? {
                self.messages.push(message);
            }
        }
        Ok(())
    }
}
