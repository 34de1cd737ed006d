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

/// Gets the events of all sockets and channels of an endpoint; see
/// [`Endpoint::with_observer`](crate::Endpoint::with_observer). The trait [`wingbeat_transport::observer::Observer`] is
/// different: it gets the frames and the connections below the channels.
///
/// Each callback runs where the event happens, usually on the thread of a worker, so it must not block. Copy the data
/// that you want to keep. Secrets are not masked. If a callback panics, the server only logs an error.
pub trait Observer: Send + Sync + 'static {
    /// [`Socket::connect`](crate::Socket::connect) has ended.
    fn handle_connect(&self, connect: &ObservedConnect<'_>) {
        let _ = connect;
    }

    /// [`Channel::join`](crate::Channel::join) has ended.
    fn handle_join(&self, join: &ObservedJoin<'_>) {
        let _ = join;
    }

    /// [`Channel::handle_in`](crate::Channel::handle_in) has ended.
    fn handle_push(&self, push: &ObservedPush<'_>) {
        let _ = push;
    }

    /// A channel or an [`EndpointHandle`](crate::EndpointHandle) on this node broadcasts to `topic`. This includes
    /// disconnects and kicks, but not broadcasts [to another node only](crate::EndpointHandle::direct_broadcast).
    /// A broadcast is reported only on the node that makes it. This callback runs before the delivery, which may still
    /// fail for some members.
    fn handle_broadcast(&self, topic: &Topic, event: &str, payload: &Payload) {
        let _ = (topic, event, payload);
    }

    /// [`Channel::terminate`](crate::Channel::terminate) has ended, and the channel with it.
    fn handle_terminate(&self, terminate: &ObservedTerminate<'_>) {
        let _ = terminate;
    }

    /// A client has exceeded a rate limit, and was refused or [only counted](crate::RateLimits::with_dry_run).
    fn handle_limit(&self, limit: &ObservedLimit<'_>) {
        let _ = limit;
    }

    /// `count` broadcasts to `topic` were dropped for a slow client since the last call. This callback runs when the
    /// client reads again or has disconnected, but not if it has left the topic meanwhile.
    /// [`ChannelStats::dropped`](crate::ChannelStats::dropped) counts all dropped broadcasts, without such a delay.
    fn handle_drop(&self, connection: ConnectionId, topic: &Topic, count: u64) {
        let _ = (connection, topic, count);
    }

    /// A client has disconnected.
    fn handle_disconnect(&self, connection: ConnectionId, closed: &Closed) {
        let _ = (connection, closed);
    }

    /// A worker has closed a batch of a socket's connections because the server drains. `socket` is the socket's type.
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
    /// The client was refused.
    Refused(&'a Refusal),
    /// The callback panicked, or was cancelled because an overloaded worker could not take its push.
    Crashed,
    /// The callback took longer than its timeout.
    TimedOut,
    /// The callback was dropped before its end, because the client has left or disconnected.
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

    /// The name in the log, such as `timed_out`.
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

/// A client that has tried to connect.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ObservedConnect<'a> {
    /// The type of the socket.
    pub socket: &'static str,
    /// `websocket`, `longpoll` or `sse`.
    pub transport: &'static str,
    /// The protocol version that the client requested; `1.0.0` if it sent none.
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

/// A client that has tried to join a topic.
#[derive(Clone)]
#[non_exhaustive]
pub struct ObservedJoin<'a> {
    /// The client's connection.
    pub connection: ConnectionId,
    /// The type of the channel.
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
    /// The type of the channel.
    pub channel: &'static str,
    /// The topic.
    pub topic: &'a Topic,
    /// Why the channel ended.
    pub reason: &'a Reason,
    /// How long `terminate` took.
    pub duration: Duration,
    /// How `terminate` ended; `Abandoned` if it took longer than
    /// [`MountOptions::shutdown_grace`](crate::MountOptions::shutdown_grace).
    pub result: Verdict<'a>,
}

/// A client that has exceeded a rate limit.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ObservedLimit<'a> {
    /// The client's connection; `None` if it is not open yet.
    pub connection: Option<ConnectionId>,
    /// The limit that the client has exceeded.
    pub limit: Limit,
    /// The topic, as the client wrote it.
    pub topic: Option<&'a str>,
    /// The event, as the client wrote it.
    pub event: Option<&'a str>,
    /// Whether the client was only counted, not refused.
    pub is_dry: bool,
}

/// A message that a client has pushed to a channel.
#[derive(Clone)]
#[non_exhaustive]
pub struct ObservedPush<'a> {
    /// The client's connection.
    pub connection: ConnectionId,
    /// The type of the channel.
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
