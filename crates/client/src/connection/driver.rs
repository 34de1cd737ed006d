//! The background task of a `Connection`. It connects, runs HTTP/1.1 or HTTP/2 on each new byte stream, and reconnects.
//! Only this task sets the state of the connection (`DriverPhase`). The last state must be `DriverPhase::Over`, even
//! after a panic, because callers wait for that state.
//!
//! A link (`HttpLink`) is the shared state of one open connection to the server. A session is the task that speaks HTTP
//! on that connection.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::sync::{broadcast, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::error::{Lost, RequestError};
use super::event::{Event, ObserverEvent, Protocol, StreamId};
use super::http1::Http1Session;
use super::http2::Http2Session;
use super::inner::{ConnectionInner, DriverPhase};
use super::link::HttpLink;
use super::options::Protocols;
use super::socket::SharedStream;
use crate::attempts::ConnectAttempts;
use crate::dial::{H2, HTTP_11, dial, within};
use crate::error::{ConnectError, Step};
use crate::outage_log::{HTTP_CLIENT, OutageLog};

/// If the server closes an unused connection sooner than this, the close counts as a failed attempt. A later close
/// counts as the server's normal idle timeout.
const MIN_IDLE_TIME: Duration = Duration::from_secs(1);
/// The cap on the estimated round-trip time. After the server has closed a TCP connection, the client waits that long
/// to see whether a reset follows.
const MAX_ROUND_TRIP: Duration = Duration::from_secs(1);

pub(super) struct ConnectionDriver {
    inner: Arc<ConnectionInner>,
    events: broadcast::Sender<Event>,
    /// Computes the delay before each attempt to connect.
    attempts: ConnectAttempts,
    /// The number of failures since the last success. The driver gives up when it exceeds `Retry::max_retries`.
    failures: u32,
    /// The tasks that run HTTP: one for the open connection, and one for each older HTTP/2 connection that still serves
    /// streams after GOAWAY.
    sessions: JoinSet<()>,
    log: OutageLog,
}

/// A newly opened connection and the future that runs HTTP on it. `report` receives the reason when the connection
/// accepts no more requests.
struct OpenedLink {
    link: Arc<HttpLink>,
    session: BoxFuture<'static, ()>,
    report: oneshot::Receiver<Lost>,
}

/// How a lost connection has ended. This decides whether the loss counts as a failure, and how soon to reconnect.
#[derive(Clone, Copy)]
struct LossKind {
    /// Whether the connection was closed in a way that HTTP allows.
    is_orderly: bool,
    /// Whether the close looks like the server's idle timeout: it was orderly, ended no request, and came after at
    /// least `MIN_IDLE_TIME`.
    was_idle: bool,
    /// Whether the connection has shown that the server works, so that earlier failures no longer count.
    was_success: bool,
}

impl LossKind {
    /// `killed` lists the requests and WebSockets that the loss has ended.
    fn classify(reason: &Lost, killed: &[StreamId], link: &HttpLink, opened_at: Instant) -> Self {
        let is_orderly = reason.is_orderly();
        let was_idle = is_orderly && killed.is_empty() && opened_at.elapsed() >= MIN_IDLE_TIME;
        let was_success = link.has_answered() || was_idle || *reason == Lost::GoAway;
        Self { is_orderly, was_idle, was_success }
    }
}

/// When to connect again after a connection was lost.
struct PlannedRetry {
    delay: Duration,
    loss: LossKind,
    /// A copy of `ConnectionDriver::attempts` in which this loss is not counted as a failed attempt. It replaces the
    /// original if a waiting request ends the delay early.
    attempts_without_loss: ConnectAttempts,
}

impl ConnectionDriver {
    pub(super) fn new(inner: Arc<ConnectionInner>, events: broadcast::Sender<Event>) -> Self {
        let log = OutageLog::new(HTTP_CLIENT, inner.options.outage_log, Some(&inner.origin));
        Self { inner, events, attempts: ConnectAttempts::default(), failures: 0, sessions: JoinSet::new(), log }
    }

    /// Connects again and again until the connection is closed or no attempt is left.
    pub(super) async fn run(mut self) {
        let inner = self.inner.clone();
        let error = tokio::select! {
            biased;
            () = inner.closing.cancelled() => None,
            error = self.reconnect() => error,
        };
        inner.queue.close(RequestError::Over(error.clone()));
        if inner.closing.is_cancelled() {
            inner.phase.send_replace(DriverPhase::Closing);
            while self.sessions.join_next().await.is_some() {}
        }
        self.sessions.detach_all();
        inner.phase.send_replace(DriverPhase::Over(error));
        inner.notify(&ObserverEvent::Over);
    }

