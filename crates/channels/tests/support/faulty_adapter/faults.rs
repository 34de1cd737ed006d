//! The faults that a test can enable. All are off by default.

use std::collections::BTreeSet;
use std::time::Duration;

#[derive(Default)]
pub struct Faults {
    // What the adapter tells its node. These change nothing else.
    pub seems_disconnected: bool,
    pub seems_to_route_by_topic: bool,
    pub hides_messages_in_log: bool,
    pub lacks_leases: bool,
    pub max_envelope_bytes: Option<usize>,

    // Envelopes, in the order in which the faults hit them.
    /// Envelopes whose topic has one of these prefixes are lost, and neither counted nor watched.
    pub ignored_topics: &'static [&'static str],
    /// The envelopes that the following faults and the delays hit.
    pub scope: Scope,
    /// Sending returns an error.
    pub refuses_envelopes: bool,
    /// All envelopes are lost.
    pub is_mute: bool,
    /// Envelopes with this text near their start are lost.
    pub loses: Option<&'static str>,
    /// The node also receives its own envelopes, as with some brokers.
    pub echoes: bool,
    /// Envelopes wait until the next flush.
    pub holds: bool,
    /// If set, only these nodes receive envelopes.
    pub reaches_only: Option<BTreeSet<String>>,

    pub flush: Flush,

    // Requests about leases.
    /// No request gets an answer.
    pub ignores_lease_requests: bool,
    /// The error with which the broker refuses a new lease.
    pub refuses_leases: Option<&'static str>,
    /// The broker loses the lease at the next renewal. It keeps its epoch, so it signals no loss of data.
    pub forgets_lease: bool,
    /// How long each claim of a topic takes.
    pub claim_time: Duration,
    pub fails_releases: bool,
}

/// A selection of envelopes by their recipient.
#[derive(Clone, Copy, Default)]
pub enum Scope {
    #[default]
    Everything,
    /// Those for all nodes, or for the subscribers of a topic.
    Broadcasts,
    /// Those for one node.
    Direct,
}

/// How long a flush waits before it reaches the inner adapter.
#[derive(Clone, Copy, Default)]
pub enum Flush {
    #[default]
    Prompt,
    Takes(Duration),
    /// It never ends, even if the fault does.
    Hangs,
}
