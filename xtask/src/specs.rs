//! The specifications with rows, and the rows that have no test on purpose.

/// A specification.
pub(crate) struct Spec {
    /// The name of its file in `conformance/protocols/rows`, without the extension.
    pub(crate) name: &'static str,
    /// The prefix of its tests' names.
    pub(crate) prefix: &'static str,
    pub(crate) waiting: &'static [Waiting],
    pub(crate) declined: &'static [Declined],
}

/// Rows that are not implemented yet.
pub(crate) struct Waiting {
    pub(crate) rows: &'static [&'static str],
    /// The feature that they need.
    pub(crate) feature: &'static str,
    pub(crate) reason: &'static str,
}

/// Rows that will not be implemented.
pub(crate) struct Declined {
    pub(crate) rows: &'static [&'static str],
    pub(crate) reason: &'static str,
}

pub(crate) const SPECS: &[Spec] = &[WEBSOCKET, CHANNELS, CLIENTS];

const WEBSOCKET: Spec = Spec {
    name: "websocket",
    prefix: "ws",
    waiting: &[],
    declined: &[
        Declined { rows: &["X13"], reason: "HTTP/3 is not supported" },
        Declined {
            rows: &["CB10"],
            reason: "connections are not processes whose exit others observe: code, reason and cause tell how they ended",
        },
        Declined { rows: &["CB11"], reason: "handlers call methods, and the compiler rejects unknown ones" },
        Declined {
            rows: &["CB12", "CB20", "CB21"],
            reason: "an idle connection has no buffer: all connections of a worker share one",
        },
        Declined { rows: &["CB22"], reason: "a stream always calls its connection directly" },
    ],
};

const CHANNELS: Spec = Spec {
    name: "channels",
    prefix: "ch",
    waiting: &[],
    declined: &[
        Declined { rows: &["L16"], reason: "long poll needs sticky sessions; docs/guide/long-polling.md says why" },
        Declined {
            rows: &["A29"],
            reason: "there is no garbage collector: memory is freed as soon as a socket no longer needs it",
        },
    ],
};

const CLIENTS: Spec = Spec {
    name: "clients",
    prefix: "cl",
    waiting: &[],
    declined: &[
        Declined {
            rows: &["WX5", "WX6", "WX10", "GN5", "GN10"],
            reason: "a handle is a value: its owner stores it, and starts another client if needed",
        },
        Declined {
            rows: &["GN13"],
            reason: "one HTTP/2 connection carries many streams; applications can open several connections",
        },
        Declined {
            rows: &["GN40"],
            reason: "fragments are joined up to the size limit; to get each fragment, use a tunnel and a Connection of \
                     wingbeat-websocket on it",
        },
        Declined { rows: &["WX25"], reason: "a Rust program cannot replace its code while it runs" },
        Declined { rows: &["WX35"], reason: "this row describes another project and requires nothing" },
        Declined { rows: &["IN20"], reason: "recordings can be exported to files, for which better tools exist" },
        Declined {
            rows: &["IN21"],
            reason: "programs can read each message as a line of JSON, and rules change messages; a Remote does the rest",
        },
        Declined {
            rows: &["GV17", "GV18", "GV19"],
            reason: "the example server only supports chat, and tells clients that it has no achievements",
        },
    ],
};