    /// Connects, and reconnects after each loss. Returns when no further attempt is allowed, with the error of the last
    /// attempt if that attempt failed.
    async fn reconnect(&mut self) -> Option<Arc<ConnectError>> {
        loop {
            match open(&self.inner).await {
                Ok(opened) => {
                    if let ControlFlow::Break(error) = self.run_session(opened).await {
                        return error.map(Arc::new);
                    }
                }
                Err(error) => {
                    let error = Arc::new(error);
                    let Some(delay) = self.handle_failure(error.clone()) else { return Some(error) };
                    sleep(delay).await;
                }
            }
        }
    }

    /// Runs one connection until it is lost, and waits until the next attempt is due. Returns `Break` if no attempt
    /// follows, with an error if the connection has broken before its first answer.
    async fn run_session(
        &mut self,
        OpenedLink { link, session, mut report }: OpenedLink,
    ) -> ControlFlow<Option<ConnectError>> {
        let opened_at = Instant::now();
        self.handle_open(&link);

        // Remove the tasks of earlier connections that have ended.
        while self.sessions.try_join_next().is_some() {}
        self.sessions.spawn(session);

        let reported = tokio::select! {
            reported = &mut report => reported,
            () = self.log.await_recovery() => report.await,
        };
        let Ok(reason) = reported else {
            // The session was dropped without a report: it has panicked, or has run into a timeout while closing.
            return ControlFlow::Break(None);
        };
        if self.inner.closing.is_cancelled() {
            return ControlFlow::Break(None);
        }

        // With TLS 1.3, a server refuses a client only after the handshake. Requests that still wait need that cause.
        let error = match &reason {
            Lost::Broken(why) if !link.has_answered() => Some(RequestError::Lost(why.clone()).into()),
            _ => None,
        };
        let Some(retry) = self.handle_loss(reason, &link, opened_at) else { return ControlFlow::Break(error) };
        self.wait_before_retry(&retry, &link).await;
        ControlFlow::Continue(())
    }

    /// Tells the handles and the application that a connection is open.
    fn handle_open(&mut self, link: &Arc<HttpLink>) {
        let protocol = link.protocol;
        self.attempts.handle_open();
        self.log.handle_open();
        self.inner.set_outage(None);
        self.inner.phase.send_replace(DriverPhase::Up(link.clone()));
        tracing::debug!(host = self.inner.origin.host(), ?protocol, "connected");
        self.inner.notify(&ObserverEvent::Up(protocol));
        let _ = self.events.send(Event::Up(protocol));
    }

    /// Counts and reports the loss of an open connection. Returns `None` if no further attempt is allowed.
    fn handle_loss(&mut self, reason: Lost, link: &HttpLink, opened_at: Instant) -> Option<PlannedRetry> {
        self.inner.phase.send_replace(DriverPhase::Waiting);

        // After GOAWAY, the old session keeps serving its open streams, so none of them has ended.
        let killed = if reason == Lost::GoAway { Vec::new() } else { link.killed() };
        let loss = LossKind::classify(&reason, &killed, link, opened_at);
        if loss.was_success {
            self.failures = 0;
            self.log.log_recovery();
        }
        self.log.handle_end();
        self.inner.notify(&ObserverEvent::Down(&reason, &killed));

        // Make this copy before `count_failure` counts the loss in `self.attempts`.
        let mut attempts_without_loss = self.attempts;
        attempts_without_loss.handle_cancel();
        let retry_in = if reason == Lost::Cancelled {
            // The client itself has closed the connection to cancel a request. That is no failed attempt.
            self.attempts = attempts_without_loss;
            Some(Duration::ZERO)
        } else {
            self.count_failure(None)
        };

        // A WebSocket reports its own end.
        if !loss.was_success && !matches!(reason, Lost::Cancelled | Lost::WebSocket(_)) {
            self.report_outage(Arc::new(RequestError::Lost(reason.to_string()).into()), retry_in);
        }

        let inner = &self.inner;
        tracing::debug!(host = inner.origin.host(), %reason, killed = killed.len(), ?retry_in, "the connection is lost");
        let _ = self.events.send(Event::Down { reason, killed, retry_in });
        retry_in.map(|delay| PlannedRetry { delay, loss, attempts_without_loss })
    }

    /// Waits until the next attempt is due after the loss of `link`.
    ///
    /// HTTP lets a healthy server close the connection at any time, so after an orderly close a waiting request ends
    /// the delay early. These reconnects cannot flood the server: the delay is only skipped if the closed connection
    /// has answered a request, or was idle for `MIN_IDLE_TIME`.
    async fn wait_before_retry(&mut self, retry: &PlannedRetry, link: &HttpLink) {
        let queue = &self.inner.queue;
        let may_skip_delay = async {
            if !retry.loss.was_idle {
                // After GOAWAY, the first answer may still arrive during the delay.
                link.wait_for_answer().await;
            }
            queue.filled().await;
        };
        tokio::select! {
            () = sleep(retry.delay) => {}
            () = may_skip_delay, if retry.loss.is_orderly => self.attempts = retry.attempts_without_loss,
        }
    }

