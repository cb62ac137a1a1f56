//! Breadth first on several threads. Worlds that wait are taken in *rounds*, and a round in chunks:
//!
//! - A. Each chunk looks its steps up, and sorts them by part of the table.
//! - B. Each part goes through these in the order of the contract: the first step to a world that
//!   is not in the table *claims* it.
//! - C. Each chunk writes down the worlds that it has claimed, with their parents and steps.
//! - The thread that runs Python appends what the chunks wrote, in order.
//! - D. Each part keeps in the table the worlds that were appended, and no others.
//!
//! Within a phase no thread writes what another reads. A world about which Python must be asked, or
//! the tables added to, is *deferred*: when its turn to be appended comes, the loop of one thread expands
//! it, and may take a claim away from a later world (`claims.rs`). So whatever the number of threads,
//! every index, path and report of progress is the same, and so is every question: no handler runs
//! before its turn. As D takes back what was only claimed, a search can end at any world.

use std::sync::atomic::Ordering::Relaxed;

use super::chunk::{Chunk, Requests, View};
use super::*;
use crate::claims::Claims;
use crate::parents::Gap;
use crate::seen::{Record, AHEAD};

/// Fewer worlds of one depth are not worth a round, unless a number of threads is asked for.
pub const WORLDS_MIN: usize = 2048;
const WORLDS_A_ROUND: usize = 1 << 15;
const WORLDS_A_CHUNK: usize = 1024;
/// So that a thread which is done early finds more to do.
const CHUNKS_A_THREAD: usize = 4;
/// A round that defers most of its worlds is wasted: so many are left out after it.
const ROUNDS_PAUSED: usize = 3;

/// What one round after the other uses.
pub struct Rounds<const W: usize, E> {
    pub pool: Pool,
    /// The worlds of the round.
    pub keys: Vec<Key<W>>,
    pub chunks: Vec<Chunk<W, E>>,
    worlds_a_chunk: usize,
    /// The index of the world before which no round begins.
    paused_until: usize,
}

impl<const W: usize, E: Entry<W>> Rounds<W, E> {
    pub fn new(threads: usize) -> Self {
        Rounds { pool: Pool::new(threads), keys: Vec::new(), chunks: Vec::new(), worlds_a_chunk: 1, paused_until: 0 }
    }

    /// Phase A; returns which worlds are deferred.
    #[inline(never)]
    pub fn look_up(&mut self, view: &View<'_, W, E>) -> Result<Vec<bool>, OutOfMemory> {
        let size = self.keys.len().div_ceil(self.pool.size * CHUNKS_A_THREAD).clamp(1, WORLDS_A_CHUNK);
        self.worlds_a_chunk = size;
        self.chunks.resize_with(self.keys.len().div_ceil(size), Chunk::new);
        let mut deferred = vec![false; self.keys.len()];
        let pieces = self.chunks.iter_mut().enumerate().zip(self.keys.chunks(size).zip(deferred.chunks_mut(size)));
        self.pool.each(pieces, |((at, chunk), (keys, deferred))| chunk.look_up(view, at * size, keys, deferred))?;
        Ok(deferred)
    }

    /// The threads, and the requests of each chunk for them to work on.
    #[inline(never)]
    pub fn requests(&mut self) -> (&mut Pool, Vec<&Requests<E>>) {
        (&mut self.pool, self.chunks.iter().map(|chunk| &chunk.requests).collect())
    }

    /// Phase C.
    fn write_news(&mut self, context: &Context, index: usize) -> Result<(), OutOfMemory> {
        self.pool.each(&mut self.chunks, |chunk| chunk.write_news(context, index as u32))
    }
}

