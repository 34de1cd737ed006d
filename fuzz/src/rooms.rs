//! Sends the messages of another node to an endpoint with rooms. The endpoint owns one room, and its client is also a
//! member of a room on that other node. Whatever the other node sends, the client gets only valid messages, and the
//! endpoint goes on serving other nodes.

use std::future::ready;
use std::sync::{Arc, LazyLock, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use serde_json::{Value, json};
use tokio::time::sleep;
use wingbeat_channels::fuzzing::{EXTENSION_EVENT, set_read_buffer_bytes, shard_presence};
use wingbeat_channels::pubsub::{AdapterError, BoxFuture, Claim, Envelope, Inbound, Leases};
use wingbeat_channels::testing::TestEndpoint;
use wingbeat_channels::{Adapter, Config, ConnectInfo, Endpoint, Outcome, Params, Refusal, Routes, Socket, Topic};
use wingbeat_phoenix::PayloadRef;
use wingbeat_rooms::{Member, Room, RoomChannel, RoomContext, RoomError, RoomOptions, WithRoom};

/// The most steps that are taken from one input. More steps could outlast the client's idle timeout.
const MAX_STEPS: usize = 16;

/// The configuration of the endpoint, with the smallest read buffer. Each input starts a new endpoint, so the start
/// must be fast.
static CONFIG: LazyLock<Config> = LazyLock::new(|| {
    let mut config = Config::new();
    set_read_buffer_bytes(&mut config.transport, 0);
    config
});

/// The input: steps with an empty line between them. `wait` lets 3 s pass. With `call` the client calls the room of the
/// other node. Anything else is a message of that node, in which `$S` stands for the session that the endpoint has
/// opened, `$M` for its member, and `$C` for its last call: these numbers are random.
pub fn rooms(data: &[u8]) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
    runtime.expect("a runtime").block_on(async {
        let others = Arc::new(Others::default());
        let endpoint = shard_presence(Endpoint::new(CONFIG.clone()), 1).with_adapter(others.clone());
        let endpoint = endpoint.socket::<Anyone>("/socket");
        let endpoint = TestEndpoint::start(endpoint.with_room::<Echo>("room:*", RoomOptions::new()));
        let pass = |millis| endpoint.run(sleep(Duration::from_millis(millis)));
        let socket = endpoint.connect::<Anyone>(json!({})).await.expect("all may connect");
        let _here = socket.join("room:here", json!({})).await.expect("the endpoint gets this room");
        socket.send_text(r#"["7","7","room:there","phx_join",{}]"#);
        pass(1).await;
        for step in split(data, b"\n\n").into_iter().take(MAX_STEPS) {
            match step {
                b"wait" => pass(3_000).await,
                b"call" => socket.send_text(r#"["7","8","room:there","say",{}]"#),
                message => others.send("other", &others.fill_in(message)),
            }
            pass(1).await;
        }
        // Waiting for the reply to a heartbeat reads all messages that the client has received, and panics at an
        // invalid one.
        socket.heartbeat().await;
        others.check_is_served(pass(1)).await;
    });
}

fn split<'a>(mut rest: &'a [u8], separator: &[u8]) -> Vec<&'a [u8]> {
    let mut parts = Vec::new();
    while let Some(at) = rest.windows(separator.len()).position(|window| window == separator) {
        parts.push(&rest[..at]);
        rest = &rest[at + separator.len()..];
    }
    parts.push(rest);
    parts
}

/// The endpoint's adapter, which plays the role of all other nodes.
#[derive(Default)]
struct Others {
    inbound: OnceLock<Inbound>,
    /// The head of each message that the endpoint has sent to a single node. The head is the message's first line, in
    /// JSON.
    heads: Mutex<Vec<Value>>,
}

impl Others {
    fn send(&self, node: &str, message: &[u8]) {
        let envelope = Envelope::encode(node, "rooms", EXTENSION_EVENT, PayloadRef::Binary(message), usize::MAX);
        let inbound = self.inbound.get().expect("the endpoint has started");
        inbound.deliver(&envelope.expect("any bytes fit")).expect("the envelope is valid");
    }

    /// Returns the newest message head that has a value at the JSON pointer `pointer`.
    fn last_with(&self, pointer: &str) -> Option<Value> {
        self.heads.lock().expect("no panic").iter().rfind(|head| head.pointer(pointer).is_some()).cloned()
    }

