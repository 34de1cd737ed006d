//! The clock and the timers of tokio, which tests can pause.

use std::pin::Pin;
use std::time::Duration;
pub(crate) use std::time::Instant;

use futures_util::TryFutureExt as _;
pub(crate) use tokio::time::sleep;
use tokio::time::{self, Sleep};

use crate::error::BoxError;

/// A placeholder for the deadline of a new `Timer`, because tokio's `Sleep` needs one. The first call of `until`
/// replaces it.
const INITIAL_DEADLINE: Duration = Duration::from_hours(24);

pub(crate) fn now() -> Instant {
    time::Instant::now().into_std()
}

pub(crate) fn timeout<T>(
    duration: Duration,
    future: impl Future<Output = T>,
) -> impl Future<Output = Result<T, BoxError>> {
    wingbeat_base::grace::timeout(duration, future)
        .map_err(move |_| format!("the server did not answer within {duration:?}").into())
}

/// One timer for deadlines that change often.
pub(crate) struct Timer(Pin<Box<Sleep>>);

impl Timer {
    pub(crate) fn new() -> Self {
        Self(Box::pin(sleep(INITIAL_DEADLINE)))
    }

    /// Waits until `deadline`. Cancel-safe; a further call with the same deadline continues the wait.
    pub(crate) fn until(&mut self, deadline: Instant) -> impl Future<Output = ()> {
        let deadline = time::Instant::from_std(deadline);
        if deadline != self.0.deadline() {
            self.0.as_mut().reset(deadline);
        }
        self.0.as_mut()
    }
}
