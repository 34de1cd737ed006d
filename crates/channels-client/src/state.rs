//! The states of sockets and channels. [`ChannelState::ALL`] must have the order of the declaration, because the state
//! of a channel is shared between threads as a number.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use wingbeat_websocket::CloseCode;

/// The state of a [`Socket`](crate::Socket).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SocketState {
    /// The socket is connecting, or waits before the next attempt.
    Connecting,
    /// The socket is connected.
    Open,
    /// The socket is disconnected and does not reconnect: you called [`disconnect`](crate::Socket::disconnect), or the
    /// server closed with code 1000 and
    /// [`reconnects_after_normal_close`](crate::ClientSocketOptions::reconnects_after_normal_close) is false.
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
    /// The channel waits for the connection or for the reply to its join.
    Joining,
    /// The server has accepted the join, and the channel can send and receive.
    Joined,
    /// The channel was lost or its join was refused. It rejoins automatically.
    Errored,
    /// The channel waits for the server to confirm that it left.
    Leaving,
}

impl ChannelState {
    /// All states in the order of the declaration. [`StateCell`] stores a state as its index in this array.
    const ALL: [Self; 5] = [Self::Closed, Self::Joining, Self::Joined, Self::Errored, Self::Leaving];
}

/// The channel's state, which the socket's task writes and the handles read.
#[derive(Clone, Debug, Default)]
pub(crate) struct StateCell(Arc<AtomicU8>);

impl StateCell {
    pub(crate) fn set(&self, state: ChannelState) {
        self.0.store(state as u8, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> ChannelState {
        ChannelState::ALL[usize::from(self.0.load(Ordering::Relaxed)) % ChannelState::ALL.len()]
    }
}
