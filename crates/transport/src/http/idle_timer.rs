//! The timer with which hyper waits for the next request head of an HTTP/1.1 connection.
//!
//! hyper begins a new wait after each response, and each deadline is later than the one before. So all waits of a
//! connection share one of tokio's timers, which moves on to the current deadline only when it fires.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::time::{Sleep, sleep_until};

use crate::clock;

#[derive(Clone, Default)]
pub(super) struct IdleTimer(Arc<Mutex<Option<Pin<Box<Sleep>>>>>);

/// The wait for one request head. If the process was paused, the wait is extended as in [`clock::timeout`].
struct HeadWait {
    timer: IdleTimer,
    deadline: Instant,
    is_extended: bool,
}

impl hyper::rt::Timer for IdleTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        self.sleep_until(clock::now() + duration)
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(HeadWait { timer: self.clone(), deadline, is_extended: false })
    }

    fn now(&self) -> Instant {
        clock::now()
    }
}

impl Future for HeadWait {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Self { timer, deadline, is_extended } = self.get_mut();
        let mut alarm = timer.0.lock();
        let alarm = alarm.get_or_insert_with(|| Box::pin(sleep_until((*deadline).into())));
        loop {
            ready!(alarm.as_mut().poll(cx));
            let now = clock::now();
            // If the deadline is still ahead, the shared alarm was set for an earlier wait, and only needs to be reset.
            if let Some(late) = now.checked_duration_since(*deadline) {
                if *is_extended {
                    return Poll::Ready(());
                }
                // An alarm that is very late shows that the process was paused. The client then gets extra time, once.
                let Some(respite) = clock::respite(late) else { return Poll::Ready(()) };
                *deadline = now + respite;
                *is_extended = true;
            }
            alarm.as_mut().reset((*deadline).into());
        }
    }
}

impl hyper::rt::Sleep for HeadWait {}

#[cfg(test)]
mod tests {
    use hyper::rt::Timer as _;
    use tokio::time::{advance, timeout};

    use super::*;

    const IDLE: Duration = Duration::from_secs(60);

    #[tokio::test(start_paused = true)]
    async fn each_wait_lasts_until_its_own_deadline() {
        for request_time in [Duration::ZERO, 3 * IDLE] {
            let timer = IdleTimer::default();
            timeout(IDLE / 2, timer.sleep(IDLE)).await.expect_err("a request comes first");
            advance(request_time).await;
            let begun = clock::now();
            timer.sleep(IDLE).await;
            assert_eq!(clock::now() - begun, IDLE);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_of_the_process_extends_a_wait_once() {
        let mut wait = IdleTimer::default().sleep(IDLE);
        for is_over in [false, true] {
            advance(2 * IDLE).await;
            assert_eq!(timeout(clock::MAX_RESPITE / 2, &mut wait).await.is_ok(), is_over);
        }
    }
}
