//! What happens at a new world.

use super::*;

impl Search {
    /// Takes in the first worlds.
    #[inline(never)]
    pub fn start<const W: usize, E: Entry<W>>(
        &mut self,
        context: &mut Context,
        store: &mut Store<W, E>,
        starts: &[Vec<u32>],
    ) -> Result<(), Stop> {
        // A checkpoint cannot say that initial states are missing.
        let checkpointer = self.plan.checkpointer.take();
        for (step, start) in starts.iter().enumerate() {
            let key = context.layout.pack(start);
            let (_, hash) = context.entry::<W, E>(start);
            let next =
                Successor { key, hash, step: step as u32, event: STEP, asleep: NOBODY, fine: false, ignored: false };
            self.arrive(context, store, step, &next, NO_PARENT, 1)?;
        }
        if self.stopped.is_none() {
            self.plan.checkpointer = checkpointer;
        }
        self.level_end = self.parents.count;
        Ok(())
    }

    /// What is kept of a world, and its hash; `at` is its place among those last looked at.
    #[inline(always)]
    pub(super) fn entry<const W: usize, E: Entry<W>>(&self, context: &Context, next: &Successor<W>, at: usize) -> (E, u64) {
        match &self.orbits {
            None => (E::of(&next.key, next.hash), next.hash),
            Some(orbits) => context.entry(orbits.found(at)),
        }
    }

    /// Finds what stands for the worlds that steps lead to; some number may have outgrown its field.
    #[inline(never)]
    pub(super) fn look_at_orbits<const W: usize>(&mut self, context: &mut Context, successors: &[Successor<W>]) -> PyResult<()> {
        let Some(orbits) = &mut self.orbits else { return Ok(()) };
        orbits.clear();
        let mut numbers = Vec::new();
        for next in successors {
            if next.event == STEP {
                context.layout.unpack(&next.key, &mut numbers);
                orbits.look(&mut context.tables, &numbers)?;
            } else {
                orbits.skip();
            }
        }
        Ok(())
    }

    /// Takes in the world that a step leads to, if it is new; false where it lies outside the bounds.
    /// `at` is its place among those last looked at.
    #[inline(always)]
    pub(super) fn arrive<const W: usize, E: Entry<W>>(
        &mut self,
        context: &mut Context,
        store: &mut Store<W, E>,
        at: usize,
        next: &Successor<W>,
        parent: u32,
        depth: u32,
    ) -> Result<bool, Stop> {
        let (entry, hash) = self.entry(context, next, at);
        let found = store.seen.find(&entry, hash);
        let claimed = if store.claims.is_in_round() { store.claims.is_new(&entry, hash, parent) } else { None };
        if !claimed.unwrap_or(found.is_err()) {
            if self.cut {
                self.meet_again(store, next, parent, depth)?;
            }
            return Ok(true);
        }
        if !self.admits(context, next)? {
            return Ok(false);
        }
        self.reserve(store)?;
        match found {
            Err(free) if !store.claims.is_in_round() => store.seen.insert_at(free, entry, hash)?,
            _ => store.claims.meet(entry, hash)?,
        }
        self.number(store, next, parent, depth)?;
        if let Some(orbits) = &mut self.orbits {
            orbits.count(at);
        }
        Ok(true)
    }

    /// Judges a new world; false where it lies outside the bounds, or there is no room for it.
    #[inline(always)]
    fn admits<const W: usize>(&mut self, context: &mut Context, next: &Successor<W>) -> Result<bool, Stop> {
        if !next.fine {
            let inside = match context.recall(&next.key) {
                Verdict::Fine => true,
                Verdict::Outside => false,
                Verdict::Unknown => self.ask_about_world(context, self.parents.count, &next.key)?,
            };
            if !inside {
                return Ok(false);
            }
        }
        if Some(self.parents.count as u64) == self.plan.worlds {
            if self.plan.checkpointer.is_some() && self.stopped.is_none() {
                // Finishing the expansion would drop this state for good.
                return Err(Stop::Worlds);
            }
            self.stopped.get_or_insert("worlds");
            return Ok(false);
        }
        Ok(true)
    }

    /// Makes room for one more world, so that it is taken in as a whole or not at all.
    #[inline(always)]
    fn reserve<const W: usize, E: Entry<W>>(&mut self, store: &mut Store<W, E>) -> Result<(), Stop> {
        if !self.plan.depth_first {
            store.queue.reserve()?;
        }
        self.parents.reserve()
    }

    /// Gives a new world, which is in the table, its index, and lets it wait.
    #[inline(always)]
    fn number<const W: usize, E: Entry<W>>(
        &mut self,
        store: &mut Store<W, E>,
        next: &Successor<W>,
        parent: u32,
        depth: u32,
    ) -> Result<(), Stop> {
        if self.plan.depth_first {
            store.push(&next.key, self.parents.count as u32, depth)?;
        } else {
            store.queue.push(&next.key);
            self.sleep_sets.push(next.asleep);
        }
        let index = self.parents.add(parent, next.step);
        if let Some(near) = &mut store.near {
            near.index.insert(E::of(&next.key, next.hash), index as u32);
            near.worlds.push((next.key, depth, false));
        }
        self.depth_max = self.depth_max.max(depth);
        Ok(())
    }

    /// A world seen before, in a depth-first search that is cut by depth.
    #[inline(never)]
    fn meet_again<const W: usize, E: Entry<W>>(
        &mut self,
        store: &mut Store<W, E>,
        next: &Successor<W>,
        parent: u32,
        depth: u32,
    ) -> Result<(), Stop> {
        let Some(near) = &mut store.near else { return Ok(()) };
        let Some(&index) = near.index.get(&E::of(&next.key, next.hash)) else { return Ok(()) };
        let before = &mut near.worlds[index as usize].1;
        if depth < *before {
            *before = depth;
            store.push(&next.key, index, depth)?;
            self.parents.replace(index as usize, parent, next.step);
        }
        Ok(())
    }
}
