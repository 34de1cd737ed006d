//! Tests logouts and kicks together with a full queue, a closed connection or a lost envelope. The clock is paused.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use serde_json::json;
use tokio::time::{Instant, sleep};
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::{TestEndpoint, TestSocket};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, Joined, MountOptions, Outcome, Params, Payload,
    PresenceOptions, RateLimits, RawEvent, Reason, Refusal, Routes, Socket, Topic,
};
use wingbeat_transport::CloseCode;
use wingbeat_transport::hooks::set_max_inbox_commands;

use crate::support::faulty_adapter::FaultyAdapter;

const SECOND: Duration = Duration::from_secs(1);

/// The events that have started, and the reasons of `terminate`.
pub(super) type Notes = Arc<Mutex<Vec<String>>>;

struct User(String);

impl Socket for User {
    type State = Notes;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Slow>("*");
    }

    async fn connect(params: &Params, _: &ConnectInfo<Notes>) -> Result<Self, Refusal> {
        Ok(Self(params.get("name").expect("a name").to_owned()))
    }

    fn id(&self) -> Option<String> {
        Some(self.0.clone()).filter(|name| name != "anonymous")
    }

    fn expires_at(&self) -> Option<SystemTime> {
        (self.0 == "expiring").then(|| wingbeat_channels::testing::wall_time() + 20 * SECOND)
    }
}

/// A channel that takes 40 s for each event.
struct Slow;

impl Channel for Slow {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        cx.track(cx.socket().0.clone(), json!({})).map_err(Refusal::reason)?;
        Ok(Self.into())
    }

    async fn handle_in(&mut self, RawEvent { event, .. }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        cx.state().lock().push(event.to_string());
        sleep(40 * SECOND).await;
        Outcome::NoReply
    }

    async fn terminate(&mut self, reason: Reason, cx: &mut Context<Self>) {
        cx.state().lock().push(reason.to_string());
    }
}

fn endpoint(notes: &Notes) -> Endpoint<Notes> {
    let mut config = Config::new();
    set_max_inbox_commands(&mut config.transport, 64);
    let options =
        MountOptions::new().with_shutdown_grace(3600 * SECOND).with_rate_limits(RateLimits::none()).with_timeout(None);
    let endpoint = Endpoint::new(config).with_state(notes.clone()).socket_with::<User>("/socket", options);
    endpoint.with_presence("*", PresenceOptions::new().with_linger(3600 * SECOND))
}

/// Returns the nodes `near` and `far`, and a function that cuts or restores the connection between them. Only `far`
/// notices a cut.
pub(super) fn two_nodes(notes: &Notes) -> ([TestEndpoint; 2], impl Fn(bool) + use<>) {
    let hub = Hub::new();
    let [near, far] = ["near", "far"].map(|name| FaultyAdapter::new(hub.node(name)));
    let nodes = [&near, &far].map(|adapter| TestEndpoint::start(endpoint(notes).with_adapter(adapter.clone())));
    let cut = move |is_cut| {
        near.cut(is_cut);
        far.faults().seems_disconnected = is_cut;
        far.faults().refuses_envelopes = is_cut;
    };
    (nodes, cut)
}

pub(super) async fn enter(endpoint: &TestEndpoint, name: &str) -> TestSocket {
    let socket = endpoint.connect::<User>(json!({ "name": name })).await.expect("let in");
    socket.join("room", json!({})).await.expect("admitted");
    socket
}

