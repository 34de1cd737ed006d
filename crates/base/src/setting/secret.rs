//! Reads secrets. No function here removes quotes or a comment, because the other side may use the same bytes. No error
//! shows a secret.

use std::fs::File;
use std::ops::Deref;
use std::path::Path;
use std::string::String;
use std::vec::Vec;
use std::{fmt, format};

use super::leak::{split_comment, unquoted, without_placeholders};
use super::{Leak, files};

/// A secret needs this many bytes beside its comment and its placeholders, which others can guess.
const MIN_OWN_BYTES: usize = 16;

/// The limit for a file with a secret.
const MAX_FILE_BYTES: usize = 64 << 10;

/// A text that begins so is a path, also if its file is not mounted.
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
    // A random key may begin with `#`, but has no spaces.
    let bare = unquoted(if text.trim().contains(char::is_whitespace) { split_comment(text).0 } else { text });
    let own = without_placeholders(bare);
    if is_path(&own) {
        return Err("expected a secret, found the path of a file; give the path in the variable whose name ends in \
                    _FILE"
            .into());
    }
    let min_bytes = if own == unquoted(text) { 1 } else { MIN_OWN_BYTES };
    match Leak::find(text) {
        Some(leak) if leak != Leak::LineEnd && own.len() < min_bytes => Err(guessable(leak)),
        _ => Ok(()),
    }
}

/// Splits `OLD,NEW` into its secrets. It skips empty ones, which a deployment template may leave.
///
/// # Errors
/// As [`check`], or a part of a comment would become a secret of its own.
pub fn list(text: &str) -> Result<Vec<&str>, String> {
    let comment = split_comment(text).1;
    // In `OLD, #NEW`, the `#` begins a key.
    let has_only_words = text.split(',').all(|key| !key.trim().contains(char::is_whitespace));
    if comment.is_empty() {
        check(text)?;
    } else if comment.contains(',') && !has_only_words {
        return Err(guessable(Leak::Comment));
    }
    // In `"OLD,NEW"`, each secret has only one of the quotes.
    unquoted(text).split(',').try_for_each(check)?;
    if unquoted(text) != text.trim() && text.split(',').any(|key| key.trim().chars().count() == 1) {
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
    if has_value {
        return Err("expected this variable or the one without _FILE, found both".into());
    }
    let text = File::open(path).and_then(|source| files::read_value(source, MAX_FILE_BYTES)).map_err(|error| {
        format!("expected the path of a file, but cannot read it: {error}{}", Leak::hint(&path.to_string_lossy()))
    })?;
    match &Vec::from_iter(text.lines().filter(|line| !line.trim().is_empty()))[..] {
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

/// A key in base64 can begin with a slash, too. But it has capitals or digits, and names no file.
fn is_path(text: &str) -> bool {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_lowercase() || b"/._-~".contains(&byte));
    // Windows would look for `//NAME` in the network.
    let is_local = text.len() - text.trim_start_matches(['/', '\\']).len() < 2;
    FOLDERS.iter().any(|folder| text.starts_with(folder))
        || is_plain && text.trim_start_matches(['.', '~']).starts_with('/')
        || is_local && Path::new(text).is_file()
}
