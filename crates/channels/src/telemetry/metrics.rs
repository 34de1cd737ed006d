//! Sends the statistics to the metrics recorder that the application has installed. Dashboards and alerts of users
//! depend on the names and labels.
//!
//! Code that counts in a [`Tally`](super::Tally) need not do anything else. Each worker publishes the sum of all
//! tallies soon after it has had work, and `pubsub/reporting.rs` publishes it once a second.

use std::time::Duration;

use http::StatusCode;
use metrics::{Unit, counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram};

use crate::telemetry::Telemetry;
use crate::telemetry::tally::ChannelStats;

const API_CALLS: &str = "wingbeat_channels_api_calls_total";
const BROKER_DELAY: &str = "wingbeat_channels_broker_delay_seconds";
const BROKER_UNAVAILABLE: &str = "wingbeat_channels_broker_unavailable";
const SHARED_LOG_BEHIND: &str = "wingbeat_channels_shared_log_behind";

/// The names and descriptions of all counters.
const COUNTERS: &[(&str, &str)] = &[
    ("wingbeat_channels_connects_total", "Clients that wanted to connect, by result"),
    ("wingbeat_channels_disconnects_total", "Clients that are gone"),
    ("wingbeat_channels_joins_total", "Joins, by result"),
    ("wingbeat_channels_handled_total", "Events that handle_in has handled"),
    ("wingbeat_channels_exceptions_total", "Callbacks of joined channels that panicked or lost a push"),
    ("wingbeat_channels_broadcasts_total", "Broadcasts that were sent"),
    ("wingbeat_channels_broadcasts_given_up_total", "Broadcasts that the broker did not confirm in time"),
    ("wingbeat_channels_presences_unheard_total", "Messages of other nodes' presences that were not heard"),
    ("wingbeat_channels_phoenix_dropped_total", "Packets from or to Phoenix nodes that were dropped"),
    ("wingbeat_channels_deliveries_total", "Messages that broadcasts became, one for each member"),
    ("wingbeat_channels_dropped_total", "Messages of broadcasts dropped because their client does not read"),
    ("wingbeat_channels_recoveries_total", "Joins of clients that came back to a topic with history, by result"),
    ("wingbeat_channels_recovered_messages_total", "Messages that joining clients got from a history"),
    ("wingbeat_channels_rate_limited_total", "Connects, joins and messages beyond a rate limit, by result"),
    ("wingbeat_channels_gaps_total", "Gaps in a history that joined clients were told of"),
    ("wingbeat_channels_history_evictions_total", "Messages that histories dropped early for lack of space"),
    ("wingbeat_channels_shared_log_losses_total", "Times that this node found messages of the shared log lost"),
    (API_CALLS, "Calls of the HTTP API, by the status of the response"),
];

pub(crate) const TOKEN_CUTOFF: &str = "wingbeat_token_cutoff_timestamp_seconds";

pub(super) fn describe() {
    for (name, meaning) in COUNTERS {
        describe_counter!(*name, Unit::Count, *meaning);
    }
    describe_gauge!("wingbeat_channels_joined", Unit::Count, "Channels that are joined now");
    describe_gauge!("wingbeat_channels_history_bytes", Unit::Bytes, "Memory that histories take");
    describe_gauge!("wingbeat_channels_nodes", Unit::Count, "Nodes that this node knows, including itself");
    describe_gauge!(BROKER_UNAVAILABLE, Unit::Count, "1 while the broker is away or refuses histories or leases");
    describe_gauge!(SHARED_LOG_BEHIND, Unit::Count, "1 while this node reads the shared log more than 5 s late");
    describe_gauge!(TOKEN_CUTOFF, Unit::Seconds, "Tokens issued before this Unix time count as expired");
    describe_histogram!(BROKER_DELAY, Unit::Seconds, "How long the broker takes to answer a request");
}

/// The values that one endpoint has last reported to the recorder. The metrics are the sum over all endpoints of the
/// process, so each endpoint reports only the changes since these values.
#[derive(Default)]
pub(super) struct PublishedMetrics {
    stats: ChannelStats,
    is_broker_unavailable: bool,
}

/// Takes an endpoint that has ended out of the gauges for problems, which would otherwise stay above 0.
impl Drop for PublishedMetrics {
    fn drop(&mut self) {
        if self.is_broker_unavailable {
            gauge!(BROKER_UNAVAILABLE).decrement(1);
        }
        if self.stats.shared_log_behind > 0 {
            gauge!(SHARED_LOG_BEHIND).decrement(1);
        }
    }
}

impl Telemetry {
    /// Reports the counters of all workers and threads.
    pub(super) fn publish(&self) {
        let mut published = self.published.lock();
        let stats = self.stats();
        record(&published.stats, &stats);
        published.stats = stats;
    }

