//! Checks the inspector's search for secrets. It changes only the bytes that it lists as masked, its list survives an
//! export, and no other field of a record hides a secret from it.

use wingbeat_websocket::{Opcode, RawFrame};

use crate::format::ndjson;
use crate::record::{Connection, Entry, Side, Timestamp};
use crate::recorder::{Recorder, RecorderOptions};

/// The input: the payload of a binary message.
pub fn masking(data: &[u8]) {
    check_masks(data);

    // Two records of msgpackr and of cbor-x. The input is a field of the first, and the second ends with a secret.
    let length = (data.len() as u32).to_be_bytes();
    for [before, after] in [
        [&b"\x92\xd4r@\x92\xa1a\xa3pin\xc6"[..], b"\xc0@\xc0\xa6secret"],
        [b"\x82\xd9\xdf\xff\x84\x19\xe0\0\x82aacpin\x5a", b"\xf6\xd9\xe0\0\x82\xf6fsecret"],
    ] {
        let shown = check_masks(&[before, &length, data, after].concat());
        assert!(!shown.ends_with(b"secret"));
    }
}

/// Records `data`, and returns the masked content.
fn check_masks(data: &[u8]) -> Vec<u8> {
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

    let shown = frame.content().expect("a whole message is never withheld").to_vec();
    let mut restored = shown.clone();
    for range in &frame.masked {
        restored[range.clone()].copy_from_slice(&data[range.clone()]);
    }
    assert_eq!(restored, data);

    let entry = Entry::Frame(Box::new(frame));
    assert_eq!(ndjson::entry(&ndjson::line(&entry)), Ok(entry));
    shown
}
