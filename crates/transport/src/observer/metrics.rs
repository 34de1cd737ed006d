//! Reports the server's statistics to the `metrics` recorder that the application has installed. Users' dashboards
//! depend on the names and labels, and `docs/guide/metrics.md` lists them.

use std::collections::BTreeMap;
use std::time::Duration;

use metrics::{Label, Unit, counter, describe_counter, describe_gauge, gauge};

use crate::observer::stats::Stats;

pub(crate) const USED_MEMORY: &str = "wingbeat_memory_used_bytes";
pub(crate) const MAX_MEMORY: &str = "wingbeat_memory_max_bytes";
const CERTIFICATE_END: &str = "wingbeat_tls_certificate_expiry_timestamp_seconds";

/// Name, unit and description of each counter.
const COUNTERS: &[(&str, Unit, &str)] = &[
    ("wingbeat_connections_opened_total", Unit::Count, "WebSocket connections opened"),
    ("wingbeat_http_connections_opened_total", Unit::Count, "Connections handed to the HTTP server"),
    ("wingbeat_accepted_total", Unit::Count, "Connections accepted from the system"),
    ("wingbeat_turned_away_total", Unit::Count, "Connections sent away because the server was full"),
    ("wingbeat_handshakes_total", Unit::Count, "Requests for mounts by the status of the answer"),
    ("wingbeat_tls_failures_total", Unit::Count, "TLS handshakes that failed"),
    ("wingbeat_messages_received_total", Unit::Count, "Whole messages received"),
    ("wingbeat_messages_sent_total", Unit::Count, "Messages given to sockets"),
    ("wingbeat_received_bytes_total", Unit::Bytes, "Bytes read from sockets"),
    ("wingbeat_sent_bytes_total", Unit::Bytes, "Bytes given to sockets"),
    ("wingbeat_messages_dropped_total", Unit::Count, "Messages dropped because their peer does not read"),
    ("wingbeat_closes_total", Unit::Count, "Connections closed, by cause and code"),
    ("wingbeat_limits_total", Unit::Count, "Limits that peers have reached, by limit"),
    ("wingbeat_slow_turns_total", Unit::Count, "Turns longer than 100 ms, by callback"),
    ("wingbeat_log_lines_lost_total", Unit::Count, "Lines that the log of wingbeat::log::init has dropped"),
];

/// Name, unit and description of each gauge.
const GAUGES: &[(&str, Unit, &str)] = &[
    ("wingbeat_connections", Unit::Count, "WebSocket connections open now"),
    ("wingbeat_http_connections", Unit::Count, "Connections the HTTP server serves now"),
    ("wingbeat_workers_stuck", Unit::Count, "Workers that a callback or a task has blocked for 5 s"),
    ("wingbeat_inbox_commands", Unit::Count, "Commands that wait in the workers' inboxes"),
    ("wingbeat_output_bytes", Unit::Bytes, "Bytes that wait for peers that do not read"),
    ("wingbeat_memory_assumed_bytes", Unit::Bytes, "The memory from which the server derives its limits"),
    (USED_MEMORY, Unit::Bytes, "Memory that is in use or reserved, by part"),
    (MAX_MEMORY, Unit::Bytes, "Memory that each part may take now"),
    ("wingbeat_build_info", Unit::Count, "1, with the version of Wingbeat as a label"),
    (CERTIFICATE_END, Unit::Seconds, "When the TLS certificate expires, in seconds since 1970"),
];

/// The statuses with which the server itself answers handshakes.
const STATUSES: &[u16] = &[101, 200, 400, 401, 403, 404, 405, 408, 426, 429, 431, 500, 503, 505];

/// Each cause of a close with its usual codes. Peers and applications may choose others.
const CLOSES: &[(&str, &[u16])] = &[
    ("peer", &[1000, 1001, 1005, 3000, 4000]),
    ("local", &[1000, 1001, 1006, 1008, 1011, 3000, 4000]),
    ("shutdown", &[1001, 1006, 1012]),
    ("protocol", &[1002, 1008]),
    ("encoding", &[1007]),
    ("too_big", &[1008, 1009]),
    ("idle", &[1001, 1006]),
    ("slow_consumer", &[1013]),
    ("lost", &[1006]),
    ("io", &[1006]),
    ("panic", &[1011]),
];

