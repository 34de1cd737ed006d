//! All tests of this folder, in one program, so that their dependencies are linked only once. A file that is not named
//! here does not run.

mod channel;
#[allow(dead_code, reason = "these tests only pause the clock")]
#[path = "../../transport/tests/support/clock.rs"]
mod clock;
mod keys;
mod replay;
mod wire;
