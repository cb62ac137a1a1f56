//! What is done now and then, and where a search ends.

use std::path::Path;

use super::*;

/// `checkpoint::save` for a store of any width.
type Save<'a> = dyn Fn(&Path, &[u8], &Search) -> io::Result<()> + 'a;

impl Search {
    /// A world at the depth limit: it is judged, and not expanded. False: a number outgrew its
    /// field, and nothing was done.
    #[inline(never)]
    pub(super) fn judge_at_limit<const W: usize, E: Entry<W>>(
        &mut self,
        context: &mut Context,
        store: &mut Store<W, E>,
    ) -> Result<bool, Stop> {
        let key = match store.stack.last() {
            Some(top) => top.key,
            None => store.queue.front()[0],
        };
        let mut numbers = Vec::new();
        context.layout.unpack(&key, &mut numbers);
        // Its steps may be most of a search, so they are only computed if somebody needs to know.
        let moving = !self.judges_quiescence || look(context, is_moving, &numbers)?;
        if !self.cut && !self.depth_limited {
            self.depth_limited = look(context, leads_on, &numbers)?;
        }
        if !context.fits() {
            return Ok(false);
        }
        let index = self.take(store);
        let item = Item { key, start: 0, end: 0, slept: 0, moving, missed: false };
        self.leave(context, store, &item, index)?;
        Ok(true)
    }

    /// After a depth-first search that was cut: some worlds were met again nearer to the start. How
    /// far is the farthest, and is one left at the limit that leads on?
    #[inline(never)]
    pub fn look_beyond<const W: usize, E: Entry<W>>(
        &mut self,
        context: &mut Context,
        store: &mut Store<W, E>,
    ) -> Result<(), Stop> {
        let Some(near) = store.near.take() else { return Ok(()) };
        let mut numbers = Vec::new();
        self.depth_max = near.worlds.iter().map(|&(_, depth, _)| depth).max().unwrap_or(0);
        for &(key, depth, _) in &near.worlds {
            if Some(depth) == self.plan.depth && !self.depth_limited {
                context.layout.unpack(&key, &mut numbers);
                self.depth_limited = look(context, leads_on, &numbers)?;
            }
        }
        Ok(())
    }

    /// So many worlds were expanded: no more than `until_tick`.
    #[inline(always)]
    pub fn after_worlds<const W: usize, E: Entry<W>>(&mut self, store: &Store<W, E>, count: u32) -> Result<(), Stop> {
        self.paused |= self.cursor >= self.pause_at;
        self.until_tick -= count;
        if self.until_tick == 0 {
            self.until_tick = WORLDS_A_TICK;
            self.tick(self.waiting(store))?;
        }
        Ok(())
    }

    /// Looks at signals, the clock and the memory, and reports how far the search is.
    #[inline(never)]
    pub fn tick(&mut self, waiting: usize) -> PyResult<()> {
        self.paused = self.expanded(waiting) >= self.pause_at;
        if self.plan.seconds.is_some_and(|most| self.started.elapsed().as_secs_f64() > most) {
            self.stopped = Some("seconds");
        }
        Python::attach(|py| {
            // Asking the system costs more than a look at the clock.
            if self.memory_seen_at.is_none_or(|seen| seen.elapsed() >= BETWEEN_LOOKS_AT_MEMORY) {
                self.memory_seen_at = Some(Instant::now());
                if let Some(most) = self.plan.memory_mib {
                    let memory = py.import(intern!(py, "happysim.kernel.memory"))?;
                    if memory.call_method0(intern!(py, "used_mib"))?.extract::<f64>()? > most {
                        self.stopped = Some("memory");
                    }
                }
            }
            py.check_signals()?;
            if let Some(progress) = &self.progress {
                self.report(py, waiting)?;
                progress.call1(py, (&self.found,))?;
            }
            Ok(())
        })
    }

    /// Writes what is known so far into the `contract.Exploration`.
    pub fn report(&self, py: Python<'_>, waiting: usize) -> PyResult<()> {
        let found = self.found.bind(py);
        found.setattr(intern!(py, "worlds"), self.parents.count)?;
        found.setattr(intern!(py, "waiting"), waiting)?;
        found.setattr(intern!(py, "steps"), self.steps)?;
        found.setattr(intern!(py, "depth"), self.depth_max)?;
        found.setattr(intern!(py, "outside"), self.outside_met)?;
        found.setattr(intern!(py, "depth_limited"), self.depth_limited)?;
        found.setattr(intern!(py, "stopped"), self.stopped)
    }

