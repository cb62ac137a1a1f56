//! The native kernel: the search of `happysim/kernel/reference.py`, which specifies it, in Rust.
//!
//! It works on the numbers of `happysim/kernel/contract.py`, and asks Python only for what it has
//! not asked before. See `tables.rs` (what may happen next), `layout.rs` (a world in a few words),
//! `seen.rs` (the worlds met), `parents.rs` (how they were met), `judge.rs` (what was judged) and
//! `search.rs` (the loop). What else is here, for speed alone, is in `codec.rs`, `views.rs`, `walk.rs`, and for
//! simulations `stable_fields.rs` and `agenda.rs`. `events.rs` and
//! `order_search.rs` judge what clients saw.

mod agenda;
mod by_field;
mod checkpoint;
mod claims;
mod classes;
mod cluster;
mod codec;
mod content_walk;
mod context;
mod disk;
mod events;
mod flat;
mod graph;
mod guided;
mod successors;
mod inbox;
mod judge;
mod layout;
mod memory;
mod mix;
mod orbits;
mod order_search;
mod pool;
mod queue;
mod random;
mod search;
mod seen;
mod stable_fields;
mod state_sets;
mod sleep_sets;
mod snapshots;
mod sorting;
mod spool;
mod store;
mod tables;
#[cfg(test)]
mod tests;
mod timeline;
mod turn;
mod views;
mod walk;
mod watcher;
mod parents;

use std::path::PathBuf;

use pyo3::exceptions::{PyIndexError, PyMemoryError, PyOverflowError, PyValueError};
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use layout::Layout;
use search::{Exit, Checkpointer, Plan, Search, Stop, WORLDS_MIN};
use seen::{Fingerprint, OutOfMemory, Whole};
use context::Context;
use store::{Sink, Store};
use tables::Exports;
use parents::Parents;

/// The version of the contract that this kernel was built for; see `contract.VERSION`.
const CONTRACT: u32 = 28;

/// Worlds of any width, kept whole (`W`) or as fingerprints (`F`), in the first store that is wide enough.
macro_rules! worlds {
    ($($name:ident $words:literal $entry:ty),*) => {
        enum Worlds {
            $($name(Store<$words, $entry>),)*
        }

        impl Worlds {
            fn new(words: usize, prints: bool, near: bool, threads: usize) -> Result<Self, OutOfMemory> {
                $(if words <= $words && prints == <$entry as seen::Record>::MIXED {
                    return Ok(Worlds::$name(Store::new(words, near, threads)?));
                })*
                unreachable!("a layout has one of layout::WORDS")
            }

            fn sink(&mut self) -> &mut dyn Sink {
                match self {
                    $(Worlds::$name(store) => store,)*
                }
            }
        }

        /// Runs the same code for whatever width the worlds have.
        macro_rules! with_store {
            ($worlds:expr, $store:ident => $body:expr) => {
                match $worlds {
                    $(Worlds::$name($store) => $body,)*
                }
            };
        }
    };
}

// The search is compiled once for each. A fingerprint's size does not depend on the width, so a few
// widths are enough for those.
worlds!(
    W1 1 Whole<1>, W2 2 Whole<2>, W3 3 Whole<3>, W4 4 Whole<4>,
    W6 6 Whole<6>, W8 8 Whole<8>, W16 16 Whole<16>, W32 32 Whole<32>,
    F2 2 Fingerprint, F8 8 Fingerprint, F32 32 Fingerprint
);

// Declared here because it uses `with_store!`.
mod resumable;

impl Worlds {
    /// The same worlds, packed as another layout says; nothing is left here then.
    fn repacked(&mut self, old: &Layout, new: &Layout, plan: &Plan) -> Result<Self, Stop> {
        let mut made = Worlds::new(new.words, plan.fingerprints, plan.cut(), plan.threads)?;
        with_store!(self, store => store.pour(old, made.sink(), new)?);
        Ok(made)
    }
}

