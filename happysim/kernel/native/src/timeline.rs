//! The pending events of programs with their clock zone: `PlainTimeline` of
//! `happysim/programs/schedulers/search/timeline.py`, which specifies it and documents the methods.

use crate::sorting::Sorting;
use pyo3::exceptions::PyIndexError;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyString, PyTuple};
use pyo3::{PyTraverseError, PyVisit};

/// The positions of the fields of an `Event`.
const ORDER: usize = 0;
const CONTENT: usize = 1;
const OWNER: usize = 2;
const PLACE: usize = 3;
const STREAM: usize = 4;
const IS_TIMER: usize = 5;
const LEAST: usize = 6;
const MOST: usize = 7;

type Event<'py> = Bound<'py, PyTuple>;

fn bytes<'py>(event: &Event<'py>, field: usize) -> PyResult<Bound<'py, PyBytes>> {
    Ok(event.get_item(field)?.cast_into()?)
}

fn is_owned_by(event: &Event<'_>, name: &str) -> PyResult<bool> {
    Ok(event.get_borrowed_item(OWNER)?.cast::<PyString>()?.to_str()? == name)
}

#[pyclass]
pub struct Timeline {
    events: Vec<Py<PyTuple>>,
    /// A square matrix, row by row. Whole microseconds are exact in it for 285 years.
    zone: Vec<f64>,
}

#[pymethods]
impl Timeline {
    #[new]
    fn new(now: Py<PyTuple>) -> Self {
        Timeline { events: vec![now], zone: vec![0.0] }
    }

    fn copy(&self, py: Python<'_>) -> Self {
        Timeline { events: self.events.iter().map(|each| each.clone_ref(py)).collect(), zone: self.zone.clone() }
    }

    #[getter]
    fn events<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyTuple>> {
        PyTuple::new(py, &self.events)
    }

    fn event(&self, py: Python<'_>, at: usize) -> PyResult<Py<PyTuple>> {
        Ok(self.events[self.checked(at)?].clone_ref(py))
    }

    fn bound(&self, later: usize, earlier: usize) -> PyResult<f64> {
        Ok(self.get(self.checked(later)?, self.checked(earlier)?))
    }

    fn add(&mut self, event: Py<PyTuple>, least: f64, most: f64) -> usize {
        let size = self.events.len();
        let mut zone = Vec::with_capacity((size + 1) * (size + 1));
        for row in self.zone.chunks_exact(size) {
            zone.extend_from_slice(row);
            zone.push(row[0] - least);
        }
        zone.extend(self.zone[..size].iter().map(|each| most + each));
        zone.push(0.0);
        self.zone = zone;
        self.events.push(event);
        size
    }

    fn replace(&mut self, at: usize, event: Py<PyTuple>) -> PyResult<()> {
        let at = self.checked(at)?;
        self.events[at] = event;
        Ok(())
    }

    fn keep(&mut self, py: Python<'_>, places: Vec<usize>) -> PyResult<()> {
        self.checked(*places.iter().max().unwrap_or(&usize::MAX))?;
        self.only(py, &places);
        Ok(())
    }

    fn pass_until(&mut self, py: Python<'_>, at: usize, is_now: bool) -> PyResult<()> {
        let size = self.events.len();
        let mut bounds = self.zone[self.checked(at)? * size..][..size].to_vec();
        for other in self.coming(py)?.into_iter().chain(is_now.then_some(0)) {
            for (column, bound) in bounds.iter_mut().enumerate() {
                *bound = bound.min(self.get(other, column));
            }
        }
        self.tighten(at, &bounds);
        self.events.swap(0, at);
        let places: Vec<usize> = std::iter::once(at).chain((1..size).filter(|&each| each != at)).collect();
        self.only(py, &places);
        Ok(())
    }

    fn limit(&mut self, later: usize, earlier: usize, bound: f64) -> PyResult<()> {
        let (later, earlier) = (self.checked(later)?, self.checked(earlier)?);
        let bounds: Vec<f64> = (0..self.events.len()).map(|column| bound + self.get(earlier, column)).collect();
        self.tighten(later, &bounds);
        Ok(())
    }

