//! The calls that are put in order, as `Calls` of `happysim/spec/linearizability/calls.py` has them, and what
//! is worked out of them before the search.

use pyo3::intern;
use pyo3::prelude::*;

use super::bits::Map;
use super::numbering::unpacked;
use crate::sorting::Sorting;

/// What an operation does to a state that is one value; the constants of the twin.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Read,
    Write(u32),
    Cas { from: u32, to: u32, blind: bool },
    Append,
    Asked,
}

/// The numbers of these results, in every part.
pub const NONE: u32 = 0;
pub const FALSE: u32 = 1;
pub const TRUE: u32 = 2;

pub const NOTHING: u32 = u32::MAX;

/// How many returns ahead the next read is looked for.
const AHEAD: usize = 256;

impl Step {
    pub fn of((step, a, b): (u8, u32, u32)) -> Step {
        match step {
            0 => Step::Read,
            1 => Step::Write(a),
            2 | 3 => Step::Cas { from: a, to: b, blind: step == 3 },
            4 => Step::Append,
            _ => Step::Asked,
        }
    }

    /// The value that it leaves, where it is known.
    pub fn given(self) -> Option<u32> {
        match self {
            Step::Write(value) | Step::Cas { to: value, .. } => Some(value),
            _ => None,
        }
    }
}

pub struct Calls {
    pub invoked: Vec<u32>,
    pub returned: Vec<u32>,
    pub operations: Vec<u32>,
    pub results: Vec<u32>,
    pub observers: Vec<u8>,
    pub open_invoked: Vec<u32>,
    pub open_operations: Vec<u32>,
    pub steps: Vec<Step>,
    pub initial: u32,
    pub ends: Vec<(Vec<u32>, Vec<u32>)>,
    pub helps_after: u64,
    pub looks_ahead_after: u64,
    /// For each completed call: the first read to return of those invoked after it.
    pub next_read: Vec<u32>,
    /// Whether the state is a value, and it is known what each operation does to it.
    pub are_values: bool,
    /// For each completed call its slot: calls that are open at one moment have different ones.
    pub slots: Vec<u32>,
    pub width: usize,
    ready: Vec<u32>,
    ready_from: Vec<usize>,
    /// While L is the first call left over: how many open calls were invoked in time.
    pub open_ready: Vec<u32>,
    /// The completed calls that end the time of an open one.
    pub ending: Vec<bool>,
    /// The open call before each that is like it.
    pub twins: Vec<u32>,
    pub givers: Map<u32, Vec<u32>>,
    pub open_givers: Map<u32, Vec<u32>>,
    pub appending: Vec<u32>,
    pub open_appending: Vec<u32>,
}

impl Calls {
    pub fn extract(calls: &Bound<'_, PyAny>) -> PyResult<Calls> {
        let py = calls.py();
        let column = |name| unpacked(&calls.getattr(name)?);
        let steps = calls.getattr(intern!(py, "steps"))?.extract::<Vec<(u8, u32, u32)>>()?;
        let mut made = Calls {
            invoked: column(intern!(py, "invoked"))?,
            returned: column(intern!(py, "returned"))?,
            operations: column(intern!(py, "operations"))?,
            results: column(intern!(py, "results"))?,
            observers: calls.getattr(intern!(py, "observers"))?.extract()?,
            open_invoked: column(intern!(py, "open_invoked"))?,
            open_operations: column(intern!(py, "open_operations"))?,
            steps: steps.into_iter().map(Step::of).collect(),
            initial: calls.getattr(intern!(py, "initial"))?.extract()?,
            ends: calls.getattr(intern!(py, "ends"))?.extract()?,
            helps_after: calls.getattr(intern!(py, "helps_after"))?.extract()?,
            looks_ahead_after: calls.getattr(intern!(py, "looks_ahead_after"))?.extract()?,
            next_read: Vec::new(),
            are_values: false,
            slots: Vec::new(),
            width: 0,
            ready: Vec::new(),
            ready_from: vec![0],
            open_ready: Vec::new(),
            ending: Vec::new(),
            twins: Vec::new(),
            givers: Map::default(),
            open_givers: Map::default(),
            appending: Vec::new(),
            open_appending: Vec::new(),
        };
        let before = |&end: &u32| made.open_invoked.partition_point(|&start| start < end) as u32;
        made.open_ready = made.returned.iter().map(before).collect();
        let is_known = |step: &Step| !matches!(step, Step::Append | Step::Asked);
        made.are_values = made.ends.is_empty() && made.steps.iter().all(is_known);
        made.find_ready();
        made.find_alike();
        made.next_read = made.next_reads();
        Ok(made)
    }

    pub fn len(&self) -> usize {
        self.invoked.len()
    }

    /// The completed calls from `at` on that may come next while `at` is left over, by return.
    #[inline]
    pub fn ready(&self, at: u32) -> &[u32] {
        &self.ready[self.ready_from[at as usize]..self.ready_from[at as usize + 1]]
    }

    fn find_ready(&mut self) {
        let count = self.len();
        let mut by_invocation: Vec<u32> = (0..count as u32).collect();
        by_invocation.order_by_key(|&call| self.invoked[call as usize]);
        self.ready.reserve(2 * count);
        self.ready_from.reserve(count);
        self.slots = vec![0; count];
        let (mut pending, mut free) = (Vec::<u32>::new(), Vec::new());
        let (mut next, mut done) = (0, 0);
        for first in 0..count {
            while next < count && self.invoked[by_invocation[next] as usize] < self.returned[first] {
                let call = by_invocation[next];
                while self.returned[done] < self.invoked[call as usize] {
                    free.push(self.slots[done]);
                    done += 1;
                }
                self.slots[call as usize] = free.pop().unwrap_or_else(|| {
                    self.width += 1;
                    self.width as u32 - 1
                });
                pending.insert(pending.partition_point(|&other| other < call), call);
                next += 1;
            }
            self.ready.extend_from_slice(&pending);
            self.ready_from.push(self.ready.len());
            pending.remove(0);
        }
    }

    fn next_reads(&self) -> Vec<u32> {
        let is_read = |call: usize| self.steps[self.operations[call] as usize] == Step::Read;
        let mut read = 0;
        let next = |(call, &end): (usize, &u32)| {
            while read < self.len() && (self.invoked[read] < end || !is_read(read)) {
                read += 1;
            }
            if read < self.len().min(call + AHEAD) { read as u32 } else { NOTHING }
        };
        self.returned.iter().enumerate().map(next).collect()
    }

    fn find_alike(&mut self) {
        for (call, &operation) in self.operations.iter().enumerate() {
            match self.steps[operation as usize] {
                Step::Append => self.appending.push(call as u32),
                step => if let Some(value) = step.given() {
                    self.givers.entry(value).or_default().push(call as u32);
                },
            }
        }
        let mut last = vec![NOTHING; self.steps.len()];
        for (call, &operation) in self.open_operations.iter().enumerate() {
            match self.steps[operation as usize] {
                Step::Append => self.open_appending.push(call as u32),
                step => if let Some(value) = step.given() {
                    self.open_givers.entry(value).or_default().push(call as u32);
                },
            }
            self.twins.push(if self.ends.is_empty() { last[operation as usize] } else { NOTHING });
            last[operation as usize] = call as u32;
        }
        if !self.ends.is_empty() {
            self.ending = vec![false; self.len()];
            for &call in self.ends.iter().flat_map(|(completed, _)| completed) {
                self.ending[call as usize] = true;
            }
        }
    }
}
