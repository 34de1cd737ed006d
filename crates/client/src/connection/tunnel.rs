//! Byte streams on a connection: CONNECT and upgrades to other protocols. Over HTTP/1.1 the connection ends with its
//! tunnel.

use std::fmt;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, stream};
use http::header::HOST;
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri};
use http_body_util::BodyExt as _;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;
use wingbeat_websocket::handshake::redact::Redacted;

use super::error::RequestError;
use super::event::ObserverEvent;
use super::http1::{Http1, RequestBody, Upgrade, UpgradeGuard, UpgradeRefusal};
use super::http2::{Http2, Http2Bytes, failed};
use super::inner::{ConnectionInner, HttpSender, NotSent, OpenConnection, OpenStream};
use super::upgrade::refusal_body;
use crate::dial::Io;
use crate::error::{ConnectError, Step};
use crate::grace::{deadline_after, timeout_at};

/// A byte stream through a proxy, or in another protocol than HTTP; see
/// [`Connection::tunnel`](super::Connection::tunnel). It ends with its connection.
pub struct Tunnel {
    stream: Box<dyn Io>,
    /// Bytes that followed the response and were not read yet.
    early: Bytes,
    response: Response<()>,
    open_stream: OpenStream,
    /// Only over HTTP/1.1: the connection ends when this is dropped.
    guard: Option<UpgradeGuard>,
}

type Opened = Result<Result<Tunnel, ConnectError>, NotSent<()>>;

impl Tunnel {
    /// The response that accepted the tunnel.
    #[must_use]
    pub const fn response(&self) -> &Response<()> {
        &self.response
    }

    fn handle_error(&self, error: &io::Error) {
        if self.guard.is_some() || error.kind() == ErrorKind::ConnectionAborted {
            self.open_stream.handle_lost();
        }
    }
}

impl ConnectionInner {
    pub(super) async fn tunnel(&self, mut request: Request<()>) -> Result<Tunnel, ConnectError> {
        if let Some(host) = self.add_default_headers(&mut request) {
            let mut uri = request.uri().clone().into_parts();
            uri.authority = Some(host.parse().expect("an authority without its user is one"));
            *request.uri_mut() = Uri::from_parts(uri).expect("it has the same parts");
        }
        let mut queued = self.queue()?;
        loop {
            let connection = queued.connection().await?;
            let opening: BoxFuture<'_, Opened> = match &connection.sender {
                HttpSender::Http1(http1) => self.tunnel_http1(&connection, http1, &request).boxed(),
                HttpSender::Http2(http2) => self.tunnel_http2(&connection, http2, &request).boxed(),
            };
            match queued.until_closing(opening).await? {
                Ok(opened) => return opened,
                Err(NotSent::Error(error)) => return Err(error.into()),
                Err(NotSent::Gone(())) => {}
            }
        }
    }

    async fn tunnel_http1(&self, connection: &OpenConnection, http1: &Http1, request: &Request<()>) -> Opened {
        let mut request = request.clone();
        let host = match request.uri().authority() {
            Some(authority) => HeaderValue::try_from(authority.as_str()),
            None => HeaderValue::try_from(self.origin.host_header()),
        };
        request.headers_mut().entry(HOST).or_insert(host.expect("an authority has nothing else"));
        let open_stream = self.open(connection, None, "/");
        open_stream.notify(&ObserverEvent::Request(open_stream.id, &request));
        let is_connect = request.method() == Method::CONNECT;
        let check_response = |response: Response<()>| -> Result<_, ConnectError> {
            let status = response.status();
            let is_accepted = if is_connect { status.is_success() } else { status == StatusCode::SWITCHING_PROTOCOLS };
            Ok(is_accepted.then_some(response))
        };
        let deadline = deadline_after(Instant::now(), self.options.response_timeout);
        let asking = http1.upgrade(request.map(|()| RequestBody::Whole(Bytes::new())), check_response);
        match timeout_at(deadline, asking).await {
            Err(_) => Ok(Err(self.timed_out())),
            Ok(Err(UpgradeRefusal::Gone)) => Err(NotSent::Gone(())),
            Ok(Err(UpgradeRefusal::Error(error))) => Ok(Err(error)),
            Ok(Ok(Upgrade::Accepted { accepted: response, stream, early, guard })) => {
                open_stream.handle_response_head(&response);
                Ok(Ok(Tunnel { stream: Box::new(stream), early, response, open_stream, guard: Some(guard) }))
            }
            Ok(Ok(Upgrade::Refused(response))) => {
                let (parts, body) = response.into_parts();
                let head = Response::from_parts(parts, ());
                open_stream.handle_response_head(&head);
                let body = refusal_body(deadline, body.into_data_stream()).await;
                Ok(Err(ConnectError::Refused(Box::new(head.map(|()| body)))))
            }
        }
    }

    async fn tunnel_http2(&self, connection: &OpenConnection, http2: &Http2, request: &Request<()>) -> Opened {
        if request.method() != Method::CONNECT {
            return Err(NotSent::Error(RequestError::Invalid("HTTP/2 has no upgrades but CONNECT".to_owned())));
        }
        let deadline = deadline_after(Instant::now(), self.options.response_timeout);
        let Ok(sent) = timeout_at(deadline, http2.send(request.clone(), false)).await else {
            return Ok(Err(self.timed_out()));
        };
        let (response, output, permit) = sent.map_err(|not_sent| not_sent.map(|_| ()))?;
        let open_stream = self.open(connection, Some(permit), "/");
        open_stream.notify(&ObserverEvent::Request(open_stream.id, request));
        let response = match timeout_at(deadline, response).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) => return Ok(Err(failed(error).into())),
            Err(_) => return Ok(Err(self.timed_out())),
        };
        let (parts, mut input) = response.into_parts();
        let head = Response::from_parts(parts, ());
        open_stream.handle_response_head(&head);
        if !head.status().is_success() {
            let body = refusal_body(deadline, stream::poll_fn(|cx| input.poll_data(cx))).await;
            return Ok(Err(ConnectError::Refused(Box::new(head.map(|()| body)))));
        }
        let stream = Box::new(Http2Bytes::new(input, output));
        Ok(Ok(Tunnel { stream, early: Bytes::new(), response: head, open_stream, guard: None }))
    }

    fn timed_out(&self) -> ConnectError {
        ConnectError::TimedOut { step: Step::Handshake, limit: self.options.response_timeout }
    }
}

impl AsyncRead for Tunnel {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.early.has_remaining() {
            let count = self.early.len().min(buffer.remaining());
            buffer.put_slice(&self.early.split_to(count));
            return Poll::Ready(Ok(()));
        }
        let read = ready!(Pin::new(&mut self.stream).poll_read(cx, buffer));
        Poll::Ready(read.inspect_err(|error| self.handle_error(error)))
    }
}

impl AsyncWrite for Tunnel {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write(cx, bytes));
        Poll::Ready(written.inspect_err(|error| self.handle_error(error)))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl fmt::Debug for Tunnel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tunnel")
            .field("id", &self.open_stream.id)
            .field("response", &Redacted::Response(&self.response))
            .finish_non_exhaustive()
    }
}
