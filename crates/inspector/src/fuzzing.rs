//! Checks the inspector's search for secrets. It changes only the bytes that it lists as masked, and its list survives
//! an export.

use wingbeat_websocket::{Opcode, RawFrame};

use crate::format::ndjson;
use crate::record::{Connection, Entry, Side, Timestamp};
use crate::recorder::{Recorder, RecorderOptions};

/// The input: the payload of a binary message.
pub fn masking(data: &[u8]) {
    let recorder = Recorder::new(RecorderOptions::default().with_max_payload_bytes(usize::MAX));
    let tape = recorder.open(Connection::default(), false, None).expect("the recorder is empty");
    let sent = RawFrame {
        fin: true,
        reserved: 0,
        opcode: Opcode::Binary as u8,
        mask: None,
        payload_bytes: data.len() as u64,
        header_bytes: 10,
        payload: data,
    };
    tape.frame(Side::Server, Timestamp::default(), &sent);
    let frame = recorder.frame(tape.id(), 1).expect("the frame is recorded");

    let mut restored = frame.content().expect("a whole message is never withheld").to_vec();
    for range in &frame.masked {
        restored[range.clone()].copy_from_slice(&data[range.clone()]);
    }
    assert_eq!(restored, data);

    let entry = Entry::Frame(Box::new(frame));
    assert_eq!(ndjson::entry(&ndjson::line(&entry)), Ok(entry));
}
