//! How each world was first met: its parent, and which step of the parent led to it.
//!
//! That is six bytes a world, and enough to find any world again: by taking those steps from the
//! first one. On a disk it is eight.

use std::collections::HashMap;
use std::convert::Infallible;
use std::io;
use std::mem::MaybeUninit;
use std::path::Path;

use crate::pool::Pool;
use crate::search::Stop;
use crate::seen::OutOfMemory;
use crate::spool::Spool;

/// The parent of a first world; its step is its place among the first worlds.
pub const NO_PARENT: u32 = u32::MAX;
/// Steps from this one on are kept apart.
pub const WIDE: u16 = u16::MAX;
/// A parent and a step, as bytes.
pub const BYTES: usize = 8;

pub struct Parents {
    /// False where nothing of it is kept.
    pub kept: bool,
    /// All are written, but between `extend` and `fill`.
    parents: Vec<MaybeUninit<u32>>,
    steps: Vec<MaybeUninit<u16>>,
    /// Steps that do not fit into 16 bits.
    wide: HashMap<u32, u32>,
    /// All of them, once they are on a disk.
    disk: Option<Spool>,
    pub count: usize,
    gaps: usize,
}

/// What is yet to be written from an index on.
pub struct Gap<'a> {
    index: usize,
    parents: &'a [u32],
    steps: &'a [u16],
}

/// Takes so many places off the front of some, after those that are skipped.
fn split<'a, T>(rest: &mut &'a mut [T], skipped: usize, count: usize) -> &'a mut [T] {
    let (taken, left) = std::mem::take(rest)[skipped..].split_at_mut(count);
    *rest = left;
    taken
}

fn write<T: Copy>(places: &mut [MaybeUninit<T>], values: &[T]) {
    places.iter_mut().zip(values).for_each(|(place, &value)| _ = place.write(value));
}

fn as_bytes(parent: u32, step: u32) -> [u8; BYTES] {
    ((parent as u64) << 32 | step as u64).to_le_bytes()
}

fn from_bytes(bytes: [u8; BYTES]) -> (u32, u32) {
    let word = u64::from_le_bytes(bytes);
    ((word >> 32) as u32, word as u32)
}

impl Parents {
    pub fn new(kept: bool) -> Self {
        let (parents, steps, wide) = (Vec::new(), Vec::new(), HashMap::new());
        Parents { kept, parents, steps, wide, disk: None, count: 0, gaps: 0 }
    }

    /// Makes room for one more world.
    #[inline(always)]
    pub fn reserve(&mut self) -> Result<(), Stop> {
        // An index is 32 bits, and the last one means that there is no parent.
        if self.count >= NO_PARENT as usize {
            return Err(OutOfMemory.into());
        }
        if let Some(disk) = &mut self.disk {
            disk.reserve()?;
        } else if self.kept && self.parents.len() == self.parents.capacity() {
            // By an eighth, where doubling would be most of the memory that there is.
            let more = if self.count < 1 << 12 { self.count.max(64) } else { self.count / 8 };
            self.parents.try_reserve_exact(more).map_err(|_| OutOfMemory)?;
            self.steps.try_reserve_exact(more).map_err(|_| OutOfMemory)?;
        }
        Ok(())
    }

    /// Adds a world, and returns its index. Call `reserve` before.
    #[inline(always)]
    pub fn add(&mut self, parent: u32, step: u32) -> usize {
        let index = self.count;
        if let Some(disk) = &mut self.disk {
            disk.push(&as_bytes(parent, step));
        } else if self.kept {
            self.parents.push(MaybeUninit::new(parent));
            self.steps.push(MaybeUninit::uninit());
            self.note(index, step);
        }
        self.count += 1;
        index
    }

    /// How many worlds it takes without another `reserve`.
    pub fn room(&self) -> usize {
        let left = NO_PARENT as usize - self.count;
        match &self.disk {
            Some(disk) => left.min(disk.room()),
            None if self.kept => left.min(self.parents.capacity() - self.parents.len()),
            None => left,
        }
    }

