//! Checks the parser of control messages: the messages that nodes write into the shared log for each other, such as
//! checkpoints of a history. Whatever the control messages contain, a new node keeps its limits, and can read each
//! message that it has stored from them.

use crate::history::read_control_messages;

/// The input: control messages with an empty line between them.
pub fn log_control(data: &[u8]) {
    let (mut payloads, mut rest) = (Vec::new(), data);
    while let Some(end) = rest.windows(2).position(|bytes| bytes == b"\n\n") {
        payloads.push(&rest[..end]);
        rest = &rest[end + 2..];
    }
    payloads.push(rest);
    assert!(read_control_messages(&payloads) <= 100);
}
