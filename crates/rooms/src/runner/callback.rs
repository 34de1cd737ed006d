//! Runs one callback of the application: catches its panic, and ends it if it hangs.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::task::Poll;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use wingbeat_channels::pubsub::BoxFuture;

use crate::cluster::ownership::RoomOwnership;
use crate::node::NodeRooms;
use crate::options::RoomOptions;
use crate::room::RoomError;

/// How long a callback may take. Without a limit, one request to a database that hangs would block the topic, and keep
/// its changes from being saved.
const TIME_LIMIT: Duration = Duration::from_secs(30);

/// How often the waiting time of a callback is compared with its limit.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Why a callback has not returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interruption {
    /// The callback has panicked. The panic hook has already printed the message.
    Panic,
    /// The callback has exceeded its time limit.
    Hung,
    /// The lease has ended, so the room can no longer answer, and must be saved.
    LeaseLost,
}

/// Runs a `handle_*` callback. In a drain, its time limit is only the timeout of its caller, which leaves time for a
/// save.
pub(super) async fn run<T>(
    node: &NodeRooms,
    options: &RoomOptions,
    tenure: Option<&RoomOwnership>,
    callback: BoxFuture<'_, T>,
) -> Result<T, Interruption> {
    guard(callback, move |waited| {
        let limit = if node.is_draining() { options.timeout } else { options.timeout.max(TIME_LIMIT) };
        match tenure {
            Some(tenure) if !tenure.lease.serves() => Some(Interruption::LeaseLost),
            _ => (waited >= limit).then_some(Interruption::Hung),
        }
    })
    .await
}

/// Runs a synchronous callback, such as `snapshot`, and catches its panic.
pub(super) async fn run_at_once<T>(callback: BoxFuture<'_, T>) -> Result<T, Interruption> {
    guard(callback, |_| None).await
}

/// Runs `load` or `save`, and turns a panic or a timeout into an error. The end of the lease does not stop these
/// callbacks: if another node has the room by then, the store refuses the older generation.
pub(super) async fn run_store(callback: BoxFuture<'_, Result<(), RoomError>>) -> Result<(), RoomError> {
    match guard(callback, |waited| (waited >= TIME_LIMIT).then_some(Interruption::Hung)).await {
        Ok(result) => result,
        Err(Interruption::Panic) => Err("the callback panicked".into()),
        Err(_) => Err(format!("the callback has not returned within {TIME_LIMIT:?}").into()),
    }
}

/// Polls `callback` until it returns or panics, or until `check` returns a reason to cancel it. `check` gets the time
/// that the callback has waited.
async fn guard<T>(
    mut callback: BoxFuture<'_, T>,
    check: impl Fn(Duration) -> Option<Interruption> + Copy + Send,
) -> Result<T, Interruption> {
    // Most callbacks return at once, and need no timer.
    let mut watch = None;
    poll_fn(|cx| match catch_unwind(AssertUnwindSafe(|| callback.as_mut().poll(cx))) {
        Ok(Poll::Ready(value)) => Poll::Ready(Ok(value)),
        Ok(Poll::Pending) => watch.get_or_insert_with(|| Box::pin(interruption(check))).as_mut().poll(cx).map(Err),
        Err(_) => Poll::Ready(Err(Interruption::Panic)),
    })
    .await
}

async fn interruption(check: impl Fn(Duration) -> Option<Interruption>) -> Interruption {
    let since = Instant::now();
    loop {
        sleep(CHECK_INTERVAL).await;
        if let Some(interruption) = check(since.elapsed()) {
            return interruption;
        }
    }
}
