//! Draws the list of frames.

use ratatui::buffer::Buffer;
use ratatui::text::{Line, Span};
use wingbeat::inspector::hooks::Row;

use super::super::app::{App, TimeFormat};
use super::super::marks::{FLAGS, arrow, flags, kind};
use super::super::numbers::{has_date, size, time_of_day, took};
use super::super::theme::{TextRole, Theme};
use super::super::wrapping::one_line;
use super::{put, row_of};

/// From this width on, the list has all columns, and times with microseconds.
pub(super) const MIN_WIDE: u16 = 110;

/// The bits of a frame's first byte that hold its opcode (RFC 6455 §5.2).
const OPCODE_BITS: u8 = 0x0f;

/// A column. The preview takes the remaining width.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Column {
    Time,
    Connection,
    Number,
    Arrow,
    Kind,
    Flags,
    Key,
    Wire,
    Size,
    Ratio,
    Took,
}

/// The settings that decide the columns.
#[derive(Clone, Copy)]
struct Columns {
    times: TimeFormat,
    is_wide: bool,
    has_connections: bool,
}

/// The title of a column, and the format of its cells.
struct ColumnHead {
    title: &'static str,
    width: usize,
    is_right_aligned: bool,
}

const ALL: [Column; 11] = [
    Column::Time,
    Column::Connection,
    Column::Number,
    Column::Arrow,
    Column::Kind,
    Column::Flags,
    Column::Key,
    Column::Wire,
    Column::Size,
    Column::Ratio,
    Column::Took,
];

pub(super) fn list(app: &App, buffer: &mut Buffer) {
    let area = app.layout.list;
    let theme = app.theme;
    let columns = Columns {
        times: app.times,
        is_wide: area.width >= MIN_WIDE,
        has_connections: app.connections.only.is_none() && app.connections.known().len() > 1,
    };
    put(buffer, area, 0, &columns.title(theme));
    for (index, (row, is_chosen)) in app.rows.shown().enumerate() {
        put(buffer, area, index + 1, &columns.line(row, theme));
        if is_chosen {
            buffer.set_style(row_of(area, index + 1), theme.chosen());
        }
    }
    if let Some(row) = app.rows.chosen() {
        let mark = Span::styled("▸ ", theme.style(TextRole::Faint));
        put(buffer, app.layout.preview, 0, &[vec![mark], preview(row, theme)].concat().into());
    }
    if app.rows.len() == 0 {
        let what = if app.filter.query().takes_everything() { "no frames yet" } else { "no frames match the filter" };
        put(buffer, area, 2, &Span::styled(what, theme.style(TextRole::Faint)).into());
        if app.has_http_clients {
            let hint = "a client uses long polling or server-sent events; only WebSockets are shown";
            put(buffer, area, 3, &Span::styled(hint, theme.style(TextRole::Strong)).into());
        }
    }
}

/// The preview of the payload, after remarks such as errors.
fn preview(row: &Row, theme: Theme) -> Vec<Span<'static>> {
    let mut spans = Vec::new();
    if row.fragments > 1 {
        spans.push(Span::styled(format!("{} frames · ", row.fragments), theme.style(TextRole::Faint)));
    }
    if let Some(origin) = row.origin {
        spans.push(Span::styled(format!("[{origin}] "), theme.style(TextRole::Strong)));
    }
    if row.is_error {
        let violation = row.violation.as_ref().filter(|what| **what != row.preview);
        let violation = violation.map(|what| format!("{} · ", one_line(what))).unwrap_or_default();
        spans.push(Span::styled(format!("! {violation}"), theme.style(TextRole::Bad)));
    }
    let role = if row.is_heartbeat { TextRole::Faint } else { TextRole::Plain };
    spans.push(Span::styled(one_line(&row.preview).into_owned(), theme.style(role)));
    spans
}

impl Columns {
    fn shown(self) -> impl Iterator<Item = Column> {
        ALL.into_iter().filter(move |column| match column {
            Column::Time | Column::Arrow | Column::Kind | Column::Size | Column::Took => true,
            Column::Connection => self.has_connections,
            // A narrow screen omits these columns, to leave space for the preview. The details of a frame still show
            // their values.
            Column::Number | Column::Flags | Column::Key | Column::Wire | Column::Ratio => self.is_wide,
        })
    }

