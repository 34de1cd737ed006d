//! Rooms on a real server with several workers, and clients on TCP.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use serde_json::{Value, json};
use tokio::runtime::Runtime;
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::{Config, Endpoint, EndpointHandle, MountOptions, Running, not_found};
use wingbeat_rooms::{RoomOptions, WithRoom};
use wingbeat_testkit::{PATIENCE, Peer, dial};

use crate::app::*;

fn start(options: RoomOptions) -> (Running, EndpointHandle) {
    let mut config = Config::new().with_secret_key_base("s".repeat(64));
    config.transport = config.transport.with_threads(4);
    config.transport = config.transport.with_listeners([SocketAddr::from(([127, 0, 0, 1], 0)).into()]);
    config = config.with_rate_limits(wingbeat_channels::RateLimits::none());
    let endpoint = Endpoint::new(config).with_state(Store::default()).with_room::<List>("list:*", options);
    let handle = endpoint.handle();
    (endpoint.socket_with::<User>("/socket", MountOptions::new().with_sse()).start(not_found()).unwrap(), handle)
}

/// A WebSocket client that reads only when the test says so.
struct Client(Peer);

impl Client {
    fn connect(running: &Running) -> Self {
        let peer = Peer::open(running.local_addr(), "/socket/websocket?vsn=2.0.0");
        // A large snapshot, or a blocked worker, takes seconds even on an idle machine.
        peer.stream.set_read_timeout(Some(2 * PATIENCE)).unwrap();
        Self(peer)
    }

    fn push(&mut self, event: &str, payload: Value) {
        self.0.send_text(&json!(["1", "1", "list:1", event, payload]).to_string());
    }

    /// Returns the event and the payload of the next message.
    fn read(&mut self) -> (String, Value) {
        let (first, text) = self.0.frame();
        assert_eq!(first, 0x81, "the server has closed the connection");
        let (_, _, _, event, payload): (Value, Value, Value, _, _) = serde_json::from_slice(&text).unwrap();
        (event, payload)
    }

    fn read_until(&mut self, wanted: &str) -> Value {
        std::iter::repeat_with(|| self.read()).find(|(event, _)| event == wanted).unwrap().1
    }
}

#[test]
fn joins_under_writes_of_channels_and_routes_lose_double_and_reorder_nothing() {
    let ((running, handle), is_done) = (start(RoomOptions::new()), AtomicBool::new(false));
    let runtime = Runtime::new().unwrap();
    thread::scope(|scope| {
        let is_running = || !is_done.load(Ordering::Relaxed);
        for _ in 0..3 {
            let mut writer = Client::connect(&running);
            scope.spawn(move || {
                writer.push("phx_join", json!({}));
                let mut count = 0;
                while is_running() {
                    let (event, payload) = writer.read();
                    if event == "counted" {
                        count = payload["count"].as_u64().unwrap();
                    } else if event == "phx_reply" {
                        let counted = payload["response"]["counted"].as_u64().unwrap_or_default();
                        assert!(payload["status"] == "ok" && counted <= count, "{payload} came after {count}");
                        writer.push("count", json!({}));
                    }
                }
            });
        }
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                runtime.block_on(wingbeat_rooms::call::<List>(&handle, "list:1", Edit::Count)).unwrap();
            }
        });
        let join = |wait_ms: Option<u64>| {
            for _ in 0..150 {
                let mut client = Client::connect(&running);
                client.push("phx_join", json!({ "wait_ms": wait_ms }));
                let (event, reply) = client.read();
                assert_eq!((&*event, &reply["status"]), ("phx_reply", &json!("ok")));
                let count = reply["response"]["count"].as_u64().unwrap();
                (1..=10).for_each(|later| assert_eq!(client.read_until("counted")["count"], count + later));
            }
        };
        let joiners = [None, None, Some(1)].map(|wait_ms| scope.spawn(move || join(wait_ms)));
        let results = joiners.map(thread::ScopedJoinHandle::join);
        is_done.store(true, Ordering::Relaxed);
        assert!(results.iter().all(Result::is_ok));
    });
}

