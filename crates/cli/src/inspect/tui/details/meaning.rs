//! The view "Meaning": what a frame means in the protocol above WebSocket, such as Phoenix.

use ratatui::text::{Line, Span};
use wingbeat::inspector::hooks::Decoded;

use super::super::frame_details::FrameDetails;
use super::super::numbers::{date, size, time_of_day, took};
use super::super::theme::{TextRole, Theme};
use super::super::wrapping::one_line;
use super::tree;

pub(super) fn lines(details: &FrameDetails, theme: Theme) -> Vec<Line<'static>> {
    let FrameDetails { row, frame, decoded, .. } = details;
    let mut lines = Vec::new();
    if let Some(violation) = &frame.violation {
        lines.push(named("broken rule", violation, TextRole::Bad, theme));
    }
    for (index, decoded) in decoded.each().enumerate() {
        if index > 0 {
            lines.push(Line::default());
        }
        lines.extend(parts(decoded, theme));
    }
    lines.push(Line::default());
    let origin = row.origin.map(|origin| ("origin", format!("{origin} by the inspector")));
    let latency = row.latency.map(|latency| ("answered after", took(latency)));
    let sizes = if frame.has_header() {
        format!("{} on the wire, {} as a message", size(row.wire_bytes), size(row.message_bytes))
    } else {
        size(row.message_bytes)
    };
    let values = [
        ("time", format!("{} {} UTC", date(frame.at), time_of_day(row.at))),
        ("since open", format!("{:.6} s", row.since_open)),
        ("since previous", format!("{:.6} s", row.since_previous)),
        ("size", sizes),
    ];
    let values = latency.into_iter().chain(origin).chain(values);
    lines.extend(values.map(|(name, value)| named(name, &value, TextRole::Plain, theme)));
    lines
}

fn parts(decoded: &Decoded, theme: Theme) -> Vec<Line<'static>> {
    let known = [
        ("topic", &decoded.topic),
        ("event", &decoded.event),
        ("status", &decoded.status),
        ("request", &decoded.request),
        ("answer to", &decoded.reply_to),
    ];
    let known = known.into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?)));
    let others = decoded.parts.iter().map(|(name, value)| (*name, value.as_str()));
    let all = [("protocol", decoded.protocol)].into_iter().chain(known).chain(others);
    let mut lines: Vec<_> = all.map(|(name, value)| named(name, value, TextRole::Plain, theme)).collect();
    match &decoded.body {
        Some(body) => {
            lines.push(named("body", "", TextRole::Plain, theme));
            lines.extend(tree::lines(body, 2, theme));
        }
        None => lines.push(named("says", &decoded.summary, TextRole::Plain, theme)),
    }
    lines
}

/// Formats a name and its value.
pub(super) fn named(name: &str, value: &str, role: TextRole, theme: Theme) -> Line<'static> {
    let name = Span::styled(format!("{:15}", one_line(name)), theme.style(TextRole::Name));
    vec![name, Span::styled(one_line(value).into_owned(), theme.style(role))].into()
}
