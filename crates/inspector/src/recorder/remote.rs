//! Actions on open connections: send messages, close, and decide about held messages.

use bytes::Bytes;
use wingbeat_websocket::{CloseCode, MessageKind};

use crate::record::Side;

/// Acts on an open connection. The proxy and the [`Tap`](crate::tap::Tap) implement it.
pub trait Remote: Send + Sync + 'static {
    /// Sends a message to the other side, as if it came from `from`.
    ///
    /// # Errors
    /// The connection is closed, or this action is not possible.
    fn send(&self, from: Side, kind: MessageKind, payload: &[u8]) -> Result<(), RemoteError>;

    /// Sends raw bytes to the other side, as if they came from `from`. They need not be valid frames.
    ///
    /// # Errors
    /// The connection is closed, or this action is not possible, which is the default.
    fn send_raw(&self, from: Side, bytes: &[u8]) -> Result<(), RemoteError> {
        let _ = (from, bytes);
        Err(RemoteError::Unable("only a proxy can put raw bytes on the wire"))
    }

    /// Starts the closing handshake. The proxy sends a Close to both sides; a recorded server sends one to its client.
    ///
    /// # Errors
    /// The connection is closed, or this action is not possible.
    fn close(&self, code: CloseCode, reason: &str) -> Result<(), RemoteError>;

    /// The messages that a [rule](crate::faults) holds until a decision. Default: none.
    fn held(&self) -> Vec<Held> {
        Vec::new()
    }

    /// Decides about a [held](Self::held) message.
    ///
    /// # Errors
    /// No message with this number is held.
    fn decide(&self, held: u64, decision: Decision) -> Result<(), RemoteError> {
        let _ = (held, decision);
        Err(RemoteError::Unable("no message of this number is held"))
    }
}

/// A message that waits until somebody [decides](Remote::decide) about it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Held {
    /// Its number, unique in its connection.
    pub id: u64,
    /// The side that sent it.
    pub from: Side,
    /// Text or binary.
    pub kind: MessageKind,
    /// The complete content, **including secrets**, because it may be edited.
    pub payload: Bytes,
}

/// What to do with a held message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Deliver it unchanged.
    Pass,
    /// Deliver this payload instead.
    Replace(Vec<u8>),
    /// Drop it.
    Drop,
}

/// Why an action on a connection failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RemoteError {
    /// The connection is closed or unknown.
    #[error("the connection is closed")]
    Closed,
    /// The connection was loaded from a file, so nothing can be sent on it.
    #[error("the connection is a recording: nothing can be sent on it")]
    Recorded,
    /// The action is not possible for this connection.
    #[error("{0}")]
    Unable(&'static str),
    /// The message is invalid.
    #[error("{0}")]
    Invalid(String),
}
