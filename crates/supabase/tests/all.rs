//! All tests of this folder, in one program, so that their dependencies are linked only once. A file that is not named
//! here does not run.

#[allow(dead_code, unreachable_pub, reason = "the file belongs to the tests of another crate")]
#[path = "../../channels/tests/support/broker.rs"]
mod broker;
mod channel;
#[allow(dead_code, reason = "these tests only pause the clock")]
#[path = "../../transport/tests/support/clock.rs"]
mod clock;
mod failures;
mod keys;
mod replay;
mod wire;
