//! Observers of sockets and channels, to test or inspect an application.

use std::fmt;
use std::time::Duration;

use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::Closed;
use wingbeat_transport::observer::Redaction;
use wingbeat_transport::options::DrainRound;
use wingbeat_transport::workers::ConnectionId;

use super::filter;
use crate::limits::Limit;
use crate::params::Params;
use crate::reason::Reason;
use crate::refusal::Refusal;

/// Receives events from all of an endpoint's sockets and channels.
///
/// Add an observer with [`Endpoint::with_observer`](crate::Endpoint::with_observer). To observe the frames and
/// connections underneath the channels, implement [`wingbeat_transport::observer::Observer`] instead.
///
/// Each callback runs on the thread where the event happens, which is usually a worker, so it must not block. Copy any
/// data you want to keep. Secrets in the events aren't masked. If a callback panics, the server logs an error and
/// continues.
pub trait Observer: Send + Sync + 'static {
    /// Called after [`Socket::connect`](crate::Socket::connect) ends.
    fn handle_connect(&self, connect: &ObservedConnect<'_>) {
        let _ = connect;
    }

    /// Called after [`Channel::join`](crate::Channel::join) ends.
    fn handle_join(&self, join: &ObservedJoin<'_>) {
        let _ = join;
    }

    /// Called after [`Channel::handle_in`](crate::Channel::handle_in) ends.
    fn handle_push(&self, push: &ObservedPush<'_>) {
        let _ = push;
    }

    /// Called when a channel or an [`EndpointHandle`](crate::EndpointHandle) on this node broadcasts to `topic`.
    ///
    /// This includes disconnects and kicks, but not broadcasts sent
    /// [only to another node](crate::EndpointHandle::direct_broadcast). Only the sending node reports a broadcast. The
    /// callback runs before delivery, which can still fail for some members.
    fn handle_broadcast(&self, topic: &Topic, event: &str, payload: &Payload) {
        let _ = (topic, event, payload);
    }

    /// Called after [`Channel::terminate`](crate::Channel::terminate) ends, when the channel is gone.
    fn handle_terminate(&self, terminate: &ObservedTerminate<'_>) {
        let _ = terminate;
    }

    /// Called when a client exceeds a rate limit, whether it was rejected or
    /// [only counted](crate::RateLimits::with_dry_run).
    fn handle_limit(&self, limit: &ObservedLimit<'_>) {
        let _ = limit;
    }

    /// Called after the server has dropped broadcasts to `topic` for a slow client. `count` is the number dropped since
    /// the previous call.
    ///
    /// The callback runs when the client resumes reading or disconnects. It doesn't run if the client has left the
    /// topic in the meantime. For a count of all dropped broadcasts without this delay, see
    /// [`ChannelStats::dropped`](crate::ChannelStats::dropped).
    fn handle_drop(&self, connection: ConnectionId, topic: &Topic, count: u64) {
        let _ = (connection, topic, count);
    }

    /// Called after a client disconnects.
    fn handle_disconnect(&self, connection: ConnectionId, closed: &Closed) {
        let _ = (connection, closed);
    }

    /// Called during a drain, each time a worker has closed a batch of a socket's connections. `socket` is the name of
    /// the socket's type.
    fn handle_drain(&self, socket: &'static str, round: &DrainRound) {
        let _ = (socket, round);
    }
}

/// How a callback ended.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Verdict<'a> {
    /// The callback succeeded.
    Ok,
    /// The callback rejected the client.
    Refused(&'a Refusal),
    /// The callback panicked, or was canceled because an overloaded worker couldn't accept its push.
    Crashed,
    /// The callback took longer than its timeout.
    TimedOut,
    /// The callback was canceled because the client left or disconnected.
    Abandoned,
}

impl<'a> Verdict<'a> {
    /// The verdict for the result of a callback. `result` is `None` if the callback panicked.
    pub(crate) fn of<T>(result: Option<&'a Result<T, Refusal>>) -> Self {
        match result {
            Some(Ok(_)) => Self::Ok,
            Some(Err(refusal)) => Self::Refused(refusal),
            None => Self::Crashed,
        }
    }
}

