//! A gateway in an axum application. It connects each client to another WebSocket server, and passes messages and close
//! codes on in both directions.
//!
//! Start the example `echo`, run `cargo run -p wingbeat --example gateway --features client`, and connect a client to
//! `ws://127.0.0.1:4001/gateway`.

use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::any;
use wingbeat::transport::{CloseCode, Config, Drain, Error, Server, WebSocket, WebSocketUpgrade};

async fn gateway(upgrade: WebSocketUpgrade, State(url): State<String>) -> Response {
    upgrade.on_upgrade(async move |client| match wingbeat::client::connect(&url).await {
        Ok(upstream) => bridge(client, upstream).await,
        Err(_) => client.close(CloseCode::BAD_GATEWAY, "cannot reach the upstream server"),
    })
}

async fn bridge(mut client: WebSocket, mut upstream: wingbeat::client::WebSocket) {
    // If a send fails, go on: `recv` returns that side's last messages, and then `None`.
    loop {
        tokio::select! {
            message = client.recv() => match message {
                Some(message) => _ = upstream.send(message.as_message()).await,
                None => {
                    let end = client.closed().await;
                    upstream.close(unless_lost(end.code, CloseCode::GOING_AWAY), &end.reason);
                    upstream.closed().await; // writes the Close, and waits for the answer
                    return;
                }
            },
            message = upstream.recv() => match message {
                Some(message) => _ = client.send(message.as_message()).await,
                None => {
                    let end = upstream.closed().await;
                    client.close(unless_lost(end.code, CloseCode::BAD_GATEWAY), &end.reason);
                    return;
                }
            },
        }
    }
}

fn unless_lost(code: CloseCode, instead: CloseCode) -> CloseCode {
    if code == CloseCode::ABNORMAL { instead } else { code }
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
