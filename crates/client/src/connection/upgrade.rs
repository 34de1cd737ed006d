//! Opens WebSockets and tunnels: with an upgrade over HTTP/1.1, on a stream over HTTP/2 (RFC 8441). Each WebSocket
//! reports its end to the connection. An HTTP/1.1 connection then ends, too.
//!
//! The request for an upgrade waits in the connection's queue like any other, and its *ticket* receives the replies. A
//! *link* is one open HTTP connection; after a reconnect there is a new link. Two timeouts apply: the wait timeout
//! while the request waits for a link, and the handshake timeout from the moment that a link is open.

use std::io::ErrorKind;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::{Request, Response};
use tokio::time::Instant;
use wingbeat_base::grace::{deadline_after, timeout_at};
use wingbeat_websocket::handshake::{
    Accepted, Answer, ClientConnect, HeadLimits, InvalidRequest, WebSocketUri, parse_head,
};

use super::error::RequestError;
use super::event::ObserverEvent;
use super::exchange::{Part, recv_part};
use super::head::{PendingHead, RequestKind, relative_path};
use super::inner::{ConnectionInner, DriverPhase};
use super::job::{JobReply, RequestTicket, UpgradedStream};
use super::link::HttpLink;
use super::observed_stream::ObservedStream;
use super::tunnel::Tunnel;
use super::upload::Upload;
use crate::error::{ConnectError, Step};
use crate::websocket::WebSocket;
use crate::websocket::end::EndCause;
use crate::websocket::options::WebSocketOptions;
use crate::websocket::shared_connection::SharedConnection;

/// When the server refuses a WebSocket or tunnel, the error keeps at most this many bytes of the response's body.
const MAX_BODY_BYTES: usize = 64 << 10;

impl ConnectionInner {
    /// Waits for a connection, and opens a WebSocket at `path`.
    pub(super) async fn websocket(
        self: &Arc<Self>,
        path: &str,
        options: &WebSocketOptions,
    ) -> Result<WebSocket, ConnectError> {
        if !path.is_empty() && !path.starts_with(['/', '?']) {
            return Err(relative_path().into());
        }
        let scheme = if self.origin.is_secure() { "wss" } else { "ws" };
        let uri = WebSocketUri::parse(&format!("{scheme}://{}{path}", self.origin.host_header()))?;

        // The version of HTTP is not known yet, so prepare both requests: `handshake` for HTTP/1.1, and `connect` for
        // HTTP/2. An error in `connect` is kept for later, because HTTP/1.1 does not need that request.
        let handshake = options.handshake(&uri, None)?;
        let limits = HeadLimits::DEFAULT.with_max_bytes(usize::MAX).with_max_target_bytes(usize::MAX);
        let Ok(Some((request, _))) = parse_head(handshake.request(), limits) else {
            return Err(RequestError::Invalid("its head is too large".to_owned()).into());
        };
        let connect = ClientConnect::new(&uri, options.request.clone(), true);
        let kind = RequestKind::WebSocket(connect.as_ref().ok().map(|connect| Box::new(connect.request().clone())));

        let (ticket, head, upgraded) =
            match self.upgrade(PendingHead { request, kind }, options.handshake_timeout).await {
                // If the request for HTTP/2 could not be built, report that error instead.
                Err(error @ ConnectError::Request(_)) => return Err(connect.err().map_or(error, ConnectError::from)),
                upgraded => upgraded?,
            };

        // Only a stream over HTTP/1.1 has an `end`.
        let answer = match upgraded.end {
            Some(_) => handshake.handle_response(head.clone())?,
            None => connect?.handle_response(head.clone())?,
        };
        match answer {
            Some(Answer::Accepted(accepted)) => Ok(self.new_websocket(ticket, upgraded, accepted, options)),
            _ => Err(ConnectError::Refused(Box::new(head.map(|()| Bytes::new())))),
        }
    }

    /// Waits for a connection, and opens a tunnel with `request`.
    pub(super) async fn tunnel(self: &Arc<Self>, request: Request<()>) -> Result<Tunnel, ConnectError> {
        let head = PendingHead { request, kind: RequestKind::Tunnel };
        let (ticket, response, upgraded) = self.upgrade(head, self.options.response_timeout).await?;
        Ok(Tunnel::new(ticket, response, upgraded))
    }

