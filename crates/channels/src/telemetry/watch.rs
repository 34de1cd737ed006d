//! Measures callbacks, and reports them to the log and to observers. This code runs for every message, so it reads no
//! clock and copies nothing unless the log or an observer needs the event.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tracing::instrument::{Instrument, Instrumented};
use tracing::{Level, Span};
use wingbeat_phoenix::{Payload, PayloadRef, RefBuf, Serializer, Topic};
use wingbeat_transport::workers::ConnectionId;

use crate::params::Params;
use crate::reason::Reason;
use crate::telemetry::level::{enabled, log_at, span_at};
use crate::telemetry::observer::{ObservedConnect, ObservedJoin, ObservedPush, ObservedTerminate, Verdict};
use crate::telemetry::tally::Tally;
use crate::telemetry::{PeerIp, Telemetry, filter, logged_id, story};

/// The prefix of Phoenix's own topics, which are not logged.
const OWN_TOPICS: &str = "phoenix";

/// Measures one call of `connect`, and reports its result. `socket` is the name of the socket's type.
pub(crate) struct ConnectWatch<'a> {
    telemetry: &'a Telemetry,
    socket: &'static str,
    begun: Option<Instant>,
    level: Option<Level>,
    span: Span,
}

impl<'a> ConnectWatch<'a> {
    pub(crate) fn begin(telemetry: &'a Telemetry, socket: &'static str, level: Option<Level>) -> Self {
        let level = enabled(level);
        let is_wanted = level.is_some() || telemetry.is_observed();
        let span = level.map_or_else(Span::none, |level| span_at!(level, "connect", socket));
        Self { telemetry, socket, begun: is_wanted.then(Instant::now), level, span }
    }

    /// Wraps the future of `connect` in this connection's `tracing` span, so that its log lines get the span's fields.
    pub(crate) fn within<F>(&self, connect: F) -> Instrumented<F> {
        connect.instrument(self.span.clone())
    }

    pub(crate) fn end(
        self,
        transport: &'static str,
        peer: PeerIp,
        params: &Params,
        serializer: &dyn Serializer,
        socket_id: Option<&str>,
        result: Verdict<'_>,
    ) {
        let Self { telemetry, socket, begun, level, span } = self;
        let tally = telemetry.shared_tally();
        match result {
            Verdict::Ok => tally.connects.increment(),
            Verdict::Crashed => tally.connects_crashed.increment(),
            _ => tally.connects_refused.increment(),
        }
        if !matches!(result, Verdict::Ok) && story::is_enabled() {
            let reason = match result {
                Verdict::Refused(_) => filter::connect_reason(result, params, &telemetry.redaction),
                _ => Some("connect crashed".into()),
            };
            story::refused_connection(socket_id, reason.as_deref(), transport, peer);
        }
        let Some(begun) = begun else { return };
        let duration = begun.elapsed();
        let vsn = params.get("vsn").unwrap_or("1.0.0");
        telemetry.notify_observers(|observer| {
            let serializer = &format!("{serializer:?}");
            observer.handle_connect(&ObservedConnect { socket, transport, vsn, serializer, params, duration, result });
        });
        let Some(level) = level else { return };
        let reason = filter::connect_reason(result, params, &telemetry.redaction);
        let params = filter::params(params, &telemetry.redaction);
        let result = failure(result);
        let what = if result.is_none() { "CONNECTED" } else { "REFUSED CONNECTION" };
        span.in_scope(|| log_at!(level, socket_id, result, reason, transport, vsn, params, ?duration, "{what}"));
    }
}

/// The channel whose callbacks are measured. `channel` is its type.
#[derive(Clone, Copy)]
pub(crate) struct WatchedChannel<'a> {
    pub(crate) telemetry: &'a Arc<Telemetry>,
    pub(crate) connection: ConnectionId,
    pub(crate) peer: &'a PeerIp,
    pub(crate) socket_id: &'a Option<Box<str>>,
    pub(crate) channel: &'static str,
    pub(crate) topic: &'a Topic,
}

/// Who needs the report of a callback.
#[derive(Clone, Copy)]
enum Audience {
    Nobody,
    OnlyObservers,
    /// The log at this level, and the observers if there are any.
    Log(Level),
}

