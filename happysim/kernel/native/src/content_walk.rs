//! The walk of `happysim/programs/heap/fingerprint.py`, which specifies it: the same bytes in the same order.
//!
//! Its most common rules are here. For any other class the rule in Python is called, with this walk.

mod objects;
mod tasks;

use std::cell::{RefCell, RefMut};

use pyo3::exceptions::{PyRecursionError, PyValueError};
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyByteArray, PyBytes, PyDict, PyInt, PyList, PyString, PyTuple};

use crate::flat::Flat;

/// What is deeper is left to Python, so that both give up at the same depth.
const DEPTH_MAX: u32 = 250;

/// The places in `_NATIVE_RULES`.
const ATOM: u8 = 0;
const NOTHING: u8 = 1;
const ALL: u8 = 2;
const PAIRS: u8 = 3;
const ATTRIBUTES: u8 = 4;
const FUNCTION: u8 = 5;
const METHOD: u8 = 6;
const CELL: u8 = 7;
const FUTURE: u8 = 8;
const TASK: u8 = 9;
const COROUTINE: u8 = 10;
const REFERENTS: u8 = 11;
const METHOD_IN_C: u8 = 12;
const CONTEXT: u8 = 13;
const HANDLE: u8 = 14;
const BUFFER: u8 = 15;
const SPARSE: u8 = 16;
const QUEUE: u8 = 17;
const WEAK: u8 = 18;

/// The number of an object that was not met, or only while a set was sorted.
const UNSEEN: u32 = u32::MAX;

type Any<'py> = Bound<'py, PyAny>;
type Walk<'py> = Bound<'py, ContentWalk>;

#[pyclass(subclass, frozen)]
pub struct ContentWalk {
    known: Py<PyDict>,
    /// By class: the number of its rule, its name, its rule in Python, and names for that rule.
    plans: Py<PyAny>,
    /// What `id` adds to an address during the check of determinism.
    salt: usize,
    #[pyo3(get)]
    kept: Py<PyList>,
    #[pyo3(get)]
    orders: Py<PyList>,
    state: RefCell<State>,
}

// SAFETY: the stable ABI has the interpreter's lock, and `state` is borrowed only while that is held.
unsafe impl Sync for ContentWalk {}

struct State {
    out: Vec<u8>,
    /// By address: which of `numbers`.
    entries: Flat,
    numbers: Vec<u32>,
    /// By the address of a class: which of `plans`.
    kinds: Flat,
    plans: Vec<(u8, Py<PyTuple>)>,
    depth: u32,
}

impl State {
    /// Where an object is in `kept`.
    fn number(&mut self, value: &Any<'_>) -> &mut u32 {
        let address = value.as_ptr() as u64;
        let entry = self.entries.get(address).unwrap_or(self.numbers.len() as u32);
        if entry as usize == self.numbers.len() {
            self.entries.insert(address, entry);
            self.numbers.push(UNSEEN);
        }
        &mut self.numbers[entry as usize]
    }

    fn counted(&mut self, tag: u8, count: u32) {
        let [a, b, c, d] = count.to_be_bytes();
        self.out.extend_from_slice(&[tag, a, b, c, d]);
    }

    fn sized(&mut self, tag: u8, bytes: &[u8]) {
        self.counted(tag, bytes.len() as u32);
        self.out.extend_from_slice(bytes);
    }

    fn word(&mut self, word: &str) {
        self.sized(b'w', word.as_bytes());
    }
}

#[pymethods]
impl ContentWalk {
    #[new]
    fn new(known: Bound<'_, PyDict>, id_of_known: usize, plans: Py<PyAny>) -> Self {
        let (py, salt) = (known.py(), id_of_known ^ known.as_ptr() as usize);
        let (kept, orders) = (PyList::empty(py).unbind(), PyList::empty(py).unbind());
        let (out, numbers) = (Vec::with_capacity(1 << 14), Vec::with_capacity(1 << 8));
        let state = State { out, entries: Flat::new(), numbers, kinds: Flat::new(), plans: Vec::new(), depth: 0 };
        ContentWalk { known: known.unbind(), plans, salt, kept, orders, state: RefCell::new(state) }
    }

