//! Which world of a round is the first to lead to each new world; see `search/rounds.rs`.
//!
//! A claimed world is put into the table at once, so that its place there is fetched only once. Nothing
//! else goes there until the round is over, so that claims can be taken back, the last one first.

use crate::seen::{part_of, prefetch, OutOfMemory, Part, Record};

const FREE: u32 = u32::MAX;
/// In the place of who claims a world: a deferred one has met it.
const MET: u32 = u32::MAX;

/// The claims on worlds of one part of the table.
#[repr(align(64))]
pub struct PartClaims<E> {
    /// A new world, and the place in the round of the one that claims it.
    claims: Vec<(E, u32)>,
    /// The first so many are in the table.
    entered: usize,
    /// Places in `claims`, by hash.
    index: Vec<u32>,
}

impl<E: Record> PartClaims<E> {
    /// Makes room for so many claims.
    pub fn reserve(&mut self, most: usize) -> Result<(), OutOfMemory> {
        Ok(self.claims.try_reserve(most)?)
    }

    /// False where the world was met before the round, or is claimed already.
    #[inline(always)]
    pub fn claim(&mut self, table: &mut Part<E>, entry: E, by: u32) -> Result<bool, OutOfMemory> {
        let hash = entry.its_hash();
        let Err(free) = table.find(&entry, hash) else { return Ok(false) };
        if table.is_full() {
            self.grow(table)?;
            table.insert(entry, hash)?;
        } else {
            table.insert_at(free, entry, hash)?;
        }
        self.claims.push((entry, by));
        self.entered += 1;
        Ok(true)
    }

    /// In the larger table too the claimed worlds have to be the last that came.
    #[cold]
    fn grow(&mut self, table: &mut Part<E>) -> Result<(), OutOfMemory> {
        self.take_back(table);
        table.reserve(self.claims.len() + 1)?;
        table.extend(self.claims.iter().map(|(entry, _)| *entry))?;
        self.entered = self.claims.len();
        Ok(())
    }

    fn take_back(&mut self, table: &mut Part<E>) {
        self.claims[..self.entered].iter().rev().for_each(|(entry, _)| table.remove_newest(entry));
        self.entered = 0;
    }

    /// Lets claims be found by their worlds.
    #[inline(never)]
    pub fn make_index(&mut self) -> Result<(), OutOfMemory> {
        let places = (4 * self.claims.len() + 4).next_power_of_two();
        self.index.clear();
        self.index.try_reserve(places)?;
        self.index.resize(places, FREE);
        (0..self.claims.len()).for_each(|claim| self.add_to_index(claim));
        Ok(())
    }

    #[inline(always)]
    fn add_to_index(&mut self, claim: usize) {
        let (mut at, mask) = (home(self.claims[claim].0.its_hash()), self.index.len() - 1);
        while self.index[at & mask] != FREE {
            at += 1;
        }
        self.index[at & mask] = claim as u32;
    }

    /// Who claims a world.
    #[inline(always)]
    fn find(&mut self, entry: &E, hash: u64) -> Option<&mut u32> {
        let (mut at, mask) = (home(hash), self.index.len() - 1);
        while self.claims.get(self.index[at & mask] as usize)?.0 != *entry {
            at += 1;
        }
        Some(&mut self.claims[self.index[at & mask] as usize].1)
    }

    /// Leaves in the table the worlds that were met, and forgets all claims. `deferred` ends with the
    /// last world that was expanded.
    #[inline(never)]
    pub fn settle(&mut self, table: &mut Part<E>, deferred: &[bool]) -> Result<(), OutOfMemory> {
        let is_met = |&(_, by): &(E, u32)| by == MET || deferred.get(by as usize) == Some(&false);
        if !self.claims.iter().all(is_met) {
            self.take_back(table);
            self.claims.retain(is_met);
        }
        table.extend(self.claims[self.entered..].iter().map(|(entry, _)| *entry))?;
        self.claims.clear();
        self.entered = 0;
        Ok(())
    }
}

fn home(hash: u64) -> usize {
    (hash ^ hash >> 32) as u32 as usize
}

pub struct Claims<E> {
    pub parts: Vec<PartClaims<E>>,
    /// The index of the first world of the round.
    pub first: usize,
    /// For each world of the round: it is expanded by the loop of one thread, and its claims are void.
    /// Empty between rounds.
    pub deferred: Vec<bool>,
}

impl<E: Record> Claims<E> {
    #[inline(never)]
    pub fn new(parts: usize) -> Self {
        let parts = (0..parts).map(|_| PartClaims { claims: Vec::new(), entered: 0, index: Vec::new() }).collect();
        Claims { parts, first: 0, deferred: Vec::new() }
    }

    fn part(&mut self, hash: u64) -> &mut PartClaims<E> {
        let at = part_of(hash, self.parts.len());
        &mut self.parts[at]
    }

    #[inline(always)]
    pub fn is_in_round(&self) -> bool {
        !self.deferred.is_empty()
    }

    /// Fetches, all at once, what `is_new` will look at: another processor has written it.
    pub fn prefetch(&mut self, hashes: impl Iterator<Item = u64>) {
        for hash in hashes {
            let PartClaims { claims, index, .. } = self.part(hash);
            let claim = index[home(hash) & (index.len() - 1)] as usize;
            prefetch(claims.as_ptr().wrapping_add(claim.min(claims.len())));
        }
    }

    /// Whether a world is new to the deferred one at the index `parent`; `None` where the table says so.
    /// A later world that claims it is wrong, and is deferred too.
    pub fn is_new(&mut self, entry: &E, hash: u64, parent: u32) -> Option<bool> {
        let by = *self.part(hash).find(entry, hash)?;
        if by == MET {
            return Some(false);
        }
        let deferred = &mut self.deferred[by as usize];
        *deferred |= self.first + by as usize > parent as usize;
        Some(*deferred)
    }

    /// A deferred world has met a new one.
    #[inline(never)]
    pub fn meet(&mut self, entry: E, hash: u64) -> Result<(), OutOfMemory> {
        let part = self.part(hash);
        if let Some(by) = part.find(&entry, hash) {
            *by = MET;
            return Ok(());
        }
        if 2 * part.claims.len() >= part.index.len() {
            part.make_index()?;
        }
        part.reserve(1)?;
        part.claims.push((entry, MET));
        part.add_to_index(part.claims.len() - 1);
        Ok(())
    }
}