impl Verdict<'_> {
    /// The verdict for a callback that cannot refuse a client. `result` is `None` if the callback panicked.
    #[inline]
    pub(crate) fn of_caught<T>(result: Option<&T>) -> Self {
        if result.is_some() { Self::Ok } else { Self::Crashed }
    }

    /// Returns the name used in the log, such as `timed_out`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Refused(_) => "refused",
            Self::Crashed => "crashed",
            Self::TimedOut => "timed_out",
            Self::Abandoned => "abandoned",
        }
    }
}

/// A client's attempt to connect.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ObservedConnect<'a> {
    /// The name of the socket's type.
    pub socket: &'static str,
    /// The transport that the client used: `websocket`, `longpoll` or `sse`.
    pub transport: &'static str,
    /// The protocol version that the client requested, or `1.0.0` if it didn't specify one.
    pub vsn: &'a str,
    /// The serializer for this version.
    pub serializer: &'a str,
    /// The parameters that the client sent.
    pub params: &'a Params,
    /// How long `connect` took.
    pub duration: Duration,
    /// How `connect` ended.
    pub result: Verdict<'a>,
}

/// A client's attempt to join a topic.
#[derive(Clone)]
#[non_exhaustive]
pub struct ObservedJoin<'a> {
    /// The client's connection.
    pub connection: ConnectionId,
    /// The name of the channel's type.
    pub channel: &'static str,
    /// The topic.
    pub topic: &'a Topic,
    /// The payload of the join.
    pub payload: &'a Payload,
    /// How long `join` took.
    pub duration: Duration,
    /// How `join` ended.
    pub result: Verdict<'a>,
}

/// A joined channel that has ended.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ObservedTerminate<'a> {
    /// The client's connection.
    pub connection: ConnectionId,
    /// The name of the channel's type.
    pub channel: &'static str,
    /// The topic.
    pub topic: &'a Topic,
    /// Why the channel ended.
    pub reason: &'a Reason,
    /// How long `terminate` took.
    pub duration: Duration,
    /// How `terminate` ended. This is `Abandoned` if it took longer than
    /// [`MountOptions::shutdown_grace`](crate::MountOptions::shutdown_grace).
    pub result: Verdict<'a>,
}

/// A client that has exceeded a rate limit.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ObservedLimit<'a> {
    /// The client's connection, or `None` if it isn't open yet.
    pub connection: Option<ConnectionId>,
    /// The limit that the client has exceeded.
    pub limit: Limit,
    /// The topic, exactly as the client sent it.
    pub topic: Option<&'a str>,
    /// The event, exactly as the client sent it.
    pub event: Option<&'a str>,
    /// Whether this was a dry run, in which the client was counted but not rejected.
    pub is_dry: bool,
}

/// A message that a client has pushed to a channel.
#[derive(Clone)]
#[non_exhaustive]
pub struct ObservedPush<'a> {
    /// The client's connection.
    pub connection: ConnectionId,
    /// The name of the channel's type.
    pub channel: &'static str,
    /// The topic.
    pub topic: &'a Topic,
    /// The event.
    pub event: &'a str,
    /// The payload.
    pub payload: &'a Payload,
    /// How long `handle_in` took.
    pub duration: Duration,
    /// How `handle_in` ended.
    pub result: Verdict<'a>,
}

/// Shows the payload as the log does, without secrets.
impl fmt::Debug for ObservedJoin<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ObservedJoin")
            .field("connection", &self.connection)
            .field("channel", &self.channel)
            .field("topic", &self.topic)
            .field("payload", &format_args!("{}", filter::payload(self.payload, &Redaction::default())))
            .field("duration", &self.duration)
            .field("result", &self.result)
            .finish()
    }
}

/// Shows the payload as the log does, without secrets.
impl fmt::Debug for ObservedPush<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ObservedPush")
            .field("connection", &self.connection)
            .field("channel", &self.channel)
            .field("topic", &self.topic)
            .field("event", &self.event)
            .field("payload", &format_args!("{}", filter::payload(self.payload, &Redaction::default())))
            .field("duration", &self.duration)
            .field("result", &self.result)
            .finish()
    }
}
