//! The times on which the nodes of a cluster rely, and how they depend on each other. Nodes of different releases work
//! together, so a relation must also hold between an old value and a new one. `docs/internals/cluster.md` says what
//! each protocol is for. This file does no IO.

use std::time::Duration;

// Leases. A node counts from the moment at which it has sent its last successful renewal, and the broker from the
// moment at which it has received that renewal.

/// The time between two renewals.
pub const LEASE_RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// After this long without a renewal, rooms save their changes without their usual delay.
pub(crate) const LEASE_IN_DOUBT: Duration = Duration::from_millis(2_500);
/// How long the broker may take to answer a request about a lease.
pub(crate) const LEASE_REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the node relies on its lease.
pub const LEASE_SERVES: Duration = Duration::from_secs(8);
/// How long the broker keeps the lease.
pub const LEASE_DURATION: Duration = Duration::from_secs(10);

// Announcements, and the exchange of logouts and kicks that follows each of them.

/// The time between two announcements of a node.
pub(crate) const ANNOUNCEMENT_INTERVAL: Duration = Duration::from_secs(10);
/// After this long without an announcement, a node forgets the settings of another.
pub(crate) const NODE_GONE_AFTER: Duration = Duration::from_secs(35);
/// After this long, a node no longer expects to hear of the logouts and kicks of another.
pub(crate) const REMOVALS_GONE_AFTER: Duration = Duration::from_secs(45);
/// The longest time without a broker after which a node still gets the logouts and kicks that it has missed, and the
/// broadcasts from SQL.
pub(crate) const MAX_OUTAGE: Duration = Duration::from_mins(5);

// Presence. These are the defaults of `ReplicationOptions`.

/// How often a node sends its changes.
pub(crate) const PRESENCE_PERIOD: Duration = Duration::from_millis(1_500);
/// After this many periods without a change, a node sends a heartbeat.
pub(crate) const PRESENCE_SILENT_PERIODS: u32 = 10;
/// The presences of a node that is silent for this long leave.
pub(crate) const PRESENCE_GONE_AFTER: Duration = Duration::from_secs(30);

// Online reports.

/// How often a node handles its messages, and sends its changes.
pub(crate) const ONLINE_TICK: Duration = Duration::from_millis(250);
/// After this long without a renewal, reports pause as in an outage. That delays them by a whole lease, which costs more
/// than the early save of a room, so a short stall of the broker must not cause it.
pub(crate) const ONLINE_PAUSES_AFTER: Duration = LEASE_RENEWAL_INTERVAL.saturating_add(LEASE_REQUEST_TIMEOUT);
/// A node that is silent for this long counts as crashed.
pub(crate) const ONLINE_GONE_AFTER: Duration = Duration::from_secs(10);

// Rooms.

/// The time between two heartbeats of a session between two nodes.
pub const ROOMS_HEARTBEAT: Duration = Duration::from_secs(1);
/// A session that is silent for this long ends.
pub const ROOMS_GONE_AFTER: Duration = Duration::from_secs(11);

// Histories.

/// After the last announcement of a history, the shared log still keeps space for it for its age limit plus this time,
/// because the nodes that have the history may come back.
pub(crate) const HISTORY_GONE_AFTER: Duration = Duration::from_mins(30);

const _: () = {
    // One late renewal causes no doubt, and one without an answer does not cost the lease.
    assert!(is_less(LEASE_RENEWAL_INTERVAL.saturating_mul(2), LEASE_IN_DOUBT));
    assert!(is_less(LEASE_IN_DOUBT.saturating_add(LEASE_REQUEST_TIMEOUT), LEASE_SERVES));
    // A node stops before another can take over, even if its clock is slow.
    assert!(is_less(LEASE_SERVES, LEASE_DURATION));
    // Nodes give a silent node up only when it no longer reports, and when its rooms can be acquired.
    assert!(is_less(LEASE_SERVES, ONLINE_GONE_AFTER) && is_less(LEASE_DURATION, ROOMS_GONE_AFTER));
    // A node notices its own outage before it gives up the other nodes.
    assert!(is_less(ONLINE_PAUSES_AFTER.saturating_add(ONLINE_TICK), ONLINE_GONE_AFTER));
    // A node that sends its heartbeats is not gone, even if some of them are late.
    assert!(is_less(ANNOUNCEMENT_INTERVAL.saturating_mul(3), NODE_GONE_AFTER));
    assert!(is_less(PRESENCE_PERIOD.saturating_mul(PRESENCE_SILENT_PERIODS), PRESENCE_GONE_AFTER));
    assert!(is_less(ROOMS_HEARTBEAT.saturating_mul(3), ROOMS_GONE_AFTER));
    // While a node is known, so are its logouts. A node that returns from an outage still has its histories.
    assert!(is_less(NODE_GONE_AFTER, REMOVALS_GONE_AFTER) && is_less(MAX_OUTAGE, HISTORY_GONE_AFTER));
};

const fn is_less(shorter: Duration, longer: Duration) -> bool {
    shorter.as_millis() < longer.as_millis()
}
