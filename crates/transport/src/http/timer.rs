//! The timer with which hyper waits for the answer to an HTTP/2 Ping. It extends a wait in two cases in which the peer
//! is not at fault: this process was paused, or the peer is still reading the output that came before the Ping.

use std::future::pending;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use crate::clock;

#[derive(Clone)]
pub(crate) struct HyperTimer(WriteProgress);

/// Counts how often a full socket has accepted output again, which shows that its peer is reading.
#[derive(Clone, Default)]
pub(crate) struct WriteProgress(Arc<AtomicU64>);

struct HyperSleep(Pin<Box<dyn Future<Output = ()> + Send + Sync>>);

/// Waits for `duration`. If the process was paused meanwhile, the wait is extended as in [`clock::timeout`].
pub(crate) async fn sleep(duration: Duration) {
    let _ = clock::timeout(duration, pending::<()>()).await;
}

impl HyperTimer {
    /// Creates a timer that starts each wait again if `progress` has grown during it. A peer can answer a Ping only
    /// after it has read all output before the Ping.
    pub(crate) fn waiting_for(progress: WriteProgress) -> Self {
        Self(progress)
    }

    fn progress(&self) -> u64 {
        self.0.count()
    }

    async fn wait(self, duration: Duration) {
        loop {
            let before = self.progress();
            sleep(duration).await;
            if self.progress() == before {
                return;
            }
        }
    }
}

impl WriteProgress {
    fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn note_write(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

impl hyper::rt::Timer for HyperTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(HyperSleep(Box::pin(self.clone().wait(duration))))
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        let timer = self.clone();
        // Compute the remaining time only at the first poll, because the wait begins then.
        Box::pin(HyperSleep(Box::pin(
            async move { timer.wait(deadline.saturating_duration_since(clock::now())).await },
        )))
    }

    fn now(&self) -> Instant {
        clock::now()
    }
}

impl Future for HyperSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(cx)
    }
}

impl hyper::rt::Sleep for HyperSleep {}
