//! Opens a WebSocket from a URL: connects to the server, then runs the opening handshake. An optional callback is
//! called before each step.

use std::{fmt, io};

use http::HeaderValue;
use http::header::HOST;
use tokio::time::Instant;
use wingbeat_base::grace::{deadline_after, timeout_at};
use wingbeat_websocket::handshake::{ClientHandshake, WebSocketUri};
use wingbeat_websocket::hooks::redact;

use super::WebSocket;
use super::opening::{self, OpeningResponse};
use super::options::{ConnectOptions, WebSocketOptions};
use crate::dial::{self, HTTP_11, Io, dial};
use crate::error::{ConnectError, Step};
use crate::uri::parse_uri;

/// An event reported by [`WebSocket::connect_with_observer`].
#[derive(Clone, Copy)]
#[non_exhaustive]
pub enum ConnectEvent<'a> {
    /// This step is starting.
    Step(Step),
    /// The head of the request that is sent now. It includes secrets such as cookies and tokens.
    Request(&'a [u8]),
}

/// Masks the parts of the request that may be secrets.
impl fmt::Debug for ConnectEvent<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Step(step) => f.debug_tuple("Step").field(step).finish(),
            Self::Request(head) => f.debug_tuple("Request").field(&redact::request_lines(head)).finish(),
        }
    }
}

impl WebSocket {
    /// Connects to `url`, such as `wss://example.org/chat`, and opens a WebSocket. Each step has a timeout. A username
    /// and password in the URL are sent as `Authorization: Basic`, unless the options contain that header. This method
    /// is cancel-safe: dropping the future closes the connection.
    ///
    /// ```no_run
    /// use wingbeat_client::{ConnectOptions, DeflateConfig, WebSocket};
    ///
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// let options = ConnectOptions::default().with_subprotocols(["chat.v1"]).with_deflate(DeflateConfig::DEFAULT);
    /// let socket = WebSocket::connect("wss://example.org/chat", &options).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns an error if a step failed or timed out, the server rejected the WebSocket, or its response was invalid.
    /// The connection is then closed.
    pub async fn connect(url: &str, options: &ConnectOptions) -> Result<Self, ConnectError> {
        Self::connect_with_observer(url, options, &|_| {}).await
    }

    /// Like [`connect`](Self::connect), but calls `observer` before each step begins.
    ///
    /// # Errors
    /// Returns the same errors as [`connect`](Self::connect).
    pub async fn connect_with_observer(
        url: &str,
        options: &ConnectOptions,
        observer: &(dyn Fn(ConnectEvent<'_>) + Send + Sync),
    ) -> Result<Self, ConnectError> {
        let (uri, authorization) = parse_uri(url)?;
        Self::connect_to(&uri, authorization.as_ref(), options, observer).await
    }

    pub(crate) async fn connect_to(
        uri: &WebSocketUri,
        authorization: Option<&HeaderValue>,
        options: &ConnectOptions,
        observer: &(dyn Fn(ConnectEvent<'_>) + Send + Sync),
    ) -> Result<Self, ConnectError> {
        // Build the handshake first, so that invalid options fail before the client connects.
        let handshake = handshake(uri, authorization, &options.socket)?;
        let dialed = dial(uri, &options.dial, &[HTTP_11], &|step| observer(ConnectEvent::Step(step))).await?;
        observer(ConnectEvent::Step(Step::Handshake));
        observer(ConnectEvent::Request(handshake.request()));
        let socket = Self::perform_handshake(dialed.stream, &handshake, &options.socket).await;
        let has_server_answered = matches!(socket, Ok(_) | Err(ConnectError::Refused(_)));
        if let Some(lock) = dialed.address_lock
            && has_server_answered
        {
            lock.handle_answer();
        }

        if socket.is_ok() {
            tracing::debug!(host = uri.host(), port = uri.port(), "a WebSocket is open");
        }
        Ok(socket?.with_tcp(dialed.tcp))
    }

    /// Opens a WebSocket on a stream that you provide, such as a tunnel, a serial line or [`tokio::io::duplex`] in a
    /// test. `url` gives the path and the host of the request. This method is cancel-safe: dropping the future closes
    /// the stream.
    ///
    /// # Errors
    /// Returns the same errors as [`connect`](Self::connect), except errors of the steps before the handshake.
    pub async fn open(stream: impl Io, url: &str, options: &WebSocketOptions) -> Result<Self, ConnectError> {
        let (uri, authorization) = parse_uri(url)?;
        let handshake = handshake(&uri, authorization.as_ref(), options)?;
        Self::perform_handshake(Box::new(stream), &handshake, options).await
    }

    async fn perform_handshake(
        mut stream: Box<dyn Io>,
        handshake: &ClientHandshake,
        options: &WebSocketOptions,
    ) -> Result<Self, ConnectError> {
        let deadline = deadline_after(Instant::now(), options.handshake_timeout);
        let asking = opening::exchange(&mut stream, handshake);
        match dial::within(Step::Handshake, options.handshake_timeout, asking).await? {
            OpeningResponse::Accepted(accepted, rest) => Ok(Self::new(stream, accepted, &rest, options)),
            OpeningResponse::Refused(response, mut body) => {
                let _ = timeout_at(deadline, opening::read_body(&mut stream, &response, &mut body)).await;
                Err(opening::refusal(response, body))
            }
        }
    }
}

/// The opening handshake for `uri`. A `Host` header in the options replaces the host in the request.
fn handshake(
    uri: &WebSocketUri,
    authorization: Option<&HeaderValue>,
    options: &WebSocketOptions,
) -> Result<ClientHandshake, ConnectError> {
    let mut hosts = options.request.headers.get_all(HOST).iter();
    let Some(host) = hosts.next() else { return Ok(options.handshake(uri, authorization)?) };
    let scheme = if uri.is_secure() { "wss" } else { "ws" };
    let is_only_host = hosts.next().is_none();
    let host = host.to_str().ok().filter(|host| is_only_host && !host.contains(['/', '?', '#', '@']));
    let named = host.and_then(|host| WebSocketUri::parse(&format!("{scheme}://{host}{}", uri.resource())).ok());
    let named = named.ok_or_else(|| ConnectError::Io {
        step: Step::Handshake,
        source: io::Error::new(io::ErrorKind::InvalidInput, "expected one Host header of the form HOST or HOST:PORT"),
    })?;
    let mut options = options.clone();
    options.request.headers.remove(HOST);
    Ok(options.handshake(&named, authorization)?)
}
