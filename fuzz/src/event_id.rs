//! Checks the parser of the `Last-Event-ID` header of server-sent events. For any value, the server writes back either
//! no id, or one line of printable ASCII that it parses as the same id.

use wingbeat_channels::hooks::rewrite_event_id;

/// The input: the value of the header field.
pub fn event_id(data: &[u8]) {
    let topics = ["a".into(), "b".into()];
    let line = rewrite_event_id(data, &topics);
    if line.is_empty() {
        return;
    }
    let id = line.strip_prefix(b"id: ").and_then(|id| id.strip_suffix(b"\n")).expect("the field id");
    assert!(id.iter().all(u8::is_ascii_graphic));
    assert_eq!(rewrite_event_id(id, &topics), line);
}