fn layout_of(largest: &[u32]) -> PyResult<Layout> {
    Layout::of(largest).ok_or_else(|| {
        PyOverflowError::new_err(
            "a world of so many processes is too wide for the native kernel; \
             set HAPPYSIM_KERNEL=reference",
        )
    })
}

/// The way to each world that a search has met.
#[pyclass]
struct Paths {
    context: Context,
    exports: Exports,
    starts: Vec<Vec<u32>>,
    parents: Parents,
    bytes: usize,
}

#[pymethods]
impl Paths {
    /// The worlds from a start to the world at `index`, both included.
    fn path<'py>(&mut self, py: Python<'py>, index: i64) -> PyResult<Vec<Bound<'py, PyTuple>>> {
        if index >= self.parents.count as i64 {
            return Err(PyIndexError::new_err(format!("there is no world {index}")));
        }
        if index < 0 {
            return Ok(Vec::new());
        }
        if !self.parents.kept {
            return Err(PyValueError::new_err("this search kept no way to its worlds"));
        }
        let mut back = self.parents.back_from(index as usize)?;
        let mut world = self.starts[back.pop().unwrap_or(0) as usize].clone();
        let mut steps = Vec::new();
        loop {
            let mut numbers = world.clone();
            self.exports.world(py, &self.context.tables, &mut numbers)?;
            steps.push(PyTuple::new(py, &numbers)?);
            let Some(step) = back.pop() else { return Ok(steps) };
            world = self.after(py, world, step as usize)?;
        }
    }

    /// Bytes that the worlds, the table to find them and the way to them take.
    #[getter]
    fn bytes(&self) -> usize {
        self.parents.bytes() + self.bytes
    }

    /// 64-bit words that a world takes.
    #[getter]
    fn words(&self) -> usize {
        self.context.layout.words
    }
}

impl Paths {
    /// The world after the step of that number, counted as `gather` does.
    fn after(&mut self, py: Python<'_>, world: Vec<u32>, step: usize) -> PyResult<Vec<u32>> {
        let mut worlds = Worlds::new(self.context.layout.words, false, false, 1)
            .map_err(|_| PyMemoryError::new_err("no memory to find the way to a world"))?;
        with_store!(&mut worlds, store => {
            let mut batch = store.batch();
            let key = self.context.layout.pack(&world);
            loop {
                batch.clear();
                let inputs = self.context.inputs(Some(&store.seen), judge::Quiet::NEVER);
                let Err(miss) = batch.gather(inputs, &key, sleep_sets::NOBODY) else { break };
                // What was missing then lies behind the step. What was known before a checkpoint may
                // be missing now, and of processes that slept not every look-up has been made.
                if batch.successors.len() > step {
                    break;
                }
                if let Err(question) = self.context.tables.resolve(miss) {
                    self.context.tables.ask(py, question)?;
                }
            }
            let (layout, mut numbers) = (&self.context.layout, Vec::new());
            let next = batch.successors.get(step);
            let next = next.ok_or_else(|| PyIndexError::new_err("a world has lost its way"))?;
            layout.unpack(&next.key, &mut numbers);
            Ok(numbers)
        })
    }
}

/// Visits worlds until the search ends or pauses, repacking them if a number outgrows its field.
fn drive(search: &mut Search, context: &mut Context, mut worlds: Worlds) -> (Worlds, Result<(), Stop>) {
    loop {
        let ended = with_store!(&mut worlds, store => search.run(context, store));
        match ended {
            Err(stop) => return (worlds, Err(stop)),
            Ok(Exit::Finished) => return (worlds, Ok(())),
            Ok(Exit::Outgrown) => {}
        }
        let layout = match layout_of(&context.tables.largest) {
            Ok(layout) => layout,
            Err(error) => return (worlds, Err(error.into())),
        };
        match worlds.repacked(&context.layout, &layout, &search.plan) {
            Ok(repacked) => worlds = repacked,
            Err(stop) => {
                // Some of the worlds are gone: an older checkpoint has more to say.
                search.plan.checkpointer = None;
                return (worlds, Err(stop));
            }
        }
        context.layout = layout;
    }
}

