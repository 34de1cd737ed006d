//! The settings of the stream that stores the log. All nodes use the same stream, also those of other releases, and it
//! outlives them. An operator can change it or create it, and a node does not undo that:
//!
//! - When a node sets the limits of age and size, it also writes them into the stream's description. While the limits
//!   match the description, nodes adjust them to their histories. Otherwise an operator has set them, and they stay.
//! - A node sets no size beyond the [space](crate::space) that NATS has for the stream.
//! - A node adds replicas, and removes none.
//! - A node leaves all other settings as they are.

use std::time::Duration;

use async_nats::jetstream::response::Response;
use async_nats::jetstream::stream::{Config, DiscardPolicy, Info, RetentionPolicy, State};
use async_nats::jetstream::{Context, ErrorCode};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize as _, Serialize};
use serde_json::Value;
use tokio::time::{Instant, sleep_until};
use wingbeat_channels::pubsub::{LogCapacity, LogLimits};
use wingbeat_engine::Fault;

use crate::records::{code, is_missing_stream};
use crate::space;
use crate::subjects::Subjects;

/// How long JetStream recognises an entry that is appended again. The stream must keep its entries at least as long.
const DUPLICATE_WINDOW: Duration = Duration::from_secs(2 * 60);

/// The longest age that a stream can have: NATS counts nanoseconds in an `i64`.
const MAX_AGE: Duration = Duration::from_nanos(i64::MAX as u64);

/// How long a node waits before it creates a deleted stream again. NATS reports a stream as missing before it has
/// removed its folder, and would remove the files of the new stream with it.
const DELETION_TIME: Duration = Duration::from_secs(1);

/// The size with which a node creates the stream if NATS refuses the size that it wants, in bytes.
const SMALL_BYTES: i64 = 256 << 10;

/// The most that the subject and the headers add to an entry, in bytes.
const HEADER_BYTES: usize = 512;

/// Creates and updates the JetStream stream that stores the shared log.
#[derive(Debug)]
pub(crate) struct LogStream {
    /// The settings with which this node creates the stream, without the limits.
    settings: Config,
    limits: Mutex<StreamLimits>,
    /// Locked while this node looks at the stream or changes it.
    turn: tokio::sync::Mutex<()>,
    /// The settings that the stream had at the end of the last look.
    seen: Mutex<Option<Config>>,
    subject: async_nats::Subject,
    /// What the last warning said, so that a node does not repeat it whenever it looks at the stream.
    warned: Mutex<Vec<String>>,
    /// From when this node may create the stream. `None` while the stream exists.
    create_at: Mutex<Option<Instant>>,
}

#[derive(Clone, Copy, Debug)]
struct StreamLimits {
    wanted: LogLimits,
    /// Whether the node may lower the limits of the stream. It may only if `wanted` also covers the histories of the
    /// other nodes.
    may_lower: bool,
    /// The limits that the histories needed when the node last created or checked the stream.
    applied: LogLimits,
    /// The highest `max_bytes` that the node has wanted, before it knew `space`, too.
    highest_bytes: usize,
    /// The most that NATS lets the stream reserve, if that is known to be less than twice `highest_bytes`.
    space: Option<i64>,
}

impl LogStream {
    pub(crate) fn new(subjects: &Subjects, limits: LogLimits, replicas: usize) -> Self {
        let settings = Config {
            name: subjects.stream(),
            subjects: vec![subjects.log()],
            max_messages: -1,
            max_consumers: -1,
            num_replicas: replicas,
            // NATS then chooses two minutes, or its own limit if that is lower.
            duplicate_window: Duration::ZERO,
            ..Config::default()
        };
        Self {
            settings,
            limits: Mutex::new(StreamLimits {
                wanted: limits,
                may_lower: true,
                applied: limits,
                highest_bytes: limits.max_bytes,
                space: None,
            }),
            turn: tokio::sync::Mutex::default(),
            seen: Mutex::default(),
            subject: subjects.log().into(),
            warned: Mutex::default(),
            create_at: Mutex::new(Some(Instant::now())),
        }
    }

    /// Sets the limits that the histories need. With `None`, the previous limits stay, and the node may raise the
    /// stream's limits to them, but no longer lower them.
    pub(crate) fn set_limits(&self, wanted: Option<LogLimits>) {
        let mut limits = self.limits.lock();
        (limits.wanted, limits.may_lower) = (wanted.unwrap_or(limits.wanted), wanted.is_some());
        limits.highest_bytes = limits.highest_bytes.max(limits.wanted.max_bytes);
    }

    /// Whether the limits have changed since the last call of [`ensure`](Self::ensure).
    pub(crate) fn is_outdated(&self) -> bool {
        let limits = self.limits.lock();
        limits.wanted != limits.applied
    }

