//! Exchanges broadcasts with the nodes of a Phoenix application. Phoenix nodes all publish on one channel of Redis. A
//! Wingbeat node uses that channel in addition to its own channels, so the Wingbeat cluster works as it does without
//! Phoenix.

mod bridge;
mod drops;
pub(crate) mod format;
pub(crate) mod tracker;

pub(crate) use bridge::PhoenixBridge;
use format::StructFields;

/// A Phoenix application whose PubSub uses `phoenix_pubsub_redis` 3. Its broadcasts and its `disconnect` reach the
/// clients of this endpoint, and those of this endpoint reach its clients.
///
/// ```no_run
/// # use wingbeat_channels::{Config, Endpoint};
/// # use wingbeat_redis::{Phoenix, Redis};
/// let phoenix = Phoenix::new("MyApp.PubSub").with_struct("MyApp.User", ["id", "name"]);
/// let endpoint = Endpoint::new(Config::new()).with_adapter(Redis::connect("redis://10.0.0.5").with_phoenix(phoenix));
/// ```
///
/// A packet from Phoenix may be four times as large as the [limit for a
/// broadcast](crate::Redis::with_max_envelope_bytes), both before and after decompression. In both directions, a
/// payload may nest 256 levels deep, and an integer may have 1,024 digits. The node drops broadcasts beyond these
/// limits, [counts](wingbeat_channels::ChannelStats::phoenix_dropped) them, and logs each reason once a minute.
///
/// The node also drops a broadcast from Phoenix if its field `topic` differs from the PubSub topic that it came on, or
/// if a key of a map is not an atom, a string, a number, a date or a time of day.
///
/// A broadcast of this node reaches only Wingbeat's clients if it has a float beyond 1.8e308, or if it is binary and its
/// topic or event has over 255 bytes. The node repairs JSON that would crash Phoenix: it keeps only the last of two
/// equal keys, and replaces an unpaired UTF-16 surrogate with U+FFFD.
///
/// To Phoenix, this node has the name `"wingbeat:CLUSTER:NODE"`, which `direct_broadcast` takes as a string.
#[derive(Clone, Debug)]
pub struct Phoenix {
    pubsub: String,
    structs: StructFields,
    presence: Option<String>,
    atom_keys: Vec<String>,
}

impl Phoenix {
    /// `pubsub` is the `name` of the application's `Phoenix.PubSub`, such as `MyApp.PubSub`.
    #[must_use]
    pub fn new(pubsub: &str) -> Self {
        Self { pubsub: module(pubsub), structs: StructFields::default(), presence: None, atom_keys: Vec::new() }
    }

    /// Lists the fields that clients get of a struct, as `@derive {Jason.Encoder, only: [..]}` does in Elixir. A struct
    /// travels with all its fields, also the secret ones, so the node drops a broadcast with a struct that is not
    /// listed. `DateTime`, `NaiveDateTime`, `Date`, `Time`, `Decimal` and `Jason.OrderedObject` need no list.
    #[must_use]
    pub fn with_struct(mut self, name: &str, fields: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.structs.insert(module(name), fields.into_iter().map(Into::into).collect());
        self
    }

    /// Shares presences with this module of `Phoenix.Presence`, such as `MyAppWeb.Presence`. Default: each side lists
    /// only its own users.
    ///
    /// In Elixir, the key of each presence from this node is a string. The keys within its meta are strings, too,
    /// except `:phx_ref` and `:phx_ref_prev`. **So a `fetch/2` that reads `meta.id` crashes the Tracker of Phoenix.**
    /// Name such keys in [`with_meta_atom_keys`](Self::with_meta_atom_keys).
    ///
    /// Topics in which [clients get no list](wingbeat_channels::presence::PresenceOptions::count_only)
    /// are not sent to Phoenix. The node leaves out a presence, with a warning, if it cannot be converted, or exceeds:
    ///
    /// - the topic's [limits](wingbeat_channels::presence::PresenceOptions) for a key and a meta;
    /// - 16 MiB for all presences of this node, where each takes about 170 bytes plus its meta;
    /// - 256 MiB for all presences of Phoenix, 64 MiB for those of one node, or 256 nodes.
    ///
    /// Before a new node is ready, it waits 1 s to discover the Phoenix nodes, and at most 10 s for their presences. If
    /// the Tracker has a shorter `broadcast_period` than the default, the node sends its heartbeats as often. Phoenix
    /// forgets the users of a crashed node sooner if it restarts under the [same name](crate::Redis::with_node_name).
    ///
    /// If the Tracker has a `pool_size` above 1, or sends a message in an unknown format, the node logs a warning and
    /// stops sharing presences until it restarts. Broadcasts continue.
    #[must_use]
    pub fn with_presence(mut self, name: &str) -> Self {
        self.presence = Some(module(name));
        self
    }

    /// Sends these keys of a presence's meta to Phoenix as atoms, at any depth, so that Elixir code can read `meta.id`.
    /// Default: all keys are strings. Clients get the same JSON either way, and payloads of broadcasts keep their
    /// strings.
    ///
    /// ```
    /// # use wingbeat_redis::Phoenix;
    /// let phoenix = Phoenix::new("MyApp.PubSub").with_presence("MyAppWeb.Presence").with_meta_atom_keys(["id"]);
    /// ```
    ///
    /// The endpoint does not start if a key is `__struct__`, `phx_ref` or `phx_ref_prev`, or has over 255 bytes.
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
