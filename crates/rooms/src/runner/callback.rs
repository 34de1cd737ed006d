//! Runs one callback of the application: catches its panic, and cancels it when the lease is over.

use std::future::{pending, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use wingbeat_channels::pubsub::BoxFuture;
use wingbeat_transport::timeout;

use crate::cluster::lease::Tenure;
use crate::room::RoomError;

/// How long `load` and `save` may take. Without a limit, one request to a database that hangs would block the topic.
const STORE_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a callback has not returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interruption {
    /// The panic hook has printed the message.
    Panic,
    LeaseOver,
}

/// Polls `callback` only while the lease lasts. So a process that was paused does not go on with a save.
pub(super) async fn run<T>(tenure: Option<&Tenure>, mut callback: BoxFuture<'_, T>) -> Result<T, Interruption> {
    let mut over: Option<BoxFuture<'_, ()>> = None;
    poll_fn(|cx| {
        if tenure.is_some_and(|tenure| tenure.lease.is_over()) {
            return Poll::Ready(Err(Interruption::LeaseOver));
        }
        match catch_unwind(AssertUnwindSafe(|| callback.as_mut().poll(cx))) {
            Ok(Poll::Ready(value)) => Poll::Ready(Ok(value)),
            Ok(Poll::Pending) => {
                let over = over.get_or_insert_with(|| match tenure {
                    Some(tenure) => Box::pin(tenure.lease.over()),
                    None => Box::pin(pending()),
                });
                Pin::new(over).poll(cx).map(|()| Err(Interruption::LeaseOver))
            }
            Err(_) => Poll::Ready(Err(Interruption::Panic)),
        }
    })
    .await
}

/// As [`run`], for `load` and `save`. A panic and a timeout are errors like any other.
pub(super) async fn run_store(
    tenure: Option<&Tenure>,
    callback: BoxFuture<'_, Result<(), RoomError>>,
) -> Result<Result<(), RoomError>, Interruption> {
    match timeout(STORE_TIMEOUT, run(tenure, callback)).await {
        Ok(Err(Interruption::Panic)) => Ok(Err("the callback panicked".into())),
        Ok(result) => result,
        Err(_) => Ok(Err(format!("the callback has not returned within {STORE_TIMEOUT:?}").into())),
    }
}
