//! Hash-consed values; `ValueTable` in `happysim/content/value_table.py` specifies the methods.
//!
//! A tuple, list, dict or set is stored as a tag and the numbers of its items, so a set of 20 messages
//! takes 21 bytes. Any other value is an *object*, which Python freezes and thaws. A *constant* holds
//! nothing mutable. Recently used constants are handed out again, and recognised by their address.

mod cache;
pub mod elements;
mod thawing;

use pyo3::exceptions::{PyRecursionError, PyValueError};
use pyo3::ffi;
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyDict, PyList, PyTuple};

use super::interner::{Interner, Varints, put};
use crate::sorting::Sorting;
use cache::Cache;

const DEPTH_MAX: u32 = 150;
/// An odd number is a small integer, and an even one is twice an index of `ValueTable::stored`.
const SMALL: i64 = 1 << 29;
const NONE: u32 = 0;
const FALSE: u32 = 2;
const TRUE: u32 = 4;

const OBJECT: u8 = 0;
const TUPLE: u8 = 1;
const LIST: u8 = 2;
const DICT: u8 = 3;
const SET: u8 = 4;
const FROZENSET: u8 = 5;
/// In a tag: all items are constants, or the object is one.
const FLAT: u8 = 8;

pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<ValueTable>()
}

/// The number of a value, and whether it is a constant.
type Numbered = (u32, bool);

#[pyclass]
pub struct ValueTable {
    freeze: Py<PyAny>,
    thaw: Py<PyAny>,
    is_constant: Py<PyAny>,
    text_of: Py<PyAny>,
    stable_set: Py<PyAny>,
    stable_frozenset: Py<PyAny>,
    stored: Interner,
    /// The frozen objects, and their numbers.
    objects: Vec<Py<PyAny>>,
    numbers: Py<PyDict>,
    /// Tuples and objects that are constants.
    constants: Cache,
    /// Frozensets, and lists, dicts and sets of constants to make copies of. They are larger, so fewer are kept.
    containers: Cache,
    /// The addresses of the mutable containers seen in this call, and whether it saw a mutable object.
    entered: Vec<usize>,
    has_mutable_object: bool,
    /// A stack of the numbers of items.
    items: Vec<u32>,
    key: Vec<u8>,
    pub elements: elements::Elements,
}

#[pymethods]
impl ValueTable {
    /// `functions` are `freeze`, `thaw`, `is_constant` and `element_text`.
    #[new]
    fn new(
        py: Python<'_>,
        functions: [Py<PyAny>; 4],
        stable_set: Py<PyAny>,
        stable_frozenset: Py<PyAny>,
    ) -> PyResult<Self> {
        let [freeze, thaw, is_constant, text_of] = functions;
        let mut table = ValueTable {
            freeze,
            thaw,
            is_constant,
            text_of,
            stable_set,
            stable_frozenset,
            stored: Interner::new(),
            objects: Vec::new(),
            numbers: PyDict::new(py).unbind(),
            constants: Cache::new(13),
            containers: Cache::new(9),
            entered: Vec::new(),
            has_mutable_object: false,
            items: Vec::new(),
            key: Vec::new(),
            elements: elements::Elements::default(),
        };
        table.number_object(py.None().bind(py))?;
        table.number_object(PyBool::new(py, false).as_any())?;
        table.number_object(PyBool::new(py, true).as_any())?;
        Ok(table)
    }

    pub fn number(&mut self, value: &Bound<'_, PyAny>) -> PyResult<u32> {
        self.begin();
        let (number, _) = self.numbered(value, DEPTH_MAX)?;
        if self.has_mutable_object || self.has_alias() {
            self.freeze.bind(value.py()).call1((value,))?;
        }
        Ok(number)
    }

