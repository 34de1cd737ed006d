//! Helpers for these tests: servers that send fixed bytes, and the result of a client that only receives.

use std::sync::Arc;
use std::time::Duration;

use http::Request;
use http::header::SEC_WEBSOCKET_ACCEPT;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::time::timeout;
use wingbeat_client::callback::{Client, ClientContext, Disconnected, End, Next, Options, Reason, Target, spawn};
use wingbeat_client::{
    ConnectError, ConnectOptions, Limits, Message, OwnedMessage, Received, WebSocket, WebSocketEnd, WebSocketOptions,
};
use wingbeat_websocket::handshake::UpgradeRequest;
use wingbeat_websocket::{Connection, Role};

use crate::support::read_request;

/// How long a test waits for a client to end: longer than all timeouts of the client together.
const PATIENCE: Duration = Duration::from_mins(20);

/// The start of an accepting response. The test adds more header lines or the blank line.
pub(crate) const ACCEPTED_HEAD: &str = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: {accept}\r\n";

/// The client under test.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    /// [`WebSocket`], with `recv` in a loop.
    Driven,
    /// The callback client.
    Callback,
}

/// The result of a client that only receives.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) messages: Vec<OwnedMessage>,
    pub(crate) end: Result<WebSocketEnd, Arc<ConnectError>>,
}

impl Kind {
    pub(crate) const BOTH: [Self; 2] = [Self::Driven, Self::Callback];

    /// Connects and receives until the connection ends. Does not reconnect.
    pub(crate) async fn listen(self, url: &str, options: &ConnectOptions) -> Outcome {
        let outcome = async {
            match self {
                Self::Driven => match WebSocket::connect(url, options).await {
                    Ok(socket) => listen(socket).await,
                    Err(error) => Outcome { messages: Vec::new(), end: Err(Arc::new(error)) },
                },
                Self::Callback => {
                    let (ear, mut messages) = mpsc::unbounded_channel();
                    let handle = spawn(Listener(ear), Target::new(url, options.clone()), Options::default());
                    let end = match handle.ended().await {
                        End::Stopped(Reason::Closed(closed)) => Ok(closed),
                        End::Stopped(Reason::Failed(error)) => Err(error),
                        end => panic!("no callback panics: {end}"),
                    };
                    Outcome { messages: std::iter::from_fn(|| messages.try_recv().ok()).collect(), end }
                }
            }
        };
        timeout(PATIENCE, outcome).await.unwrap_or_else(|_| panic!("{self:?} waits for ever"))
    }
}

/// Opens a WebSocket on `stream` and receives until it ends.
pub(crate) async fn listen_on(stream: impl wingbeat_client::Io, options: &WebSocketOptions) -> Outcome {
    let outcome = async {
        match WebSocket::open(stream, "ws://test", options).await {
            Ok(socket) => listen(socket).await,
            Err(error) => Outcome { messages: Vec::new(), end: Err(Arc::new(error)) },
        }
    };
    timeout(PATIENCE, outcome).await.expect("it waits for ever")
}

async fn listen(mut socket: WebSocket) -> Outcome {
    let mut messages = Vec::new();
    while let Some(message) = socket.recv().await {
        messages.push(message);
    }
    Outcome { messages, end: Ok(socket.closed().await.clone()) }
}

struct Listener(mpsc::UnboundedSender<OwnedMessage>);

impl Client for Listener {
    type Info = ();

    fn handle_message(&mut self, message: Message<'_>, _: &mut ClientContext<'_>) {
        let _ = self.0.send(message.into());
    }

    async fn handle_disconnect(&mut self, _: &Disconnected, _: &mut Target) -> Next {
        Next::Stop
    }
}

/// Reads the request and sends a response with [`reply`].
pub(crate) async fn answer<S>(stream: &mut S, head: &str, frames: &[u8]) -> std::io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let request = read_request(stream).await.0;
    reply(stream, request, head, frames).await
}

/// Sends `head` and then `frames`. Replaces `{accept}` in `head` by the value that belongs to the client's key.
pub(crate) async fn reply<S>(stream: &mut S, request: Request<()>, head: &str, frames: &[u8]) -> std::io::Result<()>
where
    S: AsyncWrite + Unpin,
{
    let upgrade = UpgradeRequest::parse(&request.into_parts().0).expect("our own request");
    let agreed = upgrade.accept(None).expect("no subprotocol");
    let accept = agreed.headers()[SEC_WEBSOCKET_ACCEPT].to_str().expect("Base64");
    stream.write_all(&[head.replace("{accept}", accept).as_bytes(), frames].concat()).await?;
    stream.flush().await
}

/// Returns what the client sends, up to its Close frame or the end of the connection.
pub(crate) async fn receive_all<S: AsyncRead + Unpin>(stream: &mut S) -> Vec<Received<'static>> {
    let mut connection = Connection::new(Role::Server, Limits::DEFAULT);
    let (mut input, mut messages) = (Vec::new(), Vec::new());
    while matches!(stream.read_buf(&mut input).await, Ok(1..)) {
        while let (used, Some(received)) = connection.handle_input(&mut input, &mut Vec::new()).expect("our own frames")
        {
            messages.push(received.into_owned());
            input.drain(..used);
            if connection.is_done() {
                return messages;
            }
        }
    }
    messages
}
