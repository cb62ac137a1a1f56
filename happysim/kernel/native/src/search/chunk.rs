//! What one thread does with some worlds of a round: the phases A and C of `rounds.rs`.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use super::*;
use crate::orbits::Arranger;
use crate::parents::WIDE;
use crate::seen::{part_of, push, Record, PARTS_MAX};
use crate::sleep_sets::SleepSet;

/// What all threads read during a round.
pub struct View<'a, const W: usize, E> {
    pub context: &'a Context,
    pub seen: &'a Seen<E>,
    pub sleep_sets: &'a SleepSets,
    pub orbits: Option<&'a Orbits>,
    pub judges_steps: bool,
    pub judges_quiescence: bool,
    pub judges_bounds: bool,
}

/// A step to a world that may be new.
#[derive(Clone, Copy)]
struct Candidate<const W: usize, E> {
    key: Key<W>,
    entry: E,
    asleep: SleepSet,
    /// The place in the round of the world that it leads from.
    from: u32,
    /// Its place among the requests.
    request: u32,
    step: u16,
    part: u8,
    /// See `Successor::fine`.
    fine: bool,
}

/// A candidate, as its part of the table sees it.
pub struct Request<E> {
    pub entry: E,
    pub from: u32,
    /// It is the first step that leads to its world.
    pub won: AtomicBool,
}

pub struct Requests<E> {
    /// By part, and in each in the order of the contract.
    all: Vec<Request<E>>,
    part_starts: [u32; PARTS_MAX + 1],
}

impl<E: Record> Requests<E> {
    pub fn of(&self, part: usize) -> &[Request<E>] {
        &self.all[self.part_starts[part] as usize..self.part_starts[part + 1] as usize]
    }

    /// Replaces the requests by blank ones, `counts[part + 1]` for each part.
    #[inline(never)]
    fn reset(&mut self, counts: [u32; PARTS_MAX + 1]) -> Result<(), OutOfMemory> {
        self.part_starts = counts;
        accumulate(&mut self.part_starts);
        let count = self.part_starts[PARTS_MAX] as usize;
        empty(&mut self.all, count)?;
        self.all.resize_with(count, || request(E::EMPTY, 0));
        Ok(())
    }
}

fn request<E>(entry: E, from: u32) -> Request<E> {
    Request { entry, from, won: AtomicBool::new(false) }
}

/// New worlds in their order, as the search keeps them.
#[derive(Default)]
pub struct News<const W: usize> {
    pub keys: Vec<Key<W>>,
    pub asleep: Vec<SleepSet>,
    pub parents: Vec<u32>,
    pub steps: Vec<u16>,
    /// For each world of the chunk, and for the end: how many come from the worlds before it.
    pub before: Vec<u32>,
    /// The places of those that were not known to be fine when the round began.
    pub unjudged: Vec<usize>,
    /// With symmetry: for how many worlds each stands.
    pub members: Vec<u128>,
}

/// On lines of the processor's cache of its own: another thread has the next chunk.
#[repr(align(64))]
pub struct Chunk<const W: usize, E> {
    /// The place in the round of its first world.
    first: usize,
    candidates: Vec<Candidate<W, E>>,
    pub requests: Requests<E>,
    /// For each world, and for the end: how many steps the worlds before it have.
    pub steps_before: Vec<u64>,
    pub news: News<W>,
}

impl<const W: usize, E: Entry<W>> Chunk<W, E> {
    pub fn new() -> Self {
        Chunk {
            first: 0,
            candidates: Vec::new(),
            requests: Requests { all: Vec::new(), part_starts: [0; PARTS_MAX + 1] },
            steps_before: Vec::new(),
            news: News::default(),
        }
    }

    /// Phase A: looks up the steps of worlds, and defers those about which something is not known.
    #[inline(never)]
    pub fn look_up(
        &mut self,
        view: &View<'_, W, E>,
        first: usize,
        keys: &[Key<W>],
        deferred: &mut [bool],
    ) -> Result<(), OutOfMemory> {
        self.first = first;
        self.candidates.clear();
        self.news.members.clear();
        self.steps_before.clear();
        self.steps_before.push(0);
        let inputs = view.context.inputs(view.judges_bounds.then_some(view.seen), view.context.quiet());
        let mut arranging = view.orbits.map(|orbits| (orbits.arranger.clone(), Vec::new()));
        let (mut batch, mut at, mut steps) = (Batch::new(), 0, 0);
        batch.successors.try_reserve(SUCCESSORS_A_BATCH)?;
        for keys in keys.chunks(WORLDS_A_BATCH) {
            batch.clear();
            for (place, key) in (first + at..).zip(keys) {
                if batch.gather(inputs, key, view.sleep_sets.get(place)).is_err() {
                    batch.miss(key);
                }
            }
            self.candidates.try_reserve(batch.successors.len())?;
            for item in &batch.items {
                let successors = &batch.successors[item.start as usize..item.end as usize];
                let counted = self.sift(view, &mut arranging, (first + at) as u32, item, successors);
                deferred[at] = counted.is_none();
                steps += counted.unwrap_or(0) as u64;
                self.steps_before.push(steps);
                at += 1;
            }
        }
        self.sort()
    }