/// Why a search could not even begin.
fn refusal(stop: Stop) -> PyErr {
    match stop {
        Stop::Python(error) => error,
        Stop::Worlds => unreachable!("only an expansion stops in this way"),
        Stop::Memory => PyMemoryError::new_err("no memory to begin a search"),
        // A file that ends too early is not what its checksum says.
        Stop::Disk(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => checkpoint::bad_checkpoint(),
        Stop::Disk(error) => error.into(),
    }
}

fn plan_of(plan: &Bound<'_, PyAny>) -> PyResult<Plan> {
    let threads = plan.getattr("threads")?.extract::<Option<usize>>()?;
    let processors = std::thread::available_parallelism().map_or(1, |count| count.get());
    Ok(Plan {
        depth_first: plan.getattr("depth_first")?.is_truthy()?,
        // Beyond what a depth or a number of worlds can be here, there is no limit.
        depth: plan.getattr("depth")?.extract::<Option<u32>>().unwrap_or(None),
        worlds: plan.getattr("worlds")?.extract::<Option<u64>>().unwrap_or(None),
        seconds: plan.getattr("seconds")?.extract()?,
        memory_mib: plan.getattr("memory_mib")?.extract()?,
        fingerprints: plan.getattr("fingerprints")?.is_truthy()?,
        disk: match plan.getattr("disk")?.extract::<Option<PathBuf>>()? {
            Some(folder) => Some((folder, plan.getattr("spill_bytes")?.extract()?)),
            None => None,
        },
        checkpointer: match plan.getattr("checkpointer")? {
            checkpointer if checkpointer.is_none() => None,
            checkpointer => Some(Checkpointer {
                path: checkpointer.getattr("path")?.extract()?,
                every: checkpointer.getattr("every")?.extract()?,
                object: checkpointer.unbind(),
            }),
        },
        threads: threads.unwrap_or(processors).max(1),
        threads_from: if threads.is_some() { 2 } else { WORLDS_MIN },
    })
}

#[pymodule]
fn _native(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add("name", "native")?;
    module.add("CONTRACT", CONTRACT)?;
    module.add_function(wrap_pyfunction!(resumable::explore, module)?)?;
    module.add_function(wrap_pyfunction!(resumable::start, module)?)?;
    module.add_function(wrap_pyfunction!(events::record_events, module)?)?;
    module.add_function(wrap_pyfunction!(order_search::numbering::group_rows, module)?)?;
    module.add_function(wrap_pyfunction!(order_search::numbering::number_calls, module)?)?;
    module.add_function(wrap_pyfunction!(views::make_views, module)?)?;
    module.add_function(wrap_pyfunction!(views::descend, module)?)?;
    module.add_class::<views::FieldReader>()?;
    module.add_class::<Paths>()?;
    cluster::register(module)?;
    by_field::register(module)?;
    snapshots::register(module)?;
    module.add_class::<codec::Codec>()?;
    module.add_class::<graph::Graph>()?;
    module.add_class::<graph::GraphExplorer>()?;
    module.add_class::<content_walk::ContentWalk>()?;
    module.add_class::<order_search::OrderSearch>()?;
    module.add_class::<agenda::Queue>()?;
    module.add_class::<stable_fields::SetFinder>()?;
    module.add_class::<stable_fields::StableFields>()?;
    module.add_class::<state_sets::StateSetSearch>()?;
    module.add_class::<timeline::Timeline>()?;
    module.add_class::<turn::Turn>()?;
    module.add_class::<watcher::Watcher>()?;
    module.add_class::<guided::GuidedRuns>()?;
    module.add_class::<walk::Walks>()
}
