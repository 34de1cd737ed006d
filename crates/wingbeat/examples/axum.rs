//! An axum application with WebSockets: channels at `/socket`, and a raw handler at `/echo`.
//!
//!     cargo run -p wingbeat --example axum
//!
//! axum accepts connections, routes requests and applies its layers. When a request opens a WebSocket, its connection
//! moves from axum to a worker thread of Wingbeat.

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use wingbeat::Running;
use wingbeat::phoenix::events;
use wingbeat::prelude::*;
use wingbeat::transport::{self, Drain, Handler, Message, SocketOptions};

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

/// A raw handler, without channels. It sends each message back.
struct Echo;

impl Handler for Echo {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut transport::Context<'_>) {
        let _ = cx.send(message);
    }
}

/// Broadcasts the body of an ordinary HTTP request to a topic.
async fn announce(State(wingbeat): State<EndpointHandle>, Path(name): Path<String>, message: String) {
    let _ = wingbeat.broadcast(format!("chat:{name}"), "announcement", json!({ "message": message }));
}

/// Returns the application, its endpoint, and the handle that closes its WebSockets.
pub(crate) fn application() -> Result<(Router, EndpointHandle, Running), Error> {
    let endpoint = Endpoint::new(Config::from_env()?)
        .socket::<GuestSocket>("/socket")
        .with_server(|server| server.handler("/echo", SocketOptions::default(), |_| Ok(Echo)));
    let handle = endpoint.handle();
    let (sockets, running) = endpoint.router()?;
    let pages = Router::new().route("/", get(|| async { "hello" })).route("/chats/{name}", post(announce));
    Ok((pages.merge(sockets).with_state(handle.clone()), handle, running))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    wingbeat::log::init();
    let (application, handle, running) = application()?;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:4000").await?;
    // axum stops after the WebSockets have closed: over HTTP/2 it would wait for them.
    let workers = running.workers().clone();
    let serving = axum::serve(listener, application).with_graceful_shutdown(async move { workers.closed().await });
    handle.spawn(async { drop(serving.await) });
    // Ctrl-C or SIGTERM closes all WebSockets with 1012, after which clients reconnect. The drain then waits for their
    // callbacks, and for the task of axum.
    running.drain_at_signal(Drain::default())?.await;
    Ok(())
}
