//! The same joins, pushes and broadcasts in the protocols of Phoenix and Socket.IO.

use std::io::{self, Write};
use std::net::TcpStream;

use serde_json::{Value, json};

use crate::load::channels::{ECHO, SHOUT, SOCKET_PATH};
use crate::load::frame::{Opcode, client_frame};
use crate::load::phoenix::{Answer, ask, join_frame_with, push_frame};
use crate::load::target::{Target, read_response_only};

pub(crate) const SOCKET_IO_PATH: &str = "/socket.io/?EIO=4&transport=websocket";
// The Ping and Pong packets of Engine.IO. The load must handle them, because socketioxide sends its first heartbeat
// right after a connection has opened.
const PING: &[u8] = b"2";
const PONG: &[u8] = b"3";
// A packet of Socket.IO is a prefix and JSON. The 4 is Engine.IO's "message"; a 1 at the end is the ID of a request.
pub(crate) const CONNECT: &str = "40";
pub(crate) const EVENT: &str = "42";
const REQUEST: &str = "421";
const ACKNOWLEDGEMENT: &str = "431";

/// The protocol of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// Version 2 of Phoenix Channels.
    Phoenix,
    /// Version 5 of Socket.IO. A topic is a room, and a reply is an acknowledgement.
    SocketIo,
}

impl Dialect {
    /// Opens `count` connections, while `already` are open.
    pub(super) fn open(self, target: &Target, already: usize, count: usize) -> io::Result<Vec<TcpStream>> {
        if self == Self::Phoenix {
            return target.open_from(SOCKET_PATH, already, count);
        }
        let open = |index| open_engine_io(target, already + index);
        let mut streams: Vec<_> = (0..count).map(open).collect::<io::Result<_>>()?;
        for stream in &mut streams {
            let ping = Answer::receive(stream)?;
            ping.expect(ping.text() == Some(PING))?;
            stream.write_all(&client_frame(Opcode::Text, PONG))?;
        }
        let check = |_, answer: Answer| answer.expect(json_after(CONNECT, &answer)["sid"].is_string());
        ask(&mut streams, |_| packet(CONNECT, &json!({})), check)?;
        Ok(streams)
    }

    pub(super) fn join_frame(self, topic: &str, payload: &Value) -> Vec<u8> {
        match self {
            Self::Phoenix => join_frame_with(topic, payload),
            Self::SocketIo => packet(REQUEST, &json!(["join", topic, payload])),
        }
    }

    pub(super) fn check_joined(self, answer: &Answer, topic: &str) -> io::Result<()> {
        match self {
            Self::Phoenix => answer.check_reply(topic, None),
            Self::SocketIo => answer.expect(json_after(ACKNOWLEDGEMENT, answer) == json!(["ok"])),
        }
    }

    /// A push that the server answers with its payload.
    pub(super) fn echo_frame(self, topic: &str, payload: &Value) -> Vec<u8> {
        match self {
            Self::Phoenix => push_frame(topic, ECHO, payload),
            Self::SocketIo => packet(REQUEST, &json!([ECHO, payload])),
        }
    }

    pub(super) fn check_echo(self, answer: &Answer, topic: &str, payload: &Value) -> io::Result<()> {
        match self {
            Self::Phoenix => answer.check_reply(topic, Some(payload)),
            Self::SocketIo => answer.expect(json_after(ACKNOWLEDGEMENT, answer) == json!([payload])),
        }
    }

    /// A push that the server broadcasts.
    pub(super) fn shout_frame(self, topic: &str, payload: &Value) -> Vec<u8> {
        match self {
            Self::Phoenix => push_frame(topic, SHOUT, payload),
            Self::SocketIo => packet(EVENT, &json!([SHOUT, payload])),
        }
    }

    pub(super) fn check_shout(self, answer: &Answer, topic: &str, payload: &Value) -> io::Result<()> {
        match self {
            Self::Phoenix => answer.check_broadcast(topic, SHOUT, payload),
            Self::SocketIo => answer.expect(json_after(EVENT, answer) == json!([SHOUT, payload])),
        }
    }
}

fn open_engine_io(target: &Target, index: usize) -> io::Result<TcpStream> {
    let mut stream = target.connect(index)?;
    stream.write_all(target.request(SOCKET_IO_PATH).as_bytes())?;
    read_opening(&mut stream)?;
    Ok(stream)
}

/// Reads the response to the upgrade, and the packet with which Engine.IO begins. The two can arrive together.
pub(crate) fn read_opening(stream: &mut TcpStream) -> io::Result<()> {
    read_response_only(stream)?;
    let open = Answer::receive(stream)?;
    open.expect(json_after("0", &open)["sid"].is_string())
}

pub(crate) fn packet(prefix: &str, json: &Value) -> Vec<u8> {
    client_frame(Opcode::Text, format!("{prefix}{json}").as_bytes())
}

/// The JSON of a packet; null if it has another prefix.
pub(crate) fn json_after(prefix: &str, answer: &Answer) -> Value {
    let json = answer.text().and_then(|text| text.strip_prefix(prefix.as_bytes()));
    json.and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default()
}
