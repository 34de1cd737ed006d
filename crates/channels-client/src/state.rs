//! The states of sockets and channels.

use wingbeat_websocket::CloseCode;

/// The state of a [`Socket`](crate::Socket).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SocketState {
    /// The socket is connecting, or waiting for the next attempt.
    Connecting,
    /// The socket is connected.
    Open,
    /// The socket is disconnected and won't reconnect, because you called
    /// [`disconnect`](crate::Socket::disconnect).
    Disconnected,
}

/// How a connection ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionEnd {
    /// The close code that the server sent, or 1006 if the connection was lost.
    pub code: CloseCode,
    /// The reason that the server gave, often empty.
    pub reason: String,
}

/// The state of a [`Channel`](crate::Channel).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum ChannelState {
    /// The channel is not joined yet, or closed permanently.
    Closed,
    /// The channel is waiting for the connection or for the reply to its join.
    Joining,
    /// The server has accepted the join, and the channel can send and receive.
    Joined,
    /// The channel was lost, its join was rejected, or you have disconnected the socket. It rejoins automatically.
    Errored,
    /// The channel is waiting for the server to confirm that it left.
    Leaving,
}
