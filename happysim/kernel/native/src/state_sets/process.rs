//! The members and sets of one process, and its dead messages. `closures.rs` has the rest.

use std::sync::Arc as Shared;

use pyo3::prelude::*;

use super::closures::Closures;
use super::interning::{Map, Masks, Slices, bits, entry, grow, has, includes, set, store};
use super::model::{Model, NONE, Outcome, Step};

/// A step of a member to the member `after`. The message `needs`, if any, must be in the inbox.
#[derive(Clone, Copy)]
pub struct Arc {
    pub needs: u32,
    pub after: u32,
    pub step: Step,
}

pub struct Member {
    pub state: u32,
    pending: u32,
    pub arcs: Vec<Arc>,
    has_arcs: bool,
    tried: Vec<u64>,
}

/// The messages about which a local state or a set was asked in this pass, and the answers.
#[derive(Default)]
struct Liveness {
    asked: Vec<u64>,
    live: Vec<u64>,
    /// For a local state: those that the model was told to drop.
    dropped: Vec<u64>,
}

impl Liveness {
    #[inline]
    fn answer(known: &[Liveness], number: u32, message: u32) -> Option<bool> {
        let entry = known.get(number as usize)?;
        has(&entry.asked, message).then(|| has(&entry.live, message))
    }

    fn record(&mut self, message: u32, is_live: bool) {
        set(&mut self.asked, message);
        if is_live {
            set(&mut self.live, message);
        }
    }
}

pub struct Process {
    slot: usize,
    pub members: Vec<Member>,
    member_numbers: Map<(u32, u32), u32>,
    pendings: Slices<u32>,
    /// Sorted lists of a member and its crashes.
    pub sets: Slices<(u32, u32)>,
    pub inboxes: Masks,
    pub closures: Closures,
    steps: Map<(u32, u32, bool), Shared<[Step]>>,
    with_pending: Map<(u32, u32), u32>,
    /// The pairs of a local state and a dead pending message on which the caches rely.
    dropped: Vec<(u32, u32)>,
    is_dropped: Map<(u32, u32), ()>,
    of_states: Vec<Liveness>,
    of_sets: Vec<Liveness>,
    live_inboxes: Map<(u32, u32), u32>,
    states: Vec<Option<u32>>,
    pub most_copies: usize,
}

impl Process {
    pub fn new(slot: usize) -> Self {
        Process {
            slot,
            members: Vec::new(),
            member_numbers: Map::default(),
            pendings: Slices::new(),
            sets: Slices::new(),
            inboxes: Masks::new(),
            closures: Closures::new(),
            steps: Map::default(),
            with_pending: Map::default(),
            dropped: Vec::new(),
            is_dropped: Map::default(),
            of_states: Vec::new(),
            of_sets: Vec::new(),
            live_inboxes: Map::default(),
            states: Vec::new(),
            most_copies: 0,
        }
    }

    pub fn begin_pass(&mut self, model: &mut Model) -> PyResult<()> {
        self.of_states.clear();
        self.of_sets.clear();
        self.live_inboxes.clear();
        for (state, message) in self.dropped.clone() {
            if self.is_live(model, state, message)? {
                self.forget_steps();
                break;
            }
        }
        for (state, message) in self.dropped.clone() {
            self.drop_message(model, state, message)?;
        }
        Ok(())
    }

    fn forget_steps(&mut self) {
        self.dropped.clear();
        self.is_dropped.clear();
        self.closures.forget();
        self.with_pending.clear();
        for member in &mut self.members {
            (member.arcs, member.has_arcs, member.tried) = (Vec::new(), false, Vec::new());
        }
    }

    fn is_live(&mut self, model: &mut Model, state: u32, message: u32) -> PyResult<bool> {
        if let Some(answer) = Liveness::answer(&self.of_states, state, message) {
            return Ok(answer);
        }
        let answer = model.call("is_live", (self.slot, state, message))?;
        entry(&mut self.of_states, state).record(message, answer);
        Ok(answer)
    }

    fn drop_message(&mut self, model: &mut Model, state: u32, message: u32) -> PyResult<()> {
        let dropped = &mut entry(&mut self.of_states, state).dropped;
        if !has(dropped, message) {
            set(dropped, message);
            model.call::<_, Py<PyAny>>("drop", (self.slot, state, message))?;
        }
        Ok(())
    }

    /// Returns the number of `state` with those of the sorted `pending` that are not dead.
    pub fn member(&mut self, model: &mut Model, state: u32, pending: &[u32]) -> PyResult<u32> {
        let mut kept = Vec::with_capacity(pending.len());
        for &message in pending {
            if self.is_live(model, state, message)? {
                kept.push(message);
            } else {
                if self.is_dropped.insert((state, message), ()).is_none() {
                    self.dropped.push((state, message));
                }
                self.drop_message(model, state, message)?;
            }
        }
        let pending = self.pendings.number(&kept)?;
        if let Some(&number) = self.member_numbers.get(&(state, pending)) {
            return Ok(number);
        }
        let number = self.members.len() as u32;
        let new = Member { state, pending, arcs: Vec::new(), has_arcs: false, tried: Vec::new() };
        grow(&mut self.members, new)?;
        store(&mut self.member_numbers, (state, pending), number)?;
        let copies = kept.chunk_by(|one, other| one == other).map(<[u32]>::len);
        self.most_copies = copies.fold(self.most_copies, usize::max);
        Ok(number)
    }

