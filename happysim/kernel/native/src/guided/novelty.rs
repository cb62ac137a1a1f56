//! The abstractions under which a state can be new; see `novelty.py`, which explains the constants.

use std::hash::Hasher;
use std::ops::Range;

use pyo3::prelude::*;

use super::archive::Offer;
use super::stepper::{Column, Local, Part, Position, Stepper};
use super::values::{LESS, SORT_SHIFT, Values, order_of};
use super::{Folded, hash_of};

const CONTEXT: usize = 0;
const USERS: usize = 1;
const TRANSITIONS: usize = 2;
const COUNTERS: usize = 3;
const QUORUMS: usize = 4;
const PAIRS: usize = 5;
const ORDERS: usize = 6;
const SHAPES: usize = 7;
const MIXED: usize = 8;
const WEIGHTS: [f64; 9] = [1.0, 8.0, 1.0, 0.3, 1.5, 14.0, 4.0, 1.2, 1.0];
const PER_LEVEL: usize = 2;
const LEVEL_RATES: [f64; 5] = [0.03, 0.1, 0.25, 0.6, 1.5];
const LEVEL_WEIGHTS: [f64; 5] = [0.4, 1.0, 1.0, 0.5, 0.6];
const MIXED_LEVELS: usize = 2;
const RESTLESS: f64 = 0.6;
const FEW: usize = 3;
const REVERSAL: u64 = 3;
const VOLATILE: u64 = 2;
const RANKED_UNTIL: u64 = 4096;
const MIRRORED: [u8; 6] = [0, 2, 1, 3, 5, 4];

pub struct Step<'a> {
    pub before: &'a Position,
    pub slot: Option<usize>,
    pub cause: Option<u32>,
    pub sent: &'a [u32],
}

#[derive(Clone, Copy, Default)]
struct Counts {
    changes: u64,
    score: u64,
    /// The hash of the steps in which the column changed.
    steps: u64,
    /// The first level that has the column. Each level includes those before it.
    level: Option<usize>,
}

#[derive(Default)]
pub struct Novelty {
    /// By column.
    counts: Vec<Counts>,
    steps: u64,
    /// The hash of each level's columns.
    levels: Vec<u64>,
    has_crashed: bool,
    /// What `observe` has found, in order. The caller passes it on to the archive.
    pub offers: Vec<Offer>,
}

