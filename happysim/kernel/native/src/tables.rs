//! What may happen next: the rows of moves, put together here from local transitions.
//!
//! A look-up that has no answer yet is a `Miss`. `resolve` answers it from the local transitions that
//! are known, with inboxes and cells kept here; what is not known is a `Question`, and `ask` puts it
//! to the model, which is Python. The order of the questions is that of the contract.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};
use std::sync::Arc;

use pyo3::exceptions::PyValueError;
use pyo3::intern;
use pyo3::prelude::*;

use crate::flat::{fold, pair, Flat};
use crate::inbox::{Kind, Ranks};
use crate::mix;
use crate::sleep_sets::SleepSet;

mod ask;
mod delivered;
mod exchange;
mod rows;

use ask::Model;
pub use ask::Question;
pub use exchange::Exports;

/// The cell of a move whose handler raised.
pub const RAISES: u32 = u32::MAX;
/// No number is that large: of a ledger, where there is no budget; of a source, where there is none.
pub const NONE: u32 = u32::MAX;

/// One step of one process from one cell; see `contract.Move`.
#[derive(Clone, Copy)]
pub struct Move {
    pub cell: u32,
    pub sends: u32,
    pub sends_end: u32,
    pub record: u32,
    pub cost: u32,
    pub source: u32,
    /// Where the handler raised: which of `Tables::raising` it is.
    pub object: u32,
    /// Its place among the free moves of its row, in order of content.
    pub place: u32,
    /// The local state changes, and not just the inbox.
    pub changes: bool,
    /// A message is ignored, and used up: no step for properties of steps.
    pub ignored: bool,
    /// The processes that it sends to.
    pub reached: SleepSet,
    /// What the change of the cell adds to a fingerprint.
    pub mix: u64,
}

/// The moves from one cell, side by side in `Tables::moves`: those that need no look at the ledger
/// or the history and do not raise, the other free ones, the faults.
#[derive(Clone, Copy)]
pub struct Row {
    pub plain: u32,
    pub other: u32,
    pub faults: u32,
    pub end: u32,
    /// The cell's share in a fingerprint.
    pub mix: u64,
}

const UNKNOWN: Row = Row { plain: u32::MAX, other: 0, faults: 0, end: 0, mix: 0 };

/// A look-up without an answer.
#[derive(Clone, Copy, Debug)]
pub enum Miss {
    Moves { slot: usize, cell: u32 },
    Put { slot: usize, cell: u32, batch: u32 },
    Other(Question),
}

/// A local step, whatever waits in the inbox; see `contract.Effect`.
struct Effect {
    state: u32,
    own: Box<[u32]>,
    sends: Box<[(u32, u32)]>,
    record: u32,
    cost: u32,
    object: u32,
    cuts: bool,
}

/// Which of `Tables::effects`.
#[derive(Clone, Copy)]
struct Span {
    start: u32,
    end: u32,
}

#[derive(Clone, Copy)]
struct Own {
    free: Span,
    faults: Span,
}

struct Envelope {
    source: u32,
    text: String,
    /// The key of its queue, if a sender has several.
    queue: Option<u32>,
}

#[derive(Default)]
struct Envelopes(Vec<Option<Envelope>>);

impl Envelopes {
    fn get(&self, envelope: u32) -> &Envelope {
        self.0[envelope as usize].as_ref().expect("a message has its rank before it is put")
    }
}

impl Ranks for Envelopes {
    fn compare(&self, one: u32, other: u32) -> Ordering {
        if one == other {
            return Ordering::Equal;
        }
        let (one, other) = (self.get(one), self.get(other));
        // Python compares text by code point, and so do the bytes of UTF-8.
        one.source.cmp(&other.source).then_with(|| one.text.cmp(&other.text))
    }

    fn queue(&self, envelope: u32, source: u32) -> u32 {
        self.get(envelope).queue.unwrap_or(source)
    }
}

