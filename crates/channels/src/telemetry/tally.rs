//! The counters of sockets and channels, a set for each worker. Only their sum is meaningful. A new counter appears in
//! the application's metrics only if `metrics.rs` reports it, too.

use std::sync::atomic::{AtomicU64, Ordering};

/// A counter. It is atomic, because a channel may end on another thread than that of its worker. Usually only one
/// thread uses a counter, so the atomic operations are cheap.
#[derive(Debug, Default)]
pub(crate) struct Count(AtomicU64);

impl Count {
    #[inline]
    pub(crate) fn increment(&self) {
        self.add(1);
    }

    #[inline]
    pub(crate) fn decrement(&self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }

    #[inline]
    pub(crate) fn add(&self, more: u64) {
        self.0.fetch_add(more, Ordering::Relaxed);
    }

    /// Replaces the value. This is for statistics that show a current amount, such as the memory of histories.
    #[inline]
    pub(crate) fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }

    fn read(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Defines the counters, and the struct with their values.
macro_rules! figures {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// The counters of one worker. They have their own cache lines, so that no worker slows down another. A channel
        /// may be counted at one worker when it begins and at another when it ends. The second worker's counter may
        /// then wrap around below 0, but the sum over all workers is correct.
        #[derive(Debug, Default)]
        #[repr(align(128))]
        pub(crate) struct Tally {
            $(pub(crate) $name: Count,)*
        }

        impl Tally {
            pub(crate) fn read(&self) -> ChannelStats {
                ChannelStats { $($name: self.$name.read(),)* }
            }
        }

        /// Statistics for an endpoint's sockets and channels since the endpoint started. For connection statistics, see
        /// [`Stats`](wingbeat_transport::observer::Stats).
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        #[non_exhaustive]
        pub struct ChannelStats {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl ChannelStats {
            pub(crate) fn add(&mut self, other: &Self) {
                $(self.$name = self.$name.wrapping_add(other.$name);)*
            }
        }
    };
}

figures! {
    /// Clients that `connect` accepted.
    connects,
    /// Clients that `connect` refused.
    connects_refused,
    /// How often `connect` panicked.
    connects_crashed,
    /// Clients that have disconnected.
    disconnects,
    /// Joins that succeeded.
    joins,
    /// Joins that were refused.
    joins_refused,
    /// Joins that panicked.
    joins_crashed,
    /// Joins that took too long.
    joins_timed_out,
    /// Channels that are joined now, including those that are terminating.
    channels,
    /// Events that `handle_in` has handled.
    handled,
    /// How often a callback of a joined channel panicked, or lost a push because its worker was overloaded.
    exceptions,
    /// Broadcasts that were sent, disconnects by id included.
    broadcasts,
    /// Messages from broadcasts: one for each member that got a broadcast.
    deliveries,
    /// Messages from broadcasts that were dropped because the client reads too slowly, see
    /// [`WhenSlow`](crate::WhenSlow). Some of them were counted as deliveries before.
    dropped,
    /// Connects, joins and messages that were refused or dropped because of a rate limit.
    rate_limited,
    /// Connects, joins and messages beyond a rate limit that is [only counted](crate::RateLimits::with_dry_run).
    would_limit,
    /// Messages about presences from other nodes that were ignored: they were invalid, came too fast, or came from a
    /// node with another number of shards.
    presences_unheard,
    /// Joins of clients that reconnected and got all messages that they had missed, see [`History`](crate::History).
    joins_recovered,
    /// Joins of clients that reconnected, but had missed more than the history keeps.
    joins_with_gap,
    /// Gaps that the server reported to clients after their join, one for each client and topic.
    gaps,
    /// How often this node has found that the shared log lost messages, or that the node has fallen behind it.
    shared_log_losses,
    /// 1 while this node reads the shared log more than 5 s late, and otherwise 0.
    shared_log_behind,
    /// Messages that joining clients got from a history.
    recovered_messages,
    /// The memory that histories take now, in bytes.
    history_bytes,
    /// Messages that histories have dropped before their age limit, because of their
    /// [memory limit](crate::History::with_max_bytes) or because the shared log is too small.
    history_evictions,
    /// Broadcasts to topics with history that the node gave up, because the broker did not confirm them in time.
    broadcasts_given_up,
    /// Packets from Phoenix nodes that were dropped, and broadcasts that could not be sent to them. The log says why.
    phoenix_dropped,
    /// The nodes that this node knows now, including itself. 0 without an adapter.
    nodes,
}
