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
//! [`problems`] that remain. [`limits`] computes the limits to ask for, and `reserve` finds a size that NATS grants.
//!
//! Some versions of NATS *overbook* an account: they grant a size that it has space for only once, although each
//! replica needs that size. They then refuse every change of the stream, so a node takes care not to cause this.

mod limits;
mod problems;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_nats::jetstream::Context;
use async_nats::jetstream::response::Response;
use async_nats::jetstream::stream::{Config, Info, State};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize as _, Serialize};
use serde_json::Value;
use tokio::time::{Instant, sleep_until};
use wingbeat_channels::pubsub::LogLimits;
use wingbeat_engine::Fault;

use self::limits::with_limits;
use self::problems::oversized;
use crate::client::NatsClient;
use crate::records::is_missing_stream;
use crate::space;
use crate::subjects::Subjects;

/// How long JetStream recognises an entry that is appended again. The stream must keep its entries at least as long.
const DEDUPLICATION_PERIOD: Duration = Duration::from_mins(2);

/// How long a node waits before it creates a deleted stream again. NATS reports a stream as missing before it has
/// removed its folder, and would remove the files of the new stream with it.
const DELETION_TIME: Duration = Duration::from_secs(1);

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
    is_clustered: AtomicBool,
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
            is_clustered: AtomicBool::new(false),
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

    /// Whether this node has seen the stream in a NATS cluster, whose servers elect a leader for it.
    pub(crate) fn is_clustered(&self) -> bool {
        self.is_clustered.load(Ordering::Relaxed)
    }

    pub(crate) fn name(&self) -> &str {
        &self.settings.name
    }

    pub(crate) fn subject(&self) -> async_nats::Subject {
        self.subject.clone()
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

    async fn read_account(&self, client: &NatsClient) {
        if let Some(account) = client.account().await {
            *self.account.lock() = account;
        }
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
        self.is_clustered.fetch_or(cluster.is_some(), Ordering::Relaxed);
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
}

/// Returns the reason if a node cannot purge the oldest entries of a stream.
pub(crate) fn why_not_purge(jetstream: &Context, config: &Config) -> Option<&'static str> {
    // When an older replica restarts, it repeats a purge as one of all the entries that the stream had then.
    if config.num_replicas > 1 && !jetstream.client().is_server_compatible(2, 9, 19) {
        return Some("that needs NATS 2.9.19 or later for a stream with replicas");
    }
    config.deny_purge.then_some("it has deny_purge")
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
mod tests;
