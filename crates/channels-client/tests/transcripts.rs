//! Replays recorded connections to a real Phoenix server (`conformance/protocols/transcripts`). The application does
//! what the recorded client did, and gets what the real server sent. The messages of our client must be the same as in
//! the recording, except for the refs, which a client chooses itself.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::timeout;
use wingbeat_channels_client::{
    Channel, ChannelState, ClientSerializer, Events, Payload, Presence, Push, PushError, RawEvent, Socket, V1Json,
    V2Json,
};
use wingbeat_phoenix::{Message, PayloadRef, Serializer};
use wingbeat_websocket::Received;

use crate::support::{Client, Server, connect};

#[derive(Deserialize)]
struct Transcript {
    vsn: String,
    steps: Vec<Step>,
}

#[derive(Deserialize)]
struct Step {
    conn: String,
    dir: String,
    kind: String,
    data: String,
}

impl Step {
    fn frame(&self) -> Received<'static> {
        if self.kind == "text" {
            return Received::Text(self.data.clone().into());
        }
        let bytes: Vec<u8> = (0..self.data.len())
            .step_by(2)
            .map(|at| self.data.get(at..at + 2).unwrap())
            .map(|hex| u8::from_str_radix(hex, 16).unwrap())
            .collect();
        Received::Binary(bytes.into())
    }
}

/// A message of a client, with its refs as text.
#[derive(Clone, Debug)]
struct ClientMessage {
    join_ref: String,
    message_ref: String,
    topic: String,
    event: String,
    payload: Payload,
}

impl ClientMessage {
    fn read(serializer: &dyn Serializer, frame: &Received<'_>) -> Self {
        let mut scratch = Vec::new();
        let message: Message<'_> = match frame {
            Received::Text(text) => serializer.decode_text(text, &mut scratch),
            Received::Binary(bytes) => serializer.decode_binary(bytes, &mut scratch),
            other => panic!("{other:?}"),
        }
        .unwrap();
        Self {
            join_ref: message.join_ref.to_text().into_owned(),
            message_ref: message.message_ref.to_text().into_owned(),
            topic: message.topic.as_str().unwrap().to_owned(),
            event: message.event.as_str().unwrap().to_owned(),
            payload: message.payload.to_payload(),
        }
    }
}

fn value(payload: PayloadRef<'_>) -> Value {
    match payload {
        PayloadRef::Json(json) => serde_json::from_str(json.get()).unwrap(),
        PayloadRef::Binary(bytes) => format!("{bytes:?}").into(),
    }
}

/// A recorded connection, and the client that replays it.
struct Replay {
    serializer: (&'static dyn Serializer, &'static dyn ClientSerializer),
    socket: Socket,
    client: Client,
    channels: HashMap<String, (Channel, Events<RawEvent>, Presence)>,
    /// Maps each recorded ref to the ref that our client has used for the same message.
    refs: HashMap<String, String>,
    /// The recorded ref of the current join of each topic.
    joins: HashMap<String, String>,
    /// The recorded refs of joins that a later join has replaced, the oldest first. The test needs this order because
    /// in version 1 the server does not say which join has ended.
    ended_joins: Vec<String>,
    /// Refs of recorded messages that our client never sends. Their replies are skipped, too.
    skipped: HashSet<String>,
    pushes: HashMap<String, Push>,
    compared: usize,
}

impl Replay {
    async fn start(vsn: &str) -> Self {
        let (mut server, options) = Server::start();
        let is_first = vsn.starts_with('1');
        let socket = connect(if is_first { options.with_serializer("1.0.0", V1Json) } else { options });
        let client = server.accept().await;
        socket.opened().await;
        Self {
            serializer: if is_first { (&V1Json, &V1Json) } else { (&V2Json, &V2Json) },
            socket,
            client,
            channels: HashMap::new(),
            refs: HashMap::new(),
            joins: HashMap::new(),
            ended_joins: Vec::new(),
            skipped: HashSet::new(),
            pushes: HashMap::new(),
            compared: 0,
        }
    }

