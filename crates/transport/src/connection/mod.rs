//! One connection: its state, and the operations on it during a turn of its worker. A connection has no task, no timer
//! and, while idle, no buffer. It has no reference to its handler, which the worker calls. Each idle connection takes
//! the whole size of `Connection`, so state that only some connections need belongs in `RareConnectionState`.
//!
//! The other files of this folder add methods to `Connection` and to `ConnectionMut`, which joins a connection with the
//! state that all connections of its worker share. Part of that state is the *cork*: one write buffer for everything
//! that is sent in a turn. `life` has the rules for timeouts, pauses and the end of a connection.

pub(crate) mod actions;
pub(crate) mod closing;
pub(crate) mod congestion;
pub(crate) mod deadlines;
pub(crate) mod deflate_pools;
pub(crate) mod fragments;
pub(crate) mod large_buffers;
pub(crate) mod life;
pub(crate) mod pending_line;
pub(crate) mod quota;
pub(crate) mod rare;
pub(crate) mod reading;
pub(crate) mod send_credit;
pub(crate) mod sending;
pub(crate) mod slow_reader;
pub(crate) mod timers;
pub(crate) mod turn_state;
mod updates;
pub(crate) mod writing;

use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use tokio::sync::oneshot;
use wingbeat_websocket::deflate::Compression;
use wingbeat_websocket::{self as websocket, Role};

use crate::closed::EndLimit;
use crate::connection::deadlines::{NEVER, PackedTick};
use crate::connection::deflate_pools::PoolId;
use crate::connection::life::{Life, OpeningStep, Phase};
use crate::connection::pending_line::ClientEvent;
use crate::connection::pending_line::PendingLine;
use crate::connection::quota::ConnectionPermit;
use crate::connection::rare::RareConnectionState;
use crate::connection::turn_state::TurnState;
use crate::id::ConnectionId;
use crate::observer::limits::count_limit;
use crate::options::SocketOptions;
use crate::output::{Output, PAUSE_OUTPUT_BYTES};
use crate::send_error::SendError;
use crate::stream::Stream;

/// How much input the recent reads of a connection have found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum InputVolume {
    /// The connection has opened, and was not read since.
    Unknown,
    /// The last read has emptied the socket, and was not large.
    Small,
    /// The last read has left input in the socket.
    Medium,
    /// A read was large, and no smaller read has emptied the socket since.
    Bulk,
}

/// Notifies a sender that waits until the output has space.
pub(crate) type SpaceNotifier = oneshot::Sender<Result<(), SendError>>;

/// The fields that a broadcast reads come first, and in this order, so that they share one cache line. A broadcast
/// visits thousands of connections, and loads this line for each of them.
#[repr(C)]
pub(crate) struct Connection {
    pub(crate) output: Output,
    pub(crate) options: Arc<SocketOptions>,
    pub(crate) stream: Stream,
    pub(crate) generation: u32,
    /// The worker's pool that compresses for this connection; `None` if compression was not negotiated.
    pub(crate) pool: Option<PoolId>,
    /// A message is being sent in fragments. No other message may be sent between them.
    pub(crate) is_streaming: bool,
    /// The connection is in the turn's `touched` list, so the worker writes its output at the end of the turn.
    pub(crate) touched: bool,
    /// More than `congested_bytes` are queued, or messages were dropped. The worker calls `handle_drained` when the
    /// congestion ends.
    pub(crate) congested: bool,
    pub(crate) life: Life,
    /// How much the stream has accepted since the last input, up to 64 KiB.
    written_since_input: u16,
    /// When the deadline queue checks this connection next.
    scheduled: PackedTick,
    /// A loop has asked for the message that is arriving, so the server reads it even if the input budget is short.
    pub(crate) is_asked_for: bool,
    /// The socket may have something to read.
    pub(crate) readable: bool,
    /// The peer has sent a FIN, so the socket must be read to the end, even after a short read.
    pub(crate) hung_up: bool,
    /// `rest` may hold complete messages, because reading was paused.
    pub(crate) left_over: bool,
    /// The decoder returns messages in parts instead of whole, because the options ask for fragments or for text
    /// without the UTF-8 check.
    pub(crate) takes_parts: bool,
    /// The last message was large. The next read into the shared buffer is therefore short, so that the rest of another
    /// large message can be read directly into its own memory.
    pub(crate) receives_large: bool,
    /// How often the size of a read has doubled. `read_shared` starts with 16 KiB, and doubles the size whenever a read
    /// fills it.
    pub(crate) read_doublings: u8,
    /// How much the peer sends at once. The worker serves the peers that send little first.
    pub(crate) volume: InputVolume,
    /// The connection is in one of the worker's `ReadQueues`.
    pub(crate) is_queued: bool,
    /// The connection is in the worker's queue of postponed writes. Its output may have been written meanwhile.
    pub(crate) is_postponed: bool,
    /// The worker's poller reports when the stream is ready.
    pub(crate) is_registered: bool,
    /// The request method is HEAD.
    pub(crate) asks_for_head: bool,
    /// The index of the listener that accepted the connection.
    pub(crate) listener: u8,
    /// Whether messages are compressed by default.
    pub(crate) compression: Compression,
    pub(crate) protocol: websocket::Connection,
    /// Counts this connection towards the server's limits until it is dropped.
    pub(crate) permit: ConnectionPermit,
    /// Input that could not be decoded yet: an incomplete head or frame, or what was left when reading was paused.
    pub(crate) rest: Vec<u8>,
    /// State that only some connections need. It is allocated on first use.
    pub(crate) rare: Option<Box<RareConnectionState>>,
}

