//! Reads the WebSockets of a HAR from any program, even if the end of the file is missing. Other programs write no
//! numbers of frames, and their messages can be in any order, so frames are numbered by time.

use std::collections::HashSet;

use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::attached::{self, LoadFile};
use super::message::{HarMessage, number, optional};
use crate::{
    format::{
        ReadError, Recording,
        connection::{EndJson, NumberedConnection},
        date, headers, ndjson,
        objects::{JsonScanError, LocatedJson, Objects, leniently},
    },
    record::{End, Entry, Handshake, Timestamp},
};

#[derive(Deserialize)]
struct Har {
    log: HarLog,
}

#[derive(Deserialize)]
struct HarLog {
    entries: Vec<HarEntry>,
}

/// The fields of an entry that describe a WebSocket.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(in crate::format) struct HarEntry {
    #[serde(rename = "startedDateTime", deserialize_with = "optional")]
    pub(in crate::format) started: Option<String>,
    pub(in crate::format) request: HarRequest,
    pub(in crate::format) response: HarResponse,
    #[serde(rename = "_resourceType", deserialize_with = "optional")]
    pub(in crate::format) resource_type: Option<String>,
    #[serde(rename = "_webSocketMessages")]
    pub(in crate::format) messages: Option<Vec<HarMessage<'static>>>,
    #[serde(rename = "_webSocketFrames", deserialize_with = "optional")]
    frames: Option<Vec<Box<RawValue>>>,
    #[serde(rename = "_webSocketClose", deserialize_with = "optional")]
    pub(in crate::format) close: Option<EndJson>,
    #[serde(rename = "_webSocketConnection", deserialize_with = "optional")]
    connection: Option<NumberedConnection>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(in crate::format) struct HarRequest {
    #[serde(deserialize_with = "optional")]
    method: Option<String>,
    pub(in crate::format) url: Option<String>,
    #[serde(deserialize_with = "optional")]
    http_version: Option<String>,
    #[serde(deserialize_with = "fields")]
    pub(in crate::format) headers: Vec<(String, String)>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(in crate::format) struct HarResponse {
    #[serde(deserialize_with = "number")]
    pub(in crate::format) status: Option<f64>,
    #[serde(deserialize_with = "fields")]
    pub(in crate::format) headers: Vec<(String, String)>,
    #[serde(deserialize_with = "optional")]
    content: Option<HarContent>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct HarContent {
    text: Option<String>,
    #[serde(rename = "_file", deserialize_with = "optional")]
    file: Option<String>,
}

/// The headers. Those without a name are ignored.
fn fields<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<(String, String)>, D::Error> {
    #[derive(Deserialize)]
    struct HarHeader {
        name: Option<String>,
        #[serde(default, deserialize_with = "optional")]
        value: Option<String>,
    }
    let fields = optional::<_, Vec<HarHeader>>(deserializer)?.unwrap_or_default();
    Ok(fields.into_iter().filter_map(|field| Some((field.name?, field.value.unwrap_or_default()))).collect())
}

/// Reads the WebSockets of a HAR, and gets attached files from `load`.
pub(in crate::format) fn read_complete(text: &str, load: &mut LoadFile<'_>) -> Result<Vec<Entry>, ReadError> {
    let har: Har =
        leniently(text, |text| serde_json::from_str(text)).map_err(|error| ReadError::Har(error.to_string()))?;
    let all = har.log.entries.len();
    let mut websockets: Vec<_> = har.log.entries.into_iter().filter(HarEntry::is_websocket).collect();
    if websockets.is_empty() && all > 0 {
        return Err(ReadError::NoWebSocket(all));
    }
    for websocket in &mut websockets {
        websocket.load_messages(load)?;
    }
    entries(websockets)
}

/// Reads the complete WebSockets of a HAR whose end is missing. `None` if there are none.
pub(in crate::format) fn read_incomplete(text: &str, load: &mut LoadFile<'_>) -> Result<Option<Recording>, ReadError> {
    let Some((mut websockets, cut_in_line)) = websockets_before_cut(text) else { return Ok(None) };
    for websocket in &mut websockets {
        websocket.load_messages(load)?;
    }
    let entries = entries(websockets).ok().filter(|entries| !entries.is_empty());
    Ok(entries.map(|entries| Recording { entries, cut_in_line }))
}

/// The complete WebSockets of a HAR whose end is missing, and the line in which the incomplete entry begins.
fn websockets_before_cut(text: &str) -> Option<(Vec<HarEntry>, Option<usize>)> {
    let (log, rest) = text.split_once("\"entries\"").filter(|(log, _)| log.contains("\"log\""))?;
    let rest = rest.trim_start().strip_prefix(':')?;
    let mut websockets = Vec::new();
    let mut cut_in_line = None;
    for object in Objects::new(rest) {
        match object {
            Ok(LocatedJson { json, .. }) => websockets.push(leniently(json, |json| serde_json::from_str(json)).ok()?),
            Err(JsonScanError::Cut { line } | JsonScanError::Wrong { line, .. }) => {
                cut_in_line = Some(line + log.bytes().filter(|byte| *byte == b'\n').count());
            }
        }
    }
    websockets.retain(HarEntry::is_websocket);
    Some((websockets, cut_in_line))
}

/// The entries of all connections, ordered by time.
pub(in crate::format) fn entries(websockets: Vec<HarEntry>) -> Result<Vec<Entry>, ReadError> {
    // Keep the connection numbers from the file only if each connection has a different one. Otherwise count from 1.
    let ids: HashSet<_> = websockets.iter().filter_map(HarEntry::id).collect();
    let has_ids = ids.len() == websockets.len();
    let mut entries = Vec::new();
    for (index, websocket) in websockets.into_iter().enumerate() {
        let id = match websocket.id() {
            Some(id) if has_ids => id,
            _ => index as u64 + 1,
        };
        let own_entries =
            websocket.entries(id).map_err(|what| ReadError::Har(format!("WebSocket {}: {what}", index + 1)))?;
        entries.extend(own_entries);
    }
    let mut entries = Entry::sorted_by_time(entries);
    headers::mark_missing(&mut entries);
    Ok(entries)
}

impl HarEntry {
    fn is_websocket(&self) -> bool {
        self.resource_type.as_deref() == Some("websocket")
            || self.messages.is_some()
            || self.response.status == Some(101.0)
            || self.request.url.as_deref().is_some_and(|url| url.starts_with("ws"))
    }

    /// Reads the messages from the attached file, if the entry names one and has no messages itself.
    fn load_messages(&mut self, load: &mut LoadFile<'_>) -> Result<(), ReadError> {
        // The file of a refused handshake has the body of the response.
        let is_refused = self.response.status.is_some_and(|status| status >= 300.0);
        let has_messages = self.messages.as_ref().is_some_and(|messages| !messages.is_empty());
        if !is_refused
            && !has_messages
            && let Some(HarContent { file: Some(file), .. }) = &self.response.content
        {
            self.messages = Some(attached::messages(file, load)?);
        }
        Ok(())
    }

    fn id(&self) -> Option<u64> {
        self.connection.as_ref().map(|connection| connection.id)
    }

    /// The entries of the connection, in order.
    fn entries(self, id: u64) -> Result<Vec<Entry>, String> {
        let messages = self.messages.unwrap_or_default();
        let first = messages.iter().filter_map(|message| message.time).reduce(f64::min);
        let opened_at = self.started.as_deref().and_then(date::read);
        let opened_at = opened_at.or(first.map(Timestamp::of_number)).unwrap_or_default();
        let (errors, messages): (Vec<_>, Vec<_>) =
            messages.into_iter().enumerate().partition(|(_, message)| message.is_error());
        let state = self.connection.map(|connection| connection.state).unwrap_or_default();
        let handshake = handshake(self.request, self.response);
        let frames = self.frames.into_iter().flatten();
        let mut recorded: Vec<_> =
            frames.filter_map(|frame| of_connection(id, ndjson::entry(frame.get()).ok()?)).collect();
        recorded.extend(numbered(id, opened_at, messages, last_number(&recorded))?);
        recorded.sort_by_key(|entry| match entry {
            Entry::Frame(frame) => (frame.at, frame.number),
            Entry::Open(_) | Entry::Violation { .. } | Entry::End { .. } => (entry.at(), u64::MAX),
        });
        let mut entries = vec![Entry::Open(Box::new(state.connection(id, opened_at, handshake)))];
        entries.append(&mut recorded);
        let mut end = self.close.map(EndJson::end);
        let last_at = entries.iter().map(Entry::at).fold(opened_at, Timestamp::max);
        for (_, error) in &errors {
            end = Some(failed(end, error, last_at));
        }
        entries.extend(end.map(|end| Entry::End { connection: id, end }));
        Ok(entries)
    }
}

/// Adds a browser's error to the end of its connection, whose last frame came at `last_at`. The error blames neither
/// side, because a browser reports a network failure or its own limit in the same way as an invalid frame.
fn failed(end: Option<End>, error: &HarMessage<'_>, last_at: Timestamp) -> End {
    let at = error.time.map_or(last_at, Timestamp::of_number).max(last_at);
    let mut end = match end {
        Some(end) if end.known_code().is_some() => end,
        // After an error, a browser drops the connection and reports 1006 to the page.
        end => End { at: end.map_or(at, |end| end.at), code: 1006, ..End::default() },
    };
    end.at = end.at.max(at);
    let cause = end.cause.get_or_insert_default();
    if !cause.is_empty() {
        cause.push_str("; ");
    }
    cause.push_str("the browser reported an error");
    if !error.text().is_empty() {
        cause.push_str(": ");
        cause.push_str(error.text());
    }
    end
}

fn handshake(request: HarRequest, response: HarResponse) -> Handshake {
    let url = request.url.unwrap_or_default();
    let version = request.http_version.unwrap_or_default().to_ascii_uppercase();
    Handshake {
        url: url.strip_prefix("http").map_or(url.clone(), |rest| format!("ws{rest}")),
        method: request.method.unwrap_or_else(|| "GET".to_owned()),
        version: if matches!(&*version, "H2" | "HTTP/2") { "HTTP/2.0".to_owned() } else { version },
        request: request.headers,
        status: response.status.map_or(0, |status| status as u16),
        response: response.headers,
        body: response.content.and_then(|content| content.text).unwrap_or_default(),
        faults: Vec::new(),
    }
}

/// The highest frame number in `entries`.
fn last_number(entries: &[Entry]) -> u64 {
    let numbers = entries.iter().map(|entry| match entry {
        Entry::Frame(frame) => frame.number,
        Entry::Open(_) | Entry::Violation { .. } | Entry::End { .. } => 0,
    });
    numbers.max().unwrap_or(0)
}

/// Converts `messages`, each with its index in the file, to entries that are ordered by time. Frames without a number
/// are numbered after the highest known number, which is at least `last`.
fn numbered(
    id: u64,
    opened_at: Timestamp,
    mut messages: Vec<(usize, HarMessage<'_>)>,
    last: u64,
) -> Result<Vec<Entry>, String> {
    let at = |message: &HarMessage<'_>| message.time.map_or(opened_at, Timestamp::of_number);
    let mut last = messages.iter().filter_map(|(_, message)| message.number()).fold(last, u64::max);
    messages.sort_by_key(|(_, message)| at(message));
    let entries = messages.into_iter().map(|(index, message)| {
        let at = at(&message);
        let number = message.number().unwrap_or_else(|| {
            last = last.saturating_add(1);
            last
        });
        message.entry(id, number, at).map_err(|what| format!("message {}: {what}", index + 1))
    });
    entries.collect()
}

/// Sets the connection of a frame or violation. `None` for any other entry.
fn of_connection(id: u64, mut entry: Entry) -> Option<Entry> {
    match &mut entry {
        Entry::Frame(frame) => frame.connection = id,
        Entry::Violation { connection, .. } => *connection = id,
        Entry::Open(_) | Entry::End { .. } => return None,
    }
    Some(entry)
}
