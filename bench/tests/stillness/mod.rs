//! Measures the heap of a server whose clock is paused. With a running clock, the result would depend on how fast the
//! test runs, for two reasons. A worker allocates ten times a second to publish its statistics. And when the handshake
//! timeout of its connections has passed, the worker sorts them into lists: one for each timer tick in which some of
//! them were active.

#[allow(dead_code, reason = "other tests use the rest")]
#[path = "../../../crates/transport/tests/support/clock.rs"]
mod clock;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use wingbeat_bench::heap::live_bytes;

pub(crate) use self::clock::Clock;

/// The heap memory of the process, once the worker has finished what it is doing.
///
/// A task on the worker reads the counter, so every result includes the memory of that task. Another thread could read
/// the counter too early, while the worker is still freeing the task that has advanced the clock.
pub(crate) fn heap_bytes(clock: &Clock) -> isize {
    clock.advance(Duration::ZERO);
    let reading = Arc::new(OnceLock::new());
    let (_entered, taken) = (clock.enter(), reading.clone());
    tokio::spawn(async move { taken.set(live_bytes()) });
    *reading.wait()
}
