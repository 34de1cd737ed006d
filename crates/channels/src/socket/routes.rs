//! The routes from topics to channels, and their options for rate limits and slow clients. The first route that matches
//! wins, so their order counts. `channel/routes.rs` has the methods that add a channel.

use std::any::{Any, type_name};
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use wingbeat_phoenix::hooks::TopicPattern;

use super::Socket;
#[cfg(feature = "typescript")]
use super::declared_types::ChannelTypes;
use crate::delivery::{SlowPolicy, WhenSlow};
use crate::limits::Rate;
use crate::telemetry::RouteHistograms;

/// A socket's routes, which map topics to channel types. The first matching route wins.
///
/// ```
/// # use wingbeat_channels::*;
/// # fn example<S: Socket, Lobby: Channel<Socket = S>, Chat: Channel<Socket = S>>(routes: &mut Routes<S>) {
/// // In `Socket::channels`:
/// routes.channel::<Lobby>("chat:lobby"); // first, because "chat:*" matches this topic, too
/// routes.channel::<Chat>("chat:*");
/// # }
/// ```
pub struct Routes<S: Socket> {
    pub(crate) table: RouteTable,
    socket: PhantomData<fn(S)>,
}

/// The routes of a socket of any type.
pub(crate) struct RouteTable {
    socket_name: &'static str,
    routes: Vec<Route>,
}

/// A topic pattern, and how to join its channel.
pub(crate) struct Route {
    pattern: TopicPattern,
    /// The function that begins the channel's `join`. Its type belongs to `channel/routes.rs`, a layer above.
    pub(crate) join: Box<dyn Any + Send + Sync>,
    /// Whether the route's channel intercepts broadcasts.
    intercepts: bool,
    pub(crate) assigns: Option<Box<dyn Any + Send + Sync>>,
    options: RouteOptions,
    /// How the route's broadcasts are dropped for slow clients; `None` if they never are.
    pub(crate) slow: Option<Arc<SlowPolicy>>,
    pub(crate) histograms: RouteHistograms,
    /// Whether any channel of this route has asked a client a question. Until then, `phx_answer` is an event like any
    /// other.
    pub(crate) has_asked: AtomicBool,
}

/// Options for one route, as returned by [`Routes::channel`].
///
/// ```
/// # use wingbeat_channels::{Channel, Rate, Routes, Socket, WhenSlow};
/// # fn channels<S: Socket, Quotes: Channel<Socket = S>, ChatChannel: Channel<Socket = S>>(routes: &mut Routes<S>) {
/// routes.channel::<Quotes>("quotes:*").with_when_slow(WhenSlow::latest_by_field("symbol"));
/// let route = routes.channel::<ChatChannel>("chat:*");
/// route.with_rate_limit(Rate::per_second(20)).with_event_rate_limit("upload", Rate::per_minute(3));
/// # }
/// ```
#[derive(Clone, Debug, Default)]
pub struct RouteOptions {
    slow: SlowPolicy,
    topic: Option<Rate>,
    events: Vec<(Box<str>, Rate)>,
    #[cfg(feature = "typescript")]
    types: ChannelTypes,
}

impl RouteOptions {
    /// Sets what happens to broadcasts if a client reads too slowly. Default: [`WhenSlow::Disconnect`].
    pub fn with_when_slow(&mut self, when_slow: WhenSlow) -> &mut Self {
        self.slow.when_slow = when_slow;
        self
    }

    /// Limits how many of a topic's broadcasts can be queued for one client before the server starts dropping them.
    ///
    /// Default: 256 messages and 256 KiB. Across all of a connection's topics, the total stays below 1,024 messages and
    /// 1 MiB.
    pub fn with_max_unsent_broadcasts(&mut self, messages: usize, bytes: usize) -> &mut Self {
        self.slow.max_messages = messages;
        self.slow.max_bytes = bytes;
        self
    }

    /// Adds events whose broadcasts must never be dropped.
    ///
    /// If a client is too slow to receive these events, the server disconnects it. `presence_state`, `presence_diff`
    /// and `presence_count` are always treated this way.
    pub fn with_never_dropped(&mut self, events: impl IntoIterator<Item = impl Into<Box<str>>>) -> &mut Self {
        self.slow.never_dropped.extend(events.into_iter().map(Into::into));
        self
    }

    /// Drops only the broadcasts of these events, and treats all others as [never dropped](Self::with_never_dropped).
    pub fn with_only_dropped(&mut self, events: impl IntoIterator<Item = impl Into<Box<str>>>) -> &mut Self {
        self.slow.only_dropped.get_or_insert_default().extend(events.into_iter().map(Into::into));
        self
    }

    /// Sets whether the server tells a slow client how many broadcasts it missed.
    ///
    /// Default: `true`. The client receives a [`DROPPED`](crate::DROPPED) event once it resumes reading. Clients that
    /// don't recognize the event ignore it.
    pub fn with_drop_reports(&mut self, reports_drops: bool) -> &mut Self {
        self.slow.reports_drops = reports_drops;
        self
    }