/// Phase B. The table grows here, where nothing is lost if there is no memory for that.
#[inline(never)]
fn claim<E: Record>(
    pool: &mut Pool,
    chunks: &[&Requests<E>],
    claims: &mut Claims<E>,
    seen: &mut Seen<E>,
) -> Result<(), OutOfMemory> {
    let pieces = claims.parts.iter_mut().zip(&mut seen.parts).enumerate();
    pool.each(pieces, |(part, (claims, table))| {
        claims.reserve(chunks.iter().map(|chunk| chunk.of(part).len()).sum())?;
        let mut ahead = chunks.iter().flat_map(|chunk| chunk.of(part)).skip(AHEAD);
        for chunk in chunks {
            for request in chunk.of(part) {
                if let Some(later) = ahead.next() {
                    table.prefetch(later.entry.its_hash());
                }
                if claims.claim(table, request.entry, request.from)? {
                    request.won.store(true, Relaxed);
                }
            }
        }
        claims.make_index()
    })
}

/// Phase D. `deferred` ends with the last world that was expanded.
#[inline(never)]
fn settle<E: Record>(
    pool: &mut Pool,
    claims: &mut Claims<E>,
    seen: &mut Seen<E>,
    deferred: &[bool],
) -> Result<(), OutOfMemory> {
    pool.each(claims.parts.iter_mut().zip(&mut seen.parts), |(claims, table)| claims.settle(table, deferred))
}

#[inline(never)]
fn is_mostly_deferred(deferred: &[bool]) -> bool {
    2 * deferred.iter().filter(|&&is| is).count() > deferred.len()
}

/// Counts the leading states of `left` that are deferred, up to a batch, or else those that are not.
#[inline(never)]
fn run_length(left: &[bool]) -> usize {
    if left[0] {
        return left.iter().take(WORLDS_A_BATCH).take_while(|&&is| is).count();
    }
    let blocks = left.chunks_exact(16).take_while(|block| **block == [false; 16]).count();
    16 * blocks + left[16 * blocks..].iter().take_while(|&&is| !is).count()
}

impl Search {
    /// True where the next worlds, of which so many are `ready`, are better taken in a round.
    #[inline(always)]
    pub(super) fn is_worth_a_round<const W: usize, E: Entry<W>>(
        &self,
        rounds: &Rounds<W, E>,
        store: &Store<W, E>,
        ready: usize,
    ) -> bool {
        let Plan { threads, threads_from, depth_first, .. } = self.plan;
        let may = threads > 1 && !depth_first && self.begun == 0 && self.cursor >= rounds.paused_until;
        may && ready.min(store.queue.near(threads_from)) >= threads_from
    }

