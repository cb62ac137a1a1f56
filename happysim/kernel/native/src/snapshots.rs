//! Takes and restores snapshots of plain objects; see `happysim/content/snapshots/`.
//!
//! `TreeBuilder.take_by_rule` and `Restorer.make_by_rule` specify the results. They are called for each part
//! that is not handled here, and call back for its children. A walk's state stays in those Python objects.

use std::cell::Cell;

use pyo3::exceptions::PyRecursionError;
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyBytes, PyDict, PyFloat, PyInt, PyList, PySet, PyString, PyTuple};
use pyo3::{ffi, intern};

type Object<'py> = Bound<'py, PyAny>;

/// A deeper object is left to Python, so that both kernels reject the same ones.
const DEPTH_MAX: u32 = 200;
/// A larger integer may be the `id` of an object.
const ADDRESS_MIN: i64 = 1 << 32;
// The kinds of class in the result of `NativeTreeBuilder.plan`.
const INSTANCE: u8 = 1;
const TUPLE: u8 = 2;
const SET: u8 = 3;
const METHOD: u8 = 4;

thread_local! {
    /// The depth of the current walk, across its calls of Python.
    static DEPTH: Cell<u32> = const { Cell::new(0) };
}

pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<TreeTaker>()?;
    module.add_class::<TreeMaker>()
}

fn is_text_or_none(value: &Object<'_>) -> bool {
    value.is_exact_instance_of::<PyString>() || value.is_none() || value.is_exact_instance_of::<PyBytes>()
}

fn is_atom(value: &Object<'_>) -> bool {
    is_text_or_none(value) || value.is_exact_instance_of::<PyInt>()
}

/// Returns `object.__hash__(value)`, as `address_of` does.
fn address_of<'py>(value: &Object<'py>) -> PyResult<Bound<'py, PyInt>> {
    // SAFETY: `object` has this function in that slot, and it accepts any object.
    let hash = unsafe {
        let hash: ffi::hashfunc =
            std::mem::transmute(ffi::PyType_GetSlot(&raw mut ffi::PyBaseObject_Type, ffi::Py_tp_hash));
        hash(value.as_ptr())
    };
    Ok(hash.into_pyobject(value.py())?)
}

/// Returns `object.__getattribute__(value, "__dict__")`.
fn dict_of<'py>(value: &Object<'py>) -> PyResult<Object<'py>> {
    let name = intern!(value.py(), "__dict__");
    // SAFETY: both are alive, and the function returns a new reference, or null with an error set.
    unsafe { Bound::from_owned_ptr_or_err(value.py(), ffi::PyObject_GenericGetAttr(value.as_ptr(), name.as_ptr())) }
}

/// Converts objects to trees.
#[pyclass(frozen)]
pub struct TreeTaker {
    /// The `Constant` of the class `tuple`.
    tuple: Py<PyAny>,
    /// `REPLACED` of `sandbox/intercept.py`.
    replaced: Py<PyDict>,
    /// The trees of False and True.
    flags: [Py<PyAny>; 2],
}

#[pymethods]
impl TreeTaker {
    #[new]
    fn new(tuple: Py<PyAny>, replaced: Py<PyDict>, flags: [Py<PyAny>; 2]) -> Self {
        TreeTaker { tuple, replaced, flags }
    }

    /// Returns `builder.take_by_rule(value)`, or raises `RecursionError` if `value` is deep.
    fn take<'py>(&self, builder: Object<'py>, value: Object<'py>) -> PyResult<Object<'py>> {
        let py = builder.py();
        let seen = builder.getattr(intern!(py, "_seen"))?.cast_into()?;
        let plans = builder.getattr(intern!(py, "plans"))?.cast_into()?;
        Taking { taker: self, builder, seen, plans }.take(value)
    }
}

struct Taking<'a, 'py> {
    taker: &'a TreeTaker,
    builder: Object<'py>,
    seen: Bound<'py, PyDict>,
    plans: Bound<'py, PyDict>,
}