    pub(crate) fn name(&self) -> &str {
        &self.settings.name
    }

    pub(crate) fn subject(&self) -> async_nats::Subject {
        self.subject.clone()
    }

    /// What the stream could hold at the last call of [`ensure`](Self::ensure).
    pub(crate) fn capacity(&self, jetstream: &Context) -> LogCapacity {
        let seen = self.seen.lock().clone().unwrap_or_default();
        let mut capacity = LogCapacity::default();
        if self.has_own_limits(&seen) {
            capacity.broker_bytes = self.limits.lock().space.and_then(without_overhead);
            capacity.log_bytes = capacity.broker_bytes;
        } else {
            capacity.log_bytes = without_overhead(seen.max_bytes);
        }
        capacity.entry_bytes = Some(self.max_entry_bytes(jetstream));
        capacity
    }

    /// The size of the largest entry. NATS would accept one beyond `max_bytes`, and then empty the stream.
    pub(crate) fn max_entry_bytes(&self, jetstream: &Context) -> usize {
        let limits = self.seen.lock().as_ref().map(|seen| [seen.max_bytes, seen.max_message_size.into()]);
        let limits = limits.into_iter().flatten().filter_map(to_limit);
        limits.fold(jetstream.client().max_payload(), usize::min).saturating_sub(HEADER_BYTES)
    }

    /// Creates the stream if it does not exist, and updates the settings that are not the operator's.
    pub(crate) async fn ensure(&self, jetstream: &Context) -> Result<State, Fault> {
        let _turn = self.turn.lock().await;
        let limits = self.limits.lock().wanted;
        let state = self.create_or_update(jetstream).await?;
        self.limits.lock().applied = limits;
        Ok(state)
    }

    /// The settings with which this node creates the stream.
    fn wanted(&self) -> Config {
        let StreamLimits { wanted, may_lower, space, .. } = *self.limits.lock();
        // Until the node has chosen its share of the space, it takes no more than the default share.
        let most = space.map_or(i64::MAX, |space| if may_lower { space } else { space / 2 });
        let max_bytes = with_overhead(wanted.max_bytes).min(most);
        with_limits(self.settings.clone(), wanted.max_age.clamp(DUPLICATE_WINDOW, MAX_AGE), max_bytes)
    }

    async fn create_or_update(&self, jetstream: &Context) -> Result<State, Fault> {
        // An update replaces all settings, and the client's `Config` lacks those of newer servers. So the node keeps
        // the settings as JSON, to lose none of them.
        let described = request(jetstream, "INFO", self.name(), &()).await;
        let is_new = described.as_ref().is_err_and(is_missing_stream);
        let described = if is_new { self.create(jetstream).await? } else { described? };
        *self.create_at.lock() = None;
        let Info { mut config, state, cluster, .. } = Info::deserialize(&described)?;
        let cluster = cluster.filter(|cluster| cluster.name.is_some());
        // Without a leader, the answer may come from a server that is behind. Its state would look as if the log had
        // lost entries.
        if cluster.as_ref().is_some_and(|cluster| cluster.leader.is_none()) {
            return Err("the stream has no leader".into());
        }
        let mut problems = Vec::new();
        // A refused update is only a warning, because the shared log still works with the stream's old settings.
        if let Err(error) = self.adjust(jetstream, &described["config"], &mut config, is_new, cluster.is_some()).await {
            problems.push(format!("NATS refuses to change it: {error}"));
        }
        problems.extend(self.shortcomings(&config));
        problems.extend(why_not_purge(jetstream, &config).map(|reason| format!("nodes cannot trim it, as {reason}")));
        self.warn(problems);
        *self.seen.lock() = Some(config);
        Ok(state)
    }

    /// Creates the stream, and returns its description.
    async fn create(&self, jetstream: &Context) -> Result<Value, Fault> {
        let at = *self.create_at.lock().get_or_insert_with(|| Instant::now() + DELETION_TIME);
        sleep_until(at).await;
        let wanted = self.wanted();
        let mut created = request(jetstream, "CREATE", self.name(), &wanted).await;
        if created.as_ref().is_err_and(|error| space::is_exceeded(&**error)) {
            let small = with_limits(wanted.clone(), wanted.max_age, SMALL_BYTES);
            created = request(jetstream, "CREATE", self.name(), &small).await;
        }
        match created {
            Err(error) if code(&*error) == Some(ErrorCode::STREAM_NAME_EXIST) => {
                request(jetstream, "INFO", self.name(), &()).await
            }
            created => created,
        }
    }

