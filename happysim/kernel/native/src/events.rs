//! The order of the events of recorded calls: `happysim/worlds/client_history/events.py` says what it is, and finds
//! it too.

use std::collections::HashMap;

use pyo3::exceptions::PyException;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyFloat, PyInt, PyList, PySequence, PyString, PyTuple};

use crate::order_search::numbering::{number, packed};
use crate::sorting::Sorting;

type Any<'py> = Bound<'py, PyAny>;

/// Stands for the end of an open call.
const NEVER: i64 = i64::MAX;

/// Makes numbers of times, in the same order.
#[derive(Default)]
struct Times {
    has_floats: bool,
    has_integers: bool,
}

impl Times {
    /// None where times are not all of one kind, and in range.
    fn key(&mut self, time: &Any<'_>) -> Option<i64> {
        let key = if let Ok(time) = time.cast_exact::<PyFloat>() {
            self.has_floats = true;
            // Without the sign of zero; the bits of negative numbers run backwards.
            let bits = Some(time.value() + 0.0).filter(|time| !time.is_nan())?.to_bits() as i64;
            bits ^ ((bits >> 63) as u64 >> 1) as i64
        } else {
            self.has_integers = true;
            time.cast_exact::<PyInt>().ok()?.extract().ok()?
        };
        (i64::MIN < key && key < NEVER && !(self.has_floats && self.has_integers)).then_some(key)
    }
}

/// The columns of `Events`. None where Python has to compare the times, or to say what is wrong.
#[pyfunction]
pub fn record_events<'py>(rows: &Bound<'py, PyList>, freeze: &Any<'py>) -> PyResult<Option<[Any<'py>; 8]>> {
    match record(rows, freeze) {
        Err(error) if error.is_instance_of::<PyException>(rows.py()) => Ok(None),
        made => made,
    }
}

fn record<'py>(rows: &Bound<'py, PyList>, freeze: &Any<'py>) -> PyResult<Option<[Any<'py>; 8]>> {
    let py = rows.py();
    let (names, known, mut times) = (PyDict::new(py), PyDict::new(py), Times::default());
    let (mut clients, mut starts, mut stops) = (Vec::new(), Vec::new(), Vec::new());
    let mut values = Vec::with_capacity(rows.len());
    for row in rows {
        let row = match row.cast::<PyTuple>() {
            Ok(row) => row.clone(),
            Err(_) => row.cast::<PySequence>()?.to_tuple()?,
        };
        let (client, operation, invoked, returned, result): (Any, Any, Any, Any, Any) = row.extract()?;
        let (stop, result) =
            if returned.is_none() { (Some(NEVER), returned) } else { (times.key(&returned), result) };
        let span = times.key(&invoked).zip(stop).filter(|(start, stop)| start <= stop);
        let Some((start, stop)) = span else { return Ok(None) };
        clients.push(number(&names, client.str()?.as_any())?);
        starts.push(start);
        stops.push(stop);
        let contents = (content(&operation, &known, freeze)?, content(&result, &known, freeze)?);
        values.push([operation, result, contents.0, contents.1]);
    }
    let order = order_events(names.keys().extract()?, clients, &starts, &stops);
    let names: Vec<_> = order.names.iter().map(|name| PyString::new(py, name)).collect();
    let lanes = order.calls.iter().map(|&call| order.lanes[call as usize] as usize);
    let mut counts = vec![0; names.len()];
    let index = |lane: usize| {
        counts[lane] += 1;
        counts[lane] - 1
    };
    let column = |at: usize| {
        PyTuple::new(py, order.calls.iter().map(|&call| &values[call as usize][at])).map(Bound::into_any)
    };
    Ok(Some([
        PyTuple::new(py, lanes.clone().map(|lane| &names[lane]))?.into_any(),
        packed(py, &lanes.map(index).collect::<Vec<_>>())?,
        packed(py, &order.begins)?,
        PyTuple::new(py, &order.ends)?.into_any(),
        column(0)?,
        column(1)?,
        column(2)?,
        column(3)?,
    ]))
}

/// The content of a value that can be hashed; of equal ones the first.
fn content<'py>(value: &Any<'py>, known: &Bound<'py, PyDict>, freeze: &Any<'py>) -> PyResult<Any<'py>> {
    if value.is_none() {
        return Ok(value.clone());
    }
    let is_atom = value.is_exact_instance_of::<PyInt>() || value.is_exact_instance_of::<PyString>();
    let content = if is_atom { value.clone() } else { freeze.call1((value,))? };
    if let Some(first) = known.get_item(&content)? {
        return Ok(first);
    }
    value.hash()?;
    known.set_item(&content, &content)?;
    Ok(content)
}

