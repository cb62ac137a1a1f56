//! The worlds met so far: a hash table of whole worlds, or of 64-bit fingerprints of them.
//!
//! With whole worlds the hash decides where to look and nothing else, so counts are exact. The table
//! comes in parts by the first bits of the hash. Each part grows by itself, so growing takes little
//! more memory at a time.

use std::collections::TryReserveError;
use std::hash::Hash;

use crate::flat::fold;
use crate::layout::Key;
use crate::memory::{in_large_pages, Aligned};

/// The system would not give more memory.
#[derive(Debug)]
pub struct OutOfMemory;

impl From<TryReserveError> for OutOfMemory {
    fn from(_: TryReserveError) -> Self {
        OutOfMemory
    }
}

/// Adds a value; an error where there is no memory for it, and then nothing has changed.
#[inline(always)]
pub fn push<T>(values: &mut Vec<T>, value: T) -> Result<(), OutOfMemory> {
    if values.len() == values.capacity() {
        values.try_reserve(1).map_err(|_| OutOfMemory)?;
        in_large_pages(values);
    }
    values.push(value);
    Ok(())
}

/// What the table keeps of a world: words, of which the first one is never all ones.
///
/// It has no parameter for the width, so that the table of fingerprints is compiled only once.
pub trait Record: Copy + Eq + Hash + Send + Sync {
    const EMPTY: Self;
    /// True where fingerprints must be kept up step by step.
    const MIXED: bool;
    /// Lines of the processor's cache in a part of the table to begin with.
    const LINES: usize = if Self::MIXED { 8 } else { 16 };
    fn its_hash(&self) -> u64;
    fn is_empty(&self) -> bool;
    /// The entry as bytes, and back.
    fn write(&self, into: &mut [u8]);
    fn read(bytes: &[u8]) -> Self;
}

/// The record of a state of `W` words.
pub trait Entry<const W: usize>: Record {
    fn hash_of(key: &Key<W>, mix: u64) -> u64;
    fn of(key: &Key<W>, hash: u64) -> Self;
    /// The world, where all of it is kept.
    fn key(&self) -> Option<Key<W>>;
}

/// The world itself. No layout fills the first word with ones.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Whole<const W: usize>(pub Key<W>);

impl<const W: usize> Entry<W> for Whole<W> {
    #[inline(always)]
    fn hash_of(key: &Key<W>, _mix: u64) -> u64 {
        let mut mixed = fold(key[0] ^ 0x9e37_79b9_7f4a_7c15, 0xa076_1d64_78bd_642f);
        for &word in &key[1..] {
            mixed = fold(mixed ^ word ^ 0x8ebc_6af0_9c88_c6e3, 0x5899_65cc_7537_4cc3);
        }
        mixed
    }

    #[inline(always)]
    fn of(key: &Key<W>, _hash: u64) -> Self {
        Whole(*key)
    }

    fn key(&self) -> Option<Key<W>> {
        Some(self.0)
    }
}

impl<const W: usize> Record for Whole<W> {
    const EMPTY: Self = Whole([u64::MAX; W]);
    const MIXED: bool = false;

    fn its_hash(&self) -> u64 {
        Self::hash_of(&self.0, 0)
    }

    #[inline(always)]
    fn is_empty(&self) -> bool {
        self.0[0] == u64::MAX
    }

    fn write(&self, into: &mut [u8]) {
        for (bytes, word) in into.chunks_exact_mut(8).zip(self.0) {
            bytes.copy_from_slice(&word.to_le_bytes());
        }
    }

    fn read(bytes: &[u8]) -> Self {
        Whole(std::array::from_fn(|at| word(&bytes[at * 8..])))
    }
}

/// A fingerprint; two worlds may share one.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Fingerprint(u64);

impl<const W: usize> Entry<W> for Fingerprint {
    #[inline(always)]
    fn hash_of(_key: &Key<W>, mix: u64) -> u64 {
        mix.min(u64::MAX - 1)
    }

    #[inline(always)]
    fn of(_key: &Key<W>, hash: u64) -> Self {
        Fingerprint(hash)
    }

    fn key(&self) -> Option<Key<W>> {
        None
    }
}

impl Record for Fingerprint {
    const EMPTY: Self = Fingerprint(u64::MAX);
    const MIXED: bool = true;

    fn its_hash(&self) -> u64 {
        self.0
    }

    #[inline(always)]
    fn is_empty(&self) -> bool {
        self.0 == u64::MAX
    }

    fn write(&self, into: &mut [u8]) {
        into.copy_from_slice(&self.0.to_le_bytes());
    }

    fn read(bytes: &[u8]) -> Self {
        Fingerprint(word(bytes))
    }
}

fn word(bytes: &[u8]) -> u64 {
    let mut word = [0; 8];
    word.copy_from_slice(&bytes[..8]);
    u64::from_le_bytes(word)
}

