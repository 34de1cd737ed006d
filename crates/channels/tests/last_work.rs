//! Tests what a close or a drain lets finish and what it cancels: callbacks, queued events, trackers and tasks. The
//! clock is paused.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep};
use wingbeat_channels::hooks::memory_client;
use wingbeat_channels::presence::{PresenceDiff, Presences, Tracker};
use wingbeat_channels::testing::{TestChannel, TestEndpoint};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Info, Joined, Outcome, Params, Payload, PresenceOptions, RawEvent,
    Reason, Refusal, Routes, Socket, Topic, not_found,
};
use wingbeat_transport::{CloseCode, Drain};

use crate::support::{Client, Started};

/// A mock database in which each write takes time.
#[derive(Clone, Default)]
struct Database(Arc<Mutex<Vec<String>>>);

impl Database {
    async fn write(&self, row: impl Into<String>, ms: u64) {
        sleep(Duration::from_millis(ms)).await;
        self.0.lock().expect("no panic").push(row.into());
    }

    fn rows(&self) -> Vec<String> {
        self.0.lock().expect("no panic").clone()
    }
}

impl Tracker for Database {
    async fn handle_diff(&mut self, diff: &PresenceDiff, _: &Presences) {
        for left in diff.leaves().iter() {
            self.write(format!("{} left", left.key()), 200).await;
        }
    }
}

struct User;

impl Socket for User {
    type State = Database;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Writer>("*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<Database>) -> Result<Self, Refusal> {
        Ok(Self)
    }

    fn id(&self) -> Option<String> {
        Some("user".into())
    }
}

/// Writes the name of each event, which takes as many milliseconds as its payload says.
struct Writer;

impl Channel for Writer {
    type Socket = User;
    type In = RawEvent;

    async fn join(topic: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        if topic.as_str().starts_with("tracked:") {
            cx.track(topic.subtopic(), json!({})).map_err(Refusal::reason)?;
        }
        Ok(Self.into())
    }