    /// Limits how often one client can push to one topic on this route, counting all events together.
    ///
    /// Default: no limit. The `reauth` event is counted separately, at the same rate unless you give it [its
    /// own](Self::with_event_rate_limit).
    ///
    /// The server keeps one token bucket for each limited topic and event. A bucket outlives its channel, so leaving
    /// and rejoining doesn't reset the limit. A client can have four times as many buckets as its channels could need
    /// at one time. Above that limit, the server rejects pushes that need a new bucket until an old bucket has
    /// refilled.
    pub fn with_rate_limit(&mut self, rate: Rate) -> &mut Self {
        self.topic = Some(rate);
        self
    }

    /// Limits how often one client can push `event` to one topic on this route.
    ///
    /// These pushes also count toward [`with_rate_limit`](Self::with_rate_limit).
    pub fn with_event_rate_limit(&mut self, event: impl Into<Box<str>>, rate: Rate) -> &mut Self {
        self.events.push((event.into(), rate));
        self
    }

    /// Declares the types of the messages of this route, for [`typescript::write`](crate::typescript::write).
    #[cfg(feature = "typescript")]
    pub fn with_types(&mut self, types: ChannelTypes) -> &mut Self {
        self.types = types;
        self
    }

    pub(crate) fn topic_rate(&self) -> Option<Rate> {
        self.topic
    }

    pub(crate) fn event_rate(&self, event: &str) -> Option<Rate> {
        self.events.iter().find(|(name, _)| **name == *event).map(|(_, rate)| *rate)
    }
}

impl<S: Socket> Routes<S> {
    pub(crate) fn declared() -> RouteTable {
        let table = RouteTable { socket_name: type_name::<S>(), routes: Vec::new() };
        let mut routes = Self { table, socket: PhantomData };
        S::channels(&mut routes);
        routes.table.finish()
    }
}

impl RouteTable {
    /// Copies each route's policy for slow clients out of its options. This must be done last, because the application
    /// sets the options after it has added the route.
    fn finish(mut self) -> Self {
        for route in &mut self.routes {
            route.slow = route.options.slow.drops().then(|| Arc::new(route.options.slow.clone()));
        }
        self
    }

    #[track_caller]
    pub(crate) fn add(
        &mut self,
        pattern: &str,
        join: Box<dyn Any + Send + Sync>,
        intercepts: bool,
        assigns: Option<Box<dyn Any + Send + Sync>>,
    ) -> &mut RouteOptions {
        let options = RouteOptions::default();
        let histograms = RouteHistograms::new(self.socket_name, pattern);
        let pattern = TopicPattern::parse(pattern).unwrap_or_else(|error| panic!("{error}"));
        let has_asked = AtomicBool::new(false);
        self.routes.push(Route { pattern, join, intercepts, assigns, options, slow: None, histograms, has_asked });
        &mut self.routes.last_mut().expect("it was just added").options
    }

    /// The name of the socket's type.
    pub(crate) fn socket_name(&self) -> &'static str {
        self.socket_name
    }

    /// All patterns, for the log: `chat:*, lobby`.
    pub(crate) fn patterns(&self) -> String {
        self.routes.iter().map(|route| route.pattern.to_string()).collect::<Vec<_>>().join(", ")
    }

    /// The patterns in their order, with the types of their messages.
    #[cfg(feature = "typescript")]
    pub(crate) fn types(&self) -> impl Iterator<Item = (&TopicPattern, &ChannelTypes)> {
        self.routes.iter().map(|route| (&route.pattern, &route.options.types))
    }

    /// The patterns whose channels intercept broadcasts.
    pub(crate) fn intercepting(&self) -> impl Iterator<Item = &TopicPattern> {
        self.routes.iter().filter(|route| route.intercepts).map(|route| &route.pattern)
    }

    pub(crate) fn find(&self, topic: &str) -> Option<&Route> {
        self.routes.iter().find(|route| route.pattern.matches(topic))
    }

    /// How broadcasts are dropped for slow clients in the topic that clients call `name`; `None` if they never are.
    pub(crate) fn slow(&self, name: &str) -> Option<&Arc<SlowPolicy>> {
        self.find(name)?.slow.as_ref()
    }

    /// The options of the topic that clients call `name`.
    pub(crate) fn options(&self, name: &str) -> Option<&RouteOptions> {
        Some(&self.find(name)?.options)
    }

    /// The highest number of token buckets that one topic needs: one for the topic's rate limit, and one for each event
    /// with a rate limit.
    pub(crate) fn max_buckets_per_topic(&self) -> usize {
        let buckets = |route: &Route| route.options.events.len() + usize::from(route.options.topic.is_some());
        self.routes.iter().map(buckets).max().unwrap_or_default()
    }

    /// Whether any route has a rate limit.
    pub(crate) fn are_limited(&self) -> bool {
        self.max_buckets_per_topic() > 0
    }
}