impl<'py> Taking<'_, 'py> {
    fn take(&self, value: Object<'py>) -> PyResult<Object<'py>> {
        let is_small =
            || value.is_exact_instance_of::<PyInt>() && value.extract().is_ok_and(|it: i64| it < ADDRESS_MIN);
        if is_text_or_none(&value) || is_small() {
            return Ok(value);
        }
        if let Ok(flag) = value.cast_exact::<PyBool>() {
            return Ok(self.taker.flags[usize::from(flag.is_true())].bind(value.py()).clone());
        }
        let depth = DEPTH.get();
        if depth == DEPTH_MAX {
            return Err(PyRecursionError::new_err("an object is nested too deeply"));
        }
        DEPTH.set(depth + 1);
        let tree = self.composite(&value);
        DEPTH.set(depth);
        tree
    }

    fn composite(&self, value: &Object<'py>) -> PyResult<Object<'py>> {
        let py = value.py();
        if let Ok(items) = value.cast_exact::<PyTuple>() {
            return self.tree(&[intern!(py, "tuple"), self.taker.tuple.bind(py)], items.iter());
        }
        if value.is_exact_instance_of::<PyFloat>() {
            return self.tree(&[intern!(py, "float")], [value.call_method0(intern!(py, "hex"))?]);
        }
        let address = address_of(value)?;
        if let Some(known) = self.seen.get_item(&address)? {
            return self.tree(&[intern!(py, "again")], [known.get_item(0)?]);
        }
        let enter = || self.seen.set_item(&address, (self.seen.len(), value));
        if let Ok(items) = value.cast_exact::<PyList>() {
            enter()?;
            return self.tree(&[intern!(py, "list")], items.iter());
        }
        if let Ok(items) = value.cast_exact::<PyDict>() {
            enter()?;
            return self.tree(&[intern!(py, "dict")], flattened(items));
        }
        let plan = match self.plans.get_item(value.get_type())? {
            Some(plan) => plan,
            None => self.builder.call_method1(intern!(py, "plan"), (value.get_type(),))?,
        };
        let (kind, class): (u8, Object<'py>) = plan.extract()?;
        match kind {
            INSTANCE if !self.builder.getattr(intern!(py, "_constants"))?.contains(&address)? => {
                let attributes = dict_of(value).ok().and_then(|own| own.cast_into_exact::<PyDict>().ok());
                let flat = attributes.as_ref().map(flattened);
                if let Some(flat) = flat.filter(|flat| flat.iter().step_by(2).all(is_text_or_none)) {
                    enter()?;
                    return self.tree(&[intern!(py, "instance"), &class], flat);
                }
            }
            TUPLE => return self.tree(&[intern!(py, "tuple"), &class], value.cast::<PyTuple>()?.iter()),
            SET if value.len()? == 0 => {
                enter()?;
                return self.tree(&[intern!(py, "set")], []);
            }
            METHOD if !self.taker.replaced.bind(py).contains(value.as_ptr() as usize)? => {
                let parts = [value.getattr(intern!(py, "__self__"))?, value.getattr(intern!(py, "__func__"))?];
                return self.tree(&[intern!(py, "method")], parts);
            }
            _ => {}
        }
        self.builder.call_method1(intern!(py, "take_by_rule"), (value,))
    }

    /// Returns the tuple of `head` and the trees of `values`.
    fn tree(&self, head: &[&Object<'py>], values: impl IntoIterator<Item = Object<'py>>) -> PyResult<Object<'py>> {
        let values = values.into_iter();
        let mut parts = Vec::with_capacity(head.len() + values.size_hint().0);
        parts.extend(head.iter().map(|&part| part.clone()));
        for value in values {
            parts.push(self.take(value)?);
        }
        Ok(PyTuple::new(self.builder.py(), parts)?.into_any())
    }
}

/// Returns the keys and values of `dict` in turn. It is a copy, because a walk may run code that changes `dict`.
fn flattened<'py>(dict: &Bound<'py, PyDict>) -> Vec<Object<'py>> {
    let mut flat = Vec::with_capacity(2 * dict.len());
    for (key, item) in dict.iter() {
        flat.extend([key, item]);
    }
    flat
}

/// Converts trees to objects.
#[pyclass(frozen)]
pub struct TreeMaker {
    constant: Py<PyAny>,
    stable_set: Py<PyAny>,
    slots_of: Py<PyAny>,
    /// `object.__new__` and `tuple.__new__`.
    new: [Py<PyAny>; 2],
}

#[pymethods]
impl TreeMaker {
    #[new]
    fn new(constant: Py<PyAny>, stable_set: Py<PyAny>, slots_of: Py<PyAny>, new: [Py<PyAny>; 2]) -> Self {
        TreeMaker { constant, stable_set, slots_of, new }
    }

