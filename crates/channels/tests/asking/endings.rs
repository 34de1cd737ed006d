//! Questions at the start and at the end of a channel.

use std::time::Duration;

use serde_json::{Value, json};
use wingbeat_channels::hooks::memory_client;
use wingbeat_channels::testing::{TestChannel, assert_push, assert_reply, refute_push};
use wingbeat_channels::{AskError, Config, MountOptions, Reason, Reply};
use wingbeat_transport::hooks::set_max_inbox_commands;
use wingbeat_transport::{CloseCode, Drain};

use super::{ENDED, Scene, events, next_id, ok};

const ENDINGS: [&str; 9] =
    ["leave", "rejoin", "kick", "room's kick", "logout", "drain", "close", "channel expires", "socket expires"];

impl Scene {
    /// Joins a channel that can end in the way `ending`.
    async fn start_for(ending: &str, mut join: Value) -> (Self, TestChannel) {
        let params = if ending == "socket expires" { json!({ "expires": 1 }) } else { json!({}) };
        let scene = Self::start_with(Config::new(), MountOptions::new(), params).await;
        (join["expires"], join["enters"]) = (json!(ending == "channel expires"), json!(ending == "room's kick"));
        let (_, doc) = scene.socket.join("doc:1", join).await.unwrap();
        (scene, doc)
    }

