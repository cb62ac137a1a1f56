//! Making the views of nodes and reading their fields, as `happysim/worlds/views/view.py` does it: that is
//! half of the time of a simple property. And finding what one has said before.

use pyo3::ffi;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList, PyTuple, PyType};

/// The contents of the fields of a node.
fn fields_of<'py>(fields_by_cell: &Bound<'py, PyList>, cells: &Bound<'py, PyTuple>, slot: usize) -> PyResult<Bound<'py, PyAny>> {
    let (by_cell, cell) = (fields_by_cell.get_item(slot)?, cells.get_borrowed_item(slot)?);
    // The subscript of a subclass is slow: it is for the cells that are missing.
    by_cell.cast::<PyDict>()?.get_item(cell)?.map_or_else(|| by_cell.get_item(cell), Ok)
}

/// As `_make_views`.
#[pyfunction]
pub fn make_views<'py>(
    world: &Bound<'py, PyAny>,
    slots: &Bound<'py, PyTuple>,
    views: &Bound<'py, PyDict>,
    classes: &Bound<'py, PyTuple>,
    fields_by_cell: &Bound<'py, PyList>,
) -> PyResult<Bound<'py, PyTuple>> {
    let py = world.py();
    let cells = world.getattr(intern!(py, "cells"))?.cast_into()?;
    let view_of = |slot: Borrowed<'_, 'py, PyAny>| {
        if let Some(view) = views.get_item(slot)? {
            return Ok(view);
        }
        let place = slot.extract()?;
        let fields = fields_of(fields_by_cell, &cells, place)?;
        let at = PyTuple::new(py, [world, &slot, &fields])?;
        let class = classes.get_item(place)?.cast_into::<PyType>()?;
        // SAFETY: as `object.__new__` of a class that was defined in Python; or null with an error set.
        let view = unsafe { Bound::from_owned_ptr_or_err(py, ffi::PyType_GenericAlloc(class.as_type_ptr(), 0)) }?;
        // SAFETY: as `object.__setattr__`; the three are alive.
        if unsafe { ffi::PyObject_GenericSetAttr(view.as_ptr(), intern!(py, "_at").as_ptr(), at.as_ptr()) } != 0 {
            return Err(PyErr::fetch(py));
        }
        views.set_item(slot, &view)?;
        Ok(view)
    };
    PyTuple::new(py, slots.iter_borrowed().map(view_of).collect::<PyResult<Vec<_>>>()?)
}

/// As the property that `_reader` is made into.
#[pyclass(frozen)]
pub struct FieldReader {
    index: usize,
    thaw: Py<PyAny>,
    /// What is noted as read, by slot. Equal logs then hold the same objects, and are compared at once.
    keys: Py<PyDict>,
}

#[pymethods]
impl FieldReader {
    #[new]
    fn new(py: Python<'_>, index: usize, thaw: Py<PyAny>) -> Self {
        FieldReader { index, thaw, keys: PyDict::new(py).unbind() }
    }

    fn __get__<'py>(this: &Bound<'py, Self>, view: &Bound<'py, PyAny>, _class: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
        let (py, FieldReader { index, thaw, keys }) = (this.py(), this.get());
        if view.is_none() {
            return Ok(this.clone().into_any());
        }
        let at = view.getattr(intern!(py, "_at"))?.cast_into_exact::<PyTuple>()?;
        let frozen = at.get_borrowed_item(2)?.cast_exact::<PyTuple>()?.get_item(*index)?;
        let log = at.get_borrowed_item(0)?.getattr(intern!(py, "_log"))?;
        if !log.is_none() {
            let (keys, slot) = (keys.bind(py), at.get_borrowed_item(1)?);
            let key = match keys.get_item(slot)? {
                Some(key) => key,
                None => keys.call_method1("setdefault", (slot, (intern!(py, "field"), slot, index)))?,
            };
            match log.cast_exact::<PyList>() {
                Ok(list) => list.append(key)?,
                Err(_) => _ = log.call_method1(intern!(py, "append"), (key,))?,
            }
        }
        if frozen.is_exact_instance_of::<PyTuple>() { thaw.bind(py).call1((frozen,)) } else { Ok(frozen) }
    }
}

/// As `_descend` of `happysim/spec/memoization/memoized_property.py`.
#[pyfunction]
pub fn descend<'py>(mut at: Bound<'py, PyAny>, worlds: &Bound<'py, PyTuple>) -> PyResult<Bound<'py, PyTuple>> {
    let (py, first) = (at.py(), worlds.get_borrowed_item(0)?);
    let fields = first.getattr(intern!(py, "tables"))?.getattr(intern!(py, "fields_by_cell"))?;
    let cells = first.getattr(intern!(py, "cells"))?;
    let (fields, cells) = (fields.cast::<PyList>()?, cells.cast::<PyTuple>()?);
    let none = || py.None().into_bound(py);
    let (mut last, mut content) = (none(), none());
    while let Ok(branching) = at.cast_exact::<PyTuple>() {
        let read = branching.get_item(0)?.cast_into::<PyTuple>()?;
        let (place, part) = (read.get_borrowed_item(0)?.extract()?, read.get_borrowed_item(1)?);
        content = if part.is_exact_instance_of::<PyTuple>() {
            worlds.get_borrowed_item(place)?.call_method1(intern!(py, "mark"), (part,))?
        } else {
            fields_of(fields, cells, place)?.get_item(part)?
        };
        let below = branching.get_borrowed_item(1)?.cast::<PyDict>()?.get_item(&content)?;
        last = std::mem::replace(&mut at, below.unwrap_or_else(none));
    }
    PyTuple::new(py, [at, last, content])
}
