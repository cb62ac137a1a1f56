//! `Pool` lends a borrowed closure to its threads as `'static`. That is sound only if no thread
//! still runs the closure when `each` returns or unwinds.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::thread;
use std::time::Duration;

use crate::pool::Pool;

#[test]
fn each_task_runs_exactly_once_in_every_round() {
    for threads in [1, 2, 5] {
        let mut pool = Pool::new(threads);
        for tasks in 0..60 {
            let mut runs = vec![0; tasks];
            let result = pool.each(&mut runs, |count| {
                *count += 1;
                Ok::<(), ()>(())
            });
            assert_eq!((result, runs), (Ok(()), vec![1; tasks]));
        }
    }
}

#[test]
fn an_error_is_returned_and_the_other_tasks_still_run() {
    let ran = AtomicUsize::new(0);
    let result = Pool::new(3).each(0..50, |task| {
        ran.fetch_add(1, SeqCst);
        (task != 17).then_some(()).ok_or(task)
    });
    assert_eq!((result, ran.into_inner()), (Err(17), 50));
}

/// Runs `on_caller` on this thread while a second thread runs `on_worker`. Returns whether `each` panicked.
fn run_on_two_threads(pool: &mut Pool, on_caller: impl Fn() + Sync, on_worker: impl Fn() + Sync) -> bool {
    let (caller, both_started) = (thread::current().id(), Barrier::new(2));
    let task = |_| {
        both_started.wait();
        if thread::current().id() == caller {
            on_caller();
        } else {
            on_worker();
        }
        Ok::<(), ()>(())
    };
    catch_unwind(AssertUnwindSafe(|| pool.each(0..2, task))).is_err()
}

#[test]
fn the_caller_waits_for_a_slow_worker_even_if_it_panics_itself() {
    for panics in [false, true] {
        let (mut pool, finished) = (Pool::new(2), AtomicBool::new(false));
        let slow = || {
            thread::sleep(Duration::from_millis(200));
            finished.store(true, SeqCst);
        };
        assert_eq!(run_on_two_threads(&mut pool, || assert!(!panics), slow), panics);
        assert!(finished.load(SeqCst));
    }
}

#[test]
fn a_panic_in_a_worker_reaches_the_caller() {
    assert!(run_on_two_threads(&mut Pool::new(2), || (), || panic!("expected")));
}