    pub fn value<'py>(&mut self, py: Python<'py>, number: u32) -> PyResult<Bound<'py, PyAny>> {
        if number & 1 == 0 && number as usize / 2 >= self.stored.count() {
            return Err(PyValueError::new_err(format!("there is no value {number}")));
        }
        self.thawed(py, number, DEPTH_MAX)
    }

    #[pyo3(signature = (fields, columns, reads, beside=None))]
    pub fn changes<'py>(
        &mut self,
        fields: &Bound<'py, PyDict>,
        columns: &Bound<'py, PyDict>,
        reads: &Bound<'py, PyDict>,
        beside: Option<&Bound<'py, PyAny>>,
    ) -> PyResult<Bound<'py, PyList>> {
        let py = fields.py();
        let changes = PyList::empty(py);
        self.begin();
        self.entered.extend(beside.map(|value| value.as_ptr() as usize));
        // Each column or slot that may have changed, its live value, and the number that was read.
        let mut held: Vec<(Bound<'py, PyAny>, _, Option<u32>)> = Vec::with_capacity(fields.len());
        for (name, value) in fields.iter() {
            let column = columns.as_any().get_item(name)?;
            if self.elements.is_stub(&value) {
                held.append(&mut value.call_method0(pyo3::intern!(py, "edits"))?.extract()?);
            } else {
                held.push((column.clone(), value, reads.get_item(column)?.map(|it| it.extract()).transpose()?));
            }
        }
        for (column, value, before) in &held {
            let (number, _) = self.numbered(value, DEPTH_MAX)?;
            if *before != Some(number) {
                changes.append(column)?;
                changes.append(number)?;
            }
        }
        if self.has_mutable_object || self.has_alias() {
            // Python finds the shared part, if there is one, and raises.
            self.freeze.bind(py).call1(((held, beside),))?;
        }
        Ok(changes)
    }

    fn slot(&mut self, column: u32, question: u32, key: &Bound<'_, PyAny>) -> PyResult<Option<u32>> {
        self.slot_of(column, question, key)
    }

    fn answer(&mut self, py: Python<'_>, slot: u32, number: u32) -> PyResult<u32> {
        self.read(py, slot, number)
    }

    pub fn distinct(&mut self, options: &Bound<'_, PyAny>) -> PyResult<Vec<usize>> {
        let mut numbered = Vec::new();
        for (at, option) in options.try_iter()?.enumerate() {
            numbered.push((self.number(&option?)?, at));
        }
        numbered.sort_unstable();
        numbered.dedup_by_key(|&mut (number, _)| number);
        let mut places: Vec<usize> = numbered.into_iter().map(|(_, at)| at).collect();
        places.order_by(|one, other| other.cmp(one));
        Ok(places)
    }

    fn are_constants(&self, values: &Bound<'_, PyAny>) -> PyResult<bool> {
        for value in values.try_iter()? {
            if !self.holds_only_constants(&value?, DEPTH_MAX)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Python may call this while another method runs, or from another thread.
    fn in_order<'py>(this: &Bound<'py, Self>, elements: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
        let py = this.py();
        let Ok(mut table) = this.try_borrow_mut() else {
            return py.import("happysim.content.stable_set")?.call_method1("elements_in_order", (elements,));
        };
        let elements = elements.try_iter()?.collect::<PyResult<Vec<_>>>()?;
        table.sorted(py, elements)
    }

    fn is_intact(&self, py: Python<'_>) -> PyResult<bool> {
        for (number, value) in self.constants.entries() {
            let (tag, mut items) = self.parts(number);
            if let (OBJECT, Some(at)) = (tag & !FLAT, items.next())
                && self.freeze.bind(py).call1((value,))?.ne(&self.objects[at as usize])?
            {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

fn is_a(value: &Bound<'_, PyAny>, class: *mut ffi::PyTypeObject) -> bool {
    value.get_type_ptr() == class
}

fn is_atom(value: &Bound<'_, PyAny>) -> bool {
    is_a(value, &raw mut ffi::PyUnicode_Type) || is_a(value, &raw mut ffi::PyLong_Type) || value.is_none()
}

fn deeper(depth: u32) -> PyResult<u32> {
    depth.checked_sub(1).ok_or_else(|| PyRecursionError::new_err("a value is nested too deeply"))
}

/// Iterates over a set or a frozenset in the order of its hash table, whatever its subclass does.
fn raw_elements<'py>(set: &Bound<'py, PyAny>) -> PyResult<Bound<'py, pyo3::types::PyIterator>> {
    // SAFETY: both built-in classes have this function in that slot, and `set` is an instance of one. It
    // returns a new reference to an iterator, or null with an error set.
    unsafe {
        let iterate: ffi::getiterfunc =
            std::mem::transmute(ffi::PyType_GetSlot(&raw mut ffi::PySet_Type, ffi::Py_tp_iter));
        Ok(Bound::from_owned_ptr_or_err(set.py(), iterate(set.as_ptr()))?.cast_into_unchecked())
    }
}

impl ValueTable {
    fn begin(&mut self) {
        self.entered.clear();
        self.items.clear();
        self.has_mutable_object = false;
    }

    fn has_alias(&mut self) -> bool {
        self.entered.sort_unstable();
        self.entered.windows(2).any(|pair| pair[0] == pair[1])
    }

    /// Returns the tag and the items of a value that is not a small integer.
    fn parts(&self, number: u32) -> (u8, Varints<'_>) {
        let bytes = self.stored.get(number / 2);
        (bytes[0], Varints(&bytes[1..]))
    }

    /// Returns the tag for the exact class of `value`.
    fn kind_of(&self, value: &Bound<'_, PyAny>) -> u8 {
        let class = value.get_type_ptr();
        if class == &raw mut ffi::PyTuple_Type {
            TUPLE
        } else if class == &raw mut ffi::PyList_Type {
            LIST
        } else if class == &raw mut ffi::PyDict_Type {
            DICT
        } else if class == &raw mut ffi::PySet_Type || class == self.stable_set.as_ptr().cast() {
            SET
        } else if class == &raw mut ffi::PyFrozenSet_Type || class == self.stable_frozenset.as_ptr().cast() {
            FROZENSET
        } else {
            OBJECT
        }
    }

    #[inline]
    fn numbered(&mut self, value: &Bound<'_, PyAny>, depth: u32) -> PyResult<Numbered> {
        if let Some(number) = self.constants.number_of(value) {
            return Ok((number, true));
        }
        if is_a(value, &raw mut ffi::PyLong_Type) {
            if let Some(small) = value.extract::<i64>().ok().filter(|small| (-SMALL..SMALL).contains(small)) {
                return Ok(((((small << 1) ^ (small >> 63)) as u32) << 1 | 1, true));
            }
        } else if value.is_none() {
            return Ok((NONE, true));
        } else if let Ok(flag) = value.cast_exact::<PyBool>() {
            return Ok((if flag.is_true() { TRUE } else { FALSE }, true));
        }
        match self.kind_of(value) {
            OBJECT => self.number_object(value),
            kind => self.number_container(value, kind, deeper(depth)?),
        }
    }

    fn number_container(&mut self, value: &Bound<'_, PyAny>, kind: u8, depth: u32) -> PyResult<Numbered> {
        if let Some(number) = (kind == FROZENSET).then(|| self.containers.number_of(value)).flatten() {
            return Ok((number, true));
        }
        let first = self.items.len();
        let (mut is_flat, mut has_constant_keys) = (true, true);
        let mut add = |table: &mut Self, item: &Bound<'_, PyAny>, is_key: bool| -> PyResult<()> {
            let (number, is_constant) = table.numbered(item, depth)?;
            table.items.push(number);
            is_flat &= is_constant;
            has_constant_keys &= is_constant || !is_key;
            Ok(())
        };
        match kind {
            TUPLE => value.cast_exact::<PyTuple>()?.iter_borrowed().try_for_each(|item| add(self, &item, false))?,
            LIST => value.cast_exact::<PyList>()?.iter().try_for_each(|item| add(self, &item, false))?,
            DICT => {
                let mut pairs = value.cast_exact::<PyDict>()?.iter();
                pairs.try_for_each(|(key, item)| add(self, &key, true).and_then(|()| add(self, &item, false)))?;
            }
            _ => {
                raw_elements(value)?.try_for_each(|element| add(self, &element?, true))?;
                self.items[first..].sort_unstable();
            }
        }
        if !has_constant_keys {
            // Python decides the order of such keys, and whether two of them are one.
            self.items.truncate(first);
            return self.number_object(value);
        }
        let is_mutable = !matches!(kind, TUPLE | FROZENSET);
        if is_mutable {
            self.entered.push(value.as_ptr() as usize);
        }
        self.key.clear();
        self.key.push(if is_flat { kind | FLAT } else { kind });
        self.items.drain(first..).for_each(|item| put(&mut self.key, item));
        Ok((2 * self.stored.number(&self.key)?, is_flat && !is_mutable))
    }

    fn number_object(&mut self, value: &Bound<'_, PyAny>) -> PyResult<Numbered> {
        let py = value.py();
        let frozen = if is_atom(value) { value.clone() } else { self.freeze.bind(py).call1((value,))? };
        let number = match self.numbers.bind(py).get_item(&frozen)? {
            Some(number) => number.extract()?,
            None => {
                let is_constant = self.is_constant.bind(py).call1((&frozen,))?.is_truthy()?;
                self.key.clear();
                self.key.push(if is_constant { OBJECT | FLAT } else { OBJECT });
                put(&mut self.key, self.objects.len() as u32);
                let number = 2 * self.stored.add(&self.key)?;
                self.objects.push(frozen.clone().unbind());
                self.numbers.bind(py).set_item(frozen, number)?;
                number
            }
        };
        let is_constant = self.parts(number).0 & FLAT != 0;
        self.has_mutable_object |= !is_constant;
        Ok((number, is_constant))
    }

    fn holds_only_constants(&self, value: &Bound<'_, PyAny>, depth: u32) -> PyResult<bool> {
        if is_atom(value) || value.is_exact_instance_of::<PyBool>() || self.constants.number_of(value).is_some() {
            return Ok(true);
        }
        let Ok(items) = value.cast_exact::<PyTuple>() else {
            let py = value.py();
            return self.is_constant.bind(py).call1((self.freeze.bind(py).call1((value,))?,))?.is_truthy();
        };
        for item in items.iter_borrowed() {
            if !self.holds_only_constants(&item, deeper(depth)?)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
