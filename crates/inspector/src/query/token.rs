//! Reads tokens from the beginning of a filter. The returned lengths count the bytes in the filter, including quotes
//! and escapes.

use super::pattern::{PatternSyntax, Piece};

/// Whether the text `rest` ends the term before it: `rest` is empty, or begins with whitespace or `)`.
pub(super) fn is_end(rest: &str) -> bool {
    rest.chars().next().is_none_or(|next| next.is_whitespace() || next == ')')
}

/// Reads up to a space or an unmatched closing parenthesis: `f(x)` is a word, also in `(f(x))`.
pub(super) fn word(text: &str) -> &str {
    let mut open = 0_usize;
    let end = text.find(|c: char| match c {
        '(' => {
            open += 1;
            false
        }
        ')' if open == 0 => true,
        ')' => {
            open -= 1;
            false
        }
        _ => c.is_whitespace(),
    });
    &text[..end.unwrap_or(text.len())]
}

/// Reads a text in quotes. Returns it, and the number of bytes that were read. Without a closing quote it reaches to
/// the end.
pub(super) fn quoted(text: &str) -> Option<(String, usize)> {
    let mut inside = String::new();
    let mut rest = text.strip_prefix('"')?.char_indices();
    while let Some((at, next)) = rest.next() {
        match next {
            '"' => return Some((inside, at + 2)),
            '\\' if rest.as_str().starts_with(['"', '\\']) => inside.extend(rest.next().map(|(_, escaped)| escaped)),
            _ => inside.push(next),
        }
    }
    Some((inside, text.len()))
}

/// Reads a regular expression between slashes. Returns it, and the number of bytes that were read. It ends at the first
/// slash that is followed by the end of a term, so `/socket/websocket` is a word.
pub(super) fn regex(text: &str) -> Option<(PatternSyntax, usize)> {
    let inside = text.strip_prefix('/')?;
    let mut is_escaped = false;
    for (at, next) in inside.char_indices() {
        let behind = &inside[at + next.len_utf8()..];
        let may_close = next == '/' && !is_escaped && at > 0;
        let ignores_case = behind.strip_prefix('i').is_some_and(is_end);
        if may_close && (ignores_case || is_end(behind)) {
            let form = PatternSyntax::Regex { source: inside[..at].to_owned(), ignores_case };
            let delimiters = if ignores_case { "//i" } else { "//" };
            return Some((form, at + delimiters.len()));
        }
        is_escaped = next == '\\' && !is_escaped;
    }
    None
}

/// Reads a value with `*` and quotes. Returns its parts, and the number of bytes that were read.
pub(super) fn pieces(text: &str) -> (Vec<Piece>, usize) {
    let mut pieces = Vec::new();
    let end = text.len();
    let mut rest = text;
    let mut open = 0_usize;
    while let Some(next) = rest.chars().next() {
        match next {
            ')' if open == 0 => break,
            '(' => open += 1,
            ')' => open -= 1,
            _ if next.is_whitespace() => break,
            _ => {}
        }
        let (piece, length) = match (next, quoted(rest)) {
            ('*', _) => (Piece::Anything, 1),
            (_, Some((inside, length))) => (Piece::Text(inside), length),
            (_, None) => (Piece::Text(next.to_string()), next.len_utf8()),
        };
        rest = &rest[length..];
        match (pieces.last_mut(), piece) {
            (Some(Piece::Text(before)), Piece::Text(text)) => before.push_str(&text),
            (Some(Piece::Anything), Piece::Anything) => {}
            (_, Piece::Text(text)) if text.is_empty() => {}
            (_, piece) => pieces.push(piece),
        }
    }
    (pieces, end - rest.len())
}
