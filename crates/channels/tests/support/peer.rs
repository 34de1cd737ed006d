//! A client that uses either a WebSocket or long poll.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::Value;
use wingbeat_testkit::ask;

use crate::support::Client;
use crate::support::client::upgrade;
use crate::support::poller::{Answer, Poller, get};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    WebSocket,
    LongPoll,
}

pub(crate) enum Peer {
    WebSocket(Box<Client>),
    LongPoll(Poller, VecDeque<String>),
}

/// What [`Peer::recv`] returns when the connection has ended.
pub(crate) const END: &str = "end";

impl Transport {
    fn target(self, query: &str) -> String {
        format!("/socket/{}?vsn=2.0.0&{query}", format!("{self:?}").to_lowercase())
    }

    /// Connects with more params.
    #[track_caller]
    pub(crate) fn connect(self, address: SocketAddr, query: &str) -> Peer {
        match self {
            Self::WebSocket => Peer::WebSocket(Box::new(Client::connect(address, &self.target(query)))),
            Self::LongPoll => Peer::LongPoll(Poller::open(address, &self.target(query)), VecDeque::new()),
        }
    }

    /// Tries to connect with more params and header fields. Returns the status of the refusal, and whether it has a
    /// `Retry-After`.
    #[track_caller]
    pub(crate) fn refusal(self, address: SocketAddr, query: &str, fields: &str) -> (u16, bool) {
        let request = if self == Self::WebSocket { upgrade } else { get };
        let Answer { head, body } = Answer::of(&ask(address, &request(&self.target(query), fields)));
        let status = head[9..12].parse().expect("a status");
        let has_retry_after = head.contains("\r\nretry-after: ");
        if self == Self::LongPoll {
            // Phoenix clients read only the status in the body, and fail if a refusal has any other status than 403
            // there.
            assert_eq!(body["status"].as_u64(), matches!(status, 200 | 401).then_some(403), "{head}");
            // A listener that is full answers without reading the request, so it allows no origin.
            let is_exposed = has_retry_after && head.contains("access-control-allow-origin");
            assert_eq!(head.contains("access-control-expose-headers: retry-after"), is_exposed, "{head}");
        }
        (if status == 200 { 403 } else { status }, has_retry_after)
    }
}

impl Peer {
    /// Sends an event to a topic. Returns the status of the POST, if there is one.
    #[track_caller]
    pub(crate) fn push(&mut self, topic: &str, event: &str) -> Option<u64> {
        // Each push has its own ref, or long poll would take it for a repeated request.
        static REF: AtomicU64 = AtomicU64::new(2);
        let message_ref = REF.fetch_add(1, Ordering::Relaxed);
        self.send(&format!(r#"["1","{message_ref}","{topic}","{event}",{{}}]"#))
    }

    #[track_caller]
    pub(crate) fn send(&mut self, text: &str) -> Option<u64> {
        match self {
            // The server may have closed the connection.
            Self::WebSocket(client) => client.try_send(text).ok().and(None),
            Self::LongPoll(poller, _) => Some(poller.post(text)),
        }
    }

    /// The next message in short: the reason of an error reply, `ok`, or the event. Skips presence events, and
    /// notices that the socket will expire.
    #[track_caller]
    pub(crate) fn recv(&mut self) -> String {
        loop {
            let Some(message) = self.recv_json() else { return END.into() };
            let (event, payload) = (message[3].as_str().expect("an event"), &message[4]);
            match event {
                "phx_reply" => return payload["response"]["reason"].as_str().unwrap_or("ok").into(),
                "presence_diff" | "phx_expiring" => {}
                event => return event.into(),
            }
        }
    }

    /// `None` if the connection has ended.
    #[track_caller]
    pub(crate) fn recv_json(&mut self) -> Option<Value> {
        match self {
            Self::WebSocket(client) => serde_json::from_str(&client.recv()).ok(),
            Self::LongPoll(poller, received) => {
                if received.is_empty() {
                    let answer = poller.poll();
                    // A poll that waits when the session ends gets 204, and the next one 410.
                    let answer = if answer.status() == 204 { poller.poll() } else { answer };
                    assert_ne!(answer.status(), 204, "nothing comes");
                    // The session has ended, and `connect` refuses a new one.
                    if answer.status() == 403 {
                        return None;
                    }
                    received.extend(answer.messages().into_iter().map(str::to_owned));
                }
                received.pop_front().map(|message| serde_json::from_str(&message).expect("JSON"))
            }
        }
    }

    #[track_caller]
    pub(crate) fn ask(&mut self, topic: &str, event: &str) -> String {
        self.push(topic, event);
        self.recv()
    }

    #[track_caller]
    pub(crate) fn join(&mut self, topic: &str) {
        assert_eq!(self.ask(topic, "phx_join"), "ok");
    }

    /// All messages before the reply to a heartbeat, or until the connection ends. Consecutive equal messages are
    /// listed once.
    #[track_caller]
    pub(crate) fn rest(&mut self) -> Vec<String> {
        self.push("phoenix", "heartbeat");
        let mut rest = Vec::new();
        while rest.last().is_none_or(|last| last != END) {
            match self.recv() {
                reply if reply == "ok" => break,
                message => rest.push(message),
            }
        }
        rest.dedup();
        rest
    }
}
