//! `room:*`: a channel with one event for each feature. Transcripts and the tests of all clients use these topics and
//! events by name.

use std::marker::PhantomData;
use std::time::Duration;

use serde_json::json;
use wingbeat_channels::{Channel, Context, Info, Joined, Outcome, Payload, RawEvent, Reason, Refusal, Reply, Topic};

use super::clause::{Clause, no_clause};
use super::sockets::AppSocket;

/// The channel of one client in a topic `room:*`.
pub(super) struct Room<S>(PhantomData<S>);

/// The channel sends this message to itself, to push `welcome` after the reply to the join.
struct Welcome;

impl<S: AppSocket> Channel for Room<S> {
    type Socket = S;
    type In = Clause<RawEvent>;

    async fn join(topic: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let room = Self(PhantomData);
        let name = topic.as_str();
        let name = name.strip_prefix("room:").unwrap_or(name);
        let beginning = ["deny", "params", "crashjoin", "slowjoin", "whoami", "welcome"].into_iter();
        match beginning.into_iter().find(|beginning| name.starts_with(beginning)) {
            Some("deny") => return Err(Refusal::reason("unauthorized")),
            Some("params") => return Ok(Joined::with(room, json!({ "params": json(&payload) }))),
            Some("crashjoin") => panic!("this join crashes on purpose"),
            Some("slowjoin") => tokio::time::sleep(Duration::from_millis(400)).await,
            Some("whoami") => return Ok(Joined::with(room, who_am_i(cx))),
            Some("welcome") => cx.handle().info(Welcome).map_err(Refusal::reason)?,
            _ => {}
        }
        Ok(room.into())
    }

    async fn handle_in(&mut self, Clause(event): Clause<RawEvent>, cx: &mut Context<Self>) -> Outcome {
        let Some(RawEvent { event, payload }) = event else { return no_clause() };
        if payload.is_binary() {
            return handle_binary(&event, payload, cx);
        }
        match event.as_str() {
            "echo" => return Outcome::ok(payload),
            // Phoenix pushes and broadcasts only maps.
            "shout" | "shout_ok" | "from" | "push_me" if payload.require_object().is_err() => return no_clause(),
            "shout" => cx.broadcast("shout", payload),
            "shout_ok" => {
                cx.broadcast("shout", payload);
                return Reply::status("ok").into();
            }
            "from" => cx.broadcast_from("from", payload),
            "fail" => return Outcome::error(json!({ "reason": "no" })),
            "reply_ok" => return Reply::status("ok").into(),
            "reply_error" => return Reply::status("error").into(),
            "silent" => {}
            "later" => reply_later(payload, cx),
            "push_me" => cx.push("pushed", payload),
            "ask" => {
                let answer = cx.ask::<serde_json::Value>("question", payload).await;
                return answer.map_or_else(Outcome::reason, |answer| Outcome::ok(json!({ "answer": answer })));
            }
            "crash" => panic!("this channel crashes on purpose"),
            "stop" => return Outcome::stop(Reason::Normal),
            "stop_shutdown" => return Outcome::stop(Reason::Shutdown),
            "stop_reply" => return Outcome::stop_with(Reason::Normal, Reply::ok(json!({ "bye": true }))),
            "disconnect_me" => {
                if let Some(id) = cx.socket_id() {
                    cx.endpoint().disconnect(id).expect("the workers live");
                }
            }
            _ => return no_clause(),
        }
        Outcome::NoReply
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Outcome {
        if info.is::<Welcome>() {
            let topic = cx.topic().as_str().to_owned();
            cx.push("welcome", json!({ "topic": topic }));
        }
        Outcome::NoReply
    }
}

fn handle_binary<S: AppSocket>(event: &str, payload: Payload, cx: &mut Context<Room<S>>) -> Outcome {
    match event {
        "bin" | "echo" => return Outcome::ok(payload),
        "bin_info" => {
            let bytes = payload.as_binary().map(|bytes| &bytes[..]).unwrap_or_default();
            let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            return Outcome::ok(json!({ "size": bytes.len(), "hex": hex }));
        }
        "bin_push" => cx.push("bin_push", payload),
        "bin_shout" => cx.broadcast("bin_shout", payload),
        _ => return no_clause(),
    }
    Outcome::NoReply
}

fn who_am_i<S: AppSocket>(cx: &Context<Room<S>>) -> serde_json::Value {
    let params = cx.socket().params().map(|params| {
        let mut params = json!(params);
        params.as_object_mut().and_then(|params| params.remove("vsn"));
        params
    });
    json!({ "id": cx.socket_id(), "user_id": cx.socket().user_id(), "params": params })
}

/// Replies after 50 ms, from another task.
fn reply_later<S: AppSocket>(payload: Payload, cx: &Context<Room<S>>) {
    let message = cx.socket_ref();
    tokio::spawn(async move {
        tokio::time::sleep(Duration::from_millis(50)).await;
        // `reply` fails if the worker's inbox is full. The client then gets no reply, and has to push again.
        let _ = message.reply(Reply::ok(payload));
    });
}

fn json(payload: &Payload) -> serde_json::Value {
    payload.parse().unwrap_or_default()
}
