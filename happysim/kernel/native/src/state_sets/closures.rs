//! The closures of one process's sets under silent steps, with their moves and views.

use std::sync::Arc as Shared;

use pyo3::prelude::*;

use super::interning::{Map, Marks, Masks, Slices, grow, has, store};
use super::model::{Label, Model, NONE, Outcome};
use super::process::{Arc, Process, cheapest};

/// A set, an inbox, the crashes left and the known messages.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Key {
    pub members: u32,
    pub inbox: u32,
    pub crashes_left: u32,
    pub known: u32,
}

#[derive(Clone, Copy)]
pub struct Move {
    pub label: Label,
    pub after: u32,
    pub crashes: u32,
}

pub struct View {
    pub change: u32,
    pub is_exit: bool,
    pub transitions: u32,
}

/// `unknown` and `eager` are numbers in `Closures::lists`.
pub struct Closure {
    pub key: Key,
    pub unknown: u32,
    eager: Option<u32>,
    moves: Option<Shared<[Move]>>,
    views: Option<Shared<[View]>>,
}

/// The steps of a closure that have one label, as the next member and the crashes after it.
type Targets = (Label, Vec<(u32, u32)>);

pub struct Closures {
    pub all: Vec<Closure>,
    numbers: Map<Key, u32>,
    pub known: Masks,
    /// Sorted lists of messages.
    pub lists: Slices<u32>,
    /// For the closure at hand: the crashes or the position of each member, and for each list of
    /// sends whether it is silent or which of them are not known.
    of_members: Marks,
    of_sends: Marks,
}

impl Closures {
    pub fn new() -> Self {
        Closures {
            all: Vec::new(),
            numbers: Map::default(),
            known: Masks::new(),
            lists: Slices::new(),
            of_members: Marks::default(),
            of_sends: Marks::default(),
        }
    }

    pub fn forget(&mut self) {
        self.all.clear();
        self.numbers.clear();
    }

    /// Returns the number of the list of those `sends` that are not `known`.
    #[inline]
    fn unknown_among(&mut self, model: &mut Model, sends: u32, known: u32) -> PyResult<u32> {
        if let Some(unknown) = self.of_sends.get(sends) {
            return Ok(unknown);
        }
        let (all, known) = (model.sends.get(sends), self.known.get(known));
        let unknown = match all.iter().filter(|&&each| !has(known, each)).count() {
            0 => NONE,
            count if count == all.len() => sends,
            _ => {
                let rest: Vec<u32> = all.iter().copied().filter(|&m| !has(known, m)).collect();
                model.sends.number(&rest)?
            }
        };
        self.of_sends.set(sends, unknown);
        Ok(unknown)
    }
}

/// Iterates over those `arcs` that `inbox` and the budget allow, with the crashes after each.
#[inline]
fn allowed<'a>(
    arcs: &'a [Arc],
    inbox: &'a [u64],
    crashes: u32,
    crashes_left: u32,
) -> impl Iterator<Item = (&'a Arc, u32)> {
    let possible = arcs.iter().filter(|arc| arc.needs == NONE || has(inbox, arc.needs));
    let priced = possible.map(move |arc| (arc, crashes + arc.step.crashes));
    priced.filter(move |&(_, total)| total <= crashes_left)
}

impl Process {
    /// Returns the number of the closure of `key`.
    #[inline]
    pub fn close(&mut self, model: &mut Model, key: Key) -> Outcome<u32> {
        if let Some(&number) = self.closures.numbers.get(&key) {
            return Ok(number);
        }
        let number = self.compute_closure(model, key)?;
        store(&mut self.closures.numbers, key, number)?;
        Ok(number)
    }

