//! The metrics of rooms. Dashboards and alerts of users depend on the names and labels.
//!
//! No metric changes with every call, so updates are rare enough to go directly to the recorder of the `metrics` crate.

#[cfg(feature = "metrics")]
use metrics::{Unit, counter, describe_counter, describe_gauge, gauge};

/// The name of each counter, the name of its label, and the values of that label.
#[cfg(feature = "metrics")]
const SERIES: [(&str, &str, &[&str]); 5] = [
    ("wingbeat_rooms_loads_total", "result", &["ok", "failed", "refused"]),
    ("wingbeat_rooms_saves_total", "result", &["ok", "failed"]),
    ("wingbeat_rooms_ends_total", "cause", &["idle", "ended", "drain", "panic", "hung", "lost", "cancelled"]),
    ("wingbeat_rooms_claims_total", "result", &["granted", "held", "failed"]),
    (
        "wingbeat_rooms_refusals_total",
        "reason",
        &[
            "too many rooms",
            "room busy",
            "snapshot too large",
            "room unavailable",
            "no answer",
            "room crashed",
            "not saved",
        ],
    ),
];

/// Describes all metrics to the recorder, and starts them at 0, so that the first event shows as an increase.
pub(crate) fn describe() {
    #[cfg(feature = "metrics")]
    {
        describe_gauge!("wingbeat_rooms_loaded", Unit::Count, "Rooms that are in memory now");
        describe_counter!("wingbeat_rooms_loads_total", Unit::Count, "Loads of rooms, by result");
        describe_counter!("wingbeat_rooms_saves_total", Unit::Count, "Saves of rooms, by result");
        describe_counter!("wingbeat_rooms_ends_total", Unit::Count, "Rooms that have left the memory, by cause");
        describe_counter!("wingbeat_rooms_claims_total", Unit::Count, "Requests to own a room, by result");
        describe_counter!("wingbeat_rooms_refusals_total", Unit::Count, "Joins and calls that the server has refused");
        add_loaded(0);
        for (name, label, values) in SERIES {
            for value in values {
                counter!(name, label => *value).increment(0);
            }
        }
    }
}

/// Adds 1 to the counter `name` with this label.
#[cfg_attr(not(feature = "metrics"), expect(unused_variables))]
pub(crate) fn count(name: &'static str, label: &'static str, value: &'static str) {
    #[cfg(feature = "metrics")]
    counter!(name, label => value).increment(1);
}

/// Adds `rooms` to the gauge of the rooms in memory.
#[cfg_attr(not(feature = "metrics"), expect(unused_variables))]
pub(crate) fn add_loaded(rooms: i8) {
    #[cfg(feature = "metrics")]
    gauge!("wingbeat_rooms_loaded").increment(rooms);
}