struct Batch {
    envelopes: Box<[u32]>,
    /// The slot whose link is cut.
    cut: u32,
    /// It changes the local state of its receiver.
    updates: bool,
}

#[derive(Default)]
struct Folded(u64);

impl Hasher for Folded {
    fn finish(&self) -> u64 {
        self.0
    }
    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.0 = fold(self.0 ^ u64::from_ne_bytes(word) ^ 0x9e37_79b9_7f4a_7c15, 0xd6e8_feb8_6659_fd93);
        }
    }
}

/// What is known of one process.
struct Process {
    index: HashMap<Arc<[u32]>, u32, BuildHasherDefault<Folded>>,
    cells: Vec<Arc<[u32]>>,
    states: Vec<u32>,
    mixes: Vec<u64>,
    rows: Vec<Row>,
    puts: Flat,
    receives: Vec<Option<bool>>,
    /// Of a local state: see `contract.KernelView.outage_costs`. It is known along with `receives`.
    outage_costs: Vec<Box<[u32]>>,
    /// Of a local state and a message: which of `lists`.
    deliveries: Flat,
    lists: Vec<Span>,
    own: Vec<Option<Own>>,
    /// Of a local state and a message: whether it is left out.
    forgets: Flat,
    /// Of a local state and a batch that changes it: the local state after it.
    updated: Flat,
}

impl Process {
    fn new() -> Self {
        Process {
            index: HashMap::default(),
            cells: Vec::new(),
            states: Vec::new(),
            mixes: Vec::new(),
            rows: Vec::new(),
            puts: Flat::new(),
            receives: Vec::new(),
            outage_costs: Vec::new(),
            deliveries: Flat::new(),
            lists: Vec::new(),
            own: Vec::new(),
            forgets: Flat::new(),
            updated: Flat::new(),
        }
    }
}

pub struct Tables {
    model: Model,
    kind: Kind,
    drop_cost: u32,
    /// The slots whose messages, sent or received, are never dropped.
    spared: Vec<usize>,
    duplicate_cost: u32,
    /// Some messages are left out of inboxes.
    forgetful: bool,
    pub slots: usize,
    pub partitions: bool,
    pub histories: bool,
    /// Some process sends on the link of another, where order counts; see `sleep_sets.rs`.
    pub crossed: bool,
    processes: Vec<Process>,
    envelopes: Envelopes,
    batches: Vec<Option<Batch>>,
    effects: Vec<Effect>,
    scratch: rows::Scratch,
    pub moves: Vec<Move>,
    pub sends: Vec<(u32, u32)>,
    pub raising: Vec<(usize, Py<PyAny>)>,
    paid: Flat,
    recorded: Flat,
    blocked: Flat,
    ledger_moves: Vec<Option<Box<[u32]>>>,
    /// The largest number met at each place of a world.
    pub largest: Vec<u32>,
}

fn at<T: Clone>(values: &mut Vec<T>, index: u32, empty: T) -> &mut T {
    let index = index as usize;
    if index >= values.len() {
        values.resize((index + 1).max(values.len() * 2), empty);
    }
    &mut values[index]
}

impl Tables {
    pub fn new(
        model: Bound<'_, PyAny>,
        slots: usize,
        partitions: bool,
        histories: bool,
    ) -> PyResult<Self> {
        let view = model.getattr(intern!(model.py(), "kernel_view"))?;
        let (kind, drop_cost, duplicate_cost): (String, u32, u32) =
            view.call_method0(intern!(model.py(), "network"))?.extract()?;
        let spared = view.getattr_opt(intern!(model.py(), "spared"))?;
        let spared = spared.map_or(Ok(Vec::new()), |slots| slots.extract())?;
        let forgetful = view.getattr(intern!(model.py(), "forgetful"))?.is_truthy()?;
        let kind = match kind.as_str() {
            "unordered" => Kind::Unordered,
            "duplicating" => Kind::Duplicating,
            "ordered" => Kind::Ordered,
            _ => return Err(PyValueError::new_err(format!("no kernel knows a network {kind}"))),
        };
        Ok(Tables {
            model: Model { model: model.unbind(), view: view.unbind() },
            kind,
            drop_cost,
            spared,
            duplicate_cost,
            forgetful,
            slots,
            partitions,
            histories,
            crossed: false,
            processes: (0..slots).map(|_| Process::new()).collect(),
            envelopes: Envelopes::default(),
            batches: Vec::new(),
            effects: Vec::new(),
            scratch: rows::Scratch::default(),
            moves: Vec::new(),
            sends: Vec::new(),
            raising: Vec::new(),
            paid: Flat::new(),
            recorded: Flat::new(),
            blocked: Flat::new(),
            ledger_moves: Vec::new(),
            largest: vec![0; slots + 2],
        })
    }

