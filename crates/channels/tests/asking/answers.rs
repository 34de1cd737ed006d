//! Tests which message counts as the answer to a question, and what the server does with invalid answers.

use std::assert_matches;
use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;
use wingbeat_channels::testing::{assert_reply, refute_push, refute_reply};
use wingbeat_channels::{AskError, Config, MountOptions, Payload, Rate, RateLimits, Reply};
use wingbeat_transport::CloseCode;

use super::app::{HOUR, User};
use super::{Scene, events, next_id, ok};

#[tokio::test(start_paused = true)]
async fn an_answer_overtakes_the_pushes_that_wait_for_its_callback() {
    let scene = Scene::start().await;
    let doc = scene.join("doc:1").await;
    doc.push("ask", json!({ "text": "Delete?" }));
    doc.push("waits", json!({}));
    let asked = scene.messages().await;
    let id = &asked[0][4]["id"];
    let question = json!({ "id": id, "event": "q", "payload": { "text": "Delete?" } });
    assert_eq!(asked, [json!(["1", null, "doc:1", "phx_ask", question])]);
    doc.push("phx_answer", ok(id, true));
    let reply = |to, response| json!(["1", to, "doc:1", "phx_reply", { "status": "ok", "response": response }]);
    let expected = [reply("4", json!({})), reply("2", json!("true")), reply("3", json!({ "handled": "waits" }))];
    assert_eq!(scene.messages().await, expected);
}

#[tokio::test(start_paused = true)]
async fn a_question_follows_what_its_callback_has_sent_before() {
    let scene = Scene::start().await;
    let doc = scene.join("doc:1").await;
    doc.push("push_and_ask", json!({}));
    let first = scene.messages().await;
    assert_eq!(events(&first), ["pushed", "broadcast", "phx_ask"]);
    // The callback has awaited the first answer, so it runs as a task when it asks the second question.
    doc.push("phx_answer", ok(&first[2][4]["id"], 1));
    assert_eq!(events(&scene.messages().await), ["phx_reply", "pushed", "broadcast", "phx_ask"]);
}

#[tokio::test(start_paused = true)]
async fn a_question_is_sent_once_and_times_out_and_its_late_answer_is_ignored() {
    let scene = Scene::start().await;
    let doc = scene.join("doc:1").await;
    let ask = || scene.app.handle().ask::<bool>("q", ());
    for (ask, seconds) in [(ask(), 5), (ask().within(Duration::from_secs(20)), 20)] {
        let (begun, limit) = (Instant::now(), Duration::from_secs(seconds));
        let result = scene.endpoint.run(ask.into_future()).await;
        assert_matches!(result, Err(AskError::TimedOut(after)) if after == limit);
        assert_eq!(begun.elapsed().as_secs(), seconds);
        let late = doc.push("phx_answer", ok(&next_id(&doc).await, true));
        assert_eq!(assert_reply!(doc, late, "ok").as_json(), Some("{}"), "handle_in does not get it");
        refute_push!(doc, "phx_ask");
    }
}

#[tokio::test(start_paused = true)]
async fn the_asker_learns_of_an_error_and_of_a_wrong_type() {
    let scene = Scene::start().await;
    let doc = scene.join("doc:1").await;
    let ask = async |reply| {
        let asking = tokio::spawn(scene.app.handle().ask::<bool>("confirm", [1]).into_future());
        assert_eq!(doc.answer("confirm", reply).await.as_json(), Some("[1]"));
        asking.await.unwrap()
    };
    assert!(ask(Reply::ok(true)).await.unwrap());
    for status in ["error", "unheard of"] {
        let Err(AskError::Refused { response, .. }) = ask(Reply::with(status, true)).await else { panic!("{status}") };
        assert_eq!(response.as_json(), Some("true"));
    }
    let error = ask(Reply::ok("a secret")).await.unwrap_err().to_string();
    assert!(
        error.contains("wrong type") && error.contains("expected a boolean") && !error.contains("secret"),
        "{error}"
    );
}

#[tokio::test(start_paused = true)]
#[should_panic(
    expected = "no question \"confirm\" came on doc:1 within 5s; the connection is open\ncame instead: push \"phx_ask\""
)]
async fn the_kit_says_what_came_instead_of_a_question() {
    let doc = Scene::start().await.join("doc:1").await;
    doc.push("ask", json!({}));
    doc.answer("confirm", Reply::ok(true)).await;
}

#[tokio::test(start_paused = true)]
async fn bytes_cannot_be_asked() {
    let scene = Scene::start().await;
    let doc = scene.join("doc:1").await;
    doc.push("ask", Payload::Binary(vec![1, 2].into()));
    assert_eq!(scene.notes().await, ["expected a JSON payload, got 2 bytes of binary"]);
    refute_push!(doc, "phx_ask");
}

