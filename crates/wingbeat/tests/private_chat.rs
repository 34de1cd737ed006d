//! A private chat that combines what the manual teaches: a JWT login, presence, history, a mute list and a logout.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Deserialize;
use wingbeat::History;
use wingbeat::jwt::{self, Verifier};
use wingbeat::prelude::*;
use wingbeat::testing::*;

const SECRET: &str = "a secret of the tests, long enough for HS256";
const HOUR: Duration = Duration::from_hours(1);
const TOPIC: &str = "chat:ann+bob";

#[derive(Deserialize)]
struct Claims {
    sub: String,
}

#[derive(PartialEq)]
struct UserSocket {
    user: String,
}

impl Socket for UserSocket {
    type State = Verifier;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Chat>("chat:*");
    }

    async fn connect(_: &Params, cx: &ConnectInfo<Verifier>) -> Result<Self, Refusal> {
        let token = cx.state().verify::<Claims>(cx.auth_token()).await?;
        cx.login(&token.validity, Self { user: token.claims.sub })
    }

    fn id(&self) -> Option<String> {
        Some(self.user.clone())
    }
}

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Push {
    Say { text: String },
    Mute { user: String },
}

/// A topic with a history can't intercept, so the page applies the mute list.
struct Chat {
    muted: BTreeSet<String>,
}

impl Channel for Chat {
    type Socket = UserSocket;
    type In = Push;

    async fn join(topic: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let user = cx.socket().user.clone();
        if !topic.subtopic().split('+').any(|member| member == user) {
            return Err(Refusal::reason("private"));
        }
        cx.join_presence(user, json!({})).await?;
        Ok(Self { muted: BTreeSet::new() }.into())
    }

    async fn handle_in(&mut self, push: Push, cx: &mut Context<Self>) -> Outcome {
        match push {
            Push::Say { text } => cx.broadcast("said", json!({ "from": cx.socket().user, "text": text })),
            Push::Mute { user } => {
                self.muted.insert(user);
                cx.push("muted", json!({ "users": self.muted }));
            }
        }
        Outcome::ok(())
    }
}

fn token(user: &str) -> String {
    jwt::sign(SECRET, &json!({ "sub": user, "sid": "1" }), HOUR).expect("a token")
}

#[tokio::test(start_paused = true)]
async fn a_chat_keeps_its_state_through_an_unknown_event_and_a_renewal_until_the_logout() {
    let endpoint = Endpoint::new(Config::new()).with_state(Verifier::from_secret(SECRET).unwrap());
    let endpoint = endpoint.with_history("chat:*", History::new()).with_revocations(HOUR).with_revocations_in_memory();
    let endpoint = TestEndpoint::start(endpoint.socket::<UserSocket>("/socket"));
    let connect = async |token: &str| endpoint.connecting::<UserSocket>().auth_token(token).await;

    let bob = connect(&token("bob")).await.unwrap();
    let (_, bobs_chat) = bob.join(TOPIC, json!({})).await.unwrap();
    let push = bobs_chat.push("say", json!({ "text": "Hello" }));
    assert_reply!(bobs_chat, push, "ok");
    assert!(connect(&token("cleo")).await.unwrap().join(TOPIC, json!({})).await.is_err());

    let ann = connect(&token("ann")).await.unwrap();
    let (_, chat) = ann.join(TOPIC, json!({ "phx_history": { "last": 10 } })).await.unwrap();
    assert_push!(chat, "said", { "from": "bob", "text": "Hello" });
    assert_push!(chat, "presence_state", { "bob": {} });

    chat.push("mute", json!({ "user": "bob" }));
    assert_push!(chat, "muted", { "users": ["bob"] });
    let push = chat.push("wave", json!({}));
    assert_reply!(chat, push, "error", { "reason": "unknown event" });
    let renewed = token("ann");
    ann.reauth(json!({}), Some(&renewed)).await.unwrap();
    chat.push("mute", json!({ "user": "ann" }));
    assert_push!(chat, "muted", { "users": ["ann", "bob"] });

    endpoint.run(endpoint.handle().revoke_session("ann", "1")).await.unwrap();
    ann.closed().await;
    assert!(connect(&renewed).await.is_err());
}