    async fn handle_in(&mut self, RawEvent { event, payload }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        let ms = payload.parse::<serde_json::Value>().expect("JSON")["ms"].as_u64().expect("a time");
        let database = cx.state().clone();
        if event == "task" {
            cx.endpoint().spawn(async move { database.write(event, ms).await });
            return Outcome::NoReply;
        }
        if event == "inform" {
            cx.handle().info(ms).expect("the worker runs");
        }
        database.write(event, ms).await;
        Outcome::NoReply
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Outcome {
        cx.state().write("info", info.take().expect("a time")).await;
        Outcome::NoReply
    }

    async fn terminate(&mut self, reason: Reason, cx: &mut Context<Self>) {
        cx.state().write(reason.to_string(), 50).await;
    }
}

fn endpoint(database: &Database) -> Endpoint<Database> {
    endpoint_with(Config::new(), database)
}

fn endpoint_with(config: Config, database: &Database) -> Endpoint<Database> {
    Endpoint::new(config.with_listen(([127, 0, 0, 1], 0).into())).with_state(database.clone()).socket::<User>("/socket")
}

/// A client whose pushes have reached the server.
async fn pushing(endpoint: &TestEndpoint, topic: &'static str, pushes: &[(&str, u64)]) -> TestChannel {
    let socket = endpoint.connect::<User>(json!({})).await.expect("let in");
    let (_, channel) = socket.join(topic, json!({})).await.expect("admitted");
    for (event, ms) in pushes {
        channel.push(event, json!({ "ms": ms }));
    }
    socket.heartbeat().await;
    channel
}

/// Drains the endpoint. Returns the rows that have been written by then, and the seconds that the drain took. Checks
/// that nothing is written later.
async fn drain(endpoint: &TestEndpoint, database: &Database) -> (Vec<String>, u64) {
    let begun = Instant::now();
    endpoint.drain(Drain::default()).await;
    let (rows, took) = (database.rows(), begun.elapsed());
    sleep(Duration::from_hours(1)).await;
    assert_eq!(database.rows(), rows, "work has gone on after the drain");
    (rows, took.as_secs())
}

#[tokio::test(start_paused = true)]
async fn a_drain_waits_for_work_within_its_limits() {
    for (pushes, rows, seconds) in [
        (&[][..], &["draining"][..], 0),
        (&[("a", 1_500)], &["a", "draining"], 1),
        (&[("a", 500), ("b", 0), ("c", 2_000)], &["a", "b", "c", "draining"], 2),
        (&[("a", 4_000), ("b", 4_000), ("too late", 0)], &["a", "b", "draining"], 8),
        (&[("a", 500), ("phx_leave", 0), ("after the leave", 0)], &["a", "draining"], 0),
        (&[("inform", 500), ("b", 500)], &["inform", "info", "b", "draining"], 1),
        (&[("beyond its grace", 6_000)], &[], 5),
        (&[("task", 20_000)], &["draining", "task"], 20),
        (&[("task", 31_000)], &["draining"], 30),
    ] {
        let database = Database::default();
        let endpoint = TestEndpoint::start(endpoint(&database));
        let _channel = pushing(&endpoint, "room", pushes).await;
        let (written, took) = drain(&endpoint, &database).await;
        assert_eq!((written, took), (rows.iter().map(|&row| row.to_owned()).collect(), seconds), "{pushes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_drain_waits_for_the_work_of_clients_that_have_gone() {
    let database = Database::default();
    let endpoint = TestEndpoint::start(endpoint(&database));
    let leaving = pushing(&endpoint, "room", &[("phx_leave", 0)]).await;
    drop(pushing(&endpoint, "room", &[("a", 500), ("b", 500)]).await);
    leaving.socket().heartbeat().await;
    assert_eq!(drain(&endpoint, &database).await.0, ["left", "a", "b", "closed"]);
}

#[tokio::test(start_paused = true)]
async fn pushes_before_a_close_have_a_grace_period_each_and_a_minute_in_all() {
    for (count, ms, stored) in [(400, 20, 400), (20, 4_500, 14), (2, 6_000, 0)] {
        let database = Database::default();
        let endpoint = TestEndpoint::start(endpoint(&database));
        let channel = pushing(&endpoint, "room", &vec![("reading", ms); count]).await;
        channel.leave();
        memory_client(&channel.socket()).close(CloseCode::NORMAL, "");
        endpoint.run(sleep(Duration::from_secs(100))).await;
        assert_eq!(database.rows().iter().filter(|row| *row == "reading").count(), stored, "{count} of {ms} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn a_drain_a_logout_or_a_kick_shortens_the_minute_after_a_close() {
    for (ending, stored, reason) in [("drain", 15, "closed"), ("logout", 11, "closed"), ("kick", 11, "kicked")] {
        let database = Database::default();
        let endpoint = TestEndpoint::start(endpoint(&database));
        let channel = pushing(&endpoint, "room", &[("reading", 1_010); 50]).await;
        memory_client(&channel.socket()).close(CloseCode::NORMAL, "");
        endpoint.run(sleep(Duration::from_millis(10_500))).await;
        match ending {
            "drain" => endpoint.drain(Drain::default()).await,
            "logout" => endpoint.handle().disconnect("user").expect("the worker runs"),
            _ => endpoint.handle().kick("user", "room").expect("the worker runs"),
        }
        endpoint.run(sleep(Duration::from_secs(100))).await;
        assert_eq!(database.rows(), [vec!["reading"; stored], vec![reason]].concat(), "{ending}");
    }
}

#[tokio::test(start_paused = true)]
async fn queued_events_of_a_client_that_was_logged_out_are_not_handled() {
    let database = Database::default();
    let endpoint = TestEndpoint::start(endpoint(&database));
    let channel = pushing(&endpoint, "room", &[("a", 500), ("b", 500)]).await;
    endpoint.handle().disconnect("user").expect("the worker runs");
    channel.socket().closed().await;
    assert_eq!(drain(&endpoint, &database).await.0, ["a", "closed"]);
}

#[tokio::test(start_paused = true)]
async fn trackers_get_the_last_leaves_without_waiting_for_windows_or_lingering() {
    let (database, hour) = (Database::default(), Duration::from_hours(1));
    let options = PresenceOptions::new().with_linger(hour).with_window(Duration::from_secs(10));
    let endpoint = endpoint(&database).with_presence("tracked:*", options).with_tracker("tracked:*", database.clone());
    let endpoint = TestEndpoint::start(endpoint);
    pushing(&endpoint, "tracked:ann", &[]).await.socket().close().await;
    let _bob = pushing(&endpoint, "tracked:bob", &[]).await;
    assert_eq!(
        drain(&endpoint, &database).await,
        (["closed", "draining", "ann left", "bob left"].map(String::from).into(), 0)
    );
}

#[tokio::test(start_paused = true)]
async fn a_task_from_before_the_start_can_do_its_last_work_when_the_connections_are_closed() {
    let database = Database::default();
    let endpoint = endpoint(&database);
    let (handle, of_task) = (endpoint.handle(), database.clone());
    endpoint.handle().spawn(async move {
        handle.workers().expect("it has started").closed().await;
        of_task.write("last", 2_000).await;
    });
    let endpoint = TestEndpoint::start(endpoint);
    let _channel = pushing(&endpoint, "room", &[]).await;
    endpoint.run(sleep(Duration::from_secs(10))).await;
    assert_eq!(drain(&endpoint, &database).await, (vec!["draining".to_owned(), "last".to_owned()], 2));
}

/// The shutdown may take 4 s, which is less than the server waits for the answer to a Close. The test also spawns a
/// task from a thread that is no worker.
#[test]
fn terminate_has_time_even_if_the_client_never_answers_the_close() {
    let database = Database::default();
    // Each worker has its own paused clock, so rows have an order only within one worker.
    let endpoint = endpoint_with(Config::new().with_threads(1), &database);
    let (handle, of_task) = (endpoint.handle(), database.clone());
    let running = Started::of(endpoint.start(not_found()).expect("a loopback port"));
    let clock = running.clock();
    let mut client = Client::connect(running.local_addr(), "/socket/websocket?vsn=2.0.0");
    client.join("1", "room");
    handle.spawn(async move { of_task.write("task", 100).await });
    let shutdown = running.shutdown(CloseCode::SERVICE_RESTART, Duration::from_secs(4));
    clock.finish(shutdown);
    assert_eq!(database.rows(), ["task", "draining"]);
}
