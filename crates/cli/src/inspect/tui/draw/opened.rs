//! Draws the details of a frame or connection.

use ratatui::buffer::Buffer;
use ratatui::style::Modifier;
use ratatui::text::{Line, Span};
use wingbeat::inspector::hooks::Connection;

use super::super::app::{App, DetailsPane, DetailsSubject};
use super::super::details::{DetailsView, ScrollPane};
use super::super::frame_details::FrameDetails;
use super::super::marks::arrow;
use super::super::numbers::{count, time_of_day, took};
use super::super::theme::{TextRole, Theme};
use super::super::wrapping::one_line;
use super::{put, row_of};

pub(super) fn draw(app: &App, buffer: &mut Buffer) {
    let Some(DetailsPane { subject, pane, header, .. }) = &app.opened else { return };
    let layout = &app.layout;
    let theme = app.theme;
    let (heading, mut second) = match subject {
        DetailsSubject::Frame(details) => (of_frame(details, theme), views(app)),
        DetailsSubject::Connection(connection) => (of_connection(connection), Line::default()),
    };
    put(buffer, layout.heading, 0, &heading);
    buffer.set_style(row_of(layout.heading, 0), theme.chosen());
    if let Some((first, last, all)) = pane.visible_range() {
        let place = format!(" {}–{} of {}", count(first as u64), count(last as u64), count(all as u64));
        second.push_span(Span::styled(place, theme.style(TextRole::Faint)));
    }
    put(buffer, layout.heading, 1, &second);
    let show = |buffer: &mut Buffer, pane: &ScrollPane, area| {
        for (row, line) in pane.shown().iter().enumerate() {
            put(buffer, area, row, line);
        }
    };
    show(buffer, pane, layout.pane);
    if let Some(area) = layout.header {
        show(buffer, header, area);
    }
}

fn of_frame(details: &FrameDetails, theme: Theme) -> Line<'static> {
    let FrameDetails { row, frame, .. } = details;
    let after = row.latency.map(|latency| format!(", took {}", took(latency))).unwrap_or_default();
    let from = frame.from.name();
    let kind = row.kind;
    let text = format!(
        " #{} frame {}  {} {kind} from the {from} at {}{after}",
        frame.connection,
        frame.number,
        arrow(row.from),
        time_of_day(row.at),
    );
    let mut spans = vec![Span::raw(text)];
    if frame.violation.is_some() {
        spans.push(Span::styled(" ! breaks a rule", theme.style(TextRole::Bad)));
    }
    spans.into()
}

fn of_connection(connection: &Connection) -> Line<'static> {
    let state = if !connection.handshake.is_accepted() {
        "refused"
    } else if connection.end.is_none() {
        "open"
    } else {
        "closed"
    };
    format!(" #{} {state}  {}", connection.id, one_line(&connection.handshake.url)).into()
}

/// The names of the views, with the current one underlined.
fn views(app: &App) -> Line<'static> {
    let shown = app.shown_view();
    let theme = app.theme;
    let has_header = app.layout.header.is_none();
    let views = DetailsView::ALL.into_iter().filter(|view| has_header || *view != DetailsView::Header);
    let views = views.map(|view| {
        let chosen = theme.style(TextRole::Strong).add_modifier(Modifier::UNDERLINED);
        let style = if view == shown { chosen } else { theme.style(TextRole::Plain) };
        [Span::raw(" "), Span::styled(view.name(), style), Span::raw(" ")]
    });
    views.flatten().collect::<Vec<_>>().into()
}
