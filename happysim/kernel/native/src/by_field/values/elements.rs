//! Questions about one element of a stored container, and edits of one, which need no thawing.
//!
//! A *slot* stands where a column would in a log of reads or in a list of changes. It names a column, a
//! question and a key; `happysim/step/element_stub.py` asks and edits through slots. Keys are compared as
//! in Python, so `1`, `True` and `1.0` have one *class*.

use pyo3::exceptions::PyException;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyString};
use pyo3::{ffi, intern};

use super::{DEPTH_MAX, DICT, FLAT, FROZENSET, LIST, OBJECT, SET, SMALL, TUPLE, ValueTable, Varints, put};
use crate::flat::{Flat, pair};

/// The answer for a missing item.
const ABSENT: u32 = u32::MAX;
/// Smaller numbers are whole columns.
const FIRST_SLOT: u32 = 1 << 24;
/// The questions. The shape is the tag's kind, and above it the length of a list or a tuple. The fourth
/// question is for an item. As an edit it puts that item, and `HAS` removes it.
const SHAPE: u32 = 0;
const LENGTH: u32 = 1;
const HAS: u32 = 2;

#[derive(Default)]
pub struct Elements {
    slots: Vec<(u32, u32, u32)>,
    slot_numbers: Option<Flat>,
    /// By half of an even number: its class, or `ABSENT` if that was not needed yet.
    classes: Vec<u32>,
    class_by_value: Option<Py<PyDict>>,
    /// The number of the value that was opened last, and its items.
    open: Option<u32>,
    items: Vec<u32>,
    /// The `Sites` of `happysim/step/element_sites.py`, while fields may be loaded as stubs.
    pub sites: Option<Py<PyDict>>,
    pub stub_class: Option<Py<PyAny>>,
}

impl Elements {
    pub fn column(&self, slot: u32) -> u32 {
        slot.checked_sub(FIRST_SLOT).map_or(slot, |at| self.slots[at as usize].0)
    }

    pub fn is_stub(&self, value: &Bound<'_, PyAny>) -> bool {
        self.stub_class.as_ref().is_some_and(|class| class.as_ptr() == value.get_type_ptr().cast())
    }
}

/// Returns the kinds of container, as bits, for which the running instruction may get a stub of the field `name`.
pub fn kinds_here(values: &Bound<'_, ValueTable>, name: &Py<PyString>) -> PyResult<u32> {
    let py = values.py();
    let Some(sites) = values.try_borrow()?.elements.sites.as_ref().map(|it| it.bind(py).clone()) else { return Ok(0) };
    // SAFETY: the first function returns a borrowed frame or null, and the second a new reference.
    let frame = unsafe { Bound::from_borrowed_ptr_or_err(py, ffi::PyEval_GetFrame().cast()) }?;
    let code = unsafe { Bound::from_owned_ptr(py, ffi::PyFrame_GetCode(frame.as_ptr().cast()).cast()) };
    let address = code.as_ptr() as usize;
    let found = sites.get_item(address)?.map_or_else(|| sites.call_method1("add", (address, &frame)), Ok)?;
    let site = (frame.getattr(intern!(py, "f_lasti"))?, name);
    found.cast::<PyDict>()?.get_item(site)?.map_or(Ok(0), |kinds| kinds.extract())
}

impl ValueTable {
    /// Returns None if `key` is not a hashable constant.
    pub(super) fn slot_of(&mut self, column: u32, question: u32, key: &Bound<'_, PyAny>) -> PyResult<Option<u32>> {
        self.begin();
        let number = match key.hash().and_then(|_| self.numbered(key, DEPTH_MAX)) {
            Ok((number, true)) => number,
            Err(error) if !error.is_instance_of::<PyException>(key.py()) => return Err(error),
            _ => return Ok(None),
        };
        let Elements { slots, slot_numbers, .. } = &mut self.elements;
        let (name, numbers) = (pair(column << 2 | question, number), slot_numbers.get_or_insert_with(Flat::new));
        if numbers.get(name).is_none() {
            numbers.insert(name, FIRST_SLOT + slots.len() as u32);
            slots.push((column, question, number));
        }
        Ok(numbers.get(name))
    }

    /// Returns one number for all the constants that are equal to the one with this `number`.
    #[inline(always)]
    fn class(&mut self, py: Python<'_>, number: u32) -> PyResult<u32> {
        match self.elements.classes.get(number as usize / 2) {
            _ if number & 1 == 1 => Ok(number),
            Some(&class) if class != ABSENT => Ok(class),
            _ => self.new_class(py, number),
        }
    }

