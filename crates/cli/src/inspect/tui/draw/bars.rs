//! Draws the title, the filter and the last line with the keys.

use ratatui::buffer::Buffer;
use ratatui::layout::{Position, Rect};
use ratatui::style::Modifier;
use ratatui::text::{Line, Span};

use super::super::app::App;
use super::super::keys::{BINDINGS, Binding, Focus};
use super::super::numbers::{count, counted};
use super::super::theme::TextRole;
use super::super::wrapping::one_line;
use super::columns::MIN_WIDE;
use super::put;

/// The label of the filter.
pub(super) const FILTER: &str = "filter: ";

/// The hint that is shown without a filter.
const HINT: &str = "none; / begins one, such as topic:chat:* -is:heartbeat";

/// Explains the letters in the column of flags.
const LEGEND: &str = "F123M: FIN, RSV1-3, MASK";

/// Draws the title line: the server's address or the file's name, and the numbers of connections and lines.
pub(super) fn title(app: &App, buffer: &mut Buffer) {
    let mut counts = vec![counted(app.connections.known().len() as u64, "connection")];
    counts.push(counted(app.rows.len() as u64, "line"));
    if app.rows.removed > 0 {
        counts.push(format!("{} older ones gone", count(app.rows.removed)));
    }
    if app.missed > 0 {
        counts.push(format!("{} missed", count(app.missed)));
    }
    let theme = app.theme;
    let title = Span::styled(one_line(&app.title), theme.style(TextRole::Strong));
    put_left_and_right(buffer, app.layout.title, &title.into(), counts.join(" · ").into());
}

/// Draws the filter and the other settings that hide frames. Returns the position of the cursor while the user edits
/// the filter.
pub(super) fn filter(app: &App, buffer: &mut Buffer) -> Option<Position> {
    let area = app.layout.filter;
    let theme = app.theme;
    let is_edited = app.filter.is_edited();
    let text = app.filter.editor().text();
    let label = Span::styled(FILTER, theme.style(if is_edited { TextRole::Strong } else { TextRole::Faint }));
    let mut spans = vec![label];
    match app.filter.error() {
        Some(error) => {
            // Underline the part of the text that the error is about. `error.at` counts characters, not bytes.
            let at = text.char_indices().nth(error.at).map_or(text.len(), |(at, _)| at);
            let (before, from_error) = text.split_at(at);
            let (found, after) = if from_error.starts_with(&error.found) {
                from_error.split_at(error.found.len())
            } else {
                ("", from_error)
            };
            let bad = theme.style(TextRole::Bad).add_modifier(Modifier::UNDERLINED);
            spans.extend([Span::raw(before), Span::styled(found, bad), Span::raw(after)]);
        }
        None if text.is_empty() && !is_edited => {
            let has_space = FILTER.len() + HINT.len() + state(app).width() < area.width.into();
            spans.push(Span::styled(if has_space { HINT } else { "none" }, theme.style(TextRole::Faint)));
        }
        None => spans.push(Span::raw(text)),
    }
    // If the text is longer than the line, its beginning is hidden so that the cursor is visible.
    let column = FILTER.len() + Span::raw(app.filter.editor().before()).width();
    let hidden = if is_edited { (column + 1).saturating_sub(area.width.into()) } else { 0 };
    if hidden > 0 {
        let tail = Span::raw(FILTER.chars().chain(text.chars()).skip(hidden).collect::<String>());
        put(buffer, area, 0, &tail.into());
    } else {
        put_left_and_right(buffer, area, &spans.into(), state(app));
    }
    let x = area.x + (column - hidden) as u16;
    (is_edited && area.height > 0).then_some(Position { x, y: area.y })
}

/// The settings besides the filter that decide which frames are visible.
fn state(app: &App) -> Line<'static> {
    let rows = &app.rows;
    let theme = app.theme;
    let mut words = Vec::new();
    let mut add = |role: TextRole, word: &str| words.push(Span::styled(format!("{word} "), theme.style(role)));
    if let Some(only) = app.connections.only {
        add(TextRole::Strong, &format!("#{only} only"));
    }
    if rows.hides_heartbeats {
        add(TextRole::Plain, "no heartbeats");
    }
    if rows.joins_messages {
        add(TextRole::Plain, "whole messages");
    }
    if app.is_paused {
        add(TextRole::Bad, "PAUSED");
    } else if rows.is_following {
        add(TextRole::Server, "following");
    }
    words.into()
}

/// Draws the last line of the screen: the most important keys, or a message about the result of the last key press.
pub(super) fn keys(app: &App, buffer: &mut Buffer) {
    let area = app.layout.keys;
    let theme = app.theme;
    let focus = app.focus();
    if let Some(remark) = &app.remark {
        return put(buffer, area, 0, &Span::styled(remark, theme.style(TextRole::Strong)).into());
    }
    let mut words: Vec<_> =
        BINDINGS.iter().filter(|binding| binding.is_for(focus) && !binding.word.is_empty()).collect();
    // A hint has one space before its word and two after it.
    let width = |words: &[&Binding]| -> usize {
        words.iter().map(|binding| Span::raw(binding.keys).width() + binding.word.len() + 3).sum()
    };
    // If the key hints do not fit into the line, remove some from the end. Keep the last two, "show all keys" and
    // "quit", except while the user edits the filter.
    while width(&words) > usize::from(area.width) && words.len() > 2 {
        let kept_at_end = if focus == Focus::Filter { 0 } else { 2 };
        words.remove(words.len() - kept_at_end - 1);
    }
    let words = words.into_iter().flat_map(|binding| {
        [Span::styled(binding.keys, theme.style(TextRole::Strong)), Span::raw(format!(" {}  ", binding.word))]
    });
    let legend = if focus == Focus::Frames && area.width >= MIN_WIDE { LEGEND } else { "" };
    let legend = Span::styled(legend, theme.style(TextRole::Faint));
    put_left_and_right(buffer, area, &words.collect::<Vec<_>>().into(), legend.into());
}

/// Draws one text at the left, and another at the right if there is space. The left one may be cut, but keeps at least
/// half of the line.
fn put_left_and_right(buffer: &mut Buffer, area: Rect, left: &Line<'_>, right: Line<'_>) {
    let width = usize::from(area.width);
    let taken = (right.width() + 1).min(width);
    let has_space = left.width() + taken <= width || taken <= width / 2;
    let taken = if has_space { taken as u16 } else { 0 };
    put(buffer, Rect { width: area.width - taken, ..area }, 0, left);
    let right = [vec![Span::raw(" ")], right.spans].concat();
    put(buffer, Rect { x: area.right() - taken, width: taken, ..area }, 0, &right.into());
}
