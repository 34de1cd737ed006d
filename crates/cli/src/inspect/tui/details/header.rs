//! The view "Header": the bits of a frame header (RFC 6455 §5.2).

use ratatui::text::{Line, Span};
use wingbeat::inspector::hooks::{Frame, drawing, fields};

use super::super::theme::{TextRole, Theme};
use super::super::wrapping::{Wrap, one_line};
use super::remark;

/// Returns the lines of the view "Header", and how to wrap them: a drawing of the header's bits, then the value and
/// meaning of each field.
pub(super) fn lines(frame: &Frame, theme: Theme) -> (Vec<Line<'static>>, Wrap) {
    if !frame.has_header() {
        return (vec![remark("the recording has this message, but not its frame header", theme)], Wrap::Words(0));
    }
    let fields = fields(frame);
    let mut lines: Vec<_> =
        drawing(&fields).into_iter().enumerate().map(|(row, line)| drawn(row, &line, theme)).collect();
    lines.push(Line::default());
    if let Some(violation) = &frame.violation {
        lines.push(Span::styled(format!("! {}", one_line(violation)), theme.style(TextRole::Bad)).into());
    }
    let name_width = fields.iter().map(|field| field.name.len()).max().unwrap_or_default();
    let value_width = fields.iter().map(|field| field.value.len()).max().unwrap_or_default();
    for field in fields {
        lines.push(Line::from(vec![
            Span::styled(format!("{:name_width$} ", field.name), theme.style(TextRole::Name)),
            Span::styled(format!("{:>value_width$} ", field.value), theme.style(TextRole::Strong)),
            Span::raw(field.meaning),
            Span::styled(format!(" ({})", field.section), theme.style(TextRole::Faint)),
        ]));
    }
    (lines, Wrap::Words(name_width + value_width + 2))
}

/// Styles a line of the drawing: rulers and borders are faint, set bits are strong.
fn drawn(row: usize, line: &str, theme: Theme) -> Line<'static> {
    // The drawing begins with two lines of bit numbers and a border. Then groups of three lines follow: the bits, the
    // names of their fields, and a border.
    let is_ruler_or_border = row < 2 || row % 3 == 2;
    let shows_bits = row.is_multiple_of(3);
    let role = |sign: char| {
        if is_ruler_or_border || sign == '|' {
            TextRole::Faint
        } else if shows_bits && sign == '1' {
            TextRole::Strong
        } else {
            TextRole::Plain
        }
    };
    let mut spans: Vec<(TextRole, String)> = Vec::new();
    for sign in line.chars() {
        match spans.last_mut() {
            Some((last, text)) if *last == role(sign) => text.push(sign),
            _ => spans.push((role(sign), sign.to_string())),
        }
    }
    spans.into_iter().map(|(role, text)| Span::styled(text, theme.style(role))).collect::<Vec<_>>().into()
}

#[cfg(test)]
mod tests {
    use wingbeat::inspector::hooks::{Entry, ndjson};

    use super::*;

    /// A recording from a file can have any text as its protocol violation, so the view must escape that text.
    #[test]
    fn cl_in2_tui_a_violation_stays_text() {
        let line = r#"{"kind":"text","connection":1,"time":1,"from":"client","number":1,"violation":"a\u202eb\nc"}"#;
        let Ok(Entry::Frame(frame)) = ndjson::entry(line) else { panic!("expected a frame") };
        let (lines, _) = lines(&frame, Theme::new(false));
        assert!(lines.iter().any(|line| line.to_string() == "! a\\u{202e}b⏎c"), "{lines:?}");
    }
}
