//! Connections and their ends as JSON, for `ndjson` and `har`. Users keep these files: fields must keep their names and
//! units, and a new field needs a default for older files.

use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::{frame::SideName, is_default};
use crate::record::{Connection, End, Handshake, Side, Tally, Timestamp};

/// The data of a connection other than its handshake.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ConnectionJson {
    /// The address of the client.
    #[serde(skip_serializing_if = "is_default")]
    client: Option<SocketAddr>,
    /// The id of the client, if the application has set one.
    #[serde(skip_serializing_if = "is_default")]
    socket_id: Option<String>,
    /// The joined topics.
    #[serde(skip_serializing_if = "is_default")]
    topics: Vec<String>,
    /// The frames, messages and bytes that the client had sent when the file was written, if they are known.
    #[serde(skip_serializing_if = "is_default")]
    from_client: TallyJson,
    /// The frames, messages and bytes that the server had sent when the file was written, if they are known.
    #[serde(skip_serializing_if = "is_default")]
    from_server: TallyJson,
    /// The number of frames that were recorded and are not in this file.
    #[serde(skip_serializing_if = "is_default")]
    forgotten_frames: u64,
    /// Whether the frame headers were not recorded, as in a browser's HAR.
    #[serde(skip_serializing_if = "is_default")]
    lacks_headers: bool,
    /// How the handshake violates the protocol.
    #[serde(skip_serializing_if = "is_default")]
    faults: Vec<String>,
    /// How the connection ended. `None` if it was still open when the file was written.
    #[serde(skip_serializing_if = "is_default")]
    end: Option<EndJson>,
}

/// A connection's `ConnectionJson` together with its number, for formats that store the number nowhere else.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct NumberedConnection {
    pub(super) id: u64,
    #[serde(flatten)]
    pub(super) state: ConnectionJson,
}

/// The form of a [`Tally`] in files: the frames, messages and bytes of one side.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct TallyJson {
    frames: u64,
    messages: u64,
    wire_bytes: u64,
}

/// How a connection ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct EndJson {
    /// The time in seconds since 1970.
    pub(super) time: f64,
    /// The close code.
    code: u16,
    /// The reason in the Close frame.
    #[serde(default, skip_serializing_if = "is_default")]
    reason: String,
    /// The side that sent the first Close.
    #[serde(skip_serializing_if = "is_default")]
    by: Option<SideName>,
    /// Whether both sides have sent a Close.
    #[serde(default)]
    clean: bool,
    /// A description of the cause, if more is known than the code tells.
    #[serde(skip_serializing_if = "is_default")]
    cause: Option<String>,
}

impl ConnectionJson {
    pub(super) fn new(connection: &Connection) -> Self {
        let figures =
            |tally: &Tally| TallyJson { frames: tally.frames, messages: tally.messages, wire_bytes: tally.wire_bytes };
        Self {
            client: connection.client,
            socket_id: connection.socket_id.clone(),
            topics: connection.topics.clone(),
            from_client: figures(&connection.from_client),
            from_server: figures(&connection.from_server),
            forgotten_frames: connection.forgotten_frames,
            lacks_headers: connection.lacks_headers,
            faults: connection.handshake.faults.clone(),
            end: connection.end.as_ref().map(EndJson::new),
        }
    }

    /// Creates the connection with this number and handshake.
    pub(super) fn connection(self, id: u64, opened_at: Timestamp, handshake: Handshake) -> Connection {
        let tally = |figures: TallyJson| Tally {
            frames: figures.frames,
            messages: figures.messages,
            wire_bytes: figures.wire_bytes,
        };
        Connection {
            waiting_bytes: 0,
            lacks_headers: self.lacks_headers,
            id,
            opened_at,
            client: self.client,
            handshake: Handshake { faults: self.faults, ..handshake },
            socket_id: self.socket_id,
            topics: self.topics,
            from_client: tally(self.from_client),
            from_server: tally(self.from_server),
            forgotten_frames: self.forgotten_frames,
            end: self.end.map(EndJson::end),
        }
    }
}

impl EndJson {
    pub(super) fn new(end: &End) -> Self {
        Self {
            time: end.at.seconds(),
            code: end.code,
            reason: end.reason.clone(),
            by: end.by.map(SideName::from),
            clean: end.is_clean,
            cause: end.cause.clone(),
        }
    }

    pub(super) fn end(self) -> End {
        End {
            at: Timestamp::of_number(self.time),
            by: self.by.map(Side::from),
            code: self.code,
            reason: self.reason,
            is_clean: self.clean,
            cause: self.cause,
        }
    }
}
