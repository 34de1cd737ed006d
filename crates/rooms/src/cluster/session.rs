//! One side of a session between two nodes: its sequence numbers, its unsent messages, and its partly received bodies.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use wingbeat_transport::hooks::QueueAccount;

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
    /// Limits the bytes that the other node has not acknowledged.
    pub(super) window: SendWindow,
    /// The messages that wait for space in the window.
    pub(super) queue: FairQueue,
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
    Welcome,
    /// The owner holds as many calls as it can, or its first acknowledgement has not arrived yet.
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

impl WireSession {
    /// `part_bytes` is the size of one part of a split body, and `account` counts the queued messages.
    pub(super) fn new(node: Arc<str>, role: Role, part_bytes: usize, account: QueueAccount) -> Self {
        Self {
            node,
            role,
            sent: 0,
            received: 0,
            received_at: Instant::now(),
            window: SendWindow::new(part_bytes),
            queue: FairQueue::new(part_bytes, account),
            parts: BTreeMap::new(),
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_a_body_without_a_stream_id_are_joined() {
        let mut session = WireSession::new("guest".into(), Role::Owner, 100, QueueAccount::default());
        let part = |stream| WireHead { stream, ..WireHead::new(Vec::new(), WireMessage::Part) };
        let last = WireHead { split: true, ..WireHead::new(Vec::new(), WireMessage::Miss { id: 1 }) };
        for (number, head, body) in [(1, part(Some(1)), b"x"), (2, part(None), b"a"), (3, last, b"b")] {
            assert!(session.accept(&head, number, body) == SequenceCheck::Next);
        }
        assert_eq!(session.take_body(None), b"ab");
        assert_eq!(session.take_body(Some(1)), b"x");
    }
}
