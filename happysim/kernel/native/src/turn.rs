//! Switches between the threads of a program: `_Turn` of `happysim/programs/threads/strand.py`,
//! which specifies it.
//!
//! A thread that releases a lock of Python still holds the GIL. So the thread that it wakes may
//! have to sleep again at once. Here the GIL is released first, which halves the context switches.

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use pyo3::prelude::*;

#[pyclass(frozen)]
#[derive(Default)]
pub struct Turn {
    is_given: Mutex<bool>,
    changed: Condvar,
}

#[pymethods]
impl Turn {
    #[new]
    fn new() -> Self {
        Self::default()
    }

    fn give(&self) {
        *self.is_given.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.changed.notify_one();
    }

    fn take(&self, py: Python<'_>, seconds: f64) -> bool {
        py.detach(|| self.wait(seconds))
    }

    fn give_and_take(&self, py: Python<'_>, own: &Bound<'_, Turn>, seconds: f64) -> bool {
        let own = own.get();
        py.detach(|| {
            self.give();
            own.wait(seconds)
        })
    }
}

impl Turn {
    fn wait(&self, seconds: f64) -> bool {
        let guard = self.is_given.lock().unwrap_or_else(PoisonError::into_inner);
        let is_missing = |is_given: &mut bool| !*is_given;
        let mut is_given = match Duration::try_from_secs_f64(seconds) {
            Ok(limit) => {
                self.changed.wait_timeout_while(guard, limit, is_missing).unwrap_or_else(PoisonError::into_inner).0
            }
            Err(_) => self.changed.wait_while(guard, is_missing).unwrap_or_else(PoisonError::into_inner),
        };
        std::mem::take(&mut *is_given)
    }
}
