//! Recorded connections and frames as plain data. All other modules create, store or show these types.

mod connection;
mod frame;
mod timestamp;

pub use connection::{Connection, End, Handshake, Tally};
pub use frame::{Frame, Side};
pub(crate) use frame::{Message, Origin};
pub use timestamp::Timestamp;

/// An event of a recording. The entries of one connection are in order; those of different connections are almost in
/// order.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Entry {
    /// The server has answered a handshake. If it refused, no further entry follows.
    Open(Box<Connection>),
    /// A frame was sent.
    Frame(Box<Frame>),
    /// One side violated the protocol, but not with a frame that was recorded. Violations by frames are in
    /// [`Frame::violation`].
    Violation {
        /// The id of the connection.
        connection: u64,
        /// The time.
        at: Timestamp,
        /// The side that violated the protocol.
        from: Side,
        /// A description of the violation, with the section of the RFC.
        what: String,
    },
    /// A connection has ended. This is its last entry.
    End {
        /// The id of the connection.
        connection: u64,
        /// How it ended.
        end: End,
    },
}

impl Entry {
    /// The id of its connection.
    #[must_use]
    pub fn connection(&self) -> u64 {
        match self {
            Self::Open(connection) => connection.id,
            Self::Frame(frame) => frame.connection,
            Self::Violation { connection, .. } | Self::End { connection, .. } => *connection,
        }
    }

    /// The time of the event.
    #[must_use]
    pub fn at(&self) -> Timestamp {
        match self {
            Self::Open(connection) => connection.opened_at,
            Self::Frame(frame) => frame.at,
            Self::Violation { at, .. } => *at,
            Self::End { end, .. } => end.at,
        }
    }
}
