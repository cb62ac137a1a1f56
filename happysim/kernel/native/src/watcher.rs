//! Finds the containers and objects that hold other references than they did: `_Blocks` of
//! `happysim/programs/heap/changes.py`, which specifies it.

use std::ffi::{c_int, c_void};
use std::ptr::null_mut;

use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList};
use pyo3::{ffi, PyTraverseError, PyVisit};

#[derive(Clone, Copy)]
enum Read {
    /// The keys and values of a dict.
    Entries,
    /// What a loop over the object gives.
    Items,
    /// What `gc.get_referents` gives.
    Referents,
}

/// One object that belongs to a place. Its first references end at `end` in `Watcher::first`.
struct Watched {
    place: usize,
    read: Read,
    address: usize,
    end: usize,
}

#[pyclass(frozen)]
pub struct Watcher {
    watched: Vec<Watched>,
    first: Vec<usize>,
    /// Keeps every object alive whose address is stored above.
    kept: Py<PyList>,
}

#[pymethods]
impl Watcher {
    /// Each place has dicts, other iterables, and objects that the garbage collector can traverse.
    #[new]
    fn new(py: Python<'_>, places: Vec<[Vec<Bound<'_, PyAny>>; 3]>) -> PyResult<Self> {
        let (mut watched, mut first, mut kept) = (Vec::new(), Vec::new(), Vec::new());
        for (place, parts) in places.into_iter().enumerate() {
            for (read, objects) in [Read::Entries, Read::Items, Read::Referents].into_iter().zip(parts) {
                for object in objects {
                    if let Read::Entries = read {
                        object.cast::<PyDict>()?;
                    }
                    each_reference(&object, read, &mut |held| {
                        first.push(held as usize);
                        // SAFETY: `each_reference` passes live objects.
                        kept.push(unsafe { Bound::from_borrowed_ptr(py, held) });
                    })?;
                    watched.push(Watched { place, read, address: object.as_ptr() as usize, end: first.len() });
                    kept.push(object);
                }
            }
        }
        Ok(Watcher { watched, first, kept: PyList::new(py, kept)?.unbind() })
    }

    /// The numbers of the places that may have changed, in ascending order.
    fn suspects(&self, py: Python<'_>) -> PyResult<Vec<usize>> {
        let (mut found, mut start) = (Vec::new(), 0);
        for watched in &self.watched {
            let (mut expected, mut is_same) = (self.first[start..watched.end].iter(), true);
            start = watched.end;
            // SAFETY: `kept` holds the object.
            let object = unsafe { Borrowed::from_ptr(py, watched.address as *mut ffi::PyObject) };
            each_reference(&object, watched.read, &mut |held| is_same &= expected.next() == Some(&(held as usize)))?;
            if (!is_same || expected.next().is_some()) && found.last() != Some(&watched.place) {
                found.push(watched.place);
            }
        }
        Ok(found)
    }

    fn __traverse__(&self, visit: PyVisit<'_>) -> Result<(), PyTraverseError> {
        visit.call(&self.kept)
    }
}

/// Calls `visit`, which must not run Python code, with each object that `object` holds.
fn each_reference<F: FnMut(*mut ffi::PyObject)>(object: &Bound<'_, PyAny>, read: Read, visit: &mut F) -> PyResult<()> {
    unsafe extern "C" fn call<F: FnMut(*mut ffi::PyObject)>(held: *mut ffi::PyObject, visit: *mut c_void) -> c_int {
        (*visit.cast::<F>())(held);
        0
    }

    let address = object.as_ptr();
    match read {
        Read::Entries => {
            let (mut position, mut key, mut value) = (0, null_mut(), null_mut());
            // SAFETY: `Watcher::new` has checked that it is a dict, and nothing changes it meanwhile.
            while unsafe { ffi::PyDict_Next(address, &mut position, &mut key, &mut value) } != 0 {
                visit(key);
                visit(value);
            }
        }
        Read::Items => {
            for held in object.try_iter()? {
                visit(held?.as_ptr());
            }
        }
        // SAFETY: as `gc.get_referents`. The caller passes only objects for which that finds something.
        Read::Referents => unsafe {
            let slot = ffi::PyType_GetSlot(ffi::Py_TYPE(address), ffi::Py_tp_traverse);
            if !slot.is_null() {
                let traverse = std::mem::transmute::<*mut c_void, ffi::traverseproc>(slot);
                traverse(address, call::<F>, (visit as *mut F).cast());
            }
        },
    }
    Ok(())
}
