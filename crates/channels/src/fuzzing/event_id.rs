//! Checks the parser of the `Last-Event-ID` header of server-sent events. For any value, the server writes back either
//! no id, or one line of printable ASCII that it parses as the same id.

use crate::sse::event_id::EventId;

/// The input: the value of the header field.
pub fn event_id(data: &[u8]) {
    let topics = ["a".into(), "b".into()];
    let line = rewrite(data, &topics);
    if line.is_empty() {
        return;
    }
    let id = line.strip_prefix(b"id: ").and_then(|id| id.strip_suffix(b"\n")).expect("the field id");
    assert!(id.iter().all(u8::is_ascii_graphic));
    assert_eq!(rewrite(id, &topics), line);
}

/// Reads the `id` that a client has sent for `topics`, and returns the `id:` line that the stream would write.
fn rewrite(id: &[u8], topics: &[Box<str>]) -> Vec<u8> {
    let mut line = Vec::new();
    EventId::read(id, topics).write(&mut line);
    line
}
