//! Tests that the client answers the questions of the server, with a paused clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::mpsc::unbounded_channel;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{sleep, timeout};
use wingbeat_channels_client::{BoxError, Channel, ChannelState, RawEvent, Socket};

use crate::support::{Client, Server};

async fn join(socket: &Socket, client: &mut Client) -> (Channel, Value) {
    let channel = socket.channel("room:1", json!({}));
    let (joined, (join_ref, _)) = tokio::join!(channel.join().into_future(), client.accept_join());
    joined.unwrap();
    (channel, join_ref)
}

async fn ask(client: &mut Client, join_ref: &Value, id: usize, event: &str, payload: Value) {
    client.send(json!([join_ref, null, "room:1", "phx_ask", { "id": id, "event": event, "payload": payload }])).await;
}

async fn answer(client: &mut Client) -> Value {
    client.expect("phx_answer").await[4].take()
}

fn ok(id: usize, response: impl serde::Serialize) -> Value {
    json!({ "id": id, "status": "ok", "response": response })
}

fn error(id: usize, reason: &str) -> Value {
    json!({ "id": id, "status": "error", "response": { "reason": reason } })
}

/// Waits until the socket's task has handled all earlier commands and messages, and has sent nothing for them.
async fn expect_silence(channel: &Channel, client: &mut Client) {
    sleep(Duration::from_millis(1)).await;
    channel.push("mark", json!({}));
    client.expect("mark").await;
}

/// Sets a handler for `slow`, which takes a permit of the returned gate and then answers with the payload.
fn answer_slowly(channel: &Channel) -> Arc<Semaphore> {
    let gate = Arc::new(Semaphore::new(0));
    let shared = gate.clone();
    channel.answer("slow", move |payload: Value| {
        let gate = shared.clone();
        async move {
            gate.acquire().await?.forget();
            Ok(payload)
        }
    });
    gate
}

