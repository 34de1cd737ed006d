//! A transcript: a recorded conversation between clients and a real Phoenix server. The fields are those of the files
//! in `conformance/protocols/transcripts`.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;

use serde::Deserialize;

/// A recorded conversation of one or more clients with a real server.
#[derive(Debug, Deserialize)]
pub struct Transcript {
    /// The name of the file.
    pub name: String,
    /// The URL of its WebSockets.
    pub(super) url: String,
    pub(super) steps: Vec<Step>,
    pub(super) close: Closes,
}

/// A recorded frame, request, response or note.
#[derive(Debug, Deserialize)]
pub(super) struct Step {
    /// Milliseconds since the beginning of the conversation.
    pub(super) t: u64,
    /// The name of the connection.
    pub(super) conn: String,
    pub(super) dir: Direction,
    pub(super) kind: Kind,
    /// The content: text unchanged, binary data in hexadecimal, HTTP as the complete message.
    pub(super) data: String,
}

/// The direction from the client's point of view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Direction {
    Send,
    Recv,
    /// A note that replaces omitted steps.
    Note,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    Text,
    Binary,
    Ping,
    Pong,
    Http,
}

/// How the connections ended: one entry for a single connection, or one for each by name. Empty if there was no
/// WebSocket.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
pub(super) enum Closes {
    One(Close),
    Many(BTreeMap<String, Close>),
}

/// How one connection ended.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Close {
    /// The close code; 1006 if the connection ended without a Close.
    pub(super) code: u16,
    pub(super) reason: String,
    pub(super) first: Side,
    pub(super) t: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Side {
    Client,
    Server,
}

impl Transcript {
    /// Whether it uses the socket with short timeouts. A delay of the server or of the replay then changes the answers.
    #[must_use]
    pub fn is_timed(&self) -> bool {
        self.steps.iter().map(|step| &step.data).chain([&self.url]).any(|text| text.contains("/short_socket"))
    }

    /// Reads all transcripts in a folder, sorted by name.
    ///
    /// # Errors
    /// The folder or a file cannot be read, or a file is not a transcript.
    pub fn read_all(folder: &Path) -> io::Result<Vec<Self>> {
        let mut paths = fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
        paths.sort();
        paths.iter().map(|path| Ok(serde_json::from_slice(&fs::read(path)?)?)).collect()
    }

    pub(super) fn close_of(&self, conn: &str) -> Option<&Close> {
        match &self.close {
            Closes::One(close) => Some(close),
            Closes::Many(closes) => closes.get(conn),
        }
    }

    /// The host and port of the recorded server.
    pub(super) fn recorded_host(&self) -> &str {
        let rest = self.url.split_once("://").map_or(self.url.as_str(), |(_, rest)| rest);
        rest.split('/').next().unwrap_or(rest)
    }

    /// The path and query of the WebSockets.
    pub(super) fn resource(&self) -> &str {
        self.url.split_once(self.recorded_host()).map_or("/", |(_, resource)| resource)
    }
}
