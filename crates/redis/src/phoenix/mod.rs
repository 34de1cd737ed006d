//! Exchanges broadcasts with the nodes of a Phoenix application. Phoenix nodes all publish on one channel of Redis. A
//! Wingbeat node uses that channel in addition to its own channels, so the Wingbeat cluster works as it does without
//! Phoenix.

mod bridge;
mod drops;
pub(crate) mod format;
pub(crate) mod tracker;

pub(crate) use bridge::PhoenixBridge;
use format::StructFields;

/// Settings for exchanging broadcasts with a Phoenix application that uses version 3 of `phoenix_pubsub_redis`.
///
/// ```no_run
/// # use wingbeat_channels::{Config, Endpoint};
/// # use wingbeat_redis::{Phoenix, Redis};
/// let phoenix = Phoenix::new("MyApp.PubSub").with_struct("MyApp.User", ["id", "name"]);
/// let endpoint = Endpoint::new(Config::new()).with_adapter(Redis::connect("redis://10.0.0.5").with_phoenix(phoenix));
/// ```
///
/// Broadcasts and `disconnect` calls on either side reach the clients on both. Phoenix knows this node by the name
/// `"wingbeat:CLUSTER:NODE"`, which you can pass to `direct_broadcast` as a string.
///
/// # Payloads from Phoenix
/// Phoenix sends payloads through Redis as Erlang terms. The node converts each payload to the same JSON that Elixir's
/// Jason library would produce, with dates, times and decimals as strings. It drops a broadcast in any of these cases:
///
/// - The payload is neither a map nor `{:binary, bytes}`.
/// - The payload exceeds the [size limit for a broadcast](crate::Redis::with_max_envelope_bytes), 1 MiB by default.
/// - A value is a tuple, a pid or invalid UTF-8.
/// - A map has a key that isn't an atom, a string, a number, a date or a time of day.
/// - The payload contains a struct you haven't [declared](Self::with_struct).
/// - The broadcast uses a reserved event name, such as `phx_close`.
/// - The broadcast's `topic` field differs from the PubSub topic it arrived on.
///
/// # Payloads to Phoenix
/// A broadcast from this node reaches only Wingbeat's clients if its payload is JSON other than an object, if it contains
/// a float beyond 1.8e308, or if it's binary and its topic or event is longer than 255 bytes.
///
/// The node repairs JSON that would crash Phoenix. It keeps only the last of any duplicate keys, and replaces an
/// unpaired UTF-16 surrogate with U+FFFD.
///
/// # Limits
/// A packet from Phoenix can be up to four times the
/// [size limit for a broadcast](crate::Redis::with_max_envelope_bytes), both before and after decompression. In both
/// directions, a payload can be nested up to 256 levels deep, and an integer can have up to 1,024 digits.
///
/// The node drops broadcasts that exceed these limits, [counts](wingbeat_channels::ChannelStats::phoenix_dropped) them,
/// and logs each reason once a minute.
#[derive(Clone, Debug)]
pub struct Phoenix {
    pubsub: String,
    structs: StructFields,
    presence: Option<String>,
    atom_keys: Vec<String>,
}

impl Phoenix {
    /// Creates the settings for the application whose `Phoenix.PubSub` has the name `pubsub`, such as `MyApp.PubSub`.
    #[must_use]
    pub fn new(pubsub: &str) -> Self {
        Self { pubsub: module(pubsub), structs: StructFields::default(), presence: None, atom_keys: Vec::new() }
    }

    /// Declares a struct and the fields that clients are allowed to see, as `@derive {Jason.Encoder, only: [..]}` does
    /// in Elixir.
    ///
    /// Phoenix sends all of a struct's fields to Redis, including secret ones, so the node drops any broadcast that
    /// contains an undeclared struct. You don't need to declare `DateTime`, `NaiveDateTime`, `Date`, `Time`, `Decimal`
    /// or `Jason.OrderedObject`.
    #[must_use]
    pub fn with_struct(mut self, name: &str, fields: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.structs.insert(module(name), fields.into_iter().map(Into::into).collect());
        self
    }

    /// Shares presence with the named `Phoenix.Presence` module, such as `MyAppWeb.Presence`. By default, each side
    /// lists only its own users.
    ///
    /// In Elixir, each presence from this node has a string as its key. The keys in its meta are also strings, except
    /// for `:phx_ref` and `:phx_ref_prev`. **A `fetch/2` that reads `meta.id` therefore crashes Phoenix's Tracker**,
    /// unless you list that key in [`with_meta_atom_keys`](Self::with_meta_atom_keys).
    ///
    /// Topics in which [clients don't receive the list](wingbeat_channels::presence::PresenceOptions::count_only)
    /// aren't sent to Phoenix.
    ///
    /// # Limits
    /// The node skips a presence and logs a warning if the presence can't be converted. For a presence from Phoenix,
    /// the key must be a string, an integer or an atom, and the meta can't contain tuples or
    /// [undeclared structs](Self::with_struct).
    ///
    /// It does the same if the presence would exceed one of these limits:
    ///
    /// - the topic's [limits](wingbeat_channels::presence::PresenceOptions) for a key and a meta
    /// - 16 MiB for all of this node's presences, each of which takes about 170 bytes plus its meta (enough for about
    ///   70,000 small presences)
    /// - 256 MiB for all presences from Phoenix, 64 MiB for those from one Phoenix node, or 256 Phoenix nodes
    ///
    /// If the Tracker has a `pool_size` greater than 1 or sends a message in an unknown format, the node logs a warning
    /// and stops sharing presence until it restarts. It continues to exchange broadcasts.
    ///
    /// # Delays
    /// When a user joins, leaves or updates their meta, the change takes about 1.5 seconds to reach the other side. If
    /// a message between the servers is lost, a user can be missing from a presence list, or be listed twice, for about
    /// 20 seconds.
    ///
    /// After a Wingbeat node crashes or a Phoenix node stops, the other side keeps listing that node's users for up to
    /// about 30 seconds. Phoenix removes a crashed node's users sooner if the node restarts with the
    /// [same name](crate::Redis::with_node_name).
    ///
    /// Before a new node becomes ready, it waits 1 second to discover the Phoenix nodes, and up to 10 seconds for their
    /// presences. If the Tracker's `broadcast_period` is shorter than the default, the node sends its heartbeats at the
    /// same rate.
    #[must_use]
    pub fn with_presence(mut self, name: &str) -> Self {
        self.presence = Some(module(name));
        self
    }

    /// Sends these keys in a presence's meta to Phoenix as atoms, so that Elixir code can read `meta.id`. By default,
    /// all keys are strings.
    ///
    /// ```
    /// # use wingbeat_redis::Phoenix;
    /// let phoenix = Phoenix::new("MyApp.PubSub").with_presence("MyAppWeb.Presence").with_meta_atom_keys(["id"]);
    /// ```
    ///
    /// The keys are converted at any depth. Clients receive the same JSON either way, and broadcast payloads keep their
    /// string keys.
    ///
    /// The endpoint fails to start if a key is `__struct__`, `phx_ref` or `phx_ref_prev`, or is longer than 255 bytes.
    #[must_use]
    pub fn with_meta_atom_keys(mut self, keys: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.atom_keys.extend(keys.into_iter().map(Into::into));
        self
    }
}

/// The atom of a module, from its name in Elixir source.
fn module(name: &str) -> String {
    let name = name.trim().trim_start_matches(':');
    format!("Elixir.{}", name.strip_prefix("Elixir.").unwrap_or(name))
}
