//! An assistant that asks before it acts, and runs each approved action once. Open the address that it prints, send a
//! message, and then copy the address into a second tab, close the tab, or kill the server.
//!
//!     cargo run -p assistant -- assistant.sqlite
//!
//! Several nodes share the file and a broker: NATS, Redis or PostgreSQL. Stop one, and the other takes over.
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

/// The files of the page: path, content type, content.
const PAGE: [(&str, &str, &str); 4] = [
    ("/", "text/html", include_str!("page/index.html")),
    ("/assistant.css", "text/css", include_str!("page/assistant.css")),
    ("/assistant.js", "text/javascript", include_str!("page/assistant.js")),
    ("/transcript.js", "text/javascript", include_str!("page/transcript.js")),
];

fn endpoint(config: Config, store: Store) -> Endpoint<Store> {
    // Tabs see a change only once it's saved, so the room saves without a delay.
    let options = RoomOptions::new().with_save_after(Duration::ZERO).with_save_before_reply(true);
    let endpoint = Endpoint::new(config).with_state(store);
    endpoint.with_room::<Conversation>(TOPICS, options).socket::<User>("/socket")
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
    let store = Store::open(&file).map_err(|error| format!("cannot open {file}: {error}"))?;
    let endpoint = wingbeat::with_broker(endpoint(Config::from_env()?, store), arguments.next().as_deref())?;
    let running = endpoint.start(router())?;
    let address = running.local_addr();
    let drained = running.drain_at_signal(Drain::default())?;
    println!("listening on http://{address}");
    drained.await;
    Ok(())
}
