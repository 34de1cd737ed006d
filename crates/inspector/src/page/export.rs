//! Exports a recording as a file, in pieces that fit into the output limit of a connection. A piece is sent as text, so
//! it ends between two characters.

use serde_json::{Value, json};

use super::request::ExportFormat;
use super::request_handler::PageError;
use crate::decode::Protocol;
use crate::query::{Candidate, Query};
use crate::record::Entry;
use crate::view::meaning;
use crate::{Recorder, format};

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
        let entries = wanted(recorder, &query, only);
        let mut text = Vec::new();
        let (name, mime, written) = match kind {
            ExportFormat::Har => ("recording.har", "application/json", format::har::write(&entries, &mut text)),
            ExportFormat::Ndjson => {
                ("recording.ndjson", "application/x-ndjson", format::ndjson::write(&entries, &mut text))
            }
            ExportFormat::Text => ("recording.txt", "text/plain", format::transcript::write(&entries, &mut text)),
        };
        written.map_err(PageError::new)?;
        Ok(Self { name, mime, text: String::from_utf8(text).map_err(PageError::new)? })
    }

    /// The piece that begins at `start`, and whether it is the last one.
    pub(super) fn piece(&self, start: usize) -> (Value, bool) {
        // The page supplies `start`, so it can be any number.
        let end = self.char_boundary(start.saturating_add(PIECE_BYTES));
        let start = self.char_boundary(start);
        let next = (end < self.text.len()).then_some(end);
        let piece = json!({ "name": self.name, "mime": self.mime, "text": &self.text[start..end], "next": next });
        (piece, next.is_none())
    }

    /// The last position up to `at` that lies between two characters of the text.
    fn char_boundary(&self, at: usize) -> usize {
        (0..=at.min(self.text.len())).rev().find(|at| self.text.is_char_boundary(*at)).unwrap_or(0)
    }
}

fn wanted(recorder: &Recorder, query: &Query, only: Option<u64>) -> Vec<Entry> {
    let mut entries = recorder.follow().take(usize::MAX);
    let connections: std::collections::HashMap<_, _> = recorder.connections().into_iter().map(|c| (c.id, c)).collect();
    entries.retain(|entry| {
        let Some(connection) = connections.get(&entry.connection()) else { return false };
        let Entry::Frame(frame) = entry else { return only.is_none_or(|only| only == connection.id) };
        let protocol = Protocol::recognise(&connection.handshake);
        let decoded = std::cell::LazyCell::new(|| meaning(protocol, frame));
        let is_wanted = only.is_none_or(|only| only == connection.id);
        is_wanted && query.matches(&Candidate { connection, frame, decoded: &decoded })
    });
    // Leaves out connections without a matching frame.
    if !query.takes_everything() {
        let is_frame = |entry: &&Entry| matches!(entry, Entry::Frame(_));
        let with_frames: std::collections::HashSet<_> =
            entries.iter().filter(is_frame).map(Entry::connection).collect();
        entries.retain(|entry| with_frames.contains(&entry.connection()));
    }
    entries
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
