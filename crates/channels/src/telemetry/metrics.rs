//! Sends the statistics to the metrics recorder that the application has installed. Dashboards and alerts of users
//! depend on the names and labels.
//!
//! Each worker reports the changes of its own counters. The first one also reports the counters that all threads share,
//! so that nothing is counted twice.

use std::sync::Arc;
use std::time::Duration;

use metrics::{Unit, counter, describe_counter, describe_gauge, gauge};
use wingbeat_transport::Turn;

use crate::telemetry::Telemetry;
use crate::telemetry::tally::ChannelStats;

/// How often the metric of the broker is updated.
const BROKER_INTERVAL: Duration = Duration::from_secs(1);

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
];

pub(super) fn describe() {
    for (name, meaning) in COUNTERS {
        describe_counter!(*name, Unit::Count, *meaning);
    }
    describe_gauge!("wingbeat_channels_joined", Unit::Count, "Channels that are joined now");
    describe_gauge!("wingbeat_channels_history_bytes", Unit::Bytes, "Memory that histories take");
    describe_gauge!("wingbeat_channels_nodes", Unit::Count, "Nodes that this node knows, including itself");
}

/// Makes the worker of this turn publish these metrics together with those of the transport.
pub(super) fn publish(telemetry: Arc<Telemetry>, turn: &mut Turn) {
    let (worker, mut before) = (turn.worker(), ChannelStats::default());
    turn.at_publish(move || {
        let mut after = telemetry.tally(worker).read();
        if worker.index() == 0 {
            after.add(&telemetry.shared_tally().read());
        }
        record(&before, &after);
        before = after;
    });
}

/// Returns a task that publishes whether the broker is unavailable. The endpoints of a process add up.
pub(crate) fn watch_broker(is_unavailable: impl Fn() -> bool, wake_worker: impl Fn()) -> impl Future<Output = ()> {
    const NAME: &str = "wingbeat_channels_broker_unavailable";
    describe_gauge!(NAME, Unit::Count, "1 while the broker is away or refuses histories or rooms");
    async move {
        let mut before = false;
        loop {
            let after = is_unavailable();
            gauge!(NAME).increment(f64::from(after) - f64::from(before));
            if before || after {
                // An idle worker publishes nothing, but broadcasts may have been given up.
                wake_worker();
            }
            before = after;
            tokio::time::sleep(BROKER_INTERVAL).await;
        }
    }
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
    // The number of one worker may wrap around, so compute the difference with integers.
    let history_bytes = after.history_bytes.wrapping_sub(before.history_bytes);
    gauge!("wingbeat_channels_history_bytes").increment(history_bytes as i64 as f64);
    gauge!("wingbeat_channels_nodes").increment(after.nodes.wrapping_sub(before.nodes) as i64 as f64);
    gauge!("wingbeat_channels_joined").increment(after.channels.wrapping_sub(before.channels) as i64 as f64);
}