    /// Makes the changes that this node wants, in NATS and in `config`. `settings` is `config` as NATS has sent it.
    async fn adjust(
        &self,
        jetstream: &Context,
        settings: &Value,
        config: &mut Config,
        is_new: bool,
        is_in_cluster: bool,
    ) -> Result<(), Fault> {
        let found = config.clone();
        // If the size has changed, another node may have found more or less space than this one.
        let has_changed = self.seen.lock().as_ref().is_some_and(|seen| seen.max_bytes != found.max_bytes);
        let is_doubtful = has_changed && self.limits.lock().space.is_some();
        if self.has_own_limits(&found) && (is_new || is_doubtful || found.max_bytes < self.wanted().max_bytes) {
            self.measure_space(jetstream, settings, config).await?;
        }
        let mut updated = self.updated(&found);
        // A single server keeps its number of replicas. NATS 2.9 would accept a higher number, and then lose the stream
        // when it restarts.
        if !is_in_cluster {
            updated.num_replicas = found.num_replicas;
        }
        if updated != *config {
            update(jetstream, settings.clone(), &updated).await?;
            *config = updated;
        }
        Ok(())
    }

    /// Raises the size of the stream as far as NATS allows, up to twice what the node can use, and records the result.
    /// The caller lowers the size again.
    async fn measure_space(&self, jetstream: &Context, settings: &Value, config: &mut Config) -> Result<(), Fault> {
        let ample = with_overhead(self.limits.lock().highest_bytes).saturating_mul(2);
        let mut is_limited = false;
        for size in space::sizes(ample, config.max_bytes) {
            let larger = with_limits(config.clone(), config.max_age, size);
            match update(jetstream, settings.clone(), &larger).await {
                Ok(()) => {
                    *config = larger;
                    break;
                }
                Err(error) if space::is_exceeded(&*error) => is_limited = true,
                Err(error) => return Err(error),
            }
        }
        self.limits.lock().space = is_limited.then_some(config.max_bytes);
        Ok(())
    }

    /// Whether a node has set the limits in `config`, and not an operator. Earlier releases write no description, so
    /// their limits count as set by a node if they equal the limits that this node wants.
    fn has_own_limits(&self, config: &Config) -> bool {
        Some(describe(config)) == config.description.clone().or(self.wanted().description)
    }

    /// Returns the `current` settings of the stream with the changes that this node wants and may make.
    fn updated(&self, current: &Config) -> Config {
        let wanted = self.wanted();
        let updated = Config { num_replicas: current.num_replicas.max(wanted.num_replicas), ..current.clone() };
        if !self.has_own_limits(current) {
            return updated;
        }
        let least = if self.limits.lock().may_lower { &wanted } else { current };
        with_limits(updated, wanted.max_age.max(least.max_age), wanted.max_bytes.max(least.max_bytes))
    }

    /// Returns a message for each setting in `config` that falls short of what the histories need.
    fn shortcomings(&self, config: &Config) -> impl Iterator<Item = String> {
        let wanted = self.wanted();
        let Config { max_age, max_messages, num_replicas, duplicate_window, .. } = *config;
        [
            (!max_age.is_zero() && max_age < wanted.max_age)
                .then(|| format!("expected a max_age of {:?} or more, it has {max_age:?}", wanted.max_age)),
            (max_messages > 0).then(|| format!("expected no max_msgs, it has {max_messages}")),
            (num_replicas < wanted.num_replicas)
                .then(|| format!("expected {} replicas, it has {num_replicas}", wanted.num_replicas)),
            (duplicate_window < DUPLICATE_WINDOW).then(|| {
                format!("expected a duplicate_window of {DUPLICATE_WINDOW:?} or more, it has {duplicate_window:?}")
            }),
            (config.discard != DiscardPolicy::Old).then(|| "expected discard old, it has new".to_owned()),
            (config.retention != RetentionPolicy::Limits)
                .then(|| format!("expected retention by limits, it has {:?}", config.retention)),
        ]
        .into_iter()
        .flatten()
    }

    fn warn(&self, problems: Vec<String>) {
        let mut warned = self.warned.lock();
        if !problems.is_empty() && problems != *warned {
            let (name, problems) = (self.name(), problems.join("; "));
            tracing::warn!("the stream {name} does not suit the histories: {problems}; see `nats stream edit {name}`");
        }
        *warned = problems;
    }
}

/// What keeps a node from purging the oldest entries of a stream.
pub(crate) fn why_not_purge(jetstream: &Context, config: &Config) -> Option<&'static str> {
    // When an older replica restarts, it repeats a purge as one of all the entries that the stream had then.
    if config.num_replicas > 1 && !jetstream.client().is_server_compatible(2, 9, 19) {
        return Some("that needs NATS 2.9.19 or later for a stream with replicas");
    }
    config.deny_purge.then_some("it has deny_purge")
}

