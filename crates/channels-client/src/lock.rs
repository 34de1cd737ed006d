//! Locks a mutex of the standard library. The other crates use `parking_lot`, which would make the WebAssembly download
//! larger.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Ignores poisoning, as `parking_lot` does.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
