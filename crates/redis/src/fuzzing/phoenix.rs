//! Checks the packets of Phoenix nodes. A payload that can be encoded for Phoenix can be decoded again, and then
//! encodes to the same packet. The changes in a message of `Phoenix.Tracker` are in the order that our code relies on.

use serde_json::value::RawValue;
use wingbeat_phoenix::{Payload, PayloadRef};
use wingbeat_token::hooks::etf::Term;

use crate::phoenix::format::{BridgeError, PhoenixBroadcast, PhoenixPacket, StructFields, encode_broadcast, open};
use crate::phoenix::tracker::message::{TrackerBody, TrackerMessage, TrackerReplica};

const MAX_BYTES: usize = 1 << 16;

/// The input: a packet from Phoenix, or the JSON of a client.
pub fn phoenix(data: &[u8]) {
    read_as_tracker(data);
    let payload = match serde_json::from_slice::<Box<RawValue>>(data) {
        Ok(json) => Payload::Json(json),
        Err(_) => match receive(data, MAX_BYTES) {
            Ok(Some(payload)) => payload,
            _ => return,
        },
    };
    let Ok(packet) = send(payload.borrow()) else { return };
    let back = receive(&packet, usize::MAX).expect("we read what we write").expect("a broadcast");
    assert_eq!(send(back.borrow()), Ok(packet));
}

fn read_as_tracker(data: &[u8]) {
    let Ok(body) = open(data, MAX_BYTES) else { return };
    let Ok(packet) = PhoenixPacket::read(&body) else { return };
    let Ok(message) =
        TrackerMessage::read(packet.message, &TrackerReplica { name: Term::text("node"), incarnation: 1 })
    else {
        return;
    };
    let (TrackerBody::Heartbeat { changes: Some(changes), .. } | TrackerBody::Answer(Some(changes))) = message.body
    else {
        return;
    };
    assert!(changes.from <= changes.to);
    assert!(changes.entries.is_sorted_by(|one, next| one.counter < next.counter));
    assert!(changes.entries.iter().all(|entry| !changes.removed.contains(&entry.counter)));
}

fn send(payload: PayloadRef<'_>) -> Result<Vec<u8>, BridgeError> {
    encode_broadcast(&Term::text("node"), "room:1", "e", payload)
}

fn receive(bytes: &[u8], max_bytes: usize) -> Result<Option<Payload>, BridgeError> {
    let structs = StructFields::from([("Elixir.MyApp.User".into(), vec!["id".into(), "name".into()])]);
    let body = open(bytes, max_bytes)?;
    let packet = PhoenixPacket::read(&body)?;
    PhoenixBroadcast::read(&packet)?.map(|broadcast| broadcast.payload(&structs, max_bytes)).transpose()
}