    /// Makes the application send what the recorded client sent in `frame`, and checks that our client's message is the
    /// same.
    async fn send(&mut self, frame: &Received<'_>) {
        let recorded = ClientMessage::read(self.serializer.0, frame);
        let ClientMessage { join_ref, message_ref, topic, event, payload } = recorded.clone();
        let is_current = self.joins.get(&topic).is_some_and(|join| join_ref.is_empty() || *join == join_ref);
        match event.as_str() {
            "phx_join" => self.join(&topic, &message_ref, payload),
            "heartbeat" if join_ref.is_empty() && payload.as_json() == Some("{}") => {
                let socket = self.socket.clone();
                tokio::spawn(async move { socket.ping().await });
            }
            _ if !is_current => {
                self.skipped.insert(message_ref);
                return;
            }
            "phx_leave" => drop(self.pushes.insert(message_ref, self.channels[&topic].0.leave())),
            event => {
                let push = self.channels[&topic].0.push(event, payload);
                self.pushes.insert(message_ref, push);
            }
        }
        let sent = loop {
            let frame = timeout(Duration::from_secs(20), self.client.0.recv()).await.expect("nothing is sent").unwrap();
            let sent = ClientMessage::read(self.serializer.0, &frame);
            // Skip a `phx_leave` that the recording lacks: our client leaves a topic before it joins that topic again.
            if sent.event != "phx_leave" || recorded.event == "phx_leave" {
                assert_eq!(matches!(frame, Received::Text(_)), !recorded.payload.is_binary());
                break sent;
            }
        };
        assert_eq!((&sent.topic, &sent.event), (&recorded.topic, &recorded.event));
        assert_eq!(value(sent.payload.borrow()), value(recorded.payload.borrow()));
        if recorded.event == "phx_join" {
            assert_eq!(sent.join_ref, sent.message_ref);
        } else if recorded.event != "heartbeat" {
            assert_eq!(sent.join_ref, self.refs[&self.joins[&topic]]);
        }
        self.refs.insert(recorded.message_ref, sent.message_ref);
        self.compared += 1;
    }

    fn join(&mut self, topic: &str, message_ref: &str, payload: Payload) {
        self.ended_joins.extend(self.joins.insert(topic.to_owned(), message_ref.to_owned()));
        let known = self.channels.get(topic).map(|(channel, ..)| channel.state());
        // A channel that has crashed or was refused joins again by itself.
        if known != Some(ChannelState::Errored) {
            if let Some((older, ..)) = self.channels.get(topic) {
                older.leave();
            }
            let channel = self.socket.channel(topic, payload);
            let (presence, events) = (Presence::new(&channel), channel.events());
            self.pushes.insert(message_ref.to_owned(), channel.join());
            self.channels.insert(topic.to_owned(), (channel, events, presence));
        }
    }

    /// Sends the client what the real server sent, with other refs, and checks what the application gets.
    async fn recv(&mut self, frame: &Received<'_>) {
        let mut scratch = Vec::new();
        let heard = match frame {
            Received::Text(text) => self.serializer.1.read_text(text, &mut scratch),
            Received::Binary(bytes) => self.serializer.1.read_binary(bytes, &mut scratch),
            other => panic!("{other:?}"),
        }
        .unwrap();
        let (join_ref, message_ref) = (heard.join_ref.as_deref(), heard.message_ref.as_deref());
        if message_ref.is_some_and(|message_ref| self.skipped.contains(message_ref)) {
            return;
        }
        let ours = |theirs: Option<&str>| theirs.map(|theirs| self.refs[theirs].clone());
        let ends = heard.event == "phx_close" || heard.event == "phx_error";
        // The recorded client of version 1 sent no join_ref. Ours does, so a server would also send it when the join
        // ends.
        let ended =
            message_ref.or_else(|| self.ended_joins.first().or(self.joins.get(&*heard.topic)).map(String::as_str));
        let message_ref = ours(if ends { ended } else { message_ref });
        match frame {
            Received::Text(text) => {
                let text = with_refs(text, ours(join_ref), message_ref);
                self.client.0.send_text(&text).await;
            }
            Received::Binary(bytes) => {
                let bytes =
                    with_binary_refs(bytes, &ours(join_ref).unwrap_or_default(), &message_ref.unwrap_or_default());
                self.client.0.say(|connection, output| connection.send_binary(&bytes, output).unwrap()).await;
            }
            _ => {}
        }
        let push = heard.message_ref.as_deref().and_then(|message_ref| self.pushes.remove(message_ref));
        if let Some(status) = &heard.status {
            if status != "ok" && self.joins.get(&*heard.topic).map(String::as_str) == heard.message_ref.as_deref() {
                self.joins.remove(&*heard.topic);
            }
            let Some(push) = push else { return };
            let expected = value(heard.payload.check().unwrap());
            match push.await {
                Ok(response) => assert_eq!((&**status, value(response.borrow())), ("ok", expected)),
                Err(PushError::Refused { status: got, response }) => {
                    assert_eq!((got.as_ref(), value(response.borrow())), (&**status, expected));
                }
                Err(error) => panic!("{error}"),
            }
        } else if !ends {
            let (_, events, _) = self.channels.get_mut(&*heard.topic).unwrap();
            let event = events.recv().await.unwrap().unwrap();
            assert_eq!(event.event, heard.event);
            assert_eq!(value(event.payload.borrow()), value(heard.payload.check().unwrap()));
        } else {
            self.end(&heard.topic, &heard.event).await;
        }
    }