#[test]
fn a_client_that_is_still_reading_a_large_snapshot_gets_the_next_change() {
    let (running, handle) = start(RoomOptions::new().with_max_snapshot_bytes(32 << 20).with_timeout(60 * SECOND));
    let runtime = Runtime::new().unwrap();
    let call = |edit| runtime.block_on(wingbeat_rooms::call::<List>(&handle, "list:1", edit)).unwrap();
    call(Edit::Fill { count: 2_000_000 });
    let mut client = Client::connect(&running);
    client.push("phx_join", json!({}));
    // Waits for the first bytes of the reply. The server cannot write most of it, because the client does not read.
    client.0.peek_frame();
    call(Edit::Add { n: 7 });
    // This request is queued behind the broadcast, so its answer shows that the worker has handled the broadcast.
    assert_eq!(runtime.block_on(handle.list_sockets()).len(), 1);
    assert_eq!(client.read().1["response"]["items"][1_999_999], 1_999_999);
    assert_eq!(client.read(), ("added".into(), json!({ "n": 7 })));
}

#[test]
fn a_worker_that_is_blocked_does_not_cost_the_lease_in_real_time() {
    let mut config = Config::new().with_secret_key_base("s".repeat(64));
    config.transport = config.transport.with_threads(1);
    config.transport = config.transport.with_listeners([SocketAddr::from(([127, 0, 0, 1], 0)).into()]);
    let endpoint = Endpoint::new(config).with_state(Store::default()).with_adapter(Hub::new().node("one"));
    let endpoint = endpoint.with_room::<List>("list:*", RoomOptions::new());
    let running = endpoint.socket::<User>("/socket").start(not_found()).unwrap();
    let mut client = Client::connect(&running);
    client.push("phx_join", json!({}));
    assert_eq!(client.read_until("phx_reply")["status"], "ok");
    client.push("block", json!({ "ms": 8500 }));
    client.push("add", json!({ "n": 1 }));
    assert_eq!(client.read(), ("added".to_owned(), json!({ "n": 1 })));
}

/// Opens a stream of server-sent events over HTTP/1.0, which has no chunks. Returns the lines of the response.
fn follow(running: &Running, topic: &str) -> impl Iterator<Item = String> + use<> {
    let mut stream = dial(running.local_addr());
    write!(stream, "GET /socket/sse?topic={topic} HTTP/1.0\r\nHost: h\r\n\r\n").unwrap();
    BufReader::new(stream).lines().map(Result::unwrap)
}

#[test]
fn a_client_of_server_sent_events_gets_the_snapshot_and_then_the_changes() {
    let ((running, handle), runtime) = (start(RoomOptions::new()), Runtime::new().unwrap());
    let count = || runtime.block_on(wingbeat_rooms::call::<List>(&handle, "list:1", Edit::Count)).unwrap();
    count();
    let mut events = follow(&running, "list:1")
        .filter_map(|line| Some(serde_json::from_str::<Value>(line.strip_prefix("data: ")?).unwrap()));
    assert_eq!(events.next().unwrap()["payload"]["response"]["count"], 1);
    count();
    assert_eq!(events.find(|event| event["event"] == "counted").unwrap()["payload"]["count"], 2);
}

#[test]
fn a_client_of_server_sent_events_tries_again_if_its_room_cannot_open_now() {
    let (running, _handle) = start(RoomOptions::new().with_max_rooms(1));
    let mut member = follow(&running, "list:1");
    assert!(member.any(|line| line.starts_with("data: ")));
    let refusal = Vec::from_iter(follow(&running, "list:2")).join("\n");
    assert!(
        refusal.contains(" 200 OK") && refusal.contains("too many rooms") && refusal.contains("\nretry: "),
        "{refusal}"
    );
}
