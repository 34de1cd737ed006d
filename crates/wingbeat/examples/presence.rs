//! Shows who is in a topic, and the status of each user:
//!
//!     cargo run -p wingbeat --example presence
//!
//! and in a browser's console, at http://127.0.0.1:4000/:
//!
//!     const { Socket, Presence } = await import("/wingbeat.js");
//!     const socket = new Socket("/socket", { params: { user: "ann" } });
//!     const channel = socket.channel("chat:lobby"), presence = new Presence(channel);
//!     presence.onSync(() => console.log(presence.list((user, { metas: [{ status }] }) => `${user} is ${status}`)));
//!     socket.connect(), channel.join();
//!     channel.push("status", { status: "busy" });

use std::time::Duration;

use axum::extract::{Path, State};
use axum::routing::get;
use serde::Deserialize;
use wingbeat::channels::PresenceOptions;
use wingbeat::prelude::*;

/// One connection of a user, who may have several open tabs. This is only an example: a real application must check who
/// the user is.
struct UserSocket {
    user: String,
}

impl Socket for UserSocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<ChatChannel>("chat:*");
    }

    async fn connect(params: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        let user = params.get("user").ok_or(Refusal::reason("who are you?"))?;
        Ok(Self { user: user.to_owned() })
    }
}

/// One tab in one topic.
struct ChatChannel;

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Said {
    Status { status: String },
}

impl Channel for ChatChannel {
    type Socket = UserSocket;
    type In = Said;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        cx.join_presence(cx.socket().user.clone(), json!({ "status": "here" })).await?;
        Ok(Self.into())
    }

    async fn handle_in(&mut self, Said::Status { status }: Said, cx: &mut Context<Self>) -> Outcome {
        let user = cx.socket().user.clone();
        match cx.update(user, json!({ "status": status })) {
            Ok(_) => Outcome::ok(json!({})),
            Err(error) => Outcome::reason(error),
        }
    }
}

/// Creates the endpoint. A user who disconnects stays present for five seconds, so a short interruption is not visible.
pub(crate) fn endpoint(config: Config) -> Endpoint {
    let presence = PresenceOptions::new().with_linger(Duration::from_secs(5));
    Endpoint::new(config).socket::<UserSocket>("/socket").with_presence("chat:*", presence)
}

/// Returns the number of users in a topic, also to clients that have not joined it.
async fn count(State(endpoint): State<EndpointHandle>, Path(name): Path<String>) -> String {
    endpoint.presence_count(&format!("chat:{name}")).keys.to_string()
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    wingbeat::log::init();
    let wingbeat = endpoint(Config::from_env()?);
    let app = axum::Router::new()
        .route("/", get(async || "topics with people in them: connect to /socket"))
        .route("/chats/{name}/count", get(count))
        .with_state(wingbeat.handle());
    wingbeat.serve_until_signal(app).await
}
