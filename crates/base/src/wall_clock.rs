//! The clock that dates tokens and revocations: the system time, unless a test has tied it to tokio's clock.

use std::collections::HashMap;
use std::sync::OnceLock;
use std::time::SystemTime;

use parking_lot::Mutex;
use tokio::runtime::{self, Handle};
use tokio::time::Instant;

/// The runtimes whose wall time follows their own clock. Each test has its own runtime, so it affects no other test.
static ORIGINS: OnceLock<Mutex<HashMap<runtime::Id, Origin>>> = OnceLock::new();

/// Both clocks at the moment at which they were tied together.
#[derive(Clone, Copy)]
struct Origin {
    wall: SystemTime,
    instant: Instant,
}

/// Returns the time by which tokens are signed, verified and revoked.
///
/// This is the system time. In a test that has started a `TestEndpoint`, it follows tokio's clock from then on: it
/// stands still while that clock is paused, and jumps ahead with it.
#[must_use]
pub fn wall_time() -> SystemTime {
    let origin = ORIGINS.get().and_then(|origins| origins.lock().get(&Handle::try_current().ok()?.id()).copied());
    origin.map_or_else(SystemTime::now, |origin| origin.wall + origin.instant.elapsed())
}

/// Makes [`wall_time`] follow tokio's clock for the rest of the current runtime's life. Only for tests.
///
/// A second call changes nothing, so time doesn't go back if a test restarts its endpoint. Outside a runtime, there is
/// no clock to follow.
pub fn follow_tokio_clock() {
    let Ok(runtime) = Handle::try_current() else { return };
    let origin = Origin { wall: SystemTime::now(), instant: Instant::now() };
    ORIGINS.get_or_init(Mutex::default).lock().entry(runtime.id()).or_insert(origin);
}
