//! The data for the details of a frame.

use wingbeat::inspector::hooks::{Decoded, Frame, Protocol, Recorder, Row, meaning};

/// How many frames of a connection, in both directions, are searched for the frames of one message.
const MAX_PIECES: usize = 1000;
/// How many frames of a connection are searched for the previous message with the same protocol, topic and event.
const MAX_BACK: u64 = 200;

/// A frame with its meaning and related frames.
#[derive(Debug)]
pub(super) struct FrameDetails {
    pub(super) row: Row,
    pub(super) frame: Frame,
    pub(super) decoded: Decoded,
    /// All frames of its message, and the control frames between them.
    pub(super) message_frames: Vec<Frame>,
    /// The last frame of the previous message from the same side with the same protocol, topic and event.
    pub(super) previous: Option<Frame>,
}

impl FrameDetails {
    /// Reads the frame of a row from the recorder. `None` if the row is not a frame, or the recorder has deleted the
    /// frame.
    pub(super) fn find(recorder: &Recorder, row: &Row) -> Option<Self> {
        let frame = recorder.frame(row.connection, row.number?)?;
        let protocol: Option<Protocol> = row.protocol.parse().ok();
        let decoded = meaning(protocol, &frame);
        let message_frames = message_frames(recorder, &frame);
        let previous = if frame.message.is_some() { previous(recorder, &frame, protocol, &decoded) } else { None };
        Some(Self { row: row.clone(), frame, decoded, message_frames, previous })
    }
}

/// The frames of the message to which `frame` belongs. Empty for control frames.
fn message_frames(recorder: &Recorder, frame: &Frame) -> Vec<Frame> {
    if frame.is_control() {
        return Vec::new();
    }
    let is_last = |last: &Frame| {
        last.from == frame.from && last.message.as_ref().is_some_and(|message| message.first <= frame.number)
    };
    let following = recorder.frames(frame.connection, frame.number, MAX_PIECES);
    let Some(last) = following.iter().find(|frame| is_last(frame)) else { return vec![frame.clone()] };
    let first = last.message.as_ref().map_or(last.number, |message| message.first);
    let count = usize::try_from(last.number - first + 1).unwrap_or(usize::MAX).min(MAX_PIECES);
    let mut message_frames = recorder.frames(frame.connection, first, count);
    message_frames.retain(|piece| piece.number <= last.number && (piece.is_control() || piece.from == frame.from));
    message_frames
}

fn previous(recorder: &Recorder, frame: &Frame, protocol: Option<Protocol>, decoded: &Decoded) -> Option<Frame> {
    let from = frame.number.saturating_sub(MAX_BACK).max(1);
    let before = recorder.frames(frame.connection, from, (frame.number - from) as usize);
    let is_like = |other: &Frame| {
        other.number < frame.number
            && other.from == frame.from
            && other.message.is_some()
            && meaning(protocol, other).is_like(decoded)
    };
    before.into_iter().rfind(is_like)
}