    /// Reports the counters, and the state of the broker if there is one.
    pub(crate) fn publish_with_broker(&self, is_unavailable: Option<bool>) {
        self.publish();
        if let Some(after) = is_unavailable {
            let before = std::mem::replace(&mut self.published.lock().is_broker_unavailable, after);
            gauge!(BROKER_UNAVAILABLE).increment(f64::from(after) - f64::from(before));
        }
    }
}

/// Counts a call of the HTTP API.
pub(crate) fn count_api_call(status: StatusCode) {
    match status {
        // With a literal name and label, the key of the metric is built only once.
        StatusCode::OK => counter!("wingbeat_channels_api_calls_total", "status" => "200").increment(1),
        _ => counter!(API_CALLS, "status" => status.as_str().to_owned()).increment(1),
    }
}

/// Starts the counters of the HTTP API at 0. Prometheus sees no increase in a series that begins with 1.
pub(crate) fn start_api_calls(statuses: &[u16]) {
    for status in statuses {
        counter!(API_CALLS, "status" => status.to_string()).increment(0);
    }
}

/// Records how long the broker took to answer a request.
pub fn note_broker_delay(delay: Duration) {
    histogram!(BROKER_DELAY).record(delay);
}

fn record(before: &ChannelStats, after: &ChannelStats) {
    for (name, before, after) in [
        ("wingbeat_channels_disconnects_total", before.disconnects, after.disconnects),
        ("wingbeat_channels_handled_total", before.handled, after.handled),
        ("wingbeat_channels_exceptions_total", before.exceptions, after.exceptions),
        ("wingbeat_channels_broadcasts_total", before.broadcasts, after.broadcasts),
        ("wingbeat_channels_broadcasts_given_up_total", before.broadcasts_given_up, after.broadcasts_given_up),
        ("wingbeat_channels_deliveries_total", before.deliveries, after.deliveries),
        ("wingbeat_channels_dropped_total", before.dropped, after.dropped),
        ("wingbeat_channels_phoenix_dropped_total", before.phoenix_dropped, after.phoenix_dropped),
        ("wingbeat_channels_presences_unheard_total", before.presences_unheard, after.presences_unheard),
        ("wingbeat_channels_recovered_messages_total", before.recovered_messages, after.recovered_messages),
        ("wingbeat_channels_gaps_total", before.gaps, after.gaps),
        ("wingbeat_channels_history_evictions_total", before.history_evictions, after.history_evictions),
        ("wingbeat_channels_shared_log_losses_total", before.shared_log_losses, after.shared_log_losses),
    ] {
        counter!(name).increment(after - before);
    }
    for (name, result, before, after) in [
        ("wingbeat_channels_connects_total", "ok", before.connects, after.connects),
        ("wingbeat_channels_connects_total", "refused", before.connects_refused, after.connects_refused),
        ("wingbeat_channels_connects_total", "crashed", before.connects_crashed, after.connects_crashed),
        ("wingbeat_channels_joins_total", "ok", before.joins, after.joins),
        ("wingbeat_channels_joins_total", "refused", before.joins_refused, after.joins_refused),
        ("wingbeat_channels_joins_total", "crashed", before.joins_crashed, after.joins_crashed),
        ("wingbeat_channels_joins_total", "timed_out", before.joins_timed_out, after.joins_timed_out),
        ("wingbeat_channels_recoveries_total", "recovered", before.joins_recovered, after.joins_recovered),
        ("wingbeat_channels_recoveries_total", "gap", before.joins_with_gap, after.joins_with_gap),
        ("wingbeat_channels_rate_limited_total", "refused", before.rate_limited, after.rate_limited),
        ("wingbeat_channels_rate_limited_total", "counted", before.would_limit, after.would_limit),
    ] {
        counter!(name, "result" => result).increment(after - before);
    }
    // These values are sums of the workers' counters. A sum that is read while the workers change them may briefly wrap
    // around below 0. So compute the difference with wrapping integers, and convert it to a float only then.
    let history_bytes = after.history_bytes.wrapping_sub(before.history_bytes);
    gauge!("wingbeat_channels_history_bytes").increment(history_bytes as i64 as f64);
    gauge!(SHARED_LOG_BEHIND).increment(after.shared_log_behind.wrapping_sub(before.shared_log_behind) as i64 as f64);
    gauge!("wingbeat_channels_nodes").increment(after.nodes.wrapping_sub(before.nodes) as i64 as f64);
    gauge!("wingbeat_channels_joined").increment(after.channels.wrapping_sub(before.channels) as i64 as f64);
}
