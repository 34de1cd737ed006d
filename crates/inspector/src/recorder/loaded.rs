//! Masks the secrets in a recording from a file. Browsers write them, and so does a recorder that masks nothing.

use std::collections::HashMap;

use bytes::Bytes;
use wingbeat_websocket::MessageKind;

use super::handshake;
use super::message_reader::MessageReader;
use crate::masking::{self, SecretNames, SplitConnect};
use crate::record::{End, Entry, Frame, Origin, Side};

/// The payloads of the frames of a sender's unfinished message, with the indexes of their entries.
type WithheldPayloads = Vec<(usize, Option<Bytes>)>;

/// Masks the secrets in `entries`, and changes nothing else.
pub(crate) fn mask_entries(entries: &mut [Entry], names: &SecretNames) {
    mask_split_connects(entries);
    let mut withheld: HashMap<(u64, Side), WithheldPayloads> = HashMap::new();
    for index in 0..entries.len() {
        let frame = match &mut entries[index] {
            Entry::Frame(frame) => frame,
            other => {
                mask_texts(other, names);
                continue;
            }
        };
        if !MessageReader::is_piece(&frame.header()) {
            mask_whole_frame(frame, names);
            continue;
        }

        // Show the payloads of a message's frames only if the whole message was recorded and contains no secret.
        let pieces = withheld.entry((frame.connection, frame.from)).or_default();
        if frame.opcode != 0 {
            pieces.clear();
        }
        let payload = frame.payload.take();
        if frame.origin != Origin::Dropped {
            pieces.push((index, payload));
        }
        let Some(message) = &mut frame.message else {
            frame.masked.clear();
            continue;
        };
        let mut content = message.payload.to_vec();
        frame.masked = masking::union(masking::mask(&mut content, names), &frame.masked);
        message.payload = content.into();
        let pieces = std::mem::take(pieces);
        if frame.masked.is_empty() && message.payload.len() as u64 == message.message_bytes {
            for (index, payload) in pieces {
                if let Entry::Frame(frame) = &mut entries[index] {
                    frame.payload = payload;
                }
            }
        }
    }
}

fn mask_split_connects(entries: &mut [Entry]) {
    let mut connects: HashMap<u64, SplitConnect> = HashMap::new();
    for entry in entries {
        if let Entry::Frame(frame) = entry
            && frame.from == Side::Client
        {
            let connect = connects.entry(frame.connection).or_default();
            mask_split_connect(frame, connect);
        }
    }
}

/// Masks the frame's message. Its payload is masked or withheld afterward, like that of any message with a secret.
fn mask_split_connect(frame: &mut Frame, connect: &mut SplitConnect) {
    let Some(message) = &mut frame.message else { return };
    if message.kind == MessageKind::Binary {
        let mut content = message.payload.to_vec();
        frame.masked = connect.mask(&mut content, &frame.masked);
        message.payload = content.into();
    }
}

fn mask_whole_frame(frame: &mut Frame, names: &SecretNames) {
    let Some(mut content) = frame.content().map(|content| content.to_vec()) else { return };
    frame.masked = masking::union(masking::mask_payload(frame.opcode, &mut content, names), &frame.masked);
    if frame.masked.is_empty() {
        return;
    }
    let content = Bytes::from(content);
    if let Some(message) = &mut frame.message {
        message.payload = content.clone();
    }
    frame.payload = Some(content);
}

fn mask_texts(entry: &mut Entry, names: &SecretNames) {
    let mask_end = |end: &mut End| {
        end.reason = masking::masked_text(&end.reason, names);
        end.cause = end.cause.as_ref().map(|cause| masking::masked_text(cause, names));
    };
    match entry {
        Entry::Open(connection) => {
            handshake::mask(&mut connection.handshake, names);
            for topic in &mut connection.topics {
                *topic = masking::masked_value(topic, names);
            }
            if let Some(end) = &mut connection.end {
                mask_end(end);
            }
        }
        Entry::Violation { what, .. } => *what = masking::masked_text(what, names),
        Entry::End { end, .. } => mask_end(end),
        Entry::Frame(_) => {}
    }
}
