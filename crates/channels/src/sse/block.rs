//! Writes the blocks of a stream. A *block* is the lines of one server-sent event, up to the empty line. All blocks
//! have one shape: the data, the name if the event has one, and the id. This file does no IO.
//!
//! The HTML Standard allows other shapes, but popular libraries mishandle them. Some adopt an id as soon as they have
//! read its line, some forget the id at an event without one, and some report a block without data as an event.

use std::fmt::Display;
use std::io::Write as _;

use wingbeat_base::random_u64;

use super::event_id::EventId;

/// The name of the event that concerns the stream itself: a keep-alive, a new position, or a request to try again. An
/// `EventSource` does not pass a named event to `onmessage`.
const STREAM_EVENT: &str = "phx_stream";

/// These characters end no line of a stream, but Python's `requests` splits lines at them.
const UNICODE_LINE_BREAKS: [(&str, &str); 3] =
    [("\u{85}", r"\u0085"), ("\u{2028}", r"\u2028"), ("\u{2029}", r"\u2029")];

/// Writes the `data` line up to the topic, which is a JSON string.
pub(super) fn begin(topic: &str, output: &mut Vec<u8>) {
    output.extend_from_slice(br#"data: {"topic":"#);
    output.extend_from_slice(topic.as_bytes());
    remove_line_breaks(output, output.len() - topic.len());
}

/// Makes one line of the JSON that begins at `start`, without changing its value. Valid JSON has CR and LF only between
/// its tokens, and [`UNICODE_LINE_BREAKS`] only in strings (RFC 8259 §2, §7).
pub(super) fn remove_line_breaks(output: &mut Vec<u8>, start: usize) {
    for byte in &mut output[start..] {
        if matches!(*byte, b'\r' | b'\n') {
            *byte = b' ';
        }
    }
    if output[start..].is_ascii() {
        return;
    }
    for (line_break, escape) in UNICODE_LINE_BREAKS {
        if let Ok(json) = str::from_utf8(&output[start..])
            && json.contains(line_break)
        {
            let escaped = json.replace(line_break, escape);
            output.splice(start.., escaped.into_bytes());
        }
    }
}

/// Writes the id and the empty line that end a block.
pub(super) fn end(id: &EventId, output: &mut Vec<u8>) {
    let start = output.len();
    id.write(output);
    if output.len() == start {
        output.extend_from_slice(b"id:\n");
    }
    output.push(b'\n');
}

/// Writes the whole `data` line of an event that belongs to no channel. `payload` is one line of JSON.
pub(super) fn write_socket_data(event: &str, payload: &dyn Display, output: &mut Vec<u8>) {
    begin(r#""phoenix""#, output);
    let start = output.len();
    write!(output, r#","event":"{event}","payload":{payload}}}"#).expect("a vector takes any bytes");
    remove_line_breaks(output, start);
    output.push(b'\n');
}

/// Writes a whole block with the event [`STREAM_EVENT`].
pub(super) fn write_stream_event(payload: &dyn Display, id: &EventId, output: &mut Vec<u8>) {
    write_socket_data(STREAM_EVENT, payload, output);
    writeln!(output, "event: {STREAM_EVENT}").expect("a vector takes any bytes");
    end(id, output);
}

/// Writes the field `retry`, which begins each response, and returns its value: how long the client waits before it
/// reconnects. The time is random, so that clients do not all reconnect at once.
pub(super) fn write_retry(min_ms: u64, spread_ms: u64, output: &mut Vec<u8>) -> u64 {
    let retry_ms = min_ms.saturating_add(random_u64() % spread_ms);
    writeln!(output, "retry: {retry_ms}").expect("a vector takes any bytes");
    retry_ms
}
