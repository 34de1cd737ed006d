//! State that only some connections need. It is behind one pointer, and allocated on first use. The state is freed when
//! `RareConnectionState::is_empty` returns `true`, so that method must check every field whose value must not be lost.

use std::net::SocketAddr;

use crate::budget::{ArrivingMessage, InputCharge, MessageState};
use crate::connection::deadlines::PackedTick;
use crate::connection::fragments::UnfinishedMessage;
use crate::connection::{Connection, SpaceNotifier};
use crate::observer::RequestHead;

/// The part of a connection's state that few connections need.
#[derive(Debug, Default)]
pub(crate) struct RareConnectionState {
    /// Senders that wait until the output has space.
    pub(super) waiting: Vec<SpaceNotifier>,
    /// Counts the connection's buffered input in the server's memory budget. It stays `Some` without buffered input
    /// while the handler has an [`InputCharge`] for this connection, so that the budget counts both as one client.
    pub(crate) input: Option<InputCharge>,
    /// The reservation for the message that is arriving. `input` is `Some` as long as this is.
    pub(crate) arrival: Option<Box<ArrivingMessage>>,
    /// When the worker next checks the wait or the pace of `arrival`.
    pub(crate) check_at: PackedTick,
    /// The number of dropped messages.
    pub(crate) dropped: u64,
    /// For each message group (see `Shedding`): its number, and how many of its messages were dropped since the handler
    /// last fetched this count with `take_missed`.
    pub(crate) missed: Vec<(u32, u64)>,
    /// The earliest time to notify the handler of dropped messages again while the connection stays congested.
    pub(crate) report_drops_at: PackedTick,
    /// The negotiated subprotocol, if there is one.
    pub(crate) subprotocol: Option<Box<str>>,
    /// The message that is being sent in fragments, while there is one.
    pub(crate) unfinished: Option<UnfinishedMessage>,
    /// The fragments received so far of an incomplete message. Used only if the options turn off the UTF-8 check of
    /// text.
    pub(crate) gathered: Vec<u8>,
    /// The client's address, if a trusted proxy has named it. Until the request has arrived, this can also be the
    /// address of the socket's peer, which saves a system call.
    pub(crate) peer_addr: Option<SocketAddr>,
    /// The request, until it is answered, if the log or an observer needs it.
    pub(crate) request: Option<Box<RequestHead>>,
}

impl RareConnectionState {
    fn is_empty(&self) -> bool {
        debug_assert!(self.arrival.is_none() || self.input.is_some(), "an arriving message needs a charge");
        self.waiting.is_empty()
            && self.input.is_none()
            && self.dropped == 0
            && self.subprotocol.is_none()
            && self.peer_addr.is_none()
            && self.gathered.is_empty()
            && self.unfinished.is_none()
            && self.request.is_none()
    }
}

impl Connection {
    pub(crate) fn rare_mut(&mut self) -> &mut RareConnectionState {
        self.rare.get_or_insert_default()
    }

    /// Frees the connection's [`RareConnectionState`] if it holds nothing that must be kept.
    pub(crate) fn trim_rare(&mut self) {
        if self.rare.as_ref().is_some_and(|rare| rare.is_empty()) {
            self.rare = None;
        }
    }

    pub(crate) fn forget_peer_addr(&mut self) {
        if let Some(rare) = &mut self.rare {
            rare.peer_addr = None;
        }
        self.trim_rare();
    }

    #[inline]
    pub(crate) fn arrival(&self) -> Option<&ArrivingMessage> {
        self.rare.as_ref()?.arrival.as_deref()
    }

    /// Whether the server reads nothing until the budget admits the arriving message.
    #[inline]
    pub(crate) fn waits_for_memory(&self) -> bool {
        self.arrival().is_some_and(|message| message.state() == MessageState::Waiting)
    }
}
