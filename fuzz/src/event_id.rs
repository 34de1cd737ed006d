//! Reads the `Last-Event-ID` of a client of server-sent events. Whatever it is, the server writes it back as one plain
//! line, which it reads as the same id.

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
