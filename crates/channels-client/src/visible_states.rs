//! The states that the application reads: those that the socket's task has published, with the effect of the calls that
//! the task has not carried out yet. So a call that reads a state need not wait for the task. This file does no IO.
//!
//! Only the certain effect of a call is added. For example, a channel that is `Leaving` here may turn out to need no
//! reply from the server, and the task then publishes `Closed`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::session::ChannelId;
use crate::state::{ChannelState, SocketState};

pub(crate) struct VisibleStates {
    socket: SocketState,
    /// The channels that are not closed.
    channels: BTreeMap<ChannelId, ChannelState>,
    /// The channels that the application has neither joined nor left.
    unused: BTreeSet<ChannelId>,
    /// The calls that the task has not carried out yet, oldest first.
    calls: VecDeque<StateCall>,
}

/// A call that can change a state.
enum StateCall {
    FirstJoin(ChannelId),
    /// A further join, or one after a leave. It changes nothing.
    LaterJoin,
    Leave(ChannelId),
    Connect,
    Disconnect,
}

/// The calls of the application.
impl VisibleStates {
    pub(crate) const fn new(socket: SocketState) -> Self {
        Self { socket, channels: BTreeMap::new(), unused: BTreeSet::new(), calls: VecDeque::new() }
    }

    pub(crate) fn add(&mut self, channel: ChannelId) {
        self.unused.insert(channel);
    }

    pub(crate) fn join(&mut self, channel: ChannelId) {
        let is_first = self.unused.remove(&channel);
        self.calls.push_back(if is_first { StateCall::FirstJoin(channel) } else { StateCall::LaterJoin });
    }

    pub(crate) fn leave(&mut self, channel: ChannelId) {
        self.unused.remove(&channel);
        self.calls.push_back(StateCall::Leave(channel));
    }

    pub(crate) fn connect(&mut self) {
        self.calls.push_back(StateCall::Connect);
    }

    pub(crate) fn disconnect(&mut self) {
        self.calls.push_back(StateCall::Disconnect);
    }

    pub(crate) fn socket(&self) -> SocketState {
        self.calls.iter().fold(self.socket, |socket, call| call.next_socket_state(socket))
    }

    pub(crate) fn channel(&self, channel: ChannelId) -> ChannelState {
        let mut socket = self.socket;
        let mut state = self.channels.get(&channel).copied().unwrap_or(ChannelState::Closed);
        for call in &self.calls {
            state = match call {
                StateCall::FirstJoin(joined) if *joined == channel => ChannelState::Joining,
                StateCall::Leave(left) if *left == channel => after_leave(state),
                // A new connection replaces the one that is closing.
                StateCall::Connect if socket == SocketState::Disconnected && state == ChannelState::Joined => {
                    ChannelState::Errored
                }
                _ => state,
            };
            socket = call.next_socket_state(socket);
        }
        // The task keeps a channel joined until its connection has closed, but a `disconnect` counts at once.
        if socket == SocketState::Disconnected && state == ChannelState::Joined { ChannelState::Errored } else { state }
    }
}

/// The reports of the socket's task.
impl VisibleStates {
    /// The task has carried out the oldest join, leave, connect or disconnect. Publish its effect in the same step.
    pub(crate) fn finish_call(&mut self) {
        self.calls.pop_front();
    }

    pub(crate) fn publish(&mut self, socket: SocketState, changes: &[(ChannelId, ChannelState)]) {
        self.socket = socket;
        for &(channel, state) in changes {
            if state == ChannelState::Closed {
                self.channels.remove(&channel);
            } else {
                self.channels.insert(channel, state);
            }
        }
    }
}

impl StateCall {
    const fn next_socket_state(&self, state: SocketState) -> SocketState {
        match (self, state) {
            (Self::Connect, SocketState::Disconnected) => SocketState::Connecting,
            (Self::Disconnect, _) => SocketState::Disconnected,
            _ => state,
        }
    }
}

const fn after_leave(state: ChannelState) -> ChannelState {
    match state {
        ChannelState::Joining | ChannelState::Joined | ChannelState::Leaving => ChannelState::Leaving,
        ChannelState::Errored | ChannelState::Closed => ChannelState::Closed,
    }
}
