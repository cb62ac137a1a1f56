//! One exploration: the loop. The order of everything is that of the reference kernel, so that the two
//! agree in what a user sees. What happens at a new world is in `search/meet.rs`, what the judge is
//! asked in `search/judging.rs`, where a search ends in `search/limits.rs`, how several threads
//! share the work in `search/rounds.rs`, and what a disk adds in `search/on_disk.rs`.

mod chunk;
mod judging;
mod limits;
mod meet;
mod on_disk;
mod rounds;

use rounds::Rounds;
pub use rounds::WORLDS_MIN;

use std::collections::HashSet;
use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use pyo3::exceptions::PyKeyboardInterrupt;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use crate::checkpoint;
use crate::context::Context;
use crate::successors::{Batch, Item, Successor, STEP};
use crate::judge::{Asking, Quiet, Verdict, DONE, OUTSIDE};
use crate::layout::{Key, Layout};
use crate::orbits::Orbits;
use crate::pool::Pool;
use crate::seen::{Entry, OutOfMemory, Seen};
use crate::sleep_sets::{SleepSets, NOBODY};
use crate::spool::is_full;
use crate::store::Store;
use crate::tables::{Exports, Miss, Tables, NONE};
use crate::parents::{Parents, NO_PARENT};

/// Between two looks at the clock, the memory, signals and the progress callback.
const WORLDS_A_TICK: u32 = 512;
const BETWEEN_LOOKS_AT_MEMORY: Duration = Duration::from_millis(5);
/// Worlds whose steps are looked up together, so that the memory they need is on its way.
const WORLDS_A_BATCH: usize = 32;
const SUCCESSORS_A_BATCH: usize = 512;

/// Why a part of the search could not be done.
pub enum Stop {
    /// The limit on states was reached in the middle of an expansion, which a checkpoint can resume.
    Worlds,
    Python(PyErr),
    Memory,
    Disk(io::Error),
}

impl From<PyErr> for Stop {
    fn from(error: PyErr) -> Self {
        Stop::Python(error)
    }
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Stop::Disk(error)
    }
}

impl From<OutOfMemory> for Stop {
    fn from(_: OutOfMemory) -> Self {
        Stop::Memory
    }
}

/// How a run of the loop ended.
pub enum Exit {
    Finished,
    /// Some number outgrew its field: pack the worlds anew, and run again.
    Outgrown,
}

pub struct Plan {
    pub depth_first: bool,
    pub depth: Option<u32>,
    pub worlds: Option<u64>,
    pub seconds: Option<f64>,
    pub memory_mib: Option<f64>,
    /// Keep fingerprints of worlds, and not the worlds.
    pub fingerprints: bool,
    /// Where worlds go that take more bytes than this.
    pub disk: Option<(PathBuf, usize)>,
    pub checkpointer: Option<Checkpointer>,
    pub threads: usize,
    /// Fewer worlds of one depth are not shared among threads.
    pub threads_from: usize,
}

impl Plan {
    /// A depth-first search that is cut by depth.
    pub fn cut(&self) -> bool {
        self.depth_first && self.depth.is_some()
    }
}

/// Who has checkpoints written; see `contract.Checkpointer`.
pub struct Checkpointer {
    pub object: Py<PyAny>,
    pub path: PathBuf,
    pub every: f64,
}

pub struct Search {
    pub exports: Exports,
    pub plan: Plan,
    pub judge: Py<PyAny>,
    judges_steps: bool,
    judges_quiescence: bool,
    judges_bounds: bool,
    /// Worlds outside the bounds, where the judge read all of them.
    outside: HashSet<Vec<u32>>,
    pub parents: Parents,
    pub sleep_sets: SleepSets,
    /// Where worlds are told apart up to symmetry.
    pub orbits: Option<Orbits>,
    /// Breadth first: the world to expand next, its depth, and where that depth ends.
    pub cursor: usize,
    depth: u32,
    pub level_end: usize,
    /// Steps of the world to expand next that were taken in already.
    pub begun: usize,
    /// A depth-first search that is cut by depth.
    cut: bool,
    /// Then: which worlds were judged as those from which only faults lead on.
    ended: HashSet<u32>,
    pub steps: u64,
    pub depth_max: u32,
    pub outside_met: bool,
    pub depth_limited: bool,
    pub stopped: Option<&'static str>,
    /// The loop is `paused` once this many worlds are expanded; if depth first, at the next tick.
    pub pause_at: usize,
    pub paused: bool,
    until_tick: u32,
    memory_seen_at: Option<Instant>,
    started: Instant,
    saved_at: Instant,
    progress: Option<Py<PyAny>>,
    pub found: Py<PyAny>,
}

