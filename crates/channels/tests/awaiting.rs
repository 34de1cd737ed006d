//! Tests when the replies of callbacks that await are written: together while the callbacks wait only for ready tasks,
//! and without delay otherwise. Each reply tells how many frames the server had written when its callback ended.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio::task::yield_now;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, Joined, Outcome, Params, Payload, RawEvent,
    Reason, Refusal, Routes, Socket, Topic, not_found,
};
use wingbeat_transport::observer::{Direction, Frame, Observer};
use wingbeat_transport::workers::ConnectionId;

use crate::support::{Client, Started};

#[derive(Default)]
struct App {
    /// The number of frames that the server has written to TCP sockets.
    written: AtomicUsize,
    gate: Notify,
}

impl Observer for App {
    fn handle_frame(&self, _: ConnectionId, frame: &Frame<'_>) {
        self.written.fetch_add(usize::from(frame.direction == Direction::Sent), Ordering::Relaxed);
    }
}

struct Anybody;

impl Socket for Anybody {
    type State = Arc<App>;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Awaiting>("t");
    }

    async fn connect(_: &Params, _: &ConnectInfo<Self::State>) -> Result<Self, Refusal> {
        Ok(Self)
    }

    fn id(&self) -> Option<String> {
        Some("anybody".into())
    }
}

struct Awaiting;

impl Channel for Awaiting {
    type Socket = Anybody;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, RawEvent { event, .. }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        match event.as_str() {
            "yield" => yield_now().await,
            "task" => {
                // After the yield, the callback runs in a task. The task that it spawns can then run only while the
                // callback waits.
                yield_now().await;
                tokio::spawn(async {}).await.expect("it does not panic");
            }
            "large" => {
                yield_now().await;
                cx.push("large", json!({ "text": "x".repeat(16 << 10) }));
            }
            "talk" => {
                cx.push("before", json!({}));
                yield_now().await;
                cx.broadcast("after", json!({}));
            }
            "task_id" => {
                yield_now().await;
                return Outcome::ok(json!(tokio::task::id().to_string()));
            }
            "gate" => {
                cx.state().gate.notified().await;
                cx.push("late", json!({}));
            }
            "sleep" => std::future::pending().await,
            "spin" => loop {
                yield_now().await;
            },
            "crash" => {
                yield_now().await;
                panic!("asked for");
            }
            other => panic!("no clause for {other}"),
        }
        // The reply to the join does not count.
        Outcome::ok(json!(cx.state().written.load(Ordering::Relaxed) - 1))
    }

    async fn terminate(&mut self, reason: Reason, cx: &mut Context<Self>) {
        cx.push("bye", json!({ "is_kicked": reason == Reason::Kicked }));
    }
}

struct Server {
    handle: EndpointHandle,
    app: Arc<App>,
    _running: Started,
}

/// Joins, and pushes all `events` in one write. Their refs count from 0.
fn push(events: &[&str]) -> (Client, Server) {
    let app = Arc::<App>::default();
    let endpoint = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1))
        .with_state(app.clone())
        .socket::<Anybody>("/socket")
        .with_server(|server| server.with_observer(app.clone()));
    let handle = endpoint.handle();
    let running = Started::of(endpoint.start(not_found()).expect("a loopback port"));
    let mut client = Client::connect(running.local_addr(), "/socket/websocket?vsn=2.0.0");
    client.join("1", "t");
    send(&mut client, events);
    (client, Server { handle, app, _running: running })
}

fn send(client: &mut Client, events: &[&str]) {
    let pushes: Vec<_> =
        events.iter().zip(0..).map(|(event, n)| format!(r#"["1","{n}","t","{event}",{{}}]"#)).collect();
    client.send_all(&pushes.iter().map(String::as_str).collect::<Vec<_>>());
}

fn receive(client: &mut Client) -> Value {
    serde_json::from_str(&client.recv()).expect("JSON")
}

/// Receives the reply with the ref `n`. Returns the number of frames that were written before its callback ended.
#[track_caller]
fn written_before(client: &mut Client, n: usize) -> usize {
    let reply = receive(client);
    assert_eq!((&reply[1], &reply[3]), (&json!(n.to_string()), &json!("phx_reply")));
    serde_json::from_value(reply[4]["response"].clone()).expect("a number")
}

#[test]
fn replies_share_a_write_while_callbacks_wait_only_for_ready_tasks() {
    for event in ["yield", "task"] {
        let (mut client, _server) = push(&[]);
        for round in 0..10 {
            send(&mut client, &[event; 16]);
            let written: Vec<_> = (0..16).map(|n| written_before(&mut client, n)).collect();
            assert_eq!(written, [16 * round; 16], "{event}");
        }
    }
}

#[test]
fn at_most_32_replies_share_a_write() {
    let (mut client, _server) = push(&["yield"; 60]);
    for n in 0..60 {
        assert_eq!(written_before(&mut client, n), n / 32 * 32, "reply {n}");
    }
}

#[test]
fn large_output_does_not_wait_for_the_next_reply() {
    let (mut client, _server) = push(&["large", "yield"]);
    assert_eq!(receive(&mut client)[3], "large");
    written_before(&mut client, 0);
    assert_eq!(written_before(&mut client, 1), 2);
}

#[test]
fn replies_do_not_wait_for_a_callback_that_takes_long() {
    // With `spin`, the worker is never idle.
    for endless in ["sleep", "spin"] {
        let (mut client, _server) = push(&["yield", "task", endless]);
        written_before(&mut client, 0);
        written_before(&mut client, 1);
    }
}

#[test]
fn held_replies_keep_their_order_with_pushes_broadcasts_and_errors() {
    let (mut client, _server) = push(&["talk", "yield", "talk", "crash"]);
    for event in ["before", "after", "phx_reply", "phx_reply", "before", "after", "phx_reply", "bye", "phx_error"] {
        assert_eq!(receive(&mut client)[3], event);
    }
}

#[test]
fn queued_callbacks_share_a_task() {
    let (mut client, _server) = push(&["task_id"; 3]);
    let [first, second, third] = [(); 3].map(|()| receive(&mut client)[4]["response"].clone());
    assert!(first.is_string() && first == second && second == third, "{first}, {second}, {third}");
}

#[test]
fn a_kick_reaches_a_callback_in_a_shared_task() {
    let (mut client, server) = push(&["yield", "gate"]);
    written_before(&mut client, 0);
    server.handle.kick("anybody", "t").expect("the worker lives");
    assert_eq!(receive(&mut client)[3], "phx_close");
    server.app.gate.notify_one();
    // The push and the reply of the callback are dropped.
    client.expect(&[r#"["1",null,"t","bye",{"is_kicked":true}]"#]);
}
