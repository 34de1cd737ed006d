//! Formats a JSON value over several lines.

use std::io::{self, Write};

use ratatui::text::{Line, Span};
use serde_json::Value;

use super::super::theme::{TextRole, Theme};
use super::super::wrapping::one_line;

/// Maximum length of a value that stays on one line, in bytes.
const MAX_SHORT: usize = 56;

/// Formats a value, indented by `indent` columns.
pub(super) fn lines(value: &Value, indent: usize, theme: Theme) -> Vec<Line<'static>> {
    let mut writer = TreeWriter { lines: Vec::new(), line: Vec::new(), theme, indent };
    writer.value(value);
    writer.end_line();
    writer.lines
}

struct TreeWriter {
    lines: Vec<Line<'static>>,
    line: Vec<Span<'static>>,
    theme: Theme,
    indent: usize,
}

impl TreeWriter {
    fn put(&mut self, role: TextRole, text: &str) {
        if self.line.is_empty() {
            self.line.push(Span::raw(" ".repeat(self.indent)));
        }
        self.line.push(Span::styled(one_line(text).into_owned(), self.theme.style(role)));
    }

    fn end_line(&mut self) {
        if !self.line.is_empty() {
            self.lines.push(std::mem::take(&mut self.line).into());
        }
    }

    fn value(&mut self, value: &Value) {
        let is_short = is_short(value);
        match value {
            Value::Object(members) => {
                let members = members.iter().map(|(name, value)| (Some(name.as_str()), value));
                self.list("{", members.collect(), "}", is_short);
            }
            Value::Array(items) => self.list("[", items.iter().map(|item| (None, item)).collect(), "]", is_short),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                self.put(TextRole::Value, &value.to_string());
            }
        }
    }

    fn list(&mut self, open: &str, items: Vec<(Option<&str>, &Value)>, close: &str, is_short: bool) {
        self.put(TextRole::Plain, open);
        let last = items.len().saturating_sub(1);
        self.indent += 2;
        for (index, (name, value)) in items.into_iter().enumerate() {
            if !is_short {
                self.end_line();
            }
            if let Some(name) = name {
                self.put(TextRole::Name, &Value::from(name).to_string());
                self.put(TextRole::Plain, ": ");
            }
            self.value(value);
            if index < last {
                self.put(TextRole::Plain, if is_short { ", " } else { "," });
            }
        }
        self.indent -= 2;
        if !is_short {
            self.end_line();
        }
        self.put(TextRole::Plain, close);
    }
}

/// Whether the value fits on one line. Stops writing at the limit, so that long values cost no more.
fn is_short(value: &Value) -> bool {
    struct ByteBudget(usize);
    impl Write for ByteBudget {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0 = self.0.checked_sub(bytes.len()).ok_or(io::ErrorKind::WriteZero)?;
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    serde_json::to_writer(ByteBudget(MAX_SHORT), value).is_ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn cl_in8_tui_a_tree_takes_as_many_lines_as_it_must() {
        let text = |value: Value| lines(&value, 0, Theme::new(false)).iter().map(Line::to_string).collect::<Vec<_>>();
        assert_eq!(text(json!({ "a": [1, null], "b": {} })), [r#"{"a": [1, null], "b": {}}"#]);
        assert_eq!(text(json!("a\u{202e}\u{9b}")), [r#""a\u{202e}\u{9b}""#]);
        let long = "x".repeat(MAX_SHORT);
        let expected = ["[", "  1,", "  {", &format!("    \"long\": \"{long}\""), "  }", "]"];
        assert_eq!(text(json!([1, { "long": long }])), expected);
    }
}
