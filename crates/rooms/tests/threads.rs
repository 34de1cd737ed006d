//! Rooms on a real server with several workers, and clients on TCP.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use serde_json::{Value, json};
use tokio::runtime::Runtime;
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::{Config, Endpoint, EndpointHandle, Running, not_found};
use wingbeat_rooms::{RoomOptions, WithRoom};
use wingbeat_testkit::{PATIENCE, Peer};

use crate::app::*;

fn start(options: RoomOptions) -> (Running, EndpointHandle) {
    let mut config = Config::new().with_secret_key_base("s".repeat(64));
    config.transport = config.transport.with_threads(4);
    config.transport.listeners = vec![SocketAddr::from(([127, 0, 0, 1], 0)).into()];
    config.rate_limits = wingbeat_channels::RateLimits::none();
    let endpoint = Endpoint::new(config).with_state(Store::default()).with_room::<List>("list:*", options);
    let handle = endpoint.handle();
    (endpoint.socket::<User>("/socket").start(not_found()).unwrap(), handle)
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
    // The reply has begun, and most of it cannot be written.
    client.0.peek_frame();
    call(Edit::Add { n: 7 });
    // The worker lists its clients after the broadcast.
    assert_eq!(runtime.block_on(handle.list_sockets()).len(), 1);
    assert_eq!(client.read().1["response"]["items"][1_999_999], 1_999_999);
    assert_eq!(client.read(), ("added".into(), json!({ "n": 7 })));
}

#[test]
fn a_worker_that_is_blocked_does_not_cost_the_lease_in_real_time() {
    let mut config = Config::new().with_secret_key_base("s".repeat(64));
    config.transport = config.transport.with_threads(1);
    config.transport.listeners = vec![SocketAddr::from(([127, 0, 0, 1], 0)).into()];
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
