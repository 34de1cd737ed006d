//! Echo clients for test suites, one for each of our client APIs.

use std::time::Duration;

use wingbeat_client::callback::{Client, ClientContext, Disconnected, End, Next, Options, Reason, Target, start};
use wingbeat_client::{
    Compression, ConnectOptions, DeflateConfig, Limits, Message, OwnedMessage, TlsOptions, WebSocket, WebSocketOptions,
};

/// The timeout for answers. It is long, because a suite may first write its reports, or run a long case with another
/// client.
const TIMEOUT: Duration = Duration::from_mins(2);

/// Test suites send messages of 16 MiB in one frame, and of 4 MiB in fragments of 64 bytes.
const LIMITS: Limits =
    Limits::DEFAULT.with_max_frame_bytes(32 << 20).with_max_message_bytes(32 << 20).with_max_fragments(1 << 17);

/// Offers context takeover. The server may decline it; the suite tests both.
const DEFLATE: DeflateConfig = DeflateConfig::DEFAULT.with_server_takeover(true).with_client_takeover(true);

fn options() -> ConnectOptions {
    let mut options = ConnectOptions::default().with_limits(LIMITS).with_deflate(DEFLATE).with_keep_alive(None);
    let socket: &mut WebSocketOptions = &mut options.socket;
    (socket.handshake_timeout, socket.write_timeout) = (TIMEOUT, TIMEOUT);
    // Accepts any certificate, because the test suite on this machine creates its own.
    options.with_tls(TlsOptions::system().danger_accept_any_certificate())
}

/// Connects a [`WebSocket`] and echoes every message until the server closes the connection. Returns the last message.
///
/// # Errors
/// The connection could not be opened.
pub async fn echo(url: &str) -> Result<Option<OwnedMessage>, Reason> {
    let connected = WebSocket::connect(url, &options()).await;
    let mut socket = connected.map_err(|error| Reason::Failed(error.into()))?;
    let mut last = None;
    while let Some(message) = socket.recv().await {
        // `feed_with` fails only after a Close, when no echo is needed.
        let _ = socket.feed_with(message.as_message(), Compression::Always);
        last = Some(message);
    }
    Ok(last)
}

/// The same as [`echo`], with the client with callbacks.
///
/// # Errors
/// The connection could not be opened.
pub async fn echo_back(url: &str) -> Result<(), End> {
    let handle = start(CallbackEcho, Target::new(url, options()), Options::default()).await?;
    handle.ended().await;
    Ok(())
}

struct CallbackEcho;

impl Client for CallbackEcho {
    type Info = ();

    fn handle_message(&mut self, message: Message<'_>, cx: &mut ClientContext<'_>) {
        let _ = cx.send_with(message, Compression::Always);
    }

    async fn handle_disconnect(&mut self, _: &Disconnected, _: &mut Target) -> Next {
        Next::Stop
    }
}
