//! What one thread does with some worlds of a round: the phases A and C of `rounds.rs`.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use super::*;
use crate::orbits::Arranger;
use crate::parents::WIDE;
use crate::seen::{part_of, push, PARTS_MAX};
use crate::sleep_sets::SleepSet;

/// What all threads read during a round.
pub struct View<'a, const W: usize, E> {
    pub context: &'a Context,
    pub seen: &'a Seen<W, E>,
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
    /// By part, and in each in the order of the contract.
    requests: Vec<Request<E>>,
    part_starts: [u32; PARTS_MAX + 1],
    /// For each world, and for the end: how many steps the worlds before it have.
    pub steps_before: Vec<u64>,
    pub news: News<W>,
}

impl<const W: usize, E: Entry<W>> Chunk<W, E> {
    pub fn new() -> Self {
        Chunk {
            first: 0,
            candidates: Vec::new(),
            requests: Vec::new(),
            part_starts: [0; PARTS_MAX + 1],
            steps_before: Vec::new(),
            news: News::default(),
        }
    }

    pub fn requests(&self, part: usize) -> &[Request<E>] {
        &self.requests[self.part_starts[part] as usize..self.part_starts[part + 1] as usize]
    }

    /// Phase A: looks up the steps of worlds, and defers those about which something is not known.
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
        (0..PARTS_MAX).for_each(|part| next[part + 1] += next[part]);
        self.part_starts = next;
        let request = |entry, from| Request { entry, from, won: AtomicBool::new(false) };
        self.requests.clear();
        self.requests.try_reserve(self.candidates.len())?;
        self.requests.resize_with(self.candidates.len(), || request(E::EMPTY, 0));
        for candidate in &mut self.candidates {
            candidate.request = next[candidate.part as usize];
            next[candidate.part as usize] += 1;
            self.requests[candidate.request as usize] = request(candidate.entry, candidate.from);
        }
        Ok(())
    }

    /// Phase C: writes down the worlds that it has won. `index` is that of the first world of the round.
    pub fn write_news(&mut self, context: &Context, index: u32) -> Result<(), OutOfMemory> {
        let Chunk { first, candidates, requests, news, steps_before, .. } = self;
        let has_won = |candidate: &Candidate<W, E>| requests[candidate.request as usize].won.load(Relaxed);
        let mut each = candidates.iter();
        news.members.retain(|_| each.next().is_some_and(has_won));
        // Without a branch: which have won is nothing that a processor could guess.
        let mut kept = 0;
        for at in 0..candidates.len() {
            candidates[kept] = candidates[at];
            kept += has_won(&candidates[at]) as usize;
        }
        candidates.truncate(kept);
        refill(&mut news.before, std::iter::repeat_n(0, steps_before.len()))?;
        news.unjudged.clear();
        for (at, candidate) in candidates.iter().enumerate() {
            news.before[candidate.from as usize - *first + 1] += 1;
            if !candidate.fine && context.recall(&candidate.key) != Verdict::Fine {
                push(&mut news.unjudged, at)?;
            }
        }
        (1..news.before.len()).for_each(|at| news.before[at] += news.before[at - 1]);
        refill(&mut news.keys, candidates.iter().map(|candidate| candidate.key))?;
        refill(&mut news.asleep, candidates.iter().map(|candidate| candidate.asleep))?;
        refill(&mut news.parents, candidates.iter().map(|candidate| index + candidate.from))?;
        refill(&mut news.steps, candidates.iter().map(|candidate| candidate.step))
    }
}

fn refill<T>(values: &mut Vec<T>, with: impl ExactSizeIterator<Item = T>) -> Result<(), OutOfMemory> {
    values.clear();
    values.try_reserve(with.len())?;
    values.extend(with);
    Ok(())
}