    /// Sends `head`, and waits until the server accepts the upgrade. The timeout `limit` starts when a connection is
    /// open.
    async fn upgrade(
        self: &Arc<Self>,
        head: PendingHead,
        limit: Duration,
    ) -> Result<(RequestTicket, Response<()>, UpgradedStream), ConnectError> {
        let mut ticket = RequestTicket::submit(self, head, Upload::EMPTY);
        let (mut link, mut deadline) = self.connected(&ticket, limit).await;

        // Wait for the response. The loop returns if the server accepts, and breaks with the head of a refusal.
        let (head, mut http2_body) = loop {
            let reply = match timeout_at(deadline, self.closing.run_until_cancelled(ticket.recv())).await {
                // If both the wait timeout and the handshake timeout have expired, report the handshake timeout.
                Ok(Some(Err(RequestError::NotUp(..)))) if Instant::now() >= deadline && self.is_up(&link) => {
                    return Err(ConnectError::TimedOut { step: Step::Handshake, limit });
                }
                Ok(Some(reply)) => reply?,
                // The application has closed the connection.
                Ok(None) => return Err(RequestError::Over(None).into()),
                // The handshake timeout has expired, but the connection on which it started was lost before it sent the
                // request. Wait for the next connection, and start the timeout again.
                Err(_) if !ticket.is_sent() && !self.is_up(&link) => {
                    (link, deadline) = self.connected(&ticket, limit).await;
                    continue;
                }
                Err(_) => return Err(ConnectError::TimedOut { step: Step::Handshake, limit }),
            };
            match reply {
                JobReply::Upgraded(head, upgraded) => {
                    ticket.handle_response_head(&head);
                    return Ok((ticket, head, upgraded));
                }
                JobReply::NoWebSockets => return Err(InvalidRequest::NoExtendedConnect.into()),
                JobReply::Part(Part::Head(head)) => break (head, None),
                JobReply::Http2(head, body) => break (head, Some(body)),
                JobReply::Part(_) | JobReply::End => {}
            }
        };

        // The server has refused. For the error, read as much of the body as arrives before the deadline.
        ticket.handle_response_head(&head);
        let mut body = BytesMut::new();
        let reading = async {
            while body.len() < MAX_BODY_BYTES
                && let Ok(Some(Part::Data(data))) = recv_part(&mut ticket, &mut http2_body).await
            {
                let kept_bytes = data.len().min(MAX_BODY_BYTES - body.len());
                body.extend_from_slice(&data[..kept_bytes]);
            }
        };
        let _ = timeout_at(deadline, self.closing.run_until_cancelled(reading)).await;
        Err(ConnectError::Refused(Box::new(head.map(|()| body.freeze()))))
    }

    /// Waits until a connection is open, or the request is sent or has failed. Returns the open connection, if any, and
    /// the deadline that is `limit` from now.
    async fn connected(&self, ticket: &RequestTicket, limit: Duration) -> (Weak<HttpLink>, Instant) {
        let mut phase = self.phase.subscribe();
        tokio::select! {
            _ = phase.wait_for(|phase| matches!(phase, DriverPhase::Up(_))) => {}
            () = ticket.left_queue() => {}
        }
        // Without an open connection, the `Weak` is empty.
        (self.link().as_ref().map(Arc::downgrade).unwrap_or_default(), deadline_after(Instant::now(), limit))
    }

    /// Whether `link` is still the open connection.
    fn is_up(&self, link: &Weak<HttpLink>) -> bool {
        self.link().is_some_and(|current| link.ptr_eq(&Arc::downgrade(&current)))
    }

    /// Creates a WebSocket on the upgraded stream. The WebSocket closes when the application closes the HTTP
    /// connection, and reports its own end to that connection.
    fn new_websocket(
        &self,
        ticket: RequestTicket,
        upgraded: UpgradedStream,
        accepted: Accepted,
        options: &WebSocketOptions,
    ) -> WebSocket {
        let UpgradedStream { mut stream, early, open_stream, end } = upgraded;
        if let Some(observer) = &self.options.observer {
            stream = Box::new(ObservedStream::new(stream, ticket.id, observer.clone(), &early));
        }
        let tcp = open_stream.own_tcp();
        let shared_connection = SharedConnection::new(self.closing.clone(), move |closed| {
            // Over HTTP/1.1, every end without a closing handshake is a loss of the connection.
            let is_lost =
                matches!(closed.cause, EndCause::Lost | EndCause::Io(_) | EndCause::Silent | EndCause::Stalled);
            if (is_lost && end.is_some()) || closed.cause == EndCause::Io(ErrorKind::ConnectionAborted) {
                open_stream.handle_lost();
            }
            ticket.inner.notify(&ObserverEvent::WebSocketClosed(ticket.id, closed));
            drop((open_stream, ticket));
            if let Some(end) = end {
                let _ = end.send(closed.clone());
            }
        });
        WebSocket::new(stream, accepted, &early, options).with_tcp(tcp).with_shared_connection(shared_connection)
    }
}
