//! The view "Changes": how a message differs from the previous one of the same kind.

use ratatui::text::{Line, Span};
use serde_json::Value;
use wingbeat::inspector::hooks::{MAX_CHANGES, changes};

use super::super::frame_details::FrameDetails;
use super::super::numbers::took;
use super::super::theme::{TextRole, Theme};
use super::super::wrapping::one_line;
use super::remark;

pub(super) fn lines(details: &FrameDetails, theme: Theme) -> Vec<Line<'static>> {
    let no_previous = || vec![remark("there is no recent message of the same kind", theme)];
    let Some(previous) = &details.previous else { return no_previous() };
    let Some(before) = previous.content() else { return no_previous() };
    let after = details.frame.content().map(|content| &content[..]).unwrap_or_default();
    let changes = changes(before, after);
    let number = previous.number;
    let ago = took(details.frame.at.since(previous.at).as_secs_f64());
    let title = match changes.len() {
        0 => format!("the same as frame {number}, {ago} before"),
        MAX_CHANGES => format!("the first {MAX_CHANGES} changes since frame {number}, {ago} before"),
        _ => format!("since frame {number}, {ago} before"),
    };
    let mut lines = vec![remark(title, theme)];
    for change in changes {
        let value = |value: Option<Value>| value.map_or_else(|| "nothing".to_owned(), |value| value.to_string());
        let at = if change.at.is_empty() { "all of it" } else { &change.at };
        lines.push(Line::from(vec![
            Span::styled(format!("{}  ", one_line(at)), theme.style(TextRole::Name)),
            Span::styled(one_line(&value(change.before)).into_owned(), theme.style(TextRole::Faint)),
            Span::raw(" → "),
            Span::styled(one_line(&value(change.after)).into_owned(), theme.style(TextRole::Value)),
        ]));
    }
    lines
}
