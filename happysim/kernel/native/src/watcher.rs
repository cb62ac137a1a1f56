//! Finds the containers and objects that hold other references than they did: `_BlockScan` of
//! `happysim/programs/heap/changes.py`, which specifies it.
//!
//! A large library has thousands of functions, classes and dicts. For most of them, one word of
//! memory shows that they are unchanged, and their references are read only if that word differs.

use std::ffi::{c_int, c_void};
use std::ptr::null_mut;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList};
use pyo3::{PyTraverseError, PyVisit, ffi};

/// The offset of `tp_bases` in a class, in bytes.
const BASES_OFFSET: usize = 42 * size_of::<usize>();

#[derive(Clone, Copy)]
enum Read {
    /// The keys and values of a dict.
    Entries,
    /// What a loop over the object gives.
    Items,
    /// What `gc.get_referents` gives.
    Referents,
}

/// One object that belongs to a place. Its first references are `start..end` of `Watcher::first`.
struct Watched {
    place: usize,
    read: Read,
    address: usize,
    start: usize,
    end: usize,
}

/// A word inside a watched object. While it is `expected`, the object's place is unchanged.
struct Stamp {
    /// 0 if the object has no such word.
    address: AtomicUsize,
    expected: AtomicUsize,
}

impl Stamp {
    /// # Safety
    /// `word` is inside an object that outlives the stamp.
    unsafe fn set(&self, word: Option<*const usize>) {
        self.address.store(word.map_or(0, |word| word as usize), Relaxed);
        self.expected.store(word.map_or(0, |word| unsafe { *word }), Relaxed);
    }

    fn is_intact(&self) -> bool {
        let word = self.address.load(Relaxed) as *const usize;
        // SAFETY: by the condition of `set`.
        !word.is_null() && unsafe { *word } == self.expected.load(Relaxed)
    }
}

/// CPython's `PyDictObject`, from 3.11 to 3.14.
#[repr(C)]
struct Dict {
    head: ffi::PyObject,
    used: usize,
    /// Before 3.14, each change gives it a new value (PEP 509).
    version: u64,
    keys: *const c_void,
    /// Not null if the keys are shared. The values may then change without a new version.
    values: *const c_void,
}

#[pyclass(frozen)]
pub struct Watcher {
    watched: Vec<Watched>,
    /// One for each of `watched`. They are apart from those, so that a scan reads little memory.
    stamps: Vec<Stamp>,
    /// The minor version of Python.
    python: u8,
    first: Vec<usize>,
    /// Keeps every object alive whose address is stored above.
    kept: Py<PyList>,
}