/// The names that all crates pass to [`note_limit`](crate::hooks::note_limit).
const LIMITS: &[&str] = &[
    "message_size",
    "fragments",
    "message_timeout",
    "malformed",
    "rate",
    "channels",
    "join_timeout",
    "mailbox",
    "mailbox_infos",
    "waiting_pushes",
    "pause_timeout",
    "long_poll_body",
    "long_poll_lines",
    "long_poll_timeout",
    "relayed_pushes",
    "memory",
    "input_wait",
    "input_budget",
    "output",
    "output_stall",
    "idle_timeout",
    "close_timeout",
    "delivery_timeout",
    "shutdown_timeout",
    "output_budget",
    "dropped_messages",
    "rooms",
    "waiting_calls",
    "snapshot_size",
];

/// Registers the descriptions with the recorder, and sets to 0 the counters that [`record`] reports only after an
/// event. Without the 0, Prometheus would see no increase in a series that begins with 1.
pub(crate) fn describe() {
    for (name, unit, meaning) in COUNTERS {
        describe_counter!(*name, *unit, *meaning);
    }
    for (name, unit, meaning) in GAUGES {
        describe_gauge!(*name, *unit, *meaning);
    }
    for status in STATUSES {
        counter!("wingbeat_handshakes_total", "status" => status.to_string()).increment(0);
    }
    for (cause, codes) in CLOSES {
        for code in *codes {
            counter!("wingbeat_closes_total", "cause" => *cause, "code" => code.to_string()).increment(0);
        }
    }
    for limit in LIMITS {
        counter!("wingbeat_limits_total", "limit" => *limit).increment(0);
    }
    counter!("wingbeat_slow_turns_total", "callback" => "unknown").increment(0);
    gauge!("wingbeat_workers_stuck").increment(0);
    counter!("wingbeat_log_lines_lost_total").increment(0);
    gauge!("wingbeat_build_info", "version" => env!("CARGO_PKG_VERSION")).set(1);
}

/// Reports when the certificate from `file` expires, as the time since 1970; `None` if that is unknown.
pub(crate) fn set_certificate_end(file: String, end: Option<Duration>) {
    gauge!(CERTIFICATE_END, "file" => file).set(end.map_or(f64::NAN, |end| end.as_secs_f64()));
}

/// Reports what has changed from `before` to `after`. It looks up each metric again, because a recorder may be
/// installed at any time. It runs at most ten times a second.
pub(crate) fn record(before: &Stats, after: &Stats) {
    for (name, before, after) in [
        ("wingbeat_connections_opened_total", before.connections_opened, after.connections_opened),
        ("wingbeat_http_connections_opened_total", before.http_connections_opened, after.http_connections_opened),
        ("wingbeat_accepted_total", before.accepted, after.accepted),
        ("wingbeat_turned_away_total", before.turned_away, after.turned_away),
        ("wingbeat_tls_failures_total", before.tls_failures, after.tls_failures),
        ("wingbeat_messages_received_total", before.messages_received, after.messages_received),
        ("wingbeat_messages_sent_total", before.messages_sent, after.messages_sent),
        ("wingbeat_received_bytes_total", before.bytes_received, after.bytes_received),
        ("wingbeat_sent_bytes_total", before.bytes_sent, after.bytes_sent),
        ("wingbeat_messages_dropped_total", before.messages_dropped, after.messages_dropped),
    ] {
        // Report 0, too, so that the metric exists before the first event.
        counter!(name).increment(after - before);
    }
    for (name, before, after) in [
        ("wingbeat_connections", before.connections, after.connections),
        ("wingbeat_http_connections", before.http_connections, after.http_connections),
        ("wingbeat_inbox_commands", before.inbox_commands, after.inbox_commands),
        ("wingbeat_output_bytes", before.output_bytes, after.output_bytes),
    ] {
        // All workers share a gauge, so each adds only its own change.
        gauge!(name).increment(after as f64 - before as f64);
    }
    record_each(&before.handshakes, &after.handshakes, "wingbeat_handshakes_total", |status| {
        vec![Label::new("status", status.to_string())]
    });
    record_each(&before.closes, &after.closes, "wingbeat_closes_total", |(cause, code)| {
        vec![Label::new("cause", *cause), Label::new("code", code.to_string())]
    });
    record_each(&before.slow_turns, &after.slow_turns, "wingbeat_slow_turns_total", |callback| {
        vec![Label::new("callback", callback.clone())]
    });
}

fn record_each<K: Ord>(
    before: &BTreeMap<K, u64>,
    after: &BTreeMap<K, u64>,
    name: &'static str,
    labels: impl Fn(&K) -> Vec<Label>,
) {
    for (key, count) in after {
        let more = count - before.get(key).copied().unwrap_or_default();
        if more > 0 {
            counter!(name, labels(key)).increment(more);
        }
    }
}
