//! The view "Frames": all frames of a message, and the control frames between them.

use ratatui::text::{Line, Span};
use wingbeat::inspector::hooks::{Frame, Side, meaning};

use super::super::frame_details::FrameDetails;
use super::super::marks::{arrow, flags, kind};
use super::super::numbers::size;
use super::super::theme::{TextRole, Theme};
use super::super::wrapping::one_line;
use super::remark;

/// Maximum number of characters of a payload that are shown.
const MAX_PREVIEW: usize = 200;

pub(super) fn lines(details: &FrameDetails, theme: Theme) -> Vec<Line<'static>> {
    if !details.frame.has_header() {
        return vec![remark("the recording has this message, but not its frames", theme)];
    }
    if details.message_frames.is_empty() {
        return vec![remark("a control frame is never in pieces, and may go between those of a message (§5.4)", theme)];
    }
    let fragments = details.message_frames.iter().filter(|frame| !frame.is_control()).count();
    let title = match fragments {
        _ if details.message_frames.iter().all(|frame| frame.message.is_none()) => {
            "the end of this message is not recorded, or too far away".to_owned()
        }
        1 => "the message came in one frame".to_owned(),
        _ => format!("the message came in {fragments} frames"),
    };
    let mut lines = vec![remark(title, theme)];
    lines.extend(details.message_frames.iter().map(|frame| line(frame, frame.number == details.frame.number, theme)));
    lines
}

fn line(frame: &Frame, is_selected: bool, theme: Theme) -> Line<'static> {
    let first_byte = u8::from(frame.fin) << 7 | frame.reserved << 4 | frame.opcode;
    let preview = match (frame.is_control(), &frame.payload) {
        (true, _) => meaning(None, frame).summary,
        (false, Some(payload)) => String::from_utf8_lossy(payload).chars().take(MAX_PREVIEW).collect(),
        (false, None) => "withheld".to_owned(),
    };
    let role = if frame.from == Side::Client { TextRole::Client } else { TextRole::Server };
    vec![
        Span::raw(if is_selected { "▸" } else { " " }),
        Span::styled(format!("{:>6} ", frame.number), theme.style(TextRole::Faint)),
        Span::styled(format!("{} {:6} ", arrow(Some(frame.from.name())), kind_of(frame)), theme.style(role)),
        Span::raw(format!("{} ", flags(first_byte, frame.mask.is_some()))),
        Span::raw(format!("{:>4} ", size(frame.wire_bytes()))),
        Span::raw(one_line(&preview).into_owned()),
    ]
    .into()
}

fn kind_of(frame: &Frame) -> String {
    let name = match frame.opcode {
        0 => "continuation",
        1 => "text",
        2 => "binary",
        8 => "close",
        9 => "ping",
        10 => "pong",
        _ => "reserved",
    };
    kind(name, frame.opcode)
}
