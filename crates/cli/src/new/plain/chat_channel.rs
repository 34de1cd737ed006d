//! A chat channel that broadcasts each shout to everyone in the topic.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use wingbeat::prelude::*;

use crate::user_socket::{User, UserSocket};

/// One user's subscription to one topic.
pub struct ChatChannel;

/// The events that a client can push, with their payloads.
#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub enum ChatEvent {
    Ping(Value),
    Shout { id: String, message: String },
}

/// The events that the server sends, with their payloads.
#[derive(Serialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Heard {
    Shout {
        id: String,
        from: String,
        message: String,
    },
}

impl Channel for ChatChannel {
    type Socket = UserSocket;
    type In = ChatEvent;

    async fn join(
        topic: &Topic,
        _: Payload,
        cx: &mut Context<Self>,
    ) -> Result<Joined<Self>, Refusal> {
        if !is_authorized(&cx.socket().user, topic.subtopic()) {
            return Err(Refusal::reason("this topic belongs to somebody else"));
        }
        let reply = json!({ "name": cx.socket().user.name });
        Ok(Joined::with(Self, reply))
    }

    async fn handle_in(&mut self, event: ChatEvent, cx: &mut Context<Self>) -> Outcome {
        match event {
            // Replies to the client.
            ChatEvent::Ping(payload) => Outcome::ok(payload),
            // Broadcasts to everyone in the topic.
            ChatEvent::Shout { id, message } => shout(&id, message, cx),
        }
    }
}

/// The page sends a message again if it gets no reply, so this ignores an ID that it has seen.
fn shout(id: &str, message: String, cx: &Context<ChatChannel>) -> Outcome {
    let name = &cx.socket().user.name;
    let shout = Heard::Shout {
        id: id.to_owned(),
        from: name.clone(),
        message,
    };
    let send = || cx.endpoint().broadcast_event(cx.topic().clone(), shout);
    match cx.state().once(name, id, send) {
        Ok(()) => Outcome::ok(json!({})),
        Err(error) => Outcome::reason(error),
    }
}

/// Anyone can join the lobby. Every other topic is private to the user it is named after.
fn is_authorized(user: &User, subtopic: &str) -> bool {
    subtopic == "lobby" || subtopic == user.name
}

#[cfg(test)]
mod tests {
    use wingbeat::prelude::*;
    use wingbeat::testing::{
        TestEndpoint, TestSocket, assert_broadcast, assert_push, assert_reply, refute_push,
    };

    use crate::user_socket::{self, User, UserSocket};

    fn endpoint() -> TestEndpoint {
        TestEndpoint::start(crate::endpoint(Config::new()))
    }

    async fn connect(endpoint: &TestEndpoint, name: &str) -> TestSocket {
        let user = User {
            name: name.to_owned(),
        };
        let token = user_socket::sign(endpoint.handle().tokens(), &user).unwrap();
        let connecting = endpoint.connecting::<UserSocket>();
        connecting.auth_token(&token).await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn strangers_do_not_come_in() {
        let endpoint = endpoint();
        let connecting = || endpoint.connecting::<UserSocket>();
        assert!(connecting().await.is_err());
        assert!(connecting().auth_token("made up").await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn topics_of_others_are_closed() {
        let ada = connect(&endpoint(), "ada").await;
        assert!(ada.join("chat:lobby", json!({})).await.is_ok());
        assert!(ada.join("chat:ada", json!({})).await.is_ok());
        assert!(ada.join("chat:bob", json!({})).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn a_ping_is_answered() {
        let ada = connect(&endpoint(), "ada").await;
        let (_, lobby) = ada.join("chat:lobby", json!({})).await.unwrap();
        let ping = lobby.push("ping", json!({ "hello": "there" }));
        assert_reply!(lobby, ping, "ok", { "hello": "there" });
    }

    #[tokio::test(start_paused = true)]
    async fn a_shout_is_heard_by_all() {
        let endpoint = endpoint();
        let ada = connect(&endpoint, "ada").await;
        let bob = connect(&endpoint, "bob").await;
        let (_, adas) = ada
            .subscribe_and_join("chat:lobby", json!({}))
            .await
            .unwrap();
        let (_, bobs) = bob.join("chat:lobby", json!({})).await.unwrap();
        adas.push("shout", json!({ "id": "1", "message": "good evening" }));
        assert_broadcast!(adas, "shout", { "from": "ada", "message": "good evening" });
        assert_push!(adas, "shout", { "from": "ada" });
        assert_push!(bobs, "shout", { "from": "ada", "message": "good evening" });
    }

    #[tokio::test(start_paused = true)]
    async fn a_retry_is_confirmed_but_not_heard_again() {
        let ada = connect(&endpoint(), "ada").await;
        let (_, lobby) = ada.join("chat:lobby", json!({})).await.unwrap();
        for id in ["1", "1", "2"] {
            let shout = lobby.push("shout", json!({ "id": id, "message": "hello" }));
            assert_reply!(lobby, shout, "ok");
        }
        assert_push!(lobby, "shout", { "id": "1" });
        assert_push!(lobby, "shout", { "id": "2" });
        refute_push!(lobby, "shout");
    }

    #[tokio::test(start_paused = true)]
    async fn a_wrong_payload_is_answered_with_an_error() {
        let ada = connect(&endpoint(), "ada").await;
        let (_, lobby) = ada.join("chat:lobby", json!({})).await.unwrap();
        let shout = lobby.push("shout", json!({ "id": "1", "message": 5 }));
        assert_reply!(lobby, shout, "error", { "reason": "invalid payload" });
        lobby.push("shout", json!({ "id": "2", "message": "still here" }));
        assert_push!(lobby, "shout", { "message": "still here" });
    }
}
