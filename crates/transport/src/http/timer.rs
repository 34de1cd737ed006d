//! The timer for hyper's timeouts: of a request head, and of the Pings of HTTP/2. A pause of the process does not end
//! connections whose peers have sent in time.

use std::future::pending;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use crate::clock;

#[derive(Clone, Copy)]
pub(crate) struct Timer;

struct Sleep(Pin<Box<dyn Future<Output = ()> + Send + Sync>>);

/// Waits for `duration`, and after a pause as much longer as [`clock::timeout`] does.
pub(crate) async fn sleep(duration: Duration) {
    let _ = clock::timeout(duration, pending::<()>()).await;
}

impl hyper::rt::Timer for Timer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(Sleep(Box::pin(sleep(duration))))
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        // The time is read when the future is first polled.
        Box::pin(Sleep(Box::pin(async move { sleep(deadline.saturating_duration_since(clock::now())).await })))
    }

    fn now(&self) -> Instant {
        clock::now()
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(cx)
    }
}

impl hyper::rt::Sleep for Sleep {}
