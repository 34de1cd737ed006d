//! Tests when the replies of callbacks that await are written: together while the callbacks wait only for ready tasks,
//! and without delay otherwise. Each reply tells how many frames the server had written when its callback ended.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};
use tokio::task::yield_now;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Joined, Outcome, Params, Payload, RawEvent, Refusal, Routes,
    Running, Socket, Topic, not_found,
};
use wingbeat_transport::{ConnectionId, Direction, Frame, Observer};

use crate::support::Client;

/// The number of frames that sockets have accepted.
#[derive(Default)]
struct Written(AtomicUsize);

impl Observer for Written {
    fn handle_frame(&self, _: ConnectionId, frame: &Frame<'_>) {
        self.0.fetch_add(usize::from(frame.direction == Direction::Sent), Ordering::Relaxed);
    }
}

struct Anybody;

impl Socket for Anybody {
    type State = Arc<Written>;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Awaiting>("t");
    }

    async fn connect(_: &Params, _: &ConnectInfo<Self::State>) -> Result<Self, Refusal> {
        Ok(Self)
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
                // After the yield the callback has a task of its own, so the other task runs later than this one.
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
        Outcome::ok(json!(cx.state().0.load(Ordering::Relaxed) - 1))
    }
}

/// Joins, and pushes all `events` in one write. Their refs count from 0.
fn push(events: &[&str]) -> (Client, Running) {
    let written = Arc::<Written>::default();
    let endpoint = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1))
        .with_state(written.clone())
        .socket::<Anybody>("/socket")
        .with_server(|server| server.with_observer(written));
    let running = endpoint.start(not_found()).expect("a loopback port");
    let mut client = Client::connect(running.local_addr(), "/socket/websocket?vsn=2.0.0");
    client.join("1", "t");
    let pushes: Vec<_> =
        events.iter().zip(0..).map(|(event, n)| format!(r#"["1","{n}","t","{event}",{{}}]"#)).collect();
    client.send_all(&pushes.iter().map(String::as_str).collect::<Vec<_>>());
    (client, running)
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
        let (mut client, _running) = push(&[event; 16]);
        let written: Vec<_> = (0..16).map(|n| written_before(&mut client, n)).collect();
        assert_eq!(written, [0; 16], "{event}");
    }
}

#[test]
fn at_most_32_replies_share_a_write() {
    let (mut client, _running) = push(&["yield"; 70]);
    for n in 0..70 {
        assert_eq!(written_before(&mut client, n), n / 32 * 32, "reply {n}");
    }
}

#[test]
fn large_output_does_not_wait_for_the_next_reply() {
    let (mut client, _running) = push(&["large", "yield"]);
    assert_eq!(receive(&mut client)[3], "large");
    written_before(&mut client, 0);
    assert_eq!(written_before(&mut client, 1), 2);
}

#[test]
fn replies_do_not_wait_for_a_callback_that_takes_long() {
    // With `spin`, the worker is never idle.
    for endless in ["sleep", "spin"] {
        let (mut client, _running) = push(&["yield", "task", endless]);
        written_before(&mut client, 0);
        written_before(&mut client, 1);
    }
}

#[test]
fn held_replies_keep_their_order_with_pushes_broadcasts_and_errors() {
    let (mut client, _running) = push(&["talk", "yield", "talk", "crash"]);
    for event in ["before", "after", "phx_reply", "phx_reply", "before", "after", "phx_reply", "phx_error"] {
        assert_eq!(receive(&mut client)[3], event);
    }
}
