//! How a user logs in to each server, and what a notification looks like when it arrives.

use std::io::{self, Read, Write};
use std::net::TcpStream;

use serde_json::json;

use super::backend::{EVENT, Notification, inbox, token};
use super::pusher;
use crate::load::channels::SOCKET_PATH;
use crate::load::phoenix::{Answer, join_frame_with};
use crate::load::target::{Target, read_response};
use crate::load::typed::dialect::{self, CONNECT, SOCKET_IO_PATH, json_after, packet, read_opening};

/// A link with the signature that `bench/nchan/nginx.conf` expects.
const NCHAN_PATH: &str = "/sub?expires=4000000000&md5=lMVdPu0Ug5al54bZthM7cg";

/// The protocol of a server. A login takes two round trips after the TCP handshake, except with Nchan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The token is in the URL. The client joins its topic, and asks for the history.
    Wingbeat,
    /// The same as with Wingbeat, but the server has no history.
    Bun,
    /// The topic and a signature are in the URL, and there is no join. Messages arrive as the backend wrote them.
    Nchan,
    /// The token is in the packet that connects. The server puts the client into its room.
    SocketIo,
    /// The client subscribes to a private channel, with a signature for that channel and its socket.
    Sockudo,
    /// The client sends the same request and join as to Wingbeat. The floor echoes the join, and then forwards the
    /// messages as the backend wrote them.
    Floor,
}

impl Protocol {
    /// Logs these users in at the same time.
    pub(super) fn connect(self, target: &Target, users: &[usize]) -> io::Result<Vec<TcpStream>> {
        let logins = Vec::from_iter(users.iter().map(|&user| self.login(user)));
        let mut streams = Vec::new();
        for (path, _) in &logins {
            let mut stream = target.connect(0)?;
            stream.write_all(target.request(path).as_bytes())?;
            streams.push(stream);
        }
        for ((stream, (_, frame)), &user) in streams.iter_mut().zip(&logins).zip(users) {
            match self {
                Self::SocketIo => read_opening(stream)?,
                Self::Sockudo => pusher::subscribe(stream, user)?,
                _ => read_response(stream)?,
            }
            stream.write_all(frame)?;
        }
        streams.iter_mut().zip(users).try_for_each(|(stream, &user)| self.check_login(stream, user))?;
        Ok(streams)
    }

    /// Logs these users in at the same time, over streams that are already open. Supports neither Socket.IO nor
    /// Sockudo.
    pub(super) fn log_in_over<S: Read + Write>(
        self,
        target: &Target,
        streams: &mut [S],
        users: &[usize],
    ) -> io::Result<()> {
        let logins = Vec::from_iter(users.iter().map(|&user| self.login(user)));
        for (stream, (path, _)) in streams.iter_mut().zip(&logins) {
            stream.write_all(target.request(path).as_bytes())?;
        }
        for (stream, (_, frame)) in streams.iter_mut().zip(&logins) {
            read_response(stream)?;
            stream.write_all(frame)?;
        }
        streams.iter_mut().zip(users).try_for_each(|(stream, &user)| self.check_login(stream, user))
    }

    /// The path of a user's request, and the first frame if it is known beforehand.
    fn login(self, user: usize) -> (String, Vec<u8>) {
        let token = token(user);
        match self {
            Self::SocketIo => (SOCKET_IO_PATH.into(), packet(CONNECT, &json!({ "token": token }))),
            Self::Sockudo => (pusher::socket_path(), Vec::new()),
            Self::Nchan => (format!("{NCHAN_PATH}&topic={}", inbox(user)), Vec::new()),
            _ => (format!("{SOCKET_PATH}&token={token}"), join_with_history(&inbox(user))),
        }
    }

    /// Checks that the user is accepted, and could recover missed messages if the server has a history.
    fn check_login(self, stream: &mut impl Read, user: usize) -> io::Result<()> {
        match self {
            Self::Nchan => Ok(()),
            Self::Bun => Answer::receive(stream)?.check_reply(&inbox(user), None),
            Self::Floor => {
                let answer = Answer::receive(stream)?;
                answer.expect(answer.message().unwrap_or_default()[2] == inbox(user))
            }
            Self::SocketIo => {
                let answer = Answer::receive(stream)?;
                answer.expect(json_after(CONNECT, &answer)["pid"].is_string())
            }
            Self::Sockudo => {
                let answer = Answer::receive(stream)?;
                answer.expect(pusher::is_subscribed(&answer.message().unwrap_or_default(), user))
            }
            Self::Wingbeat => check_join_with_history(stream, &inbox(user)),
        }
    }

