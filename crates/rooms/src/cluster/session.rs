//! One side of a session between two nodes: its sequence numbers, its unsent messages, and its partly received bodies.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::fair_queue::FairQueue;
use super::message::{WireHead, WireMessage};
use super::window::SendWindow;

/// If the other node has sent nothing for this long, this node sends it no new joins or calls. A request that was never
/// sent can be refused safely, or can wait for a new owner.
const SILENCE: Duration = Duration::from_millis(2500);

/// The largest body, in bytes. A larger one ends its session.
const MAX_BODY_BYTES: usize = 64 << 20;

/// The maximum number of split bodies that may be arriving at once. If there are more, the session ends.
const MAX_STREAMS: usize = 8;

pub(super) struct WireSession {
    pub(super) node: Arc<str>,
    pub(super) role: Role,
    pub(super) sent: u64,
    pub(super) received: u64,
    pub(super) received_at: Instant,
    /// The session's flow control. `None` unless the other node acknowledges messages. A node up to `c077ef25`
    /// does not, so messages to it are sent without waiting.
    pub(super) pacing: Option<Pacing>,
    /// The parts of split bodies that have arrived so far, by the `stream` id of each body.
    parts: BTreeMap<Option<u64>, Vec<u8>>,
}

/// This node's side of a session.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// This node has opened the session, to use the rooms of the other node.
    Guest { calls_ahead: CallsAhead },
    /// This node runs the rooms.
    Owner,
}

/// The owner's latest announcement about calls that are sent ahead.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CallsAhead {
    /// The owner has not announced that it holds calls, for example because it runs a release up to 0.1.2.
    Unsupported,
    Welcome,
    /// The owner holds as many calls as it can.
    Paused,
}

/// The result of checking the sequence number of a received message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SequenceCheck {
    Next,
    /// The number was already seen. That is normal for a heartbeat, which repeats the last number.
    Seen,
    /// The other node has reset the session, a message was lost, or split bodies exceed their limits.
    MustEnd,
}

/// The flow control of a session: its window of unacknowledged bytes, and the messages that wait for space in the
/// window.
pub(super) struct Pacing {
    pub(super) window: SendWindow,
    pub(super) queue: FairQueue,
}

impl WireSession {
    pub(super) fn new(node: Arc<str>, role: Role) -> Self {
        Self { node, role, sent: 0, received: 0, received_at: Instant::now(), pacing: None, parts: BTreeMap::new() }
    }

    pub(super) fn is_guest(&self) -> bool {
        matches!(self.role, Role::Guest { .. })
    }

    pub(super) fn is_silent(&self) -> bool {
        self.received_at.elapsed() > SILENCE
    }

    /// Checks the sequence number of a received message. If the message has a part of a split body, stores that part.
    pub(super) fn accept(&mut self, head: &WireHead<WireMessage<'_>>, number: u64, body: &[u8]) -> SequenceCheck {
        self.received_at = Instant::now();
        match head.message {
            WireMessage::Reset => return SequenceCheck::MustEnd,
            _ if number <= self.received => return SequenceCheck::Seen,
            // The heartbeat repeats the number of a message that has not arrived.
            WireMessage::Heartbeat => return SequenceCheck::MustEnd,
            _ if number > self.received + 1 => return SequenceCheck::MustEnd,
            _ => self.received = number,
        }

        if head.split || head.message == WireMessage::Part {
            let parts = self.parts.entry(head.stream).or_default();
            parts.extend_from_slice(body);
            if parts.len() > MAX_BODY_BYTES || self.parts.len() > MAX_STREAMS {
                return SequenceCheck::MustEnd;
            }
        }
        SequenceCheck::Next
    }

    /// The whole body of a message that was split.
    pub(super) fn take_body(&mut self, stream: Option<u64>) -> Vec<u8> {
        self.parts.remove(&stream).unwrap_or_default()
    }
}
