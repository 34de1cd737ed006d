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
    /// The number of clients that `connect` accepted.
    connects,
    /// The number of clients that `connect` rejected.
    connects_refused,
    /// The number of times `connect` panicked.
    connects_crashed,
    /// The number of clients that have disconnected.
    disconnects,
    /// The number of successful joins.
    joins,
    /// The number of rejected joins.
    joins_refused,
    /// The number of joins that panicked.
    joins_crashed,
    /// The number of joins that timed out.
    joins_timed_out,
    /// The number of channels that are currently joined, including those that are terminating.
    channels,
    /// The number of events that `handle_in` has handled.
    handled,
    /// The number of times a joined channel's callback panicked or lost a push because its worker was overloaded.
    exceptions,
    /// The number of broadcasts sent, including disconnects by ID.
    broadcasts,
    /// The number of messages delivered by broadcasts. A broadcast counts once for each member that receives it.
    deliveries,
    /// The number of broadcast messages dropped for [slow clients](crate::WhenSlow). Some of them were also counted as
    /// deliveries.
    dropped,
    /// The number of connects, joins and messages that a rate limit rejected or dropped.
    rate_limited,
    /// The number of connects, joins and messages that exceeded a rate limit in a [dry
    /// run](crate::RateLimits::with_dry_run).
    would_limit,
    /// The number of presence messages from other nodes that were ignored because they were invalid, arrived too fast,
    /// or came from a node with a different number of shards.
    presences_unheard,
    /// The number of rejoins that recovered all missed messages from a [`History`](crate::History).
    joins_recovered,
    /// The number of rejoins by clients that had missed more messages than the history retains.
    joins_with_gap,
    /// The number of gaps reported to clients that had already joined, counted once per client and topic.
    gaps,
    /// The number of times this node found that the shared log had lost messages or that the node had fallen behind it.
    shared_log_losses,
    /// 1 while this node is more than 5 seconds behind in reading the shared log, and 0 otherwise.
    shared_log_behind,
    /// The number of messages that joining clients received from a history.
    recovered_messages,
    /// The memory that histories currently use, in bytes.
    history_bytes,
    /// The number of messages that histories dropped before their age limit, either because of their [memory
    /// limit](crate::History::with_max_bytes) or because the shared log is too small.
    history_evictions,
    /// The number of broadcasts to topics with history that the node dropped because the broker didn't confirm them in
    /// time.
    broadcasts_given_up,
    /// The number of packets from Phoenix nodes that were dropped, plus broadcasts that couldn't be sent to those
    /// nodes. The log gives the reasons.
    phoenix_dropped,
    /// The number of nodes that this node currently knows about, including itself. This is 0 without an adapter.
    nodes,
}
