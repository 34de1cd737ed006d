//! An AI chat whose streamed answer survives a reload and a deploy. Open the address that it prints, send a message, and
//! reload the page or copy its address into a second tab.
//!
//!     cargo run -p assistant -- assistant.sqlite
//!
//! Several nodes share the file and a broker: NATS, Redis or PostgreSQL. Stop one with Ctrl-C: it finishes its answers first.
//!
//!     PORT=4001 cargo run -p assistant -- assistant.sqlite redis://127.0.0.1
//!     PORT=4002 cargo run -p assistant -- assistant.sqlite redis://127.0.0.1
//!
//! Start reading at `room.rs`. The model is a mock: replace the function in `model.rs` with a real one. There is no login:
//! the server believes the name in `/?user=ada`. `user.rs` says what a real application does instead.

mod model;
mod room;
mod store;
mod turn;
mod user;

use std::time::Duration;

use axum::Router;
use axum::http::header;
use axum::routing::get;
use wingbeat::Drain;
use wingbeat::prelude::*;
use wingbeat::rooms::{RoomOptions, WithRoom};

use room::Conversation;
use store::Store;
use user::User;

/// Each conversation has the topic `conversation:USER:ID`.
const TOPICS: &str = "conversation:*";

/// A drain waits for running answers for three quarters of this time, and then interrupts them. Give the process longer
/// than this to stop.
const DRAIN_TIME: Duration = Duration::from_secs(60);

/// The files of the page: path, content type, content.
const PAGE: [(&str, &str, &str); 4] = [
    ("/", "text/html", include_str!("page/index.html")),
    ("/assistant.css", "text/css", include_str!("page/assistant.css")),
    ("/assistant.js", "text/javascript", include_str!("page/assistant.js")),
    ("/transcript.js", "text/javascript", include_str!("page/transcript.js")),
];

fn endpoint(config: Config, store: Store) -> Endpoint<Store> {
    // A message is saved before it is confirmed. No reply waits for the text of an answer, so that is saved every
    // second.
    let options = RoomOptions::new();
    Endpoint::new(config).with_state(store).with_room::<Conversation>(TOPICS, options).socket::<User>("/socket")
}

fn router() -> Router {
    let mut router = Router::new();
    for (path, kind, content) in PAGE {
        let policy = "default-src 'self'; img-src data:";
        let headers = [(header::CONTENT_TYPE, kind), (header::CONTENT_SECURITY_POLICY, policy)];
        router = router.route(path, get((headers, content)));
    }
    router
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    wingbeat::log::init();
    let mut arguments = std::env::args().skip(1);
    let file = arguments.next().ok_or("expected the arguments SQLITE_FILE [BROKER_URL]")?;
    if file.starts_with('-') {
        println!("Usage: assistant SQLITE_FILE [BROKER_URL]");
        return Ok(());
    }
    let store = Store::open(file)?;
    let endpoint = wingbeat::with_broker(endpoint(Config::from_env()?, store), arguments.next().as_deref())?;
    let running = endpoint.start(router())?;
    let address = running.local_addr();
    let drained = running.drain_at_signal(Drain::default().with_within(DRAIN_TIME))?;
    println!("listening on http://{address}");
    drained.await;
    Ok(())
}
