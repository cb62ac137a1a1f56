//! From numbers to live values, and the order of a set's elements.

use std::sync::Arc;

use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict, PyInt, PyList, PyString, PyTuple};

use super::{DICT, FLAT, FROZENSET, LIST, OBJECT, SET, TUPLE, ValueTable, deeper};
use crate::sorting::Sorting;

impl ValueTable {
    /// Returns the value of `number`. It shares only constants with other values.
    pub(super) fn thawed<'py>(&mut self, py: Python<'py>, number: u32, depth: u32) -> PyResult<Bound<'py, PyAny>> {
        if number & 1 == 1 {
            let zigzag = i64::from(number >> 1);
            return Ok(((zigzag >> 1) ^ -(zigzag & 1)).into_pyobject(py)?.into_any());
        }
        if let Some(constant) = self.constants.get(py, number) {
            return Ok(constant.clone());
        }
        if let Some(container) = self.containers.get(py, number) {
            return self.copy_of(container);
        }
        let (tag, items) = self.parts(number);
        let (kind, items) = (tag & !FLAT, items.collect::<Vec<_>>());
        let made = match kind {
            OBJECT => self.thaw.bind(py).call1((&self.objects[items[0] as usize],))?,
            _ => {
                let depth = deeper(depth)?;
                let items = items.into_iter().map(|item| self.thawed(py, item, depth)).collect::<PyResult<_>>()?;
                self.container(py, kind, items)?
            }
        };
        if tag & FLAT == 0 {
            Ok(made)
        } else if matches!(kind, OBJECT | TUPLE) {
            self.constants.put(number, &made);
            Ok(made)
        } else {
            self.containers.put(number, &made);
            self.copy_of(&made)
        }
    }

    fn copy_of<'py>(&self, container: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
        Ok(match self.kind_of(container) {
            LIST => container.cast_exact::<PyList>()?.get_slice(0, usize::MAX >> 1).into_any(),
            DICT => container.cast_exact::<PyDict>()?.copy()?.into_any(),
            SET => self.stable_set.bind(container.py()).call1((container,))?,
            _ => container.clone(),
        })
    }

    fn container<'py>(
        &mut self,
        py: Python<'py>,
        kind: u8,
        items: Vec<Bound<'py, PyAny>>,
    ) -> PyResult<Bound<'py, PyAny>> {
        Ok(match kind {
            TUPLE => PyTuple::new(py, items)?.into_any(),
            LIST => PyList::new(py, items)?.into_any(),
            DICT => {
                let made = PyDict::new(py);
                items.as_chunks::<2>().0.iter().try_for_each(|pair| made.set_item(&pair[0], &pair[1]))?;
                made.into_any()
            }
            _ => {
                // In the order of `thaw`: a built-in set that is made from this one can show it.
                let elements = self.by_text(py, items)?;
                let class = if kind == FROZENSET { &self.stable_frozenset } else { &self.stable_set };
                class.bind(py).call1((elements,))?
            }
        })
    }

    /// Returns `elements` in the order in which a `StableSet` iterates.
    pub(super) fn sorted<'py>(
        &mut self,
        py: Python<'py>,
        elements: Vec<Bound<'py, PyAny>>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let is_int = |element: &Bound<'_, PyAny>| element.is_exact_instance_of::<PyInt>();
        let is_comparable = |element: &Bound<'_, PyAny>| {
            is_int(element) || element.is_exact_instance_of::<PyString>() || element.is_exact_instance_of::<PyBytes>()
        };
        let is_like_first = |element: &Bound<'_, PyAny>| element.get_type_ptr() == elements[0].get_type_ptr();
        if elements.len() < 2 || (is_comparable(&elements[0]) && elements.iter().all(is_like_first)) {
            let list = PyList::new(py, elements)?;
            list.sort()?;
            return Ok(list.into_any());
        }
        self.by_text(py, elements)
    }

    fn by_text<'py>(&mut self, py: Python<'py>, elements: Vec<Bound<'py, PyAny>>) -> PyResult<Bound<'py, PyAny>> {
        let text_of = self.text_of.bind(py);
        let mut keyed = Vec::with_capacity(elements.len());
        for element in elements {
            let small = element.is_exact_instance_of::<PyInt>().then(|| element.extract::<i64>().ok());
            let make = || match small.flatten() {
                Some(number) => Ok(Arc::from(number.to_string())),
                None => Ok(Arc::from(text_of.call1((&element,))?.cast::<PyString>()?.to_str()?)),
            };
            keyed.push((self.constants.text(&element, make)?, element));
        }
        // Python compares text by code point, and so do the bytes of UTF-8.
        keyed.order_by(|one, other| one.0.cmp(&other.0));
        Ok(PyList::new(py, keyed.into_iter().map(|(_, element)| element))?.into_any())
    }
}
