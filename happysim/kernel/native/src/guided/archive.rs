//! The states from which runs restart; see `archive.py`, which explains the constants.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

use super::stepper::Position;
use super::{Draws, Map};

const FAULT_COST: usize = 3;
const IDLE_CALL_COST: usize = 100;
const COST_SCALE: f64 = 50.0;
const SLACK: usize = 15;
const HIT: f64 = 5.0;
const FRUITFUL_USE: f64 = 0.6;
const FULL_FAMILY: usize = 40;
const OUTDATED: f64 = 2.3;

pub fn cost_of(at: &Position) -> usize {
    at.depth - at.ticks + FAULT_COST * at.faults + IDLE_CALL_COST * at.idle_calls
}

pub struct Snapshot {
    pub at: Position,
    pub waiting: Vec<u32>,
    pub pending: Vec<u32>,
    pub actor: usize,
}

struct Entry {
    cost: usize,
    snapshot: Arc<Snapshot>,
    uses: f64,
    uses_before: f64,
    hits: u32,
    version: u32,
}

impl Entry {
    fn priority(&self, draws: &mut Draws) -> f64 {
        let wear = 1.0 + self.uses + HIT * f64::from(self.hits).sqrt();
        wear * (1.0 + draws.unit()) * (1.0 + self.cost as f64 / COST_SCALE)
    }
}

#[derive(Default)]
struct Family {
    weight: f64,
    columns: u64,
    numbers: Map<u64, u32>,
    entries: Vec<Entry>,
    /// Positive floats have the order of their bits.
    queue: BinaryHeap<Reverse<(u64, u32, u32)>>,
}

impl Family {
    fn enqueue(&mut self, number: u32, draws: &mut Draws) {
        let entry = &self.entries[number as usize];
        self.queue.push(Reverse((entry.priority(draws).to_bits(), number, entry.version)));
    }

    fn share(&self) -> f64 {
        let Some(Reverse((_, first, _))) = self.queue.peek() else { return 0.0 };
        let first = &self.entries[*first as usize];
        let wear = 1.0 + first.uses + f64::from(first.hits).sqrt();
        self.weight * self.entries.len().min(FULL_FAMILY) as f64 / wear.sqrt()
    }
}

pub struct Lease {
    family: usize,
    columns: u64,
    number: u32,
    version: u32,
}

/// An abstract state, the index of its family, and the `Share` of that family.
pub struct Offer {
    pub family: usize,
    pub weight: f64,
    pub columns: u64,
    pub key: u64,
}

#[derive(Default)]
pub struct Archive {
    families: Vec<Family>,
    pub size: usize,
}

impl Archive {
    pub fn offer(&mut self, offer: &Offer, at: &Position, draws: &mut Draws, save: impl FnOnce() -> Arc<Snapshot>) {
        if self.families.len() <= offer.family {
            self.families.resize_with(offer.family + 1, Family::default);
        }
        let family = &mut self.families[offer.family];
        let cost = cost_of(at);
        if family.columns != offer.columns {
            *family = Family { columns: offer.columns, ..Family::default() };
        }
        family.weight = offer.weight;
        let number = *family.numbers.entry(offer.key).or_insert(family.entries.len() as u32);
        if let Some(entry) = family.entries.get_mut(number as usize) {
            entry.hits = entry.hits.saturating_add(1);
            if cost >= entry.cost {
                if entry.uses >= entry.uses_before + 1.0 && cost <= entry.cost + SLACK {
                    (entry.snapshot, entry.uses_before) = (save(), entry.uses);
                }
                return;
            }
            (entry.cost, entry.snapshot) = (cost, save());
            (entry.uses, entry.uses_before) = (0.0, 0.0);
            entry.version += 1;
        } else {
            family.entries.push(Entry { cost, snapshot: save(), uses: 0.0, uses_before: 0.0, hits: 1, version: 0 });
            self.size += 1;
        }
        family.enqueue(number, draws);
    }

    pub fn borrow(&mut self, draws: &mut Draws) -> Option<(Lease, Arc<Snapshot>)> {
        let drawn = draws.unit() * self.families.iter().fold(0.0, |sum, each| sum + each.share());
        let mut bound = 0.0;
        let index = self.families.iter().position(|each| {
            bound += each.share();
            drawn < bound
        })?;
        let family = &mut self.families[index];
        while let Some(Reverse((_, number, version))) = family.queue.pop() {
            let entry = &family.entries[number as usize];
            if entry.version != version {
                continue;
            }
            let priority = entry.priority(draws);
            if family.queue.peek().is_none_or(|next| priority <= OUTDATED * f64::from_bits(next.0.0)) {
                return Some((
                    Lease { family: index, columns: family.columns, number, version },
                    entry.snapshot.clone(),
                ));
            }
            family.queue.push(Reverse((priority.to_bits(), number, version)));
        }
        None
    }

    pub fn release(&mut self, lease: &Lease, was_fruitful: bool, draws: &mut Draws) {
        let family = &mut self.families[lease.family];
        let Some(entry) = family.entries.get_mut(lease.number as usize) else { return };
        if family.columns == lease.columns && entry.version == lease.version {
            entry.uses += if was_fruitful { FRUITFUL_USE } else { 1.0 };
            family.enqueue(lease.number, draws);
        }
    }
}