/// Bits of a hash that are kept for choosing a part.
const PARTS_BITS: u32 = 6;
pub const PARTS_MAX: usize = 1 << PARTS_BITS;
const LINE: usize = 64;
/// How many entries before its turn the place of one is fetched.
pub const AHEAD: usize = 16;
/// Lines side by side that are looked through: a neighbour is fetched much sooner than a line at random.
const NEIGHBOURS: usize = 3;

/// Some parts for each thread. No more than that, since only a large part lies in large pages.
pub fn parts_for(threads: usize) -> usize {
    (4 * threads).next_power_of_two().clamp(16, PARTS_MAX)
}

/// Which of so many parts a hash belongs to.
#[inline(always)]
pub fn part_of(hash: u64, parts: usize) -> usize {
    (hash >> (64 - PARTS_BITS)) as usize & (parts - 1)
}

/// On a line of the processor's cache of its own: another thread may be filling the next part.
#[repr(align(64))]
pub struct Part<E> {
    entries: Aligned<E>,
    filled: usize,
    room: usize,
}

impl<E: Record> Part<E> {
    const A_LINE: usize = match LINE / size_of::<E>() {
        0 | 1 => 1,
        2 | 3 => 2,
        4..=7 => 4,
        _ => 8,
    };

    /// A part of so many bytes doubles when it grows; a larger one grows by less. A table of
    /// fingerprints is there to save memory, another one to be fast.
    const SMALL: usize = if E::MIXED { 1 << 9 } else { 1 << 21 };

    pub fn new() -> Result<Self, OutOfMemory> {
        Self::sized(E::LINES)
    }

    pub fn len(&self) -> usize {
        self.filled
    }

    pub fn iter(&self) -> impl Iterator<Item = E> + Clone + '_ {
        self.entries.iter().copied().filter(|entry| !entry.is_empty())
    }

    #[inline(never)]
    pub fn each<F>(&self, each: &mut dyn FnMut(E) -> Result<(), F>) -> Result<(), F> {
        self.iter().try_for_each(each)
    }

    #[inline(never)]
    fn sized(lines: usize) -> Result<Self, OutOfMemory> {
        let entries = Aligned::filled(E::EMPTY, lines * Self::A_LINE).ok_or(OutOfMemory)?;
        Ok(Part { entries, filled: 0, room: Self::room_in(lines) })
    }

    /// How many entries so many lines take before they are too full.
    fn room_in(lines: usize) -> usize {
        let slots = lines * Self::A_LINE;
        let small = size_of::<E>() * slots <= Self::SMALL;
        if small { slots * 5 / 8 } else if E::MIXED { slots * 15 / 16 } else { slots * 3 / 4 }
    }

    /// The first entry of the line to look at, and the place in it to begin with.
    #[inline(always)]
    fn home(&self, hash: u64) -> (usize, usize) {
        let at = (hash << PARTS_BITS) as u128 * self.entries.len() as u128;
        let at = (at >> 64) as usize;
        (at & !(Self::A_LINE - 1), at & (Self::A_LINE - 1))
    }

    /// The place of an entry, or the empty one where it belongs: in the line that its hash names or the
    /// next few, or where these are full in others, and so on. Lines at random keep the way short in a
    /// table that is nearly full, where neighbours are full together.
    #[inline(always)]
    pub fn find(&self, entry: &E, mut hash: u64) -> Result<usize, usize> {
        let (mut line, mut at) = self.home(hash);
        let mut neighbours = NEIGHBOURS;
        loop {
            for _ in 0..Self::A_LINE {
                // SAFETY: a line begins inside, and all lines are whole.
                let there = unsafe { self.entries.get_unchecked(line + at) };
                if there == entry {
                    return Ok(line + at);
                }
                if there.is_empty() {
                    return Err(line + at);
                }
                at = (at + 1) & (Self::A_LINE - 1);
            }
            (line, neighbours) = (line + Self::A_LINE, neighbours - 1);
            if neighbours == 0 || line == self.entries.len() {
                hash = fold(hash ^ 0x9e37_79b9_7f4a_7c15, 0xd6e8_feb8_6659_fd93);
                ((line, at), neighbours) = (self.home(hash), NEIGHBOURS);
            }
        }
    }

    /// Adds an entry that is not there, at the place that `find` gave.
    #[inline(always)]
    pub fn insert_at(&mut self, mut at: usize, entry: E, hash: u64) -> Result<(), OutOfMemory> {
        if self.is_full() {
            at = self.grow_for(entry, hash)?;
        }
        self.entries[at] = entry;
        self.filled += 1;
        Ok(())
    }

    /// Grows the table, and returns the place where `entry` now belongs.
    #[cold]
    #[inline(never)]
    fn grow_for(&mut self, entry: E, hash: u64) -> Result<usize, OutOfMemory> {
        self.reserve(1)?;
        Ok(self.find(&entry, hash).unwrap_or_else(|at| at))
    }

    /// Adds an entry; false where it is there already.
    #[inline(never)]
    pub fn insert(&mut self, entry: E, hash: u64) -> Result<bool, OutOfMemory> {
        match self.find(&entry, hash) {
            Ok(_) => Ok(false),
            Err(at) => self.insert_at(at, entry, hash).map(|_| true),
        }
    }

    /// True where one more entry makes it grow.
    #[inline(always)]
    pub fn is_full(&self) -> bool {
        self.filled == self.room
    }

    /// Takes out the entry that came last, and since the part last grew: the way to no other leads over it.
    #[inline(never)]
    pub fn remove_newest(&mut self, entry: &E) {
        let at = self.find(entry, entry.its_hash()).expect("it was added");
        self.entries[at] = E::EMPTY;
        self.filled -= 1;
    }

    #[inline(always)]
    pub fn prefetch(&self, hash: u64) {
        let line = self.entries.as_ptr().wrapping_add(self.home(hash).0);
        prefetch(line);
        // In the same page it costs little.
        prefetch(line.cast::<u8>().wrapping_add(LINE));
    }

    /// Adds those that are not there, with the places of the next ones on their way.
    pub fn extend(&mut self, entries: impl Iterator<Item = E> + Clone) -> Result<(), OutOfMemory> {
        let mut ahead = entries.clone();
        ahead.by_ref().take(AHEAD).for_each(|entry| self.prefetch(entry.its_hash()));
        for entry in entries {
            if let Some(later) = ahead.next() {
                self.prefetch(later.its_hash());
            }
            self.insert(entry, entry.its_hash())?;
        }
        Ok(())
    }

    /// Makes room for so many more, so that adding them moves nothing.
    #[inline(never)]
    pub fn reserve(&mut self, more: usize) -> Result<(), OutOfMemory> {
        if self.filled + more <= self.room {
            return Ok(());
        }
        let mut lines = self.entries.len() / Self::A_LINE;
        while Self::room_in(lines) < self.filled + more {
            let small = size_of::<E>() * lines * Self::A_LINE < Self::SMALL;
            lines += if small { lines } else if E::MIXED { (lines / 10).max(1) } else { lines / 2 };
        }
        let mut larger = Self::sized(lines)?;
        for entry in self.iter() {
            let at = larger.find(&entry, entry.its_hash()).unwrap_or_else(|at| at);
            larger.entries[at] = entry;
        }
        larger.filled = self.filled;
        *self = larger;
        Ok(())
    }
}