    /// Checks that `answer` is `notification`. A server with recovery must add the position for it.
    pub(super) fn check_delivery(self, answer: &Answer, notification: &Notification) -> io::Result<()> {
        let Notification { user, payload, message } = notification;
        answer.expect(match self {
            Self::Bun => answer.check_broadcast(&inbox(*user), EVENT, payload).is_ok(),
            Self::Floor | Self::Nchan => answer.message() == serde_json::from_str(message).ok(),
            Self::SocketIo => {
                let event = json_after(dialect::EVENT, answer);
                event[0] == EVENT && event[1] == *payload && event[2].is_string()
            }
            Self::Sockudo => pusher::is_delivery(&answer.message().unwrap_or_default(), notification),
            Self::Wingbeat => {
                let event = answer.message().unwrap_or_default();
                event[1].is_string() && event[2] == inbox(*user) && event[3] == EVENT && event[4] == *payload
            }
        })
    }
}

/// Lets each of these users of Wingbeat join their topic with this number, at the same time.
pub(super) fn join_further_topic(streams: &mut [TcpStream], users: &[usize], number: usize) -> io::Result<()> {
    let topics = Vec::from_iter(users.iter().map(|&user| format!("{}:{number}", inbox(user))));
    for (stream, topic) in streams.iter_mut().zip(&topics) {
        stream.write_all(&join_with_history(topic))?;
    }
    streams.iter_mut().zip(&topics).try_for_each(|(stream, topic)| check_join_with_history(stream, topic))
}

fn join_with_history(topic: &str) -> Vec<u8> {
    join_frame_with(topic, &json!({ "phx_history": {} }))
}

fn check_join_with_history(stream: &mut impl Read, topic: &str) -> io::Result<()> {
    Answer::receive(stream)?.check_reply(topic, None)?;
    let answer = Answer::receive(stream)?;
    let message = answer.message().unwrap_or_default();
    answer.expect(message[3] == "phx_history" && message[4]["kept"] != false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::frame::{Opcode, server_frame};

    #[test]
    fn only_the_expected_notification_with_a_position_counts() {
        let (sent, next) = (Notification::new(1, 7), Notification::new(2, 7));
        let pusher = |channel: &str, serial: Option<u64>| {
            let data = sent.payload.to_string();
            json!({ "event": EVENT, "channel": channel, "data": data, "stream_id": "a", "serial": serial }).to_string()
        };
        for (protocol, text, is_valid) in [
            (Protocol::Sockudo, pusher("private-inbox-000007", Some(1)), true),
            (Protocol::Sockudo, pusher("private-inbox-000008", Some(1)), false),
            (Protocol::Sockudo, pusher("private-inbox-000007", None), false),
            (Protocol::Floor, sent.message.clone(), true),
            (Protocol::Nchan, sent.message.clone(), true),
            (Protocol::Bun, json!([null, null, inbox(7), EVENT, sent.payload]).to_string(), true),
            (Protocol::Wingbeat, json!([null, "a", inbox(7), EVENT, sent.payload]).to_string(), true),
            (Protocol::Wingbeat, json!([null, "a", inbox(8), EVENT, sent.payload]).to_string(), false),
            (Protocol::Wingbeat, json!([null, null, inbox(7), EVENT, sent.payload]).to_string(), false),
            (Protocol::SocketIo, format!("42{}", json!([EVENT, sent.payload, "a"])), true),
            (Protocol::SocketIo, format!("42{}", json!([EVENT, sent.payload])), false),
        ] {
            let answer = Answer(server_frame(Opcode::Text, text.as_bytes()));
            assert_eq!(protocol.check_delivery(&answer, &sent).is_ok(), is_valid, "{text}");
            assert!(protocol.check_delivery(&answer, &next).is_err(), "{text}");
        }
    }
}
