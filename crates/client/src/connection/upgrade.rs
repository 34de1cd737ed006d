//! Opens WebSockets on a connection: with an upgrade over HTTP/1.1, on a stream over HTTP/2 (RFC 8441). Each WebSocket
//! reports its end to the connection, which over HTTP/1.1 ends with it.

use std::pin::pin;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, Stream, StreamExt as _, stream};
use h2::ext::Protocol as ProtocolName;
use http::Response;
use http_body_util::BodyExt as _;
use tokio::time::Instant;
use wingbeat_websocket::handshake::{
    Accepted, Answer, ClientConnect, ClientHandshake, HeadLimits, WEBSOCKET_PROTOCOL, WebSocketUri, parse_head,
};

use super::error::RequestError;
use super::event::ObserverEvent;
use super::http1::{Http1, RequestBody, Upgrade, UpgradeRefusal};
use super::http2::{Http2, Http2Bytes};
use super::inner::{ConnectionInner, HttpSender, NotSent, OpenConnection, OpenStream};
use super::observed_stream::ObservedStream;
use crate::dial::Io;
use crate::error::{ConnectError, EndCause, Step, WebSocketEnd};
use crate::grace::{Grace, deadline_after, timeout, timeout_at};
use crate::headers::add_default_headers;
use crate::websocket::WebSocket;
use crate::websocket::options::WebSocketOptions;
use crate::websocket::shared_connection::SharedConnection;

/// The largest body of a refusal that is kept, in bytes.
const MAX_BODY_BYTES: usize = 64 << 10;

/// The result of an attempt on an open connection. The outer error means that the request was not sent.
type Opened = Result<Result<WebSocket, ConnectError>, NotSent<()>>;

