//! A network connection of either transport, and how to open one. For each attempt, the application gives its params
//! and its auth token anew. A WebSocket carries the token as a subprotocol, if possible in the form that Phoenix reads.

use std::pin::Pin;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use serde_json::Value;
use wingbeat_client::{ClientSendError, Message, Received, WebSocket};
use wingbeat_websocket::CloseCode;

use crate::address::Address;
use crate::error::{BoxError, SocketError};
use crate::long_poll::LongPoll;
use crate::options::ClientSocketOptions;
use crate::state::ConnectionEnd;

/// The prefix of the subprotocol that carries the auth token (`docs/guide/protocol.md`, "Connecting").
const BEARER: &str = "base64url.bearer.phx.";

pub(crate) enum Connection {
    WebSocket(Box<WebSocket>),
    LongPoll(Box<LongPoll>),
}

pub(crate) type Connecting = Pin<Box<dyn Future<Output = Result<Connection, SocketError>> + Send>>;

impl Connection {
    /// Gets the params and the auth token from the application, then connects.
    pub(crate) fn open(address: Arc<Address>, options: Arc<ClientSocketOptions>, by_long_poll: bool) -> Connecting {
        Box::pin(async move {
            let params = options.params.resolve().await.map_err(SocketError::Params)?;
            let token = match &options.auth_token {
                Some(token) => Some(token.resolve().await.map_err(SocketError::Params)?),
                None => None,
            };
            let connected = if by_long_poll {
                let url = address.long_poll(&params, &options.vsn);
                LongPoll::connect(&url, token, options).await.map(|poll| Self::LongPoll(Box::new(poll)))
            } else {
                open_websocket(&address, &params, token, &options).await
            };
            connected.map_err(SocketError::Connect)
        })
    }

    /// Whether the session must send heartbeats to detect a dead server. Long poll detects it without heartbeats,
    /// because its requests fail.
    pub(crate) const fn needs_heartbeat(&self) -> bool {
        matches!(self, Self::WebSocket(_))
    }

    /// Waits until messages may have arrived, and sends queued output meanwhile. Returns false when the connection has
    /// ended. Cancel-safe.
    pub(crate) async fn ready(&mut self) -> bool {
        match self {
            Self::WebSocket(socket) => socket.ready().await,
            Self::LongPoll(poll) => poll.ready().await,
        }
    }

    #[inline]
    pub(crate) fn take_received(&mut self) -> Option<Received<'_>> {
        match self {
            Self::WebSocket(socket) => socket.take_received(),
            Self::LongPoll(poll) => poll.take_received(),
        }
    }

    pub(crate) fn feed(&mut self, message: Message<'_>) -> Result<(), ClientSendError> {
        match self {
            Self::WebSocket(socket) => socket.feed(message),
            Self::LongPoll(poll) => poll.feed(message),
        }
    }

    pub(crate) fn close(&mut self, code: CloseCode, reason: &str) {
        match self {
            Self::WebSocket(socket) => socket.close(code, reason),
            Self::LongPoll(poll) => poll.close(code),
        }
    }

    /// Sends the queued output and waits until the connection has ended. Discards received messages.
    pub(crate) async fn end(mut self) {
        while self.ready().await {
            while self.take_received().is_some() {}
        }
    }

    /// Returns how the connection ended; 1006 if it was lost.
    pub(crate) fn outcome(&self) -> ConnectionEnd {
        let lost = || ConnectionEnd { code: CloseCode::ABNORMAL, reason: String::new() };
        match self {
            Self::WebSocket(socket) => socket
                .outcome()
                .map_or_else(lost, |closed| ConnectionEnd { code: closed.code, reason: closed.reason.clone() }),
            Self::LongPoll(poll) => poll.outcome().cloned().unwrap_or_else(lost),
        }
    }
}

/// Encodes the token as base64. Phoenix reads only the standard alphabet, but a subprotocol cannot contain its slash
/// (RFC 6455 §4.1, item 10). Tokens that need a slash therefore use the URL-safe alphabet, which Wingbeat servers also
/// read.
fn encode_token(token: &str) -> String {
    let standard = STANDARD_NO_PAD.encode(token);
    if standard.contains('/') { URL_SAFE_NO_PAD.encode(token) } else { standard }
}

async fn open_websocket(
    address: &Address,
    params: &Value,
    token: Option<String>,
    options: &ClientSocketOptions,
) -> Result<Connection, BoxError> {
    let url = address.websocket(params, &options.vsn);
    let mut connect = options.connect.clone();
    connect.socket.max_output_bytes = options.max_buffered_bytes;
    if let Some(token) = token {
        let bearer = format!("{BEARER}{}", encode_token(&token));
        let subprotocols = std::mem::take(&mut connect.socket.request.subprotocols);
        connect = connect.with_subprotocols(subprotocols.into_iter().chain(["phoenix".to_owned(), bearer]));
    }
    let socket = match &options.dialer {
        Some(dialer) => WebSocket::open(dialer.dial().await?, &url, &connect.socket).await?,
        None => WebSocket::connect(&url, &connect).await?,
    };
    Ok(Connection::WebSocket(Box::new(socket)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_j9_a_token_is_written_as_phoenix_reads_it() {
        for (token, expected) in [("tok>?~", "dG9rPj9+"), ("a", "YQ"), ("a>?", "YT4_"), ("~~~a>?", "fn5-YT4_")] {
            assert_eq!(encode_token(token), expected, "{token}");
        }
    }
}
