//! Checks the parser of notes: the messages that nodes write into the shared log for each other, such as checkpoints of
//! a history. Whatever the notes contain, a new node keeps its limits, and can read each message that it has stored
//! from them.

use wingbeat_channels::hooks::read_notes;

/// The input: notes with an empty line between them.
pub fn notes(data: &[u8]) {
    let (mut notes, mut rest) = (Vec::new(), data);
    while let Some(end) = rest.windows(2).position(|bytes| bytes == b"\n\n") {
        notes.push(&rest[..end]);
        rest = &rest[end + 2..];
    }
    notes.push(rest);
    assert!(read_notes(&notes) <= 100);
}
