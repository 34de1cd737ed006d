//! Loads for topics with history: the memory of idle members, and clients that all rejoin at once and get the messages
//! that they missed.

use std::io::{self, Error, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::idle::{MemorySlope, slope};
use super::phoenix::{Answer, history_topic, join_frame_with, payload, push_frame};
use super::storm::{Missed, StormLoad};
use super::target::Target;

/// The payload of a missed message, in bytes.
const MESSAGE_BYTES: usize = 64;

/// Idle connections that have each joined their own topic with history.
#[derive(Clone, Debug)]
pub struct HistoryIdleLoad {
    /// The path of the socket.
    pub path: String,
    /// Connections at the first measurement.
    pub from: usize,
    /// Connections at the second measurement.
    pub to: usize,
}

impl HistoryIdleLoad {
    /// Measures the server's memory with `from` and with `to` connections.
    pub fn run(&self, target: &Target) -> io::Result<MemorySlope> {
        slope(target, self.from, self.to, |already, count| {
            let mut streams = target.open_from(&self.path, already, count)?;
            for (index, stream) in streams.iter_mut().enumerate() {
                join(stream, &history_topic(already + index))?;
            }
            Ok(streams)
        })
    }
}

/// Joins `topic` and returns the position that the server sends.
fn join(stream: &mut TcpStream, topic: &str) -> io::Result<String> {
    stream.write_all(&join_frame_with(topic, &json!({ "phx_history": {} })))?;
    Answer::receive(stream)?.check_reply(topic, None)?;
    let message = Answer::receive(stream)?.message().unwrap_or_default();
    match (&message[3], &message[4]["at"]) {
        (Value::String(event), Value::String(at)) if event == "phx_history" => Ok(at.clone()),
        _ => Err(Error::other(format!("expected phx_history with a position, got {message}"))),
    }
}

/// Clients that have missed messages and all rejoin at once.
#[derive(Clone, Debug)]
pub struct RejoinLoad {
    /// The path of the socket.
    pub path: String,
    /// The number of clients.
    pub clients: usize,
    /// The number of topics. Each client joins one.
    pub topics: usize,
    /// The number of messages that each client has missed.
    pub messages: usize,
}

impl RejoinLoad {
    /// Returns the time from the first connection until all clients have received their messages.
    pub fn run(&self, target: &Target) -> io::Result<Duration> {
        let mut senders = target.open(&self.path, self.topics)?;
        let mut first_position = None;
        for (index, sender) in senders.iter_mut().enumerate() {
            let position = join(sender, &history_topic(index))?;
            first_position.get_or_insert(position);
        }
        for (index, sender) in senders.iter_mut().enumerate() {
            let frame = push_frame(&history_topic(index), "shout", &payload(MESSAGE_BYTES));
            for _ in 0..self.messages {
                sender.write_all(&frame)?;
                Answer::receive(sender)?;
            }
        }
        let missed =
            Missed { topics: self.topics, messages: self.messages, position: first_position.unwrap_or_default() };
        let storm = StormLoad {
            path: self.path.clone(),
            connections: self.clients,
            in_flight: self.clients,
            is_checked: true,
            missed: Some(missed),
        };
        let since = Instant::now();
        storm.run(target)?;
        Ok(since.elapsed())
    }
}