    /// Counts and reports a failed attempt to connect. Returns the delay before the next one; `None` if none is
    /// allowed.
    fn handle_failure(&mut self, error: Arc<ConnectError>) -> Option<Duration> {
        self.inner.phase.send_replace(DriverPhase::Waiting);
        self.inner.notify(&ObserverEvent::Failed(&error));
        let retry_in = self.count_failure(Some(&error));
        tracing::debug!(host = self.inner.origin.host(), %error, ?retry_in, "no connection");
        self.report_outage(error.clone(), retry_in);
        let _ = self.events.send(Event::Failed { error, retry_in });
        retry_in
    }

    /// Logs the cause of an outage, and keeps it for the errors of requests.
    fn report_outage(&mut self, cause: Arc<ConnectError>, retry_in: Option<Duration>) {
        if retry_in.is_some() {
            self.log.log_failure(&cause, None);
        } else if self.inner.options.retry.max_retries > 0 {
            self.log.log_giving_up(&cause, None);
        }
        self.inner.set_outage(Some(cause));
    }

    /// Counts a failed attempt or a lost connection, and returns the delay before the next attempt. `None` if no
    /// further attempt is allowed.
    fn count_failure(&mut self, error: Option<&ConnectError>) -> Option<Duration> {
        let retry = &self.inner.options.retry;
        let delay = self.attempts.handle_end(retry.backoff, error);
        self.failures = self.failures.saturating_add(1);
        // `attempts` starts to count again after a connection that lasted 5 s, and does not count a loss whose delay
        // was skipped. Lower `failures` in these cases, too.
        if self.failures > self.attempts.count() {
            self.failures = self.attempts.count();
        }
        retry.delay(self.failures, error, delay)
    }
}

/// Fails the waiting requests and sets `DriverPhase::Over`, so that no caller waits forever if a callback of the
/// application panics or the runtime ends.
impl Drop for ConnectionDriver {
    fn drop(&mut self) {
        self.inner.queue.close(RequestError::Over(None));
        self.inner.phase.send_if_modified(|phase| {
            let is_over = matches!(phase, DriverPhase::Over(_));
            if !is_over {
                *phase = DriverPhase::Over(None);
            }
            !is_over
        });
    }
}

/// Connects to the server and starts HTTP on the stream.
async fn open(inner: &Arc<ConnectionInner>) -> Result<OpenedLink, ConnectError> {
    let options = &inner.options;
    let begin = Instant::now();
    let offered: &[&[u8]] = match options.protocols {
        Protocols::Negotiated => &[H2, HTTP_11],
        Protocols::Http1 => &[HTTP_11],
        Protocols::Http2 => &[H2],
    };
    let dialed = dial(&inner.origin, &options.dial, offered, &|step| inner.handle_step(step)).await?;
    let agreed = dialed.protocol.as_deref();
    if options.protocols == Protocols::Http2 && inner.origin.is_secure() && agreed != Some(H2) {
        // Over TLS, HTTP/2 must be negotiated with ALPN (RFC 9113 §3.3).
        let source = io::Error::new(io::ErrorKind::Unsupported, "the server did not agree on HTTP/2 (ALPN)");
        return Err(ConnectError::Io { step: Step::Tls, source });
    }
    let is_http2 = options.protocols == Protocols::Http2 || agreed == Some(H2);
    let (link, pings) = HttpLink::new(if is_http2 { Protocol::Http2 } else { Protocol::Http1 }, dialed.tcp);
    let (socket, receipts) = SharedStream::new(dialed.stream);
    let (reporter, report) = oneshot::channel();
    let session = if is_http2 {
        let opening = Http2Session::open(inner.clone(), link.clone(), pings, socket.clone(), receipts);
        let opening = opening.map(|opened| opened.map_err(|source| ConnectError::Io { step: Step::Handshake, source }));
        within(Step::Handshake, options.dial.connect_timeout, opening).await?.run(reporter).boxed()
    } else {
        // Connecting has taken at least one round trip, so twice its duration is an upper bound of the round-trip time.
        let round_trip = dialed.tcp.map(|_| (2 * begin.elapsed()).min(MAX_ROUND_TRIP));
        let session =
            Http1Session { inner: inner.clone(), link: link.clone(), socket: socket.clone(), receipts, round_trip };
        let socket = socket.clone();
        let report_end = move |reason| {
            // A request that goes back into the queue does not report the alert that has ended its connection.
            let _ = reporter.send(socket.alert().map_or(reason, Lost::Broken));
        };
        session.run().map(report_end).boxed()
    };
    if let Some(lock) = dialed.address_lock {
        lock.handle_answer();
    }
    Ok(OpenedLink { link, session: socket.run(inner.clone(), session).boxed(), report })
}