    async fn end(&mut self, topic: &str, event: &str) {
        if !self.ended_joins.is_empty() {
            self.ended_joins.remove(0);
            return;
        }
        // The client joins again after a crash, but not after a close.
        self.joins.remove(topic);
        let (channel, events, _) = self.channels.get_mut(topic).unwrap();
        if event == "phx_close" {
            assert!(events.recv().await.is_none());
            assert_eq!(channel.state(), ChannelState::Closed);
        } else {
            while channel.state() != ChannelState::Errored {
                tokio::task::yield_now().await;
            }
        }
    }
}

/// Replaces the refs in a text frame, and leaves the rest unchanged.
fn with_refs(text: &str, join_ref: Option<String>, message_ref: Option<String>) -> String {
    let quoted = |text: Option<String>| text.map_or_else(|| "null".to_owned(), |text| format!("{text:?}"));
    if text.starts_with('[') {
        let rest = text.splitn(3, ',').nth(2).unwrap();
        return format!("[{},{},{rest}", quoted(join_ref), quoted(message_ref));
    }
    let (before, after) = text.rsplit_once("\"ref\":").unwrap();
    format!("{before}\"ref\":{},{}", quoted(message_ref), after.split_once(',').unwrap().1)
}

/// Replaces the refs in a binary frame.
fn with_binary_refs(bytes: &[u8], join_ref: &str, message_ref: &str) -> Bytes {
    let (join_len, message_len) = (join_ref.len() as u8, message_ref.len() as u8);
    match bytes {
        [0, old, topic, event, rest @ ..] => {
            [&[0, join_len, *topic, *event], join_ref.as_bytes(), &rest[usize::from(*old)..]].concat().into()
        }
        [1, old, old_ref, topic, status, rest @ ..] => {
            let rest = &rest[usize::from(*old) + usize::from(*old_ref)..];
            [&[1, join_len, message_len, *topic, *status], join_ref.as_bytes(), message_ref.as_bytes(), rest]
                .concat()
                .into()
        }
        broadcast => Bytes::copy_from_slice(broadcast),
    }
}

/// Replays a recording. Returns the number of compared messages, and the presences at the end.
async fn replay(name: &str) -> (usize, BTreeMap<String, Vec<String>>) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../conformance/protocols/transcripts")
        .join(name)
        .with_extension("json");
    let Transcript { vsn, steps } = serde_json::from_str(&fs::read_to_string(&path).unwrap()).unwrap();
    let mut replays: BTreeMap<String, Replay> = BTreeMap::new();
    for step in steps.iter().filter(|step| step.kind == "text" || step.kind == "binary") {
        if !replays.contains_key(&step.conn) {
            replays.insert(step.conn.clone(), Replay::start(&vsn).await);
        }
        let replay = replays.get_mut(&step.conn).unwrap();
        match step.dir.as_str() {
            "send" => replay.send(&step.frame()).await,
            "recv" => replay.recv(&step.frame()).await,
            _ => {}
        }
    }
    let present = replays.iter().map(|(conn, replay)| {
        let keys =
            replay.channels.values().flat_map(|(_, _, presence)| presence.list().keys().cloned().collect::<Vec<_>>());
        (conn.clone(), keys.collect())
    });
    (replays.values().map(|replay| replay.compared).sum(), present.collect())
}

#[tokio::test(start_paused = true)]
async fn our_client_sends_the_recorded_messages() {
    for (name, messages) in [
        ("join_ok", 1),
        ("join_params", 1),
        ("join_denied", 1),
        ("join_crash", 2),
        ("join_unmatched_topic", 3),
        ("join_welcome", 1),
        ("echo", 3),
        ("push_me", 2),
        ("shout_two_clients", 4),
        ("unknown_event", 2),
        ("crash", 4),
        ("leave", 2),
        ("duplicate_join", 4),
        ("heartbeat", 1),
        ("presence", 7),
    ] {
        for version in ["v1", "v2"] {
            let name = format!("{name}_{version}");
            println!("{name}");
            let (compared, _) = replay(&name).await;
            assert!(compared >= messages, "{name}: {compared} messages were compared, expected {messages}");
        }
    }
    assert!(replay("binary_v2").await.0 >= 7);
}

#[tokio::test(start_paused = true)]
async fn presences_match_the_recording() {
    for version in ["presence_v1", "presence_v2"] {
        let (_, present) = replay(version).await;
        assert_eq!(present["a"], ["alice"], "{version}: bob has left with both of his devices");
    }
}