    /// Adds worlds for which there is `room`, and whose steps are below `WIDE`. In memory it leaves a gap
    /// for them: the first touch of a page is slow, and better done by all threads.
    pub fn extend<'a>(&mut self, parents: &'a [u32], steps: &'a [u16], gaps: &mut Vec<Gap<'a>>) {
        assert_eq!(parents.len(), steps.len());
        if let Some(disk) = &mut self.disk {
            parents.iter().zip(steps).for_each(|(&parent, &step)| disk.push(&as_bytes(parent, step as u32)));
        } else if self.kept {
            self.parents.resize_with(self.count + parents.len(), MaybeUninit::uninit);
            self.steps.resize_with(self.count + parents.len(), MaybeUninit::uninit);
            self.gaps += 1;
            gaps.push(Gap { index: self.count, parents, steps });
        }
        self.count += parents.len();
    }

    /// Writes what `extend` has left out.
    pub fn fill(&mut self, gaps: Vec<Gap<'_>>, pool: &mut Pool) {
        let (mut parents, mut steps, mut end) = (&mut self.parents[..], &mut self.steps[..], 0);
        let pieces = gaps.iter().map(|gap| {
            let (skipped, count) = (gap.index - end, gap.steps.len());
            end = gap.index + count;
            (split(&mut parents, skipped, count), split(&mut steps, skipped, count), gap)
        });
        let Ok(()) = pool.each(pieces, |(parents, steps, gap)| {
            write(parents, gap.parents);
            write(steps, gap.steps);
            Ok::<(), Infallible>(())
        });
        self.gaps -= gaps.len();
    }

    #[inline(always)]
    fn note(&mut self, index: usize, step: u32) {
        self.steps[index].write(step.min(WIDE as u32) as u16);
        if step >= WIDE as u32 {
            self.wide.insert(index as u32, step);
        }
    }

    /// A world was met again, nearer to the start.
    pub fn replace(&mut self, index: usize, parent: u32, step: u32) {
        if self.kept {
            self.parents[index].write(parent);
            self.note(index, step);
        }
    }

    /// How the world at an index was met.
    fn get(&self, index: u32) -> io::Result<(u32, u32)> {
        if let Some(disk) = &self.disk {
            let mut bytes = [0; BYTES];
            disk.get(index as u64, &mut bytes)?;
            return Ok(from_bytes(bytes));
        }
        assert_eq!(self.gaps, 0, "ways are not followed during a round");
        // SAFETY: there is no gap.
        let (parent, step) = unsafe { (self.parents[index as usize].assume_init(), self.steps[index as usize].assume_init()) };
        let step = if step == WIDE { self.wide[&index] } else { step as u32 };
        Ok((parent, step))
    }

    /// The steps from a first world, the last one first; the first world's place comes last.
    pub fn back_from(&self, index: usize) -> io::Result<Vec<u32>> {
        let (mut at, mut found) = (index as u32, Vec::new());
        while at != NO_PARENT {
            let (parent, step) = self.get(at)?;
            found.push(step);
            at = parent;
        }
        Ok(found)
    }

    /// Moves all of it to a disk: on an error nothing has changed.
    pub fn spill(&mut self, folder: &Path, memory: usize) -> io::Result<()> {
        if self.kept && self.disk.is_none() {
            let mut disk = Spool::new(folder, BYTES, memory);
            for index in 0..self.count as u32 {
                let (parent, step) = self.get(index)?;
                disk.reserve()?;
                disk.push(&as_bytes(parent, step));
            }
            self.disk = Some(disk);
            (self.parents, self.steps, self.wide) = (Vec::new(), Vec::new(), HashMap::new());
        }
        Ok(())
    }

    /// Hands over all parents and steps as bytes, one or many at a time.
    pub fn each(&self, mut take: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        if let Some(disk) = &self.disk {
            return disk.each(take);
        }
        for index in 0..self.parents.len() as u32 {
            let (parent, step) = self.get(index)?;
            take(&as_bytes(parent, step))?;
        }
        Ok(())
    }

    /// Adds a parent and a step as `each` gave them; false where it leads nowhere.
    pub fn add_saved(&mut self, saved: [u8; BYTES]) -> Result<bool, Stop> {
        let (parent, step) = from_bytes(saved);
        self.reserve()?;
        let index = self.add(parent, step);
        Ok(!self.kept || parent == NO_PARENT || (parent as usize) < index)
    }

    pub fn bytes(&self) -> usize {
        self.parents.capacity() * 4 + self.steps.capacity() * 2
    }
}