    /// Notes why the search ended early; an error that is no such reason is handed on.
    pub fn end_early(&mut self, py: Python<'_>, stop: Stop) -> PyResult<()> {
        match stop {
            Stop::Python(error) if error.is_instance_of::<PyKeyboardInterrupt>(py) => {
                self.stopped = Some("interrupt");
            }
            Stop::Python(error) => return Err(error),
            Stop::Worlds => self.stopped = Some("worlds"),
            Stop::Memory => self.stopped = Some("memory"),
            Stop::Disk(error) => {
                self.found.bind(py).setattr(intern!(py, "trouble"), error.to_string())?;
                self.stopped = Some(if is_full(&error) { "disk full" } else { "disk" });
            }
        }
        Ok(())
    }

    /// How far the search is; see `recount`.
    pub fn counts(&self) -> [u64; 9] {
        [
            self.cursor as u64,
            self.level_end as u64,
            self.depth as u64,
            self.begun as u64,
            self.steps,
            self.depth_max as u64,
            self.outside_met as u64,
            self.depth_limited as u64,
            self.parents.count as u64,
        ]
    }

    /// Goes on from where another search was; the number of worlds that it had met.
    pub fn recount(&mut self, counts: [u64; 9]) -> u64 {
        let [cursor, level_end, depth, begun, steps, depth_max, outside, limited, count] = counts;
        (self.cursor, self.level_end, self.begun) = (cursor as usize, level_end as usize, begun as usize);
        (self.depth, self.depth_max, self.steps) = (depth as u32, depth_max as u32, steps);
        (self.outside_met, self.depth_limited) = (outside != 0, limited != 0);
        self.sleep_sets.end();
        count
    }

    pub fn is_checkpoint_due(&self) -> bool {
        let checkpointer = self.plan.checkpointer.as_ref();
        checkpointer.is_some_and(|checkpointer| self.saved_at.elapsed().as_secs_f64() >= checkpointer.every)
    }

    /// Writes a checkpoint, where one is due: once in a while, and where it `ends` early.
    pub fn write_checkpoint<const W: usize, E: Entry<W>>(
        &mut self,
        context: &Context,
        store: &Store<W, E>,
        ends: bool,
    ) -> PyResult<()> {
        self.write_checkpoint_by(ends, &|path, head, search| checkpoint::save(path, head, search, context, store))
    }

    #[inline(never)]
    fn write_checkpoint_by(&mut self, ends: bool, save: &Save<'_>) -> PyResult<()> {
        let Some(checkpointer) = &self.plan.checkpointer else { return Ok(()) };
        if !(ends || self.is_checkpoint_due()) {
            return Ok(());
        }
        let head: Vec<u8> = Python::attach(|py| {
            checkpointer.object.call_method1(py, intern!(py, "head"), (self.parents.count,))?.extract(py)
        })?;
        let said = save(&checkpointer.path, &head, self);
        let trouble = said.err().map_or(String::new(), |error| error.to_string());
        Python::attach(|py| checkpointer.object.call_method1(py, intern!(py, "written"), (trouble,)))?;
        self.saved_at = Instant::now();
        Ok(())
    }
}

/// Answers `question` about the state `numbers`, and asks the model for what is missing.
#[inline(never)]
fn look(context: &mut Context, question: fn(&Tables, &[u32]) -> Result<bool, Miss>, numbers: &[u32]) -> PyResult<bool> {
    context.tables.look(|tables| question(tables, numbers))
}

/// See `Item::moving`.
fn is_moving(tables: &Tables, numbers: &[u32]) -> Result<bool, Miss> {
    let mut moving = false;
    for slot in 0..tables.slots {
        let row = tables.row(slot, numbers[slot])?;
        moving |= row.plain != row.faults;
    }
    Ok(moving)
}

/// True where a world has a step, so that a depth limit left something out.
fn leads_on(tables: &Tables, numbers: &[u32]) -> Result<bool, Miss> {
    let ledger = numbers[tables.slots];
    for slot in 0..tables.slots {
        let row = tables.row(slot, numbers[slot])?;
        if row.plain != row.other {
            return Ok(true);
        }
        for step in &tables.moves[row.other as usize..row.faults as usize] {
            if step.source == NONE || !tables.blocked(ledger, step.source, slot)? {
                return Ok(true);
            }
        }
        for step in &tables.moves[row.faults as usize..row.end as usize] {
            let held = step.source != NONE && tables.blocked(ledger, step.source, slot)?;
            if !held && tables.pay(ledger, step.cost)? != NONE {
                return Ok(true);
            }
        }
    }
    Ok(!tables.ledger_moves(ledger)?.is_empty())
}
