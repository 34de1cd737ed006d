//! The settings of the stream that stores the log. All nodes use the same stream, also those of other releases, and it
//! outlives them. An operator can change it or create it, and a node does not undo that:
//!
//! - When a node sets the limits of age and size, it also writes them into the stream's description. While the limits
//!   match the description, nodes adjust them to their histories. Otherwise an operator has set them, and they stay.
//! - A node adds replicas, and removes none.
//! - A node leaves all other settings as they are.

use std::time::Duration;

use async_nats::jetstream::response::Response;
use async_nats::jetstream::stream::{Config, DiscardPolicy, Info, RetentionPolicy, State};
use async_nats::jetstream::{Context, ErrorCode};
use parking_lot::Mutex;
use serde::Deserialize as _;
use serde_json::Value;
use tokio::time::{Instant, sleep_until};
use wingbeat_channels::pubsub::LogLimits;
use wingbeat_engine::Fault;

use crate::subjects::Subjects;

/// How long JetStream recognises an entry that is appended again. The stream must keep its entries at least as long.
const DUPLICATE_WINDOW: Duration = Duration::from_secs(2 * 60);

/// The longest age that a stream can have: NATS counts nanoseconds in an `i64`.
const MAX_AGE: Duration = Duration::from_nanos(i64::MAX as u64);

/// How long a node waits before it creates a deleted stream again. NATS reports a stream as missing before it has
/// removed its folder, and would remove the files of the new stream with it.
const DELETION_TIME: Duration = Duration::from_secs(1);

/// Creates and updates the JetStream stream that stores the shared log.
#[derive(Debug)]
pub(crate) struct LogStream {
    /// The settings with which this node creates the stream, without the limits.
    settings: Config,
    limits: Mutex<StreamLimits>,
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
}

impl LogStream {
    pub(crate) fn new(subjects: &Subjects, limits: LogLimits, replicas: usize) -> Self {
        let settings = Config {
            name: subjects.stream(),
            subjects: vec![subjects.log()],
            max_messages: -1,
            max_consumers: -1,
            num_replicas: replicas,
            duplicate_window: DUPLICATE_WINDOW,
            ..Config::default()
        };
        Self {
            settings,
            limits: Mutex::new(StreamLimits { wanted: limits, may_lower: true, applied: limits }),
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

    /// Creates the stream if it does not exist, and updates the settings that are not the operator's.
    pub(crate) async fn ensure(&self, jetstream: &Context) -> Result<State, Fault> {
        let limits = self.limits.lock().wanted;
        let state = self.create_or_update(jetstream).await?;
        self.limits.lock().applied = limits;
        Ok(state)
    }

    /// The settings with which this node creates the stream.
    fn wanted(&self) -> Config {
        let limits = self.limits.lock().wanted;
        // The limit of the stream includes headers and other overhead, so it is a quarter larger.
        let max_bytes = limits.max_bytes.saturating_add(limits.max_bytes / 4).try_into().unwrap_or(i64::MAX);
        with_limits(self.settings.clone(), limits.max_age.clamp(DUPLICATE_WINDOW, MAX_AGE), max_bytes)
    }

    async fn create_or_update(&self, jetstream: &Context) -> Result<State, Fault> {
        // An update replaces all settings, and the client's `Config` lacks those of newer servers. So the node keeps
        // the settings as JSON, to lose none of them.
        let mut described: Value = match jetstream.request(format!("STREAM.INFO.{}", self.name()), &()).await? {
            Response::Ok(described) => described,
            Response::Err { error } if error.error_code() == ErrorCode::STREAM_NOT_FOUND => {
                return self.create(jetstream).await;
            }
            Response::Err { error } => return Err(error.into()),
        };
        *self.create_at.lock() = None;
        let Info { mut config, state, cluster, .. } = Info::deserialize(&described)?;
        let (mut updated, mut problems) = (self.updated(&config), Vec::new());
        match cluster.filter(|cluster| cluster.name.is_some()) {
            // A single server keeps its number of replicas. NATS 2.9 would accept a higher number, and then lose the
            // stream when it restarts.
            None => updated.num_replicas = config.num_replicas,
            // Without a leader, the answer may come from a server that is behind. Its state would look as if the log
            // had lost entries.
            Some(cluster) if cluster.leader.is_none() => return Err("the stream has no leader".into()),
            Some(_) => {}
        }
        if updated != config {
            match update(jetstream, described["config"].take(), &updated).await {
                Ok(()) => config = updated,
                // A refused update is only a warning, because the shared log still works with the stream's old
                // settings.
                Err(error) => problems.push(format!("NATS refuses to change it: {error}")),
            }
        }
        problems.extend(self.shortcomings(&config));
        self.warn(problems);
        Ok(state)
    }

    async fn create(&self, jetstream: &Context) -> Result<State, Fault> {
        let at = *self.create_at.lock().get_or_insert_with(|| Instant::now() + DELETION_TIME);
        sleep_until(at).await;
        let created = jetstream.create_stream(self.wanted()).await?;
        *self.create_at.lock() = None;
        Ok(created.cached_info().state.clone())
    }

    /// Returns the `current` settings of the stream with the changes that this node wants and may make.
    fn updated(&self, current: &Config) -> Config {
        let wanted = self.wanted();
        let updated = Config { num_replicas: current.num_replicas.max(wanted.num_replicas), ..current.clone() };
        // The limits are the operator's, and stay, unless the description matches them. Earlier releases write no
        // description, so their limits count as set by a node if they equal the limits that this node wants.
        if Some(&describe(current)) != current.description.as_ref().or(wanted.description.as_ref()) {
            return updated;
        }
        let least = if self.limits.lock().may_lower { &wanted } else { current };
        with_limits(updated, wanted.max_age.max(least.max_age), wanted.max_bytes.max(least.max_bytes))
    }

    /// Returns a message for each setting in `config` that falls short of what the histories need.
    fn shortcomings(&self, config: &Config) -> impl Iterator<Item = String> {
        let wanted = self.wanted();
        let Config { max_age, max_bytes, max_messages, num_replicas, duplicate_window, .. } = *config;
        [
            (!max_age.is_zero() && max_age < wanted.max_age)
                .then(|| format!("expected a max_age of {:?} or more, it has {max_age:?}", wanted.max_age)),
            (1..wanted.max_bytes)
                .contains(&max_bytes)
                .then(|| format!("expected max_bytes of {} or more, it has {max_bytes}", wanted.max_bytes)),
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
    match jetstream.request::<_, _, Response<Info>>(format!("STREAM.UPDATE.{}", updated.name), &settings).await? {
        Response::Ok(_) => Ok(()),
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
        let wanted = || node.wanted();
        for (config, expected) in [
            (wanted(), ""),
            (Config { max_age: Duration::ZERO, max_bytes: -1, num_replicas: 5, ..wanted() }, ""),
            (Config { max_age: DUPLICATE_WINDOW, ..wanted() }, "expected a max_age of 3600s or more, it has 120s"),
            (Config { max_bytes: 4_999, ..wanted() }, "expected max_bytes of 5000 or more, it has 4999"),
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
