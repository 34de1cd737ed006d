//! The parts of Phoenix's V2 text messages that loads need: joins, pushes, replies and broadcasts.
//!
//! All messages have the same references, so all answers to a push are equal and can be counted by their length.

use std::io::{self, Error, ErrorKind, Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};

use super::frame::{Opcode, client_frame, server_frame_len, server_header_len};

/// The number of connections on which messages are sent before their answers are read.
const BATCH: usize = 64;
/// The largest answer, in bytes.
const MAX_FRAME_BYTES: usize = 1 << 20;
const JOIN_REF: &str = "1";
const PUSH_REF: &str = "2";

/// The topic of connection number `number`. All these topics have the same length, so that all answers have the same
/// length, too.
pub(super) fn own_topic(number: usize) -> String {
    format!("room:{number:06}")
}

/// An object with `size` bytes of JSON, or the shortest possible one.
pub(crate) fn payload(size: usize) -> Value {
    let frame = json!({ "m": "" }).to_string().len();
    json!({ "m": "x".repeat(size.saturating_sub(frame)) })
}

/// The frame that joins `topic`.
pub(crate) fn join_frame(topic: &str) -> Vec<u8> {
    join_frame_with(topic, &json!({}))
}

/// The frame that joins `topic` with `payload`.
pub(crate) fn join_frame_with(topic: &str, payload: &Value) -> Vec<u8> {
    client_frame(Opcode::Text, json!([JOIN_REF, JOIN_REF, topic, "phx_join", payload]).to_string().as_bytes())
}

/// The frame that pushes `event` to `topic`.
pub(crate) fn push_frame(topic: &str, event: &str, payload: &Value) -> Vec<u8> {
    client_frame(Opcode::Text, json!([JOIN_REF, PUSH_REF, topic, event, payload]).to_string().as_bytes())
}

/// The text that each member receives for a broadcast.
pub(super) fn broadcast(topic: &str, event: &str, payload: &Value) -> String {
    json!([null, null, topic, event, payload]).to_string()
}

/// A complete received frame.
pub(crate) struct Answer(pub(super) Vec<u8>);

impl Answer {
    /// Receives one frame. Blocks.
    pub(crate) fn receive(stream: &mut impl Read) -> io::Result<Self> {
        let mut frame = Vec::new();
        let mut byte = [0];
        let len = loop {
            stream.read_exact(&mut byte)?;
            frame.push(byte[0]);
            if let Some(len) = server_frame_len(&frame) {
                break len;
            }
        };
        if len > MAX_FRAME_BYTES {
            return Err(Error::new(ErrorKind::InvalidData, format!("a frame of {len} bytes was not asked for")));
        }
        let header_len = frame.len();
        frame.resize(len, 0);
        stream.read_exact(&mut frame[header_len..])?;
        Ok(Self(frame))
    }

    /// The frame without its header.
    pub(super) fn text(&self) -> Option<&[u8]> {
        self.0.get(server_header_len(*self.0.get(1)?)..)
    }

    /// The received text as JSON.
    pub(crate) fn message(&self) -> Option<Value> {
        serde_json::from_slice(self.text()?).ok()
    }

    /// Checks that this is an ok reply on `topic`, with `response` if that is given.
    pub(crate) fn check_reply(&self, topic: &str, response: Option<&Value>) -> io::Result<()> {
        let message = self.message().unwrap_or_default();
        let is_reply = message[2] == topic && message[3] == "phx_reply" && message[4]["status"] == "ok";
        self.expect(is_reply && response.is_none_or(|response| message[4]["response"] == *response))
    }

    /// Checks that this is a broadcast of `event` with `payload` on `topic`.
    pub(super) fn check_broadcast(&self, topic: &str, event: &str, payload: &Value) -> io::Result<()> {
        let message = self.message().unwrap_or_default();
        self.expect(message[2] == topic && message[3] == event && message[4] == *payload)
    }

    /// Checks that the received message has the event `event`.
    #[cfg(feature = "nodes")]
    pub(crate) fn check_event(&self, event: &str) -> io::Result<()> {
        self.expect(self.message().unwrap_or_default()[3] == event)
    }

    pub(super) fn expect(&self, holds: bool) -> io::Result<()> {
        if holds {
            return Ok(());
        }
        Err(Error::new(ErrorKind::InvalidData, format!("unexpected answer: {}", String::from_utf8_lossy(&self.0))))
    }
}

/// Joins one topic on each of `streams` and checks the replies.
pub(super) fn join(streams: &mut [TcpStream], topic: impl Fn(usize) -> String) -> io::Result<()> {
    ask(streams, |index| join_frame(&topic(index)), |index, answer| answer.check_reply(&topic(index), None))
}

/// Sends one frame on each of `streams`, and passes each answer to `check`.
pub(super) fn ask(
    streams: &mut [TcpStream],
    frame: impl Fn(usize) -> Vec<u8>,
    mut check: impl FnMut(usize, Answer) -> io::Result<()>,
) -> io::Result<()> {
    for (batch, streams) in streams.chunks_mut(BATCH).enumerate() {
        let first = batch * BATCH;
        for (index, stream) in streams.iter_mut().enumerate() {
            stream.write_all(&frame(first + index))?;
        }
        for (index, stream) in streams.iter_mut().enumerate() {
            check(first + index, Answer::receive(stream)?)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::frame::server_frame;

    fn answer(text: &str) -> Answer {
        Answer(server_frame(Opcode::Text, text.as_bytes()))
    }

    #[test]
    fn only_an_ok_reply_on_the_topic_counts_as_one() {
        let payload = payload(64);
        assert_eq!(payload.to_string().len(), 64);
        let reply = json!(["1", "2", "room:000001", "phx_reply", {"status": "ok", "response": payload}]).to_string();
        assert!(answer(&reply).check_reply("room:000001", Some(&payload)).is_ok());
        assert!(answer(&reply).check_reply("room:000002", None).is_err());
        assert!(answer(&reply.replace("ok", "error")).check_reply("room:000001", None).is_err());
        assert!(answer(&reply.replace('x', "y")).check_reply("room:000001", Some(&payload)).is_err());
        assert!(answer("").check_reply("room:000001", None).is_err());
    }

    #[test]
    fn only_the_broadcast_asked_for_counts_as_one() {
        let text = broadcast("room:1", "shout", &json!({"m": 1}));
        assert!(answer(&text).check_broadcast("room:1", "shout", &json!({"m": 1})).is_ok());
        assert!(answer(&text).check_broadcast("room:1", "from", &json!({"m": 1})).is_err());
        assert!(answer(&text).check_broadcast("room:1", "shout", &json!({"m": 2})).is_err());
    }
}
