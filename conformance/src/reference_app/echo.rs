//! `GET /echo`: a raw WebSocket that sends each message back, for suites that test frames. `/extractor` does the same
//! with a loop that an axum handler opens. Both accept context takeover; `/echo-without-takeover` compresses as the
//! default configuration does.

use axum::Router;
use axum::routing::any;
use wingbeat_transport::options::CheckOrigin;
use wingbeat_transport::{
    Context, DeflateConfig, Handler, Message, Server, SocketOptions, WebSocket, WebSocketUpgrade,
};
use wingbeat_websocket::Limits;

/// The largest message, and the largest frame. Suites send 16 MiB.
const MAX_BYTES: usize = 32 << 20;

/// The maximum number of fragments in a message. Suites split 4 MiB into fragments of 64 bytes.
const MAX_FRAGMENTS: u32 = 1 << 17;

/// The maximum number of queued answers. Suites may read slowly.
const MAX_WAITING: usize = 1 << 16;

struct Echo;

impl Handler for Echo {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        // `send` fails only if the connection is closing.
        let _ = cx.send(message);
    }
}

async fn echo(mut socket: WebSocket) {
    while let Some(message) = socket.recv().await {
        let _ = socket.send(message.as_message()).await;
    }
}

pub(super) fn mount(server: Server) -> Server {
    let without_takeover = options().with_deflate(DeflateConfig::DEFAULT);
    server.handler("/echo", options(), |_| Ok(Echo)).handler("/echo-without-takeover", without_takeover, |_| Ok(Echo))
}

pub(super) fn routes() -> Router {
    let open = async |upgrade: WebSocketUpgrade| upgrade.with_options(options()).on_upgrade(echo);
    Router::new().route("/extractor", any(open))
}

fn options() -> SocketOptions {
    let limits = Limits::DEFAULT
        .with_max_frame_bytes(MAX_BYTES)
        .with_max_message_bytes(MAX_BYTES)
        .with_max_fragments(MAX_FRAGMENTS);
    SocketOptions::default()
        .with_limits(limits)
        .with_idle_timeout(None)
        .with_keep_alive(None)
        .with_deflate(DeflateConfig::DEFAULT.with_server_takeover(true).with_client_takeover(true))
        .with_max_output(2 * MAX_BYTES, MAX_WAITING)
        .with_check_origin(CheckOrigin::Any)
}
