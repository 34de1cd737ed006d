//! Draws the app into the areas of its [layout](super::layout::Layout).

mod bars;
mod columns;
mod connections;
mod opened;
mod panels;
#[cfg(test)]
mod tests;

use ratatui::buffer::Buffer;
use ratatui::layout::{Position, Rect};
use ratatui::text::Line;

use super::app::App;

/// Draws the screen. Returns the position of the cursor while the user types. Call [`App::fit`] with the size of the
/// buffer first.
pub(super) fn draw(app: &App, buffer: &mut Buffer) -> Option<Position> {
    bars::title(app, buffer);
    let cursor = bars::filter(app, buffer);
    if app.lists_connections {
        connections::list(app, buffer);
    } else {
        columns::list(app, buffer);
    }
    opened::draw(app, buffer);
    bars::keys(app, buffer);
    if app.shows_keys {
        panels::keys(app, buffer);
        return None;
    }
    panels::suggestions(app, buffer);
    cursor
}

/// Writes a line of text to the line `row` of an area, and cuts what does not fit.
fn put(buffer: &mut Buffer, area: Rect, row: usize, line: &Line<'_>) {
    if row < area.height.into() {
        buffer.set_line(area.x, area.y + row as u16, line, area.width);
    }
}

/// The area of the line `row`, counted from the top.
fn row_of(area: Rect, row: usize) -> Rect {
    let row = row.min(area.height.into()) as u16;
    Rect { y: area.y + row, height: 1.min(area.height - row), ..area }
}
