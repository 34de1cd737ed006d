//! An axum application with WebSockets: channels at `/socket`, and a plain WebSocket at `/echo`.
//!
//!     cargo run -p wingbeat --example axum
//!
//! axum accepts connections, routes requests and applies its layers. When a request opens a WebSocket, its connection
//! moves from axum to a worker thread of Wingbeat.

use axum::Router;
use axum::extract::{Path, State};
use axum::response::Response;
use axum::routing::{any, get, post};
use wingbeat::Running;
use wingbeat::phoenix::events;
use wingbeat::prelude::*;
use wingbeat::transport::{Drain, WebSocketUpgrade};

/// Anybody may connect and join any topic.
struct GuestSocket;

impl Socket for GuestSocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<ChatChannel>("chat:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct ChatChannel;

impl Channel for ChatChannel {
    type Socket = GuestSocket;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, event: RawEvent, cx: &mut Context<Self>) -> Outcome {
        // The client chooses the name, and must not forge an event of the protocol or of `announce`.
        if events::is_reserved(&event.event) || event.event == "announcement" {
            return Outcome::reason("this event is reserved");
        }
        match cx.try_broadcast(&event.event, event.payload) {
            Ok(()) => Outcome::NoReply,
            Err(error) => Outcome::reason(error),
        }
    }
}

/// Opens a plain WebSocket, without channels, which sends each message back.
async fn echo(upgrade: WebSocketUpgrade) -> Response {
    upgrade.on_upgrade(async |mut socket| {
        while let Some(message) = socket.recv().await {
            let _ = socket.send(message.as_message()).await;
        }
    })
}

/// Broadcasts the body of an ordinary HTTP request to a topic.
async fn announce(State(wingbeat): State<EndpointHandle>, Path(name): Path<String>, message: String) {
    let _ = wingbeat.broadcast(format!("chat:{name}"), "announcement", json!({ "message": message }));
}

/// Starts the endpoint. Returns the application, and the handle that shuts it down.
pub(crate) fn application() -> Result<(Router, Running), Error> {
    let endpoint = Endpoint::new(Config::from_env()?).socket::<GuestSocket>("/socket");
    let app = Router::new()
        .route("/", get(|| async { "hello" }))
        .route("/chats/{name}", post(announce))
        .route("/echo", any(echo))
        .with_state(endpoint.handle());
    endpoint.attach(app)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    wingbeat::log::init();
    let (app, running) = application()?;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:4000").await?;
    let running = running.with_axum(axum::serve(listener, app));
    // Ctrl-C or SIGTERM closes all WebSockets with 1012, after which clients reconnect. The drain then waits for their
    // callbacks, and for axum's last responses.
    running.drain_at_signal(Drain::default())?.await;
    Ok(())
}