/// Checks that the fields up to the phase in `life`, which a broadcast reads, fit into one cache line. Debug builds are
/// exempt, because the sockets of `mio` are larger there.
const _: () = assert!(cfg!(debug_assertions) || std::mem::offset_of!(Connection, life) < 64);

/// One connection during a turn of its worker: its state, and the state that all connections of the worker share.
pub(crate) struct ConnectionMut<'a> {
    pub(crate) connection: &'a mut Connection,
    pub(crate) turn: &'a mut TurnState,
    /// The connection's index in the worker's slab.
    pub(crate) index: u32,
}

impl Deref for ConnectionMut<'_> {
    type Target = Connection;

    #[inline]
    fn deref(&self) -> &Connection {
        self.connection
    }
}

impl DerefMut for ConnectionMut<'_> {
    #[inline]
    fn deref_mut(&mut self) -> &mut Connection {
        self.connection
    }
}

impl ConnectionMut<'_> {
    pub(crate) fn id(&self) -> ConnectionId {
        ConnectionId { index: self.index, generation: self.connection.generation, worker: self.turn.worker }
    }

    /// Counts that the peer has reached `limit`, and logs it at most once a second.
    #[cold]
    pub(crate) fn note_limit(&mut self, limit: &'static str) {
        if let Some(suppressed) = count_limit(limit) {
            self.log(ClientEvent::Limit { limit, suppressed });
        }
    }

    /// Logs `event` as soon as the handler can be asked for the client's socket id.
    pub(crate) fn log(&mut self, event: ClientEvent) {
        let id = self.id();
        let peer = self.peer_addr();
        self.turn.pending_lines.push(PendingLine { id, peer, event });
    }

    /// As [`note_limit`](Self::note_limit), for a limit that ends the connection. The handler learns of it, too.
    pub(crate) fn note_end_limit(&mut self, limit: EndLimit) {
        self.change_life(|life| life.note_end_limit(limit));
    }

    /// Makes the worker read this connection again without waiting for its socket, if there may be input.
    pub(crate) fn read_again(&mut self) {
        if self.connection.readable || self.connection.left_over {
            self.turn.unread.push(self.index);
        }
    }
}

impl Connection {
    pub(crate) fn new(stream: Stream, generation: u32, options: Arc<SocketOptions>, permit: ConnectionPermit) -> Self {
        Self {
            stream,
            protocol: websocket::Connection::new(Role::Server, options.limits),
            options,
            permit,
            output: Output::default(),
            rest: Vec::new(),
            rare: None,
            generation,
            life: Life::new(),
            scheduled: PackedTick::new(NEVER),
            written_since_input: 0,
            is_asked_for: false,
            listener: 0,
            pool: None,
            compression: Compression::Auto,
            takes_parts: false,
            receives_large: false,
            read_doublings: 0,
            volume: InputVolume::Small,
            is_queued: false,
            is_registered: false,
            asks_for_head: false,
            readable: false,
            hung_up: false,
            congested: false,
            is_streaming: false,
            touched: false,
            is_postponed: false,
            left_over: false,
        }
    }

    /// Whether the server may read from this connection now.
    #[inline]
    pub(crate) fn may_read(&self) -> bool {
        match self.life.phase() {
            Phase::Opening { step, .. } => *step != OpeningStep::Deciding,
            Phase::Open { .. } | Phase::Closing(_) => self.receives_messages(),
            Phase::Lingering(_) => true,
        }
    }

    /// Whether the connection receives messages now.
    #[inline]
    pub(crate) fn receives_messages(&self) -> bool {
        (self.life.is_open() || self.life.is_closing()) && !self.life.is_paused() && !self.waits_for_reader()
    }

    /// Whether the server reads nothing until the peer has read more of its answers.
    #[inline]
    fn waits_for_reader(&self) -> bool {
        !self.has_space() && !self.reads_while_behind()
    }

    /// The client's address: the one from a trusted proxy, else that of the socket's peer.
    pub(crate) fn peer_addr(&self) -> Option<SocketAddr> {
        let named = self.rare.as_ref().and_then(|rare| rare.peer_addr);
        named.or_else(|| self.stream.peer_addr())
    }

    /// Whether the socket accepts data, or only little output is queued. Queued messages that may be dropped under a
    /// `Shedding` do not count.
    pub(crate) fn has_space(&self) -> bool {
        if !self.output.is_blocked {
            return true;
        }
        let length = self.output.len();
        let most = PAUSE_OUTPUT_BYTES.min(self.options.max_output_bytes);
        length <= most || self.output.undroppable_bytes() <= most
    }

    /// Adds senders that wait until the output has space.
    pub(crate) fn wait(&mut self, waiting: impl IntoIterator<Item = SpaceNotifier>) {
        for notifier in waiting {
            self.rare_mut().waiting.push(notifier);
            self.output.is_waited_for = true;
        }
    }

    /// As [`wait`](Self::wait), but first removes the senders that have stopped waiting, so that repeated calls do not
    /// grow the list.
    pub(crate) fn wait_instead_of_cancelled(&mut self, notifier: SpaceNotifier) {
        self.rare_mut().waiting.retain(|other| !other.is_closed());
        self.wait([notifier]);
    }

    /// Sends `result` to all waiting senders: there is space, or the connection is closed.
    pub(crate) fn settle_waiting(&mut self, result: Result<(), SendError>) {
        debug_assert_eq!(self.output.is_waited_for, self.rare.as_ref().is_some_and(|rare| !rare.waiting.is_empty()));
        if !std::mem::take(&mut self.output.is_waited_for) {
            return;
        }
        for waiting in self.rare_mut().waiting.drain(..) {
            let _ = waiting.send(result);
        }
        self.trim_rare();
    }
}
