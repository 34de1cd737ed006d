//! Warns of the settings of the stream that do not suit the histories.

use async_nats::jetstream::stream::{Config, DiscardPolicy, RetentionPolicy};
use wingbeat_engine::Fault;

use super::{DEDUPLICATION_PERIOD, LogStream};

impl LogStream {
    /// Adds a message to `problems` for each setting in `config` that falls short of what the histories need.
    pub(super) fn add_shortcomings(&self, config: &Config, problems: &mut Vec<String>) {
        let wanted = self.wanted();
        let Config { max_age, max_messages, num_replicas, duplicate_window, .. } = *config;
        if !max_age.is_zero() && max_age < wanted.max_age {
            problems.push(format!("expected a max_age of {:?} or more, it has {max_age:?}", wanted.max_age));
        }
        if max_messages > 0 {
            problems.push(format!("expected no max_msgs, it has {max_messages}"));
        }
        if num_replicas < wanted.num_replicas {
            problems.push(format!("expected {} replicas, it has {num_replicas}", wanted.num_replicas));
        }
        if duplicate_window < DEDUPLICATION_PERIOD {
            problems.push(format!(
                "expected a duplicate_window of {DEDUPLICATION_PERIOD:?} or more, it has {duplicate_window:?}"
            ));
        }
        if config.discard != DiscardPolicy::Old {
            problems.push("expected discard old, it has new".to_owned());
        }
        if config.retention != RetentionPolicy::Limits {
            problems.push(format!("expected retention by limits, it has {:?}", config.retention));
        }
    }

    /// Logs `problems`, unless the last look has found the same ones.
    pub(super) fn warn(&self, problems: Vec<String>) {
        let mut warned = self.warned.lock();
        if !problems.is_empty() && problems != *warned {
            let name = self.name();
            let problems = problems.join("; ");
            tracing::warn!("the stream {name} does not suit the histories: {problems}; see `nats stream edit {name}`");
        }
        *warned = problems;
    }
}

/// The warning for a stream that NATS refuses to change for lack of space, although the change needs none.
pub(super) fn oversized(config: &Config, error: &Fault) -> String {
    let Config { name, max_bytes, num_replicas, .. } = config;
    format!(
        "it reserves {num_replicas} x {max_bytes} bytes, more than NATS has for it, so NATS refuses every change \
         ({error}). Let the user publish to $JS.API.INFO. Then raise the account's limit until a restarted node has \
         shrunk the stream to WINGBEAT_SHARED_LOG_SIZE, or run `nats stream rm {name}` while nodes run, which \
         empties the histories"
    )
}
