//! A shared board with cards and live cursors, saved in SQLite. Open the address that it prints, in two windows.
//!
//!     cargo run -p wingbeat --example board --features rooms -- board.sqlite
//!
//! Several nodes share the file and a broker, which needs the feature `nats`, `redis` or `postgres`. Stop one of the
//! nodes: its cards stay, and the others go on.
//!
//!     PORT=4001 cargo run -p wingbeat --example board --features rooms,redis -- board.sqlite redis://127.0.0.1
//!     PORT=4002 cargo run -p wingbeat --example board --features rooms,redis -- board.sqlite redis://127.0.0.1
//!
//! A script can add a card through any node. The card gets the nearest free place:
//!
//!     curl localhost:4000/cards/lunch --json '{"text": "Lunch is here", "colour": "green", "at": [80, 80]}'
//!
//! Start reading at `room.rs`. There is no login: everybody who reaches the server can change the board.

mod cards;
mod limits;
mod room;
pub(crate) mod store;

use axum::extract::{Path, State};
use axum::http::{StatusCode, header};
use axum::routing::{get, post};
use axum::{Json, Router};
use wingbeat::Drain;
use wingbeat::prelude::*;
use wingbeat::rooms::{self, RoomChannel, RoomOptions, WithRoom};

use cards::Change;
use limits::{Card, Id};
use room::{Board, Call};
use store::Store;

/// The only board. With a pattern such as `board:*`, each topic would have its own.
const TOPIC: &str = "board:team";

/// The files of the page: path, content type, content.
const PAGE: [(&str, &str, &str); 6] = [
    ("/", "text/html", include_str!("page/index.html")),
    ("/board.css", "text/css", include_str!("page/board.css")),
    ("/board.js", "text/javascript", include_str!("page/board.js")),
    ("/cards.js", "text/javascript", include_str!("page/cards.js")),
    ("/cursors.js", "text/javascript", include_str!("page/cursors.js")),
    ("/replica.js", "text/javascript", include_str!("page/replica.js")),
];

/// Anybody may connect.
pub(crate) struct GuestSocket;

impl Socket for GuestSocket {
    type State = Store;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<RoomChannel<Self, Board>>(TOPIC);
    }

    async fn connect(_: &Params, _: &ConnectInfo<Store>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

pub(crate) fn endpoint(config: Config, store: Store) -> Endpoint<Store> {
    let endpoint = Endpoint::new(config).with_state(store);
    endpoint.with_room::<Board>(TOPIC, RoomOptions::new()).socket::<GuestSocket>("/socket")
}

fn router(endpoint: EndpointHandle) -> Router {
    let mut router = Router::new().route("/cards/{id}", post(add_card));
    for (path, kind, content) in PAGE {
        let policy = "default-src 'self'; img-src data:";
        let headers = [(header::CONTENT_TYPE, kind), (header::CONTENT_SECURITY_POLICY, policy)];
        router = router.route(path, get((headers, content)));
    }
    router.with_state(endpoint)
}

/// Calls the room, on whichever node it is. If no node has it, this one loads it.
async fn add_card(
    State(endpoint): State<EndpointHandle>,
    Path(id): Path<Id>,
    Json(card): Json<Card>,
) -> Result<StatusCode, (StatusCode, String)> {
    let call = Call::Edit { id: None, card: id, change: Change::Add(card) };
    match rooms::call::<Board>(&endpoint, TOPIC, call).await {
        Ok(_) => Ok(StatusCode::NO_CONTENT),
        Err(refusal) => Err((StatusCode::CONFLICT, refusal.as_reason().unwrap_or_default())),
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    wingbeat::log::init();
    let mut arguments = std::env::args().skip(1);
    let file = arguments.next().ok_or("expected the arguments SQLITE_FILE [BROKER_URL]")?;
    if file.starts_with('-') {
        println!("Usage: board SQLITE_FILE [BROKER_URL]");
        return Ok(());
    }
    let store = Store::open(&file).map_err(|error| format!("cannot open {file}: {error}"))?;
    let endpoint = wingbeat::with_broker(endpoint(Config::from_env()?, store), arguments.next().as_deref())?;
    let app = router(endpoint.handle());
    let running = endpoint.start(app)?;
    let address = running.local_addr();
    // At Ctrl-C or SIGTERM, the drain saves the board and lets another node take it.
    let drained = running.drain_at_signal(Drain::default())?;
    println!("listening on http://{address}");
    drained.await;
    Ok(())
}
