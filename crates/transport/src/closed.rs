//! How a connection ended, as its handler, the log, the statistics and observers get it.

use std::io::ErrorKind;

use wingbeat_websocket::{CloseCode, ProtocolError};

/// How a connection ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Closed {
    /// The code in the first Close frame received (RFC 6455 §7.1.5). It's 1005 if that frame had no code, and 1006 if
    /// no Close frame arrived.
    ///
    /// There is one exception. If the server closes the connection because the peer violated the protocol, the peer
    /// stopped reading or a callback panicked, and the peer then sends no Close, this is the code that the server sent.
    pub code: CloseCode,
    /// The code in the server's Close frame, or `None` if the server didn't close first.
    pub sent: Option<CloseCode>,
    /// The reason that accompanied the close code. It isn't meant for end users (RFC 6455 §5.5.1).
    pub reason: String,
    /// What ended the connection.
    pub cause: Cause,
    pub(crate) limit: Option<EndLimit>,
}

impl Closed {
    /// Returns the name of the limit that ended the connection, if any. The log uses the same names.
    ///
    /// | name | limit |
    /// |---|---|
    /// | `idle_timeout` | the peer showed no sign of life |
    /// | `message_size`, `fragments`, `message_timeout`, `rate` | the options for received messages |
    /// | `output`, `output_stall` | the output queue was full, or made no progress for ten minutes |
    /// | `input_budget`, `output_budget` | the server's memory |
    /// | `close_timeout`, `delivery_timeout`, `shutdown_timeout` | the time for closing |
    ///
    /// If a limit ended the connection, the last messages in either direction may be missing, even if the peer answered
    /// the Close.
    #[must_use]
    pub fn limit(&self) -> Option<&'static str> {
        self.limit.map(EndLimit::name)
    }

    /// Describes a connection that has ended without a Close from the peer, and so has the code 1006.
    pub(crate) fn unanswered(cause: Cause, sent: Option<CloseCode>) -> Self {
        Self { code: CloseCode::ABNORMAL, sent, reason: String::new(), cause, limit: None }
    }
}

/// What ended a connection.
///
/// If there are several causes, this is the first. For example, the cause stays [`Cause::Local`] if the application
/// closes the connection and the peer then disconnects without an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// The peer started the closing handshake.
    Peer,
    /// The application started the closing handshake. If the peer did not answer in time, the code is 1006.
    Local,
    /// The server shut down before your code closed the connection.
    Shutdown,
    /// The peer violated the protocol (1002), exceeded its rate limit, or took too long to send a message (1008).
    Protocol,
    /// The peer sent invalid UTF-8 text or invalid compressed data (1007).
    Encoding,
    /// The peer sent a frame or message that was too large (1009) or had too many fragments (1008). This is also the
    /// cause if the input budget overflowed and this peer was using the most of it (1013).
    TooBig,
    /// The peer was silent for longer than the idle timeout, didn't answer a Ping, or lost its network connection.
    Idle,
    /// The peer was reading too slowly. Its output queue or its worker's output budget was full, or its output made no
    /// progress for 10 minutes.
    SlowConsumer,
    /// The peer closed the TCP connection without a Close (§7.1.5: 1006).
    Lost,
    /// The operating system reported an error, such as a reset by the peer (§7.1.5: 1006). `UnexpectedEof` means that a
    /// TLS connection ended without close_notify. Incomplete messages are discarded.
    Io(ErrorKind),
    /// A callback of the handler panicked.
    Panic,
}

impl From<&ProtocolError> for Cause {
    /// Derives the cause from the close code of the error. The only protocol error with code 1008 is a message in too
    /// many fragments.
    fn from(error: &ProtocolError) -> Self {
        match error.close_code() {
            CloseCode::INVALID_PAYLOAD => Self::Encoding,
            CloseCode::TOO_BIG | CloseCode::POLICY => Self::TooBig,
            _ => Self::Protocol,
        }
    }
}

/// A limit that ends a connection. Each connection stores one, so this takes a byte instead of a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EndLimit {
    IdleTimeout,
    MessageSize,
    Fragments,
    MessageTimeout,
    Rate,
    Output,
    OutputStall,
    InputBudget,
    OutputBudget,
    CloseTimeout,
    DeliveryTimeout,
    ShutdownTimeout,
}

impl EndLimit {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::IdleTimeout => "idle_timeout",
            Self::MessageSize => "message_size",
            Self::Fragments => "fragments",
            Self::MessageTimeout => "message_timeout",
            Self::Rate => "rate",
            Self::Output => "output",
            Self::OutputStall => "output_stall",
            Self::InputBudget => "input_budget",
            Self::OutputBudget => "output_budget",
            Self::CloseTimeout => "close_timeout",
            Self::DeliveryTimeout => "delivery_timeout",
            Self::ShutdownTimeout => "shutdown_timeout",
        }
    }
}