impl Novelty {
    pub fn observe(&mut self, py: Python<'_>, stepper: &mut Stepper, step: &Step) -> PyResult<()> {
        self.has_crashed = stepper.at.has_crashed;
        let context = context_of(stepper, &stepper.at);
        let is_new_context = context != context_of(stepper, step.before);
        if is_new_context {
            self.add(CONTEXT, hash_of(context));
        }
        if stepper.at.novelty != step.before.novelty {
            self.add(USERS, stepper.at.novelty.into());
        }
        let setup = stepper.setup.clone();
        let has_moved =
            |slot: &usize| setup.nodes.contains(slot) && stepper.at.states[*slot] != step.before.states[*slot];
        let mover = step.slot.filter(has_moved);
        if mover.is_none() && !is_new_context {
            return Ok(());
        }
        let locals = setup.nodes.iter().map(|&each| stepper.current(py, each)).collect::<PyResult<Vec<_>>>()?;
        let parts: Vec<&Part> = locals.iter().flat_map(|each| &each.parts).collect();
        let mut first_changed = usize::MAX;
        if let Some(slot) = mover {
            let (old, new) = (stepper.local(py, slot, step.before.states[slot])?, stepper.current(py, slot)?);
            if old.is_up != new.is_up {
                first_changed = 0;
            }
            for (part, changed) in self.observe_changes(stepper, step, &old, &new) {
                self.observe_peers(&stepper.values, &parts, part, &changed);
                self.observe_orders(&stepper.values, &parts, part, &changed);
                first_changed = changed.iter().filter_map(|each| self.level_of(each)).fold(first_changed, usize::min);
            }
        }
        let is_seen = stepper.reads.history || stepper.reads.ledger || setup.has_monitor;
        for level in 0..self.levels.len() {
            let is_changed = level >= first_changed;
            let is_mixed = is_seen && level < MIXED_LEVELS && (is_changed || is_new_context);
            if is_changed || is_mixed {
                let shapes = self.shapes(&mut stepper.values, &parts, level);
                if is_mixed {
                    self.add_at(MIXED, hash_of((shapes, context)), level);
                }
                if is_changed {
                    self.add_at(SHAPES, shapes, level);
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, family: usize, key: u64) {
        self.offers.push(Offer { family, weight: WEIGHTS[family], columns: 0, key: hash_of((key, self.has_crashed)) });
    }

    fn add_at(&mut self, family: usize, key: u64, level: usize) {
        let (weight, key) = (WEIGHTS[family] * LEVEL_WEIGHTS[level], hash_of((key, self.has_crashed)));
        self.offers.push(Offer { family: family + PER_LEVEL * level, weight, columns: self.levels[level], key });
    }

    fn counts_of(&self, column: &Column) -> Option<&Counts> {
        self.counts.get(column.number as usize).filter(|each| each.changes > 0)
    }

    fn level_of(&self, column: &Column) -> Option<usize> {
        self.counts_of(column)?.level
    }

    fn observe_changes<'a>(
        &mut self,
        stepper: &mut Stepper,
        step: &Step,
        old: &Local,
        new: &'a Local,
    ) -> Vec<(&'a Part, Vec<Column>)> {
        let is_fault = old.is_up != new.is_up;
        self.steps += u64::from(!is_fault);
        let mut is_due = !is_fault && self.steps <= RANKED_UNTIL && self.steps.is_power_of_two();
        let (changes, mut effects) = (new.changes_since(old), Vec::new());
        for &(column, before) in changes.iter().flat_map(|each| &each.1) {
            let order = stepper.values.compare(before, column.value);
            effects.push((column.number, order));
            if let Some(size) = stepper.values.measure(column.value) {
                self.add(COUNTERS, hash_of((column.number, size)));
            }
            if !is_fault {
                is_due |= self.counts_of(&column).is_none();
                self.count(&mut stepper.values, column, order);
            }
        }
        if is_due {
            self.rank();
        }
        let mut sent: Vec<u32> = step.sent.iter().map(|each| stepper.messages[each].kind).collect();
        sent.sort_unstable();
        sent.dedup();
        effects.sort_unstable();
        self.add(TRANSITIONS, hash_of((step.cause, sent, effects)));
        changes.into_iter().map(|(part, changed)| (part, changed.into_iter().map(|each| each.0).collect())).collect()
    }

    fn count(&mut self, values: &mut Values, column: Column, order: u8) {
        if self.steps > RANKED_UNTIL && self.counts_of(&column).is_some() {
            return;
        }
        let is_reversal = order > LESS && values.shape(column.sort, column.value).1.is_empty();
        self.counts.resize(self.counts.len().max(column.number as usize + 1), Counts::default());
        let counts = &mut self.counts[column.number as usize];
        counts.changes += 1;
        counts.steps = hash_of((counts.steps, self.steps));
        counts.score += (if is_reversal { REVERSAL } else { 1 }) * if column.is_core { 1 } else { VOLATILE };
    }

    fn rank(&mut self) {
        let counts = &mut self.counts;
        let (mut ranking, mut seen): (Vec<_>, _) =
            ((0..counts.len()).filter(|&each| counts[each].changes > 0).collect(), Vec::new());
        ranking.sort_unstable_by_key(|&each| (counts[each].score, each));
        ranking.retain(|&each| {
            let is_first = !seen.contains(&counts[each].steps);
            seen.push(counts[each].steps);
            is_first
        });
        counts.iter_mut().for_each(|each| each.level = None);
        let (steps, mut size, mut total, mut columns) = (self.steps.min(RANKED_UNTIL) as f64, 0, 0.0, 0);
        self.levels.clear();
        for rate in LEVEL_RATES {
            let before = size;
            for &column in &ranking[before..] {
                let changes = counts[column].changes as f64;
                let is_needed = size == before && (size < FEW || changes < RESTLESS * steps);
                if !is_needed && total + changes > rate * steps {
                    break;
                }
                counts[column].level = Some(self.levels.len());
                (size, total, columns) = (size + 1, total + changes, columns ^ hash_of(column));
            }
            if size > before {
                self.levels.push(columns);
            }
        }
    }

    fn is_watched(&self, column: &Column) -> bool {
        self.counts_of(column).is_some_and(|each| column.is_core || each.level.is_some())
    }

    fn observe_peers(&mut self, values: &Values, parts: &[&Part], part: &Part, changed: &[Column]) {
        let columns: Vec<&Column> = part.columns.iter().filter(|each| self.is_watched(each)).collect();
        let mut rows = Vec::with_capacity(columns.len() * parts.len());
        for peer in parts.iter().filter(|&&each| !std::ptr::eq(each, part) && each.kind == part.kind) {
            let relation = |each: &&Column| values.relation(each.value, peer.value(each.number).unwrap_or(each.value));
            rows.extend(columns.iter().map(relation));
        }
        for (at, column) in columns.iter().enumerate() {
            if column.is_core {
                let census = rows.chunks(columns.len()).fold(0u64, |sum, row| sum.wrapping_add(1 << (10 * row[at])));
                for each in changed {
                    self.add(QUORUMS, hash_of((each.number, column.number, census)));
                }
            }
            for row in rows.chunks(columns.len()).filter(|_| changed.contains(column)) {
                for other in (0..columns.len()).filter(|&other| other != at) {
                    let (first, last) = (at.min(other), at.max(other));
                    let seen = [row[first], row[last]];
                    let [a, b] = seen.min(seen.map(|each| MIRRORED[usize::from(each)]));
                    self.add(PAIRS, hash_of((columns[first].number, columns[last].number, u32::from(8 * a + b))));
                }
            }
        }
    }

    fn observe_orders(&mut self, values: &Values, parts: &[&Part], part: &Part, changed: &[Column]) {
        for column in changed {
            let Some(size) = values.measure(column.value).filter(|_| self.is_watched(column)) else { continue };
            let others = parts.iter().filter(|&&each| std::ptr::eq(each, part) || each.kind != part.kind);
            for each in others.flat_map(|other| &other.columns).filter(|each| each.number != column.number) {
                if let Some(theirs) = values.measure(each.value).filter(|_| self.is_watched(each)) {
                    self.add(ORDERS, hash_of((column.number, each.number, u32::from(order_of(size, theirs)))));
                }
            }
        }
    }

    /// The `joint` of the sorted projections of `parts`.
    fn shapes(&self, values: &mut Values, parts: &[&Part], level: usize) -> u64 {
        let (mut integers, mut projections) = (Vec::with_capacity(64), Vec::with_capacity(parts.len()));
        for part in parts {
            let (mut templates, start) = (Folded::default(), integers.len());
            templates.write_u32(part.kind);
            for column in part.columns.iter().filter(|each| self.level_of(each).is_some_and(|own| own <= level)) {
                let shape = values.shape(column.sort, column.value);
                templates.write_u32(column.number);
                templates.write_u64(shape.0);
                integers.extend_from_slice(&shape.1);
            }
            projections.push((templates.finish(), start..integers.len()));
        }
        projections.sort_unstable_by_key(|(templates, own)| (*templates, &integers[own.clone()]));
        joint(&projections, &integers)
    }
}

fn context_of(stepper: &Stepper, at: &Position) -> (u32, u32, u32) {
    (at.history * u32::from(stepper.reads.history), at.memory, at.ledger * u32::from(stepper.reads.ledger))
}

/// Each of `projections` is the hash of some templates, and the range of their `integers`.
fn joint(projections: &[(u64, Range<usize>)], integers: &[u64]) -> u64 {
    let (mut hasher, mut commands, mut ranked) = (Folded::default(), Vec::new(), Vec::with_capacity(32));
    let mut note = |each: u64| {
        if let Err(at) = ranked.binary_search(&each) {
            ranked.insert(at, each);
        }
    };
    for &each in integers.iter().filter(|&each| each >> SORT_SHIFT != 0) {
        note(each);
        note((each >> SORT_SHIFT << 1 | 1) << (SORT_SHIFT - 1));
    }
    for (templates, own) in projections {
        hasher.write_u64(*templates);
        for each in &integers[own.clone()] {
            hasher.write_usize(ranked.binary_search(each).unwrap_or_else(|_| {
                !commands.iter().position(|known| known == each).unwrap_or_else(|| {
                    commands.push(*each);
                    commands.len() - 1
                })
            }));
        }
    }
    hasher.finish()
}
