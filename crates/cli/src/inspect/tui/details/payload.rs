//! The views "Text", "Tree" and "Hex" of a payload.

use std::ops::Range;

use ratatui::text::{Line, Span};
use wingbeat::inspector::hooks::View;

use super::super::frame_details::FrameDetails;
use super::super::numbers::{count, counted};
use super::super::theme::{TextRole, Theme};
use super::super::wrapping::one_line;
use super::{MAX_LINES, remark, tree};

pub(super) fn text(details: &FrameDetails, theme: Theme) -> Vec<Line<'static>> {
    let mut lines = remarks(details, theme);
    let Some(content) = details.frame.content() else { return lines };
    let text = View::new(content).text();
    if let Some(at) = text.broken_at {
        lines.push(remark(format!("not UTF-8 from byte {} on", count(at as u64)), theme));
    }
    lines.extend(text.text.lines().take(MAX_LINES).map(|line| Line::raw(one_line(line).into_owned())));
    lines
}

pub(super) fn tree(details: &FrameDetails, theme: Theme) -> Vec<Line<'static>> {
    let mut lines = remarks(details, theme);
    let Some(content) = details.frame.content() else { return lines };
    match View::new(content).tree() {
        Some((encoding, value)) => {
            lines.push(remark(encoding.name(), theme));
            lines.extend(tree::lines(&value, 0, theme));
        }
        None => lines.push(remark("the payload has no tree: it is neither JSON nor a similar format", theme)),
    }
    lines
}

pub(super) fn hex(details: &FrameDetails, theme: Theme) -> Vec<Line<'static>> {
    let mut lines = remarks(details, theme);
    let content = details.frame.content();
    if let Some(content) = content {
        lines.extend(dump(content, &details.frame.masked, theme));
    }
    if let Some(payload) = details.frame.payload.as_ref().filter(|payload| Some(*payload) != content) {
        lines.push(Line::default());
        lines.push(remark("this frame alone, as it was on the wire but for its mask:", theme));
        lines.extend(dump(payload, &[], theme));
    }
    lines
}

/// A hexadecimal dump, with `**` for each masked byte.
fn dump(bytes: &[u8], masked: &[Range<usize>], theme: Theme) -> impl Iterator<Item = Line<'static>> {
    View::new(bytes).hex(0..MAX_LINES).into_iter().map(move |line| {
        let is_masked =
            |at| masked.get(masked.partition_point(|range| range.end <= at)).is_some_and(|range| range.start <= at);
        let digits =
            line.hex.split(' ').zip(line.offset..).map(|(digits, at)| if is_masked(at) { "**" } else { digits });
        let digits = digits.collect::<Vec<_>>().join(" ");
        vec![
            Span::styled(format!("{:06x}  ", line.offset), theme.style(TextRole::Faint)),
            Span::raw(format!("{digits:47}  ")),
            Span::styled(line.text, theme.style(TextRole::Value)),
        ]
        .into()
    })
}

/// Explains why the payload is missing, empty, cut or masked.
fn remarks(details: &FrameDetails, theme: Theme) -> Vec<Line<'static>> {
    let frame = &details.frame;
    let Some(content) = frame.content() else {
        return vec![remark("hidden: the message may contain a secret", theme)];
    };
    let whole = frame.message.as_ref().map_or(frame.payload_bytes, |message| message.message_bytes);
    if whole == 0 {
        return vec![remark("the payload is empty", theme)];
    }
    let kept = content.len() as u64;
    let mut lines = Vec::new();
    if kept < whole {
        lines.push(remark(format!("the first {} of {}", count(kept), counted(whole, "byte")), theme));
    }
    if !frame.masked.is_empty() {
        let secrets = counted(frame.masked.len() as u64, "secret");
        lines.push(Line::styled(format!("masked: {secrets}, shown as *"), theme.style(TextRole::Strong)));
    }
    lines
}
