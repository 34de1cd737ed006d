//! Runs code of the application: polls its futures and drops its values. Panics are caught here, so that they end
//! neither the connection nor the worker.
//!
//! A future that is still pending after [`poll_once`] must move to a task at once. It was polled without a waker, so
//! nothing else would continue it.

use std::cell::Cell;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use wingbeat_transport::hooks::timeout;

thread_local! {
    /// Whether the callback that this thread is polling must be dropped as soon as it waits.
    static MUST_STOP: Cell<bool> = const { Cell::new(false) };
}

/// Returns the future's value, or `None` if the future panicked. The panic hook has then already printed the message.
///
/// The caller pins the future. A future that is passed by value would be stored twice, which would make the task of
/// every callback larger by the future's size.
pub(crate) fn catch<F: Future>(future: Pin<&mut Option<F>>) -> impl Future<Output = Option<F::Output>> {
    run::<F, false>(future)
}

/// As [`catch`], but also returns `None` if the future has called [`stop_at_next_wait`] and then waits.
pub(crate) fn catch_or_stop<F: Future>(future: Pin<&mut Option<F>>) -> impl Future<Output = Option<F::Output>> {
    run::<F, true>(future)
}

/// Makes [`catch_or_stop`] drop the running callback as soon as it waits. The flag is a thread-local, because the
/// callback has borrowed its channel, so `catch_or_stop` could not read a flag in the channel.
pub(crate) fn stop_at_next_wait() {
    MUST_STOP.set(true);
}

async fn run<F: Future, const MAY_STOP: bool>(mut future: Pin<&mut Option<F>>) -> Option<F::Output> {
    let caught = poll_fn(|cx| {
        let Some(running) = future.as_mut().as_pin_mut() else { return Poll::Ready(None) };
        if MAY_STOP {
            MUST_STOP.set(false);
        }
        match catch_unwind(AssertUnwindSafe(|| running.poll(cx))) {
            Ok(Poll::Pending) if MAY_STOP && MUST_STOP.get() => Poll::Ready(None),
            Ok(poll) => poll.map(Some),
            Err(_) => Poll::Ready(None),
        }
    })
    .await;
    guard_drop::<F>(|| future.set(None));
    caught
}

/// Drops a value of the application, such as a channel or a waiting callback. Its `Drop` may panic; the panic is caught
/// and logged.
pub(crate) fn discard<T>(value: T) {
    guard_drop::<T>(|| drop(value));
}

fn guard_drop<T>(drop: impl FnOnce()) {
    if catch_unwind(AssertUnwindSafe(drop)).is_err() {
        log_panicked_drop(std::any::type_name::<T>());
    }
}

#[cold]
fn log_panicked_drop(of: &str) {
    tracing::error!(of, "a Drop panicked");
}

/// Polls a future once, with a waker that does nothing. If it is pending, the caller must move it to a task, which
/// polls it again at once.
pub(crate) fn poll_once<F: Future + ?Sized>(future: &mut Pin<Box<F>>) -> Poll<F::Output> {
    // The many callbacks of a turn run in one task and use up its tokio budget. Without `unconstrained`, tokio would
    // then return `Pending` for operations that are ready.
    pin!(tokio::task::unconstrained(future.as_mut())).poll(&mut Context::from_waker(Waker::noop()))
}

/// Returns the future's value, or `None` if it takes longer than `limit`. A future that is ready at the first poll
/// needs no timer. Later polls must run in a tokio runtime with timers.
pub(crate) async fn within<F: Future>(limit: Duration, future: F) -> Option<F::Output> {
    let mut future = pin!(future);
    if let Poll::Ready(value) = poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx))).await {
        return Some(value);
    }
    // Yield once before creating the timer, so that it is created in the task that continues this future. The first
    // poll may run outside a tokio runtime, where no timer can be created.
    let mut has_yielded = false;
    poll_fn(|cx| {
        if has_yielded {
            return Poll::Ready(());
        }
        has_yielded = true;
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
    timeout(limit, future).await.ok()
}
