//! A network connection of either transport, and how to open one. For each attempt, the application gives its params
//! and its auth token anew. A WebSocket carries the token as a subprotocol, if possible in the form that Phoenix reads.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use wingbeat_websocket::{CloseCode, Message, Received};

use crate::address::SocketUrl;
use crate::credentials::ConnectCredentials;
use crate::error::{BoxError, PushError, SocketError};
use crate::long_poll::LongPoll;
use crate::options::ClientSocketOptions;
use crate::retry_after;
use crate::state::ConnectionEnd;
use crate::system::{BoxFuture, Instant, WebSocket};

/// The prefix of the subprotocol that carries the auth token (`docs/protocol.md`, "Connecting").
const BEARER: &str = "base64url.bearer.phx.";

pub(crate) enum Connection {
    WebSocket(Box<WebSocket>),
    LongPoll(Box<LongPoll>),
}

pub(crate) type ConnectFuture = BoxFuture<'static, Result<Connection, SocketError>>;

impl Connection {
    pub(crate) fn open(
        address: Arc<SocketUrl>,
        options: Arc<ClientSocketOptions>,
        ConnectCredentials { params, token, asks_for_refusal }: ConnectCredentials,
        by_long_poll: bool,
    ) -> ConnectFuture {
        Box::pin(async move {
            let catch_up = if options.catches_up { "&phx_history=1" } else { "" };
            let connected = if by_long_poll {
                let url = address.long_poll(&params, &options.vsn) + catch_up;
                LongPoll::connect(&url, token, &options).await.map(|poll| Self::LongPoll(Box::new(poll)))
            } else {
                let mut url = address.websocket(&params, &options.vsn) + catch_up;
                if WebSocket::HIDES_STATUS && asks_for_refusal {
                    url.push_str("&_wingbeat_refusal=1");
                }
                open_websocket(&url, token, &options).await
            };
            connected.map_err(SocketError::Connect)
        })
    }

    /// Whether the client must send heartbeats to detect a dead server. Long poll detects a dead server without
    /// heartbeats, because its requests fail.
    pub(crate) const fn needs_heartbeat(&self) -> bool {
        matches!(self, Self::WebSocket(_))
    }

    /// Whether the client can stop reading from this connection, which slows the server down. A browser's WebSocket
    /// cannot: its messages would pile up in memory.
    pub(crate) const fn can_pause(&self) -> bool {
        WebSocket::CAN_PAUSE || matches!(self, Self::LongPoll(_))
    }

    /// The size of the output that is not sent yet, in bytes.
    pub(crate) fn waiting_bytes(&self) -> usize {
        match self {
            Self::WebSocket(socket) => socket.waiting_bytes(),
            Self::LongPoll(poll) => poll.waiting_bytes(),
        }
    }

    /// When the latest part of a long-poll response arrived. [`ready`](Self::ready) reports only whole responses.
    pub(crate) fn progress_at(&self) -> Option<Instant> {
        match self {
            Self::WebSocket(_) => None,
            Self::LongPoll(poll) => poll.progress_at(),
        }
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

    /// Appends a message to the output, however large the output is. `SocketDriver::send` checks the limit before it
    /// calls this method.
    pub(crate) fn feed(&mut self, message: Message<'_>) -> Result<(), PushError> {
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

    /// The time that the server asked the client to wait when it ended the connection.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::WebSocket(socket) => retry_after::of_close(&socket.outcome()?),
            Self::LongPoll(poll) => poll.retry_after,
        }
    }

    /// Returns how the connection ended; 1006 if it was lost.
    pub(crate) fn outcome(&self) -> ConnectionEnd {
        let lost = || ConnectionEnd { code: CloseCode::ABNORMAL, reason: String::new() };
        match self {
            Self::WebSocket(socket) => socket.outcome().unwrap_or_else(lost),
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
    url: &str,
    token: Option<String>,
    options: &ClientSocketOptions,
) -> Result<Connection, BoxError> {
    let subprotocols = token.map(|token| vec!["phoenix".to_owned(), format!("{BEARER}{}", encode_token(&token))]);
    let socket = WebSocket::connect(options.network(), url, subprotocols.unwrap_or_default()).await?;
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
