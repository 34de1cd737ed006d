//! The background task of a connection: it connects, transfers data, and reconnects. Only this task sets the phase of
//! the connection. It must end with `Phase::Over`, even after a panic, because callers wait for that.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::broadcast;
use tokio::time::sleep;

use super::close_timeout::CloseTimeout;
use super::error::Lost;
use super::event::{Event, ObserverEvent};
use super::http1::{self, Http1Session};
use super::http2::{self, Http2Session};
use super::inner::{ConnectionInner, HttpSender, OpenConnection, Phase, Streams};
use super::options::Protocols;
use super::transfers::Transfers;
use crate::attempts::Attempts;
use crate::dial::{H2, HTTP_11, dial, within};
use crate::error::{ConnectError, Step};

pub(super) struct Driver {
    inner: Arc<ConnectionInner>,
    events: broadcast::Sender<Event>,
    attempts: Attempts,
}

enum Session {
    Http1(Box<Http1Session>),
    Http2(Box<Http2Session>),
}

impl Driver {
    pub(super) fn new(inner: Arc<ConnectionInner>, events: broadcast::Sender<Event>) -> Self {
        Self { inner, events, attempts: Attempts::default() }
    }

    /// Connects again and again until the connection is closed or no attempt is left.
    pub(super) async fn run(mut self) {
        let error = self.run_until_closed().await;
        self.inner.phase.send_replace(Phase::Over(error));
        self.inner.notify(&ObserverEvent::Over);
    }

    /// Returns the error of the last attempt, if that ended the connection.
    async fn run_until_closed(&mut self) -> Option<Arc<ConnectError>> {
        let closing = self.inner.closing.clone();
        loop {
            let opened = tokio::select! {
                biased;
                () = closing.cancelled() => return None,
                opened = open(&self.inner) => opened,
            };
            let (retry_in, error) = match opened {
                Ok((connection, session, close_timeout)) => {
                    (self.run_session(connection, session, close_timeout).await?, None)
                }
                Err(error) => {
                    let error = Arc::new(error);
                    (self.handle_failure(error.clone()), Some(error))
                }
            };
            let Some(delay) = retry_in else { return error };
            tokio::select! {
                () = closing.cancelled() => return None,
                () = sleep(delay) => {}
            }
        }
    }

    /// Runs one connection until it ends. Returns `None` if the application closed it. Otherwise the inner value is the
    /// delay before the next attempt, or `None` if there is no further attempt.
    async fn run_session(
        &mut self,
        connection: OpenConnection,
        session: Session,
        close_timeout: CloseTimeout,
    ) -> Option<Option<Duration>> {
        self.attempts.handle_open();
        let (inner, streams) = (self.inner.clone(), connection.streams.clone());
        let protocol = connection.protocol();
        inner.phase.send_replace(Phase::Up(Arc::new(connection)));
        tracing::debug!(host = inner.origin.host(), ?protocol, "connected");
        inner.notify(&ObserverEvent::Up(protocol));
        let _ = self.events.send(Event::Up(protocol));
        let closing = &inner.closing;
        let on_closing = || _ = inner.phase.send_replace(Phase::Closing);
        let lost = match session {
            Session::Http1(session) => session.run(closing, &close_timeout, on_closing).await,
            Session::Http2(session) => session.run(closing, &close_timeout, on_closing).await,
        };
        let lost = lost?;
        let reason = if streams.is_cancelled() { Lost::Cancelled } else { lost };
        inner.phase.send_replace(Phase::Waiting);
        // HTTP lets a healthy server close the connection after each response. This cannot become a flood, because each
        // restart of the delays takes a request of the application.
        if streams.has_response() {
            self.attempts = Attempts::default();
        }
        let killed = if reason == Lost::GoAway { Vec::new() } else { streams.take_killed() };
        inner.notify(&ObserverEvent::Down(&reason, &killed));
        let retry_in = if reason == Lost::Cancelled {
            self.attempts.handle_cancel();
            Some(Duration::ZERO)
        } else {
            self.next_delay(None)
        };
        tracing::debug!(host = inner.origin.host(), %reason, killed = killed.len(), ?retry_in, "the connection is lost");
        let _ = self.events.send(Event::Down { reason, killed, retry_in });
        Some(retry_in)
    }

    fn handle_failure(&mut self, error: Arc<ConnectError>) -> Option<Duration> {
        self.inner.phase.send_replace(Phase::Waiting);
        self.inner.notify(&ObserverEvent::Failed(&error));
        let retry_in = self.next_delay(Some(&error));
        tracing::debug!(host = self.inner.origin.host(), %error, ?retry_in, "no connection");
        let _ = self.events.send(Event::Failed { error, retry_in });
        retry_in
    }

    fn next_delay(&mut self, error: Option<&ConnectError>) -> Option<Duration> {
        let retry = &self.inner.options.retry;
        let delay = self.attempts.handle_end(retry.backoff, error);
        retry.delay(self.attempts.count(), error, delay)
    }
}

/// This also runs if a callback of the application panics or the runtime ends, so that no caller waits forever.
impl Drop for Driver {
    fn drop(&mut self) {
        self.inner.phase.send_if_modified(|phase| {
            let is_over = matches!(phase, Phase::Over(_));
            if !is_over {
                *phase = Phase::Over(None);
            }
            !is_over
        });
    }
}

/// Connects to the server and starts HTTP on the stream.
async fn open(inner: &ConnectionInner) -> Result<(OpenConnection, Session, CloseTimeout), ConnectError> {
    let options = &inner.options;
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
    let is_http2 = match options.protocols {
        Protocols::Negotiated => agreed == Some(H2),
        Protocols::Http1 => false,
        Protocols::Http2 => true,
    };
    let (stream, transfers) = Transfers::watch(dialed.stream);
    let close_timeout = CloseTimeout::new(options, transfers.clone());
    let step = Step::Handshake;
    let opening = async {
        let failed = |source| ConnectError::Io { step, source };
        Ok(if is_http2 {
            let (http2, session) = http2::open(stream, transfers.clone(), options).await.map_err(failed)?;
            (HttpSender::Http2(http2), Session::Http2(Box::new(session)))
        } else {
            let (http1, session) = http1::open(stream, options).await.map_err(failed)?;
            (HttpSender::Http1(http1), Session::Http1(Box::new(session)))
        })
    };
    let (sender, session) = within(step, options.dial.connect_timeout, opening).await?;
    if let Some(lock) = dialed.address_lock {
        lock.handle_answer();
    }
    let streams = Streams::new(options.observer.clone(), transfers);
    Ok((OpenConnection { peer_addr: dialed.peer_addr, streams, sender }, session, close_timeout))
}