    async fn end(&self, ending: &str, doc: &TestChannel) {
        let (handle, begun) = (self.endpoint.handle(), tokio::time::Instant::now());
        match ending {
            "leave" => drop(doc.leave()),
            "stop" | "crash" => drop(doc.push(ending, json!({}))),
            "rejoin" => self.send(json!(["9", "9", "doc:1", "phx_join", {}])),
            "kick" => handle.kick("user", "doc:1").unwrap(),
            "room's kick" => self.app.recipient.lock().as_ref().unwrap().end(&Reason::Kicked),
            "logout" => handle.disconnect("user").unwrap(),
            "drain" => drop(tokio::join!(self.endpoint.drain(Drain::default()), self.socket.closed())),
            "close" => memory_client(&self.socket).close(CloseCode::NORMAL, ""),
            _ => return self.endpoint.run(tokio::time::sleep(super::app::LIFETIME)).await,
        }
        assert!(begun.elapsed() < Duration::from_secs(1), "{ending} took {:?}", begun.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn a_question_that_handle_in_awaits_fails_as_soon_as_its_channel_ends() {
    for ending in ENDINGS {
        let (scene, doc) = Scene::start_for(ending, json!({})).await;
        doc.push("ask", json!({}));
        doc.push("waits", json!({}));
        next_id(&doc).await;
        scene.end(ending, &doc).await;
        assert_eq!(scene.notes().await, [ENDED], "{ending}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_questions_of_tasks_and_of_terminate_fail_at_every_end() {
    for ending in ENDINGS.into_iter().chain(["stop", "crash"]) {
        let (scene, doc) = Scene::start_for(ending, json!({ "asks_at_end": true })).await;
        let handle = scene.app.handle();
        scene.ask();
        next_id(&doc).await;
        scene.end(ending, &doc).await;
        assert_eq!(scene.notes().await, [ENDED; 2], "{ending}");
        scene.spawn(handle.ask("q", ()));
        assert_eq!(scene.notes().await, [ENDED], "after {ending}");
        assert!(!events(&scene.messages().await).contains(&"phx_ask"), "{ending}");
    }
}

#[tokio::test(start_paused = true)]
async fn pushes_before_an_end_still_run_but_cannot_ask() {
    for ending in ["leave", "room's kick", "close"] {
        let (scene, doc) = Scene::start_for(ending, json!({})).await;
        (0..3).for_each(|_| drop(doc.push("ask", json!({}))));
        next_id(&doc).await;
        scene.end(ending, &doc).await;
        assert_eq!(scene.notes().await, [ENDED; 3], "{ending}");
        assert!(!events(&scene.messages().await).contains(&"phx_ask"), "{ending}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_end_of_one_channel_leaves_the_questions_of_others_open() {
    let scene = Scene::start().await;
    let (old, other) = (scene.join("doc:1").await, scene.join("doc:2").await);
    let doc = scene.join("doc:1").await;
    doc.push("ask", json!({}));
    let id = next_id(&doc).await;
    old.leave();
    other.leave();
    doc.push("phx_answer", ok(&id, 1));
    assert_eq!(scene.notes().await, ["1"]);
}

#[tokio::test(start_paused = true)]
async fn a_join_that_waits_behind_a_leave_can_ask_again() {
    let scene = Scene::start().await;
    let doc = scene.join("doc:1").await;
    (0..2).for_each(|_| drop(doc.push("ask", json!({}))));
    doc.leave();
    scene.send(json!(["8", "8", "doc:1", "phx_join", {}]));
    scene.send(json!(["8", "9", "doc:1", "ask", {}]));
    scene.send(json!(["8", "10", "doc:1", "waits", {}]));
    let question = scene.messages().await.pop().unwrap();
    assert_eq!((&question[0], &question[3]), (&json!("8"), &json!("phx_ask")));
    scene.send(json!(["8", "11", "doc:1", "phx_answer", ok(&question[4]["id"], 1)]));
    assert_eq!(scene.notes().await, [ENDED, ENDED, "1"]);
}

#[tokio::test(start_paused = true)]
async fn a_join_that_waits_with_its_leave_behind_another_join_cannot_ask() {
    let scene = Scene::start().await;
    scene.send(json!(["1", "1", "doc:1", "phx_join", { "waits": true }]));
    scene.send(json!(["2", "2", "doc:1", "phx_join", {}]));
    scene.send(json!(["2", "3", "doc:1", "ask", {}]));
    scene.send(json!(["2", "4", "doc:1", "phx_leave", {}]));
    scene.settle().await;
    scene.app.gate.add_permits(1);
    assert_eq!(scene.notes().await, [ENDED]);
    assert!(!events(&scene.messages().await).contains(&"phx_ask"));
}

#[tokio::test(start_paused = true)]
async fn the_leave_of_a_replaced_join_does_not_fail_a_question_of_the_new_one() {
    let scene = Scene::start().await;
    scene.send(json!(["1", "1", "doc:1", "phx_join", { "waits_at_end": true }]));
    scene.send(json!(["2", "2", "doc:1", "phx_join", { "waits": true }]));
    scene.send(json!(["1", "3", "doc:1", "phx_leave", {}]));
    scene.settle().await;
    scene.app.gate.add_permits(1);
    scene.settle().await;
    scene.ask();
    assert_eq!(scene.notes().await, [""; 0]);
    scene.app.gate.add_permits(1);
    let question = scene.messages().await.pop().unwrap();
    assert_eq!((&question[0], &question[3]), (&json!("2"), &json!("phx_ask")));
}

#[tokio::test(start_paused = true)]
async fn an_answer_does_not_count_once_the_node_knows_of_a_kick() {
    let scene = Scene::start().await;
    let (doc, other) = (scene.join("doc:1").await, scene.join("other:1").await);
    doc.push("ask", json!({}));
    let id = next_id(&doc).await;
    // The worker reads both messages before it carries out the kick.
    other.push("kick", json!({}));
    doc.push("phx_answer", ok(&id, true));
    assert_eq!(scene.notes().await, [ENDED]);
    assert_push!(doc, "phx_close");
}

#[tokio::test(start_paused = true)]
async fn join_cannot_await_a_question() {
    let scene = Scene::start().await;
    let (_, doc) = scene.socket.join("doc:1", json!({ "asks": true })).await.unwrap();
    assert_eq!(scene.app.take_notes(), [AskError::Joining.to_string()]);
    refute_push!(doc, "phx_ask");
    let ask = doc.push("ask", json!({}));
    doc.answer("q", Reply::ok(1)).await;
    assert_reply!(doc, ask, "ok");
}

#[tokio::test(start_paused = true)]
async fn the_question_of_a_task_follows_the_reply_and_the_pushes_of_a_join() {
    let scene = Scene::start().await;
    scene.send(json!(["1", "1", "doc:1", "phx_join", { "waits": true, "greets": true }]));
    scene.settle().await;
    scene.ask();
    assert!(scene.messages().await.is_empty());
    scene.app.gate.add_permits(1);
    let messages = scene.messages().await;
    assert_eq!(events(&messages), ["phx_reply", "hello", "phx_ask"]);
    scene.send(json!(["1", "2", "doc:1", "phx_answer", ok(&messages[2][4]["id"], 1)]));
    assert_eq!(scene.notes().await, ["1"]);
}

#[tokio::test(start_paused = true)]
async fn the_question_of_a_task_fails_with_its_join() {
    for ending in ["refusal", "leave", "kick"] {
        let scene = Scene::start().await;
        scene.send(json!(["1", "1", "doc:1", "phx_join", { "waits": true, "refuses": true }]));
        scene.settle().await;
        scene.ask();
        assert_eq!(scene.notes().await, [""; 0]);
        match ending {
            "refusal" => scene.app.gate.add_permits(1),
            "leave" => scene.send(json!(["1", "2", "doc:1", "phx_leave", {}])),
            _ => scene.endpoint.handle().kick("user", "doc:1").unwrap(),
        }
        assert_eq!(scene.notes().await, [ENDED], "{ending}");
        assert!(!events(&scene.messages().await).contains(&"phx_ask"), "{ending}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_inbox_refuses_a_question_and_the_channel_continues() {
    let mut config = Config::new();
    set_max_inbox_commands(&mut config.transport, 64);
    let scene = Scene::start_with(config, MountOptions::new(), json!({})).await;
    let doc = scene.join("doc:1").await;
    // Fill the worker's inbox. The worker runs only inside the test kit's functions, so it takes no command meanwhile.
    while scene.app.handle().info(()).is_ok() {}
    assert!(matches!(scene.app.handle().ask::<Value>("q", ()).await, Err(AskError::Busy)));
    scene.settle().await;
    scene.ask();
    doc.answer("q", Reply::ok(1)).await;
    assert_eq!(scene.notes().await, ["1"]);
}

#[tokio::test(start_paused = true)]
async fn an_answer_right_before_a_leave_or_a_close_reaches_its_question() {
    for ending in ["leave", "close"] {
        let (scene, doc) = Scene::start_for(ending, json!({})).await;
        doc.push("ask", json!({}));
        let id = next_id(&doc).await;
        doc.push("phx_answer", json!({ "id": id, "status": "ok", "response": 7 }));
        scene.end(ending, &doc).await;
        assert_eq!(scene.notes().await, ["7"], "{ending}");
    }
}
