//! A chat for the characters of a game, in an axum application. Guests may connect, but not join.
//!
//!     cargo run -p wingbeat --example chat
//!
//! and in a browser's console: `const { Socket } = await import("/wingbeat.js")`.

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use serde::Deserialize;
use wingbeat::prelude::*;
use wingbeat::token::VerifyOptions;

/// The state that all connections share.
struct App {
    max_message_chars: usize,
}

/// One client: a character, or a guest.
#[derive(PartialEq)]
struct CharacterSocket {
    character_id: Option<u64>,
}

impl Socket for CharacterSocket {
    type State = App;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<ChatChannel>("chat:*");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<App>) -> Result<Self, Refusal> {
        let Some(token) = params.get("token") else {
            return Ok(Self { character_id: None }); // a guest
        };
        let token = cx.tokens().verify_dated("character socket", token, VerifyOptions::DEFAULT)?;
        cx.login(&token.validity, Self { character_id: Some(token.data) })
    }

    fn id(&self) -> Option<String> {
        self.character_id.map(|id| format!("characters:{id}"))
    }
}

/// One character in one topic.
struct ChatChannel {
    character_id: u64,
}

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Said {
    Broadcast { message: String },
}

impl Channel for ChatChannel {
    type Socket = CharacterSocket;
    type In = Said;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let character_id = cx.socket().character_id.ok_or(Refusal::reason("character required"))?;
        Ok(Self { character_id }.into())
    }

    async fn handle_in(&mut self, Said::Broadcast { message }: Said, cx: &mut Context<Self>) -> Outcome {
        if message.chars().count() > cx.state().max_message_chars {
            return Outcome::reason("message too long");
        }
        cx.broadcast("broadcast", json!({ "message": message, "from": self.character_id }));
        Outcome::NoReply
    }
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    wingbeat::log::init();
    let wingbeat = Endpoint::new(Config::from_env()?)
        .with_state(App { max_message_chars: 500 })
        .socket::<CharacterSocket>("/socket");
    let app = axum::Router::new()
        .route("/", get(async || "a chat: connect to /socket"))
        .route("/token/{id}", post(token))
        .route("/kick/{id}", post(kick))
        .with_state(wingbeat.handle());
    wingbeat.serve_until_signal(app).await
}

/// Returns a token for any character. This is only an example: a real application must authenticate the user first.
async fn token(State(endpoint): State<EndpointHandle>, Path(id): Path<u64>) -> String {
    endpoint.tokens().sign("character socket", &id).map(|token| token.to_string()).unwrap_or_default()
}

async fn kick(State(endpoint): State<EndpointHandle>, Path(id): Path<u64>) -> StatusCode {
    match endpoint.disconnect(&format!("characters:{id}")) {
        Ok(()) => StatusCode::NO_CONTENT,
        Err(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}
