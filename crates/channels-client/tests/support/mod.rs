//! A Phoenix server that a test controls. Clients connect to it through streams in memory, because tokio's paused clock
//! does not wait for data in network sockets.

#[path = "../../../client/tests/support/mod.rs"]
mod peer;

use serde_json::{Value, json};
use tokio::io::{AsyncWriteExt as _, DuplexStream, duplex};
use tokio::sync::mpsc;
use wingbeat_channels_client::{ClientSocketOptions, Delays, Socket};

pub(crate) use peer::{Log, Peer, outages, read_request};

/// Accepts the connections of a client.
pub(crate) struct Server(mpsc::Receiver<DuplexStream>);

impl Server {
    /// A server, and options with which a client connects to it. There is no jitter, so tests know when something
    /// happens.
    pub(crate) fn start() -> (Self, ClientSocketOptions) {
        let (arrive, arrivals) = mpsc::channel(16);
        let options = ClientSocketOptions::default()
            .with_reconnect(Delays::reconnect().with_jitter(0.0))
            .with_rejoin(Delays::rejoin().with_jitter(0.0))
            .with_dialer(move || {
                let arrive = arrive.clone();
                async move {
                    let (ours, theirs) = duplex(1 << 20);
                    // After the server is dropped, connections fail.
                    arrive.send(theirs).await.map_err(std::io::Error::other)?;
                    Ok(ours)
                }
            });
        (Self(arrivals), options)
    }

    /// A server with one client that has just connected.
    pub(crate) async fn with_client() -> (Self, Client, Socket) {
        let (mut server, options) = Self::start();
        let socket = connect(options);
        let client = server.accept().await;
        (server, client, socket)
    }

    pub(crate) async fn accept(&mut self) -> Client {
        Client(Peer::accept(self.0.recv().await.unwrap()).await)
    }

    /// The next connection, without a response to its handshake.
    pub(crate) async fn next_stream(&mut self) -> DuplexStream {
        self.0.recv().await.unwrap()
    }
}

pub(crate) fn connect(options: ClientSocketOptions) -> Socket {
    Socket::connect("ws://phoenix.test/socket", options).unwrap()
}

/// A connected client, from the side of the server.
pub(crate) struct Client(pub(crate) Peer<DuplexStream>);

impl Client {
    /// The next message: `[join_ref, ref, topic, event, payload]`.
    pub(crate) async fn recv(&mut self) -> [Value; 5] {
        let text = self.0.recv_text().await;
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{text}: {error}"))
    }

    /// The next message must be this event.
    pub(crate) async fn expect(&mut self, expected: &str) -> [Value; 5] {
        let message = self.recv().await;
        assert_eq!(message[3], expected, "{message:?}");
        message
    }

    pub(crate) async fn send(&mut self, message: Value) {
        self.0.send_text(&message.to_string()).await;
    }

    pub(crate) async fn reply(&mut self, to: &[Value; 5], status: &str, response: Value) {
        let [join_ref, message_ref, topic, ..] = to;
        self.send(json!([join_ref, message_ref, topic, "phx_reply", { "response": response, "status": status }])).await;
    }

    /// Accepts the next join, and returns its ref and payload.
    pub(crate) async fn accept_join(&mut self) -> (Value, Value) {
        let join = self.expect("phx_join").await;
        self.reply(&join, "ok", json!({})).await;
        let [join_ref, .., payload] = join;
        (join_ref, payload)
    }
}

/// Reads a request and answers it. `head` is the status and any headers.
pub(crate) async fn respond(stream: &mut DuplexStream, head: &str, body: &str) {
    read_request(stream).await;
    let response = format!("HTTP/1.1 {head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(response.as_bytes()).await.unwrap();
}

/// The body with which a server opens a long-poll session.
pub(crate) const NEW_SESSION: &str = r#"{"status":410,"token":"t"}"#;
