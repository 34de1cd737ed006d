//! The errors of sockets, channels and pushes. `Debug` prints the same readable message as `Display`, because a `main`
//! that returns an error prints it with `Debug`.

use std::error::Error;
use std::sync::Arc;

use wingbeat_phoenix::{EncodeError, Payload, PayloadError};
use wingbeat_websocket::handshake::InvalidUri;
use wingbeat_websocket::hooks::redact;

wingbeat_base::debug_as_sentence!(PushError, ChannelError, SocketError, InvalidSocket);

/// An error returned by one of your functions.
pub type BoxError = Box<dyn Error + Send + Sync>;

/// The text of the server's payload in an error or a log line.
pub(crate) fn payload_text(payload: &Payload) -> String {
    match payload {
        Payload::Json(json) if json.get() == "{}" => "no reason given".to_owned(),
        Payload::Json(json) => json.get().to_owned(),
        Payload::Binary(bytes) => format!("{} bytes", bytes.len()),
    }
}

/// Why a push, a join or a ping got no successful reply.
#[derive(Clone, thiserror::Error)]
#[non_exhaustive]
pub enum PushError {
    /// The server replied with a status other than `ok`, usually `error`.
    #[error("the server answered {status}: {}", payload_text(.response))]
    Refused {
        /// The status of the reply.
        status: Box<str>,
        /// The payload of the reply. Servers usually give the reason as `{"reason": ..}`.
        response: Payload,
    },
    /// No reply arrived within the timeout. A push that was still waiting to be sent is dropped.
    #[error("the server did not answer in time")]
    Timeout,
    /// The timeout passed while the message waited for a connection or a join, and the last attempt to connect or join
    /// failed with this error. A push is dropped, so the server never gets it. A channel keeps trying to join.
    #[error("timed out before the message could be sent: {0}")]
    NotSent(#[source] Arc<dyn Error + Send + Sync>),
    /// The connection or the channel was lost before the reply. The server may or may not have received the message. A
    /// push that exceeds the server's message size limit also fails this way, and
    /// [`Socket::on_close`](crate::Socket::on_close) then receives close code 1009.
    #[error("the connection or the channel was lost before an answer came")]
    Lost,
    /// The message was not sent, because a [buffer](crate::ClientSocketOptions::with_max_buffered) is full: too many
    /// pushes are waiting for the join, or too many bytes are waiting to be written. In the second case, the channel's
    /// later pushes also fail until each earlier one has received a reply or timed out.
    #[error("the send buffer is full")]
    BufferFull,
    /// You left the channel, or the server closed it. The message will get no reply. If you pushed it before
    /// the channel closed, the server may have handled it, or may still do so.
    #[error("the channel is closed")]
    Closed,
    /// The channel was never joined. Call [`Channel::join`](crate::Channel::join) first.
    #[error("the channel was not joined: call join before push")]
    NotJoined,
    /// Another channel of the socket uses this topic, and a socket can join a topic only once. That channel is
    /// unaffected, and the one that you tried to join is closed.
    #[error("this socket already has a channel for the topic {0:?}: clone that channel, or leave it first")]
    AlreadyJoined(Box<str>),
    /// There is no connection. A join fails with this only if the socket does not reconnect, for example after
    /// [`Socket::disconnect`](crate::Socket::disconnect); otherwise it waits.
    #[error("the socket is disconnected")]
    Disconnected,
    /// The payload cannot be encoded.
    #[error("the message cannot be sent: {0}")]
    Encode(#[source] Arc<EncodeError>),
    /// The payload function that you passed to [`Socket::channel_with`](crate::Socket::channel_with) failed.
    /// [`Socket::reauth`](crate::Socket::reauth) returns this error if your params or token function fails.
    #[error("cannot get the params for the join: {0}")]
    Params(Arc<dyn Error + Send + Sync>),
    /// The reply is malformed JSON or does not fit the requested type.
    #[error("the answer cannot be read: {0}")]
    Unreadable(#[source] Arc<PayloadError>),
    /// Your function returned a token for a different user, so the socket reconnects as that user. The push wasn't
    /// sent, because it may have been meant for the previous user.
    #[error("the user of the socket has changed")]
    UserChanged,
}

impl PushError {
    /// Returns the payload of the reply, if the server rejected the message.
    #[must_use]
    pub fn response(&self) -> Option<&Payload> {
        match self {
            Self::Refused { response, .. } => Some(response),
            _ => None,
        }
    }

    /// Returns the `reason` in the payload of the reply, if the server rejected the message and gave one.
    #[must_use]
    pub fn reason(&self) -> Option<String> {
        #[derive(serde::Deserialize)]
        struct ReasonField {
            reason: String,
        }
        self.response()?.parse::<ReasonField>().ok().map(|why| why.reason)
    }
}

impl From<EncodeError> for PushError {
    fn from(error: EncodeError) -> Self {
        Self::Encode(Arc::new(error))
    }
}

/// Why a joined or joining channel was lost. It rejoins automatically.
#[derive(Clone, thiserror::Error)]
#[non_exhaustive]
pub enum ChannelError {
    /// The channel crashed on the server. The payload says why, for example `{"reason": "channel_crash"}`.
    #[error("the channel ended on the server: {}", payload_text(.0))]
    Server(Payload),
    /// The server did not answer a heartbeat.
    #[error("the server did not answer a heartbeat")]
    HeartbeatTimeout,
    /// The connection was closed or lost.
    #[error("the connection was closed")]
    ConnectionClosed,
    /// The connection attempt failed.
    #[error("the connection failed")]
    ConnectionFailed,
    /// A push failed with [`PushError::BufferFull`], and all earlier pushes have finished. The channel rejoins, because
    /// the server would otherwise handle later pushes without knowing that one was missing.
    #[error("a push was refused: too much output waits for the server")]
    BufferFull,
    /// The server has revoked the user's tokens for this topic. After about a second, the channel joins again with
    /// fresh tokens. If the server rejects that join, the channel closes.
    #[error("the server revoked the tokens for this topic")]
    Revoked,
}

/// An error that doesn't belong to a single push or channel. It is passed to
/// [`Socket::on_error`](crate::Socket::on_error), and the socket keeps running.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum SocketError {
    /// The connection attempt failed. The socket tries again.
    #[error("the connection failed: {0}")]
    Connect(#[source] BoxError),
    /// Your params or auth token function failed. The socket tries again.
    #[error("cannot get the params or the token for the connection: {0}")]
    Params(#[source] BoxError),
    /// The server rejected the socket's renewal, or the credentials could not be sent. The socket still expires at the
    /// same time as before.
    #[error("cannot renew the socket: {0}")]
    Reauth(#[source] PushError),
    /// The token of a channel could not be renewed. The channel still expires at the same time as before.
    #[error("cannot renew the channel {topic:?}: {error}")]
    #[non_exhaustive]
    ChannelReauth {
        /// The topic of the channel.
        topic: String,
        /// The server's rejection, or the error that your function returned.
        #[source]
        error: PushError,
    },
    /// The server rejects even a fresh token, so the user must log in again. The socket reports this after the errors
    /// of the individual attempts. The socket keeps trying until you disconnect it.
    #[error("the server keeps refusing the login")]
    TokenRefused,
    /// The server sent a malformed message, which the client skipped.
    #[error(transparent)]
    Message(#[from] wingbeat_phoenix::DecodeError),
}

/// Why a socket could not be created.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum InvalidSocket {
    /// The URL is invalid. It needs `ws://`, `wss://`, `http://` or `https://`, a host, and the path of a socket.
    #[error("{:?} is not the URL of a socket: {}", redact::url(.0), .1)]
    Address(String, InvalidUri),
    /// There is no tokio runtime. The socket needs one for its background task.
    #[error("there is no tokio runtime: create the socket within one")]
    NoRuntime,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A `main` that returns an error prints its `Debug` form.
    #[test]
    fn errors_print_as_sentences() {
        assert_eq!(format!("{:?}", PushError::Timeout), "the server did not answer in time");
        let invalid = crate::connect("example.org").unwrap_err();
        assert!(format!("{invalid:?}").starts_with("\"example.org\" is not the URL of a socket: "), "{invalid:?}");
    }
}
