//! The rules for functions, and for objects with attributes.

use pyo3::exceptions::PyAttributeError;
use pyo3::ffi;
use pyo3::types::PyModule;

use super::*;
use crate::sorting::Sorting;

/// As `_LEFT_OUT`.
const LEFT_OUT: [&str; 4] = ["_source_traceback", "_log_destroy_pending", "_happysim_number", "_happysim_hash"];

/// Tells attributes in order of their names.
pub fn named(walk: &Walk<'_>, pairs: Vec<(Any<'_>, Any<'_>)>) -> PyResult<()> {
    let mut told = Vec::with_capacity(pairs.len());
    for (name, held) in &pairs {
        let name = name.cast::<PyString>()?.to_str()?;
        if !LEFT_OUT.contains(&name) {
            told.push((name, held));
        }
    }
    told.order_by(|one, other| one.0.bytes().cmp(other.0.bytes()));
    told.into_iter().try_for_each(|(name, held)| {
        walk.get().state().word(name);
        ContentWalk::tell(walk, held)
    })
}

pub fn pairs<'py>(mapping: &Any<'py>) -> PyResult<Vec<(Any<'py>, Any<'py>)>> {
    match mapping.cast_exact::<PyDict>() {
        Ok(dict) => Ok(dict.iter().collect()),
        Err(_) => mapping.call_method0("items")?.try_iter()?.map(|pair| pair?.extract()).collect(),
    }
}

/// As `Walk.attributes`: `slots` are descriptors, and the object's `__getattr__` never runs.
pub fn attributes(walk: &Walk<'_>, value: &Any<'_>, slots: &Bound<'_, PyTuple>) -> PyResult<()> {
    let py = walk.py();
    // SAFETY: as `object.__getattribute__`: a new reference, or null with an error set.
    let held = unsafe { Bound::from_owned_ptr_or_err(py, ffi::PyObject_GenericGetAttr(value.as_ptr(), intern!(py, "__dict__").as_ptr())) };
    if let Some(held) = if_set(py, held)? {
        named(walk, pairs(&held)?)?;
    }
    for slot in slots {
        if let Some(held) = if_set(py, slot.call_method1(intern!(py, "__get__"), (value,)))? {
            walk.get().say(&slot.getattr(intern!(py, "__name__"))?)?;
            ContentWalk::tell(walk, &held)?;
        }
    }
    Ok(())
}

fn if_set<'py>(py: Python<'py>, attribute: PyResult<Any<'py>>) -> PyResult<Option<Any<'py>>> {
    match attribute {
        Err(error) if error.is_instance_of::<PyAttributeError>(py) => Ok(None),
        other => other.map(Some),
    }
}

pub fn sparse(walk: &Walk<'_>, value: &Any<'_>, untold: &Bound<'_, PyTuple>) -> PyResult<()> {
    let mut told = Vec::with_capacity(16);
    for (name, held) in pairs(&value.getattr(intern!(walk.py(), "__dict__"))?)? {
        if held.is_truthy()? && !untold.contains(&name)? {
            told.push((name, held));
        }
    }
    named(walk, told)
}

pub fn function(walk: &Walk<'_>, value: &Any<'_>) -> PyResult<()> {
    let py = walk.py();
    let all_of = |held: Any<'_>| if held.is_none() { Ok(()) } else { ContentWalk::all(walk, &held) };
    let name = value.getattr(intern!(py, "__qualname__"))?.cast_into::<PyString>()?;
    parts(walk, value, &[intern!(py, "__module__")])?;
    walk.get().say(&name)?;
    all_of(value.getattr(intern!(py, "__closure__"))?)?;
    let name = name.to_string_lossy();
    if name.ends_with("<lambda>") {
        parts(walk, &value.getattr(intern!(py, "__code__"))?, &[intern!(py, "co_linetable"), intern!(py, "co_consts")])?;
    }
    if name.contains('<') {
        parts(walk, &value.getattr(intern!(py, "__code__"))?, &[intern!(py, "co_firstlineno")])?;
        named(walk, pairs(&value.getattr(intern!(py, "__dict__"))?)?)?;
        all_of(value.getattr(intern!(py, "__defaults__"))?)?;
        if let Ok(defaults) = value.getattr(intern!(py, "__kwdefaults__"))?.cast::<PyDict>() {
            ContentWalk::all(walk, &defaults.values())?;
        }
    }
    Ok(())
}

pub fn method_in_c(walk: &Walk<'_>, value: &Any<'_>) -> PyResult<()> {
    let (py, owner) = (walk.py(), value.getattr(intern!(walk.py(), "__self__"))?);
    parts(walk, value, &[intern!(py, "__qualname__")])?;
    if owner.is_instance_of::<PyModule>() { parts(walk, &owner, &[intern!(py, "__name__")]) } else { ContentWalk::tell(walk, &owner) }
}