struct Order {
    /// The lanes by name, and that of each call by number.
    names: Vec<String>,
    lanes: Vec<u32>,
    /// The calls in order of invocation, and in that order the numbers of both events of each.
    calls: Vec<u32>,
    begins: Vec<u32>,
    ends: Vec<Option<u32>>,
}

/// The events of calls, given the clients by name and that of each call by number.
fn order_events(names: Vec<String>, clients: Vec<u32>, starts: &[i64], stops: &[i64]) -> Order {
    let mut by_start: Vec<u32> = (0..starts.len() as u32).collect();
    by_start.order_by_key(|&call| starts[call as usize]);
    let (lanes, names, ranks) = find_lanes(names, clients, starts, stops, &by_start);
    let rank = |call: u32| ranks[lanes[call as usize] as usize];

    let answered = (0..starts.len() as u32).filter(|&call| stops[call as usize] != NEVER);
    let mut by_stop: Vec<u32> = answered.collect();
    by_stop.order_by_key(|&call| stops[call as usize]);
    // An event comes after so many of the other kind, and by that and its client it has its place.
    let mut order: Vec<(u32, u32, u32)> = Vec::with_capacity(starts.len());
    let mut after = 0;
    for &call in &by_start {
        while after < by_stop.len() && stops[by_stop[after] as usize] < starts[call as usize] {
            after += 1;
        }
        order.push((after as u32, rank(call), call));
    }
    order.chunk_by_mut(|one, next| one.0 == next.0).for_each(<[_]>::sort_unstable);
    let mut returns: Vec<(u32, u32, u32)> = Vec::with_capacity(by_stop.len());
    let mut number = 0;
    for &call in &by_stop {
        while number < by_start.len() && starts[by_start[number] as usize] <= stops[call as usize] {
            number += 1;
        }
        let is_next = order.get(number).is_some_and(|next| next.1 == rank(call));
        returns.push((number as u32, if is_next { 0 } else { rank(call) + 1 }, call));
    }
    returns.chunk_by_mut(|one, next| one.0 == next.0).for_each(<[_]>::sort_unstable);
    let mut ends = vec![None; starts.len()];
    for (at, &(number, _, call)) in returns.iter().enumerate() {
        ends[call as usize] = Some(at as u32 + number);
    }
    Order {
        names,
        lanes,
        calls: order.iter().map(|each| each.2).collect(),
        begins: order.iter().zip(0..).map(|(each, at)| each.0 + at).collect(),
        ends: order.iter().map(|each| ends[each.2 as usize]).collect(),
    }
}

type Lanes = (Vec<u32>, Vec<String>, Vec<u32>);

/// The lane of each call by number, and the names and ranks of lanes.
fn find_lanes(
    mut names: Vec<String>,
    clients: Vec<u32>,
    starts: &[i64],
    stops: &[i64],
    by_start: &[u32],
) -> Lanes {
    let mut lanes = clients;
    let mut numbers: HashMap<String, u32> = names.iter().cloned().zip(0..).collect();
    let mut busy = vec![i64::MIN; names.len()];
    // The first lane of each client that no open call keeps busy for ever.
    let mut first = vec![1u32; names.len()];
    for &call in by_start {
        let client = lanes[call as usize] as usize;
        let mut number = first[client];
        let lane = loop {
            let mut lane = client;
            if number > 1 {
                let name = format!("{}/{number}", names[client]);
                lane = *numbers.entry(name).or_insert_with_key(|name| {
                    names.push(name.clone());
                    busy.push(i64::MIN);
                    names.len() as u32 - 1
                }) as usize;
            }
            if busy[lane] < starts[call as usize] {
                break lane;
            }
            number += 1;
        };
        let stop = stops[call as usize];
        if stop == NEVER && number == first[client] {
            first[client] = number + 1;
        }
        busy[lane] = stop;
        lanes[call as usize] = lane as u32;
    }
    let mut by_name: Vec<u32> = (0..names.len() as u32).collect();
    by_name.order_by_key(|&lane| &names[lane as usize]);
    let mut ranks = vec![0; names.len()];
    for (rank, &lane) in by_name.iter().enumerate() {
        ranks[lane as usize] = rank as u32;
    }
    (lanes, names, ranks)
}
