//! The rules for futures and suspended frames, of which most states are made.

use std::ffi::{c_int, c_void};

use pyo3::ffi;
use pyo3::sync::PyOnceLock;

use super::*;

static CODE: PyOnceLock<Py<PyAny>> = PyOnceLock::new();

/// As `gc.get_referents`, of which the audit hook would hear.
pub fn referents<'py>(value: &Any<'py>) -> Vec<Any<'py>> {
    unsafe extern "C" fn visit(part: *mut ffi::PyObject, found: *mut c_void) -> c_int {
        unsafe { (*found.cast::<Vec<*mut ffi::PyObject>>()).push(part) };
        0
    }
    let mut found = Vec::<*mut ffi::PyObject>::with_capacity(24);
    // SAFETY: the slot is null or a `traverseproc`. It runs no Python, so what it visits is alive until it is held here.
    unsafe {
        let slot = ffi::PyType_GetSlot(value.get_type_ptr(), ffi::Py_tp_traverse);
        if let Some(traverse) = std::mem::transmute::<*mut c_void, Option<ffi::traverseproc>>(slot) {
            traverse(value.as_ptr(), visit, (&raw mut found).cast());
        }
        found.into_iter().map(|part| Bound::from_borrowed_ptr(value.py(), part)).collect()
    }
}

/// Of a task whose class has no slots.
pub fn task(walk: &Walk<'_>, value: &Any<'_>) -> PyResult<()> {
    let py = walk.py();
    if !value.call_method0(intern!(py, "done"))?.is_truthy()? {
        parts(walk, value, &[intern!(py, "_coro")])?;
    }
    parts(walk, value, &[intern!(py, "_fut_waiter"), intern!(py, "_must_cancel")])?;
    ContentWalk::tell(walk, &value.call_method0(intern!(py, "cancelling"))?)?;
    future(walk, value)
}

/// Of a future whose class has no slots.
pub fn future(walk: &Walk<'_>, value: &Any<'_>) -> PyResult<()> {
    let py = walk.py();
    let state = value.getattr(intern!(py, "_state"))?;
    walk.get().say(&state)?;
    if state.eq(intern!(py, "FINISHED"))? {
        parts(walk, value, &[intern!(py, "_exception"), intern!(py, "_result"), intern!(py, "_log_traceback")])?;
    }
    let callbacks = value.getattr(intern!(py, "_callbacks"))?;
    if !callbacks.is_none() {
        for each in callbacks.try_iter()? {
            let (callback, context): (Any<'_>, Any<'_>) = each?.extract()?;
            ContentWalk::tell(walk, &callback)?;
            if context.is_truthy()? {
                ContentWalk::tell(walk, &context)?;
            }
        }
    }
    // SAFETY: a new reference, or null with an error set.
    let held = unsafe { Bound::from_owned_ptr_or_err(py, ffi::PyObject_GenericGetDict(value.as_ptr(), std::ptr::null_mut())) }?;
    objects::named(walk, objects::pairs(&held)?)
}

pub fn suspended(walk: &Walk<'_>, value: &Any<'_>, frame: &Any<'_>) -> PyResult<()> {
    let py = walk.py();
    // A frame with a caller is running, and is hashed with the stack of its thread.
    if frame.is_none() || !frame.getattr(intern!(py, "f_back"))?.is_none() {
        return parts(walk, value, &[intern!(py, "__qualname__")]);
    }
    let names = frame.getattr(intern!(py, "f_locals"))?;
    parts(walk, frame, &[intern!(py, "f_lasti")])?;
    names.try_iter()?.try_for_each(|name| walk.get().say(&name?))?;
    // A copy, as it is before Python 3.13.
    if let Ok(copy) = names.cast_exact::<PyDict>() {
        copy.clear();
    }
    let of_frames = [CODE.import(py, "types", "CodeType")?.as_ptr().cast(), frame.get_type_ptr()];
    let mut held = referents(value);
    held.retain(|part| !of_frames.contains(&part.get_type_ptr()) && !part.is(&names));
    let end = held.iter().rposition(|part| !part.is_none()).map_or(0, |last| last + 1);
    held[..end].iter().try_for_each(|part| ContentWalk::tell(walk, part))
}
