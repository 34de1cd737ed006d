//! A gateway in an axum application. It connects each client to another WebSocket server, and passes messages and close
//! codes on in both directions.
//!
//! Start the example `echo`, run `cargo run -p wingbeat --example gateway --features client`, and connect a client to
//! `ws://127.0.0.1:4001/gateway`.

use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::any;
use futures_util::{Sink, SinkExt, Stream, StreamExt};
use wingbeat::client::{EndCause, connect};
use wingbeat::transport::{Cause, CloseCode, Config, Drain, Error, Server, SocketOptions, WebSocket, WebSocketUpgrade};

async fn gateway(upgrade: WebSocketUpgrade, State(url): State<String>) -> Response {
    // After any code but 1000, the server gives up on a client that reads nothing for this long.
    let options = SocketOptions::default().with_close_timeout(Duration::from_secs(120));
    upgrade.with_options(options).on_upgrade(async move |client| match connect(&url).await {
        Ok(upstream) => bridge(client, upstream).await,
        Err(_) => client.close(CloseCode::BAD_GATEWAY, "cannot reach the upstream server"),
    })
}

async fn bridge(client: WebSocket, upstream: wingbeat::client::WebSocket) {
    let (mut to_client, mut from_client) = client.split();
    let (mut to_upstream, mut from_upstream) = upstream.split();
    let has_client_ended = tokio::select! {
        () = pass_on(&mut from_client, &mut to_upstream) => true,
        () = pass_on(&mut from_upstream, &mut to_client) => false,
    };
    let mut client = to_client.reunite(from_client).expect("halves of one socket");
    let mut upstream = to_upstream.reunite(from_upstream).expect("halves of one socket");
    if has_client_ended {
        let end = client.closed().await;
        let code = if end.cause == Cause::Peer { end.code } else { CloseCode::GOING_AWAY };
        upstream.close(code, &end.reason);
        upstream.closed().await; // sends the Close frame and awaits the reply
    } else {
        let end = upstream.closed().await;
        let code = if end.cause == EndCause::Peer { end.code } else { CloseCode::BAD_GATEWAY };
        client.close(code, &end.reason);
    }
}

/// Continues after a failed send because the other direction may still have messages.
async fn pass_on<T>(mut from: impl Stream<Item = T> + Unpin, mut to: impl Sink<T> + Unpin) {
    while let Some(message) = from.next().await {
        let _ = to.send(message).await;
    }
}

pub(crate) fn application(upstream_url: String) -> Router {
    Router::new().route("/gateway", any(gateway)).with_state(upstream_url)
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    wingbeat::log::init();
    let config = Config::default().with_listen(std::net::SocketAddr::from(([127, 0, 0, 1], 4001)));
    let running = Server::new(config).start(application("ws://127.0.0.1:4000/echo".to_owned()))?;
    println!("ws://{}/gateway", running.local_addr());
    running.drain_at_signal(Drain::default())?.await;
    Ok(())
}
