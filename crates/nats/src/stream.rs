//! The settings of the stream that stores the log. All nodes use the same stream, also those of other releases, and it
//! outlives them. An operator can change it or create it, and a node does not undo that:
//!
//! - When a node sets the limits of age and size, it also writes them into the stream's description. While the limits
//!   match the description, nodes adjust them to their histories. Otherwise an operator has set them, and they stay.
//! - A node sets no size beyond the [space](crate::space) that its account has for the stream, and none below what the
//!   stream stores.
//! - If NATS refuses a size, the node asks for less, keeps half of what it gets, and then leaves the size alone.
//! - A node adds replicas, and removes none.
//! - A node leaves all other settings as they are.
//!
//! `LogStream::ensure` applies these rules. One call of it is a *look* at the stream: it reads the settings, creates
//! the stream if it is missing (`create`), sets the limits (`adjust`), adds replicas (`add_replicas`), and warns of the
//! problems that remain. `updated` computes the limits to ask for, and `reserve` finds a size that NATS grants.
//!
//! Some versions of NATS *overbook* an account: they grant a size that it has space for only once, although each
//! replica needs that size. They then refuse every change of the stream, so a node takes care not to cause this.

use std::time::Duration;

use async_nats::jetstream::Context;
use async_nats::jetstream::response::Response;
use async_nats::jetstream::stream::{Config, DiscardPolicy, Info, RetentionPolicy, State};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize as _, Serialize};
use serde_json::Value;
use tokio::time::{Instant, sleep_until};
use wingbeat_channels::pubsub::{LogCapacity, LogLimits};
use wingbeat_engine::Fault;

use crate::client::NatsClient;
use crate::records::is_missing_stream;
use crate::space::{self, Space};
use crate::subjects::Subjects;

/// How long JetStream recognises an entry that is appended again. The stream must keep its entries at least as long.
const DEDUPLICATION_PERIOD: Duration = Duration::from_secs(2 * 60);

/// The longest age that a stream can have: NATS counts nanoseconds in an `i64`.
const MAX_AGE: Duration = Duration::from_nanos(i64::MAX as u64);

/// How long a node waits before it creates a deleted stream again. NATS reports a stream as missing before it has
/// removed its folder, and would remove the files of the new stream with it.
const DELETION_TIME: Duration = Duration::from_secs(1);

/// The most that the subject and the headers add to an entry, in bytes.
const HEADER_BYTES: usize = 512;

/// Creates and updates the JetStream stream that stores the shared log.
#[derive(Debug)]
pub(crate) struct LogStream {
    /// The settings with which this node creates the stream, without the limits.
    settings: Config,
    limits: Mutex<StreamLimits>,
    /// The last information about the account. `Null` if NATS has given none.
    account: Mutex<Value>,
    /// Locked while this node looks at the stream or changes it. Holds the result of the last look.
    last_look: tokio::sync::Mutex<Option<StreamLook>>,
    /// The settings that the stream had at the end of the last look.
    seen: Mutex<Option<Config>>,
    /// The subject to which nodes publish the entries.
    subject: async_nats::Subject,
    /// The problems in the last warning, so that a node does not repeat it whenever it looks at the stream.
    warned: Mutex<Vec<String>>,
    /// From when this node may create the stream. `None` while the stream exists.
    create_at: Mutex<Option<Instant>>,
}

/// The state of the stream, and when the node sent the request for it.
#[derive(Debug)]
struct StreamLook {
    asked_at: Instant,
    state: State,
}