    /// Returns `restorer.make_by_rule(part)`.
    fn make<'py>(&self, restorer: Object<'py>, part: Object<'py>) -> PyResult<Object<'py>> {
        let py = restorer.py();
        let numbered = restorer.getattr(intern!(py, "numbered"))?.cast_into()?;
        let count = restorer.getattr(intern!(py, "count"))?.extract()?;
        let mut making = Making { maker: self, restorer, numbered, count };
        let made = making.make(part)?;
        making.restorer.setattr(intern!(py, "count"), making.count)?;
        Ok(made)
    }
}

struct Making<'a, 'py> {
    maker: &'a TreeMaker,
    restorer: Object<'py>,
    numbered: Bound<'py, PyDict>,
    count: usize,
}

impl<'py> Making<'_, 'py> {
    fn make(&mut self, part: Object<'py>) -> PyResult<Object<'py>> {
        let py = part.py();
        let Ok(tree) = part.cast_exact::<PyTuple>() else {
            let is_constant = part.get_type_ptr().cast() == self.maker.constant.as_ptr();
            return if is_constant { part.getattr(intern!(py, "value")) } else { Ok(part) };
        };
        if let Some(made) = self.plain(tree)? {
            return Ok(made);
        }
        self.restorer.setattr(intern!(py, "count"), self.count)?;
        let made = self.restorer.call_method1(intern!(py, "make_by_rule"), (tree,))?;
        self.count = self.restorer.getattr(intern!(py, "count"))?.extract()?;
        Ok(made)
    }

    /// Returns the object of `tree`, or None before anything is numbered if Python must make it.
    fn plain(&mut self, tree: &Bound<'py, PyTuple>) -> PyResult<Option<Object<'py>>> {
        let (py, tag) = (tree.py(), tree.get_item(0)?);
        let class = || tree.get_item(1)?.getattr(intern!(py, "value"));
        let [new_object, new_tuple] = &self.maker.new;
        Ok(Some(match tag.cast::<PyString>()?.to_str()? {
            "again" => self.numbered.as_any().get_item(tree.get_item(1)?)?,
            "bool" => PyBool::new(py, tree.get_item(1)?.is_truthy()?).to_owned().into_any(),
            "float" => py.get_type::<PyFloat>().call_method1(intern!(py, "fromhex"), (tree.get_item(1)?,))?,
            "tuple" => {
                let class = class()?;
                let items = tree.iter().skip(2).map(|part| self.make(part)).collect::<PyResult<Vec<_>>>()?;
                let items = PyTuple::new(py, items)?.into_any();
                if class.is(items.get_type()) { items } else { new_tuple.bind(py).call1((class, items))? }
            }
            "list" => {
                let made = PyList::empty(py);
                self.enter(&made)?;
                tree.iter().skip(1).try_for_each(|part| made.append(self.make(part)?))?;
                made.into_any()
            }
            "dict" if tree.iter().skip(1).step_by(2).all(|key| is_atom(&key)) => {
                let made = PyDict::new(py);
                self.enter(&made)?;
                self.fill(&made, tree, 1)?;
                made.into_any()
            }
            "set" if tree.iter().skip(1).all(|element| is_atom(&element)) => {
                let made = self.maker.stable_set.bind(py).call0()?.cast_into::<PySet>()?;
                self.enter(&made)?;
                tree.iter().skip(1).try_for_each(|element| made.add(element))?;
                made.into_any()
            }
            "instance" if !self.maker.slots_of.bind(py).call1((class()?,))?.is_truthy()? => {
                let made = new_object.bind(py).call1((class()?,))?;
                self.enter(&made)?;
                if tree.len() > 2 {
                    self.fill(&dict_of(&made)?, tree, 2)?;
                }
                made
            }
            _ => return Ok(None),
        }))
    }

    fn enter(&mut self, made: &Object<'py>) -> PyResult<()> {
        self.count += 1;
        self.numbered.set_item(self.count - 1, made)
    }

    /// Stores the pairs of `tree` from the index `first` in `dict`. Their keys are used as they are.
    fn fill(&mut self, dict: &Object<'py>, tree: &Bound<'py, PyTuple>, first: usize) -> PyResult<()> {
        for at in (first..tree.len()).step_by(2) {
            dict.set_item(tree.get_item(at)?, self.make(tree.get_item(at + 1)?)?)?;
        }
        Ok(())
    }
}