    /// Makes sure that the arcs of the member `number` cover `inbox`, and pays for reading them.
    #[inline]
    pub fn prepare_arcs(&mut self, model: &mut Model, number: u32, inbox: u32) -> Outcome<()> {
        let member = &self.members[number as usize];
        if !(member.has_arcs && includes(&member.tried, self.inboxes.get(inbox))) {
            self.add_arcs(model, number as usize, inbox)?;
        }
        model.spend(model.prices.arc * (1 + self.members[number as usize].arcs.len() as u64))
    }

    fn add_arcs(&mut self, model: &mut Model, number: usize, inbox: u32) -> PyResult<()> {
        if !self.members[number].has_arcs {
            self.add_arcs_for(model, number, NONE, false)?;
            let mut pending = self.pendings.get(self.members[number].pending).to_vec();
            pending.dedup();
            for message in pending {
                self.add_arcs_for(model, number, message, true)?;
            }
            self.members[number].has_arcs = true;
        }
        let tried = &self.members[number].tried;
        let new: Vec<u32> = bits(self.inboxes.get(inbox)).filter(|&m| !has(tried, m)).collect();
        for message in new {
            self.add_arcs_for(model, number, message, false)?;
            set(&mut self.members[number].tried, message);
        }
        Ok(())
    }

    fn add_arcs_for(&mut self, model: &mut Model, number: usize, message: u32, is_pending: bool) -> PyResult<()> {
        let key = (self.members[number].state, message, is_pending);
        if !self.steps.contains_key(&key) {
            let steps = model.steps((self.slot, key.0, message, is_pending))?;
            store(&mut self.steps, key, steps.into())?;
        }
        let needs = if is_pending { NONE } else { message };
        for &step in self.steps[&key].clone().iter() {
            let mut pending = self.pendings.get(self.members[number].pending).to_vec();
            if step.consumes {
                pending.remove(pending.partition_point(|&each| each < message));
            }
            let after = if step.is_exit { NONE } else { self.member(model, step.after, &pending)? };
            grow(&mut self.members[number].arcs, Arc { needs, after, step })?;
        }
        Ok(())
    }

    /// Returns the number of the set that has each member of `costs` with its fewest crashes.
    pub fn set_of(&mut self, costs: &mut Vec<(u32, u32)>) -> PyResult<u32> {
        costs.sort_unstable();
        costs.dedup_by_key(|each| each.0);
        self.sets.number(costs)
    }

    /// Returns the set `members` in which each member has one more pending copy of `message`.
    pub fn put(&mut self, model: &mut Model, members: u32, message: u32) -> PyResult<u32> {
        if let Some(&after) = self.with_pending.get(&(members, message)) {
            return Ok(after);
        }
        let mut costs = self.sets.get(members).to_vec();
        for (number, _) in &mut costs {
            let member = &self.members[*number as usize];
            let (state, mut pending) = (member.state, self.pendings.get(member.pending).to_vec());
            pending.insert(pending.partition_point(|&each| each < message), message);
            *number = self.member(model, state, &pending)?;
        }
        model.ticks += model.prices.closure;
        let after = self.set_of(&mut costs)?;
        store(&mut self.with_pending, (members, message), after)?;
        Ok(after)
    }

    /// Returns whether `message` is assumed dead in the whole set `members`.
    #[inline]
    pub fn is_dead(&mut self, model: &mut Model, members: u32, message: u32) -> PyResult<bool> {
        match Liveness::answer(&self.of_sets, members, message) {
            Some(is_live) => Ok(!is_live),
            None => self.ask_if_dead(model, members, message),
        }
    }

    fn ask_if_dead(&mut self, model: &mut Model, members: u32, message: u32) -> PyResult<bool> {
        let count = self.sets.get(members).len();
        let mut is_live = false;
        for at in 0..count {
            is_live = is_live || self.is_live(model, self.state_at(members, at), message)?;
        }
        if !is_live {
            for at in 0..count {
                self.drop_message(model, self.state_at(members, at), message)?;
            }
        }
        entry(&mut self.of_sets, members).record(message, is_live);
        Ok(!is_live)
    }

    fn state_at(&self, members: u32, at: usize) -> u32 {
        self.members[self.sets.get(members)[at].0 as usize].state
    }

    /// Returns `inbox` without the messages that are dead in the set `members`.
    pub fn without_dead(&mut self, model: &mut Model, members: u32, inbox: u32) -> PyResult<u32> {
        let live = self.of_sets.get(members as usize).map_or(&[][..], |known| &known.live);
        if includes(live, self.inboxes.get(inbox)) {
            return Ok(inbox);
        }
        if let Some(&live) = self.live_inboxes.get(&(members, inbox)) {
            return Ok(live);
        }
        let mut kept = Vec::new();
        for message in bits(self.inboxes.get(inbox)).collect::<Vec<_>>() {
            if !self.is_dead(model, members, message)? {
                kept.push(message);
            }
        }
        let live = self.inboxes.with(0, &kept)?;
        store(&mut self.live_inboxes, (members, inbox), live)?;
        Ok(live)
    }

    /// Returns the local states of the set `members`, as transitions that take no step.
    pub fn states(&mut self, model: &mut Model, members: u32) -> PyResult<u32> {
        if let Some(number) = *entry(&mut self.states, members) {
            return Ok(number);
        }
        let costs = self.sets.get(members).iter();
        let states = costs.map(|&(member, crashes)| (NONE, self.members[member as usize].state, crashes));
        let number = cheapest(model, states.collect())?;
        self.states[members as usize] = Some(number);
        Ok(number)
    }
}

/// Returns the number of `transitions`, in which each has only its fewest crashes.
pub fn cheapest(model: &mut Model, mut transitions: Vec<(u32, u32, u32)>) -> PyResult<u32> {
    transitions.sort_unstable();
    transitions.dedup_by_key(|each| (each.0, each.1));
    model.transitions.number(&transitions)
}
