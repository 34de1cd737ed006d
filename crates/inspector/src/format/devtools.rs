//! Reads events of Chromium's DevTools protocol, one line of JSON each, as a debugger receives them after
//! `Network.enable`:
//!
//! ```json
//! {"method":"Network.webSocketFrameSent","params":{"requestId":"7.1","timestamp":81.5,"response":{"opcode":1,"mask":true,"payloadData":"hello"}}}
//! ```
//!
//! These events contain no control frames, fragments, masking keys or close codes. Other events are ignored. The events
//! of a connection become an entry of a HAR, which `har` converts to a recording.

use std::collections::HashMap;

use serde::Deserialize;

use super::{
    ReadError, Recording,
    connection::EndJson,
    date,
    har::{self, HarEntry, HarMessage},
    objects::leniently,
};
use crate::record::{End, Entry, Timestamp};

#[derive(Deserialize)]
struct DevtoolsEvent {
    #[serde(default)]
    method: String,
    #[serde(default)]
    params: Option<Box<serde_json::value::RawValue>>,
}

/// The parameters of all events. Each event has some of them.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct DevtoolsParams {
    request_id: String,
    url: Option<String>,
    /// Seconds since an arbitrary time.
    timestamp: f64,
    /// The time of `timestamp` in seconds since 1970.
    wall_time: Option<f64>,
    request: Option<HeadOrFrame>,
    response: Option<HeadOrFrame>,
    error_message: Option<String>,
}

/// The field `request` or `response` of an event. It holds either the head of a handshake or a frame.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct HeadOrFrame {
    status: Option<f64>,
    headers: HashMap<String, String>,
    opcode: Option<f64>,
    payload_data: Option<String>,
}

/// The known data of a connection.
#[derive(Default)]
struct EventConnection {
    entry: HarEntry,
    /// Added to an event's `timestamp`, this gives seconds since 1970.
    offset: f64,
}

/// Reads a file of events. Other objects are an error.
pub(super) fn read_events(text: &str) -> Result<Recording, ReadError> {
    let (events, cut_in_line) = super::of_objects(text, |json| leniently(json, event))?;
    Ok(Recording { entries: entries(events)?, cut_in_line })
}

fn entries(events: Vec<Option<(String, DevtoolsParams)>>) -> Result<Vec<Entry>, ReadError> {
    let mut connections: Vec<EventConnection> = Vec::new();
    let mut places: HashMap<String, usize> = HashMap::new();
    for (name, params) in events.into_iter().flatten() {
        let place = *places.entry(params.request_id.clone()).or_insert(connections.len());
        if place == connections.len() {
            connections.push(EventConnection::default());
        }
        connections[place].handle_event(&name, params);
    }
    har::entries(connections.into_iter().map(|connection| connection.entry).collect())
}

/// The name and parameters of an event about a WebSocket; `None` for other events.
fn event(json: &str) -> Result<Option<(String, DevtoolsParams)>, String> {
    let event: DevtoolsEvent = serde_json::from_str(json).map_err(|error| error.to_string())?;
    let Some(name) = event.method.strip_prefix("Network.webSocket") else { return Ok(None) };
    let params = event.params.as_ref().map_or("{}", |params| params.get());
    let params = serde_json::from_str(params).map_err(|error| error.to_string())?;
    Ok(Some((name.to_owned(), params)))
}

impl EventConnection {
    fn handle_event(&mut self, name: &str, params: DevtoolsParams) {
        let at = params.timestamp + self.offset;
        let entry = &mut self.entry;
        match name {
            "Created" => entry.request.url = params.url,
            "WillSendHandshakeRequest" => {
                let wall_time = params.wall_time.unwrap_or(params.timestamp);
                self.offset = wall_time - params.timestamp;
                entry.started = Some(date::format(Timestamp::of_number(wall_time)));
                entry.request.headers = params.request.unwrap_or_default().headers.into_iter().collect();
            }
            "HandshakeResponseReceived" => {
                let response = params.response.unwrap_or_default();
                entry.response.status = response.status;
                entry.response.headers = response.headers.into_iter().collect();
            }
            "FrameSent" | "FrameReceived" => {
                let frame = params.response.unwrap_or_default();
                let direction = if name == "FrameSent" { "send" } else { "receive" };
                let message = HarMessage::from_browser(direction, at, frame.opcode, frame.payload_data);
                entry.messages.get_or_insert_default().push(message);
            }
            "FrameError" => {
                let message = HarMessage::from_browser("error", at, None, params.error_message);
                entry.messages.get_or_insert_default().push(message);
            }
            "Closed" => {
                let cause = Some("the browser does not tell the code".to_owned());
                let end = End { at: Timestamp::of_number(at), code: 1005, cause, ..End::default() };
                entry.close = Some(EndJson::new(&end));
            }
            _ => {}
        }
    }
}
