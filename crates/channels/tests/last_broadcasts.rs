//! Tests that a drain or shutdown flushes the adapter, however the endpoint was started. The broker holds every envelope
//! back until it is flushed.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
use wingbeat_channels::presence::ReplicationOptions;
use wingbeat_channels::pubsub::{Adapter, Hub, HubNode};
use wingbeat_channels::testing::TestEndpoint;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Joined, Outcome, Params, Payload, RawEvent, Reason, Refusal,
    Routes, Running, Socket, Subscription, Topic, not_found,
};
use wingbeat_testkit::PATIENCE;
use wingbeat_transport::Drain;
use wingbeat_websocket::CloseCode;

use crate::support::Client;
use crate::support::broker::Broker;
use crate::support::faulty_adapter::{Call, FaultyAdapter, Flush, Scope};

const TOPIC: &str = "room:a";

/// An adapter on a hub that holds all broadcasts back until it is flushed.
fn holding(node: HubNode) -> FaultyAdapter {
    let adapter = FaultyAdapter::new(node);
    adapter.faults().holds = true;
    adapter.faults().scope = Scope::Broadcasts;
    adapter.faults().flush = Flush::Takes(Duration::from_millis(1));
    adapter
}

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Leaver>("room:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

/// Waits before it broadcasts each pushed event, and before it broadcasts `bye` in `terminate`.
struct Leaver;

impl Channel for Leaver {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, event: RawEvent, cx: &mut Context<Self>) -> Outcome {
        tokio::time::sleep(Duration::from_secs(1)).await;
        cx.broadcast(&event.event, event.payload);
        Outcome::NoReply
    }

    async fn terminate(&mut self, _: Reason, cx: &mut Context<Self>) {
        tokio::time::sleep(Duration::from_millis(20)).await;
        cx.broadcast("bye", json!({}));
    }
}

fn endpoint(adapter: impl Adapter) -> Endpoint {
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(2);
    let patient = ReplicationOptions::new().with_down_period(100 * PATIENCE, 200 * PATIENCE);
    Endpoint::new(config).with_adapter(adapter).with_presence_replication(patient).socket::<User>("/socket")
}

/// Returns an endpoint whose broker holds envelopes back, another node, and that node's subscription to the topic.
fn two_nodes() -> (Endpoint, TestEndpoint, Subscription) {
    let hub = Hub::new();
    let other = TestEndpoint::start(endpoint(hub.node("other")));
    let heard = other.handle().subscribe(TOPIC);
    (endpoint(holding(hub.node("leaving"))), other, heard)
}

fn has_heard_bye(heard: &mut Subscription) -> bool {
    std::iter::from_fn(|| heard.try_recv().expect("no lag")).any(|broadcast| broadcast.event() == "bye")
}

