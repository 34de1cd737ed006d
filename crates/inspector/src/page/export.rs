//! Exports a recording as a file, in pieces that fit into the output limit of a connection. A piece is sent as text, so
//! it ends between two characters.

use std::collections::{HashMap, HashSet};

use serde_json::{Value, json};

use super::request::ExportFormat;
use super::request_handler::PageError;
use crate::format;
use crate::query::Query;
use crate::record::{Entry, Frame, Side};
use crate::recorder::Recorder;
use crate::view::Watcher;

/// The size of a piece.
const PIECE_BYTES: usize = 512 << 10;

pub(super) struct Export {
    name: &'static str,
    mime: &'static str,
    text: String,
}

impl Export {
    /// Exports the frames that match `query`. If `only` is set, only those of that connection.
    pub(super) fn new(
        recorder: &Recorder,
        kind: ExportFormat,
        query: &str,
        only: Option<u64>,
    ) -> Result<Self, PageError> {
        let query = Query::parse(query).map_err(PageError::new)?;
        let entries = wanted(recorder, query, only);
        let mut text = Vec::new();
        let (name, mime, written) = match kind {
            ExportFormat::Har => ("recording.har", "application/json", format::har::write(&entries, &mut text)),
            ExportFormat::Ndjson => {
                ("recording.ndjson", "application/x-ndjson", format::ndjson::write(&entries, &mut text))
            }
            ExportFormat::Text => ("recording.txt", "text/plain", format::transcript::write(&entries, &mut text)),
        };
        written.map_err(PageError::new)?;
        if kind != ExportFormat::Text && text.len() > format::MAX_FILE_BYTES {
            return Err(PageError::new(format!(
                "the file would have {} bytes, but the inspector can open at most {}; choose a socket or set a filter",
                text.len(),
                format::MAX_FILE_BYTES
            )));
        }
        Ok(Self { name, mime, text: String::from_utf8(text).map_err(PageError::new)? })
    }

    /// The piece that begins at `start`, and whether it is the last one.
    pub(super) fn piece(&self, start: usize) -> (Value, bool) {
        // The page supplies `start`, so it can be any number.
        let end = self.text.floor_char_boundary(start.saturating_add(PIECE_BYTES));
        let start = self.text.floor_char_boundary(start);
        let next = (end < self.text.len()).then_some(end);
        let piece = json!({ "name": self.name, "mime": self.mime, "text": &self.text[start..end], "next": next });
        (piece, next.is_none())
    }
}

/// A frame in a recording: its connection and its number.
type FrameId = (u64, u64);

/// The entries to export. The filter selects the same rows as in the page's list.
fn wanted(recorder: &Recorder, query: Query, only: Option<u64>) -> Vec<Entry> {
    let mut entries = recorder.follow().take(usize::MAX);
    entries.retain(|entry| only.is_none_or(|only| only == entry.connection()));
    if query.takes_everything() {
        return entries;
    }
    let rows = Watcher::new(recorder, query, only).rows(entries.clone());
    let matching = rows.iter().filter_map(|row| Some((row.connection, row.number?))).collect();
    let frames = with_whole_messages(&entries, matching);
    let mut connections: HashSet<_> = frames.iter().map(|(connection, _)| *connection).collect();
    connections.extend(rows.iter().filter(|row| matches!(row.kind, "open" | "end")).map(|row| row.connection));
    entries.retain(|entry| match entry {
        Entry::Frame(frame) => frames.contains(&id_of(frame)),
        Entry::Open(_) | Entry::Violation { .. } | Entry::End { .. } => connections.contains(&entry.connection()),
    });
    entries
}

/// Adds or removes fragments, so that each message has all of its frames or none. Its last frame decides, because only
/// that one has the content of the message.
fn with_whole_messages(entries: &[Entry], mut selected: HashSet<FrameId>) -> HashSet<FrameId> {
    let mut unfinished = HashMap::<(u64, Side), Vec<FrameId>>::new();
    for entry in entries {
        let Entry::Frame(frame) = entry else { continue };
        if frame.is_control() {
            continue;
        }
        let fragments = unfinished.entry((frame.connection, frame.from)).or_default();
        let Some(message) = &frame.message else {
            fragments.push(id_of(frame));
            continue;
        };
        let is_selected = selected.contains(&id_of(frame));
        for fragment in fragments.drain(..).filter(|(_, number)| *number >= message.first) {
            if is_selected {
                selected.insert(fragment);
            } else {
                selected.remove(&fragment);
            }
        }
    }
    selected
}

const fn id_of(frame: &Frame) -> FrameId {
    (frame.connection, frame.number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_piece_that_starts_beyond_the_end_is_empty_and_the_last() {
        let export = Export { name: "recording.txt", mime: "text/plain", text: "a".repeat(PIECE_BYTES + 1) };
        for start in [PIECE_BYTES + 2, usize::MAX - 1, usize::MAX] {
            let (piece, is_last) = export.piece(start);
            assert_eq!(piece["text"], "", "{start}");
            assert!(is_last, "{start}");
        }
    }
}