    fn compute_closure(&mut self, model: &mut Model, key: Key) -> Outcome<u32> {
        model.spend(model.prices.closure)?;
        self.closures.of_members.clear();
        self.closures.of_sends.clear();
        let (mut reached, mut sendable) = (Vec::new(), Vec::new());
        for &(member, crashes) in self.sets.get(key.members) {
            if crashes <= key.crashes_left {
                self.closures.of_members.set(member, crashes);
                reached.push((member, 0));
            }
        }
        let mut waiting: Vec<u32> = reached.iter().map(|each| each.0).collect();
        while let Some(member) = waiting.pop() {
            self.prepare_arcs(model, member, key.inbox)?;
            let (closures, arcs) = (&mut self.closures, &self.members[member as usize].arcs);
            let before = closures.of_members.get(member).expect("a waiting member was reached");
            for (arc, crashes) in allowed(arcs, self.inboxes.get(key.inbox), before, key.crashes_left) {
                if arc.step.is_exit {
                    continue;
                }
                let Label { sends, change, .. } = arc.step.label;
                let is_known = closures.of_sends.get(sends).unwrap_or_else(|| {
                    let (all, known) = (model.sends.get(sends), closures.known.get(key.known));
                    sendable.extend_from_slice(all);
                    let is_known = u32::from(all.iter().all(|&each| has(known, each)));
                    closures.of_sends.set(sends, is_known);
                    is_known
                });
                let so_far = closures.of_members.get(arc.after);
                if is_known == 1 && change == NONE && so_far.is_none_or(|old| crashes < old) {
                    closures.of_members.set(arc.after, crashes);
                    waiting.push(arc.after);
                    if so_far.is_none() {
                        reached.push((arc.after, 0));
                    }
                }
            }
        }
        for (member, crashes) in &mut reached {
            *crashes = self.closures.of_members.get(*member).expect("it was reached");
        }
        let members = self.set_of(&mut reached)?;
        Ok(self.canonical(Key { members, ..key }, sendable)?)
    }

    /// Returns the closure of the closed set of `key`, in which only the `sendable` are known.
    fn canonical(&mut self, key: Key, mut sendable: Vec<u32>) -> PyResult<u32> {
        let closures = &mut self.closures;
        sendable.sort_unstable();
        sendable.dedup();
        let all_known = closures.known.get(key.known);
        let (known, unknown): (Vec<u32>, Vec<u32>) = sendable.iter().partition(|&&each| has(all_known, each));
        let key = Key { known: closures.known.with(0, &known)?, ..key };
        if let Some(&number) = closures.numbers.get(&key) {
            return Ok(number);
        }
        let (number, unknown) = (closures.all.len() as u32, closures.lists.number(&unknown)?);
        grow(&mut closures.all, Closure { key, unknown, eager: None, moves: None, views: None })?;
        store(&mut closures.numbers, key, number)?;
        Ok(number)
    }

    /// Returns the steps of the closed set `key` that are not silent, by label. `on_silent` gets the
    /// position of a member in the set, and the member and the crashes after a silent step from it.
    fn targets(
        &mut self,
        model: &mut Model,
        key: Key,
        mut on_silent: impl FnMut(usize, u32, u32),
    ) -> Outcome<Vec<Targets>> {
        self.closures.of_sends.clear();
        let mut targets: Vec<Targets> = Vec::new();
        for at in 0..self.sets.get(key.members).len() {
            let (member, before) = self.sets.get(key.members)[at];
            self.prepare_arcs(model, member, key.inbox)?;
            let arcs = &self.members[member as usize].arcs;
            for (arc, crashes) in allowed(arcs, self.inboxes.get(key.inbox), before, key.crashes_left) {
                if arc.step.is_exit {
                    continue;
                }
                let Label { sends, change, repeats } = arc.step.label;
                let sends = self.closures.unknown_among(model, sends, key.known)?;
                if sends == NONE && change == NONE {
                    on_silent(at, arc.after, crashes);
                    continue;
                }
                let label = Label { sends, change, repeats: repeats && sends != NONE };
                match targets.iter_mut().find(|each| each.0 == label) {
                    Some(found) => found.1.push((arc.after, crashes)),
                    None => targets.push((label, vec![(arc.after, crashes)])),
                }
            }
        }
        Ok(targets)
    }