    fn reschedule(&mut self, name: &str, origins: Vec<isize>, pending: &Bound<'_, PyTuple>) -> PyResult<()> {
        let py = pending.py();
        let mut kept = Vec::with_capacity(self.events.len());
        for (at, event) in self.events.iter_mut().enumerate() {
            let place: isize = event.bind(py).get_borrowed_item(PLACE)?.extract()?;
            if place >= 0 && is_owned_by(event.bind(py), name)? {
                let Some(new) = origins.iter().position(|&origin| origin == place) else { continue };
                *event = pending.get_item(new)?.cast_into()?.unbind();
            }
            kept.push(at);
        }
        self.only(py, &kept);
        for (event, _) in pending.iter().zip(origins).filter(|&(_, origin)| origin < 0) {
            let event = event.cast_into::<PyTuple>()?;
            let (least, most) = (event.get_item(LEAST)?.extract()?, event.get_item(MOST)?.extract()?);
            self.add(event.unbind(), least, most);
        }
        Ok(())
    }

    fn enabled(&self, py: Python<'_>, busy: &str) -> PyResult<Vec<usize>> {
        let coming = self.coming(py)?;
        let (mut found, mut streams) = (Vec::new(), Vec::<Bound<'_, PyBytes>>::new());
        for &at in &coming {
            let event = self.events[at].bind(py);
            let stream = bytes(event, STREAM)?;
            if !stream.as_bytes().is_empty() {
                if streams.iter().any(|each| each.as_bytes() == stream.as_bytes()) {
                    continue;
                }
                streams.push(stream);
            }
            let may_be_now = busy.is_empty() || (self.get(0, at) >= 0.0 && is_owned_by(event, busy)?);
            if may_be_now && coming.iter().all(|&other| self.get(other, at) >= 0.0) {
                found.push(at);
            }
        }
        Ok(found)
    }

    fn at_once(&self, py: Python<'_>, name: &str) -> PyResult<(bool, bool)> {
        let mut found = (false, false);
        for at in self.enabled(py, name)? {
            let is_timer = self.events[at].bind(py).get_borrowed_item(IS_TIMER)?.is_truthy()?;
            *(if is_timer { &mut found.0 } else { &mut found.1 }) = true;
        }
        Ok(found)
    }

    fn has_streams(&self, py: Python<'_>) -> PyResult<bool> {
        for event in &self.events {
            if !bytes(event.bind(py), STREAM)?.as_bytes().is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn canonical<'py>(&mut self, py: Python<'py>) -> PyResult<Bound<'py, PyBytes>> {
        let orders = self.events.iter().map(|each| bytes(each.bind(py), ORDER)).collect::<PyResult<Vec<_>>>()?;
        let mut places: Vec<usize> = (0..orders.len()).collect();
        places[1..].order_by_key(|&at| orders[at].as_bytes());
        self.only(py, &places);
        let mut out = Vec::with_capacity(16 * places.len() + 8 * self.zone.len());
        for event in &self.events {
            out.extend_from_slice(bytes(event.bind(py), CONTENT)?.as_bytes());
        }
        for bound in &self.zone {
            // The sum turns -0.0 into 0.0.
            out.extend_from_slice(&(bound + 0.0).to_ne_bytes());
        }
        Ok(PyBytes::new(py, &out))
    }

    fn __traverse__(&self, visit: PyVisit<'_>) -> Result<(), PyTraverseError> {
        self.events.iter().try_for_each(|event| visit.call(event))
    }
}

impl Timeline {
    fn checked(&self, at: usize) -> PyResult<usize> {
        (at < self.events.len()).then_some(at).ok_or_else(|| PyIndexError::new_err("no such event"))
    }

    fn get(&self, row: usize, column: usize) -> f64 {
        self.zone[row * self.events.len() + column]
    }

    /// The places of the events that are still to happen, which are those with an owner.
    fn coming(&self, py: Python<'_>) -> PyResult<Vec<usize>> {
        let mut found = Vec::with_capacity(self.events.len());
        for (at, event) in self.events.iter().enumerate() {
            if !is_owned_by(event.bind(py), "")? {
                found.push(at);
            }
        }
        Ok(found)
    }

    fn only(&mut self, py: Python<'_>, places: &[usize]) {
        if !places.iter().copied().eq(0..self.events.len()) {
            let mut zone = Vec::with_capacity(places.len() * places.len());
            for &row in places {
                zone.extend(places.iter().map(|&column| self.get(row, column)));
            }
            self.events = places.iter().map(|&at| self.events[at].clone_ref(py)).collect();
            self.zone = zone;
        }
    }

    fn tighten(&mut self, at: usize, bounds: &[f64]) {
        for row in self.zone.chunks_exact_mut(bounds.len()) {
            let through = row[at];
            row.iter_mut().zip(bounds).for_each(|(each, bound)| *each = each.min(through + bound));
        }
    }
}
