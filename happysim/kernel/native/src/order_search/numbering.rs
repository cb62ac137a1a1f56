//! From the events of a history to numbers, as `happysim/spec/linearizability/numbering.py` specifies it.

use std::collections::hash_map::Entry;

use pyo3::buffer::PyBuffer;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBytes, PyDict, PySequence, PyString, PyTuple, PyType};

use super::bits::Map;
use super::calls::{Step, FALSE, NONE};

type Any<'py> = Bound<'py, PyAny>;

/// Numbers as an `array` of Python, which takes a tenth of the memory of a list.
pub fn packed<'py>(py: Python<'py>, numbers: &[u32]) -> PyResult<Any<'py>> {
    static ARRAY: PyOnceLock<Py<PyType>> = PyOnceLock::new();
    let bytes: Vec<u8> = numbers.iter().flat_map(|number| number.to_ne_bytes()).collect();
    ARRAY.import(py, "array", "array")?.call1((intern!(py, "I"), PyBytes::new(py, &bytes)))
}

/// The numbers of an `array`, or of any other sequence.
pub fn unpacked(column: &Any<'_>) -> PyResult<Vec<u32>> {
    if column.is_empty()? {
        return Ok(Vec::new());
    }
    match PyBuffer::<u32>::get(column) {
        Ok(buffer) => buffer.to_vec(column.py()),
        Err(_) => column.extract(),
    }
}

/// The number of a content: the next one, where it has none.
pub fn number(numbers: &Bound<'_, PyDict>, content: &Any<'_>) -> PyResult<u32> {
    if let Some(known) = numbers.get_item(content)? {
        return known.extract();
    }
    let next = numbers.len() as u32;
    numbers.set_item(content, next)?;
    Ok(next)
}

/// A table for the contents of operations, of which equal ones are one object.
fn by_address(calls: usize) -> Map<u64, u32> {
    Map::with_capacity_and_hasher(calls.min(1024), Default::default())
}

/// The rows on each part, by the content of its key.
#[pyfunction]
pub fn group_rows<'py>(
    events: &Any<'py>,
    key_of: &Any<'py>,
    freeze_key: &Any<'py>,
) -> PyResult<Bound<'py, PyDict>> {
    let py = events.py();
    let operations = events.getattr(intern!(py, "operations"))?.cast_into::<PySequence>()?;
    let (groups, mut rows) = (PyDict::new(py), Vec::<Vec<u32>>::new());
    let mut known = by_address(operations.len()?);
    for (content, row) in events.getattr(intern!(py, "operation_contents"))?.try_iter()?.zip(0..) {
        let group = match known.entry(content?.as_ptr() as u64) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(new) => {
                let mut key = key_of.call1((operations.get_item(row as usize)?,))?;
                if !key.is_exact_instance_of::<PyString>() {
                    key = freeze_key.call1((key,))?;
                }
                *new.insert(number(&groups, &key)?)
            }
        };
        match rows.get_mut(group as usize) {
            Some(own) => own.push(row),
            None => rows.push(vec![row]),
        }
    }
    for (key, own) in groups.keys().iter().zip(&rows) {
        groups.set_item(key, packed(py, own)?)?;
    }
    Ok(groups)
}

type Numbered<'py> = (Vec<Any<'py>>, Vec<Any<'py>>, Option<Vec<Any<'py>>>, Vec<u8>);

/// Columns, and the operations by number; where `table` has all of them, steps and observers.
#[pyfunction]
pub fn number_calls<'py>(
    events: &Any<'py>,
    rows: &Any<'py>,
    numbers: &Bound<'py, PyDict>,
    table: &Bound<'py, PyDict>,
    default: &Any<'py>,
) -> PyResult<Numbered<'py>> {
    let py = events.py();
    let column = |name| PyResult::Ok(events.getattr(name)?.cast_into::<PySequence>()?);
    let (starts, ends) = (column(intern!(py, "invoked"))?, column(intern!(py, "returned"))?);
    let asked = column(intern!(py, "operation_contents"))?;
    let answered = column(intern!(py, "result_contents"))?;

    let (mut by_return, mut opened) = (Vec::with_capacity(rows.len()?), Vec::new());
    for row in unpacked(rows)? {
        match ends.get_item(row as usize)?.extract::<Option<u32>>()? {
            Some(end) => by_return.push((end, row)),
            None => opened.push(row),
        }
    }
    by_return.sort_unstable();
    let (returned, completed): (Vec<u32>, Vec<u32>) = by_return.into_iter().unzip();
    let (mut known, mut places) = (Vec::new(), by_address(completed.len()));
    let mut operation = |content: &Any<'py>| {
        Ok(*places.entry(content.as_ptr() as u64).or_insert_with(|| {
            known.push(content.clone());
            known.len() as u32 - 1
        }))
    };
    let operations = picked(&asked, &completed, &mut operation)?;
    let result = |each: &Any<'py>| if each.is_none() { Ok(NONE) } else { number(numbers, each) };
    let results = picked(&answered, &completed, result)?;
    let columns = [
        &completed,
        &opened,
        &picked(&starts, &completed, |each| each.extract())?,
        &returned,
        &operations,
        &results,
        &picked(&starts, &opened, |each| each.extract())?,
        &picked(&asked, &opened, &mut operation)?,
    ];
    let columns = columns.into_iter().map(|each| packed(py, each)).collect::<PyResult<_>>()?;

    let (mut steps, mut reads) = (Vec::with_capacity(known.len()), Vec::with_capacity(known.len()));
    for operation in &known {
        let Some((step, is_read)) = step_of(operation, numbers, table, default)? else {
            return Ok((columns, known, None, Vec::new()));
        };
        steps.push(step);
        reads.push(is_read);
    }
    let kinds = operations.iter().zip(&results);
    let observers = kinds.map(|(&at, &result)| (reads[at as usize] || result == FALSE) as u8);
    Ok((columns, known, Some(steps), observers.collect()))
}

fn picked<'py>(
    column: &Bound<'py, PySequence>,
    rows: &[u32],
    mut number: impl FnMut(&Any<'py>) -> PyResult<u32>,
) -> PyResult<Vec<u32>> {
    let mut made = Vec::with_capacity(rows.len());
    for &row in rows {
        made.push(number(&column.get_item(row as usize)?)?);
    }
    Ok(made)
}

/// The step of an operation that `table` has, and whether it reads.
fn step_of<'py>(
    operation: &Any<'py>,
    numbers: &Bound<'py, PyDict>,
    table: &Bound<'py, PyDict>,
    default: &Any<'py>,
) -> PyResult<Option<(Any<'py>, bool)>> {
    let Ok(operation) = operation.cast_exact::<PyTuple>() else { return Ok(None) };
    let Some(step) = table.get_item(operation.get_item(0)?)? else { return Ok(None) };
    let (code, a, b) = step.extract()?;
    if let kind @ (Step::Read | Step::Append) = Step::of((code, a, b)) {
        return Ok(Some((step, kind == Step::Read)));
    }
    let field = |at: u32| number(numbers, &operation.get_item(at as usize)?);
    let a = if a == 0 { number(numbers, default)? } else { field(a)? };
    let b = if b == 0 { 0 } else { field(b)? };
    Ok(Some(((code, a, b).into_pyobject(table.py())?.into_any(), false)))
}