#[tokio::test(start_paused = true)]
async fn a_malformed_answer_gets_an_error_and_leaves_the_question_open() {
    let scene = Scene::start().await;
    let doc = scene.join("doc:1").await;
    doc.push("ask", json!({}));
    let id = next_id(&doc).await;
    let ids = [json!(id.to_string()), json!(-1), json!(1.5), json!(1e30), json!(null)].map(|id| ok(&id, 1));
    let others = [json!({}), json!(null), json!("ok"), json!({ "id": id }), json!({ "id": id, "status": 1 })];
    let texts = ids.iter().chain(&others).map(|payload| Payload::json(payload).unwrap());
    for payload in texts.chain([Payload::Binary(ok(&id, 1).to_string().into())]) {
        let answer = doc.push("phx_answer", payload);
        let reason = "malformed answer: expected an object with the id of a question and a status";
        assert_reply!(doc, answer, "error", { "reason": reason });
    }
    // JavaScript leaves out a response that is `undefined`.
    doc.push("phx_answer", json!({ "id": id, "status": "ok", "unknown": 1 }));
    assert_eq!(scene.notes().await, ["null"]);
}

#[tokio::test(start_paused = true)]
async fn an_id_may_come_back_as_a_float() {
    let scene = Scene::start().await;
    let doc = scene.join("doc:1").await;
    doc.push("ask", json!({}));
    let id = next_id(&doc).await.as_f64().unwrap();
    let answer = serde_json::value::RawValue::from_string(format!(r#"{{"id":{id:E},"status":"ok","response":7}}"#));
    doc.push("phx_answer", Payload::json(&answer.unwrap()).unwrap());
    assert_eq!(scene.notes().await, ["7"]);
}

#[tokio::test(start_paused = true)]
async fn only_the_join_that_was_asked_can_answer() {
    let scene = Scene::start().await;
    let (old, other) = (scene.join("doc:1").await, scene.join("doc:2").await);
    other.push("ask", json!({}));
    let (doc, other_id) = (scene.join("doc:1").await, next_id(&other).await);
    doc.push("ask", json!({}));
    let id = next_id(&doc).await;
    let stranger = scene.endpoint.connect::<User>(json!({})).await.unwrap();
    let (_, strangers) = stranger.join("doc:1", json!({})).await.unwrap();

    let stale = old.push("phx_answer", ok(&id, "old join_ref"));
    other.push("phx_answer", ok(&id, "other topic"));
    doc.push("phx_answer", ok(&other_id, "other channel's id"));
    strangers.push("phx_answer", ok(&id, "other client"));
    scene.send(json!([null, "9", "doc:3", "phx_answer", ok(&id, "no channel")]));
    scene.send(json!([null, "9", "phoenix", "phx_answer", ok(&id, "the socket")]));
    refute_reply!(old, stale);
    assert_eq!(scene.notes().await, [""; 0]);

    doc.push("phx_answer", ok(&id, 1));
    doc.push("phx_answer", ok(&id, "again"));
    assert_eq!(scene.notes().await, ["1"]);
    other.push("phx_answer", ok(&other_id, 2));
    assert_eq!(scene.notes().await, ["2"]);
}

/// npm `phoenix` gives a late answer the `join_ref` of the newest join, so only the id tells the questions apart.
#[tokio::test(start_paused = true)]
async fn later_connections_and_other_nodes_use_other_ids() {
    let mut ids = BTreeSet::new();
    for _ in 0..3 {
        let doc = Scene::start().await.join("doc:1").await;
        doc.push("ask", json!({}));
        let id = i32::try_from(next_id(&doc).await.as_u64().unwrap()).unwrap();
        assert!(id > 0 && ids.insert(id));
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_has_up_to_64_open_questions_and_each_way_to_end_frees_one() {
    const TOO_MANY: &str = "the client has 64 open questions already";
    let scene = Scene::start().await;
    scene.join("doc:1").await;
    let dropped = scene.spawn(scene.app.handle().ask("q", ()).within(HOUR));
    scene.spawn(scene.app.handle().ask("q", ()));
    let other = scene.join("other:1").await;
    (0..63).for_each(|_| scene.ask());
    assert_eq!(scene.notes().await, [TOO_MANY]);
    let takes_one_more = async || {
        scene.notes().await;
        (0..2).for_each(|_| scene.ask());
        assert_eq!(scene.notes().await, [TOO_MANY]);
    };
    dropped.abort();
    takes_one_more().await;
    scene.endpoint.run(tokio::time::sleep(Duration::from_secs(5))).await;
    takes_one_more().await;
    other.answer("q", Reply::ok(1)).await;
    takes_one_more().await;
}

#[tokio::test(start_paused = true)]
async fn a_question_that_is_dropped_before_its_worker_runs_is_not_sent() {
    let scene = Scene::start().await;
    let doc = scene.join("doc:1").await;
    let given_up = tokio::time::timeout(Duration::ZERO, scene.app.handle().ask::<Value>("q", ())).await;
    assert!(given_up.is_err());
    refute_push!(doc, "phx_ask");
}

#[tokio::test(start_paused = true)]
async fn no_rate_limit_refuses_an_awaited_answer_but_others_count_as_pushes() {
    let (few, refusals) = (Rate::per_minute(1).with_burst(3), Rate::per_minute(1).with_burst(5));
    let limits = RateLimits::new().with_refusals(refusals);
    for (topic, limits) in [("limited:1", limits.clone()), ("doc:1", limits.with_messages(few))] {
        let scene = Scene::start_with(Config::new(), MountOptions::new().with_rate_limits(limits), json!({})).await;
        let doc = scene.join(topic).await;
        let answer_some = async || {
            for _ in 0..10 {
                scene.ask();
                doc.answer("q", Reply::ok(1)).await;
                assert_eq!(scene.notes().await, ["1"]);
            }
        };
        answer_some().await;
        for status in ["ok", "ok", "error"] {
            let unasked = doc.push("phx_answer", ok(&json!(0), 1));
            assert_reply!(doc, unasked, status);
        }
        answer_some().await;
        (0..5).for_each(|_| drop(doc.push("phx_answer", ok(&json!(0), 1))));
        assert_eq!(scene.socket.closed().await, CloseCode::POLICY);
    }
}

#[tokio::test(start_paused = true)]
async fn an_answer_needs_no_space_in_a_full_mailbox() {
    for options in [MountOptions::new().with_max_mailbox_messages(0), MountOptions::new().with_max_waiting_bytes(1)] {
        let scene = Scene::start_with(Config::new(), options, json!({})).await;
        let doc = scene.join("doc:1").await;
        doc.push("ask", json!({}));
        let refused = doc.push("waits", json!({}));
        assert_reply!(doc, refused, "error", { "reason": "busy" });
        let large = "x".repeat(100_000);
        doc.answer("q", Reply::ok(&large)).await;
        assert_eq!(scene.notes().await, [json!(large).to_string()]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_question_times_out_while_the_server_does_not_read() {
    let scene = Scene::start().await;
    let doc = scene.join("doc:1").await;
    doc.push("push_and_ask", json!({}));
    let id = next_id(&doc).await;
    let (large, mut last) = ("x".repeat(1 << 20), None);
    for _ in 0..20 {
        last = Some(doc.push("waits", json!({ "large": large })));
        scene.settle().await;
    }
    doc.push("phx_answer", ok(&id, true));
    scene.endpoint.run(tokio::time::sleep(Duration::from_secs(11))).await;
    assert_eq!(scene.notes().await, ["the client did not answer within 5s"; 2]);
    assert_reply!(doc, last.unwrap(), "ok", { "handled": "waits" });
}

#[tokio::test(start_paused = true)]
async fn a_route_that_never_asks_keeps_both_events_for_itself() {
    let scene = Scene::start().await;
    let (doc, other) = (scene.join("doc:1").await, scene.join("other:1").await);
    doc.push("ask", json!({}));
    let own = other.push("phx_answer", ok(&next_id(&doc).await, 1));
    assert_reply!(other, own, "ok", { "handled": "phx_answer" });
    let own = other.push("phx_ask", json!({}));
    assert_reply!(other, own, "ok", { "handled": "phx_ask" });
    other.broadcast_from("phx_ask", json!({ "id": "own" }));
    assert_eq!(next_id(&other).await, "own");
}

#[tokio::test(start_paused = true)]
async fn a_late_answer_does_not_end_a_typed_channel_on_a_node_that_has_not_asked() {
    let typed = Scene::start().await.join("typed:1").await;
    let (late, ping) = (typed.push("phx_answer", ok(&json!(1), 1)), typed.push("Ping", json!({})));
    assert_reply!(typed, late, "ok");
    assert_reply!(typed, ping, "ok");
}

#[tokio::test(start_paused = true)]
async fn the_kit_answers_null_for_a_reply_without_a_payload() {
    let scene = Scene::start().await;
    let doc = scene.join("doc:1").await;
    scene.ask();
    doc.answer("q", Reply::status("ok")).await;
    assert_eq!(scene.notes().await, ["null"]);
}