    /// Keeps the candidates among the steps of a world, and counts those that stay inside the bounds.
    /// `None`: the world is to be deferred.
    #[inline(always)]
    fn sift(
        &mut self,
        view: &View<'_, W, E>,
        arranging: &mut Option<(Arranger, Vec<u32>)>,
        from: u32,
        item: &Item<W>,
        successors: &[Successor<W>],
    ) -> Option<u32> {
        let View { context, seen, .. } = view;
        let mut steps = item.slept + successors.len() as u32;
        if item.missed || (view.judges_quiescence && !item.moving) || steps >= WIDE as u32 {
            return None;
        }
        for &Successor { key, mut hash, step, event, asleep, mut fine, ignored } in successors {
            if event != STEP {
                return None;
            }
            let (mut entry, mut members) = (E::of(&key, hash), None);
            if let (Some(orbits), Some((arranger, numbers))) = (view.orbits, &mut *arranging) {
                context.layout.unpack(&key, numbers);
                members = Some(arranger.canonical(&mut &orbits.known, numbers).ok()?);
                (entry, hash) = context.entry(numbers);
            }
            // Without bounds the look at the table waits for phase B, and that at what was judged for C,
            // where it is done once for each new world.
            if !view.judges_bounds || seen.find(&entry, hash).is_err() {
                if view.judges_bounds && !fine {
                    match context.recall(&key) {
                        Verdict::Fine => fine = true,
                        Verdict::Outside => {
                            if view.judges_steps && !ignored && !context.recalls_step(&item.key, &key) {
                                return None;
                            }
                            steps -= 1;
                            continue;
                        }
                        Verdict::Unknown => return None,
                    }
                }
                let (step, part) = (step as u16, part_of(hash, seen.parts.len()) as u8);
                self.candidates.push(Candidate { key, entry, asleep, from, request: 0, step, part, fine });
                if let Some(members) = members {
                    self.news.members.push(members);
                }
            }
            if view.judges_steps && !ignored && !context.recalls_step(&item.key, &key) {
                return None;
            }
        }
        Some(steps)
    }

    /// Writes the requests: a counting sort of the candidates.
    fn sort(&mut self) -> Result<(), OutOfMemory> {
        let mut next = [0; PARTS_MAX + 1];
        self.candidates.iter().for_each(|candidate| next[candidate.part as usize + 1] += 1);
        self.requests.reset(next)?;
        next = self.requests.part_starts;
        for candidate in &mut self.candidates {
            candidate.request = next[candidate.part as usize];
            next[candidate.part as usize] += 1;
            self.requests.all[candidate.request as usize] = request(candidate.entry, candidate.from);
        }
        Ok(())
    }

    /// Phase C: writes down the worlds that it has won. `index` is that of the first world of the round.
    #[inline(never)]
    pub fn write_news(&mut self, context: &Context, index: u32) -> Result<(), OutOfMemory> {
        let Chunk { first, candidates, requests, news, steps_before, .. } = self;
        let has_won = |candidate: &Candidate<W, E>| requests.all[candidate.request as usize].won.load(Relaxed);
        let mut each = candidates.iter();
        news.members.retain(|_| each.next().is_some_and(has_won));
        // Without a branch: which have won is nothing that a processor could guess.
        let mut kept = 0;
        for at in 0..candidates.len() {
            candidates[kept] = candidates[at];
            kept += has_won(&candidates[at]) as usize;
        }
        candidates.truncate(kept);
        news.reset(steps_before.len(), kept)?;
        for (at, candidate) in candidates.iter().enumerate() {
            news.before[candidate.from as usize - *first + 1] += 1;
            if !candidate.fine && context.recall(&candidate.key) != Verdict::Fine {
                push(&mut news.unjudged, at)?;
            }
            news.keys.push(candidate.key);
            news.asleep.push(candidate.asleep);
            news.parents.push(index + candidate.from);
            news.steps.push(candidate.step);
        }
        accumulate(&mut news.before);
        Ok(())
    }
}

impl<const W: usize> News<W> {
    /// Fills `before` with `counts` zeros, and empties the lists of new states, with room for `states`.
    #[inline(never)]
    fn reset(&mut self, counts: usize, states: usize) -> Result<(), OutOfMemory> {
        self.unjudged.clear();
        empty(&mut self.keys, states)?;
        empty(&mut self.asleep, states)?;
        empty(&mut self.parents, states)?;
        empty(&mut self.steps, states)?;
        empty(&mut self.before, counts)?;
        self.before.resize(counts, 0);
        Ok(())
    }
}

#[inline(never)]
fn empty<T>(values: &mut Vec<T>, room: usize) -> Result<(), OutOfMemory> {
    values.clear();
    Ok(values.try_reserve(room)?)
}

/// Replaces counts by their prefix sums.
#[inline(never)]
fn accumulate(counts: &mut [u32]) {
    (1..counts.len()).for_each(|at| counts[at] += counts[at - 1]);
}