/// The size of a stream for this many bytes of entries. NATS also counts headers and other overhead.
fn with_overhead(bytes: usize) -> i64 {
    bytes.saturating_add(bytes / 4).try_into().unwrap_or(i64::MAX)
}

fn without_overhead(max_bytes: i64) -> Option<usize> {
    to_limit(max_bytes / 5 * 4)
}

/// NATS writes "no limit" as -1 or 0.
fn to_limit(bytes: i64) -> Option<usize> {
    bytes.try_into().ok().filter(|bytes| *bytes > 0)
}

/// Sets the limits, and says in the description that a node has done so.
fn with_limits(config: Config, max_age: Duration, max_bytes: i64) -> Config {
    let config = Config { max_age, max_bytes, ..config };
    Config { description: Some(describe(&config)), ..config }
}

/// The description of a stream whose limits a node has set. Nodes of later releases must write the same text.
fn describe(config: &Config) -> String {
    format!("Wingbeat has set max_age to {} ms and max_bytes to {}", config.max_age.as_millis(), config.max_bytes)
}

/// Replaces those of the stream's `settings` that a node may change.
async fn update(jetstream: &Context, mut settings: Value, updated: &Config) -> Result<(), Fault> {
    let mut changed = serde_json::to_value(updated)?;
    for name in ["max_age", "max_bytes", "num_replicas", "description"] {
        settings[name] = changed[name].take();
    }
    request::<Info>(jetstream, "UPDATE", &updated.name, &settings).await.map(drop)
}

/// Makes a request about the stream `name`.
pub(crate) async fn request<T: DeserializeOwned>(
    jetstream: &Context,
    verb: &str,
    name: &str,
    body: &impl Serialize,
) -> Result<T, Fault> {
    match jetstream.request(format!("STREAM.{verb}.{name}"), body).await? {
        Response::Ok(answer) => Ok(answer),
        Response::Err { error } => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_engine::Cluster;

    use super::*;

    fn stream(hours: u64, replicas: usize) -> LogStream {
        let limits = LogLimits::new(Duration::from_secs(hours * 3_600), 4_000);
        LogStream::new(&Subjects::new(&Cluster::parse("shop").unwrap()), limits, replicas)
    }

    #[test]
    fn the_description_keeps_its_text() {
        let description = stream(1, 1).wanted().description.unwrap();
        assert_eq!(description, "Wingbeat has set max_age to 3600000 ms and max_bytes to 5000");
    }

    #[test]
    fn a_stream_without_a_description_is_adopted_only_with_the_same_limits() {
        let node = stream(1, 1);
        let [same, other] = [1, 2].map(|hours| Config { description: None, ..stream(hours, 1).wanted() });
        assert_eq!(node.updated(&same), node.wanted());
        assert_eq!(node.updated(&other), other);
    }

    #[test]
    fn a_node_lowers_the_limits_only_when_it_knows_those_of_the_others() {
        let (node, [short, long]) = (stream(2, 1), [1, 3].map(|hours| stream(hours, 1).wanted()));
        node.set_limits(None);
        assert_eq!([node.updated(&short), node.updated(&long)], [node.wanted(), long.clone()]);
        node.set_limits(Some(LogLimits::new(short.max_age, 4_000)));
        assert_eq!((node.updated(&long), node.is_outdated()), (short, true));
    }

    #[test]
    fn each_setting_that_falls_short_is_named() {
        let node = stream(1, 3);
        let wanted = || Config { duplicate_window: DUPLICATE_WINDOW, ..node.wanted() };
        for (config, expected) in [
            (wanted(), ""),
            (Config { max_age: Duration::ZERO, max_bytes: -1, num_replicas: 5, ..wanted() }, ""),
            (Config { max_age: DUPLICATE_WINDOW, ..wanted() }, "expected a max_age of 3600s or more, it has 120s"),
            (Config { max_messages: 7, ..wanted() }, "expected no max_msgs, it has 7"),
            (Config { num_replicas: 1, ..wanted() }, "expected 3 replicas, it has 1"),
            (
                Config { duplicate_window: Duration::from_secs(1), ..wanted() },
                "expected a duplicate_window of 120s or more, it has 1s",
            ),
            (Config { discard: DiscardPolicy::New, ..wanted() }, "expected discard old, it has new"),
            (
                Config { retention: RetentionPolicy::Interest, ..wanted() },
                "expected retention by limits, it has Interest",
            ),
        ] {
            assert_eq!(node.shortcomings(&config).collect::<String>(), expected);
        }
    }
}
