//! State that only some connections need. It is behind one pointer, and allocated on first use. The state is freed when
//! `RareConnectionState::is_empty` returns `true`, so that method must check every field whose value must not be lost.

use std::net::SocketAddr;

use crate::budget::{ArrivingMessage, Claim, MessageState};
use crate::connection::Connection;
use crate::connection::deadlines::{NEVER, Tick};
use crate::connection::fragments::UnfinishedMessage;
use crate::connection::held_end::HeldEnd;
use crate::connection::keep_alive::KeepAliveState;
use crate::connection::rate_limit::RateMeter;
use crate::connection::silence::Silence;
use crate::observer::RequestHead;

/// The part of a connection's state that few connections need.
#[derive(Debug, Default)]
pub(crate) struct RareConnectionState {
    /// The state of the server's keep-alive Pings, if the options turn them on.
    pub(crate) keep_alive: Option<KeepAliveState>,
    /// When the message that is arriving must be complete.
    pub(crate) message_by: Option<Tick>,
    /// Counts the connection's buffered input in the server's memory budget. It stays `Some` without buffered input
    /// while the handler has a [`Claim`] for this connection, so that the budget counts both as one client.
    pub(crate) input: Option<Claim>,
    /// The reservation for the message that is arriving. `input` is `Some` as long as this is.
    pub(crate) arrival: Option<Box<ArrivingMessage>>,
    /// When the worker next checks the wait or the pace of `arrival`.
    pub(crate) check_at: Tick,
    /// How much the peer may still send.
    pub(crate) meter: Option<RateMeter>,
    /// The number of dropped messages.
    pub(crate) dropped: u64,
    /// For each message group (see `Shedding`): its number, and how many of its messages were dropped since the handler
    /// last fetched this count with `take_missed`.
    pub(crate) missed: Vec<(u32, u64)>,
    /// The earliest time to notify the handler of dropped messages again while the connection stays congested.
    pub(crate) report_drops_at: Tick,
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
    /// How many bytes the peer had acknowledged at the last call of `is_peer_reading`. This field alone does not keep
    /// the struct allocated, so `trim_rare` may discard the value. The next call then acts like a first one.
    pub(crate) acknowledged: Option<u64>,
    /// When the server drops a closing connection, even if the peer still reads.
    pub(crate) delivered_by: Option<Tick>,
    /// When the messages of a connection that the application has closed stop being delivered.
    pub(crate) input_until: Option<Tick>,
    pub(crate) silence: Option<Silence>,
    /// When a peer whose input waits gets its next Ping.
    pub(crate) busy_ping_at: Option<Tick>,
    pub(crate) held_end: Option<HeldEnd>,
    /// The request, until it is answered, if the log or an observer needs it.
    pub(crate) request: Option<Box<RequestHead>>,
}

impl RareConnectionState {
    fn is_empty(&self) -> bool {
        self.keep_alive.is_none()
            && self.message_by.is_none()
            && self.input.is_none()
            && self.meter.is_none()
            && self.dropped == 0
            && self.subprotocol.is_none()
            && self.peer_addr.is_none()
            && self.gathered.is_empty()
            && self.unfinished.is_none()
            && self.delivered_by.is_none()
            && self.input_until.is_none()
            && self.silence.is_none()
            && self.busy_ping_at.is_none()
            && self.held_end.is_none()
            && self.request.is_none()
    }

    /// The earliest timer of an open connection: the next Ping, the timeout and the next check of an incomplete
    /// message, and the end of a pause for the rate limit or for a loop.
    pub(crate) fn next_timer(&self) -> Tick {
        let ping_at = self.keep_alive.as_ref().map_or(NEVER, |keep_alive| keep_alive.ping_at);
        let read_at = self.meter.as_ref().and_then(|meter| meter.paused_until);
        let check_at = if self.arrival.is_some() { self.check_at } else { NEVER };
        let held_until = self.held_end.as_ref().map_or(NEVER, |held| held.until);
        ping_at.min(check_at).min(held_until).min(self.message_by.unwrap_or(NEVER)).min(read_at.unwrap_or(NEVER))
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
        self.rare.iter_mut().for_each(|rare| rare.peer_addr = None);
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

    pub(crate) fn keep_alive(&self) -> Option<&KeepAliveState> {
        self.rare.as_ref()?.keep_alive.as_ref()
    }

    pub(crate) fn keep_alive_mut(&mut self) -> Option<&mut KeepAliveState> {
        self.rare.as_mut()?.keep_alive.as_mut()
    }

    pub(crate) fn meter_mut(&mut self) -> Option<&mut RateMeter> {
        self.rare.as_mut()?.meter.as_mut()
    }

    #[inline]
    pub(crate) fn is_metered(&self) -> bool {
        self.rare.as_ref().is_some_and(|rare| rare.meter.is_some())
    }
}