#[derive(Clone, Copy, Debug)]
struct StreamLimits {
    /// The limits that the histories need now.
    wanted: LogLimits,
    /// Whether the node may lower the limits of the stream. It may only if `wanted` also covers the histories of the
    /// other nodes.
    may_lower: bool,
    /// The limits that the histories needed when the node last created or checked the stream.
    applied: LogLimits,
    /// Whether the stream is smaller than this node has asked for, because NATS lacks the space.
    is_refused: bool,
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
            limits: Mutex::new(StreamLimits { wanted: limits, may_lower: true, applied: limits, is_refused: false }),
            account: Mutex::default(),
            last_look: tokio::sync::Mutex::default(),
            seen: Mutex::default(),
            subject: subjects.log().into(),
            warned: Mutex::default(),
            create_at: Mutex::new(Some(Instant::now())),
        }
    }

    /// Sets the limits that the histories need. With `None`, the previous limits stay, and the node may raise the
    /// stream's limits to them, but no longer lower them.
    pub(crate) fn set_limits(&self, wanted: Option<LogLimits>) {
        // Leave out `keep_from`. A stream cannot exempt entries from its limits, so a new value needs no update.
        let wanted = wanted.map(|wanted| LogLimits::new(wanted.max_age, wanted.max_bytes));
        let mut limits = self.limits.lock();
        limits.wanted = wanted.unwrap_or(limits.wanted);
        limits.may_lower = wanted.is_some();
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

    /// Creates the stream if it does not exist, and updates the settings that are not the operator's.
    pub(crate) async fn ensure(&self, client: &NatsClient) -> Result<State, Fault> {
        let called_at = Instant::now();
        let mut last_look = self.last_look.lock().await;
        // Calls that have waited share an answer that is newer than they are. Each would otherwise add a round trip.
        if let Some(look) = &*last_look
            && look.asked_at > called_at
            && !self.is_outdated()
        {
            return Ok(look.state.clone());
        }
        let limits = self.limits.lock().wanted;
        let look = self.create_or_update(client).await?;
        self.limits.lock().applied = limits;
        Ok(last_look.insert(look).state.clone())
    }

    /// The settings that this node wants if NATS has the space.
    fn wanted(&self) -> Config {
        let LogLimits { max_age, max_bytes, .. } = self.limits.lock().wanted;
        with_limits(self.settings.clone(), max_age.clamp(DEDUPLICATION_PERIOD, MAX_AGE), with_overhead(max_bytes))
    }

    async fn read_account(&self, client: &NatsClient) {
        if let Some(account) = client.account().await {
            *self.account.lock() = account;
        }
    }

    /// The space for the stream once it has the replicas that this node wants.
    fn space(&self, config: &Config) -> Space {
        Space::new(&self.account.lock(), config.storage, config.num_replicas.max(self.settings.num_replicas))
    }

    /// Looks at the stream once. The caller holds `last_look`.
    async fn create_or_update(&self, client: &NatsClient) -> Result<StreamLook, Fault> {
        let mut asked_at = Instant::now();
        let jetstream = &client.jetstream;
        // An update replaces all settings, and the client's `Config` lacks those of newer servers. So the node keeps
        // the settings as JSON, to lose none of them.
        let described: Value = match request(jetstream, "INFO", self.name(), &()).await {
            Err(error) if is_missing_stream(&error) => {
                let created = self.create(client).await;
                asked_at = Instant::now();
                // An error does not matter if another node has created the stream.
                request(jetstream, "INFO", self.name(), &()).await.map_err(|error| created.err().unwrap_or(error))?
            }
            described => described?,
        };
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
        match self.adjust(client, &described["config"], &mut config, state.bytes).await {
            Err(error) if space::is_exceeded(&*error) => problems.push(oversized(&config, &error)),
            Err(error) => problems.push(format!("NATS refuses to change it: {error}")),
            // A single server keeps its number of replicas. NATS 2.9 would accept a higher number, and then lose the
            // stream when it restarts.
            Ok(()) if cluster.is_none() => {}
            Ok(()) => {
                if let Err(error) = self.add_replicas(client, &described["config"], &mut config).await {
                    problems.push(format!("NATS refuses more replicas: {error}"));
                }
            }
        }
        self.add_shortcomings(&config, &mut problems);
        if let Some(reason) = why_not_purge(jetstream, &config) {
            problems.push(format!("nodes cannot trim it, as {reason}"));
        }
        self.warn(problems);
        *self.seen.lock() = Some(config);
        Ok(StreamLook { asked_at, state })
    }

    async fn create(&self, client: &NatsClient) -> Result<(), Fault> {
        let at = *self.create_at.lock().get_or_insert_with(|| Instant::now() + DELETION_TIME);
        tokio::join!(sleep_until(at), self.read_account(client));
        self.limits.lock().is_refused = false;
        let mut config = with_limits(self.settings.clone(), Duration::ZERO, 0);
        let wanted = self.updated(&config, 0);
        self.reserve(client, "CREATE", &serde_json::to_value(&wanted)?, &mut config, wanted).await
    }

    /// Sets the limits that this node wants, in NATS and in `config`. `settings` is `config` as NATS has sent it.
    async fn adjust(
        &self,
        client: &NatsClient,
        settings: &Value,
        config: &mut Config,
        stored_bytes: u64,
    ) -> Result<(), Fault> {
        // Before the stream grows, refresh the account's free space, on which the result of `updated` depends.
        if self.updated(config, stored_bytes).max_bytes > config.max_bytes {
            self.read_account(client).await;
        }
        let mut updated = self.updated(config, stored_bytes);
        if updated.max_bytes > config.max_bytes {
            match self.reserve(client, "UPDATE", settings, config, updated).await {
                Err(error) if space::is_exceeded(&*error) => self.limits.lock().is_refused = true,
                reserved => return reserved,
            }
            // NATS has no space for a larger stream. Keep its size, but still set its age.
            updated = self.updated(config, stored_bytes);
        }

        // If the node cannot read the account's limits, only a refused update shows that NATS has overbooked the
        // account. So the first look then sends an update even if it changes nothing.
        let is_first_look = self.seen.lock().is_none();
        if updated != *config || (is_first_look && self.has_own_limits(config) && self.may_overbook(client, config)) {
            write(&client.jetstream, "UPDATE", settings, &updated).await?;
            *config = updated;
        }
        Ok(())
    }

    /// Creates or enlarges the stream, and records each change in `config`. If the `wanted` size is refused, this asks
    /// for less, and leaves half of what it gets to other streams. `verb` is `CREATE` or `UPDATE`.
    async fn reserve(
        &self,
        client: &NatsClient,
        verb: &str,
        settings: &Value,
        config: &mut Config,
        wanted: Config,
    ) -> Result<(), Fault> {
        let with_size = |bytes| with_limits(wanted.clone(), wanted.max_age, bytes);
        let current_bytes = config.max_bytes;

        // Ask for less and less, until NATS grants a size.
        let mut asked_bytes = self.first_size_to_ask(config, wanted.max_bytes);
        let mut was_refused = false;
        while let Err(error) = write(&client.jetstream, verb, settings, &with_size(asked_bytes)).await {
            if !space::is_exceeded(&*error) {
                return Err(error);
            }
            match space::smaller(asked_bytes, current_bytes, self.may_overbook(client, config)) {
                Some(smaller) => asked_bytes = smaller,
                None => return Err(error),
            }
            was_refused = true;
        }
        *config = with_size(asked_bytes);

        // After a refusal, space is scarce, so give half of the granted size back for other streams.
        let kept_bytes = if was_refused { asked_bytes / 2 } else { asked_bytes };
        self.limits.lock().is_refused = kept_bytes < wanted.max_bytes;
        if kept_bytes < asked_bytes {
            write(&client.jetstream, "UPDATE", settings, &with_size(kept_bytes)).await?;
            *config = with_size(kept_bytes);
        }
        Ok(())
    }

    /// Returns `wanted_bytes`, unless the account is known to lack that space. Then it returns half of the available
    /// space, but no less than the stream's current size.
    fn first_size_to_ask(&self, config: &Config, wanted_bytes: i64) -> i64 {
        let Some(free_bytes) = self.space(config).free_bytes else { return wanted_bytes };
        // At least 2, so that half of it is not 0, which NATS would take for "no limit".
        let available_bytes = config.max_bytes.saturating_add(free_bytes).max(2);
        if available_bytes >= wanted_bytes {
            return wanted_bytes;
        }
        config.max_bytes.max(available_bytes / 2)
    }

    /// Adds the replicas that this node wants, once the stream is small enough for the account to hold them.
    async fn add_replicas(&self, client: &NatsClient, settings: &Value, config: &mut Config) -> Result<(), Fault> {
        if config.num_replicas >= self.settings.num_replicas {
            return Ok(());
        }
        self.read_account(client).await;
        // After a refusal, the stream has over a quarter of the account, which may not hold the replicas.
        let is_risky = self.may_overbook(client, config) && self.limits.lock().is_refused;
        if !is_risky && self.space(config).max_bytes.is_none_or(|most| config.max_bytes <= most) {
            let updated = Config { num_replicas: self.settings.num_replicas, ..config.clone() };
            write(&client.jetstream, "UPDATE", settings, &updated).await?;
            *config = updated;
        }
        Ok(())
    }

    /// Whether neither NATS nor this node can be relied on to count the replicas against the account's limit.
    fn may_overbook(&self, client: &NatsClient, config: &Config) -> bool {
        let replicas = config.num_replicas.max(self.settings.num_replicas);
        self.account.lock().is_null() && space::may_overbook(&client.nats, replicas)
    }

    /// Whether this node may change the stream's size: no operator has set it, and NATS has not refused a larger one.
    fn may_resize(&self, config: &Config) -> bool {
        self.has_own_limits(config) && !self.limits.lock().is_refused
    }

    /// Whether a node has set the limits in `config`, and not an operator. Nodes up to `8addc163` write no description,
    /// so their limits count as set by a node if they equal the limits that this node wants.
    fn has_own_limits(&self, config: &Config) -> bool {
        Some(describe(config)) == config.description.clone().or(self.wanted().description)
    }

    /// Returns the `current` settings of the stream with the limits that this node wants and may set.
    fn updated(&self, current: &Config, stored_bytes: u64) -> Config {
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

    /// Adds a message to `problems` for each setting in `config` that falls short of what the histories need.
    fn add_shortcomings(&self, config: &Config, problems: &mut Vec<String>) {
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
    fn warn(&self, problems: Vec<String>) {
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
fn oversized(config: &Config, error: &Fault) -> String {
    let Config { name, max_bytes, num_replicas, .. } = config;
    format!(
        "it reserves {num_replicas} x {max_bytes} bytes, more than NATS has for it, so NATS refuses every change \
         ({error}). Let the user publish to $JS.API.INFO. Then raise the account's limit until a restarted node has \
         shrunk the stream to WINGBEAT_SHARED_LOG_SIZE, or run `nats stream rm {name}` while nodes run, which \
         empties the histories"
    )
}

/// Returns the reason if a node cannot purge the oldest entries of a stream.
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

/// The inverse of `with_overhead`: how many bytes of entries a stream of this size holds. `None` if it has no limit.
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

/// Creates or updates the stream with `settings`, but takes those that a node may change from `updated`.
async fn write(jetstream: &Context, verb: &str, settings: &Value, updated: &Config) -> Result<(), Fault> {
    let mut settings = settings.clone();
    let mut changed = serde_json::to_value(updated)?;
    for name in ["max_age", "max_bytes", "num_replicas", "description"] {
        settings[name] = changed[name].take();
    }
    request::<Value>(jetstream, verb, &updated.name, &settings).await.map(drop)
}

/// Makes a request about the stream `name`.
pub(crate) async fn request<T: DeserializeOwned>(
    jetstream: &Context,
    verb: &str,
    name: &str,
    body: &impl Serialize,
) -> Result<T, Fault> {
    let body = serde_json::to_value(body)?;
    // All answers pass through `Value`, so that the request and the large parser of `Info` are compiled only once.
    match jetstream.request(format!("STREAM.{verb}.{name}"), &body).await? {
        Response::<Value>::Ok(answer) => Ok(T::deserialize(&answer)?),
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
        assert_eq!(node.updated(&same, 0), node.wanted());
        assert_eq!(node.updated(&other, 0), other);
    }

    #[test]
    fn a_node_lowers_the_limits_only_when_it_knows_those_of_the_others() {
        let (node, [short, long]) = (stream(2, 1), [1, 3].map(|hours| stream(hours, 1).wanted()));
        node.set_limits(None);
        assert_eq!([node.updated(&short, 0), node.updated(&long, 0)], [node.wanted(), long.clone()]);
        node.set_limits(Some(LogLimits::new(short.max_age, 4_000)));
        assert_eq!((node.updated(&long, 0), node.is_outdated()), (short, true));
    }

    #[test]
    fn each_setting_that_falls_short_is_named() {
        let node = stream(1, 3);
        let wanted = || Config { duplicate_window: DEDUPLICATION_PERIOD, ..node.wanted() };
        for (config, expected) in [
            (wanted(), ""),
            (Config { max_age: Duration::ZERO, max_bytes: -1, num_replicas: 5, ..wanted() }, ""),
            (Config { max_age: DEDUPLICATION_PERIOD, ..wanted() }, "expected a max_age of 3600s or more, it has 120s"),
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
            let mut problems = Vec::new();
            node.add_shortcomings(&config, &mut problems);
            assert_eq!(problems.concat(), expected);
        }
    }
}
