//! Writes a recording as HAR. Fields such as `cache` and `headersSize` mean nothing for a WebSocket, but HAR 1.2
//! requires them.

use std::{borrow::Cow, collections::BTreeMap, io, net::IpAddr};

use http::{StatusCode, Uri};
use serde_json::{Value, json, value::RawValue};

use super::HarMessage;
use crate::{
    format::{
        connection::{ConnectionJson, EndJson, NumberedConnection},
        date, ndjson,
    },
    record::{Connection, Entry, Handshake, Side},
};

/// Writes a HAR with one line per connection. A connection that opened before the recording began has a handshake
/// without a URL.
pub(crate) fn write(entries: &[Entry], mut out: impl io::Write) -> io::Result<()> {
    let mut connections: BTreeMap<u64, Vec<&Entry>> = BTreeMap::new();
    for entry in entries {
        connections.entry(entry.connection()).or_default().push(entry);
    }
    let creator = json!({ "name": "Wingbeat", "version": env!("CARGO_PKG_VERSION") });
    write!(out, r#"{{"log":{{"version":"1.2","creator":{creator},"pages":[],"entries":["#)?;
    for (index, (id, entries)) in connections.into_iter().enumerate() {
        out.write_all(if index == 0 { b"\n" } else { b",\n" })?;
        serde_json::to_writer(&mut out, &entry(id, &entries))?;
    }
    writeln!(out, "\n]}}}}")
}

/// The entry for one connection.
fn entry(id: u64, entries: &[&Entry]) -> Value {
    let opened = entries.iter().find_map(|entry| match entry {
        Entry::Open(connection) => Some(Cow::Borrowed(&**connection)),
        Entry::Frame(_) | Entry::Violation { .. } | Entry::End { .. } => None,
    });
    let connection = opened.unwrap_or_else(|| {
        let method = "GET".to_owned();
        let version = "HTTP/1.1".to_owned();
        let handshake = Handshake { method, version, status: 101, ..Handshake::default() };
        let opened_at = entries.iter().map(|entry| entry.at()).min().unwrap_or_default();
        Cow::Owned(Connection { id, opened_at, handshake, ..Connection::default() })
    });
    let ended = entries.iter().find_map(|entry| match entry {
        Entry::End { end, .. } => Some(end),
        Entry::Open(_) | Entry::Frame(_) | Entry::Violation { .. } => None,
    });
    let end = ended.or(connection.end.as_ref());
    let last = entries.iter().map(|entry| entry.at()).max().into_iter().chain(end.map(|end| end.at)).max();
    let milliseconds = last.unwrap_or_default().since(connection.opened_at).as_secs_f64() * 1e3;
    let (messages, frames) = split_entries(entries);
    let handshake = &connection.handshake;
    let state = ConnectionJson::new(&Connection { end: None, ..connection.clone().into_owned() });
    let mut entry = json!({
        "startedDateTime": date::format(connection.opened_at),
        "time": milliseconds,
        "timings": { "send": 0, "wait": 0, "receive": milliseconds },
        "request": request(handshake),
        "response": response(handshake),
        "cache": {},
        "_initiator": { "type": "other" },
        "_resourceType": "websocket",
        "_webSocketMessages": messages,
        "_webSocketFrames": frames,
        "_webSocketConnection": NumberedConnection { id, state },
    });
    if let Some(end) = end {
        entry["_webSocketClose"] = json!(EndJson::new(end));
    }
    if let Ok(uri) = handshake.url.parse::<Uri>() {
        let port = uri.port_u16().unwrap_or(if uri.scheme_str() == Some("wss") { 443 } else { 80 });
        entry["connection"] = json!(port.to_string());
        // `serverIPAddress` is only set if the URL's host is an IP address.
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        entry["serverIPAddress"] = json!(host.parse::<IpAddr>().map(|_| host).unwrap_or_default());
    }
    entry
}

/// The messages, and all other frames and violations.
fn split_entries<'e>(entries: &[&'e Entry]) -> (Vec<HarMessage<'e>>, Vec<Box<RawValue>>) {
    let mut messages = Vec::new();
    let mut frames = Vec::new();
    // RSV1 is set only on the first frame of a message (RFC 7692 §6).
    let mut is_compressed = [false; 2];
    for entry in entries {
        match entry {
            Entry::Frame(frame) => {
                let is_compressed = &mut is_compressed[usize::from(frame.from == Side::Server)];
                if !frame.is_control() && frame.opcode != 0 {
                    *is_compressed = frame.reserved & 4 != 0;
                }
                if let Some(message) = &frame.message {
                    messages.push(HarMessage::new(frame, message, *is_compressed));
                    continue;
                }
            }
            Entry::Violation { .. } => {}
            Entry::Open(_) | Entry::End { .. } => continue,
        }
        frames.push(RawValue::from_string(ndjson::line(entry)).expect("a line is JSON"));
    }
    (messages, frames)
}

fn request(handshake: &Handshake) -> Value {
    let query = handshake.url.split_once('?').map_or("", |(_, query)| query);
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    let cookies = values(&handshake.request, "cookie").flat_map(|cookies| cookies.split(';'));
    json!({
        "method": handshake.method,
        "url": handshake.url,
        "httpVersion": handshake.version,
        "headers": fields(&handshake.request),
        "queryString": pairs.map(pair).collect::<Vec<_>>(),
        "cookies": cookies.map(pair).collect::<Vec<_>>(),
        "headersSize": -1,
        "bodySize": 0,
    })
}

fn response(handshake: &Handshake) -> Value {
    let Handshake { status, body, version, response, .. } = handshake;
    let reason = StatusCode::from_u16(*status).ok().and_then(|status| status.canonical_reason());
    // Only the first `name=value` of a `Set-Cookie` header is the cookie. The rest are attributes such as `Path`.
    let cookies = values(response, "set-cookie").filter_map(|cookie| cookie.split(';').next());
    let mut content =
        json!({ "size": body.len(), "mimeType": handshake.response_header("content-type").unwrap_or("x-unknown") });
    if !body.is_empty() {
        content["text"] = json!(body);
    }
    json!({
        "status": status,
        "statusText": reason.unwrap_or_default(),
        "httpVersion": version,
        "headers": fields(response),
        "cookies": cookies.map(pair).collect::<Vec<_>>(),
        "content": content,
        "redirectURL": handshake.response_header("location").unwrap_or_default(),
        "headersSize": -1,
        "bodySize": body.len(),
    })
}

fn values<'f>(fields: &'f [(String, String)], wanted: &str) -> impl Iterator<Item = &'f str> {
    fields.iter().filter(move |(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, value)| value.as_str())
}

fn fields(fields: &[(String, String)]) -> Vec<Value> {
    fields.iter().map(|(name, value)| json!({ "name": name, "value": value })).collect()
}

/// A pair `name=value` of a query or cookie, without decoding.
fn pair(text: &str) -> Value {
    let (name, value) = text.trim().split_once('=').unwrap_or((text.trim(), ""));
    json!({ "name": name, "value": value })
}
