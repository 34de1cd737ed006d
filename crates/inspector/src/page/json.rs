//! Converts connections, held messages and the keys of filters to JSON for the page. `src/ui/protocol.d.ts` has the
//! same fields.

use serde_json::{Value, json};

use std::time::Duration;

use crate::query::KEYS;
use crate::record::{Connection, Tally};
use crate::recorder::Held;
use crate::view::name_of_close;

/// The keys of filters.
pub(super) fn keys() -> Value {
    let keys = KEYS.iter().map(|key| {
        let choices = key.choices.iter().map(|choice| json!({ "name": choice.name, "about": choice.about }));
        let choices: Vec<_> = choices.collect();
        json!({ "name": key.name, "about": key.about, "example": key.example, "choices": choices })
    });
    keys.collect()
}

/// A connection for the list.
pub(super) fn connection(connection: &Connection, is_live: bool, round_trip: Option<&Duration>) -> Value {
    let handshake = &connection.handshake;
    let end = connection.end.as_ref().map(|end| {
        json!({
            "at": end.at.seconds(),
            "by": end.by.map(crate::record::Side::name),
            "code": end.known_code(),
            "name": name_of_close(end.code),
            "reason": end.reason,
            "isClean": end.has_details().then_some(end.is_clean),
            "cause": end.cause,
        })
    });
    json!({
        "id": connection.id,
        "url": handshake.url,
        "status": handshake.status,
        "isOpen": is_live,
        "openedAt": connection.opened_at.seconds(),
        "client": connection.client,
        "userAgent": handshake.request_header("user-agent"),
        "socketId": connection.socket_id,
        "subprotocol": handshake.subprotocol(),
        "extensions": handshake.response_header("sec-websocket-extensions"),
        "version": handshake.version,
        "topics": connection.topics,
        "fromClient": tally(&connection.from_client),
        "fromServer": tally(&connection.from_server),
        "lacksHeaders": connection.lacks_headers,
        "forgotten": connection.forgotten_frames,
        "queueBytes": connection.waiting_bytes,
        "rtt": round_trip.map(Duration::as_secs_f64),
        "end": end,
    })
}

/// A connection with its handshake.
pub(super) fn with_handshake(connection: &Connection, is_live: bool) -> Value {
    let mut json = self::connection(connection, is_live, None);
    let handshake = &connection.handshake;
    json["handshake"] = json!({
        "method": handshake.method,
        "url": handshake.url,
        "version": handshake.version,
        "request": handshake.request,
        "status": handshake.status,
        "response": handshake.response,
        "body": handshake.body,
        "faults": handshake.faults,
    });
    json
}

fn tally(tally: &Tally) -> Value {
    json!({ "frames": tally.frames, "messages": tally.messages, "wireBytes": tally.wire_bytes })
}

/// A message that waits for a decision. Its secrets are not masked, because it may be edited.
pub(super) fn held(connection: u64, held: &Held) -> Value {
    let text = std::str::from_utf8(&held.payload).ok();
    let base64 = text.is_none().then(|| crate::decode::View::new(&held.payload).base64());
    json!({ "connection": connection, "id": held.id, "from": held.from.name(), "text": text, "base64": base64 })
}
