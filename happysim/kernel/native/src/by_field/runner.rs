//! Runs an action once for each combination of its choices; as `happysim/step/action_runner.py` does.

use pyo3::exceptions::PyValueError;
use pyo3::ffi;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList, PyString, PyTuple, PyType};

use super::values::{ValueTable, elements::kinds_here};

pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<ActionRunner>()?;
    module.add_class::<ElementField>()?;
    module.add_class::<ViewField>()
}

/// User code calls back into a runner, so no method keeps it borrowed across a call of Python.
#[pyclass]
pub struct ActionRunner {
    values: Py<ValueTable>,
    columns: Py<PyDict>,
    listed: Py<PyAny>,
    nothing_to_choose: Py<PyType>,
    #[pyo3(get, set)]
    pub state: Py<PyTuple>,
    #[pyo3(get, set)]
    pub reads: Py<PyDict>,
    #[pyo3(get, set)]
    pub is_void: bool,
    pending: Vec<Vec<usize>>,
    at: usize,
}

/// Returns the real `__dict__` of `node`.
fn fields_of<'py>(node: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyDict>> {
    // SAFETY: `node` is alive, and the function returns a new reference, or null with an error set.
    let fields = unsafe {
        Bound::from_owned_ptr_or_err(node.py(), ffi::PyObject_GenericGetDict(node.as_ptr(), std::ptr::null_mut()))
    };
    Ok(fields?.cast_into()?)
}

#[pymethods]
impl ActionRunner {
    #[new]
    fn new(
        py: Python<'_>,
        values: Py<ValueTable>,
        columns: Py<PyDict>,
        listed: Py<PyAny>,
        nothing_to_choose: Py<PyType>,
    ) -> Self {
        let (state, reads, pending) = (PyTuple::empty(py).unbind(), PyDict::new(py).unbind(), Vec::new());
        ActionRunner { values, columns, listed, nothing_to_choose, state, reads, is_void: false, pending, at: 0 }
    }

    fn field(this: &Bound<'_, Self>, name: Py<PyString>, column: usize) -> TrackedField {
        TrackedField { runner: this.clone().unbind(), name, column }
    }

    fn choose<'py>(this: &Bound<'py, Self>, options: Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
        let py = this.py();
        let options = if options.is_exact_instance_of::<PyList>() || options.is_exact_instance_of::<PyTuple>() {
            options
        } else {
            let listed = this.try_borrow()?.listed.clone_ref(py);
            listed.bind(py).call1((options,))?
        };
        let runner = this.try_borrow()?;
        let (at, values) = (runner.at, (runner.at == runner.pending.len()).then(|| runner.values.clone_ref(py)));
        drop(runner);
        let places = values.map(|values| values.try_borrow_mut(py)?.distinct(&options)).transpose()?;
        let mut runner = this.try_borrow_mut()?;
        runner.pending.extend(places.filter(|places| !places.is_empty()));
        let Some(&place) = runner.pending.get(at).and_then(|places| places.last()) else {
            return Err(PyErr::from_type(runner.nothing_to_choose.bind(py).clone(), ()));
        };
        runner.at += 1;
        drop(runner);
        options.get_item(place)
    }

    fn outcomes<'py>(
        this: &Bound<'py, Self>,
        class: &Bound<'py, PyType>,
        name: &Bound<'py, PyString>,
        host: &Bound<'py, PyAny>,
        rows: &Bound<'py, PyAny>,
        check_end: &Bound<'py, PyAny>,
    ) -> PyResult<Bound<'py, PyList>> {
        let py = this.py();
        let mut runner = this.try_borrow_mut()?;
        runner.pending.clear();
        let (values, columns) = (runner.values.bind(py).clone(), runner.columns.bind(py).clone());
        let (reads, nothing_to_choose) = (runner.reads.bind(py).clone(), runner.nothing_to_choose.bind(py).clone());
        drop(runner);
        let (mut numbers, mut seen) = (Vec::new(), std::collections::BTreeSet::new());
        for row in rows.try_iter()? {
            let row = row?.cast_into::<pyo3::types::PySequence>()?.to_tuple()?;
            let number = values.try_borrow_mut()?.number(&row)?;
            numbers.extend(seen.insert(number).then_some(number));
        }
        let outcomes = PyList::empty(py);
        for number in numbers {
            loop {
                // SAFETY: as `object.__new__` of a class that was defined in Python; or null with an error set.
                let node =
                    unsafe { Bound::from_owned_ptr_or_err(py, ffi::PyType_GenericAlloc(class.as_type_ptr(), 0)) }?;
                let row = values.try_borrow_mut()?.value(py, number)?.cast_into::<PyTuple>()?;
                let arguments: Vec<_> = std::iter::once(host.clone()).chain(row.iter()).collect();
                this.try_borrow_mut()?.at = 0;
                match node.getattr(name)?.call1(PyTuple::new(py, arguments)?) {
                    Err(error) if error.is_instance(py, &nothing_to_choose) => {}
                    Err(error) => return Err(error),
                    Ok(result) => {
                        let fields = fields_of(&node)?;
                        if !result.is_none() || fields.contains(intern!(py, "name"))? {
                            check_end.call1((&fields, result))?;
                        }
                        outcomes.append(values.try_borrow_mut()?.changes(&fields, &columns, &reads, None)?)?;
                    }
                }
                if !this.try_borrow_mut()?.next_choices() {
                    break;
                }
            }
        }
        Ok(outcomes)
    }
}

impl ActionRunner {
    /// Moves on to the next combination of choices. Returns false after the last one.
    fn next_choices(&mut self) -> bool {
        while let Some(places) = self.pending.last_mut() {
            places.pop();
            if !places.is_empty() {
                return true;
            }
            self.pending.pop();
        }
        false
    }
}

