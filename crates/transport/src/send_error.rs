//! Why a message was not sent.

/// The error returned when a message or fragment can't be sent. No part of it was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// The connection has ended, or its closing handshake has begun (RFC 6455 §6.1: send only while open).
    #[error("the connection is closed")]
    Closed,
    /// The client isn't reading, and its output queue is full. The server closes the connection with 1013.
    #[error("the output of the connection is full")]
    Full,
    /// The client's output queue is full, so the message was dropped according to
    /// [`WhenFull`](crate::options::WhenFull). The connection stays open.
    #[error("the message was dropped: the output of the connection is full")]
    Dropped,
    /// The worker's inbox is full. It holds 1,048,576 commands from other threads, or fewer if the queued messages fill
    /// the [memory](crate::Config::with_memory_bytes) for queues.
    #[error("the worker is busy")]
    Busy,
    /// The payload of a Ping or Pong is longer than 125 bytes (RFC 6455 §5.5).
    #[error("a control frame carries at most 125 bytes")]
    ControlTooLong,
    /// Another message is being sent in fragments and is not finished (RFC 6455 §5.4).
    #[error("a message in fragments has not been finished")]
    MessageNotFinished,
    /// There is no space for the fragment now, or for a Ping or Pong between two fragments. The connection stays open,
    /// and [`Handler::handle_drained`](crate::Handler::handle_drained) is called when there is space.
    #[error("there is no space for the fragment now")]
    NoRoom,
    /// A text fragment isn't valid UTF-8, or it splits a character.
    #[error("a fragment of a text is not UTF-8")]
    InvalidUtf8,
}
