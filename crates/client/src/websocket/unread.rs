//! A queue for the messages that arrive while the application sends. The client must read during a send to answer the
//! server's Pings. The other messages that it reads wait in this queue until the application receives them.

use std::collections::VecDeque;

use wingbeat_websocket::Received;

/// When the queue holds this many bytes, the client stops reading during a send. The last message may exceed the limit.
const MAX_BYTES: usize = 16 << 20;
/// The assumed memory of an entry besides its payload, in bytes.
const OVERHEAD_BYTES: usize = 64;
/// The largest number of Pings and Pongs in the queue; further ones are dropped. The client has already handled them,
/// and they would fill the queue of a program that only sends.
const MAX_CONTROL_FRAMES: usize = 64;

#[derive(Default)]
pub(super) struct UnreadMessages {
    entries: VecDeque<Received<'static>>,
    bytes: usize,
    control_frames: usize,
}

impl UnreadMessages {
    pub(super) fn push(&mut self, received: Received<'_>) {
        if is_ping_or_pong(&received) {
            if self.control_frames == MAX_CONTROL_FRAMES {
                return;
            }
            self.control_frames += 1;
        }
        self.bytes += size(&received);
        self.entries.push_back(received.into_owned());
    }

    #[inline]
    pub(super) fn pop(&mut self) -> Option<Received<'static>> {
        let received = self.entries.pop_front()?;
        self.bytes -= size(&received);
        if is_ping_or_pong(&received) {
            self.control_frames -= 1;
        }
        if self.entries.is_empty() {
            self.entries.shrink_to(MAX_CONTROL_FRAMES);
        }
        Some(received)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) const fn is_full(&self) -> bool {
        self.bytes >= MAX_BYTES
    }
}

const fn is_ping_or_pong(received: &Received<'_>) -> bool {
    matches!(received, Received::Ping(_) | Received::Pong(_))
}

fn size(received: &Received<'_>) -> usize {
    let payload_bytes = match received {
        Received::Text(text) => text.len(),
        Received::Binary(bytes) | Received::Ping(bytes) | Received::Pong(bytes) => bytes.len(),
        Received::Close(_) => 0,
    };
    OVERHEAD_BYTES + payload_bytes
}
