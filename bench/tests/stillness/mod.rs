//! Measures the heap of a server whose clock is paused. With a running clock, the result depends on how fast the test
//! runs. A worker allocates ten times a second to publish its statistics. And when the handshake timeout of its
//! connections is over, it sorts them into one list for each tick in which some of them were active.

#[allow(dead_code, reason = "other tests use the rest")]
#[path = "../../../crates/transport/tests/support/clock.rs"]
mod clock;

use std::time::Duration;

use wingbeat_bench::heap::live_bytes;

pub(crate) use self::clock::Clock;

/// The heap memory of the process, once the workers have finished what they are doing.
pub(crate) fn heap_bytes(clock: &Clock) -> isize {
    clock.advance(Duration::ZERO);
    live_bytes()
}
