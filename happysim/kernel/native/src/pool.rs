//! Threads that wait for work. Whoever is free takes the next piece, and nobody is waited for who
//! has taken none: on a busy machine a thread that gets no processor holds nothing up.
//!
//! The thread that calls works too, since it is the one that may run Python in between. A thread that
//! sleeps takes 20 to 40 microseconds to wake, so one without work yields for a while first. It does
//! not spin: the hypervisor of a virtual machine can take its processor away for that.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Longer than it takes to append a round that needs no Python.
const AWAKE: Duration = Duration::from_micros(800);

/// Work that every thread does pieces of, until there is none left. It is given the thread's number.
type Work<'a> = dyn Fn(usize) + Sync + 'a;

#[derive(Default)]
struct State {
    work: Option<&'static Work<'static>>,
    closing: bool,
    failed: bool,
}

/// The numbers change under the lock; who is awake looks at them without it.
#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// Raised with each change of plan, so that a thread does not begin some work twice.
    number: AtomicU64,
    busy: AtomicUsize,
    called: Condvar,
    rested: Condvar,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    fn wait_until(&self, signal: &Condvar, done: impl Fn() -> bool) -> MutexGuard<'_, State> {
        let began = Instant::now();
        while !done() && began.elapsed() < AWAKE {
            std::thread::yield_now();
        }
        signal.wait_while(lock(&self.state), |_| !done()).unwrap_or_else(PoisonError::into_inner)
    }

    fn call(&self, change: impl FnOnce(&mut State)) {
        let mut state = lock(&self.state);
        change(&mut state);
        self.number.fetch_add(1, Relaxed);
        drop(state);
        self.called.notify_all();
    }

    /// What every thread does but the one that calls.
    fn serve(&self, thread: usize) {
        let mut done = 0;
        loop {
            let state = self.wait_until(&self.called, || self.number.load(Relaxed) != done);
            if state.closing {
                return;
            }
            done = self.number.load(Relaxed);
            let Some(work) = state.work else { continue };
            self.busy.fetch_add(1, Relaxed);
            drop(state);
            let _busy = Busy(self);
            work(thread);
        }
    }
}

/// Says that a thread is done, also where its work panics.
struct Busy<'a>(&'a Shared);

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        let mut state = lock(&self.0.state);
        state.failed |= std::thread::panicking();
        self.0.busy.fetch_sub(1, Relaxed);
        drop(state);
        self.0.rested.notify_one();
    }
}

/// Takes the work away, and waits for those who are at it.
struct Running<'a>(&'a Shared);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        lock(&self.0.state).work = None;
        drop(self.0.wait_until(&self.0.rested, || self.0.busy.load(Relaxed) == 0));
    }
}

pub struct Pool {
    shared: Arc<Shared>,
    pub size: usize,
    /// Started with the first work; fewer where the system gives no more.
    others: Option<Vec<JoinHandle<()>>>,
}

impl Pool {
    /// So many threads, the one that calls among them.
    pub fn new(size: usize) -> Self {
        Pool { shared: Arc::default(), size, others: None }
    }

    /// Does all pieces; the error is that of one which failed. Each thread begins at a place of its
    /// own, so it mostly gets the pieces that it had last time, and has them in its cache.
    pub fn each<T: Send, F: Send>(
        &mut self,
        pieces: impl IntoIterator<Item = T>,
        work: impl Fn(T) -> Result<(), F> + Sync,
    ) -> Result<(), F> {
        let pieces: Vec<_> = pieces.into_iter().map(|piece| Mutex::new(Some(piece))).collect();
        let (ended, size) = (Mutex::new(Ok(())), self.size);
        self.run(&|thread| {
            let (before, after) = pieces.split_at(thread * pieces.len() / size);
            for piece in after.iter().chain(before) {
                let piece = lock(piece).take();
                if let Some(Err(error)) = piece.map(&work) {
                    *lock(&ended) = Err(error);
                }
            }
        });
        ended.into_inner().unwrap_or_else(PoisonError::into_inner)
    }

    fn run(&mut self, work: &Work<'_>) {
        let spawn = |thread| {
            let shared = self.shared.clone();
            std::thread::Builder::new().spawn(move || shared.serve(thread)).ok()
        };
        self.others.get_or_insert_with(|| (1..self.size).filter_map(spawn).collect());
        let running = Running(&self.shared);
        // SAFETY: `Running` takes the work away and waits for all threads before it ends.
        let lent: &'static Work<'static> = unsafe { std::mem::transmute(work) };
        self.shared.call(|state| state.work = Some(lent));
        work(0);
        drop(running);
        assert!(!lock(&self.shared.state).failed, "a thread of a search has failed");
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.shared.call(|state| state.closing = true);
        for thread in self.others.take().into_iter().flatten() {
            // `run` has reported one that failed.
            let _ = thread.join();
        }
    }
}
