//! Draws the title, the filter and the last line with the keys.

use ratatui::buffer::Buffer;
use ratatui::layout::{Position, Rect};
use ratatui::style::Modifier;
use ratatui::text::{Line, Span};
use wingbeat::inspector::hooks::QueryError;

use super::super::app::App;
use super::super::keys::{BINDINGS, Binding, Focus};
use super::super::numbers::{count, counted};
use super::super::theme::{TextRole, Theme};
use super::super::wrapping::one_line;
use super::columns::MIN_WIDE;
use super::put;

/// The label of the filter.
pub(super) const FILTER: &str = "filter: ";

/// The hint that is shown without a filter.
const HINT: &str = "none; / begins one, such as topic:chat:* -is:heartbeat";

/// Explains the letters in the column of flags.
const LEGEND: &str = "F123M: FIN, RSV1-3, MASK";

/// The spaces in a key hint: one before its word and two after it.
const KEY_HINT_SPACES: usize = 3;

/// The number of key hints that always stay. They are the last ones, "show all keys" and "quit", except while the user
/// edits the filter.
const MIN_KEY_HINTS: usize = 2;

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
    if app.has_http_clients {
        counts.push("long polling and SSE not shown".to_owned());
    }
    let theme = app.theme;
    let title = Span::styled(one_line(&app.title), theme.style(TextRole::Strong));
    put_left_and_right(buffer, app.layout.title, &title.into(), counts.join(" · ").into());
}

/// Draws the filter and the other settings that hide frames. Returns the position of the cursor while the user edits
/// the filter.
pub(super) fn filter(app: &App, buffer: &mut Buffer) -> Option<Position> {
    let area = app.layout.filter;
    let editor = app.filter.editor();
    let is_edited = app.filter.is_edited();
    let cursor_column = FILTER.len() + Span::raw(editor.before()).width();

    // If the cursor is beyond the end of the line, the text scrolls to the left until the cursor is visible.
    let scrolled = if is_edited { (cursor_column + 1).saturating_sub(area.width.into()) } else { 0 };
    if scrolled > 0 {
        let visible: String = FILTER.chars().chain(editor.text().chars()).skip(scrolled).collect();
        put(buffer, area, 0, &Span::raw(visible).into());
    } else {
        put_left_and_right(buffer, area, &filter_line(app), state(app));
    }

    let x = area.x + (cursor_column - scrolled) as u16;
    (is_edited && area.height > 0).then_some(Position { x, y: area.y })
}

/// The label and the text of the filter, or a hint if there is no filter.
fn filter_line(app: &App) -> Line<'_> {
    let theme = app.theme;
    let is_edited = app.filter.is_edited();
    let text = app.filter.editor().text();
    let label_role = if is_edited { TextRole::Strong } else { TextRole::Faint };
    let mut spans = vec![Span::styled(FILTER, theme.style(label_role))];
    match app.filter.error() {
        Some(error) => spans.extend(underline_error(text, error, theme)),
        None if text.is_empty() && !is_edited => {
            let has_space = FILTER.len() + HINT.len() + state(app).width() < app.layout.filter.width.into();
            spans.push(Span::styled(if has_space { HINT } else { "none" }, theme.style(TextRole::Faint)));
        }
        None => spans.push(Span::raw(text)),
    }
    spans.into()
}

/// Splits the filter's text in three, and underlines the middle part, which `error` is about.
fn underline_error<'a>(text: &'a str, error: &QueryError, theme: Theme) -> [Span<'a>; 3] {
    // `error.at` counts characters, not bytes.
    let start = text.char_indices().nth(error.at).map_or(text.len(), |(index, _)| index);
    let (before, from_error) = text.split_at(start);
    let wrong_bytes = if from_error.starts_with(&error.found) { error.found.len() } else { 0 };
    let (wrong, after) = from_error.split_at(wrong_bytes);
    let underlined = theme.style(TextRole::Bad).add_modifier(Modifier::UNDERLINED);
    [Span::raw(before), Span::styled(wrong, underlined), Span::raw(after)]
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

    let mut hints = Vec::new();
    for binding in fitting_bindings(focus, area.width.into()) {
        hints.push(Span::styled(binding.keys, theme.style(TextRole::Strong)));
        hints.push(Span::raw(format!(" {}  ", binding.word)));
    }
    let legend = if focus == Focus::Frames && area.width >= MIN_WIDE { LEGEND } else { "" };
    let legend = Span::styled(legend, theme.style(TextRole::Faint));
    put_left_and_right(buffer, area, &hints.into(), legend.into());
}

/// The bindings for `focus` that have a hint, without those for which `width` columns have no space.
fn fitting_bindings(focus: Focus, width: usize) -> Vec<&'static Binding> {
    let mut bindings: Vec<_> =
        BINDINGS.iter().filter(|binding| binding.is_for(focus) && !binding.word.is_empty()).collect();
    let kept_at_end = if focus == Focus::Filter { 0 } else { MIN_KEY_HINTS };
    while hints_width(&bindings) > width && bindings.len() > MIN_KEY_HINTS {
        let last_removable = bindings.len() - kept_at_end - 1;
        bindings.remove(last_removable);
    }
    bindings
}

fn hints_width(bindings: &[&Binding]) -> usize {
    bindings.iter().map(|binding| Span::raw(binding.keys).width() + binding.word.len() + KEY_HINT_SPACES).sum()
}

/// Draws one text at the left, and another at the right if there is space. The left one may be cut, but keeps at least
/// half of the line.
fn put_left_and_right(buffer: &mut Buffer, area: Rect, left: &Line<'_>, right: Line<'_>) {
    let width = usize::from(area.width);
    // The right text begins with a space, which separates it from the left one.
    let wanted_width = (right.width() + 1).min(width);
    let both_fit = left.width() + wanted_width <= width;
    let left_keeps_half = wanted_width <= width / 2;
    let right_width = if both_fit || left_keeps_half { wanted_width as u16 } else { 0 };

    let left_area = Rect { width: area.width - right_width, ..area };
    let right_area = Rect { x: area.right() - right_width, width: right_width, ..area };
    put(buffer, left_area, 0, left);
    let right = [vec![Span::raw(" ")], right.spans].concat();
    put(buffer, right_area, 0, &right.into());
}