    fn new_class(&mut self, py: Python<'_>, number: u32) -> PyResult<u32> {
        let value = self.value(py, number)?;
        // A small integer is its own class. It is also its own hash, except that -1 has the hash -2.
        let hash = value.hash()? as i64;
        let integer = if hash == -2 && value.eq(-1)? { -1 } else { hash };
        let class = if (-SMALL..SMALL).contains(&integer) && value.eq(integer)? {
            self.numbered(&integer.into_pyobject(py)?.into_any(), 0)?.0
        } else {
            let known = self.elements.class_by_value.get_or_insert_with(|| PyDict::new(py).unbind());
            known.bind(py).call_method1("setdefault", (value, number))?.extract()?
        };
        let classes = &mut self.elements.classes;
        classes.resize(classes.len().max(number as usize / 2 + 1), ABSENT);
        classes[number as usize / 2] = class;
        Ok(class)
    }

    /// Opens the value `number`. Returns its kind, and the place among its items of that for `key`, if given.
    fn open(&mut self, py: Python<'_>, number: u32, key: Option<u32>) -> PyResult<(u8, Option<usize>)> {
        let bytes = if number & 1 == 1 { &[OBJECT] } else { self.stored.get(number / 2) };
        if self.elements.open.replace(number) != Some(number) {
            self.elements.items.clear();
            Varints(&bytes[1..]).for_each(|item| self.elements.items.push(item));
        }
        let (kind, count) = (bytes[0] & !FLAT, self.elements.items.len());
        let Some(key) = key.filter(|_| matches!(kind, DICT | SET | FROZENSET)) else {
            // The number of an index is four times that index, plus 1.
            return Ok((kind, key.map(|key| key as usize / 4).filter(|&at| at < count)));
        };
        let (class, skip) = (self.class(py, key)?, usize::from(kind == DICT));
        for at in (0..count).step_by(1 + skip) {
            if self.class(py, self.elements.items[at])? == class {
                return Ok((kind, Some(at + skip)));
            }
        }
        Ok((kind, None))
    }

    /// Returns the value of a column or a slot, if that column has the value `number`.
    pub fn read(&mut self, py: Python<'_>, slot: u32, number: u32) -> PyResult<u32> {
        let Some(at) = slot.checked_sub(FIRST_SLOT) else { return Ok(number) };
        let (_, question, key) = self.elements.slots[at as usize];
        let (kind, place) = self.open(py, number, (question >= HAS).then_some(key))?;
        let count = self.elements.items.len() as u32;
        Ok(match question {
            SHAPE => u32::from(kind) | if matches!(kind, LIST | TUPLE) { count << 3 } else { 0 },
            LENGTH => count >> u32::from(kind == DICT),
            HAS => place.is_some().into(),
            _ => place.map_or(ABSENT, |at| self.elements.items[at]),
        })
    }

    /// Returns what a column with the value `number` becomes if it, or a slot of it, gets the `value`.
    pub fn written(&mut self, py: Python<'_>, slot: u32, value: u32, number: u32) -> PyResult<u32> {
        let Some(at) = slot.checked_sub(FIRST_SLOT) else { return Ok(value) };
        let (_, question, key) = self.elements.slots[at as usize];
        let (kind, place) = self.open(py, number, Some(key))?;
        self.items.clone_from(&self.elements.items);
        match (kind, place, question == HAS) {
            (_, Some(at), true) => drop(self.items.drain(at - usize::from(kind == DICT)..=at)),
            (LIST | TUPLE | DICT, Some(at), _) if self.items[at] != value => self.items[at] = value,
            (_, Some(_), _) | (_, None, true) => return Ok(number),
            (LIST, None, _) => self.items.push(value),
            (DICT, None, _) => self.items.extend([key, value]),
            (_, None, _) => self.items.insert(self.items.partition_point(|&each| each < key), key),
        }
        let is_constant = |&it: &u32| it & 1 == 1 || matches!(self.parts(it).0 ^ FLAT, OBJECT | TUPLE | FROZENSET);
        let is_flat = matches!(kind, SET | FROZENSET) || self.items.iter().all(is_constant);
        self.key.clear();
        self.key.push(if is_flat { kind | FLAT } else { kind });
        self.items.iter().for_each(|&item| put(&mut self.key, item));
        Ok(2 * self.stored.number(&self.key)?)
    }
}
