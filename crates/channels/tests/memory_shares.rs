//! Tests that relayed pushes and presences stay within their shares of the server's memory.

use std::sync::mpsc;
use std::time::{Duration, Instant};

use serde_json::json;
use wingbeat_channels::presence::TrackError;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, History, Joined, Outcome, Params, Payload, RawEvent, Refusal,
    Routes, Socket, Topic, hooks, not_found,
};

use crate::support::broker::Broker;
use crate::support::{Client, Started};

/// Exactly four pushes of this size fit into half of the share, even while other queues make the share a little smaller.
const LARGE: usize = 110_000;

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Relay>("doc:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct Relay;

impl Channel for Relay {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, RawEvent { event, payload }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        if event == "thread" {
            return Outcome::ok(json!(thread_id()));
        }
        if let Err(refusal) = hooks::admit_relay(cx, &event, payload.borrow().len()) {
            return refusal.into();
        }
        cx.try_broadcast_from(&event, payload).expect("the queues have space");
        Outcome::ok(json!({}))
    }
}

/// An endpoint whose share for relayed pushes is about 1 MiB.
fn endpoint() -> Endpoint {
    let mut config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(2);
    config.transport = config.transport.with_memory_bytes(32 << 20);
    Endpoint::new(config).socket::<User>("/socket")
}

/// A client that is alone in its topic.
struct Sender(Client, &'static str);

impl Sender {
    fn join(running: &Started, topic: &'static str) -> Self {
        let mut client = Client::connect(running.local_addr(), "/socket/websocket?vsn=2.0.0");
        client.join("1", topic);
        Self(client, topic)
    }

    /// Returns whether the server has relayed the push.
    fn push(&mut self, event: &str, bytes: usize) -> bool {
        self.0.send(&format!(r#"["1","2","{}","{event}",{{"a":"{}"}}]"#, self.1, "x".repeat(bytes)));
        let reply = self.0.recv();
        let is_relayed = reply.contains(r#""status":"ok""#);
        assert!(is_relayed || reply.contains(r#"{"reason":"rate_limited","retry_after_ms":1000}"#), "{reply}");
        is_relayed
    }

    fn fill_share(&mut self, event: &str) {
        let relayed = (0..10).filter(|_| self.push(event, LARGE)).count();
        assert_eq!(relayed, 4, "a sender gets half of the share");
    }

    fn retry_until_relayed(&mut self, event: &str) {
        let deadline = Instant::now() + Duration::from_secs(30);
        while !self.push(event, LARGE) {
            assert!(Instant::now() < deadline, "the share is never freed");
        }
    }
}

#[test]
fn a_slow_broker_refuses_only_the_heavy_sender_until_it_has_caught_up() {
    let broker = Broker::default();
    let history = History::new().without_events(&["plain"]);
    let endpoint = endpoint().with_adapter(broker.clone()).with_history("doc:*", history);
    let backend = endpoint.handle();
    let running = Started::in_real_time(endpoint.start(not_found()).unwrap());
    let [mut heavy, mut light] = ["doc:1", "doc:2"].map(|topic| Sender::join(&running, topic));
    broker.change(|state| (state.hangs, state.is_full) = (true, true));
    for event in ["plain", "kept"] {
        heavy.fill_share(event);
        assert!(light.push(event, 100));
        backend.broadcast("doc:3", event, json!({ "a": "x".repeat(LARGE) })).unwrap();
    }
    broker.change(|state| state.hangs = false);
    heavy.retry_until_relayed("plain");
    assert!(!heavy.push("kept", LARGE));
    broker.change(|state| state.is_full = false);
    heavy.retry_until_relayed("kept");
}

#[test]
fn relayed_pushes_cannot_fill_the_inbox_of_a_busy_worker() {
    let endpoint = endpoint();
    let handle = endpoint.handle();
    let running = Started::of(endpoint.start(not_found()).unwrap());
    let mut heavy = Sender::join(&running, "doc:1");
    heavy.0.send(r#"["1","2","doc:1","thread",{}]"#);
    let reply = heavy.0.recv();
    let workers = handle.workers().unwrap();
    let gates = Vec::from_iter(workers.ids().map(|worker| {
        let (gate, opened) = mpsc::channel::<()>();
        let reply = reply.clone();
        let block_other_worker = move || {
            if !reply.contains(&thread_id()) {
                let _ = opened.recv();
            }
        };
        hooks::post_job(workers, worker, move |_| block_other_worker()).unwrap();
        gate
    }));
    heavy.fill_share("plain");
    drop(gates);
    heavy.retry_until_relayed("plain");
}

fn thread_id() -> String {
    format!("{:?}", std::thread::current().id())
}

#[test]
fn a_full_server_refuses_new_presences_and_longer_metas() {
    let handle = endpoint().handle();
    let memory = hooks::memory(&handle);
    let mut ann = handle.track("doc:1", "ann", json!({ "is": "x".repeat(500) })).unwrap();
    assert!(memory.client_bytes() > 500);
    let others = memory.charge(16 << 20);
    let refusal = Refusal::from(handle.track("doc:1", "bob", json!({})).unwrap_err());
    assert_eq!(refusal.payload().and_then(Payload::as_json), Some(r#"{"reason":"unavailable","retry_after_ms":5000}"#));
    ann.update(json!({ "is": "here" })).unwrap();
    ann.update(json!({ "is": "away" })).unwrap();
    assert!(matches!(ann.update(json!({ "is": "typing" })), Err(TrackError::NoMemory)));
    drop(others);
    ann.update(json!({ "is": "typing" })).unwrap();
    drop(ann);
    assert_eq!(memory.client_bytes(), 0);
}
