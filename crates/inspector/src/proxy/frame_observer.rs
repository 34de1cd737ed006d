//! Finds the frames of one direction in the forwarded bytes, and records them. It must see each byte once and in order,
//! because the proxy inserts its own frames only between two frames that were found here.

use wingbeat_websocket::{FrameFinder, Opcode, RawFrame};

use super::commands::ProxyCommands;
use crate::Tape;
use crate::record::{Origin, Side, Timestamp};

/// Records the frames of one direction.
pub(super) struct FrameObserver {
    pub(super) from: Side,
    /// The queue of frames that the inspector wants to insert into this connection. The observer reports each forwarded
    /// Close frame to the queue, because no message may be inserted after a Close.
    pub(super) commands: ProxyCommands,
    /// The recording of the connection. `None` if the connection is not recorded.
    tape: Option<Tape>,
    finder: FrameFinder,
    /// Whether the next data frame continues a message.
    is_within_message: bool,
}

impl FrameObserver {
    /// Collects up to `max_payload_bytes` of each payload.
    pub(super) fn new(from: Side, tape: Option<Tape>, commands: ProxyCommands, max_payload_bytes: usize) -> Self {
        let finder = FrameFinder::default().with_max_payload_bytes(max_payload_bytes);
        Self { from, commands, tape, finder, is_within_message: false }
    }

    /// Whether the last frame is complete, so that another one can be inserted.
    pub(super) const fn is_between(&self) -> bool {
        self.finder.is_between()
    }

    /// Whether the next data frame continues a message.
    pub(super) const fn is_within_message(&self) -> bool {
        self.is_within_message
    }

    /// Records all frames in `bytes`.
    pub(super) fn observe(&mut self, bytes: &[u8], origin: Origin) {
        let mut at = 0;
        while at < bytes.len() {
            at += self.observe_frame(&bytes[at..], origin);
        }
    }

    /// Records the first frame in `bytes`, and returns the number of bytes that belong to it.
    pub(super) fn observe_frame(&mut self, bytes: &[u8], origin: Origin) -> usize {
        let Self { from, commands, tape, finder, is_within_message } = self;
        finder.find_next(bytes, |frame: RawFrame<'_>| {
            if origin != Origin::Dropped {
                if frame.opcode & 8 == 0 {
                    *is_within_message = !frame.fin;
                } else if frame.known_opcode() == Some(Opcode::Close) {
                    commands.handle_close(*from);
                }
            }
            if let Some(tape) = tape {
                tape.frame_of(origin, *from, Timestamp::now(), &frame);
            }
        })
    }

    /// Records an incomplete frame that will not be continued.
    pub(super) fn finish(&mut self, origin: Origin) {
        let Self { from, tape, finder, .. } = self;
        finder.finish(|frame| {
            if let Some(tape) = tape {
                tape.frame_of(origin, *from, Timestamp::now(), &frame);
            }
        });
    }
}