impl WatchedChannel<'_> {
    /// Decides who gets the report of a callback whose configured log level is `level`.
    #[inline]
    fn audience(&self, level: Option<Level>) -> Audience {
        if let Some(level) = enabled(level)
            && !self.topic.starts_with(OWN_TOPICS)
        {
            return Audience::Log(level);
        }
        if self.telemetry.is_observed() { Audience::OnlyObservers } else { Audience::Nobody }
    }
}

/// Measures a running callback of a channel, if the log or an observer needs that. If this value is dropped before the
/// callback ends, it reports the callback as abandoned, or as timed out if it is a `join` past its timeout.
pub(crate) struct Watch(Option<Box<WatchedCallback>>);

struct WatchedCallback {
    begun: Instant,
    level: Option<Level>,
    span: Span,
    telemetry: Arc<Telemetry>,
    connection: ConnectionId,
    channel: &'static str,
    topic: Topic,
    payload: Payload,
    what: CallbackKind,
}

enum CallbackKind {
    /// The `join` callback, with its timeout.
    Join(Duration),
    HandleIn {
        event: Box<str>,
        message_ref: Box<str>,
    },
    Terminate(Reason),
}

impl Watch {
    /// Starts to measure a call of `join`, which may take up to `timeout`.
    #[inline]
    pub(crate) fn join(
        watched: WatchedChannel<'_>,
        level: Option<Level>,
        payload: &Payload,
        timeout: Duration,
    ) -> Self {
        match watched.audience(level) {
            Audience::Nobody => Self(None),
            Audience::OnlyObservers => Self::begin_join(watched, None, payload, timeout),
            Audience::Log(level) => Self::begin_join(watched, Some(level), payload, timeout),
        }
    }

    #[cold]
    fn begin_join(watched: WatchedChannel<'_>, level: Option<Level>, payload: &Payload, timeout: Duration) -> Self {
        let WatchedChannel { channel, topic, .. } = watched;
        let peer = watched.peer.field();
        let socket_id = watched.socket_id.as_deref().map(logged_id);
        let span = |level| span_at!(level, "join", topic = topic.as_str(), channel, peer, socket_id);
        Self::begin(watched, level, level.map_or_else(Span::none, span), payload.clone(), CallbackKind::Join(timeout))
    }

    /// Starts to measure a call of `handle_in`.
    #[inline]
    pub(crate) fn handle_in(
        watched: WatchedChannel<'_>,
        level: Option<Level>,
        event: &str,
        message_ref: &RefBuf,
        payload: PayloadRef<'_>,
    ) -> Self {
        match watched.audience(level) {
            Audience::Nobody => Self(None),
            Audience::OnlyObservers => Self::begin_handle_in(watched, None, event, message_ref, payload),
            Audience::Log(level) => Self::begin_handle_in(watched, Some(level), event, message_ref, payload),
        }
    }

    /// Returns a `Watch` that measures nothing, for a callback that neither the log nor an observer needs. `None` if
    /// one of them does need it.
    #[inline]
    pub(crate) fn unless_wanted(watched: WatchedChannel<'_>, level: Option<Level>) -> Option<Self> {
        match watched.audience(level) {
            Audience::Nobody => Some(Self(None)),
            Audience::OnlyObservers | Audience::Log(_) => None,
        }
    }

    /// Starts to measure a `handle_in` that the log or an observer needs. It is a separate, cold function, so that all
    /// other pushes stay fast.
    #[cold]
    fn begin_handle_in(
        watched: WatchedChannel<'_>,
        level: Option<Level>,
        event: &str,
        message_ref: &RefBuf,
        payload: PayloadRef<'_>,
    ) -> Self {
        let WatchedChannel { channel, topic, .. } = watched;
        let peer = watched.peer.field();
        let socket_id = watched.socket_id.as_deref().map(logged_id);
        let span = |level| span_at!(level, "handle_in", topic = topic.as_str(), channel, event, peer, socket_id);
        let what = CallbackKind::HandleIn { event: event.into(), message_ref: message_ref.as_ref().as_json().into() };
        Self::begin(watched, level, level.map_or_else(Span::none, span), payload.to_payload(), what)
    }

    /// Starts to measure a call of `terminate`. Only observers get the result; it is never logged.
    #[inline]
    pub(crate) fn terminate(watched: WatchedChannel<'_>, reason: &Reason) -> Self {
        if !watched.telemetry.is_observed() {
            return Self(None);
        }
        Self::begin(watched, None, Span::none(), Payload::empty(), CallbackKind::Terminate(reason.clone()))
    }

