//! One connection: its state, and the operations on it during a turn of its worker. A connection has no task, no timer
//! and, while idle, no buffer. It has no reference to its handler, which the worker calls. Each idle connection takes
//! the whole size of `Connection`, so state that only some connections need belongs in `RareConnectionState`.

pub(crate) mod close_timeouts;
pub(crate) mod closing;
pub(crate) mod congestion;
pub(crate) mod deadlines;
pub(crate) mod deflate_pools;
pub(crate) mod fragments;
pub(crate) mod held_end;
pub(crate) mod keep_alive;
pub(crate) mod large_buffers;
pub(crate) mod quota;
pub(crate) mod rare;
pub(crate) mod rate_limit;
pub(crate) mod reading;
pub(crate) mod sending;
pub(crate) mod set_timeouts;
pub(crate) mod silence;
pub(crate) mod slow_reader;
pub(crate) mod timers;
pub(crate) mod turn_state;
pub(crate) mod writing;

use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use tokio::sync::oneshot;
use wingbeat_websocket::deflate::Compression;
use wingbeat_websocket::{self as websocket, CloseCode, Role};

use crate::closed::{Cause, EndLimit};
use crate::connection::deadlines::{NEVER, Tick};
use crate::connection::deflate_pools::PoolId;
use crate::connection::quota::ConnectionPermit;
use crate::connection::rare::RareConnectionState;
use crate::connection::turn_state::{DeferredEvent, TurnState};
use crate::id::ConnectionId;
use crate::observer::limits::{ReachedLimit, count_limit};
use crate::options::SocketOptions;
use crate::output::{Output, PAUSE_OUTPUT_BYTES};
use crate::send_error::SendError;
use crate::stream::Stream;

/// The phase of a connection. It decides what the connection's deadline means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionPhase {
    /// The server reads the PROXY header, which comes before everything else. Deadline: the handshake timeout.
    Preamble,
    /// The server reads the request head. Deadline: the handshake timeout.
    Head,
    /// The mount decides in a task whether to accept the request. Deadline: the handshake timeout.
    Deciding,
    /// Both sides can send messages. Deadline: the idle timeout.
    Open,
    /// The output has ended, with the server's Close (RFC 6455 §7.1.3) or with a failed write. The server still
    /// receives. Deadline: the close timeout.
    Closing,
    /// The server ignores all input. It writes the queued output and then a FIN, and waits for the peer's FIN, because
    /// a reset would destroy data that the peer has not read (§7.1.1). Deadline: the close timeout.
    Lingering,
}

/// How much input the recent reads of a connection have found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum InputVolume {
    /// The last read has emptied the socket, and was not large.
    Small,
    /// The last read has left input in the socket.
    Medium,
    /// A read was large, and no smaller read has emptied the socket since.
    Bulk,
}

/// The part of the application that takes the messages of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Recipient {
    /// A message is handled when its callback returns.
    Callbacks,
    /// The handler queues the messages for the task of a [`WebSocket`](crate::WebSocket).
    Loop,
    /// The server no longer waits for that task: it wants no more messages, or no more will come.
    FinishedLoop,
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
    pub(crate) phase: ConnectionPhase,
    /// The worker's pool that compresses for this connection; `None` if compression was not negotiated.
    pub(crate) pool: Option<PoolId>,
    /// A message is being sent in fragments. No other message may be sent between them.
    pub(crate) is_streaming: bool,
    /// The connection is in the turn's `touched` list, so the worker writes its output at the end of the turn.
    pub(crate) touched: bool,
    /// More than `congested_bytes` are queued, or messages were dropped. The worker calls `handle_drained` when the
    /// congestion ends.
    pub(crate) congested: bool,
    /// At least one sender waits for space in the output: `waiting` is not empty.
    pub(crate) is_waited_for: bool,
    /// The socket may have something to read.
    pub(crate) readable: bool,
    /// The peer has sent a FIN, so the socket must be read to the end, even after a short read.
    pub(crate) hung_up: bool,
    /// The application or the rate limit has paused reading.
    pub(crate) paused: bool,
    /// `rest` may hold complete messages, because reading was paused.
    pub(crate) left_over: bool,
    /// The server has sent a FIN.
    pub(crate) is_shut: bool,
    /// The output is discarded, because a write has failed or the server has given the connection up.
    pub(crate) lost: bool,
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
    pub(crate) recipient: Recipient,
    /// The application has set no timeout for a silent peer, so the rule of `silence.rs` applies.
    pub(crate) has_default_timeout: bool,
    /// The first limit that has ended the connection, or a part of its input.
    pub(crate) end_limit: Option<EndLimit>,
    pub(crate) protocol: websocket::Connection,
    /// Counts this connection towards the server's limits until it is dropped.
    pub(crate) permit: ConnectionPermit,
    /// Input that could not be decoded yet: an incomplete head or frame, or what was left when reading was paused.
    pub(crate) rest: Vec<u8>,
    /// Senders that wait until the output has space.
    waiting: Vec<SpaceNotifier>,
    /// State that only some connections need. It is allocated on first use.
    pub(crate) rare: Option<Box<RareConnectionState>>,
    pub(crate) deadline: Tick,
    /// When the deadline queue checks this connection next.
    scheduled: Tick,
    /// After how many ticks without input the deadline of an open connection is over.
    pub(crate) idle_ticks: Tick,
    /// Why the connection is ending, and the code of the server's Close. The code is 1006 if the server did not
    /// close first.
    pub(crate) closing: Option<(Cause, CloseCode)>,
}

