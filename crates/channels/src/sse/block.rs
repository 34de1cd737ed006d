//! The one shape of all blocks of a stream: the data, the name if the event has one, and the id. This file does no IO.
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

/// Writes the `data` line up to the topic, which is a JSON string.
pub(super) fn begin(topic: &str, output: &mut Vec<u8>) {
    output.extend_from_slice(br#"data: {"topic":"#);
    output.extend_from_slice(topic.as_bytes());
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
    writeln!(output, r#","event":"{event}","payload":{payload}}}"#).expect("a vector takes any bytes");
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
