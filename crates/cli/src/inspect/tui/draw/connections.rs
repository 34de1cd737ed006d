//! Draws the list of connections.

use ratatui::buffer::Buffer;
use ratatui::text::{Line, Span};
use wingbeat::inspector::hooks::{Connection, Side};

use super::super::app::App;
use super::super::numbers::{counted, size};
use super::super::theme::{TextRole, Theme};
use super::super::wrapping::one_line;
use super::{put, row_of};

/// The width of the column with the client's address.
const CLIENT_WIDTH: usize = 15;
/// The part of the screen's width that the path leaves to the other columns, including the start of the topics.
const OTHER_COLUMNS_WIDTH: usize = 64;
const MIN_PATH_WIDTH: usize = 12;
const MAX_PATH_WIDTH: usize = 48;

/// Draws the column titles, a line that stands for all connections, and a line for each connection.
pub(super) fn list(app: &App, buffer: &mut Buffer) {
    let area = app.layout.list;
    let theme = app.theme;
    // Path and topics share the remaining width. On a wide screen, the topics get more of it.
    let path_width = usize::from(area.width).saturating_sub(OTHER_COLUMNS_WIDTH).clamp(MIN_PATH_WIDTH, MAX_PATH_WIDTH);
    let title = format!(
        "  {:5} {:6} {:path_width$} {:CLIENT_WIDTH$} {:>9} {:>9} topics",
        "conn", "state", "path", "client", "↑ msg wire", "↓ msg wire"
    );
    put(buffer, area, 0, &Span::styled(title, theme.style(TextRole::Strong)).into());

    for (index, (connection, is_chosen)) in app.connections.shown().enumerate() {
        // The mark shows whose frames the list of frames has. `is_chosen` is the position of the cursor.
        let shows_its_frames = connection.map(|connection| connection.id) == app.connections.only;
        let mark = if shows_its_frames { "▸ " } else { "  " };
        let line = match connection {
            Some(connection) => line(connection, app.connections.are_live, mark, path_width, theme),
            None => format!("{mark}all   {}", counted(app.connections.known().len() as u64, "connection")).into(),
        };
        // Row 0 has the column titles.
        let row = index + 1;
        put(buffer, area, row, &line);
        if is_chosen {
            buffer.set_style(row_of(area, row), theme.chosen());
        }
    }

    // A narrow screen cuts the path and the topics, so those of the selected connection get a line of their own.
    if let Some(Connection { handshake, topics, .. }) = app.connections.chosen() {
        let preview = format!("{} {}", resource(&handshake.url), topics.join(" "));
        let mark = Span::styled("▸ ", theme.style(TextRole::Faint));
        put(buffer, app.layout.preview, 0, &vec![mark, Span::raw(one_line(&preview))].into());
    }
}

fn line(connection: &Connection, is_live: bool, mark: &'static str, path_width: usize, theme: Theme) -> Line<'static> {
    let (state, role) = state(connection, is_live);
    let client = connection.client.map(|client| client.to_string()).unwrap_or_default();
    let id = format!("#{}", connection.id);
    let path = one_line(resource(&connection.handshake.url));
    vec![
        Span::raw(mark),
        Span::styled(format!("{id:5} "), theme.style(TextRole::Faint)),
        Span::styled(format!("{state:6} "), theme.style(role)),
        Span::raw(format!("{} ", cut(&path, path_width))),
        Span::styled(format!("{} ", cut(&client, CLIENT_WIDTH)), theme.style(TextRole::Faint)),
        Span::styled(tally(connection, Side::Client), theme.style(TextRole::Client)),
        Span::styled(tally(connection, Side::Server), theme.style(TextRole::Server)),
        Span::raw(one_line(&connection.topics.join(" ")).into_owned()),
    ]
    .into()
}

/// `open`, the status of a rejected handshake, or the close code. `?` if a file does not have the end.
fn state(connection: &Connection, is_live: bool) -> (String, TextRole) {
    if let Some(status) = connection.handshake.refusal() {
        return (format!("! {status}"), TextRole::Bad);
    }
    match &connection.end {
        None if is_live => ("open".to_owned(), TextRole::Server),
        None => ("?".to_owned(), TextRole::Faint),
        Some(end) if end.is_unclean() => (format!("! {}", end.code), TextRole::Bad),
        Some(end) => (end.known_code().map_or_else(|| "closed".to_owned(), |code| code.to_string()), TextRole::Faint),
    }
}

/// The number of messages that one side has sent, and their bytes on the wire if those were recorded.
fn tally(connection: &Connection, from: Side) -> String {
    let tally = connection.tally(from);
    let wire = if connection.lacks_headers { String::new() } else { size(tally.wire_bytes) };
    format!("{:>5} {wire:>4} ", size(tally.messages))
}

/// A URL without scheme and host.
fn resource(url: &str) -> &str {
    let host_and_path = match url.split_once("://") {
        Some((_scheme, host_and_path)) => host_and_path,
        None => url,
    };
    match host_and_path.find('/') {
        Some(start) => &host_and_path[start..],
        None => "/",
    }
}

/// Cuts or pads text to exactly `width` columns, with `…` if it was cut.
fn cut(text: &str, width: usize) -> String {
    let mut shown = String::new();
    let mut used = 0;
    for letter in text.chars() {
        let columns = char_width(letter);
        if used + columns > width {
            // Remove characters until one column is free for the ellipsis.
            while used >= width.max(1) {
                match shown.pop() {
                    Some(last) => used -= char_width(last),
                    None => used = 0,
                }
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

/// The number of terminal columns that a character takes.
fn char_width(letter: char) -> usize {
    let mut bytes = [0; 4];
    let text: &str = letter.encode_utf8(&mut bytes);
    Span::raw(text).width()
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
