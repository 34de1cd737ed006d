//! Why a message was not sent.

/// The reason why a message or fragment was not sent. No part of it was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// The connection has ended, or its closing handshake has begun (RFC 6455 §6.1: send only while open).
    #[error("the connection is closed")]
    Closed,
    /// The peer does not read, and its output queue is full. The server closes the connection with 1013.
    #[error("the output of the connection is full")]
    Full,
    /// The peer does not read, its output queue is full, and the message was dropped, as [`WhenFull`](crate::options::WhenFull)
    /// allows. The connection stays open.
    #[error("the message was dropped: the output of the connection is full")]
    Dropped,
    /// The worker's inbox is full: see [`Config::with_max_inbox_commands`](crate::Config::with_max_inbox_commands).
    #[error("the worker is busy")]
    Busy,
    /// A Ping or Pong carries at most 125 bytes (RFC 6455 §5.5).
    #[error("a control frame carries at most 125 bytes")]
    ControlTooLong,
    /// Another message is being sent in fragments and is not finished (RFC 6455 §5.4).
    #[error("a message in fragments has not been finished")]
    MessageNotFinished,
    /// There is no space for the fragment now, or for a Ping or Pong between two fragments. The connection stays open,
    /// and [`Handler::handle_drained`](crate::Handler::handle_drained) is called when there is space.
    #[error("there is no space for the fragment now")]
    NoRoom,
    /// A fragment of a text is not UTF-8, or splits a character.
    #[error("a fragment of a text is not UTF-8")]
    InvalidUtf8,
}
