//! A running proxy, and clients and servers for both of its ends. Tests wait for the recording, not for a time.

use std::net::SocketAddr;

use crate::proxy::{Proxy, ProxyOptions};
use crate::record::{Connection, Frame};
use crate::recorder::{Recorder, RecorderOptions};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use wingbeat_transport::{Config, Context, Handler, Message, Running, Server, SocketOptions, not_found};
use wingbeat_websocket::handshake::{
    ClientHandshake, ClientOptions, HeadLimits, UpgradeRequest, WebSocketUri, parse_head, write_response_head,
};

/// A proxy that runs until this value is dropped.
pub(crate) struct RunningProxy {
    pub(crate) address: SocketAddr,
    pub(crate) recorder: Recorder,
    task: JoinHandle<()>,
}

impl RunningProxy {
    /// Starts a proxy to `target`.
    pub(crate) async fn to(target: &str) -> Self {
        Self::with(target, ProxyOptions::default()).await
    }

    pub(crate) async fn with(target: &str, options: ProxyOptions) -> Self {
        Self::recorded(target, options, RecorderOptions::default()).await
    }

    pub(crate) async fn recorded(target: &str, options: ProxyOptions, recorded: RecorderOptions) -> Self {
        let recorder = Recorder::new(recorded);
        let proxy = Proxy::bind("127.0.0.1:0", target.parse().unwrap(), recorder.clone(), options).await.unwrap();
        let address = proxy.local_addr();
        Self { address, recorder, task: tokio::spawn(proxy.serve()) }
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("ws://{}{path}", self.address)
    }

    /// Waits until `is_so` returns `true` for the only connection.
    pub(crate) async fn until(&self, is_so: impl Fn(&Connection) -> bool) -> Connection {
        let mut follower = self.recorder.follow();
        loop {
            if let Some(connection) = self.recorder.connections().pop().filter(&is_so) {
                return connection;
            }
            follower.ready().await;
            follower.take(usize::MAX);
        }
    }

    /// Waits until the only connection has ended. Returns it with all its frames.
    pub(crate) async fn ended(&self) -> (Connection, Vec<Frame>) {
        let connection = self.until(|connection| connection.end.is_some()).await;
        let frames = self.recorder.frames(connection.id, 1, usize::MAX);
        (connection, frames)
    }
}

impl Drop for RunningProxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Echo;

impl Handler for Echo {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        let _ = cx.send(message);
    }
}

/// A server that echoes messages at `/echo`.
pub(crate) fn echo(options: SocketOptions) -> Running {
    let config = Config::default().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    Server::new(config).handler("/echo", options, |_| Ok(Echo)).start(not_found()).unwrap()
}

/// Opens a listener and returns it with its URL.
pub(crate) async fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("ws://{}", listener.local_addr().unwrap());
    (listener, url)
}

/// Reads an HTTP head up to its blank line, and nothing after it.
pub(crate) async fn read_head(stream: &mut TcpStream) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
    String::from_utf8(head).unwrap()
}

/// Accepts the next connection of `listener` and its handshake. The test does the rest.
pub(crate) async fn accept(listener: &TcpListener) -> TcpStream {
    let (mut stream, _) = listener.accept().await.unwrap();
    let head = read_head(&mut stream).await;
    let (request, _) = parse_head(head.as_bytes(), HeadLimits::DEFAULT).unwrap().unwrap();
    let parts = request.into_parts().0;
    let mut answer = Vec::new();
    write_response_head(&UpgradeRequest::parse(&parts).unwrap().accept(None).unwrap(), &mut answer);
    stream.write_all(&answer).await.unwrap();
    stream
}

/// Connects to `url` and does the handshake. The test does the rest.
pub(crate) async fn open(url: &str) -> TcpStream {
    let uri = WebSocketUri::parse(url).unwrap();
    let handshake = ClientHandshake::new(&uri, *b"the sample nonce", ClientOptions::default()).unwrap();
    let mut stream = TcpStream::connect((uri.host(), uri.port())).await.unwrap();
    stream.write_all(handshake.request()).await.unwrap();
    assert!(read_head(&mut stream).await.starts_with("HTTP/1.1 101 "));
    stream
}

/// Opens a WebSocket through `proxy`. Returns the client's and the server's stream.
pub(crate) async fn both_ends(proxy: &RunningProxy, listener: &TcpListener) -> (TcpStream, TcpStream) {
    let url = proxy.url("/");
    tokio::join!(open(&url), accept(listener))
}

/// Reads exactly `count` bytes.
pub(crate) async fn read(stream: &mut TcpStream, count: usize) -> Vec<u8> {
    let mut bytes = vec![0; count];
    stream.read_exact(&mut bytes).await.unwrap();
    bytes
}
