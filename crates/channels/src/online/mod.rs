//! Reports when a user comes online or goes offline, across all nodes.
//!
//! A user is online while any node has a socket with their [ID](crate::Socket::id). One node calls your [`Reporter`],
//! and another takes over if that node stops. Page reloads, additional tabs and rolling deploys don't trigger reports.
//! See `docs/guide/failures.md` for how a crash, an outage or a restart of all nodes can lose or repeat a report.
//!
//! ```
//! use std::time::Duration;
//! use wingbeat_channels::online::{Change, Reporter, Retry};
//! use wingbeat_channels::{Config, Endpoint};
//!
//! struct Print;
//!
//! impl Reporter for Print {
//!     async fn report(&self, change: &Change) -> Result<(), Retry> {
//!         println!("{} is {}", change.id(), if change.is_online() { "online" } else { "offline" });
//!         Ok(())
//!     }
//! }
//!
//! let endpoint = Endpoint::new(Config::new()).with_online(Duration::from_secs(10), Print);
//! ```

// Every node knows two things: who is `connected`, and what has been reported or is queued (the `ledger`). The node
// that wins the `election` turns their `differences` into changes, and makes the `calls`.
//
// sockets ─► connected ─► differences ─► ledger ─► calls ─► reporter
//                ▲                         ▲
//                └── link: other nodes ── copies
//
// The broker keeps the ledger in its `records`, for the time when no node runs.
//
// `node` joins the parts that do no IO. The `driver` runs its `steps` in a server, and the `simulation` in tests.

mod calls;
mod change;
mod clock;
mod connected;
mod copies;
mod differences;
mod driver;
mod election;
mod ledger;
mod link;
mod node;
mod output;
mod records;
mod reporter;
mod service;
#[cfg(test)]
mod simulation;
mod sockets;
mod steps;

use std::time::Duration;

pub use change::Change;
pub(crate) use election::ELECTION_TOPIC_BYTES;
pub(crate) use service::OnlineService;
pub(crate) use sockets::OnlineSocket;

/// Receives a report when a user comes online or goes offline.
///
/// Pass your reporter to [`Endpoint::with_online`](crate::Endpoint::with_online). See the
/// [module documentation](crate::online) for an example.
///
/// # Retries
/// When a report fails, the server retries it using exponential backoff with jitter, as described in [`Retry::new`].
/// After 16 consecutive failures, the server sends reports less often until one succeeds.
///
/// # The queue
/// Pending reports wait in a queue of up to 32 MiB, enough for about 120,000 changes if user IDs are short. The queue
/// holds at most 16 changes per user and is smaller on a server with limited memory.
///
/// When the queue is full, the server logs a warning and stops adding changes until there's room. As a result, you
/// might miss an entire period when a user was online or offline, but the server eventually reports each user's current
/// state.
pub trait Reporter: Send + Sync + 'static {
    /// Reports one change, for example by writing it to a database or calling a webhook.
    ///
    /// Each user's changes are reported in order, and the next one waits until the previous one has succeeded. Calls
    /// for different users run concurrently on a tokio runtime with IO and timers enabled. They must not block the
    /// runtime's thread.
    ///
    /// # Cancellation
    /// The server cancels a call at its current `await` after 30 seconds, or when this node stops reporting. A call
    /// that's canceled or that panics is retried.
    ///
    /// A canceled call may still take effect, even after newer changes have been reported. To avoid overwriting newer
    /// data, store [`Change::time`] with the user's state, and ignore any change that's older than the one you have
    /// stored.
    ///
    /// # Errors
    /// Return [`Retry`] to be called again later with the same change. There's no limit on retries, so return `Ok(())`
    /// for a change that can never succeed.
    fn report(&self, change: &Change) -> impl Future<Output = Result<(), Retry>> + Send;

    /// Returns the maximum number of concurrent `report` calls, from 2 to 64. Default: 64.
    ///
    /// The value can change over time, so a reporter can reduce the load on a slow backend. Changes that wait because
    /// of this limit don't count as failures.
    ///
    /// For example, the standalone server's webhook starts with four concurrent requests. If the backend keeps
    /// connections alive and responds within 5 seconds, the webhook raises this limit, up to 64. It never lowers the
    /// limit below two.
    fn max_calls(&self) -> usize {
        reporter::MAX_CALLS
    }
}

/// The error that a [`Reporter`] returns to have a report retried.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, thiserror::Error)]
#[error("the report has failed, and must be repeated")]
pub struct Retry {
    after: Duration,
}

impl Retry {
    /// Requests a retry after a random delay. The maximum delay starts at 1 second and doubles with each retry, up to 1
    /// minute.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Like [`new`](Self::new), but this node waits at least `delay` before retrying. Use this to honor a `Retry-After`
    /// header. The delay is capped at one hour.
    #[must_use]
    pub fn after(delay: Duration) -> Self {
        Self { after: delay.min(Duration::from_hours(1)) }
    }
}
