//! The smallest chat: a socket, a channel and a page.
//!
//!     cargo run -p wingbeat --example hello

use axum::{Router, response::Html, routing::get};
use wingbeat::prelude::*;

struct Guest; // one connection

impl Socket for Guest {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Chat>("chat:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self) // or check a token
    }
}

struct Chat; // one client in one topic

impl Channel for Chat {
    type Socket = Guest;
    type In = RawEvent; // or your serde enum

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, event: RawEvent, cx: &mut Context<Self>) -> Outcome {
        cx.broadcast("shout", event.payload);
        Outcome::ok(json!({}))
    }
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    wingbeat::log::init();
    let app: Router = Router::new().route("/", get(async || Html(include_str!("page.html"))));
    Endpoint::new(Config::from_env()?).socket::<Guest>("/socket").serve_until_signal(app).await
}
