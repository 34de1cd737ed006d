//! Computes the limits of age and size that a node asks NATS for, and how much the stream can hold.

use std::time::Duration;

use async_nats::jetstream::Context;
use async_nats::jetstream::stream::Config;
use wingbeat_channels::pubsub::{LogCapacity, LogLimits};
use wingbeat_engine::Fault;

use super::{DEDUPLICATION_PERIOD, LogStream, StreamLimits};
use crate::client::NatsClient;
use crate::space::{self, Space};

/// The longest age that a stream can have: NATS counts nanoseconds in an `i64`.
const MAX_AGE: Duration = Duration::from_nanos(i64::MAX as u64);

/// The most that the subject and the headers add to an entry, in bytes.
const HEADER_BYTES: usize = 512;

impl LogStream {
    /// Asks NATS what the stream can hold.
    pub(crate) async fn capacity(&self, client: &NatsClient) -> Result<LogCapacity, Fault> {
        self.read_account(client).await;
        self.ensure(client).await?;
        let seen = self.seen.lock().clone().unwrap_or_default();
        let mut capacity = LogCapacity::default();
        if self.may_resize(&seen) {
            capacity.broker_bytes = self.space(&seen).max_bytes.and_then(without_overhead);
            capacity.log_bytes = capacity.broker_bytes;
        } else {
            capacity.log_bytes = without_overhead(seen.max_bytes);
        }
        capacity.entry_bytes = Some(self.max_entry_bytes(&client.jetstream));
        Ok(capacity)
    }

    /// The size of the largest entry. NATS would accept one beyond `max_bytes`, and then empty the stream.
    pub(crate) fn max_entry_bytes(&self, jetstream: &Context) -> usize {
        let limits = self.seen.lock().as_ref().map(|seen| [seen.max_bytes, seen.max_message_size.into()]);
        let limits = limits.into_iter().flatten().filter_map(to_limit);
        limits.fold(jetstream.client().max_payload(), usize::min).saturating_sub(HEADER_BYTES)
    }

    /// The settings that this node wants if NATS has the space.
    pub(super) fn wanted(&self) -> Config {
        let LogLimits { max_age, max_bytes, .. } = self.limits.lock().wanted;
        with_limits(self.settings.clone(), max_age.clamp(DEDUPLICATION_PERIOD, MAX_AGE), with_overhead(max_bytes))
    }

    /// Returns the `current` settings of the stream with the limits that this node wants and may set.
    pub(super) fn updated(&self, current: &Config, stored_bytes: u64) -> Config {
        if !self.has_own_limits(current) {
            return current.clone();
        }
        let StreamLimits { may_lower, is_refused, .. } = *self.limits.lock();
        let Config { mut max_age, mut max_bytes, .. } = self.wanted();
        if let Some(space) = self.space(current).max_bytes {
            // Until the node has chosen its share of the space, it takes no more than the default share.
            max_bytes = max_bytes.min(if may_lower { space } else { space / 2 });
        }
        if !may_lower {
            max_age = max_age.max(current.max_age);
            max_bytes = max_bytes.max(current.max_bytes);
        }
        if is_refused || max_bytes.cast_unsigned() < stored_bytes {
            max_bytes = current.max_bytes;
        }
        with_limits(current.clone(), max_age, max_bytes)
    }

    /// Returns `wanted_bytes`, unless the account is known to lack that space. Then it returns half of the available
    /// space, but no less than the stream's current size.
    pub(super) fn first_size_to_ask(&self, config: &Config, wanted_bytes: i64) -> i64 {
        let Some(free_bytes) = self.space(config).free_bytes else { return wanted_bytes };
        // At least 2, so that half of it is not 0, which NATS would take for "no limit".
        let available_bytes = config.max_bytes.saturating_add(free_bytes).max(2);
        if available_bytes >= wanted_bytes {
            return wanted_bytes;
        }
        config.max_bytes.max(available_bytes / 2)
    }

    /// The space for the stream once it has the replicas that this node wants.
    pub(super) fn space(&self, config: &Config) -> Space {
        Space::new(&self.account.lock(), config.storage, config.num_replicas.max(self.settings.num_replicas))
    }

    /// Whether neither NATS nor this node can be relied on to count the replicas against the account's limit.
    pub(super) fn may_overbook(&self, client: &NatsClient, config: &Config) -> bool {
        let replicas = config.num_replicas.max(self.settings.num_replicas);
        self.account.lock().is_null() && space::may_overbook(&client.nats, replicas)
    }

    /// Whether this node may change the stream's size: no operator has set it, and NATS has not refused a larger one.
    fn may_resize(&self, config: &Config) -> bool {
        self.has_own_limits(config) && !self.limits.lock().is_refused
    }

    /// Whether a node has set the limits in `config`, and not an operator. A stream that `8addc163` has created has
    /// no description, so its limits count as set by a node if they equal the limits that this node wants.
    pub(super) fn has_own_limits(&self, config: &Config) -> bool {
        Some(describe(config)) == config.description.clone().or(self.wanted().description)
    }
}

/// The size of a stream for this many bytes of entries. NATS also counts headers and other overhead.
fn with_overhead(bytes: usize) -> i64 {
    bytes.saturating_add(bytes / 4).try_into().unwrap_or(i64::MAX)
}

/// The inverse of `with_overhead`: how many bytes of entries a stream of this size holds. `None` if it has no limit.
fn without_overhead(max_bytes: i64) -> Option<usize> {
    to_limit(max_bytes / 5 * 4)
}

/// NATS writes "no limit" as -1 or 0.
fn to_limit(bytes: i64) -> Option<usize> {
    bytes.try_into().ok().filter(|bytes| *bytes > 0)
}

/// Sets the limits, and says in the description that a node has done so.
pub(super) fn with_limits(config: Config, max_age: Duration, max_bytes: i64) -> Config {
    let config = Config { max_age, max_bytes, ..config };
    Config { description: Some(describe(&config)), ..config }
}

/// The description of a stream whose limits a node has set. All releases must write the same text.
fn describe(config: &Config) -> String {
    format!("Wingbeat has set max_age to {} ms and max_bytes to {}", config.max_age.as_millis(), config.max_bytes)
}
