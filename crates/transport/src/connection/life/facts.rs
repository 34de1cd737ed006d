//! The facts about a connection that the worker gathers when one of its timers is due. The rules decide by them.

use crate::connection::deadlines::Tick;
use crate::system::{DeliveryProgress, SentBytes};

/// The input and output that wait inside the server. The default describes an idle connection.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Queues {
    /// Input may wait in the socket, or was read and not decoded. That includes a held Close.
    pub(crate) has_unread_input: bool,
    /// The server has read a message, or a part of one, and has not delivered it.
    pub(crate) has_undelivered_input: bool,
    /// The server does not read, because the arriving message waits for memory.
    pub(crate) waits_for_memory: bool,
    /// The server does not read, because the peer asks faster than it reads the answers.
    pub(crate) waits_for_reader: bool,
    /// The output queue is not empty.
    pub(crate) has_output: bool,
    /// The socket accepts no more output.
    pub(crate) is_blocked: bool,
    /// So much output is queued that senders have to wait.
    pub(crate) is_full: bool,
    /// A task waits for space in the output.
    pub(crate) has_waiting_sender: bool,
    /// The handler may be waiting for `handle_drained`.
    pub(crate) is_congested: bool,
    pub(crate) stalled: Option<StalledOutput>,
}

/// Queued output that the socket has refused.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StalledOutput {
    /// When the socket last accepted some.
    pub(crate) since: Tick,
    /// The queue exceeds its usual limits.
    pub(crate) is_burst: bool,
}

/// The signs of whether the peer reads. The default describes a peer whose system has acknowledged all output.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PeerProgress {
    /// The socket was full, and has just accepted more. Or a long poll is passing output on to its client.
    pub(crate) is_taking_output: bool,
    pub(crate) sent: SentBytes,
    /// How much the stream has accepted since the peer's last input, up to 64 KiB.
    pub(crate) written_since_input: u16,
    /// `None` if the system does not report it, or no rule needs it: see [`needs_delivery`](super::Life::needs_delivery).
    pub(crate) delivery: Option<DeliveryProgress>,
}

impl PeerProgress {
    /// How much output the peer may not have got. If the system cannot tell, that is all output since its last input.
    pub(super) fn outstanding_bytes(&self) -> u32 {
        if self.sent.has_acknowledgements { self.sent.unacknowledged } else { self.written_since_input.into() }
    }
}