    fn begin(
        watched: WatchedChannel<'_>,
        level: Option<Level>,
        span: Span,
        payload: Payload,
        what: CallbackKind,
    ) -> Self {
        let WatchedChannel { telemetry, connection, channel, topic, .. } = watched;
        let telemetry = telemetry.clone();
        let topic = topic.clone();
        let begun = Instant::now();
        Self(Some(Box::new(WatchedCallback {
            begun,
            level,
            span,
            telemetry,
            connection,
            channel,
            topic,
            payload,
            what,
        })))
    }

    /// Wraps the future of the callback in its `tracing` span, so that its log lines get the span's fields.
    pub(crate) fn within<F>(&self, callback: F) -> Instrumented<F> {
        callback.instrument(self.0.as_ref().map_or_else(Span::none, |callback| callback.span.clone()))
    }

    /// Reports the end of `join` to the log and the observers, and counts a refused or crashed join.
    #[inline]
    pub(crate) fn joined(mut self, tally: &Tally, result: Verdict<'_>) {
        match result {
            Verdict::Refused(_) => tally.joins_refused.increment(),
            Verdict::Crashed => tally.joins_crashed.increment(),
            // `multiplexer/joining.rs` counts the joins that succeed or time out, when it sends their reply.
            _ => {}
        }
        self.end(result);
    }

    /// Counts a call of `handle_in` that has ended, and reports it to the log and the observers.
    #[inline]
    pub(crate) fn handled(mut self, tally: &Tally, result: Verdict<'_>) {
        tally.handled.increment();
        self.end(result);
    }

    /// Reports the callback's duration and `result` to the log and the observers, if they need it.
    #[inline]
    pub(crate) fn end(&mut self, result: Verdict<'_>) {
        if let Some(callback) = self.0.take() {
            callback.end(result);
        }
    }
}

impl Drop for Watch {
    #[inline]
    fn drop(&mut self) {
        let Some(callback) = &self.0 else { return };
        let is_late = matches!(callback.what, CallbackKind::Join(timeout) if callback.begun.elapsed() >= timeout);
        self.end(if is_late { Verdict::TimedOut } else { Verdict::Abandoned });
    }
}

impl WatchedCallback {
    fn end(self, result: Verdict<'_>) {
        let Self { begun, level, span, telemetry, connection, channel, topic, payload, what } = &self;
        let connection = *connection;
        let duration = begun.elapsed();
        telemetry.notify_observers(|observer| match what {
            CallbackKind::Join(_) => {
                observer.handle_join(&ObservedJoin { connection, channel, topic, payload, duration, result });
            }
            CallbackKind::HandleIn { event, .. } => {
                observer.handle_push(&ObservedPush { connection, channel, topic, event, payload, duration, result });
            }
            CallbackKind::Terminate(reason) => {
                observer.handle_terminate(&ObservedTerminate { connection, channel, topic, reason, duration, result });
            }
        });
        if let Some(level) = *level {
            let params = (payload.as_json() != Some("{}")).then(|| filter::payload(payload, &telemetry.redaction));
            let reason = filter::join_reason(result, payload, &telemetry.redaction);
            span.in_scope(|| log(level, what, failure(result), reason.as_deref(), duration, params.as_deref()));
        }
    }
}

/// The field `result` of a log line, which is left out after a success.
fn failure(result: Verdict<'_>) -> Option<&'static str> {
    match result {
        Verdict::Ok => None,
        _ => Some(result.name()),
    }
}

/// Logs the end of a `join` or a `handle_in`. The line leaves out the topic, the channel and the event, because the
/// callback's span has them.
fn log(
    level: Level,
    what: &CallbackKind,
    result: Option<&str>,
    reason: Option<&str>,
    duration: Duration,
    params: Option<&str>,
) {
    match what {
        CallbackKind::Join(_) => {
            let what = if result.is_none() { "JOINED" } else { "REFUSED JOIN" };
            log_at!(level, result, reason, params, ?duration, "{what}");
        }
        CallbackKind::HandleIn { message_ref, .. } => log_at!(level, result, params, message_ref, ?duration, "HANDLED"),
        CallbackKind::Terminate(_) => {}
    }
}
