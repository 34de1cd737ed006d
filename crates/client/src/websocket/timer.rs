//! The clock and the one timer of a WebSocket. The timer is only reset after it has fired, or for an earlier deadline,
//! so a received message costs no timer operation.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

pub(super) use tokio::time::Instant;
use tokio::time::{Sleep, sleep_until};
use wingbeat_base::grace::Grace;

use super::life::{Deadline, Due};

#[derive(Default)]
pub(super) struct DeadlineTimer {
    grace: Grace,
    sleep: Option<Pin<Box<Sleep>>>,
}

impl DeadlineTimer {
    /// Waits until `deadline` has passed.
    pub(super) fn poll(&mut self, deadline: Deadline, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            ready!(self.poll_sleep(self.grace.end(deadline.at), cx));
            if self.has_passed(deadline, Instant::now()) {
                return Poll::Ready(());
            }
        }
    }

    /// Waits until `at`. The caller may also wait for a deadline: the timer fires for the earlier of the two.
    pub(super) fn poll_until(&mut self, at: Instant, cx: &mut Context<'_>) -> Poll<()> {
        while Instant::now() < at {
            ready!(self.poll_sleep(at, cx));
        }
        Poll::Ready(())
    }

    /// Waits until `at`, or until an earlier time for which the timer is still set.
    fn poll_sleep(&mut self, at: Instant, cx: &mut Context<'_>) -> Poll<()> {
        let sleep = self.sleep.get_or_insert_with(|| Box::pin(sleep_until(at)));
        if at < sleep.deadline() || sleep.is_elapsed() {
            sleep.as_mut().reset(at);
        }
        sleep.as_mut().poll(cx)
    }

    /// Whether `deadline` has passed. A timeout first gets a grace period, in which the client reads waiting input.
    pub(super) fn has_passed(&mut self, deadline: Deadline, now: Instant) -> bool {
        match deadline.due {
            Due::Timeout(_) => self.grace.is_over(deadline.at, now),
            Due::Ping | Due::LinkCheck => deadline.at <= now,
        }
    }
}
