//! Exports and imports files for one page. They travel in pieces, because a recording can be larger than any message.

use serde_json::{Value, json};

use crate::format::{self, MAX_FILE_BYTES, ReadError, Recording, har};
use crate::page::export::Export;
use crate::page::request::{ExportRequest, ImportPiece, SentKind};
use crate::page::request_handler::{PageError, payload};
use crate::record::{Connection, Entry};
use crate::recorder::Recorder;

/// The files that a page is downloading or uploading.
pub(super) struct FileTransfers {
    recorder: Recorder,
    export: Option<Export>,
    /// The pieces of an import that have arrived so far.
    upload: Vec<u8>,
}

impl FileTransfers {
    pub(super) const fn new(recorder: Recorder) -> Self {
        Self { recorder, export: None, upload: Vec::new() }
    }

    pub(super) fn export(&mut self, request: &ExportRequest) -> Result<Value, PageError> {
        let export = match (self.export.take(), request.next) {
            (Some(export), Some(_)) => export,
            (None, Some(_)) => return Err(PageError::new("the export was interrupted; please export again")),
            (_, None) => Export::new(&self.recorder, request.format, &request.query, request.connection)?,
        };
        let (answer, is_last) = export.piece(request.next.unwrap_or(0));
        self.export = if is_last { None } else { Some(export) };
        Ok(answer)
    }

    /// Stores a piece of a file. After the last one, adds the file to the recording.
    pub(super) fn import(&mut self, piece: ImportPiece) -> Result<Value, PageError> {
        let ImportPiece { text, base64, before, after } = piece;
        let mut file = std::mem::take(&mut self.upload);
        if before == 0 {
            file = Vec::new();
        }
        if before != file.len() {
            return Err(PageError::new("the import was interrupted; please choose the file again"));
        }
        file.extend(payload(SentKind::Binary, text, base64)?);
        let file_bytes = file.len().saturating_add(after);
        if file_bytes > MAX_FILE_BYTES {
            return Err(PageError::new(ReadError::TooLarge(file_bytes)));
        }
        if after > 0 {
            self.upload = file;
            return Ok(json!({}));
        }
        let recording = format::read_recording(&file, &mut har::no_folder).map_err(PageError::new)?;
        drop(file);
        self.load(recording)
    }

    /// Adds `recording` to the recorder. The reply says how much of it is missing there.
    fn load(&self, recording: Recording) -> Result<Value, PageError> {
        let Recording { entries, cut_in_line } = recording;
        let connections = entries.iter().filter(|entry| matches!(entry, Entry::Open(_))).count();
        if connections == 0 {
            return Err(PageError::new("expected a recording with the opening of a WebSocket, found none in the file"));
        }
        let frames = entries.iter().filter(|entry| matches!(entry, Entry::Frame(_))).count() as u64;
        let last_known = self.recorder.connections().last().map_or(0, |connection| connection.id);
        self.recorder.load(entries);
        let mut loaded = self.recorder.connections();
        loaded.retain(|connection| connection.id > last_known && !self.recorder.is_live(connection.id));
        Ok(json!({
            "connections": loaded.len().min(connections),
            "missingConnections": connections.saturating_sub(loaded.len()),
            "missingFrames": frames.saturating_sub(loaded.iter().map(stored_frames).sum()),
            "cutInLine": cut_in_line,
        }))
    }
}

const fn stored_frames(connection: &Connection) -> u64 {
    (connection.from_client.frames + connection.from_server.frames).saturating_sub(connection.forgotten_frames)
}