    #[getter]
    fn out<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, &self.state().out)
    }

    fn say(&self, word: &Any<'_>) -> PyResult<()> {
        self.text(b'w', word.cast()?)
    }

    fn has_met(&self, value: &Any<'_>) -> bool {
        *self.state().number(value) != UNSEEN
    }

    fn tell(walk: &Bound<'_, Self>, value: &Any<'_>) -> PyResult<()> {
        let (py, own) = (walk.py(), walk.get());
        if own.common_atom(value)? {
            return Ok(());
        }
        let (rule, plan) = own.plan(value)?;
        if rule == ATOM {
            return own.text(b'r', &value.repr()?);
        }
        let number = *own.state().number(value);
        if number != UNSEEN {
            own.state().counted(b'^', number);
            return Ok(());
        }
        if let Some(name) = own.known.bind(py).get_item(value.as_ptr() as usize ^ own.salt)? {
            return own.text(b'k', name.cast()?);
        }
        if rule == NOTHING {
            own.state().out.push(b'-');
            return Ok(());
        }
        let (mut state, kept) = (own.state(), own.kept.bind(py));
        if state.depth == DEPTH_MAX {
            return Err(PyRecursionError::new_err("too deep for the native walk"));
        }
        *state.number(value) = kept.len() as u32;
        state.depth += 1;
        drop(state);
        kept.append(value)?;
        own.text(b'(', plan.get_item(1)?.cast_exact()?)?;
        let told = by_rule(walk, rule, &plan, value);
        let mut state = own.state();
        state.depth -= 1;
        state.out.push(b')');
        told
    }

    fn all(walk: &Bound<'_, Self>, values: &Any<'_>) -> PyResult<()> {
        match values.cast_exact::<PyTuple>() {
            Ok(tuple) => tuple.iter_borrowed().try_for_each(|each| Self::tell(walk, &each)),
            Err(_) => values.try_iter()?.try_for_each(|each| Self::tell(walk, &each?)),
        }
    }

    fn suspended(walk: &Bound<'_, Self>, value: &Any<'_>, frame: &Any<'_>) -> PyResult<()> {
        tasks::suspended(walk, value, frame)
    }

    fn alone<'py>(walk: &Bound<'py, Self>, value: &Any<'py>) -> PyResult<Bound<'py, PyBytes>> {
        let (py, own) = (walk.py(), walk.get());
        let (kept, orders) = (own.kept.bind(py), own.orders.bind(py));
        let (bytes, objects, sets) = (own.state().out.len(), kept.len(), orders.len());
        Self::tell(walk, value)?;
        for each in kept.iter().skip(objects) {
            *own.state().number(&each) = UNSEEN;
        }
        kept.del_slice(objects, kept.len())?;
        orders.del_slice(sets, orders.len())?;
        let told = PyBytes::new(py, &own.state().out[bytes..]);
        own.state().out.truncate(bytes);
        Ok(told)
    }
}

