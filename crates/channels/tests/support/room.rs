//! The socket and the channel of many tests. The topic decides how a join ends, and the event what the channel does.
//! `tests/model.rs` predicts the replies to some events, so change both together.

use serde_json::json;
use wingbeat_channels::{
    Channel, ConnectInfo, Context, Info, Joined, Outcome, Params, Payload, RawEvent, Reason, Refusal, Reply, Routes,
    Socket, Topic,
};

use super::App;

pub struct RoomSocket {
    params: Params,
}

impl Socket for RoomSocket {
    type State = App;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room>("room:*");
        routes.channel::<Room>("exact");
        routes.channel::<Never>("exactly*");
        // Never used, because the route before it matches first.
        routes.channel::<Room>("exactly:shadowed");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<App>) -> Result<Self, Refusal> {
        match params.get("why") {
            Some("") => return Err(Refusal::plain()),
            Some("panic") => panic!("asked for"),
            Some(why) => return Err(Refusal::reason(why)),
            None => {}
        }
        if params.get("slow").is_some() {
            wait_at_gate(cx.state()).await;
        }
        if let Some(token) = params.get("token") {
            let user: u64 = cx.tokens().verify("user socket", token)?;
            assert_eq!(user, 7);
        }
        Ok(Self { params: params.clone() })
    }

    fn id(&self) -> Option<String> {
        self.params.get("uid").map(|uid| format!("users:{uid}"))
    }
}

/// Waits at the gate.
async fn wait_at_gate(app: &App) {
    app.gate.acquire().await.expect("never closed").forget();
}

pub struct Room;

pub struct Welcome;

fn event_of(payload: &Payload) -> String {
    payload.parse::<serde_json::Value>().expect("JSON")["event"].as_str().expect("an event").into()
}

fn bytes() -> Payload {
    Payload::Binary((&[1_u8, 2][..]).into())
}

impl Channel for Room {
    type Socket = RoomSocket;
    type In = RawEvent;

    async fn join(topic: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        match topic.subtopic() {
            "deny" => return Err(Refusal::reason("unauthorized")),
            "deny_plainly" => return Err(Refusal::plain()),
            "crash" => panic!("asked for"),
            "params" => return Ok(Joined::with(Self, json!({ "params": payload.parse::<serde_json::Value>()? }))),
            "whoami" => return Ok(Joined::with(Self, json!({ "id": cx.socket_id(), "params": cx.socket().params }))),
            "welcome" => cx.handle().info(Welcome).expect("the worker lives"),
            "slow" | "slow_end" if payload.as_json() != Some("{\"fast\":1}") => wait_at_gate(cx.state()).await,
            "slow_welcome" => {
                cx.handle().info(Welcome).expect("the worker lives");
                wait_at_gate(cx.state()).await;
            }
            "slow_deny" => {
                wait_at_gate(cx.state()).await;
                return Err(Refusal::reason("unauthorized"));
            }
            "slow_crash" => {
                wait_at_gate(cx.state()).await;
                panic!("asked for");
            }
            _ => {}
        }
        Ok(Self.into())
    }

    async fn handle_in(&mut self, RawEvent { event, payload }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        match event.as_str() {
            "echo" => Outcome::ok(payload),
            "slow_echo" => {
                wait_at_gate(cx.state()).await;
                Outcome::ok(payload)
            }
            "slow_crash" => {
                wait_at_gate(cx.state()).await;
                panic!("asked for")
            }
            "maybe" => Reply::with("maybe", payload).into(),
            "ok" => Reply::status("ok").into(),
            "fail" => Outcome::error(json!({ "reason": "no" })),
            "silent" => Outcome::NoReply,
            "push" => {
                cx.push("pushed", payload);
                Outcome::NoReply
            }
            "push_and_reply" => {
                cx.push("first", json!({}));
                cx.broadcast("second", json!({}));
                cx.push("third", json!({}));
                Outcome::ok(json!("fourth"))
            }
            "bytes" => Outcome::ok(bytes()),
            "push_bytes" => {
                cx.push("pushed", bytes());
                Outcome::NoReply
            }
            "shout" => {
                cx.broadcast("shout", payload);
                Outcome::NoReply
            }
            "from" => {
                cx.broadcast_from("from", payload);
                Outcome::NoReply
            }
            "try_shout" => match cx.try_broadcast("shout", payload) {
                Ok(()) => Outcome::NoReply,
                Err(error) => Outcome::error(json!({ "reason": error.to_string() })),
            },
            "try_broadcast" => match cx.try_broadcast(&event_of(&payload), json!({})) {
                Ok(()) => Outcome::NoReply,
                Err(error) => Outcome::error(json!({ "reason": error.to_string() })),
            },
            "broadcast" => {
                cx.broadcast(&event_of(&payload), json!({}));
                Outcome::NoReply
            }
            "later" => {
                let (socket_ref, gate) = (cx.socket_ref(), cx.state().gate.clone());
                tokio::spawn(async move {
                    gate.acquire().await.expect("never closed").forget();
                    // Ignore errors, because the server may have stopped before the gate opened.
                    let _ = socket_ref.reply(Reply::ok(json!({ "n": 1 })));
                    let _ = socket_ref.reply(Reply::ok(json!({ "n": 2 })));
                });
                Outcome::NoReply
            }
            "inform" => {
                cx.handle().info(payload).expect("the worker lives");
                Outcome::NoReply
            }
            "inform_ref" => {
                cx.handle().info("socket_ref").expect("the worker lives");
                Outcome::NoReply
            }
            "stop" => Outcome::stop(Reason::Normal),
            "stop_reply" => Outcome::stop_with(Reason::Shutdown, Reply::ok(json!({ "bye": true }))),
            "stop_weird" => Outcome::stop_with(Reason::Other("weird".into()), Reply::ok(json!({ "bye": true }))),
            "disconnect_me" => {
                let id = cx.socket_id().expect("an id").to_owned();
                cx.endpoint().disconnect(&id).expect("the workers live");
                Outcome::NoReply
            }
            other => panic!("no clause for {other}"),
        }
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Outcome {
        let info = match info.take::<Welcome>() {
            Ok(Welcome) => {
                cx.push("welcome", json!({ "topic": cx.topic().as_str() }));
                return Outcome::NoReply;
            }
            Err(info) => info,
        };
        match info.take::<Payload>() {
            Ok(payload) => cx.push("informed", payload),
            Err(_) => drop(cx.socket_ref()),
        }
        Outcome::NoReply
    }

    async fn terminate(&mut self, reason: Reason, cx: &mut Context<Self>) {
        if cx.topic().subtopic() == "slow_end" {
            wait_at_gate(cx.state()).await;
        }
        if cx.topic().subtopic() == "bye" {
            cx.push("bye", json!({}));
        }
        let _ = cx.state().log.send(format!("{} {reason}", cx.topic()));
    }
}

/// A channel that must never be joined.
pub struct Never;

impl Channel for Never {
    type Socket = RoomSocket;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Err(Refusal::reason("never"))
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}
