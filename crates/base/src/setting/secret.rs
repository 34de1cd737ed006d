//! Reads secrets from settings, and refuses a text that only stands for a secret: the path of a file, a placeholder
//! such as `${KEY}`, or a comment of an env file. Others could guess such a text. The checks are heuristics, because a
//! random key may contain any of these characters.
//!
//! No function here removes quotes or a comment from a secret, because the program that shares the secret may use the
//! same bytes. No error shows a secret.

use std::fs::File;
use std::ops::Deref;
use std::path::Path;
use std::string::String;
use std::vec::Vec;
use std::{fmt, format};

use super::leak::{has_spaces, split_comment, unquoted, without_placeholders};
use super::{Leak, files};

/// A secret needs this many bytes beside its comment and its placeholders, which others can guess.
const MIN_OWN_BYTES: usize = 16;

/// The limit for a file with a secret.
const MAX_FILE_BYTES: usize = 64 << 10;

/// A text that begins with one of these is a path, even if no such file exists.
const FOLDERS: [&str; 9] = ["/run/", "/var/", "/etc/", "/mnt/", "/home/", "/secrets/", "/vault/", "file:/", "C:\\"];

/// The value of a setting that is, or may hold, a secret. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub String);

impl From<String> for Secret {
    fn from(value: String) -> Self {
        Self(value)
    }
}

impl Deref for Secret {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// Checks that `text` is a secret, and does not merely stand for one. If [`Leak::find`] finds something in a secret
/// that passes, the caller should warn.
///
/// # Errors
/// The text is a path, or little else than a comment or a placeholder.
pub fn check(text: &str) -> Result<(), String> {
    let bare = unquoted(without_comment(text));
    // The part of the text that others cannot guess.
    let own = without_placeholders(bare);
    if is_path(&own) {
        return Err("expected a secret, found the path of a file; give the path in the variable whose name ends in \
                    _FILE"
            .into());
    }

    if is_command(text, bare) {
        return Err(guessable(Leak::Placeholder));
    }

    // The name of a placeholder may look random, too, but only its default can be a secret.
    let has_placeholder = own != bare;
    let is_random = if has_placeholder { looks_random(&placeholder_default(bare)) } else { looks_random(text) };
    if is_random {
        return Ok(());
    }

    // Without a comment or a placeholder, the text only must not be empty.
    let is_all_own = own == unquoted(text);
    let min_bytes = if is_all_own { 1 } else { MIN_OWN_BYTES };
    match Leak::find(text) {
        None | Some(Leak::LineEnd) => Ok(()),
        Some(_) if own.len() >= min_bytes => Ok(()),
        Some(leak) => Err(guessable(leak)),
    }
}

/// Removes a comment from `text`. A random key may begin with `#`, too, but it has no spaces and no words.
fn without_comment(text: &str) -> &str {
    let may_have_comment = has_spaces(text) || text.trim().strip_prefix('#').is_some_and(|rest| is_words(rest, "-_"));
    if !may_have_comment {
        return text;
    }
    let (value, _comment) = split_comment(text);
    value
}

/// Whether `text` is a command in backticks or in `$(..)`. Only a shell replaces it by its output; other readers of an
/// env file pass the command on. `bare` is the text without its comment and quotes.
fn is_command(text: &str, bare: &str) -> bool {
    let has_backticks = text.starts_with('`') && text.ends_with('`');
    let is_substitution = bare.starts_with("$(") && bare.ends_with(')');
    (has_backticks || is_substitution) && has_spaces(text)
}

/// The text after the `:-` of `${NAME:-default}`, without further placeholders. Empty if there is no default.
fn placeholder_default(text: &str) -> String {
    without_placeholders(text.split_once(":-").map_or("", |(_, default)| default))
}

/// Splits `OLD,NEW` into its secrets. It skips empty ones, which a deployment template may leave.
///
/// # Errors
/// As [`check`], or a part of a comment would become a secret of its own.
pub fn list(text: &str) -> Result<Vec<&str>, String> {
    if comment_has_key(text) {
        return Err(guessable(Leak::Comment));
    }
    let (_, comment) = split_comment(text);
    if comment.is_empty() {
        check(text)?;
    }
    // In `"OLD,NEW"`, each secret has only one of the quotes.
    for secret in unquoted(text).split(',').chain(text.split(',')) {
        check(secret)?;
    }
    // In `"OLD,"`, the closing quote would become a secret of its own.
    let is_quoted = unquoted(text) != text.trim();
    if is_quoted && text.split(',').any(|key| key.trim().chars().count() == 1) {
        return Err(guessable(Leak::Quotes));
    }
    Ok(text.split(',').filter(|secret| !secret.is_empty()).collect())
}

/// Reads the file that a variable `NAME_FILE` names, without line ends and blank lines. `has_value` says whether `NAME`
/// is set, too.
///
/// # Errors
/// Both variables are set, or the file has anything else than one value. The error does not show `path`, which may be a
/// secret in the wrong variable.
pub fn from_file(path: &Path, has_value: bool) -> Result<String, String> {
    only_line(&read_file(path, has_value)?)
}

/// As [`from_file`], but joins the lines into which an encoder has broken a long text in base64.
///
/// # Errors
/// As [`from_file`].
pub fn from_base64_file(path: &Path, has_value: bool) -> Result<String, String> {
    /// Ruby, `openssl` and `base64` break their lines at these lengths. Another first line is a value of its own.
    const LINE_BYTES: [usize; 3] = [60, 64, 76];

    let text = read_file(path, has_value)?;
    let is_wrapped = filled_lines(&text).next().is_some_and(|line| LINE_BYTES.contains(&line.trim().len()));
    if !is_wrapped {
        return only_line(&text);
    }
    if filled_lines(&text).any(|line| line.trim() != line) {
        return Err("expected only the value in the file, found a space around a line of it".into());
    }
    only_line(&filled_lines(&text).collect::<String>())
}

fn read_file(path: &Path, has_value: bool) -> Result<String, String> {
    if has_value {
        return Err("expected this variable or the one without _FILE, found both".into());
    }
    File::open(path).and_then(|source| files::read_value(source, MAX_FILE_BYTES)).map_err(|error| {
        format!("expected the path of a file, but cannot read it: {error}{}", Leak::hint(&path.to_string_lossy()))
    })
}

fn filled_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.trim().is_empty())
}