pub struct Seen<E> {
    pub parts: Vec<Part<E>>,
}

impl<E: Record> Seen<E> {
    #[inline(never)]
    pub fn new(parts: usize) -> Result<Self, OutOfMemory> {
        // Where memory counts, parts of different sizes grow at different times, so that they are
        // not all at their emptiest together.
        let lines = |at| E::LINES + if E::MIXED { at * E::LINES / parts } else { 0 };
        Ok(Seen { parts: (0..parts).map(|at| Part::sized(lines(at))).collect::<Result<_, _>>()? })
    }

    #[inline(always)]
    fn part(&mut self, hash: u64) -> &mut Part<E> {
        let at = part_of(hash, self.parts.len());
        &mut self.parts[at]
    }

    #[inline(always)]
    pub fn prefetch(&self, hash: u64) {
        self.parts[part_of(hash, self.parts.len())].prefetch(hash);
    }

    /// As `Part::find`.
    #[inline(always)]
    pub fn find(&self, entry: &E, hash: u64) -> Result<usize, usize> {
        self.parts[part_of(hash, self.parts.len())].find(entry, hash)
    }

    #[inline(always)]
    pub fn insert_at(&mut self, at: usize, entry: E, hash: u64) -> Result<(), OutOfMemory> {
        self.part(hash).insert_at(at, entry, hash)
    }

    #[inline(always)]
    pub fn insert(&mut self, entry: E, hash: u64) -> Result<bool, OutOfMemory> {
        self.part(hash).insert(entry, hash)
    }

    /// The number of entries.
    #[inline(never)]
    pub fn len(&self) -> usize {
        self.parts.iter().map(|part| part.filled).sum()
    }

    #[inline(never)]
    pub fn bytes(&self) -> usize {
        self.parts.iter().map(|part| part.entries.len() * size_of::<E>()).sum()
    }
}

#[inline(always)]
pub fn prefetch<T>(at: *const T) {
    #[cfg(target_arch = "x86_64")]
    unsafe {
        std::arch::x86_64::_mm_prefetch(at.cast::<i8>(), std::arch::x86_64::_MM_HINT_T0)
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = at;
}