    fn head(self, column: Column) -> ColumnHead {
        let left = |title, width| ColumnHead { title, width, is_right_aligned: false };
        let right = |title, width| ColumnHead { title, width, is_right_aligned: true };
        let time = match self.times {
            TimeFormat::OfDay => "time (UTC)",
            TimeFormat::SinceOpen => "s since open",
            TimeFormat::SincePrevious => "s since last",
        };
        match column {
            Column::Time => ColumnHead {
                title: time,
                width: if self.is_wide { 15 } else { 12 },
                is_right_aligned: self.times != TimeFormat::OfDay,
            },
            Column::Connection => left("conn", 4),
            Column::Number => right("no.", 6),
            Column::Arrow => left("", 1),
            Column::Kind => left("kind", 6),
            Column::Flags => left(FLAGS, 5),
            Column::Key => left("mask key", 8),
            Column::Wire => right("wire", 4),
            Column::Size => right("size", 4),
            Column::Ratio => right("gain", 4),
            Column::Took => right("took", 5),
        }
    }

    fn title(self, theme: Theme) -> Line<'static> {
        let mut line: String = self.shown().map(|column| self.cell(column, self.head(column).title)).collect();
        line.push_str("preview");
        Span::styled(line, theme.style(TextRole::Strong)).into()
    }

    /// Pads text to the width of the column, and adds a space.
    fn cell(self, column: Column, text: &str) -> String {
        let ColumnHead { width, is_right_aligned, .. } = self.head(column);
        if is_right_aligned { format!("{text:>width$} ") } else { format!("{text:width$} ") }
    }

    fn line(self, row: &Row, theme: Theme) -> Line<'static> {
        let sender_role = match row.from {
            _ if row.is_heartbeat => TextRole::Faint,
            Some("client") => TextRole::Client,
            Some(_) => TextRole::Server,
            None => TextRole::Faint,
        };
        let mut spans: Vec<_> = self
            .shown()
            .map(|column| {
                let role = match column {
                    Column::Arrow | Column::Kind => sender_role,
                    Column::Time | Column::Connection | Column::Number | Column::Key => TextRole::Faint,
                    Column::Flags | Column::Wire | Column::Size | Column::Ratio | Column::Took => TextRole::Plain,
                };
                Span::styled(self.cell(column, &self.text(column, row)), theme.style(role))
            })
            .collect();
        spans.extend(preview(row, theme));
        spans.into()
    }

    fn text(self, column: Column, row: &Row) -> String {
        let digits = if self.is_wide { 6 } else { 3 };
        match column {
            Column::Time => match self.times {
                TimeFormat::OfDay if !has_date(row.at) => format!("+{:.digits$}", row.since_open),
                TimeFormat::OfDay => time_of_day(row.at)[.."hh:mm:ss.".len() + digits].to_owned(),
                TimeFormat::SinceOpen => format!("{:.digits$}", row.since_open),
                TimeFormat::SincePrevious => format!("{:.digits$}", row.since_previous),
            },
            Column::Connection => format!("#{}", row.connection),
            Column::Number => row.number.map(|number| number.to_string()).unwrap_or_default(),
            Column::Arrow => arrow(row.from).to_owned(),
            Column::Kind => kind(row.kind, row.first_byte & OPCODE_BITS),
            Column::Flags | Column::Key | Column::Wire | Column::Ratio if !row.has_header => String::new(),
            Column::Flags => flags(row.first_byte, row.mask.is_some()),
            Column::Key => row.mask.clone().unwrap_or_default(),
            Column::Wire => size(row.wire_bytes),
            Column::Size if row.number.is_none() => String::new(),
            Column::Size => size(row.message_bytes),
            // The share of bytes that compression has saved.
            Column::Ratio if row.wire_bytes < row.message_bytes => {
                format!("{}%", 100 - row.wire_bytes * 100 / row.message_bytes)
            }
            Column::Ratio => String::new(),
            Column::Took => row.latency.map(took).unwrap_or_default(),
        }
    }
}
