//! Bit masks, and tables that give each distinct slice a number.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, Hash, Hasher};

use pyo3::exceptions::PyMemoryError;
use pyo3::prelude::*;

/// A fast hash for keys of a few small numbers.
#[derive(Default)]
pub struct Multiply(u64);

impl Hasher for Multiply {
    fn finish(&self) -> u64 {
        self.0.rotate_left(26)
    }

    fn write(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks::<8>();
        for &word in words {
            self.write_u64(u64::from_le_bytes(word));
        }
        let rest = rest.iter().fold(0, |word, &byte| word << 8 | u64::from(byte));
        self.write_u64(rest);
    }

    fn write_u32(&mut self, word: u32) {
        self.write_u64(u64::from(word));
    }

    fn write_u64(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(23) ^ word).wrapping_mul(0xf135_7aea_2e62_a9c5);
    }

    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }
}

pub type Map<K, V> = HashMap<K, V, BuildHasherDefault<Multiply>>;

pub fn out_of_memory<E>(_: E) -> PyErr {
    PyMemoryError::new_err("no memory for more sets of states")
}

/// Appends `value`, or returns `MemoryError`.
pub fn grow<T>(values: &mut Vec<T>, value: T) -> PyResult<()> {
    values.try_reserve(1).map_err(out_of_memory)?;
    values.push(value);
    Ok(())
}

/// Inserts `value`, or returns `MemoryError`.
pub fn store<K: Hash + Eq, V>(map: &mut Map<K, V>, key: K, value: V) -> PyResult<()> {
    map.try_reserve(1).map_err(out_of_memory)?;
    map.insert(key, value);
    Ok(())
}

/// Returns the element at `index`, after filling `values` up to it with defaults.
pub fn entry<T: Default>(values: &mut Vec<T>, index: u32) -> &mut T {
    if values.len() <= index as usize {
        values.resize_with(index as usize + 1, T::default);
    }
    &mut values[index as usize]
}

/// A hash table of the numbers of slices that are stored elsewhere, with linear probing.
struct Index {
    /// Each has the upper half of a hash, and a number plus one. A free one is 0.
    entries: Vec<u64>,
    count: usize,
}

impl Index {
    fn new() -> Self {
        Index { entries: vec![0; 16], count: 0 }
    }

    /// Returns the number of the slice that `is_key` accepts, or else the position for it.
    #[inline]
    fn find(&self, hash: u32, is_key: impl Fn(u32) -> bool) -> Result<u32, usize> {
        let mask = self.entries.len() - 1;
        let mut at = hash as usize & mask;
        while self.entries[at] != 0 {
            let number = self.entries[at] as u32 - 1;
            if (self.entries[at] >> 32) as u32 == hash && is_key(number) {
                return Ok(number);
            }
            at = (at + 1) & mask;
        }
        Err(at)
    }

    /// Adds the next number at the position `at` that `find` has returned.
    fn add(&mut self, at: usize, hash: u32) -> PyResult<u32> {
        let number = u32::try_from(self.count + 1).map_err(out_of_memory)?;
        self.entries[at] = u64::from(hash) << 32 | u64::from(number);
        self.count += 1;
        if 3 * self.count > 2 * self.entries.len() {
            let mut larger = Vec::new();
            larger.try_reserve_exact(2 * self.entries.len()).map_err(out_of_memory)?;
            larger.resize(2 * self.entries.len(), 0);
            for old in std::mem::replace(&mut self.entries, larger) {
                if old != 0 {
                    let free = self.find((old >> 32) as u32, |_| false).unwrap_err();
                    self.entries[free] = old;
                }
            }
        }
        Ok(number - 1)
    }
}

fn hash_of<T: Hash>(values: &[T]) -> u32 {
    BuildHasherDefault::<Multiply>::default().hash_one(values) as u32
}

/// Numbers slices of any length in order of first sight. The empty one has the number 0.
pub struct Slices<T> {
    values: Vec<T>,
    /// Where each slice starts, and where the last one ends.
    bounds: Vec<usize>,
    index: Index,
}

impl<T: Copy + Eq + Hash> Slices<T> {
    pub fn new() -> Self {
        let mut made = Slices { values: Vec::new(), bounds: vec![0], index: Index::new() };
        made.number(&[]).expect("the first slice needs almost no memory");
        made
    }

