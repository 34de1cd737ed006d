//! Draws the list of connections.

use ratatui::buffer::Buffer;
use ratatui::text::{Line, Span};
use wingbeat::inspector::record::{Connection, Tally};

use super::super::app::App;
use super::super::numbers::{counted, size};
use super::super::theme::{TextRole, Theme};
use super::super::wrapping::one_line;
use super::{put, row_of};

pub(super) fn list(app: &App, buffer: &mut Buffer) {
    let area = app.layout.list;
    let theme = app.theme;
    // Path and topics share the remaining width. On a wide screen, the topics get more of it.
    let path = usize::from(area.width).saturating_sub(64).clamp(12, 48);
    let title = format!(
        "  {:5} {:6} {:path$} {:15} {:>9} {:>9} topics",
        "conn", "state", "path", "client", "↑ msg wire", "↓ msg wire"
    );
    put(buffer, area, 0, &Span::styled(title, theme.style(TextRole::Strong)).into());
    for (index, (connection, is_chosen)) in app.connections.shown().enumerate() {
        let is_looked_at = connection.map(|connection| connection.id) == app.connections.only;
        let mark = if is_looked_at { "▸ " } else { "  " };
        let line = match connection {
            Some(connection) => line(connection, mark, path, theme),
            None => format!("{mark}all   {}", counted(app.connections.known().len() as u64, "connection")).into(),
        };
        put(buffer, area, index + 1, &line);
        if is_chosen {
            buffer.set_style(row_of(area, index + 1), theme.chosen());
        }
    }
    if let Some(Connection { handshake, topics, .. }) = app.connections.chosen() {
        let rest = format!("{} {}", resource(&handshake.url), topics.join(" "));
        let mark = Span::styled("▸ ", theme.style(TextRole::Faint));
        put(buffer, app.layout.rest, 0, &vec![mark, Span::raw(one_line(&rest))].into());
    }
}

fn line(connection: &Connection, mark: &'static str, path: usize, theme: Theme) -> Line<'static> {
    let (state, role) = state(connection);
    let client = connection.client.map(|client| client.to_string()).unwrap_or_default();
    vec![
        Span::raw(mark),
        Span::styled(format!("{:5} ", format!("#{}", connection.id)), theme.style(TextRole::Faint)),
        Span::styled(format!("{state:6} "), theme.style(role)),
        Span::raw(format!("{} ", cut(&one_line(resource(&connection.handshake.url)), path))),
        Span::styled(format!("{} ", cut(&client, 15)), theme.style(TextRole::Faint)),
        Span::styled(tally(&connection.from_client), theme.style(TextRole::Client)),
        Span::styled(tally(&connection.from_server), theme.style(TextRole::Server)),
        Span::raw(one_line(&connection.topics.join(" ")).into_owned()),
    ]
    .into()
}

/// `open`, the status of a refused handshake, or the close code.
fn state(connection: &Connection) -> (String, TextRole) {
    match &connection.end {
        _ if !connection.handshake.is_accepted() => (format!("! {}", connection.handshake.status), TextRole::Bad),
        None => ("open".to_owned(), TextRole::Server),
        Some(end) if end.is_clean => (end.code.to_string(), TextRole::Faint),
        Some(end) => (format!("! {}", end.code), TextRole::Bad),
    }
}

fn tally(tally: &Tally) -> String {
    format!("{:>5} {:>4} ", size(tally.messages), size(tally.wire_bytes))
}

/// A URL without scheme and host.
fn resource(url: &str) -> &str {
    let behind_scheme = url.split_once("://").map_or(url, |(_, rest)| rest);
    behind_scheme.find('/').map_or("/", |start| &behind_scheme[start..])
}

/// Cuts or pads text to exactly `width` columns, with `…` if it was cut.
fn cut(text: &str, width: usize) -> String {
    let mut shown = String::new();
    let mut used = 0;
    for letter in text.chars() {
        let columns = Span::raw(letter.encode_utf8(&mut [0; 4]) as &str).width();
        if used + columns > width {
            while used >= width.max(1) {
                used -= shown.pop().map_or(used, |last| Span::raw(last.to_string()).width());
            }
            shown.push('…');
            used += 1;
            break;
        }
        shown.push(letter);
        used += columns;
    }
    shown + &" ".repeat(width.saturating_sub(used))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cut_text_has_the_given_width() {
        for (text, width, expected) in [
            ("/socket", 8, "/socket "),
            ("/socket", 7, "/socket"),
            ("/socket", 4, "/so…"),
            ("漢字漢", 5, "漢字…"),
            ("漢字漢", 4, "漢… "),
        ] {
            assert_eq!(cut(text, width), expected);
        }
        assert_eq!([resource("ws://a:1/b?c"), resource("ws://a"), resource("/b")], ["/b?c", "/", "/b"]);
    }
}