#[tokio::test(start_paused = true)]
async fn each_question_gets_the_result_of_its_handler_or_an_error() {
    let (_server, mut client, socket) = Server::with_client().await;
    let (channel, join_ref) = join(&socket, &mut client).await;
    channel.answer("halve", async |_: u8| Ok("replaced"));
    let halve = channel.answer("halve", async |n: u8| if n.is_multiple_of(2) { Ok(n / 2) } else { Err("odd".into()) });
    channel.answer("panic", async |(): ()| -> Result<(), BoxError> { panic!("asked for") });
    channel.answer("panic at once", |(): ()| -> std::future::Ready<Result<(), BoxError>> { panic!("asked for") });
    channel.answer("no JSON", async |(): ()| Ok(std::collections::BTreeMap::from([((), 1)])));
    expect_silence(&channel, &mut client).await;
    for (event, payload, expected) in [
        ("halve", json!(4), ok(1, 2)),
        ("halve", json!(3), error(1, "odd")),
        ("panic", json!(null), error(1, "the function panicked")),
        ("panic at once", json!(null), error(1, "the function panicked")),
        ("no JSON", json!(null), error(1, "key must be a string")),
        ("unknown", json!(null), error(1, "no handler")),
    ] {
        ask(&mut client, &join_ref, 1, event, payload).await;
        let [sent_ref, _, topic, _, sent] = client.expect("phx_answer").await;
        assert_eq!((&sent_ref, topic, sent), (&join_ref, json!("room:1"), expected), "{event}");
    }
    ask(&mut client, &join_ref, 2, "halve", json!("four")).await;
    assert!(answer(&mut client).await["response"]["reason"].as_str().unwrap().contains("expected u8"));

    channel.off(halve);
    expect_silence(&channel, &mut client).await;
    // These questions arrive together, and their frames begin with the same bytes. The dispatcher's shortcut for such
    // events must not skip their answers.
    for id in 3..6 {
        ask(&mut client, &join_ref, id, "halve", json!(4)).await;
    }
    for id in 3..6 {
        assert_eq!(answer(&mut client).await, error(id, "no handler"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_handler_does_not_answer_the_question_of_a_later_join_or_connection() {
    for loses_connection in [false, true] {
        let (mut server, mut client, socket) = Server::with_client().await;
        let (channel, old_ref) = join(&socket, &mut client).await;
        let gate = answer_slowly(&channel);
        expect_silence(&channel, &mut client).await;
        ask(&mut client, &old_ref, 1, "slow", json!("old")).await;
        expect_silence(&channel, &mut client).await;
        if loses_connection {
            drop(client);
            client = server.accept().await;
        } else {
            client.send(json!([old_ref, old_ref, "room:1", "phx_error", {}])).await;
        }
        let (join_ref, _) = client.accept_join().await;
        ask(&mut client, &old_ref, 2, "unknown", json!("outdated")).await;
        ask(&mut client, &join_ref, 1, "slow", json!("new")).await;
        gate.add_permits(2);
        assert_eq!(answer(&mut client).await, ok(1, "new"));
        expect_silence(&channel, &mut client).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_end_of_a_join_drops_its_handlers_and_no_others() {
    for ending in ["phx_error", "phx_close", "leave", "lost connection", "disconnect"] {
        let (_server, mut client, socket) = Server::with_client().await;
        let (channel, join_ref) = join(&socket, &mut client).await;
        let other = socket.channel("room:2", json!({}));
        let (_, (other_ref, _)) = tokio::join!(other.join().into_future(), client.accept_join());
        let (report, mut reports) = unbounded_channel();
        channel.answer("hang", move |(): ()| {
            let (alive, dropped) = oneshot::channel::<()>();
            report.send(dropped).unwrap();
            async move {
                let _alive = alive;
                std::future::pending::<Result<(), BoxError>>().await
            }
        });
        let gate = answer_slowly(&other);
        expect_silence(&channel, &mut client).await;
        client.send(json!([other_ref, null, "room:2", "phx_ask", { "id": 1, "event": "slow", "payload": 1 }])).await;
        ask(&mut client, &join_ref, 2, "hang", json!(null)).await;
        let dropped = reports.recv().await.unwrap();
        let mut client = (ending != "lost connection").then_some(client);
        match (ending, &mut client) {
            ("leave", Some(client)) => {
                channel.leave();
                client.expect("phx_leave").await;
            }
            ("disconnect", _) => {
                tokio::join!(socket.disconnect(), async { drop(client.take()) });
            }
            (event, Some(client)) => client.send(json!([join_ref, join_ref, "room:1", event, {}])).await,
            (_, None) => {}
        }
        assert!(timeout(Duration::from_millis(100), dropped).await.is_ok(), "{ending}");
        if let Some(client) = &mut client {
            gate.add_permits(1);
            assert_eq!(answer(client).await, ok(1, 1), "{ending}");
        }
    }
}

/// Asks for answers of these sizes in bytes, and reads nothing for a second. Returns how many handlers have finished.
async fn ask_for_texts(socket: &Socket, client: &mut Client, sizes: &[usize]) -> (Channel, usize) {
    let (channel, join_ref) = join(socket, client).await;
    let finished = Arc::new(AtomicUsize::new(0));
    let shared = finished.clone();
    channel.answer("text", move |bytes: usize| {
        let finished = shared.clone();
        async move {
            finished.fetch_add(1, Ordering::Relaxed);
            Ok("x".repeat(bytes))
        }
    });
    expect_silence(&channel, client).await;
    for (id, bytes) in sizes.iter().enumerate() {
        ask(client, &join_ref, id, "text", json!(bytes)).await;
    }
    sleep(Duration::from_secs(1)).await;
    (channel, finished.load(Ordering::Relaxed))
}

#[tokio::test(start_paused = true)]
async fn answers_wait_for_space_in_the_output() {
    let (_server, mut client, socket) = Server::with_client().await;
    let (channel, finished) = ask_for_texts(&socket, &mut client, &[9_900_000; 3]).await;
    assert_eq!((finished, channel.state()), (1, ChannelState::Joined));
    // The server sends nothing that would wake the client.
    for id in 0..3 {
        assert_eq!(timeout(Duration::from_secs(1), answer(&mut client)).await.unwrap()["id"], id);
    }
}

#[tokio::test(start_paused = true)]
async fn a_single_answer_may_be_larger_than_the_output() {
    let (_server, mut client, socket) = Server::with_client().await;
    // The in-memory stream buffers 1 MiB, so a part of the first answer waits in the client's output.
    let (channel, finished) = ask_for_texts(&socket, &mut client, &[2 << 20, 17 << 20]).await;
    assert_eq!((finished, channel.state()), (2, ChannelState::Joined));
}

#[tokio::test(start_paused = true)]
async fn handlers_run_side_by_side_up_to_a_limit() {
    for (count, payload) in [(256, json!(0)), (2, json!("x".repeat(6 << 20)))] {
        let (_server, mut client, socket) = Server::with_client().await;
        let (channel, join_ref) = join(&socket, &mut client).await;
        let gate = answer_slowly(&channel);
        expect_silence(&channel, &mut client).await;
        for id in 0..=count {
            ask(&mut client, &join_ref, id, "slow", payload.clone()).await;
        }
        assert_eq!(answer(&mut client).await, error(count, "busy"));
        gate.add_permits(1);
        assert_eq!(answer(&mut client).await["id"], 0);
        ask(&mut client, &join_ref, count, "slow", payload).await;
        expect_silence(&channel, &mut client).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_program_can_still_handle_the_event_by_itself() {
    let (_server, mut client, socket) = Server::with_client().await;
    let (channel, join_ref) = join(&socket, &mut client).await;
    let mut events = channel.events::<RawEvent>();
    channel.answer("known", async |(): ()| Ok(1));
    expect_silence(&channel, &mut client).await;
    ask(&mut client, &join_ref, 1, "known", json!(null)).await;
    assert_eq!(answer(&mut client).await, ok(1, 1));
    client.send(json!([join_ref, null, "room:1", "phx_ask", { "own": true }])).await;
    assert_eq!(events.recv().await.unwrap().unwrap().payload.as_json(), Some(r#"{"own":true}"#));

    let (report, mut ids) = unbounded_channel();
    channel.on("phx_ask", move |question| report.send(question.parse::<Value>().unwrap()["id"].take()).unwrap());
    expect_silence(&channel, &mut client).await;
    ask(&mut client, &join_ref, 2, "unknown", json!(null)).await;
    assert_eq!(ids.recv().await.unwrap(), 2);
    expect_silence(&channel, &mut client).await;
}

#[tokio::test(start_paused = true)]
async fn an_answer_right_before_a_leave_or_a_disconnect_is_sent() {
    // The socket's task picks at random among its ready events, so each ending is tried often.
    for leaves in [true, false].repeat(16) {
        let (_server, mut client, socket) = Server::with_client().await;
        let (channel, join_ref) = join(&socket, &mut client).await;
        let gate = answer_slowly(&channel);
        expect_silence(&channel, &mut client).await;
        ask(&mut client, &join_ref, 1, "slow", json!(7)).await;
        expect_silence(&channel, &mut client).await;
        gate.add_permits(1);
        if leaves {
            channel.leave();
        } else {
            socket.disconnect().await;
        }
        assert_eq!(answer(&mut client).await, ok(1, 7));
    }
}