/// Starts an endpoint with threads, and returns its address.
async fn start(way: &str, endpoint: Endpoint) -> (Running, std::net::SocketAddr) {
    let (app, running) = match way {
        "start" => {
            let running = endpoint.start(not_found()).expect("a loopback port");
            let address = running.local_addr();
            return (running, address);
        }
        "attach" => endpoint.attach(axum::Router::new()).expect("workers"),
        _ => endpoint.into_service().map(|(mounted, running)| (mounted.router(), running)).expect("workers"),
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(async move { axum::serve(listener, app).await });
    (running, address)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_way_to_start_and_to_end_flushes_what_terminate_broadcasts() {
    for way in ["start", "into_service", "attach"] {
        for end in ["drain", "shutdown", "dropped drain"] {
            let (endpoint, _other, mut heard) = two_nodes();
            let mut own = endpoint.handle().subscribe(TOPIC);
            let (mut running, address) = start(way, endpoint).await;
            let mut client = Client::connect(address, "/socket/websocket?vsn=2.0.0");
            client.join("1", TOPIC);
            let leaving = std::thread::spawn(move || drop(client.recv_close()));
            match end {
                "drain" => running.drain(Drain::default()).await,
                "shutdown" => running.shutdown(CloseCode::GOING_AWAY, "", PATIENCE).await,
                _ => {
                    let _ = timeout(Duration::ZERO, running.drain(Drain::default())).await;
                    running.wait().await;
                }
            }
            assert!(has_heard_bye(&mut heard), "{way}, {end}");
            assert!(has_heard_bye(&mut own), "{way}, {end}: the node's own subscription");
            leaving.join().expect("the client got a Close");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_subscription_ends_only_after_the_running_and_queued_callbacks_and_terminate() {
    for pushes in [&[][..], &["running"], &["running", "queued"]] {
        let endpoint = TestEndpoint::start(Endpoint::new(Config::new()).socket::<User>("/socket"));
        let mut subscription = endpoint.handle().subscribe(TOPIC);
        let (finish, mut finished) = tokio::sync::oneshot::channel();
        endpoint.handle().spawn(async move {
            let mut events = Vec::new();
            while let Some(next) = subscription.recv().await {
                events.push(next.expect("no lag").event().to_owned());
            }
            finish.send(events).expect("the test waits");
        });
        let socket = endpoint.connect::<User>(json!({})).await.expect("a socket");
        let (_, channel) = socket.join(TOPIC, json!({})).await.expect("a channel");
        for event in pushes {
            channel.push(event, json!({}));
        }
        endpoint.run(tokio::time::sleep(Duration::from_millis(1))).await;

        endpoint.drain(Drain::default()).await;
        assert_eq!(finished.try_recv().expect("the subscription has ended"), [pushes, &["bye"]].concat());
    }
}

#[tokio::test(start_paused = true)]
async fn the_kit_flushes_even_if_a_task_never_ends() {
    let (endpoint, _other, mut heard) = two_nodes();
    let endpoint = TestEndpoint::start(endpoint);
    let socket = endpoint.connect::<User>(json!({})).await.expect("a socket");
    let _channel = socket.join(TOPIC, json!({})).await.expect("a channel");
    endpoint.handle().spawn(std::future::pending());
    let (begun, drain) = (Instant::now(), Drain::default());
    endpoint.drain(drain.clone()).await;
    assert!(has_heard_bye(&mut heard));
    assert!(begun.elapsed() <= drain.within() + Duration::from_secs(1), "{:?}", begun.elapsed());
}

#[tokio::test]
async fn other_nodes_learn_that_the_presences_are_gone() {
    for has_threads in [false, true] {
        let (endpoint, other, _) = two_nodes();
        let (handle, mut diffs) = (endpoint.handle(), other.handle().subscribe(TOPIC));
        let (kit, running) = match has_threads {
            false => (Some(TestEndpoint::start(endpoint)), None),
            true => (None, Some(start("start", endpoint).await.0)),
        };
        let _bot = handle.track(TOPIC, "bot", json!({})).expect("space");
        let appears = other.run(async {
            while other.handle().presence_count(TOPIC).keys == 0 {
                handle.flush().await;
            }
            diffs.recv().await.unwrap().expect("the join");
        });
        match &kit {
            Some(kit) => timeout(PATIENCE, kit.run(appears)).await,
            None => timeout(PATIENCE, appears).await,
        }
        .expect("the other node sees the presence");
        if let Some(kit) = &kit {
            kit.drain(Drain::default()).await;
        }
        if let Some(mut running) = running {
            running.drain(Drain::default()).await;
        }
        // The draining node announces its end. Otherwise the other node would keep its presences for the down period.
        timeout(PATIENCE, other.run(diffs.recv())).await.expect("in time").unwrap().expect("the leave");
        assert_eq!(other.handle().presence_count(TOPIC).keys, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_hangs_does_not_prolong_a_drain() {
    let broker = Broker::default();
    broker.change(|state| state.hangs = true);
    let endpoint = TestEndpoint::start(endpoint(broker));
    let begun = Instant::now();
    endpoint.drain(Drain::default().with_within(Duration::from_secs(7))).await;
    assert_eq!(begun.elapsed().as_secs(), 7);
}

/// A second shutdown signal causes such a drain with no time left.
#[tokio::test(start_paused = true)]
async fn a_drain_without_time_flushes_to_a_broker_that_answers() {
    let (endpoint, _other, mut heard) = two_nodes();
    let endpoint = TestEndpoint::start(endpoint);
    endpoint.handle().broadcast(TOPIC, "bye", json!({})).expect("a broadcast");
    endpoint.drain(Drain::default().with_within(Duration::ZERO)).await;
    assert!(has_heard_bye(&mut heard));
}

#[tokio::test]
async fn a_shutdown_cuts_the_flush_of_a_drain_short() {
    let hangs = Arc::new(Notify::new());
    let adapter = holding(Hub::new().node("one"));
    adapter.faults().flush = Flush::Hangs;
    let flushes = hangs.clone();
    adapter.watch(move |call| {
        if let Call::Flush = call {
            flushes.notify_one();
        }
    });
    let (mut running, _) = start("start", endpoint(adapter)).await;
    // The first flush measures the round trip to the broker.
    hangs.notified().await;
    tokio::select! {
        () = running.drain(Drain::default().with_within(100 * PATIENCE)) => panic!("the drain does not flush"),
        () = hangs.notified() => {}
    }
    timeout(PATIENCE, running.shutdown(CloseCode::GOING_AWAY, "", Duration::ZERO)).await.expect("in time");
}