/// The descriptor that `ActionRunner.field` returns.
#[pyclass(frozen)]
pub struct TrackedField {
    runner: Py<ActionRunner>,
    name: Py<PyString>,
    column: usize,
}

#[pymethods]
impl TrackedField {
    fn __get__<'py>(&self, node: &Bound<'py, PyAny>, class: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
        let py = node.py();
        if node.is_none() {
            return class.getattr("__bases__")?.get_item(1)?.getattr(&self.name);
        }
        let fields = fields_of(node)?;
        let is_deleted = !fields.is_empty() && fields.contains(intern!(py, "name"))?;
        let mut runner = self.runner.try_borrow_mut(py)?;
        runner.is_void |= is_deleted;
        let number = runner.state.bind(py).get_item(self.column)?;
        runner.reads.bind(py).set_item(self.column, &number)?;
        let values = runner.values.clone_ref(py);
        drop(runner);
        let value = values.try_borrow_mut(py)?.value(py, number.extract()?)?;
        fields.set_item(&self.name, &value)?;
        Ok(value)
    }
}

/// Loads the value `number` of a field through a stub, if the running instruction may get one.
fn stub_here<'py>(
    values: &Bound<'py, ValueTable>,
    reads: &Bound<'py, PyDict>,
    (name, column, number): (&Py<PyString>, usize, u32),
) -> PyResult<Option<Bound<'py, PyAny>>> {
    let (py, kinds) = (values.py(), kinds_here(values, name)?);
    let class = values.try_borrow()?.elements.stub_class.as_ref().filter(|_| kinds != 0).map(|it| it.bind(py).clone());
    class.map(|it| it.call1((values, reads, column, number))?.call_method1(intern!(py, "loaded"), (kinds,))).transpose()
}

/// A `TrackedField` that may keep a stub in the node. It is a data descriptor, so it sees every access.
#[pyclass(frozen)]
pub struct ElementField(Py<TrackedField>);

#[pymethods]
impl ElementField {
    #[new]
    fn new(field: Py<TrackedField>) -> Self {
        ElementField(field)
    }

    fn __get__<'py>(&self, node: &Bound<'py, PyAny>, class: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
        let (py, plain @ TrackedField { runner, name, column }) = (node.py(), self.0.get());
        let Some(fields) = (!node.is_none()).then(|| fields_of(node)).transpose()? else {
            return plain.__get__(node, class);
        };
        let values = runner.try_borrow(py)?.values.bind(py).clone();
        let made = match fields.get_item(name)? {
            Some(held) if !values.try_borrow()?.elements.is_stub(&held) => return Ok(held),
            Some(stub) => Some(stub.call_method1(intern!(py, "loaded"), (kinds_here(&values, name)?,))?),
            None if fields.contains(intern!(py, "name"))? => None,
            None => {
                let (reads, state) =
                    runner.try_borrow(py).map(|it| (it.reads.clone_ref(py), it.state.clone_ref(py)))?;
                stub_here(&values, reads.bind(py), (name, *column, state.bind(py).get_item(*column)?.extract()?))?
            }
        };
        made.map_or_else(|| plain.__get__(node, class), |made| fields.set_item(name, &made).map(|()| made))
    }

    fn __set__(&self, node: &Bound<'_, PyAny>, value: &Bound<'_, PyAny>) -> PyResult<()> {
        let (py, fields, TrackedField { runner, name, .. }) = (node.py(), fields_of(node)?, self.0.get());
        let is_stub = runner.try_borrow(py)?.values.try_borrow(py)?.elements.is_stub(value);
        // With the name in it, `vars` has shown this dict to user code.
        if is_stub && fields.contains(intern!(py, "name"))? {
            return fields.set_item(name, value.call_method0("thawed")?);
        }
        fields.set_item(name, value)
    }

    fn __delete__(&self, node: &Bound<'_, PyAny>) -> PyResult<()> {
        let name = self.0.get().name.clone_ref(node.py());
        fields_of(node)?.del_item(&name).map_err(|_| pyo3::exceptions::PyAttributeError::new_err(name))
    }
}

/// As the property that `_view_field` of `happysim/search/by_field/checks.py` returns.
#[pyclass(frozen)]
pub struct ViewField {
    values: Py<ValueTable>,
    name: Py<PyString>,
    column: usize,
}

#[pymethods]
impl ViewField {
    #[new]
    fn new(values: Py<ValueTable>, name: Py<PyString>, column: usize) -> Self {
        ViewField { values, name, column }
    }

    fn __get__<'py>(
        this: &Bound<'py, Self>,
        view: &Bound<'py, PyAny>,
        _class: &Bound<'py, PyAny>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let (py, ViewField { values, name, column }) = (this.py(), this.get());
        if view.is_none() {
            return Ok(this.clone().into_any());
        }
        let at = view.getattr(intern!(py, "_happysim_at"))?.cast_into::<PyTuple>()?.get_item(2)?;
        let at = at.cast_into::<PyList>()?;
        if at.is_empty() {
            return Err(PyValueError::new_err("this view is of an earlier evaluation"));
        }
        let place = at.get_item(1)?.extract::<usize>()? + column;
        let reads = at.get_item(2)?.cast_into::<PyDict>()?;
        let number = at.get_item(0)?.cast::<PyTuple>()?.get_borrowed_item(place)?.extract()?;
        let whole = || reads.set_item(place, py.None()).and_then(|()| values.try_borrow_mut(py)?.value(py, number));
        stub_here(values.bind(py), &reads, (name, place, number))?.map_or_else(whole, Ok)
    }
}