#[tokio::test(start_paused = true)]
async fn a_removal_ends_the_queue_and_the_presence_of_a_client_that_has_closed() {
    type Remove = fn(&EndpointHandle);
    let cases: [(&str, Remove, usize, &str); 4] = [
        ("ada", |node| node.disconnect("ada").expect("it runs"), 0, "a closed"),
        ("ada", |node| node.kick("ada", "room").expect("it runs"), 0, "a kicked"),
        ("expiring", |_| {}, 0, "a expired"),
        ("ada", |node| node.kick("ada", "other").and(node.disconnect("bob")).expect("it runs"), 1, "a b closed"),
    ];
    for (name, remove, presences, expected) in cases {
        let notes = Notes::default();
        let endpoint = TestEndpoint::start(endpoint(&notes));
        let socket = enter(&endpoint, name).await;
        ["a", "b"].iter().for_each(|event| socket.send_text(&json!([null, event, "room", event, {}]).to_string()));
        socket.heartbeat().await;
        drop(socket);
        endpoint.run(sleep(SECOND)).await;
        assert_eq!(endpoint.handle().stats().disconnects, 1);
        remove(endpoint.handle());
        for _ in 0..3 {
            endpoint.run(sleep(30 * SECOND)).await;
            assert_eq!(endpoint.handle().presence_count("room").metas, presences, "{expected}");
        }
        assert_eq!(notes.lock().join(" "), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_inbox_takes_the_removals_of_each_node() {
    for remover in 0..2 {
        let notes = Notes::default();
        let (nodes, _) = two_nodes(&notes);
        let (ada, bob) = (enter(&nodes[0], "ada").await, enter(&nodes[0], "bob").await);
        while nodes[0].handle().local_broadcast("room", "noise", json!({})).is_ok() {}
        nodes[remover].handle().disconnect("ada").expect("it is taken");
        nodes[remover].handle().kick("bob", "room").expect("it is taken");
        assert_eq!(ada.closed().await.value(), 1001);
        bob.heartbeat().await;
        assert_eq!(*notes.lock(), ["closed", "kicked"]);
    }
}

#[tokio::test(start_paused = true)]
async fn all_users_log_in_again_if_too_many_removals_wait_for_a_worker() {
    let endpoint = TestEndpoint::start(endpoint(&Notes::default()));
    let (_ada, bob) = (enter(&endpoint, "ada").await, enter(&endpoint, "bob").await);
    let anonymous = enter(&endpoint, "anonymous").await;
    let large = Payload::Binary(vec![0; 1 << 20].into());
    let taken = (0..200).take_while(|_| endpoint.handle().broadcast("ada", "disconnect", large.clone()).is_ok());
    assert_eq!(taken.count(), 128);
    assert_eq!(bob.closed().await.value(), 1013);
    anonymous.heartbeat().await;
}

#[tokio::test(start_paused = true)]
async fn a_connection_closes_when_the_worker_cannot_remember_more_of_its_kicks_under_load() {
    let endpoint = TestEndpoint::start(endpoint(&Notes::default()));
    let ada = enter(&endpoint, "ada").await;
    for _ in 0..4_096 {
        endpoint.handle().kick("ada", "room").expect("it runs");
        ada.heartbeat().await;
        ada.join("room", json!({})).await.expect("admitted");
    }
    endpoint.handle().kick("ada", "room").expect("it runs");
    assert_eq!(ada.closed().await.value(), 1013);
}

#[tokio::test(start_paused = true)]
async fn a_node_catches_up_on_50_000_logouts_of_five_minutes_and_closes_all_users_after_a_longer_cut_under_load() {
    for (seconds, crowd, code_of_eve) in [(299, 50_000, None), (303, 0, Some(1013))] {
        let notes = Notes::default();
        let ([near, far], cut) = two_nodes(&notes);
        let (ada, _bob, eve) = (enter(&far, "ada").await, enter(&far, "bob").await, enter(&far, "eve").await);
        let anonymous = enter(&far, "anonymous").await;
        cut(true);
        (0..crowd).for_each(|other| near.handle().disconnect(&other.to_string()).expect("it is taken"));
        near.handle().kick("bob", "room").and(near.handle().disconnect("ada")).expect("it is taken");
        near.run(far.run(sleep(seconds * SECOND))).await;
        assert_eq!(ada.close_code(), None);
        cut(false);
        let returned_at = Instant::now();
        near.run(ada.closed()).await;
        assert!(returned_at.elapsed() <= SECOND);
        near.run(far.run(sleep(100 * SECOND))).await;
        assert_eq!(eve.close_code().map(CloseCode::value), code_of_eve);
        anonymous.heartbeat().await;
        assert!(code_of_eve.is_some() || *notes.lock() == ["kicked", "closed"], "{notes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_kick_that_fails_without_a_broker_does_not_follow_its_repetition() {
    let notes = Notes::default();
    let ([near, far], cut) = two_nodes(&notes);
    let (_ada, bob) = (enter(&near, "ada").await, enter(&near, "bob").await);
    cut(true);
    far.handle().kick("ada", "room").expect_err("the broker is away");
    cut(false);
    far.handle().disconnect("bob").expect("it is taken");
    near.run(far.run(sleep(100 * SECOND))).await;
    assert_eq!((notes.lock().join(" "), bob.close_code()), ("closed".into(), Some(CloseCode::GOING_AWAY)));
}
