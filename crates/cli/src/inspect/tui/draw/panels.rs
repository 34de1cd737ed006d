//! Draws the panels above other content: the help, and suggestions for the filter.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Clear, Widget};
use wingbeat::inspector::hooks::QueryError;

use super::super::app::App;
use super::super::keys::BINDINGS;
use super::super::theme::{TextRole, Theme};
use super::super::wrapping::{Wrap, wrap};
use super::bars::FILTER;
use super::{put, row_of};

/// Explains the signs in the list.
const LEGEND: &[(&str, &str)] = &[
    ("↑ ↓", "sent by the client, by the server"),
    ("F123M", "the bits FIN, RSV1 (compressed), RSV2, RSV3 and MASK"),
    ("wire size", "bytes on the wire with headers, and of the message, inflated"),
    ("took", "time between the request and this reply"),
];

/// Draws the help: the keys of the current part of the screen, and the signs in the list.
pub(super) fn keys(app: &App, buffer: &mut Buffer) {
    let focus = app.focus();
    let theme = app.theme;
    let keys = BINDINGS.iter().filter(|binding| binding.is_for(focus) && !binding.about.is_empty());
    let keys = keys.map(|binding| (binding.keys, binding.about));
    let lines = keys.chain([("", "")]).chain(LEGEND.iter().copied()).map(|(name, about)| {
        Line::from(vec![Span::styled(format!(" {name:10} "), theme.style(TextRole::Name)), Span::raw(about)])
    });
    panel(buffer, *buffer.area(), " keys ", &lines.collect::<Vec<_>>(), theme);
}

/// Draws the error in the filter, or suggestions for its last word.
pub(super) fn suggestions(app: &App, buffer: &mut Buffer) {
    let filter = &app.filter;
    let theme = app.theme;
    if !filter.is_edited() {
        return;
    }
    let bar = app.layout.filter;
    let below = Rect { y: bar.bottom(), height: app.layout.list.height, ..bar };
    let (suggestions, taken) = filter.suggestions();
    if let Some(error) = filter.error()
        && suggestions.is_empty()
    {
        filter_error(app, error, below, buffer);
        return;
    }

    // If not all suggestions fit, skip the first ones, so that the selected suggestion stays visible.
    let height = usize::from(below.height).saturating_sub(2);
    let skipped = taken.map_or(0, |taken| (taken + 1).saturating_sub(height));
    let width = suggestions.iter().map(|suggestion| suggestion.text.len()).max().unwrap_or_default();
    let lines = suggestions.iter().skip(skipped).map(|suggestion| {
        let text = Span::styled(format!(" {:width$}  ", suggestion.text), theme.style(TextRole::Name));
        Line::from(vec![text, Span::raw(suggestion.about)])
    });
    let lines: Vec<_> = lines.collect();
    if !lines.is_empty() {
        let area = panel(buffer, below, " Tab completes ", &lines, theme);
        if let Some(taken) = taken {
            buffer.set_style(row_of(area, taken - skipped), theme.chosen());
        }
    }
}

/// Draws what the filter's parser has expected and found, in the `area` below the filter.
fn filter_error(app: &App, error: &QueryError, area: Rect, buffer: &mut Buffer) {
    let theme = app.theme;
    let expected = Line::raw(format!(" expected {}", error.expected));
    let found =
        if error.found.is_empty() { " and nothing came".to_owned() } else { format!(" found `{}`", error.found) };
    let mut lines = wrap(expected, usize::from(area.width).saturating_sub(3), Wrap::Words(1));
    lines.push(found.into());
    panel(buffer, area, "", &lines, theme);

    // An arrow in the panel's top border points at the error in the filter above.
    let before_error: String = app.filter.editor().text().chars().take(error.at).collect();
    let column = FILTER.len() + Span::raw(before_error).width();
    let border = row_of(area, 0);
    if column < border.width.into() {
        let arrow = Rect { x: border.x + column as u16, width: 1, ..border };
        put(buffer, arrow, 0, &Span::styled("▲", theme.style(TextRole::Bad)).into());
    }
}

/// Draws lines with a border at the top of the area. Returns the area of the lines.
fn panel(buffer: &mut Buffer, area: Rect, title: &str, lines: &[Line<'_>], theme: Theme) -> Rect {
    let height = area.height.min(lines.len().saturating_add(2).try_into().unwrap_or(u16::MAX));
    let area = Rect { height, ..area };
    Clear.render(area, buffer);
    let block = Block::bordered().border_style(theme.style(TextRole::Faint)).title(title);
    let inner = block.inner(area);
    block.render(area, buffer);
    for (row, line) in lines.iter().enumerate() {
        put(buffer, inner, row, line);
    }
    inner
}