/// Checks that the fields up to `is_waited_for`, which a broadcast reads, fit into one cache line. Debug builds are
/// exempt, because the sockets of `mio` are larger there.
const _: () = assert!(cfg!(debug_assertions) || std::mem::offset_of!(Connection, is_waited_for) < 64);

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
            let (id, peer) = (self.id(), self.peer_addr());
            self.turn.reached_limits.push(ReachedLimit { id, peer, limit, suppressed });
        }
    }

    /// As [`note_limit`](Self::note_limit), for a limit that ends the connection. The handler learns of it, too.
    pub(crate) fn note_end_limit(&mut self, limit: EndLimit) {
        self.connection.end_limit.get_or_insert(limit);
        self.note_limit(limit.name());
    }

    /// Lets the handler of a loop know that no more messages will come.
    fn tell_loop(&mut self) {
        if self.connection.recipient == Recipient::Loop {
            let id = self.id();
            self.turn.events.push_back(DeferredEvent::InputEnds(id));
        }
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
            waiting: Vec::new(),
            is_waited_for: false,
            rare: None,
            generation,
            deadline: NEVER,
            scheduled: NEVER,
            idle_ticks: NEVER,
            phase: ConnectionPhase::Head,
            listener: 0,
            pool: None,
            compression: Compression::Auto,
            recipient: Recipient::Callbacks,
            has_default_timeout: false,
            end_limit: None,
            takes_parts: false,
            receives_large: false,
            read_doublings: 0,
            volume: InputVolume::Small,
            is_queued: false,
            is_registered: false,
            closing: None,
            asks_for_head: false,
            readable: false,
            hung_up: false,
            paused: false,
            congested: false,
            is_streaming: false,
            touched: false,
            is_postponed: false,
            left_over: false,
            is_shut: false,
            lost: false,
        }
    }

    /// Whether the server may read from this connection now.
    #[inline]
    pub(crate) fn may_read(&self) -> bool {
        match self.phase {
            ConnectionPhase::Preamble | ConnectionPhase::Head | ConnectionPhase::Lingering => true,
            ConnectionPhase::Deciding => false,
            ConnectionPhase::Open | ConnectionPhase::Closing => self.receives_messages(),
        }
    }

    /// Whether the connection receives messages now.
    #[inline]
    pub(crate) fn receives_messages(&self) -> bool {
        matches!(self.phase, ConnectionPhase::Open | ConnectionPhase::Closing)
            && !self.paused
            && (self.has_space() || self.reads_while_behind())
    }

    /// Whether the connection is open, or only a write has failed.
    pub(crate) fn is_before_close(&self) -> bool {
        self.phase == ConnectionPhase::Open || self.phase == ConnectionPhase::Closing && self.sent_code().is_none()
    }

    /// Whether the peer may have sent input that the server has not handled, because reading is paused.
    pub(crate) fn is_kept_waiting(&self) -> bool {
        (self.paused || self.waits_for_memory()) && (self.readable || self.left_over)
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
        let (length, most) = (self.output.len(), PAUSE_OUTPUT_BYTES.min(self.options.max_output_bytes));
        length <= most || self.output.undroppable_bytes() <= most
    }

    /// Adds senders that wait until the output has space.
    pub(crate) fn wait(&mut self, waiting: impl IntoIterator<Item = SpaceNotifier>) {
        self.waiting.extend(waiting);
        self.is_waited_for = !self.waiting.is_empty();
    }

    /// As [`wait`](Self::wait), but first removes the senders that have stopped waiting, so that repeated calls do not
    /// grow the list.
    pub(crate) fn wait_instead_of_cancelled(&mut self, notifier: SpaceNotifier) {
        self.waiting.retain(|other| !other.is_closed());
        self.wait([notifier]);
    }

    /// Sends `result` to all waiting senders: there is space, or the connection is closed.
    pub(crate) fn settle_waiting(&mut self, result: Result<(), SendError>) {
        self.is_waited_for = false;
        for waiting in self.waiting.drain(..) {
            let _ = waiting.send(result);
        }
    }
}