    fn fill_in(&self, message: &[u8]) -> Vec<u8> {
        let join = self.last_with("/message/join").expect("the endpoint has asked the other node");
        let call = self.last_with("/message/call").unwrap_or_default();
        let (session, member, call) =
            (&join["to"][0][0], &join["message"]["join"]["id"], &call["message"]["call"]["id"]);
        [(b"$S", session), (b"$M", member), (b"$C", call)]
            .into_iter()
            .fold(message.to_vec(), |message, (name, value)| split(&message, name).join(value.to_string().as_bytes()))
    }

    /// Calls a room from a third node, and checks the answer. The call fails if a task of the endpoint has panicked.
    async fn check_is_served(&self, work: impl Future<Output = ()>) {
        // The session id of the third node differs in each run. The fuzzer learns the numbers that the code compares,
        // so it would find a constant id and use it in its inputs.
        let id = self.last_with("/message/join").and_then(|join| join["to"][0][0].as_u64()).expect("a session") + 1;
        self.send("third", json!({ "to": [[id, 0]], "message": "open" }).to_string().as_bytes());
        let topic = format!("room:here{id}");
        let call = json!({ "to": [[id, 1]], "body": "json", "message": { "call": { "id": 1, "topic": topic } } });
        self.send("third", format!("{call}\n{{}}").as_bytes());
        work.await;
        let answer = self.last_with("/message/answer").expect("the endpoint answers");
        assert_eq!((&answer["to"], &answer["message"]["answer"]["status"]), (&json!([[id, 1]]), &json!("ok")));
    }
}

impl Adapter for Others {
    fn node_name(&self) -> &str {
        "this"
    }

    fn start(&self, inbound: Inbound) -> Result<(), AdapterError> {
        self.inbound.get_or_init(|| inbound);
        Ok(())
    }

    fn broadcast(&self, _: &str, _: Bytes) -> Result<(), AdapterError> {
        Ok(())
    }

    fn direct_broadcast(&self, _: &str, _: &str, envelope: Bytes) -> Result<(), AdapterError> {
        let envelope = Envelope::decode(&envelope, usize::MAX).expect("we read what we write");
        let message = envelope.payload().as_binary().expect("a message about rooms");
        let head = serde_json::from_slice(split(message, b"\n")[0]).expect("a head is JSON");
        self.heads.lock().expect("no panic").push(head);
        Ok(())
    }

    fn shutdown(&self) {}

    fn leases(&self, _: Duration) -> Option<Arc<dyn Leases>> {
        Some(Arc::new(Broker))
    }
}

/// A broker for leases. It makes the endpoint the owner of the rooms whose topics begin with `room:here`, and the other
/// node the owner of all others.
struct Broker;

impl Leases for Broker {
    fn begin(&self, _: u64) -> BoxFuture<'_, Result<u64, AdapterError>> {
        Box::pin(ready(Ok(1)))
    }

    fn renew(&self, _: u64) -> BoxFuture<'_, Result<bool, AdapterError>> {
        Box::pin(ready(Ok(true)))
    }

    fn end(&self, _: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        Box::pin(ready(Ok(())))
    }

    fn claim<'a>(&'a self, _: u64, topic: &'a str) -> BoxFuture<'a, Result<Claim, AdapterError>> {
        let is_free = topic.starts_with("room:here");
        Box::pin(ready(Ok(if is_free {
            Claim::Granted { generation: 5 }
        } else {
            Claim::Held { node: "other".into() }
        })))
    }

    fn release<'a>(&'a self, _: &'a str, _: u64) -> BoxFuture<'a, Result<(), AdapterError>> {
        Box::pin(ready(Ok(())))
    }
}

/// A room that broadcasts each call to its members.
struct Echo;

impl Room for Echo {
    type State = ();
    type In = Value;

    async fn load(_: &Topic, _: &mut RoomContext<Self>) -> Result<Self, RoomError> {
        Ok(Self)
    }

    fn snapshot(&self, member: &Member) -> impl serde::Serialize {
        json!({ "member": member.id() })
    }

    async fn handle_call(&mut self, call: Value, from: Option<&Member>, cx: &mut RoomContext<Self>) -> Outcome {
        cx.broadcast("said", json!({ "call": call }));
        if let Some(from) = from {
            cx.push(from.id(), "heard", json!({}));
        }
        Outcome::ok(json!({}))
    }
}

struct Anyone;

impl Socket for Anyone {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<RoomChannel<Self, Echo>>("room:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}