impl Search {
    pub fn new(
        exports: Exports,
        plan: Plan,
        parents: Parents,
        orbits: Option<Orbits>,
        judge: &Bound<'_, PyAny>,
        progress: Option<Py<PyAny>>,
        found: Py<PyAny>,
    ) -> PyResult<Self> {
        let py = judge.py();
        let cut = plan.cut();
        let judges_steps = judge.getattr(intern!(py, "judges_steps"))?.is_truthy()?;
        // A judge that does not say has bounds.
        let bounded = judge.getattr_opt(intern!(py, "judges_bounds"))?.map_or(Ok(true), |has| has.is_truthy())?;
        // Orbits are looked up for every step.
        let sees_all = plan.depth_first || exports.forgetful || orbits.is_some();
        let sleep_sets = SleepSets::new(!sees_all && !judges_steps && !bounded);
        Ok(Search {
            exports,
            plan,
            judges_steps,
            judges_quiescence: judge.getattr(intern!(py, "judges_quiescence"))?.is_truthy()?,
            judge: judge.clone().unbind(),
            judges_bounds: bounded,
            outside: HashSet::new(),
            parents,
            sleep_sets,
            orbits,
            cursor: 0,
            depth: 1,
            level_end: 0,
            begun: 0,
            cut,
            ended: HashSet::new(),
            steps: 0,
            depth_max: 0,
            outside_met: false,
            depth_limited: false,
            stopped: None,
            pause_at: usize::MAX,
            paused: false,
            until_tick: WORLDS_A_TICK,
            memory_seen_at: None,
            started: Instant::now(),
            saved_at: Instant::now(),
            progress,
            found,
        })
    }

    /// Expands worlds until none is left, a limit is met, the search is paused, or a number outgrows its field.
    #[inline(never)]
    pub fn run<const W: usize, E: Entry<W>>(
        &mut self,
        context: &mut Context,
        store: &mut Store<W, E>,
    ) -> Result<Exit, Stop> {
        let mut batch = Batch::new();
        let mut rounds = Rounds::new(self.plan.threads);
        while self.stopped.is_none() && !self.paused && self.waiting(store) > 0 {
            if self.may_spill() {
                self.spill(store)?;
            }
            self.write_checkpoint(context, store, false)?;
            let depth = self.next_depth(store);
            if Some(depth) == self.plan.depth {
                // The last checkpoint still has this whole level queued, so a deeper search can resume it.
                self.write_checkpoint(context, store, true)?;
                self.plan.checkpointer = None;
                if !self.judge_at_limit(context, store)? {
                    return Ok(Exit::Outgrown);
                }
                self.after_worlds(store, 1)?;
                continue;
            }
            let ready = self.ready(store).min(self.pause_at.saturating_sub(self.cursor).max(1));
            let exit = if ready == 0 && store.disk.is_some() {
                self.load(&mut rounds, context, store, &mut batch)?
            } else if self.is_worth_a_round(&rounds, store, ready) {
                self.round(&mut rounds, context, store, &mut batch, ready)?
            } else {
                self.some_worlds(context, store, &mut batch, depth, ready)?
            };
            if let Exit::Outgrown = exit {
                return Ok(Exit::Outgrown);
            }
        }
        Ok(Exit::Finished)
    }

    /// Expands the next world, asking the model what it needs, and more that need no asking.
    #[inline(never)]
    fn some_worlds<const W: usize, E: Entry<W>>(
        &mut self,
        context: &mut Context,
        store: &mut Store<W, E>,
        batch: &mut Batch<W>,
        depth: u32,
        most: usize,
    ) -> Result<Exit, Stop> {
        batch.clear();
        let waiting = store.queue.front().len().min(most);
        let most = if self.plan.depth_first { 1 } else { waiting.min(WORLDS_A_BATCH) };
        let quiet = context.quiet();
        let mut at = 0;
        while at < most && batch.successors.len() < SUCCESSORS_A_BATCH {
            let (key, asleep) = match store.stack.last() {
                Some(top) => (top.key, NOBODY),
                None => (store.queue.front()[at], self.sleep_sets.get(at)),
            };
            let kept = batch.successors.len();
            let looked = batch.gather(context.inputs(Some(&store.seen), quiet), &key, asleep);
            let Err(miss) = looked else {
                at += 1;
                continue;
            };
            let Err(question) = context.tables.resolve(miss) else {
                batch.successors.truncate(kept);
                continue;
            };
            // Asking about a later world can wait, and must: the search may end before its turn.
            if at > 0 {
                batch.successors.truncate(kept);
                break;
            }
            if let Err(error) = Python::attach(|py| context.tables.ask(py, question)) {
                // What comes before the question in the order of the contract has happened.
                let end = batch.successors.len() as u32;
                let item = Item { key, start: 0, end, slept: 0, moving: true, missed: true };
                if context.fits() && self.orbits.is_none() {
                    self.expand(context, store, &item, depth, &batch.successors)?;
                }
                return Err(error.into());
            }
            batch.successors.truncate(kept);
        }
        // What outgrew its field cannot be read there: such worlds are gathered once more.
        if self.orbits.is_some() && context.fits() {
            self.look_at_orbits(context, &batch.successors)?;
        }
        if !context.fits() {
            return Ok(Exit::Outgrown);
        }
        if store.claims.is_in_round() && self.orbits.is_none() {
            store.claims.prefetch(batch.successors.iter().map(|next| next.hash));
        }
        for item in &batch.items {
            self.expand(context, store, item, depth, &batch.successors)?;
            self.after_worlds(store, 1)?;
            if self.stopped.is_some() || self.paused {
                break;
            }
        }
        Ok(Exit::Finished)
    }

