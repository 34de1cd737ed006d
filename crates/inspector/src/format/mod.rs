//! Reads and writes recordings in several file formats.
//!
//! | format | write | read | content |
//! |---|---|---|---|
//! | [`ndjson`]: lines of JSON | yes | yes | everything |
//! | [`har`]: HAR 1.2 with messages, as browsers write it | yes | yes | everything, in a form that other programs can also read |
//! | [`devtools`]: events of Chromium's DevTools protocol | | yes | messages and handshakes |
//! | [`transcript`]: text for people | yes | | a summary for people |
//!
//! The readers accept files that other programs have changed: in UTF-8 or UTF-16, with or without a byte order mark,
//! joined into one list by `jq -s`, with whole numbers as `1.0`, times in milliseconds, or a missing end.
//!
//! Files can come from anyone, so their size is limited, and the data of each frame is checked.

// This folder does no IO.

mod connection;
mod date;
mod devtools;
mod frame;
pub(crate) mod har;
mod headers;
mod masked;
pub mod ndjson;
mod objects;
pub(crate) mod transcript;

use serde::{Deserialize, de::IgnoredAny};
use wingbeat_base::text;

use self::objects::{JsonScanError, LocatedJson, Objects};
use crate::record::Entry;

/// The largest file that is read, in bytes: 512 MiB. Its content needs several times as much memory.
pub const MAX_FILE_BYTES: usize = 512 << 20;

/// Why a file could not be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReadError {
    /// The file is larger than [`MAX_FILE_BYTES`].
    #[error("the file is too large: expected at most {MAX_FILE_BYTES} bytes, found {0}")]
    TooLarge(usize),
    /// The file has none of the known formats.
    #[error("expected a recording (a HAR, or lines of JSON), found {0}")]
    Unknown(String),
    /// The file is not a valid HAR, or incomplete.
    #[error("expected a HAR: {0}")]
    Har(String),
    /// The HAR contains no WebSocket.
    #[error("expected a WebSocket, found none among the {0} entries of the HAR")]
    NoWebSocket(usize),
    /// The messages of a WebSocket are in a file beside the HAR, and that file could not be read.
    #[error("the messages of a WebSocket are in the file {file:?}: {what}")]
    #[non_exhaustive]
    Attached {
        /// The name of the file, as the HAR gives it.
        file: String,
        /// Why it could not be read.
        what: String,
    },
    /// A line is invalid.
    #[error("line {line}: {what}")]
    Line {
        /// The number of the line, counted from 1.
        line: usize,
        /// What is wrong with it.
        what: String,
    },
}

/// The content of a file.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Recording {
    /// All complete entries.
    pub entries: Vec<Entry>,
    /// The line, counted from 1, in which an incomplete entry begins: the program that wrote the file was stopped, or
    /// the copy is incomplete. `None` if the file is complete.
    pub cut_in_line: Option<usize>,
}

/// Reads a recording in any of the formats. An empty file is an empty recording. If the end of the file is missing,
/// the recording has the complete entries before it.
///
/// Calls `load` with the name of each file in which a HAR keeps messages. The name comes from the HAR, so `load` must
/// check it, and limit the size of the files.
///
/// # Errors
/// The file is not a recording, a part of it is invalid, or an attached file cannot be read.
pub fn read_recording(bytes: &[u8], load: &mut har::LoadFile<'_>) -> Result<Recording, ReadError> {
    if bytes.len() > MAX_FILE_BYTES {
        return Err(ReadError::TooLarge(bytes.len()));
    }
    let unknown = |what: &str| Err(ReadError::Unknown(what.to_owned()));
    if bytes.starts_with(b"\x1F\x8B") {
        return unknown("a file compressed by gzip, which has to be unpacked first");
    }
    if bytes.starts_with(b"PK\x03\x04") {
        return unknown("a zip archive, which has to be unpacked first");
    }
    let Ok(text) = text::decode(bytes) else { return unknown("bytes that are no text in UTF-8 or UTF-16") };
    if is_transcript(&text) {
        return unknown("a text export, which cannot be opened again");
    }
    let first = match Objects::new(&text).next() {
        None => return Ok(Recording::default()),
        Some(Ok(first)) => first.json,
        Some(Err(JsonScanError::Cut { line })) => {
            return har::read_incomplete(&text, load)?.ok_or_else(|| cut_off(line));
        }
        Some(Err(JsonScanError::Wrong { .. }))
            if !text.trim_start().trim_start_matches('[').trim_start().starts_with('{') =>
        {
            return unknown(&format!("`{}..`", text.trim_start().chars().take(20).collect::<String>().escape_debug()));
        }
        Some(Err(JsonScanError::Wrong { line, what })) => return Err(ReadError::Line { line, what }),
    };
    match serde_json::from_str(first) {
        Ok(FormatProbe { kind: Some(_), .. }) => {
            let (mut entries, cut_in_line) = of_objects(&text, ndjson::entry)?;
            headers::mark_missing(&mut entries);
            Ok(Recording { entries, cut_in_line })
        }
        Ok(FormatProbe { method: Some(_), .. }) => devtools::read_events(&text),
        Ok(FormatProbe { log: Some(_), .. }) => {
            har::read_complete(first, load).map(|entries| Recording { entries, cut_in_line: None })
        }
        Ok(FormatProbe { .. }) => unknown("JSON without `kind`, `method` or `log`"),
        Err(_) => unknown(&format!("`{}..`", first.chars().take(20).collect::<String>().escape_debug())),
    }
}

/// Whether `text` begins like a [`transcript`]: with a date and the number of a connection.
fn is_transcript(text: &str) -> bool {
    let mut words = text.split_whitespace();
    words.next().and_then(date::read).is_some() && words.next().is_some_and(|word| word.starts_with('#'))
}

/// Reads all complete objects of a file.
fn of_objects<T>(text: &str, read: impl Fn(&str) -> Result<T, String>) -> Result<(Vec<T>, Option<usize>), ReadError> {
    let mut objects = Vec::new();
    let mut cut_in_line = None;
    for object in Objects::new(text) {
        match object {
            Ok(LocatedJson { json, line }) => {
                objects.push(read(json).map_err(|what| ReadError::Line { line, what })?);
            }
            Err(JsonScanError::Cut { line }) if objects.is_empty() => return Err(cut_off(line)),
            Err(JsonScanError::Cut { line }) => cut_in_line = Some(line),
            Err(JsonScanError::Wrong { line, what }) => return Err(ReadError::Line { line, what }),
        }
    }
    Ok((objects, cut_in_line))
}

/// The same as [`of_objects`], but a missing end is an error.
fn of_whole_objects<T>(text: &str, read: impl Fn(&str) -> Result<T, String>) -> Result<Vec<T>, ReadError> {
    match of_objects(text, read)? {
        (_, Some(line)) => Err(cut_off(line)),
        (objects, None) => Ok(objects),
    }
}

/// The error for a file that ends within the object that begins in this line.
fn cut_off(line: usize) -> ReadError {
    ReadError::Line { line, what: "expected an object of JSON, found the end of the file within it".to_owned() }
}

/// The fields of a file's first JSON object by which the file's format is recognised.
#[derive(Deserialize)]
struct FormatProbe {
    kind: Option<IgnoredAny>,
    method: Option<IgnoredAny>,
    log: Option<IgnoredAny>,
}

/// `Some(value)`, or `None` if it equals `default`. A file can then leave the value out, because readers assume
/// `default`.
fn unless<T: PartialEq>(value: T, default: T) -> Option<T> {
    (value != default).then_some(value)
}

/// Whether the value is its type's default. Serde then leaves the field out of the file.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
