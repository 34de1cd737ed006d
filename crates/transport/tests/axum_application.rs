//! An application that was written for axum's WebSockets. Only its imports, its setup, and the lines that receive and
//! send have changed.

use std::error::Error;

use axum::Router;
use axum::extract::{FromRequestParts, Path, State};
use axum::http::{StatusCode, request::Parts};
use axum::response::IntoResponse;
use axum::routing::any;
use futures_util::{SinkExt, StreamExt};
use tokio::net::TcpListener;
use tokio::sync::broadcast;
use wingbeat_testkit::{Background, Peer, upgrade};
use wingbeat_transport::{OwnedMessage as Message, Server, WebSocket, WebSocketUpgrade};

/// The value of the cookie `user`.
struct User(String);

impl<S: Sync> FromRequestParts<S> for User {
    type Rejection = StatusCode;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, StatusCode> {
        let cookies = parts.headers.get("cookie").and_then(|field| field.to_str().ok()).unwrap_or_default();
        let name = cookies.split("; ").find_map(|cookie| cookie.strip_prefix("user="));
        name.map(|name| Self(name.to_owned())).ok_or(StatusCode::UNAUTHORIZED)
    }
}

async fn enter(
    upgrade: WebSocketUpgrade,
    State(lines): State<broadcast::Sender<String>>,
    Path(group): Path<String>,
    User(name): User,
) -> impl IntoResponse {
    upgrade.protocols(["chat"]).on_upgrade(move |socket| chat(socket, lines, format!("{name} in {group}")))
}

async fn chat(socket: WebSocket, lines: broadcast::Sender<String>, author: String) {
    let (mut sender, mut receiver) = socket.split();
    let mut subscription = lines.subscribe();
    let sending = tokio::spawn(async move {
        while let Ok(line) = subscription.recv().await {
            if sender.send(Message::Text(line)).await.is_err() {
                break;
            }
        }
    });
    while let Some(message) = receiver.next().await {
        if let Message::Text(text) = message {
            let _ = lines.send(format!("{author}: {text}"));
        }
    }
    sending.abort();
    let _ = lines.send(format!("{author} has left"));
}

async fn serve(listener: TcpListener) -> Result<(), Box<dyn Error>> {
    let app = Router::new().route("/chat/{group}", any(enter)).with_state(broadcast::Sender::new(16));
    let (mounted, running) = Server::default().into_service()?;
    let app = mounted.attach(app);
    let _stops_with_the_test = crate::support::TestServer::of(running);
    Ok(axum::serve(listener, app).await?)
}

#[test]
fn a_chat_with_state_path_cookie_and_split() {
    let (addr, _server) = Background::listen(|listener| async { serve(listener).await.expect("it serves") });
    assert_eq!(Peer::connect(addr).ask(&upgrade("/chat/a", addr, "")).status, 401);
    let [mut ada, mut bob] = ["ada", "bob"].map(|name| {
        let fields = format!("Cookie: theme=dark; user={name}\r\nSec-WebSocket-Protocol: chat\r\n");
        let mut peer = Peer::connect(addr);
        let response = peer.ask(&upgrade("/chat/the%20lobby", addr, &fields));
        assert_eq!((response.status, response.all("sec-websocket-protocol")), (101, vec!["chat"]));
        peer.send_text("hello");
        assert_eq!(peer.recv_text(), format!("{name} in the lobby: hello"));
        peer
    });
    assert_eq!(ada.recv_text(), "bob in the lobby: hello");
    bob.close(1000, "");
    bob.expect_close(1000);
    drop(bob);
    assert_eq!(ada.recv_text(), "bob in the lobby has left");
}