    #[inline]
    pub fn get(&self, number: u32) -> &[T] {
        &self.values[self.bounds[number as usize]..self.bounds[number as usize + 1]]
    }

    pub fn number(&mut self, slice: &[T]) -> PyResult<u32> {
        let hash = hash_of(slice);
        self.index.find(hash, |number| self.get(number) == slice).or_else(|at| {
            self.values.try_reserve(slice.len()).map_err(out_of_memory)?;
            self.values.extend_from_slice(slice);
            grow(&mut self.bounds, self.values.len())?;
            self.index.add(at, hash)
        })
    }
}

/// A set of keys that all have `width` numbers.
pub struct Keys {
    width: usize,
    values: Vec<u32>,
    index: Index,
}

impl Keys {
    pub fn new(width: usize) -> Self {
        Keys { width, values: Vec::new(), index: Index::new() }
    }

    #[inline]
    fn find(&self, key: &[u32], hash: u32) -> Result<u32, usize> {
        let stored = |number: u32| &self.values[number as usize * self.width..][..self.width];
        self.index.find(hash, |number| stored(number) == key)
    }

    pub fn contains(&self, key: &[u32]) -> bool {
        self.find(key, hash_of(key)).is_ok()
    }

    /// Adds `key`, and returns whether it is new.
    pub fn insert(&mut self, key: &[u32]) -> PyResult<bool> {
        let hash = hash_of(key);
        let Err(at) = self.find(key, hash) else { return Ok(false) };
        self.values.try_reserve(key.len()).map_err(out_of_memory)?;
        self.values.extend_from_slice(key);
        self.index.add(at, hash)?;
        Ok(true)
    }
}

/// Returns whether `mask` has `bit`. A mask is a slice of words whose last is not 0.
#[inline]
pub fn has(mask: &[u64], bit: u32) -> bool {
    mask.get(bit as usize / 64).is_some_and(|word| word >> (bit % 64) & 1 == 1)
}

#[inline]
pub fn set(mask: &mut Vec<u64>, bit: u32) {
    *entry(mask, bit / 64) |= 1 << (bit % 64);
}

#[inline]
pub fn includes(large: &[u64], small: &[u64]) -> bool {
    large.len() >= small.len() && small.iter().zip(large).all(|(small, large)| small & !large == 0)
}

/// Iterates over the bits of `mask` in ascending order.
pub fn bits(mask: &[u64]) -> impl Iterator<Item = u32> + '_ {
    mask.iter().zip(0..).flat_map(|(&word, at): (&u64, u32)| {
        let rests = std::iter::successors(Some(word), |rest| Some(rest & rest.wrapping_sub(1)));
        rests.take_while(|&rest| rest != 0).map(move |rest| 64 * at + rest.trailing_zeros())
    })
}

/// Numbers masks.
pub struct Masks {
    numbers: Slices<u64>,
    scratch: Vec<u64>,
}

impl Masks {
    pub fn new() -> Self {
        Masks { numbers: Slices::new(), scratch: Vec::new() }
    }

    #[inline]
    pub fn get(&self, number: u32) -> &[u64] {
        self.numbers.get(number)
    }

    /// Returns the number of the mask `number` together with `more`.
    pub fn with(&mut self, number: u32, more: &[u32]) -> PyResult<u32> {
        self.scratch.clear();
        self.scratch.extend_from_slice(self.numbers.get(number));
        more.iter().for_each(|&bit| set(&mut self.scratch, bit));
        self.numbers.number(&self.scratch)
    }
}

/// A value for each of some numbers, all of which can be forgotten in constant time.
#[derive(Default)]
pub struct Marks {
    /// Each has the `round` in which it was set, and its value.
    entries: Vec<(u64, u32)>,
    round: u64,
}

impl Marks {
    /// Forgets all values. It must be called before the first use.
    pub fn clear(&mut self) {
        self.round += 1;
    }

    #[inline]
    pub fn get(&self, number: u32) -> Option<u32> {
        let entry = self.entries.get(number as usize)?;
        (entry.0 == self.round).then_some(entry.1)
    }

    #[inline]
    pub fn set(&mut self, number: u32, value: u32) {
        *entry(&mut self.entries, number) = (self.round, value);
    }
}