#[pymethods]
impl Watcher {
    /// Each place has dicts, other iterables, and objects that the garbage collector can traverse.
    ///
    /// Of a class, only the bases matter. Of a function whose place has a dict, only that it holds this.
    #[new]
    fn new(py: Python<'_>, places: Vec<[Vec<Bound<'_, PyAny>>; 3]>) -> PyResult<Self> {
        let (mut watched, mut first, mut kept) = (Vec::new(), Vec::new(), Vec::new());
        let mut stamps = Vec::new();
        let python = py.version_info().minor;
        let function = py.import("types")?.getattr("FunctionType")?;
        let function_bytes: usize = function.getattr("__basicsize__")?.extract()?;
        let dict_offset: usize = function.getattr("__dictoffset__")?.extract().unwrap_or(function_bytes);
        for (place, parts) in places.into_iter().enumerate() {
            let dict = parts[0].first().map(Bound::as_ptr);
            for (read, objects) in [Read::Entries, Read::Items, Read::Referents].into_iter().zip(parts) {
                for object in objects {
                    if let Read::Entries = read {
                        object.cast::<PyDict>()?;
                    }
                    let start = first.len();
                    each_reference(&object, read, &mut |held| {
                        first.push(held as usize);
                        // SAFETY: `each_reference` passes live objects.
                        kept.push(unsafe { Bound::from_borrowed_ptr(py, held) });
                    })?;
                    let address = object.as_ptr();
                    let stamp = Stamp { address: AtomicUsize::new(0), expected: AtomicUsize::new(0) };
                    // SAFETY: each offset is within an object of that type, and `kept` will hold the object.
                    unsafe {
                        stamp.set(match (read, dict) {
                            (Read::Entries, _) => word_of_dict(address, python),
                            (Read::Referents, Some(dict))
                                if object.get_type().is(&function) && dict_offset < function_bytes =>
                            {
                                word_holding(address, dict_offset, dict.cast())
                            }
                            (Read::Referents, None) if ffi::PyType_Check(address) != 0 => {
                                let bases = ffi::PyType_GetSlot(address.cast(), ffi::Py_tp_bases);
                                word_holding(address, BASES_OFFSET, bases)
                            }
                            _ => None,
                        });
                    }
                    stamps.push(stamp);
                    watched.push(Watched { place, read, address: address as usize, start, end: first.len() });
                    kept.push(object);
                }
            }
        }
        Ok(Watcher { watched, stamps, python, first, kept: PyList::new(py, kept)?.unbind() })
    }

    /// The numbers of the places that may have changed, in ascending order.
    fn suspects(&self, py: Python<'_>) -> PyResult<Vec<usize>> {
        let mut found = Vec::new();
        for (watched, stamp) in self.watched.iter().zip(&self.stamps) {
            if stamp.is_intact() {
                continue;
            }
            let (mut expected, mut is_same) = (self.first[watched.start..watched.end].iter(), true);
            // SAFETY: `kept` holds the object.
            let object = unsafe { Borrowed::from_ptr(py, watched.address as *mut ffi::PyObject) };
            each_reference(&object, watched.read, &mut |held| is_same &= expected.next() == Some(&(held as usize)))?;
            if is_same && expected.next().is_none() {
                if let Read::Entries = watched.read {
                    // SAFETY: it is a dict, which `kept` holds. Restoring it has changed its version.
                    unsafe { stamp.set(word_of_dict(object.as_ptr(), self.python)) };
                }
            } else if found.last() != Some(&watched.place) {
                found.push(watched.place);
            }
        }
        Ok(found)
    }

    fn __traverse__(&self, visit: PyVisit<'_>) -> Result<(), PyTraverseError> {
        visit.call(&self.kept)
    }
}

/// The word of `dict` that differs whenever its entries do, if it has one in Python 3.`python`.
unsafe fn word_of_dict(dict: *mut ffi::PyObject, python: u8) -> Option<*const usize> {
    let dict = dict.cast::<Dict>();
    unsafe {
        if python > 14 || !(*dict).values.is_null() {
            return None;
        }
        if (*dict).used == 0 {
            return Some(&raw const (*dict).used);
        }
        (python < 14 && usize::BITS == 64).then_some((&raw const (*dict).version).cast())
    }
}

/// The word at `offset` bytes in `object`, if it points to `held`.
unsafe fn word_holding(object: *mut ffi::PyObject, offset: usize, held: *mut c_void) -> Option<*const usize> {
    let word = unsafe { object.byte_add(offset) }.cast::<usize>().cast_const();
    (unsafe { *word } == held as usize).then_some(word)
}

/// Calls `visit`, which must not run Python code, with each object that `object` holds.
fn each_reference<F: FnMut(*mut ffi::PyObject)>(object: &Bound<'_, PyAny>, read: Read, visit: &mut F) -> PyResult<()> {
    unsafe extern "C" fn call<F: FnMut(*mut ffi::PyObject)>(held: *mut ffi::PyObject, visit: *mut c_void) -> c_int {
        unsafe { (*visit.cast::<F>())(held) };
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
        // SAFETY: as `gc.get_referents`. The caller passes only objects that the collector traverses.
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