impl ContentWalk {
    fn state(&self) -> RefMut<'_, State> {
        self.state.borrow_mut()
    }

    fn text(&self, tag: u8, text: &Bound<'_, PyString>) -> PyResult<()> {
        if let Ok(plain) = text.to_str() {
            self.state().sized(tag, plain.as_bytes());
        } else {
            let bytes = text.call_method1("encode", ("utf-8", "surrogatepass"))?;
            self.state().sized(tag, bytes.cast::<PyBytes>()?.as_bytes());
        }
        Ok(())
    }

    /// Tells a value that needs no `repr`; false for any other.
    fn common_atom(&self, value: &Any<'_>) -> PyResult<bool> {
        if value.is_none() {
            self.state().out.push(b'N');
        } else if value.is_exact_instance_of::<PyString>() {
            self.text(b's', value.cast_exact()?)?;
        } else if value.is_exact_instance_of::<PyBool>() {
            self.state().out.push(if value.is_truthy()? { b'T' } else { b'F' });
        } else if value.is_exact_instance_of::<PyBytes>() {
            self.state().sized(b'b', value.cast_exact::<PyBytes>()?.as_bytes());
        } else if value.is_exact_instance_of::<PyInt>() {
            let Some(count) = value.extract::<i64>().ok().and_then(|each| each.try_into().ok()) else { return Ok(false) };
            self.state().counted(b'i', count);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn plan<'py>(&self, value: &Any<'py>) -> PyResult<(u8, Bound<'py, PyTuple>)> {
        let (py, kind) = (value.py(), value.get_type_ptr() as u64);
        let state = self.state();
        if let Some(at) = state.kinds.get(kind) {
            let (rule, plan) = &state.plans[at as usize];
            return Ok((*rule, plan.bind(py).clone()));
        }
        drop(state);
        let plan = self.plans.bind(py).get_item(value.get_type())?.cast_into::<PyTuple>()?;
        let rule = plan.get_borrowed_item(0)?.extract()?;
        let state = &mut *self.state();
        state.kinds.insert(kind, state.plans.len() as u32);
        state.plans.push((rule, plan.clone().unbind()));
        Ok((rule, plan))
    }
}

/// Tells some attributes of a value.
fn parts(walk: &Walk<'_>, value: &Any<'_>, names: &[&Bound<'_, PyString>]) -> PyResult<()> {
    names.iter().try_for_each(|name| ContentWalk::tell(walk, &value.getattr(name.as_unbound())?))
}

fn by_rule(walk: &Walk<'_>, rule: u8, plan: &Bound<'_, PyTuple>, value: &Any<'_>) -> PyResult<()> {
    let py = walk.py();
    match rule {
        ALL => ContentWalk::all(walk, value),
        QUEUE => parts(walk, value, &[intern!(py, "maxlen")]).and_then(|()| ContentWalk::all(walk, value)),
        WEAK => ContentWalk::tell(walk, &value.call0()?),
        PAIRS if value.is_exact_instance_of::<PyDict>() => {
            value.cast::<PyDict>()?.items().iter().try_for_each(|pair| ContentWalk::all(walk, &pair))
        }
        ATTRIBUTES => objects::attributes(walk, value, plan.get_item(3)?.cast()?),
        SPARSE => objects::sparse(walk, value, plan.get_item(3)?.cast()?),
        FUNCTION => objects::function(walk, value),
        METHOD => parts(walk, value, &[intern!(py, "__func__"), intern!(py, "__self__")]),
        METHOD_IN_C => objects::method_in_c(walk, value),
        CELL => match value.getattr(intern!(py, "cell_contents")) {
            Err(error) if error.is_instance_of::<PyValueError>(py) => Ok(()),
            held => ContentWalk::tell(walk, &held?),
        },
        FUTURE if plan.get_item(3)?.is_empty()? => tasks::future(walk, value),
        TASK if plan.get_item(3)?.is_empty()? => tasks::task(walk, value),
        COROUTINE => tasks::suspended(walk, value, &value.getattr(intern!(py, "cr_frame"))?),
        REFERENTS => tasks::referents(value).iter().try_for_each(|each| ContentWalk::tell(walk, each)),
        CONTEXT if value.is_empty()? => Ok(()),
        HANDLE => {
            let names = [intern!(py, "_cancelled"), intern!(py, "_callback"), intern!(py, "_args"), intern!(py, "_context")];
            parts(walk, value, &names)
        }
        BUFFER => {
            walk.get().state().sized(b'b', &value.cast::<PyByteArray>()?.to_vec());
            Ok(())
        }
        _ => plan.get_item(2)?.call1((walk, value)).map(drop),
    }
}
