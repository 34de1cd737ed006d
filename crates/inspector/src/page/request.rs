//! The requests that the page sends to the server. The JavaScript modules in `src/ui` use the same names for events,
//! fields and values.

use serde::Deserialize;
use wingbeat_websocket::MessageKind;

use crate::record::Side;

/// A request of a page. Each gets a reply.
#[derive(Debug, Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(super) enum InspectorRequest {
    /// Returns all connections.
    Connections {},
    /// Returns one connection with its handshake.
    Connection {
        id: u64,
    },
    /// Sets the filter for the page's list of frames.
    Watch {
        query: String,
        connection: Option<u64>,
    },
    /// Returns the next rows for the page's list of frames. Waits a few seconds if there are none.
    Next {
        max: usize,
    },
    /// Returns all details of a frame.
    Frame {
        connection: u64,
        number: u64,
    },
    /// Sends a message as if it came from one side.
    Send {
        connection: u64,
        from: SendingSide,
        kind: SentKind,
        text: Option<String>,
        base64: Option<String>,
    },
    /// Sends raw bytes.
    SendRaw {
        connection: u64,
        from: SendingSide,
        hex: String,
    },
    Close {
        connection: u64,
        code: u16,
        reason: String,
    },
    /// Ends a client's channel.
    Kick {
        connection: u64,
        topic: String,
    },
    /// Ends all connections that have the same socket id as this one, so that the client reconnects and authenticates
    /// again. Fails if the connection has no socket id.
    Disconnect {
        connection: u64,
    },
    Topics {},
    Statistics {
        connection: Option<u64>,
    },
    Export(ExportRequest),
    Import(ImportPiece),
    Clear {},
    Faults {},
    SetFaults {
        rules: Vec<String>,
    },
    /// Returns the messages that the fault rule `hold` keeps for the user's decision.
    Held {},
    Decide {
        connection: u64,
        held: u64,
        decision: HoldVerdict,
        text: Option<String>,
        base64: Option<String>,
    },
}

/// Asks for a piece of the exported file.
#[derive(Debug, Deserialize)]
pub(super) struct ExportRequest {
    pub(super) format: ExportFormat,
    pub(super) query: String,
    pub(super) connection: Option<u64>,
    /// The offset of the piece, which the previous reply gave; `None` for the first piece.
    pub(super) next: Option<usize>,
}

/// A piece of a file to import, as text or in base64.
#[derive(Debug, Deserialize)]
pub(super) struct ImportPiece {
    pub(super) text: Option<String>,
    pub(super) base64: Option<String>,
    /// The number of bytes before this piece.
    #[serde(default)]
    pub(super) before: usize,
    /// The number of bytes after this piece.
    #[serde(default)]
    pub(super) after: usize,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum SendingSide {
    Client,
    Server,
}

impl From<SendingSide> for Side {
    fn from(from: SendingSide) -> Self {
        match from {
            SendingSide::Client => Self::Client,
            SendingSide::Server => Self::Server,
        }
    }
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum SentKind {
    Text,
    Binary,
}

impl From<SentKind> for MessageKind {
    fn from(kind: SentKind) -> Self {
        match kind {
            SentKind::Text => Self::Text,
            SentKind::Binary => Self::Binary,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ExportFormat {
    Har,
    Ndjson,
    Text,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum HoldVerdict {
    Pass,
    Replace,
    Drop,
}