impl ConnectionInner {
    /// Waits for a connection, and opens a WebSocket at `path`.
    pub(super) async fn websocket(&self, path: &str, options: &WebSocketOptions) -> Result<WebSocket, ConnectError> {
        let scheme = if self.origin.is_secure() { "wss" } else { "ws" };
        let uri = WebSocketUri::parse(&format!("{scheme}://{}{path}", self.origin.host_header()))?;
        // Finds invalid options before waiting for the connection.
        let mut options = options.clone();
        self.add_cookies(uri.resource(), &mut options.request.headers);
        add_default_headers(&mut options.request.headers, self.authorization.as_ref());
        let handshake = options.handshake(&uri, None)?;
        let mut queued = self.queue()?;
        loop {
            let connection = queued.connection().await?;
            let opening: BoxFuture<'_, Opened> = match &connection.sender {
                HttpSender::Http1(http1) => self.upgrade(&connection, http1, (&uri, &handshake), &options).boxed(),
                HttpSender::Http2(http2) => self.extended_connect(&connection, http2, &uri, &options).boxed(),
            };
            match queued.until_closing(opening).await? {
                Ok(opened) => return opened,
                Err(NotSent::Error(error)) => return Err(error.into()),
                Err(NotSent::Gone(())) => {}
            }
        }
    }

    async fn upgrade(
        &self,
        connection: &OpenConnection,
        http1: &Http1,
        (uri, handshake): (&WebSocketUri, &ClientHandshake),
        options: &WebSocketOptions,
    ) -> Opened {
        let limits = HeadLimits::DEFAULT.with_max_bytes(usize::MAX).with_max_target_bytes(usize::MAX);
        let Ok(Some((request, _))) = parse_head(handshake.request(), limits) else {
            return Err(NotSent::Error(RequestError::Invalid("its head is too large".to_owned())));
        };
        let stream = self.open(connection, None, uri.resource());
        stream.notify(&ObserverEvent::Request(stream.id, &request));
        let check_response = |head| match handshake.handle_response(head) {
            Ok(Some(Answer::Accepted(accepted))) => Ok(Some(accepted)),
            Ok(_) => Ok(None),
            Err(error) => Err(ConnectError::from(error)),
        };
        let deadline = deadline_after(Instant::now(), options.handshake_timeout);
        let asking = http1.upgrade(request.map(|()| RequestBody::Whole(Bytes::new())), check_response);
        let Ok(upgrade) = timeout_at(deadline, asking).await else {
            let limit = options.handshake_timeout;
            return Ok(Err(ConnectError::TimedOut { step: Step::Handshake, limit }));
        };
        match upgrade {
            Err(UpgradeRefusal::Gone) => Err(NotSent::Gone(())),
            Err(UpgradeRefusal::Error(error)) => Ok(Err(error)),
            Ok(Upgrade::Accepted { accepted, stream: socket, early, guard }) => {
                let handle_end = move |stream: &OpenStream, closed: &WebSocketEnd| {
                    // Without a closing handshake, the connection itself was lost.
                    if matches!(closed.cause, EndCause::Lost | EndCause::Io(_) | EndCause::Silent | EndCause::Stalled) {
                        stream.handle_lost();
                    }
                    guard.handle_end(closed);
                };
                Ok(Ok(self.new_websocket(Box::new(socket), accepted, &early, options, (stream, handle_end))))
            }
            Ok(Upgrade::Refused(response)) => {
                let (parts, body) = response.into_parts();
                let head = Response::from_parts(parts, ());
                stream.handle_response_head(&head);
                let body = refusal_body(deadline, body.into_data_stream()).await;
                Ok(Err(ConnectError::Refused(Box::new(head.map(|()| body)))))
            }
        }
    }

    async fn extended_connect(
        &self,
        connection: &OpenConnection,
        http2: &Http2,
        uri: &WebSocketUri,
        options: &WebSocketOptions,
    ) -> Opened {
        let limit = options.handshake_timeout;
        let timed_out = ConnectError::TimedOut { step: Step::Handshake, limit };
        let deadline = deadline_after(Instant::now(), limit);
        let Ok(is_enabled) = timeout(limit, http2.supports_websockets()).await else { return Ok(Err(timed_out)) };
        let connect = match ClientConnect::new(uri, options.request.clone(), is_enabled) {
            Ok(connect) => connect,
            Err(error) => return Ok(Err(error.into())),
        };
        let mut request = connect.request().clone();
        request.extensions_mut().insert(ProtocolName::from_static(WEBSOCKET_PROTOCOL));
        let Ok(sent) = timeout_at(deadline, http2.send(request, false)).await else { return Ok(Err(timed_out)) };
        let (response, output, permit) = sent.map_err(|not_sent| not_sent.map(|_| ()))?;
        let stream = self.open(connection, Some(permit), uri.resource());
        stream.notify(&ObserverEvent::Request(stream.id, connect.request()));
        let response = match timeout_at(deadline, response).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) => return Ok(Err(super::http2::failed(error).into())),
            Err(_) => return Ok(Err(timed_out)),
        };
        let (parts, mut input) = response.into_parts();
        let head = Response::from_parts(parts, ());
        match connect.handle_response(head.clone()) {
            Err(error) => Ok(Err(error.into())),
            Ok(Some(Answer::Accepted(accepted))) => {
                let handle_end = |stream: &OpenStream, closed: &WebSocketEnd| {
                    if closed.cause == EndCause::Io(std::io::ErrorKind::ConnectionAborted) {
                        stream.handle_lost();
                    }
                };
                let socket = Box::new(Http2Bytes::new(input, output));
                Ok(Ok(self.new_websocket(socket, accepted, &[], options, (stream, handle_end))))
            }
            Ok(_) => {
                stream.handle_response_head(&head);
                let body = refusal_body(deadline, stream::poll_fn(|cx| input.poll_data(cx))).await;
                Ok(Err(ConnectError::Refused(Box::new(head.map(|()| body)))))
            }
        }
    }

    /// Creates the WebSocket, reports its response, and ties it to the connection.
    fn new_websocket(
        &self,
        mut socket: Box<dyn Io>,
        accepted: Accepted,
        early: &[u8],
        options: &WebSocketOptions,
        (stream, handle_end): (OpenStream, impl FnOnce(&OpenStream, &WebSocketEnd) + Send + 'static),
    ) -> WebSocket {
        stream.handle_response_head(&accepted.response);
        if let Some(observer) = &self.options.observer {
            socket = Box::new(ObservedStream::new(socket, stream.id, observer.clone(), early));
        }
        let shared_connection = SharedConnection::new(self.closing.clone(), move |closed| {
            handle_end(&stream, closed);
            stream.notify(&ObserverEvent::WebSocketClosed(stream.id, closed));
        });
        WebSocket::new(socket, accepted, early, options).with_shared_connection(shared_connection)
    }
}

/// Reads the body of a refusal until the deadline, up to the limit.
pub(super) async fn refusal_body<E>(deadline: Instant, data: impl Stream<Item = Result<Bytes, E>> + Send) -> Bytes {
    let (mut data, mut body, mut grace) = (pin!(data), BytesMut::new(), Grace::default());
    while body.len() < MAX_BODY_BYTES
        && let Ok(Some(Ok(data))) = grace.timeout_at(deadline, data.next()).await
    {
        body.extend_from_slice(&data[..data.len().min(MAX_BODY_BYTES - body.len())]);
    }
    body.freeze()
}
