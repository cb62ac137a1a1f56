//! Breadth first with more worlds than memory holds: duplicates are found many at a time.
//!
//! Source: Korf, "Best-first frontier search with delayed duplicate detection", AAAI 2004; Stern and
//! Dill, "Using magnetic disk instead of main memory in the Murphi verifier", CAV 1998. The table is
//! emptied into files. The steps of as many worlds of one depth as memory allows are looked up, by phase A
//! of `rounds.rs`. Each file is read once, and those of its worlds to which some step leads go back to the
//! table. The search in memory then takes these steps, and misses nothing: so every number and path is
//! the same. Handlers run earlier than they would there.

use pyo3::exceptions::PyException;

use super::chunk::{Requests, View};
use super::*;
use crate::seen::Record;

/// However little memory is allowed, the files are not read for fewer worlds than this share of theirs:
/// the time would grow with the square of their size.
const SHARE_MIN: usize = 64;
/// Among fewer worlds, a look at one file takes no time.
const WORLDS_A_LONG_LOOK: usize = 1 << 20;
/// Between two looks at whether the disk is needed.
const WORLDS_A_LOOK: usize = 1 << 15;

/// What a table takes on average. Its true size depends on the number of threads; which handlers run must not.
fn bytes_about<E: Record>(table: &Seen<E>) -> usize {
    table.len() * size_of::<E>() * if E::MIXED { 9 } else { 16 } / 8
}

/// Adds the entries that `chunks` request to `wanted`.
#[inline(never)]
fn want<E: Record>(pool: &mut Pool, chunks: &[&Requests<E>], wanted: &mut Seen<E>) -> Result<(), OutOfMemory> {
    pool.each(wanted.parts.iter_mut().enumerate(), |(part, table)| {
        chunks.iter().try_for_each(|chunk| table.extend(chunk.of(part).iter().map(|request| request.entry)))
    })
}

impl Search {
    /// How many of the next worlds, all of one depth, can be expanded without a look at the disk.
    #[inline(always)]
    pub(super) fn ready<const W: usize, E: Entry<W>>(&self, store: &Store<W, E>) -> usize {
        match (&store.disk, &self.plan.disk) {
            (Some(disk), _) => disk.loaded_until.saturating_sub(self.cursor),
            (None, Some(_)) => (self.level_end - self.cursor).min(WORLDS_A_LOOK - self.cursor % WORLDS_A_LOOK),
            (None, None) => self.level_end - self.cursor,
        }
    }

    /// True at worlds at which no round goes by, whatever the number of threads.
    pub(super) fn may_spill(&self) -> bool {
        self.cursor == self.level_end || self.cursor % WORLDS_A_LOOK == 0
    }

    /// Begins to use the disk once the worlds take more memory than is allowed.
    pub fn spill<const W: usize, E: Entry<W>>(&mut self, store: &mut Store<W, E>) -> Result<(), Stop> {
        let Some((folder, most)) = &self.plan.disk else { return Ok(()) };
        if store.disk.is_some() || bytes_about(&store.seen) + store.queue.bytes() + self.parents.bytes() <= *most {
            return Ok(());
        }
        self.sleep_sets.end();
        self.parents.spill(folder, *most)?;
        store.spill(folder, *most)
    }

    /// Fills the table with what the next worlds need of the files.
    #[inline(never)]
    pub(super) fn load<const W: usize, E: Entry<W>>(
        &mut self,
        rounds: &mut Rounds<W, E>,
        context: &mut Context,
        store: &mut Store<W, E>,
        batch: &mut Batch<W>,
    ) -> Result<Exit, Stop> {
        let disk = store.disk.as_mut().expect("the search is on a disk");
        disk.unload(&mut rounds.pool, &mut store.seen)?;
        // A world that is loaded is in memory twice.
        let bytes = (disk.memory / 2).max(self.parents.count * size_of::<E>() / SHARE_MIN);
        let mut wanted = Seen::new(store.seen.parts.len())?;
        let end = self.look_ahead(rounds, context, store, batch, &mut wanted, bytes)?;
        if !context.fits() {
            return Ok(Exit::Outgrown);
        }
        while self.stopped.is_none() {
            let disk = store.disk.as_mut().expect("the search is on a disk");
            let Some(last) = wanted.parts.len().checked_sub(1) else {
                disk.loaded_until = end;
                break;
            };
            // Of long files one a thread, with a look at the clock in between.
            let are_long = self.parents.count >= WORLDS_A_LONG_LOOK;
            let from = if are_long { last - last % rounds.pool.size } else { 0 };
            disk.load(&mut rounds.pool, from, &mut wanted, &mut store.seen)?;
            if are_long {
                self.tick(self.waiting(store))?;
            }
        }
        Ok(Exit::Finished)
    }

    /// Collects where the next worlds lead, in about so many bytes; returns the index at which they end.
    #[inline(never)]
    fn look_ahead<const W: usize, E: Entry<W>>(
        &mut self,
        rounds: &mut Rounds<W, E>,
        context: &mut Context,
        store: &Store<W, E>,
        batch: &mut Batch<W>,
        wanted: &mut Seen<E>,
        bytes: usize,
    ) -> Result<usize, Stop> {
        let (mut index, mut chunk) = (self.cursor, 0);
        while index < self.level_end && (chunk == 0 || bytes_about(wanted) < bytes) {
            store.queue.chunk(chunk, &mut rounds.keys)?;
            rounds.keys.truncate(self.level_end - index);
            chunk += 1;
            let view = self.view(context, wanted);
            let unjudged = View { judges_steps: false, judges_quiescence: false, judges_bounds: false, ..view };
            let deferred = rounds.look_up(&unjudged)?;
            let (pool, requests) = rounds.requests();
            want(pool, &requests, wanted)?;
            for (key, is_deferred) in rounds.keys.iter().zip(deferred) {
                if is_deferred {
                    match self.look_ahead_asking(context, batch, key, wanted) {
                        // An error is raised in its turn: the search may end before it.
                        Err(Stop::Python(error)) if index > self.cursor && can_wait(&error) => return Ok(index),
                        Ok(()) if !context.fits() => return Ok(index),
                        other => other?,
                    }
                }
                index += 1;
                self.after_worlds(store, 1)?;
                if self.stopped.is_some() {
                    return Ok(index);
                }
            }
        }
        Ok(index)
    }

    /// Collects where one world leads, unless a number outgrows its field.
    #[inline(never)]
    fn look_ahead_asking<const W: usize, E: Entry<W>>(
        &mut self,
        context: &mut Context,
        batch: &mut Batch<W>,
        key: &Key<W>,
        wanted: &mut Seen<E>,
    ) -> Result<(), Stop> {
        batch.clear();
        while let Err(miss) = batch.gather(context.inputs(Some(wanted), Quiet::NEVER), key, NOBODY) {
            if let Err(question) = context.tables.resolve(miss) {
                Python::attach(|py| context.tables.ask(py, question))?;
            }
            batch.clear();
        }
        if context.fits() {
            self.look_at_orbits(context, &batch.successors)?;
        }
        if context.fits() {
            for (at, next) in batch.successors.iter().enumerate().filter(|(_, next)| next.event == STEP) {
                let (entry, hash) = self.entry(context, next, at);
                wanted.insert(entry, hash)?;
            }
        }
        Ok(())
    }
}

/// False for an interrupt.
fn can_wait(error: &PyErr) -> bool {
    Python::attach(|py| error.is_instance_of::<PyException>(py))
}
