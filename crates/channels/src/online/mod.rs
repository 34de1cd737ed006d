//! Reports when a user comes online or goes offline, once for all nodes.
//!
//! A user is online while any node has a socket with that [id](crate::Socket::id). One node calls the [`Reporter`],
//! and another continues when that node ends. A reload, a second tab and a rolling deploy report nothing.
//! `docs/guide/failures.md` says what a crash, an outage and a restart of all nodes can lose or repeat.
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

/// Receives a report when a user comes online or goes offline
/// ([`Endpoint::with_online`](crate::Endpoint::with_online)).
pub trait Reporter: Send + Sync + 'static {
    /// Reports one change, for example to a database or a webhook.
    ///
    /// The changes of one user come in order, each after the one before has succeeded. Calls for different users run
    /// at the same time, in a tokio runtime with IO and timers. They must not block its thread.
    ///
    /// A call is dropped at its `await` after 30 s, or when this node stops reporting. It is then repeated, and so is a
    /// call that panics.
    ///
    /// # Errors
    /// Return [`Retry`] to get the same change again later. Retries never end, so return `Ok` to give a change up.
    fn report(&self, change: &Change) -> impl Future<Output = Result<(), Retry>> + Send;

    /// How many calls of `report` may run at a time, from 2 to 64. Default: 64. The result may change over time, so
    /// that a reporter can reduce the load on a slow backend. Changes that wait because of this limit do not count as
    /// failures.
    fn max_calls(&self) -> usize {
        reporter::MAX_CALLS
    }
}

/// A report has failed, and must be repeated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, thiserror::Error)]
#[error("the report has failed, and must be repeated")]
pub struct Retry {
    after: Duration,
}

impl Retry {
    /// Retries after a random delay. Its upper bound is 1 s at first, and doubles up to 1 min.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// As [`new`](Self::new), but this node waits at least for `delay`, as the HTTP header `Retry-After` asks. More
    /// than an hour counts as an hour.
    #[must_use]
    pub fn after(delay: Duration) -> Self {
        Self { after: delay.min(Duration::from_secs(3_600)) }
    }
}
