//! HAR 1.2 with WebSocket messages, in the format of Chromium, which also mitmproxy and others read.
//!
//! HAR itself only has requests and responses. A connection is an entry with its handshake, whose `_resourceType` is
//! `websocket`. `_webSocketMessages` contains each message with its `type` (`send` from the client, `receive` from the
//! server), `time` in seconds since 1970 (milliseconds are also accepted), `opcode` (1 or 2) and `data` (text, or
//! base64 for opcode 2). Wingbeat adds these fields, so that no data is lost:
//!
//! | field | content |
//! |---|---|
//! | `_webSocketMessages[]._fin` `._masked` `._compressed` `._wireLength` | its last frame, and its size on the wire, if they were recorded |
//! | `_webSocketMessages[]._frame` | all other data of this frame, as in [`ndjson`](super::ndjson) |
//! | `_webSocketFrames[]` | control frames, fragments and violations of the protocol, each as a line of `ndjson` |
//! | `_webSocketClose` | `code`, `reason`, `by`, `clean` and `time` of the end |
//! | `_webSocketConnection` | its number, the client's address, its socket id and topics |
//!
//! Control frames are not in `_webSocketMessages`, because other programs expect only text and binary messages there.
//! Users keep such files, so all fields must keep their names and meanings. Other programs use some of these
//! names for other contents, so the reader ignores a field of this table if it has another shape.
//!
//! Files from other programs may lack these fields. In them, a message with an opcode from 8 to 10 is a control frame,
//! one with opcode -1 or type `error` tells why the connection ended, numbers may be texts, times may be in any order,
//! `https://` means `wss://`, and an entry without messages is only a handshake. The frame headers are then unknown.
//! Entries that are not WebSockets are ignored.
//!
//! Playwright can write the messages into another file, one a line, and name it in `response.content._file`. This
//! module opens no files, so the caller provides them.

mod attached;
mod message;
mod reading;
mod writing;

pub(crate) use attached::{LoadFile, no_folder};
pub(super) use message::HarMessage;
pub(super) use reading::{HarEntry, entries, read_complete, read_incomplete};
pub(crate) use writing::write;
