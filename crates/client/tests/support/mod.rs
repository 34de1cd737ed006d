//! A server that the test plays step by step, built on the project's protocol core in the server's role.

#![allow(dead_code, reason = "each test uses a part of it")]

pub(crate) mod outages;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tracing::Level;
use tracing::subscriber::DefaultGuard;
use wingbeat_testkit::LogBuffer;
use wingbeat_websocket::handshake::{HeadLimits, UpgradeRequest, parse_head, write_response_head};
use wingbeat_websocket::{CloseCode, CloseFrame, Connection, Limits, Received, Role};

/// The server's end of a client's connection.
pub(crate) struct Peer<S> {
    pub(crate) stream: S,
    connection: Connection,
    input: Vec<u8>,
    /// The client's handshake request.
    pub(crate) request: http::Request<()>,
}

impl Peer<TcpStream> {
    /// Accepts the next connection of `listener` and its WebSocket handshake.
    pub(crate) async fn accept_on(listener: &TcpListener) -> Self {
        Self::accept(listener.accept().await.unwrap().0).await
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Peer<S> {
    /// Reads the handshake request and accepts it.
    pub(crate) async fn accept(stream: S) -> Self {
        Self::try_accept(stream).await.expect("the client hung up")
    }

    /// Returns `None` if the client drops the connection during the handshake.
    pub(crate) async fn try_accept(mut stream: S) -> Option<Self> {
        let (request, input) = try_read_request(&mut stream).await?;
        let parts = request.into_parts().0;
        let upgrade = UpgradeRequest::parse(&parts).unwrap();
        let mut answer = Vec::new();
        write_response_head(&upgrade.accept(None).unwrap(), &mut answer);
        stream.write_all(&answer).await.ok()?;
        Some(Self::after_handshake(stream, http::Request::from_parts(parts, ()), input))
    }

    /// `input` are the bytes that followed the request.
    pub(crate) fn after_handshake(stream: S, request: http::Request<()>, input: Vec<u8>) -> Self {
        let connection = Connection::new(Role::Server, Limits::DEFAULT.with_max_message_bytes(10_000_000));
        Self { stream, connection, input, request }
    }

    /// Returns the next message or control frame of the client, or `None` once it has closed the TCP connection.
    pub(crate) async fn recv(&mut self) -> Option<Received<'static>> {
        loop {
            let mut output = Vec::new();
            let (used, received) = self.connection.handle_input(&mut self.input, &mut output).unwrap();
            let received = received.map(Received::into_owned);
            self.input.drain(..used);
            if !output.is_empty() {
                // After its Close frame, a client may have closed the TCP connection.
                let _ = self.stream.write_all(&output).await;
            }
            if received.is_some() {
                return received;
            }
            if !matches!(self.stream.read_buf(&mut self.input).await, Ok(1..)) {
                return None;
            }
        }
    }

    /// Skips control frames and returns the next message, which must be text.
    pub(crate) async fn recv_text(&mut self) -> String {
        loop {
            match self.recv().await {
                Some(Received::Text(text)) => return text.into_owned(),
                Some(Received::Ping(_) | Received::Pong(_)) => {}
                other => panic!("expected a text, got {other:?}"),
            }
        }
    }

    pub(crate) async fn send_text(&mut self, text: &str) {
        self.try_send_text(text).await.unwrap();
    }

    /// Fails if the client has closed or dropped the connection.
    pub(crate) async fn try_send_text(&mut self, text: &str) -> std::io::Result<()> {
        let mut output = Vec::new();
        self.connection.send_text(text, &mut output).map_err(std::io::Error::other)?;
        self.stream.write_all(&output).await
    }

    pub(crate) async fn close(&mut self, code: u16, reason: &str) {
        let frame = CloseFrame::new(CloseCode::new(code).unwrap(), reason);
        self.say(|connection, output| connection.close(Some(frame), output)).await;
    }

    pub(crate) async fn say(&mut self, say: impl FnOnce(&mut Connection, &mut Vec<u8>)) {
        let mut output = Vec::new();
        say(&mut self.connection, &mut output);
        self.stream.write_all(&output).await.unwrap();
    }
}

/// Reads a request head. Also returns the bytes that were read beyond it.
pub(crate) async fn read_request<S: AsyncRead + Unpin>(stream: &mut S) -> (http::Request<()>, Vec<u8>) {
    try_read_request(stream).await.expect("the client hung up")
}

async fn try_read_request<S: AsyncRead + Unpin>(stream: &mut S) -> Option<(http::Request<()>, Vec<u8>)> {
    let (limits, mut input) = (HeadLimits::DEFAULT.with_max_bytes(1 << 16).with_max_target_bytes(1 << 15), Vec::new());
    loop {
        if stream.read_buf(&mut input).await.unwrap() == 0 {
            return None;
        }
        if let Some((request, used)) = parse_head(&input, limits).unwrap() {
            return Some((request, input.split_off(used)));
        }
    }
}

/// Opens a listener and returns it with its URL.
pub(crate) async fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("ws://{}/socket", listener.local_addr().unwrap());
    (listener, url)
}

/// Returns a URL that refuses connections. The socket does not listen, and keeps its port from other tests.
pub(crate) fn refuse() -> (TcpSocket, String) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let url = format!("ws://{}/socket", socket.local_addr().unwrap());
    (socket, url)
}

/// The log output of a test's thread.
#[derive(Clone, Default)]
pub(crate) struct Log(LogBuffer);

impl Log {
    /// Collects log entries up to `level` until the guard is dropped.
    pub(crate) fn listen(&self, level: Level) -> DefaultGuard {
        // `tracing` caches whether a call site is enabled. Without a global subscriber, a thread of another test could
        // disable a call site permanently.
        let everywhere = tracing_subscriber::fmt().with_max_level(Level::TRACE).with_writer(std::io::sink);
        let _ = tracing::subscriber::set_global_default(everywhere.finish());
        let subscriber = tracing_subscriber::fmt().with_max_level(level).with_ansi(false);
        tracing::subscriber::set_default(subscriber.with_writer(self.0.writer()).finish())
    }

    pub(crate) fn text(&self) -> String {
        self.0.text()
    }
}
