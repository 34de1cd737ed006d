//! Runs a function when the process exits.
#![allow(unsafe_code, reason = "the standard library has no safe form of `atexit`")]

use std::ffi::c_int;

// SAFETY: this is the signature of the C standard. `atexit` only stores the pointer, to a function that is safe to call
// and cannot unwind.
unsafe extern "C" {
    safe fn atexit(handler: extern "C" fn()) -> c_int;
}

/// Whether `process::exit` calls the handlers. On Windows, only a return from `main` does.
pub(crate) const EXIT_CALLS_HANDLERS: bool = cfg!(unix);

/// Calls `handler` at the exit, while the other threads still run. The thread-locals of its thread may be gone by then.
pub fn at_exit(handler: extern "C" fn()) {
    // It fails only without memory, and the process then exits without the handler.
    let _ = atexit(handler);
}
