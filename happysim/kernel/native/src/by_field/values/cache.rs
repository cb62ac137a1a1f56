//! A direct-mapped cache of live values, by number and by address.

use std::sync::Arc;

use pyo3::prelude::*;

struct Entry {
    number: u32,
    /// The reference keeps the address from being reused.
    value: Py<PyAny>,
    /// What a set orders this value by, once that was needed.
    text: Option<Arc<str>>,
}

pub struct Cache {
    entries: Vec<Option<Entry>>,
    /// By a hash of the address: the entry that was last put with that hash.
    places: Vec<u16>,
    shift: u32,
}

impl Cache {
    /// Returns a cache of 2 to the power of `bits` entries, at most 16.
    pub fn new(bits: u32) -> Self {
        Cache { entries: (0..1 << bits).map(|_| None).collect(), places: vec![0; 4 << bits], shift: 62 - bits }
    }

    #[inline]
    fn home(&self, number: u32) -> usize {
        (number as usize / 2) & (self.entries.len() - 1)
    }

    #[inline]
    fn hash(&self, value: &Bound<'_, PyAny>) -> usize {
        ((value.as_ptr() as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> self.shift) as usize
    }

    #[inline]
    pub fn get<'py>(&self, py: Python<'py>, number: u32) -> Option<&Bound<'py, PyAny>> {
        let entry = self.entries[self.home(number)].as_ref()?;
        (entry.number == number).then(|| entry.value.bind(py))
    }

    #[inline]
    pub fn number_of(&self, value: &Bound<'_, PyAny>) -> Option<u32> {
        let entry = self.entries[self.places[self.hash(value)] as usize].as_ref()?;
        entry.value.is(value).then_some(entry.number)
    }

    pub fn put(&mut self, number: u32, value: &Bound<'_, PyAny>) {
        let (home, hash) = (self.home(number), self.hash(value));
        self.places[hash] = home as u16;
        self.entries[home] = Some(Entry { number, value: value.clone().unbind(), text: None });
    }

    /// Returns the text of `value`, and keeps what `make` returns if the value is cached.
    #[inline]
    pub fn text(&mut self, value: &Bound<'_, PyAny>, make: impl FnOnce() -> PyResult<Arc<str>>) -> PyResult<Arc<str>> {
        let place = self.places[self.hash(value)] as usize;
        match self.entries[place].as_mut().filter(|entry| entry.value.is(value)) {
            Some(Entry { text: Some(text), .. }) => Ok(text.clone()),
            Some(entry) => Ok(entry.text.insert(make()?).clone()),
            None => make(),
        }
    }

    pub fn entries(&self) -> impl Iterator<Item = (u32, &Py<PyAny>)> {
        self.entries.iter().flatten().map(|entry| (entry.number, &entry.value))
    }
}
