//! The details of a connection: handshake, counters and end.

use ratatui::text::{Line, Span};
use wingbeat::inspector::hooks::{Connection, End, Handshake, Side, Tally};

use super::super::numbers::{count, counted, date, time_of_day};
use super::super::theme::{TextRole, Theme};
use super::super::wrapping::{Wrap, one_line};
use super::meaning::named;
use super::wrapped;

/// Formats everything about a connection except its frames, in lines of at most `width` columns.
pub(in super::super) fn lines(connection: &Connection, width: usize, theme: Theme) -> Vec<Line<'static>> {
    let Connection { handshake, client, socket_id, topics, end, .. } = connection;
    let mut lines = Vec::new();
    lines.extend(handshake.faults.iter().map(|fault| named("fault", fault, TextRole::Bad, theme)));
    let opened_at = connection.opened_at;
    let text = |name: &str, value: &str| named(name, value, TextRole::Plain, theme);
    lines.push(text("opened", &format!("{} {} UTC", date(opened_at), time_of_day(opened_at.seconds()))));
    if let Some(client) = client {
        lines.push(text("client", &client.to_string()));
    }
    if let Some(id) = socket_id {
        lines.push(text("socket id", id));
    }
    let absent = if handshake.response.is_empty() { "not recorded" } else { "none" };
    lines.push(text("subprotocol", handshake.subprotocol().unwrap_or(absent)));
    lines.push(text("extensions", handshake.response_header("sec-websocket-extensions").unwrap_or(absent)));
    if !topics.is_empty() {
        lines.push(text("topics", &topics.join(", ")));
    }
    for (side, name) in [(Side::Client, "client said"), (Side::Server, "server said")] {
        lines.push(text(name, &tally(connection.tally(side), connection.lacks_headers)));
    }
    if connection.waiting_bytes > 0 {
        lines.push(text(
            "waiting",
            &format!("{} that the client does not read", counted(connection.waiting_bytes, "byte")),
        ));
    }
    if connection.forgotten_frames > 0 {
        lines.push(text("not kept", &counted(connection.forgotten_frames, "frame")));
    }
    if let Some(end) = end {
        lines.push(ending(end, handshake.refusal(), theme));
    }
    lines.push(Line::default());
    lines.extend(heads(handshake, theme));
    wrapped(lines, width, Wrap::Words(2), theme)
}

fn tally(tally: &Tally, lacks_headers: bool) -> String {
    let messages = counted(tally.messages, "message");
    if lacks_headers {
        return format!("{messages}, {} of payload", counted(tally.wire_bytes, "byte"));
    }
    let frames = counted(tally.frames, "frame");
    format!("{messages} in {frames}, {} bytes", count(tally.wire_bytes))
}

fn ending(end: &End, refusal: Option<u16>, theme: Theme) -> Line<'static> {
    let by = end.by.map_or("nobody has sent a Close".to_owned(), |by| format!("the {} closed first", by.name()));
    let clean = if end.is_clean { "both sides have sent a Close" } else { "not clean" };
    let reason = if end.reason.is_empty() { String::new() } else { format!(" {:?}", end.reason) };
    let cause = end.cause.as_ref().map(|cause| format!("; {cause}")).unwrap_or_default();
    let at = time_of_day(end.at.seconds());
    if let Some(status) = refusal {
        return named("refused", &format!("{at} with {status}"), TextRole::Bad, theme);
    }
    if !end.has_details() {
        let code = end.known_code().map(|code| format!(" with {code}")).unwrap_or_default();
        return named("ended", &format!("{at}{code}{reason}{cause}"), TextRole::Plain, theme);
    }
    let role = if end.is_clean { TextRole::Plain } else { TextRole::Bad };
    named("ended", &format!("{at} with {}{reason}: {by}, {clean}{cause}", end.code), role, theme)
}

/// The request and the response, with masked secrets.
fn heads(handshake: &Handshake, theme: Theme) -> Vec<Line<'static>> {
    let strong = |text: String| Line::from(Span::styled(one_line(&text).into_owned(), theme.style(TextRole::Strong)));
    let field = |(name, value): &(String, String)| {
        let name = Span::styled(format!("{}: ", one_line(name)), theme.style(TextRole::Name));
        Line::from(vec![name, Span::raw(one_line(value).into_owned())])
    };
    let Handshake { method, url, version, request, status, response, body, .. } = handshake;
    let mut lines = vec![strong(format!("{method} {url} {version}"))];
    lines.extend(request.iter().map(field));
    lines.push(Line::default());
    lines.push(strong(if *status == 0 {
        "no response was recorded".to_owned()
    } else {
        format!("{version} {status}")
    }));
    lines.extend(response.iter().map(field));
    if !body.is_empty() {
        lines.push(Line::default());
        lines.extend(body.lines().map(|line| Line::raw(one_line(line).into_owned())));
    }
    lines
}
