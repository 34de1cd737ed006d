//! Collects the log lines of the level `info` and above. A test case reads only the lines of its own worker.

use std::fmt::Debug;
use std::sync::Mutex;
use std::thread::{self, ThreadId};

use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

/// Each line's thread and level, and the limit that it names.
static LINES: Mutex<Vec<(ThreadId, Level, String)>> = Mutex::new(Vec::new());

struct Log;

impl Subscriber for Log {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        // The lines of `limits` have one throttle for the whole process, so they depend on earlier test cases.
        *metadata.level() <= Level::INFO && metadata.target() != "wingbeat_transport::observer::limits"
    }

    fn event(&self, event: &Event<'_>) {
        let mut limit = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            if field.name() == "limit" {
                limit = format!("{value:?}").replace('"', "");
            }
        });
        LINES.lock().expect("no panic").push((thread::current().id(), *event.metadata().level(), limit));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

pub(crate) fn install() {
    tracing::subscriber::set_global_default(Log).expect("the first subscriber");
}

/// Runs `act`, and returns the limit that `worker` has logged meanwhile, or `-`. Checks that the worker has logged at
/// most one such line, because `act` lets less than a second pass while a limit is exceeded.
#[track_caller]
pub(crate) fn limit_during(worker: ThreadId, act: impl FnOnce()) -> String {
    LINES.lock().expect("no panic").clear();
    act();
    let mut lines = LINES.lock().expect("no panic").clone();
    lines.retain(|(thread, level, limit)| *thread == worker && *level == Level::WARN && !limit.is_empty());
    assert!(lines.len() <= 1, "{lines:?}");
    lines.pop().map_or("-".into(), |(.., limit)| limit)
}

/// The number of lines of `worker` that have named no limit since [`limit_during`] began.
pub(crate) fn other_lines(worker: ThreadId) -> usize {
    LINES.lock().expect("no panic").iter().filter(|(thread, _, limit)| *thread == worker && limit.is_empty()).count()
}