    /// True where a fault too may come before or after what another process sends.
    pub fn faults_commute(&self) -> bool {
        self.kind == Kind::Unordered
    }

    // -- look-ups -----------------------------------------------------------------------------

    #[inline(always)]
    pub fn row(&self, slot: usize, cell: u32) -> Result<Row, Miss> {
        match self.processes[slot].rows.get(cell as usize) {
            Some(row) if row.plain != UNKNOWN.plain => Ok(*row),
            _ => Err(Miss::Moves { slot, cell }),
        }
    }

    #[inline(always)]
    pub fn put(&self, slot: usize, cell: u32, batch: u32) -> Result<u32, Miss> {
        self.processes[slot].puts.get(pair(cell, batch)).ok_or(Miss::Put { slot, cell, batch })
    }

    /// The number of the local state of a cell.
    #[inline(always)]
    pub fn state(&self, slot: usize, cell: u32) -> u32 {
        self.processes[slot].states[cell as usize]
    }

    /// A number's share in a fingerprint.
    #[inline(always)]
    pub fn mix(&self, place: usize, number: u32) -> u64 {
        if place < self.slots {
            self.processes[place].mixes[number as usize]
        } else {
            mix::of(place, &[number])
        }
    }

    /// The ledger after a fault; `NONE` where there is no budget.
    #[inline]
    pub fn pay(&self, ledger: u32, cost: u32) -> Result<u32, Miss> {
        self.paid.get(pair(ledger, cost)).ok_or(Miss::Other(Question::Pay { ledger, cost }))
    }

    #[inline]
    pub fn record(&self, history: u32, batch: u32) -> Result<u32, Miss> {
        let found = self.recorded.get(pair(history, batch));
        found.ok_or(Miss::Other(Question::Record { history, batch }))
    }

    #[inline]
    pub fn blocked(&self, ledger: u32, source: u32, target: usize) -> Result<bool, Miss> {
        let miss = Miss::Other(Question::Blocked { ledger, source, target });
        self.blocked.get(self.link(ledger, source, target)).map(|held| held != 0).ok_or(miss)
    }

    fn link(&self, ledger: u32, source: u32, target: usize) -> u64 {
        pair(ledger, source * self.slots as u32 + target as u32)
    }

    #[inline(always)]
    pub fn ledger_moves(&self, ledger: u32) -> Result<&[u32], Miss> {
        match self.ledger_moves.get(ledger as usize) {
            Some(Some(moves)) => Ok(moves),
            _ => Err(Miss::Other(Question::LedgerMoves { ledger })),
        }
    }

    pub fn note(&mut self, place: usize, number: u32) {
        self.largest[place] = self.largest[place].max(number);
    }

    // -- what can be answered here ------------------------------------------------------------

    /// Looks an answer up, asking the model for what it has not said yet.
    pub fn look<T>(&mut self, up: impl Fn(&Tables) -> Result<T, Miss>) -> PyResult<T> {
        loop {
            let miss = match up(self) {
                Ok(found) => return Ok(found),
                Err(miss) => miss,
            };
            if let Err(question) = self.resolve(miss) {
                Python::attach(|py| self.ask(py, question))?;
            }
        }
    }
}
