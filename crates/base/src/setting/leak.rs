//! Finds syntax of an env file that has leaked into the value of a setting: a comment, quotes, a line end, or a
//! placeholder such as `${NAME}` that nothing has replaced.
//!
//! Shells, systemd, Compose and Docker each read such files by their own rules. So a line that works with one of them
//! can give a wrong value with another. The checks here are heuristics, because topics and random keys may contain the
//! same characters.

use std::format;
use std::string::String;

const QUOTES: [char; 7] = ['"', '\'', '`', '“', '”', '‘', '’'];

/// The brackets of placeholders: those of shells, of Kubernetes, and of templates. `${A:-${B}}` takes two rounds.
const BRACKETS: [(&str, &str); 5] = [("${{", "}}"), ("${", "}"), ("${", "}"), ("$(", ")"), ("{{", "}}")];

/// Syntax of an env file that has arrived as a part of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Leak {
    /// `value # comment`
    #[error("a comment is a part of the value: put it on a line of its own")]
    Comment,
    /// `${NAME}`
    #[error("a placeholder such as ${{NAME}} was not replaced: write the value itself")]
    Placeholder,
    /// `"value"`
    #[error("quotes are a part of the value: write it without quotes")]
    Quotes,
    /// A carriage return, or a newline at the end.
    #[error("a line end is a part of the value: remove it, and save env files with Unix line ends")]
    LineEnd,
}

impl Leak {
    /// The first kind of such syntax that `text` has.
    #[must_use]
    pub fn find(text: &str) -> Option<Self> {
        let bare = unquoted(text);
        // systemd turns `"value" #a comment` into `value#a comment`. But topics have `:#`, and URLs `/#`.
        let has_words = |(before, after): (&str, &str)| !before.ends_with([':', '/']) && has_spaces(after);
        let (_, comment) = split_comment(text);
        if !comment.is_empty() || text.split_once('#').is_some_and(has_words) {
            Some(Self::Comment)
        } else if without_placeholders(bare) != bare {
            Some(Self::Placeholder)
        } else if bare != text.trim() {
            Some(Self::Quotes)
        } else if text.contains('\r') || text.ends_with('\n') {
            Some(Self::LineEnd)
        } else {
            None
        }
    }

    /// The end of an error about `text`: a semicolon and the cause, or nothing.
    #[must_use]
    pub fn hint(text: &str) -> String {
        Self::find(text).map(|leak| format!("; {leak}")).unwrap_or_default()
    }
}

/// Splits `text` into the value and its comment, which may be empty. A `#` before a number, as in `Shop #1`, does not
/// begin a comment.
pub(super) fn split_comment(text: &str) -> (&str, &str) {
    let begins_comment = |at: &usize| {
        let (before, rest) = text.split_at(*at);
        let begins_word = before.chars().next_back().is_none_or(char::is_whitespace);
        let Some(after) = rest.strip_prefix('#') else {
            return begins_word && (rest.starts_with("; ") || rest.starts_with("// "));
        };
        let is_number = !before.trim().is_empty() && after.starts_with(|next: char| next.is_ascii_digit());
        // systemd turns `"value" # comment` into `value# comment`.
        after.starts_with(' ') || (begins_word && !is_number)
    };
    let mut marks = text.match_indices(['#', ';', '/']).map(|(at, _)| at);
    let comment_start = marks.find(begins_comment).unwrap_or(text.len());
    text.split_at(comment_start)
}

/// Whether `text` has several words.
pub(super) fn has_spaces(text: &str) -> bool {
    text.trim().contains(char::is_whitespace)
}

/// Removes white space and a pair of quotes around `text`.
pub(super) fn unquoted(text: &str) -> &str {
    let text = text.trim();
    text.strip_prefix(QUOTES).and_then(|rest| rest.strip_suffix(QUOTES)).unwrap_or(text)
}

/// Removes the placeholders. Each must begin with a name, because a random key can have `$` and brackets, too.
pub(super) fn without_placeholders(text: &str) -> String {
    // First look for `$NAME` or `%NAME%`, alone or at the start of a path.
    let (first, path) = text.split_at(text.find('/').unwrap_or(text.len()));
    let name = first.strip_prefix('$').or_else(|| first.strip_prefix('%')?.strip_suffix('%'));
    if let Some(name) = name
        && is_variable(name)
    {
        // `$SYS/load` can be a topic.
        let may_be_topic = !path.is_empty() && !is_long(name) && name != "HOME";
        if !may_be_topic {
            return path.into();
        }
    }

    let mut kept = without_long_variables(text);
    for (open, close) in BRACKETS {
        kept = without_bracketed_names(&kept, open, close);
    }
    kept
}

/// Removes each placeholder that has the brackets `open` and `close`.
fn without_bracketed_names(text: &str, open: &str, close: &str) -> String {
    let mut pieces = text.split(open);
    let mut kept = String::from(pieces.next().unwrap_or_default());
    for piece in pieces {
        match piece.split_once(close) {
            Some((inside, after)) if begins_with_name(inside) => kept.push_str(after),
            _ => {
                kept.push_str(open);
                kept.push_str(piece);
            }
        }
    }
    kept
}

/// Removes each `$LONG_NAME`. A shorter name may be a part of a random key.
fn without_long_variables(text: &str) -> String {
    let mut pieces = text.split('$');
    let mut kept = String::from(pieces.next().unwrap_or_default());
    for piece in pieces {
        let after = piece.trim_start_matches(|letter: char| letter.is_ascii_uppercase() || letter == '_');
        let name = &piece[..piece.len() - after.len()];
        if is_long(name) {
            kept.push_str(after);
        } else {
            kept.push('$');
            kept.push_str(piece);
        }
    }
    kept
}

/// Whether `name` is unlikely to occur in a random key by chance.
fn is_long(name: &str) -> bool {
    name.len() >= 7 && name.contains('_')
}

/// Whether `name` looks like the name of a variable, such as `PORT`, `api_key` or `S3_KEY`.
fn is_variable(name: &str) -> bool {
    let is_all = |is_letter: fn(&u8) -> bool| name.bytes().all(|byte| is_letter(&byte) || byte == b'_');
    if name.len() <= 2 {
        return false;
    }
    if is_all(u8::is_ascii_uppercase) {
        return true;
    }
    name.contains('_') && (is_all(u8::is_ascii_lowercase) || is_all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9')))
}

/// Whether the text between two brackets begins with the name of a variable, a command or a file.
fn begins_with_name(inside: &str) -> bool {
    let name = inside.trim_start_matches([' ', '<']).split([' ', ':', '?']).next().unwrap_or_default();
    name.len() > 1 && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-./".contains(&byte))
}
