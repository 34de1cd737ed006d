//! Control messages: the messages that nodes write into the shared log for each other. Clients never get them.
//! This file does no IO.
//!
//! A control message has the form of a `disconnect` of a random id, with a binary payload. No application can forge a
//! control message, because an application's `disconnect` always has a JSON payload in the log.
//!
//! The first byte of the payload says what follows:
//!
//! ```text
//! 0  JSON
//! 1  checkpoint u64, number u32, 1 if it is the last part, bytes of the checkpoint
//! ```
//!
//! A node ignores a control message that it does not know.

use std::time::SystemTime;

use bytes::{Buf as _, BufMut as _, Bytes};
use serde::{Deserialize, Serialize};
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::{Payload, PayloadRef, events};

use super::entry::LogMessage;
use crate::envelope::Envelope;
use crate::history::summary::HistorySummary;

const TOPIC_PREFIX: &str = "phx_log:";

/// The values of the payload's first byte.
const JSON: u8 = 0;
const PART: u8 = 1;

/// The most bytes that a log entry with a [`CheckpointPart`] takes in addition to the part's content.
pub(in crate::history) const PART_OVERHEAD: usize = 128;

/// A message that a node writes into the shared log for the other nodes; see the [module](self).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::history) enum ControlMessage {
    /// The histories of a node. The log must have space for them.
    Histories(Vec<HeldHistory>),
    /// A node wants to write a checkpoint. It has read the log up to the offset `seen`.
    #[serde(rename = "claim")]
    Bid { id: u64, seen: u64, of: HeldHistory },
    /// Broadcasts with these topics and events are not in the log, so histories lack them. The same may hold for any
    /// broadcast to a topic that matches one of `patterns`.
    Strays {
        id: u64,
        broadcasts: Vec<(String, String)>,
        patterns: Vec<String>,
        /// Whether connected clients lack the broadcasts, too.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_lost: bool,
    },
    #[serde(skip)]
    Part(CheckpointPart),
}

/// A history, and how much of it a node has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::history) struct HeldHistory {
    pub(in crate::history) history: HistorySummary,
    /// The node may lack messages of the entries up to this offset. 0 if it lacks none.
    pub(in crate::history) lacks: u64,
}

/// A piece of the checkpoint with this `id`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::history) struct CheckpointPart {
    pub(in crate::history) id: u64,
    /// The number of this part within its checkpoint, counted from 0.
    pub(in crate::history) number: u32,
    pub(in crate::history) is_last: bool,
    pub(in crate::history) bytes: Bytes,
}

impl ControlMessage {
    /// Encodes this as the only message of an entry. `None` if it is too large for the broker.
    pub(super) fn to_entry(&self, max_entry_bytes: usize, random: u64, sent_at: SystemTime) -> Option<Vec<LogMessage>> {
        let message = self.encode(random, sent_at);
        let bytes = message.len();
        if bytes > max_entry_bytes {
            warn_throttled!(bytes, max_entry_bytes, "a note for other nodes is too large for the broker's shared log");
            return None;
        }
        Some(vec![message])
    }

    pub(in crate::history) fn encode(&self, random: u64, sent_at: SystemTime) -> LogMessage {
        let mut payload = Vec::new();
        if let Self::Part(CheckpointPart { id, number, is_last, bytes }) = self {
            payload.put_u8(PART);
            payload.put_u64(*id);
            payload.put_u32(*number);
            payload.put_u8(u8::from(*is_last));
            payload.put_slice(bytes);
        } else {
            payload.put_u8(JSON);
            serde_json::to_writer(&mut payload, self).expect("strings and numbers");
        }
        Self::to_message(&payload, random, sent_at)
    }

    pub(in crate::history) fn to_message(payload: &[u8], random: u64, sent_at: SystemTime) -> LogMessage {
        let topic = format!("{TOPIC_PREFIX}{random:016x}");
        let envelope = Envelope::encode("", &topic, events::DISCONNECT, PayloadRef::Binary(payload), usize::MAX);
        LogMessage { author: None, sent_at, envelope: envelope.expect("its names are short") }
    }

    /// The payload of `envelope`, if the envelope holds a message between nodes instead of a broadcast.
    pub(in crate::history) fn payload_of(envelope: &Envelope) -> Option<&Bytes> {
        let Payload::Binary(payload) = envelope.payload() else { return None };
        (envelope.event() == events::DISCONNECT && envelope.topic().starts_with(TOPIC_PREFIX)).then_some(payload)
    }

    /// Decodes a message between nodes. `None` if it is malformed, or of a kind that only a newer release knows.
    pub(in crate::history) fn decode(mut payload: Bytes) -> Option<Self> {
        match payload.try_get_u8().ok()? {
            JSON => serde_json::from_slice(&payload).ok(),
            PART => {
                let id = payload.try_get_u64().ok()?;
                let number = payload.try_get_u32().ok()?;
                let is_last = payload.try_get_u8().ok()? == 1;
                Some(Self::Part(CheckpointPart { id, number, is_last, bytes: payload }))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::entry::EntryContent;
    use super::*;

    #[test]
    fn the_layout() {
        let part = ControlMessage::Part(CheckpointPart { id: 2, number: 3, is_last: true, bytes: Bytes::new() });
        let broadcasts = || vec![("a".into(), "e".into())];
        let strays =
            |is_lost| ControlMessage::Strays { id: 2, broadcasts: broadcasts(), patterns: Vec::new(), is_lost };
        for (control, expected) in [
            (part, &b"\x01\0\0\0\0\0\0\0\x02\0\0\0\x03\x01"[..]),
            (
                strays(true),
                b"\0{\"strays\":{\"id\":2,\"broadcasts\":[[\"a\",\"e\"]],\"patterns\":[],\"is_lost\":true}}",
            ),
            (strays(false), b"\0{\"strays\":{\"id\":2,\"broadcasts\":[[\"a\",\"e\"]],\"patterns\":[]}}"),
            (ControlMessage::Histories(Vec::new()), b"\0{\"histories\":[]}"),
        ] {
            let message = control.encode(9, SystemTime::UNIX_EPOCH);
            let envelope = Envelope::decode(&message.envelope, usize::MAX).unwrap();
            assert_eq!((envelope.topic(), envelope.event()), ("phx_log:0000000000000009", "disconnect"));
            let payload = ControlMessage::payload_of(&envelope).unwrap();
            assert_eq!((&payload[..], ControlMessage::decode(payload.clone())), (expected, Some(control)));
            let entry_bytes = EntryContent { mark: 1, messages: vec![message] }.encode().len();
            assert!(entry_bytes <= PART_OVERHEAD || payload[0] == JSON);
        }
        let history =
            r#"{"pattern":"a","except":[],"without_events":[],"max_messages":1,"max_age_ms":2,"max_bytes":3}"#;
        let bid = format!(r#"{{"claim":{{"id":4,"seen":5,"of":{{"history":{history},"lacks":6}}}}}}"#);
        assert_eq!(serde_json::to_string(&ControlMessage::decode(format!("\0{bid}").into())).unwrap(), bid);
        assert_eq!(
            [&b"\x02new"[..], b"\0{\"new\":1}", b"\x01\0"].map(|it| ControlMessage::decode(it.into())),
            [None, None, None]
        );
    }
}
