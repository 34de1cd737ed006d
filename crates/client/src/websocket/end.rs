//! How a WebSocket ended. A normal close is not an error, so the client reports the end as a value and not as an `Err`.

use std::fmt;
use std::io::ErrorKind;

use wingbeat_websocket::{CloseCode, CloseFrame, ProtocolError};

/// How a WebSocket ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WebSocketEnd {
    /// The code of the first Close frame from the server (RFC 6455 §7.1.5), or 1005 if that frame had no code. If there
    /// was no Close frame, it is 1006. If the server violated the protocol, it is the code that the client sent.
    pub code: CloseCode,
    /// The reason in the Close frame. Use it in logs, but don't show it to end users (§5.5.1).
    pub reason: String,
    /// What ended the connection.
    pub cause: EndCause,
    /// The code in the Close frame that the client sent first, if it closed the connection.
    pub sent: Option<CloseCode>,
    /// Whether the server sent a Close frame, and all messages had been written to the socket before it arrived. This
    /// does not prove that the server has read them: only an answer does.
    pub is_clean: bool,
    /// The name of the timeout in [`WebSocketOptions`](crate::WebSocketOptions) that expired, if any: `keep_alive`,
    /// `write_timeout`, `close_timeout`, `normal_close_timeout` or `delivery_timeout`. The last messages in either
    /// direction may then be missing.
    pub timeout: Option<&'static str>,
}

/// What ended a WebSocket. If there were several causes, this is the earliest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EndCause {
    /// The server started the closing handshake.
    Peer,
    /// The application started the closing handshake. Then the server answered, closed the connection, or ran into
    /// a [timeout](WebSocketEnd::timeout).
    Local,
    /// The server violated the protocol or exceeded a limit. The client sent a Close frame with the matching code.
    Protocol(ProtocolError),
    /// The server sent nothing after a Ping; see [`PingOptions`](crate::PingOptions).
    Silent,
    /// The server read nothing while output was pending; see [`write_timeout`](crate::WebSocketOptions::write_timeout).
    Stalled,
    /// The server closed the connection without a Close frame (§7.1.5: 1006).
    Lost,
    /// The operating system or TLS reported an error, for example a reset by the server (§7.1.5: 1006).
    Io(ErrorKind),
}

impl WebSocketEnd {
    pub(crate) fn new(cause: EndCause, frame: Option<&CloseFrame>, code: CloseCode) -> Self {
        let code = frame.map_or(code, CloseFrame::code);
        Self {
            code,
            reason: frame.map(|frame| frame.reason().to_owned()).unwrap_or_default(),
            cause,
            sent: None,
            is_clean: false,
            timeout: None,
        }
    }

    /// Whether the end was neither the application's close, nor a normal close by the server.
    pub(super) fn is_failure(&self) -> bool {
        match self.cause {
            EndCause::Local => false,
            EndCause::Peer => self.code != CloseCode::NORMAL && self.code != CloseCode::NO_STATUS,
            _ => true,
        }
    }

    /// The reason in the Close frame, unless it is empty.
    pub(crate) fn given_reason(&self) -> Option<&str> {
        if self.reason.is_empty() { None } else { Some(&self.reason) }
    }
}

/// Leaves out the reason in the Close frame, because this text may be shown to end users.
impl fmt::Display for WebSocketEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.cause {
            EndCause::Peer => write!(f, "the server closed with {}", self.code),
            EndCause::Local if self.code == CloseCode::ABNORMAL => {
                f.write_str("closed without an answer from the server")
            }
            EndCause::Local => write!(f, "closed with {}", self.code),
            EndCause::Protocol(error) => match exceeded_limit(error) {
                Some(limit) => write!(f, "the server exceeded this client's limit {limit}: {error}"),
                None => write!(f, "the server broke the protocol: {error}"),
            },
            EndCause::Silent => f.write_str("the server did not answer a Ping"),
            EndCause::Stalled => f.write_str("the server stopped reading"),
            EndCause::Lost => f.write_str("the server dropped the connection without a Close"),
            EndCause::Io(kind) => write!(f, "the connection broke: {kind}"),
        }?;
        if let Some(option) = self.timeout {
            write!(f, " ({option} has expired)")?;
        }
        Ok(())
    }
}

/// The option that has caused `error`; `None` if no option would allow what the server has sent.
const fn exceeded_limit(error: ProtocolError) -> Option<&'static str> {
    match error {
        ProtocolError::FrameTooBig { .. } => Some("max_frame_bytes"),
        ProtocolError::MessageTooBig { .. } => Some("max_message_bytes"),
        ProtocolError::TooManyFragments { .. } => Some("max_fragments"),
        ProtocolError::RatioTooHigh { .. } => Some("max_ratio"),
        _ => None,
    }
}