fn only_line(text: &str) -> Result<String, String> {
    let lines: Vec<_> = filled_lines(text).collect();
    match lines.as_slice() {
        [] => Err("expected one line in the file, found it empty".into()),
        // The other side may read the file with these spaces, or without them.
        [line] if line.trim() != *line => Err("expected only the value in the file, found a space around it".into()),
        [line] => Ok((*line).into()),
        lines => Err(format!("expected one line in the file, found {}", lines.len())),
    }
}

fn guessable(leak: Leak) -> String {
    format!("expected a secret, found text that others can guess; {leak}")
}

/// Whether a comma in a comment would make the words after it a secret.
fn comment_has_key(text: &str) -> bool {
    let (_, comment) = split_comment(text);
    if comment.contains(',') && text.split(',').any(has_spaces) {
        return true;
    }

    // A `#` or `;` may also be a part of a key, as in `OLD, #NEW`. Then the keys after it decide.
    let after_mark = text.split_once(['#', ';']).map_or("", |(_, after)| after);
    let is_prose = |key: &str| {
        let is_short = (1..MIN_OWN_BYTES).contains(&key.trim().len());
        is_short || (key.starts_with(' ') && has_spaces(key))
    };
    after_mark.split(',').skip(1).any(is_prose)
}

/// Whether `text` looks like the path of a file, or names an existing one. A key in base64 can begin with a slash, too.
/// But it has capitals or digits, no `.`, `_` or `-`, and names no file.
fn is_path(text: &str) -> bool {
    if FOLDERS.iter().any(|folder| text.starts_with(folder)) {
        return true;
    }

    // `@` is the mark of curl for a file, and `%d` that of systemd for the folder of credentials.
    let path = text.strip_prefix("%d").unwrap_or(text).trim_start_matches(['@', '.', '~']).replace('\\', "/");
    let has_root = path.starts_with('/') || path.starts_with("secrets/") || path.get(1..3) == Some(":/");
    let is_lowercase = path.bytes().all(|byte| byte.is_ascii_lowercase() || b"/._-~".contains(&byte));
    let has_names = is_lowercase || (path.contains(['.', '_', '-']) && is_words(&path, "/._-:"));
    if has_root && has_names && path.len() > 3 {
        return true;
    }

    let has_extension = path.contains('/') && [".key", ".pem", ".txt"].iter().any(|end| path.ends_with(end));
    if has_extension && !looks_random(text) {
        return true;
    }

    // Do not ask the file system about `//NAME`: Windows would look for it in the network.
    let leading_slashes = text.len() - text.trim_start_matches(['/', '\\']).len();
    leading_slashes < 2 && Path::new(text).is_file()
}

/// Whether `text` has only short words, with one of `separators` between them.
fn is_words(text: &str, separators: &str) -> bool {
    const MAX_WORD_BYTES: usize = 14;

    let is_word = |word: &str| {
        // The first letter does not count, because a word may begin with a capital.
        let has_case = |is_case: fn(char) -> bool| word.chars().skip(1).any(is_case);
        let has_mixed_case = has_case(char::is_uppercase) && has_case(char::is_lowercase);
        word.len() <= MAX_WORD_BYTES && word.chars().all(char::is_alphanumeric) && !has_mixed_case
    };
    text.split(|letter| separators.contains(letter)).all(is_word) && !looks_random(text)
}

/// Unlike names and prose, random text has many different symbols, or changes often between letters and digits or
/// from a small letter to a capital.
fn looks_random(text: &str) -> bool {
    /// Prose has more than one space in this many bytes.
    const BYTES_PER_SPACE: usize = 7;
    /// Random text has at least one change in this many bytes, and `MIN_CHANGES` in all.
    const BYTES_PER_CHANGE: usize = 8;
    const MIN_CHANGES: usize = 4;
    /// Text with this many different symbols is random even without such changes.
    const MIN_SYMBOLS: usize = 12;

    let is_prose = text.matches(' ').count() > text.len() / BYTES_PER_SPACE;
    if text.len() < MIN_OWN_BYTES || is_prose {
        return false;
    }

    let is_change = |pair: &&[u8]| {
        let is_digit_and_letter = pair.iter().any(u8::is_ascii_digit) && pair.iter().any(u8::is_ascii_alphabetic);
        let is_small_then_capital = pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase();
        is_digit_and_letter || is_small_then_capital
    };
    let changes = text.as_bytes().windows(2).filter(is_change).count();
    let min_changes = (text.len() / BYTES_PER_CHANGE).max(MIN_CHANGES);
    let symbols = ('!'..='~').filter(|symbol| symbol.is_ascii_punctuation() && text.contains(*symbol)).count();
    changes >= min_changes || symbols >= MIN_SYMBOLS
}
