//! A shared text with Yjs and live cursors, saved in SQLite. Bundle the page once, start the server, and open the
//! address that it prints in two windows.
//!
//!     (cd examples/editor && npm ci && npm run build)
//!     cargo run -p editor -- editor.sqlite
//!
//! Several nodes share the file and a broker: NATS, Redis or PostgreSQL. Stop or kill one of them while you type: each
//! page has the whole text, and sends what the next owner of the room lacks.
//!
//!     PORT=4001 cargo run -p editor -- editor.sqlite redis://127.0.0.1
//!     PORT=4002 cargo run -p editor -- editor.sqlite redis://127.0.0.1
//!
//! The page connects with the npm package `y-phoenix-channel`. Start reading at `room.rs`. There is no login: everybody
//! who reaches the server can change the text.

mod cursors;
mod document;
mod message;
mod room;
mod store;

use std::time::Duration;

use axum::Router;
use axum::http::header;
use axum::routing::get;
use bytes::Bytes;
use wingbeat::Drain;
use wingbeat::prelude::*;
use wingbeat::rooms::{RoomChannel, RoomOptions, WithRoom};

use room::Editor;
use store::Store;

/// The only text. With a pattern such as `text:*`, each topic would have its own.
const TOPIC: &str = "text:team";

/// The script of the page. The server reads it when it starts, so that `cargo build` does not need npm.
const BUNDLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/dist/editor.js");

/// Anybody may connect.
struct GuestSocket;

impl Socket for GuestSocket {
    type State = Store;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<RoomChannel<Self, Editor>>(TOPIC);
    }

    async fn connect(_: &Params, _: &ConnectInfo<Store>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

fn page() -> Result<Router, String> {
    let bundle = std::fs::read(BUNDLE)
        .map_err(|error| format!("cannot read {BUNDLE}: {error}; run `npm ci && npm run build` in examples/editor"))?;
    let mut router = Router::new();
    for (path, kind, content) in [
        ("/", "text/html", Bytes::from(include_str!("../page/index.html"))),
        ("/editor.css", "text/css", Bytes::from(include_str!("../page/editor.css"))),
        ("/editor.js", "text/javascript", Bytes::from(bundle)),
    ] {
        let policy = "default-src 'self'; img-src data:";
        let headers = [(header::CONTENT_TYPE, kind), (header::CONTENT_SECURITY_POLICY, policy)];
        router = router.route(path, get((headers, content)));
    }
    Ok(router)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    wingbeat::log::init();
    let mut arguments = std::env::args().skip(1);
    let file = arguments.next().ok_or("expected the arguments SQLITE_FILE [BROKER_URL]")?;
    if file.starts_with('-') {
        println!("Usage: editor SQLITE_FILE [BROKER_URL]");
        return Ok(());
    }
    let page = page()?;
    let store = Store::open(file)?;
    let endpoint = Endpoint::new(Config::from_env()?).with_state(store);
    // A save writes the whole document, so keystrokes do not wait for one. The page keeps its edits until it gets
    // `saved`.
    let options = RoomOptions::new().with_save_after(Duration::from_secs(1));
    let endpoint = endpoint.with_room::<Editor>(TOPIC, options).socket::<GuestSocket>("/socket");
    let endpoint = wingbeat::with_broker(endpoint, arguments.next().as_deref())?;
    let running = endpoint.start(page)?;
    let address = running.local_addr();
    // At Ctrl-C or SIGTERM, the drain saves the text and lets another node take it.
    let drained = running.drain_at_signal(Drain::default())?;
    println!("listening on http://{address}");
    drained.await;
    Ok(())
}