    /// Returns the moves of the closure `number`.
    pub fn moves(&mut self, model: &mut Model, number: u32) -> Outcome<Shared<[Move]>> {
        let closure = &self.closures.all[number as usize];
        if let Some(moves) = &closure.moves {
            return Ok(moves.clone());
        }
        let mut moves = Vec::new();
        for (label, mut costs) in self.targets(model, closure.key, |_, _, _| ())? {
            let crashes = costs.iter().map(|each| each.1).min().unwrap_or(0);
            costs.iter_mut().for_each(|each| each.1 -= crashes);
            moves.push(Move { label, after: self.set_of(&mut costs)?, crashes });
        }
        Ok(self.closures.all[number as usize].moves.insert(moves.into()).clone())
    }

    /// Returns the number of the list of messages that the closure `number` sends eagerly.
    #[inline]
    pub fn eager(&mut self, model: &mut Model, number: u32) -> Outcome<u32> {
        let closure = &self.closures.all[number as usize];
        if let Some(eager) = closure.eager {
            return Ok(eager);
        }
        let eager = if closure.unknown == NONE { NONE } else { self.compute_eager(model, closure.key)? };
        self.closures.all[number as usize].eager = Some(eager);
        Ok(eager)
    }

    fn compute_eager(&mut self, model: &mut Model, key: Key) -> Outcome<u32> {
        let mut silent = Vec::new();
        let targets = self.targets(model, key, |at, after, crashes| silent.push((at, after, crashes)))?;
        let (costs, positions) = (self.sets.get(key.members), &mut self.closures.of_members);
        positions.clear();
        costs.iter().zip(0..).for_each(|(each, at)| positions.set(each.0, at));
        let cheapest_position = |member: u32, crashes: u32| {
            positions.get(member).map(|at| at as usize).filter(|&at| costs[at].1 == crashes)
        };
        let mut eager = Vec::new();
        for (label, first) in targets.iter().filter(|each| each.0.repeats && each.0.change == NONE) {
            let mut waiting: Vec<usize> =
                first.iter().filter_map(|&(after, crashes)| cheapest_position(after, crashes)).collect();
            if waiting.is_empty() {
                continue;
            }
            let mut is_reached = vec![false; costs.len()];
            while let Some(at) = waiting.pop() {
                if !std::mem::replace(&mut is_reached[at], true) {
                    let later = silent[silent.partition_point(|step| step.0 < at)..].iter();
                    let steps = later.take_while(|step| step.0 == at);
                    waiting.extend(steps.filter_map(|step| cheapest_position(step.1, step.2)));
                }
            }
            if !is_reached.contains(&false) {
                eager.extend_from_slice(model.sends.get(label.sends));
            }
        }
        eager.sort_unstable();
        eager.dedup();
        Ok(self.closures.lists.number(&eager)?)
    }

    /// Returns the exits of the closure `number`, and its other steps too if `has_all_steps`.
    pub fn views(&mut self, model: &mut Model, number: u32, has_all_steps: bool) -> Outcome<Shared<[View]>> {
        let closure = &self.closures.all[number as usize];
        if let Some(views) = &closure.views {
            return Ok(views.clone());
        }
        let key = closure.key;
        let mut kinds: Vec<(u32, bool)> = Vec::new();
        let mut transitions: Vec<Vec<(u32, u32, u32)>> = Vec::new();
        for at in 0..self.sets.get(key.members).len() {
            let (member, before) = self.sets.get(key.members)[at];
            self.prepare_arcs(model, member, key.inbox)?;
            let (member, inbox) = (&self.members[member as usize], self.inboxes.get(key.inbox));
            for (Arc { step, .. }, crashes) in allowed(&member.arcs, inbox, before, key.crashes_left) {
                if step.is_exit || has_all_steps {
                    let kind = (step.label.change, step.is_exit);
                    let place = kinds.iter().position(|&each| each == kind).unwrap_or_else(|| {
                        kinds.push(kind);
                        transitions.push(Vec::new());
                        kinds.len() - 1
                    });
                    transitions[place].push((member.state, step.after, crashes));
                }
            }
        }
        let mut views = Vec::new();
        for ((change, is_exit), all) in kinds.into_iter().zip(transitions) {
            views.push(View { change, is_exit, transitions: cheapest(model, all)? });
        }
        Ok(self.closures.all[number as usize].views.insert(views.into()).clone())
    }
}