    pub fn waiting<const W: usize, E: Entry<W>>(&self, store: &Store<W, E>) -> usize {
        if self.plan.depth_first { store.stack.len() } else { store.queue.len() }
    }

    pub fn expanded(&self, waiting: usize) -> usize {
        self.parents.count.saturating_sub(waiting)
    }

    /// The depth of the world to expand next.
    #[inline(always)]
    fn next_depth<const W: usize, E: Entry<W>>(&mut self, store: &Store<W, E>) -> u32 {
        if let Some(top) = store.stack.last() {
            return top.depth;
        }
        if self.cursor == self.level_end {
            self.depth += 1;
            self.level_end = self.parents.count;
        }
        self.depth
    }

    /// The index of the next world. Depth first it is taken off the stack at once, since other
    /// worlds go there; breadth first `leave` takes it off the queue.
    #[inline(always)]
    fn take<const W: usize, E: Entry<W>>(&mut self, store: &mut Store<W, E>) -> u32 {
        store.stack.pop().map_or(self.cursor as u32, |top| top.index)
    }

    /// A world has been expanded, unless something about it was missing.
    #[inline(always)]
    fn leave<const W: usize, E: Entry<W>>(
        &mut self,
        context: &mut Context,
        store: &mut Store<W, E>,
        item: &Item<W>,
        index: u32,
    ) -> Result<(), Stop> {
        if item.missed {
            return Ok(());
        }
        // A search that is cut by depth may come to a world again: it is judged once.
        if !item.moving && self.judges_quiescence && (!self.cut || self.ended.insert(index)) {
            self.judge_end(context, index, &item.key)?;
        }
        self.begun = 0;
        self.steps += item.slept as u64;
        if !self.plan.depth_first {
            store.queue.take()?;
            self.sleep_sets.take();
            self.cursor += 1;
        }
        Ok(())
    }

    /// Takes the steps that lead on from the next world.
    #[inline(always)]
    fn expand<const W: usize, E: Entry<W>>(
        &mut self,
        context: &mut Context,
        store: &mut Store<W, E>,
        item: &Item<W>,
        depth: u32,
        successors: &[Successor<W>],
    ) -> Result<(), Stop> {
        let parent = self.take(store);
        let steps_before = self.steps;
        let mut again = false;
        if let Some(near) = &mut store.near {
            again = std::mem::replace(&mut near.worlds[parent as usize].2, true);
        }
        let end = item.end as usize;
        let first = (item.start as usize + self.begun).min(end);
        for (at, next) in (first..).zip(&successors[first..end]) {
            if next.event != STEP {
                self.judge_raise(context, parent, next.event)?;
            } else if !self.arrive(context, store, at, next, parent, depth + 1)? {
                // A step that leaves the bounds is checked, but not counted.
                let is_checked = self.stopped.is_none() && self.judges_steps && !next.ignored;
                if is_checked && !context.recalls_step(&item.key, &next.key) {
                    self.ask_about_step(context, parent, &item.key, &next.key)?;
                }
                self.begun += 1;
                continue;
            } else if self.judges_steps && !next.ignored && !context.recalls_step(&item.key, &next.key) {
                self.ask_about_step(context, parent, &item.key, &next.key)?;
            }
            self.steps += 1;
            self.begun += 1;
        }
        self.leave(context, store, item, parent)?;
        if again {
            // Expanded before, from farther away: its steps have been counted.
            self.steps = steps_before;
        }
        Ok(())
    }
}
