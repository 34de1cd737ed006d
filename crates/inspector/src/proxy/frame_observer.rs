//! Finds the frames of one direction in the forwarded bytes, and records them. It must see each byte once and in order,
//! because the proxy inserts its own frames only between two frames that were found here.

use wingbeat_websocket::hooks::FrameFinder;
use wingbeat_websocket::{Opcode, RawFrame};

use super::commands::ProxyCommands;
use crate::record::{Origin, Side, Timestamp};
use crate::recorder::Tape;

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
    progress: FrameProgress,
}

/// How much of the current frame has arrived.
enum FrameProgress {
    /// Its header is incomplete. These bytes have arrived.
    Header(Vec<u8>),
    /// Its header was checked. The frame is recorded when it ends.
    Payload,
    /// Its header is invalid, so the frame was recorded without waiting for the rest of its payload.
    Recorded,
}

impl FrameObserver {
    /// Collects up to `max_payload_bytes` of each payload.
    pub(super) fn new(from: Side, tape: Option<Tape>, commands: ProxyCommands, max_payload_bytes: usize) -> Self {
        let finder = FrameFinder::default().with_max_payload_bytes(max_payload_bytes);
        Self { from, commands, tape, finder, is_within_message: false, progress: FrameProgress::Header(Vec::new()) }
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
        let Self { from, commands, tape, finder, is_within_message, progress } = self;
        let used = finder.find_next(bytes, |frame: RawFrame<'_>| {
            if origin != Origin::Dropped {
                if frame.opcode & 8 == 0 {
                    *is_within_message = !frame.fin;
                } else if frame.known_opcode() == Some(Opcode::Close) {
                    commands.handle_close(*from);
                }
            }
            if let Some(tape) = tape
                && !matches!(progress, FrameProgress::Recorded)
            {
                tape.frame_of(origin, *from, Timestamp::now(), &frame);
            }
        });
        if self.finder.is_between() {
            self.progress = FrameProgress::Header(Vec::new());
        } else if origin != Origin::Dropped {
            self.check_header(&bytes[..used], origin);
        }
        used
    }

    /// Records an incomplete frame at once if its header is invalid. The receiver fails at that header, and the payload
    /// that it announces may never come. `bytes` are the newest bytes of the frame.
    fn check_header(&mut self, bytes: &[u8], origin: Origin) {
        let Some(tape) = &self.tape else { return };
        let FrameProgress::Header(start) = &mut self.progress else { return };
        start.extend_from_slice(bytes);
        let mut finder = FrameFinder::default();
        finder.find_next(start, |_| {});
        finder.finish(|frame| {
            if tape.rejects_header(self.from, &frame) {
                tape.frame_of(origin, self.from, Timestamp::now(), &frame);
                self.progress = FrameProgress::Recorded;
            } else {
                self.progress = FrameProgress::Payload;
            }
        });
    }

    /// Records an incomplete frame that will not be continued.
    pub(super) fn finish(&mut self, origin: Origin) {
        let Self { from, tape, finder, progress, .. } = self;
        finder.finish(|frame| {
            if let Some(tape) = tape
                && !matches!(progress, FrameProgress::Recorded)
            {
                tape.frame_of(origin, *from, Timestamp::now(), &frame);
            }
        });
        *progress = FrameProgress::Header(Vec::new());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Connection, Frame};
    use crate::recorder::{Recorder, RecorderOptions};

    /// The frames that are recorded when the server sends `wire` in pieces, before and after the end of the stream.
    fn recorded(wire: &[u8], piece_bytes: usize) -> [Vec<Frame>; 2] {
        let recorder = Recorder::new(RecorderOptions::default());
        let tape = recorder.open(Connection::default(), true, None).unwrap();
        let id = tape.id();
        let mut observer = FrameObserver::new(Side::Server, Some(tape), ProxyCommands::default(), 1000);
        for piece in wire.chunks(piece_bytes) {
            observer.observe(piece, Origin::Wire);
        }
        let before = recorder.frames(id, 1, usize::MAX);
        observer.finish(Origin::Wire);
        [before, recorder.frames(id, 1, usize::MAX)]
    }

    fn marks(frames: &[Frame]) -> Vec<bool> {
        frames.iter().map(|frame| frame.violation.is_some()).collect()
    }

    #[test]
    fn cl_in6_an_invalid_frame_is_marked_once_and_at_its_header() {
        for (wire, expected) in [
            (&b"\x81\x01aer\"}"[..], &[false, true][..]),
            (b"\x81\xfe\x01\0maskab", &[true]),
            (b"\x80\x05ab", &[true]),
            (b"\x01\x01a\x81\x05ab", &[false, true]),
            (b"\x89\x7e\x01\0", &[true]),
            (b"\x83\x03abc\x81\x02hi", &[true, false]),
        ] {
            for piece_bytes in 1..=wire.len() {
                let [before, after] = recorded(wire, piece_bytes);
                assert_eq!(marks(&before), expected, "{wire:?} in pieces of {piece_bytes}");
                assert_eq!(before, after);
            }
        }
    }

    #[test]
    fn a_valid_frame_waits_for_its_payload() {
        let wire = b"\x01\x02ab\x89\x02hi\x80\x02cd\x82\x7f\0\0\x01\0\0\0\0\0ab";
        for piece_bytes in 1..=wire.len() {
            let [before, after] = recorded(wire, piece_bytes);
            assert_eq!(marks(&before), [false; 3]);
            assert_eq!(&before[2].message.as_ref().unwrap().payload[..], b"abcd");
            assert_eq!(marks(&after), [false; 4]);
        }
    }
}