    pub(super) fn view<'a, const W: usize, E>(&'a self, context: &'a Context, seen: &'a Seen<E>) -> View<'a, W, E> {
        let Search { judges_steps, judges_quiescence, judges_bounds, .. } = *self;
        let (sleep_sets, orbits) = (&self.sleep_sets, self.orbits.as_ref());
        View { context, seen, sleep_sets, orbits, judges_steps, judges_quiescence, judges_bounds }
    }

    /// Expands some of the next worlds, of which so many are `ready`.
    #[inline(never)]
    pub(super) fn round<const W: usize, E: Entry<W>>(
        &mut self,
        rounds: &mut Rounds<W, E>,
        context: &mut Context,
        store: &mut Store<W, E>,
        batch: &mut Batch<W>,
        ready: usize,
    ) -> Result<Exit, Stop> {
        let first = self.cursor;
        store.queue.copy(ready.min(WORLDS_A_ROUND), &mut rounds.keys);
        let deferred = rounds.look_up(&self.view(context, &store.seen))?;
        let (pool, requests) = rounds.requests();
        let claimed = claim(pool, &requests, &mut store.claims, &mut store.seen);
        let written = claimed.and_then(|()| rounds.write_news(context, first));

        (store.claims.first, store.claims.deferred) = (first, deferred);
        let (chunks, mut gaps) = ((&rounds.chunks[..], rounds.worlds_a_chunk), Vec::new());
        let ended = written.map_err(Stop::from).and_then(|()| self.append_round(chunks, context, store, batch, &mut gaps));
        self.parents.fill(gaps, &mut rounds.pool);
        let deferred = &std::mem::take(&mut store.claims.deferred)[..self.cursor - first];
        if let Err(error) = settle(&mut rounds.pool, &mut store.claims, &mut store.seen, deferred) {
            // Some worlds are missing in the table: an older checkpoint has more to say.
            self.plan.checkpointer = None;
            return ended.and(Err(error.into()));
        }
        if deferred.len() >= WORLDS_MIN && is_mostly_deferred(deferred) {
            rounds.paused_until = self.cursor + ROUNDS_PAUSED * deferred.len();
        }
        ended
    }

    /// Appends what the chunks wrote, and expands deferred worlds in between.
    #[inline(never)]
    fn append_round<'a, const W: usize, E: Entry<W>>(
        &mut self,
        (chunks, size): (&'a [Chunk<W, E>], usize),
        context: &mut Context,
        store: &mut Store<W, E>,
        batch: &mut Batch<W>,
        gaps: &mut Vec<Gap<'a>>,
    ) -> Result<Exit, Stop> {
        loop {
            let Claims { first, deferred, .. } = &store.claims;
            let at = self.cursor - first;
            let left = &deferred[at..deferred.len().min((at / size + 1) * size)];
            let most = run_length(left);
            if left[0] {
                if let Exit::Outgrown = self.some_worlds(context, store, batch, self.depth, most)? {
                    return Ok(Exit::Outgrown);
                }
            } else if !self.append(context, store, &chunks[at / size], at % size, most, gaps)? {
                store.claims.deferred[at] = true;
                continue;
            }
            let is_whole = self.cursor == store.claims.first + store.claims.deferred.len();
            if is_whole || self.stopped.is_some() || self.paused || self.is_checkpoint_due() {
                return Ok(Exit::Finished);
            }
        }
    }

    /// Appends what some worlds lead to, from the place `at` of a chunk on. False where even the first
    /// is for the other loop: to ask the judge, to make room, or to end for the lack of it.
    fn append<'a, const W: usize, E: Entry<W>>(
        &mut self,
        context: &Context,
        store: &mut Store<W, E>,
        Chunk { news, steps_before, .. }: &'a Chunk<W, E>,
        at: usize,
        most: usize,
        gaps: &mut Vec<Gap<'a>>,
    ) -> Result<bool, Stop> {
        let allowed = self.plan.worlds.and_then(|most| (most as usize).checked_sub(self.parents.count));
        let room = store.queue.room().min(self.parents.room()).min(allowed.unwrap_or(usize::MAX));
        let start = news.before[at] as usize;
        let fitting = news.parents.get(start + room).map_or(most, |&parent| parent as usize - self.cursor);
        let count = most.min(fitting).min(self.until_tick as usize).min(store.queue.front().len() - 1);
        // Most have been judged by now, along with an earlier world of the round.
        let unjudged = news.unjudged[news.unjudged.partition_point(|&new| new < start)..].iter();
        let mut unjudged = unjudged.take_while(|&&new| new < news.before[at + count] as usize);
        let to_judge = unjudged.find(|&&new| context.recall(&news.keys[new]) != Verdict::Fine);
        let count = to_judge.map_or(count, |&new| news.parents[new] as usize - self.cursor);
        if count == 0 {
            return Ok(false);
        }
        let end = news.before[at + count] as usize;
        store.queue.advance(count, &news.keys[start..end]);
        self.sleep_sets.advance(count, &news.asleep[start..end]);
        self.parents.extend(&news.parents[start..end], &news.steps[start..end], gaps);
        if let Some(orbits) = &mut self.orbits {
            orbits.in_full += news.members[start..end].iter().sum::<u128>();
        }
        if start < end {
            self.depth_max = self.depth + 1;
        }
        self.steps += steps_before[at + count] - steps_before[at];
        self.cursor += count;
        self.after_worlds(store, count as u32)?;
        Ok(true)
    }
}
