//! Each of our Rust clients, and the ways to use a plain WebSocket.

use std::future::ready;

use clap::ValueEnum;
use http::Uri;
use serde::Deserialize;
use serde_json::json;
use wingbeat_channels_client::{ClientSocketOptions, Socket};
use wingbeat_client::callback::{self, Client, ClientContext, Disconnected, Next, Options, Target};
use wingbeat_client::connection::{Connection, ConnectionOptions, Protocols};
use wingbeat_client::{
    CloseCode, ConnectOptions, DialOptions, Message, PersistentWebSocket, TlsOptions, WebSocket, WebSocketEvent,
};

use crate::feed::{Feed, Pace};
use crate::{Failure, exit, print};

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum ClientChoice {
    /// A `WebSocket` that only receives.
    Receiver,
    /// A `WebSocket` that only sends, and so little that its output never blocks.
    Sender,
    /// A `WebSocket` that only sends, and so much that its output soon blocks.
    Uploader,
    /// A `WebSocket` that receives one message, and closes with 1000 when standard input ends.
    Closer,
    Persistent,
    Callbacks,
    /// A `WebSocket` on a `Connection` with HTTP/1.1.
    Upgraded,
    Channels,
}

pub(crate) async fn run(client: ClientChoice, url: String) -> Result<(), Failure> {
    let options = ConnectOptions::default().with_tls(TlsOptions::system().danger_accept_any_certificate());
    match client {
        ClientChoice::Receiver => receive(WebSocket::connect(&url, &options).await?).await,
        ClientChoice::Sender => send(WebSocket::connect(&url, &options).await?, Pace::Light).await,
        ClientChoice::Uploader => send(WebSocket::connect(&url, &options).await?, Pace::Busy).await,
        ClientChoice::Closer => {
            let mut socket = WebSocket::connect(&url, &options).await?;
            print(socket.recv().await.ok_or("expected a message")?.as_message());
            std::io::read_to_string(std::io::stdin())?;
            socket.close(CloseCode::NORMAL, "");
            receive(socket).await;
        }
        ClientChoice::Persistent => persistent(Target::new(url, options)).await,
        ClientChoice::Callbacks => {
            exit(callback::start(Printer, Target::new(url, options), Options::default()).await?.ended().await);
        }
        ClientChoice::Upgraded => {
            let uri: Uri = url.parse()?;
            let origin = url.trim_end_matches(uri.path()).replacen("ws", "http", 1);
            let shared = ConnectionOptions::default().with_dial(options.dial).with_protocols(Protocols::Http1);
            let (connection, _events) = Connection::open(&origin, shared)?;
            receive(connection.websocket(uri.path(), &options.socket).await?).await;
        }
        ClientChoice::Channels => channels(&url, options.dial).await?,
    }
    Ok(())
}

async fn receive(mut socket: WebSocket) {
    while let Some(message) = socket.recv().await {
        print(message.as_message());
    }
    exit(socket.outcome());
}

async fn send(mut socket: WebSocket, pace: Pace) {
    let mut feed = Feed::new(pace);
    while socket.send(Message::Text(&feed.next().await)).await.is_ok() {}
    exit(socket.outcome());
}

async fn persistent(target: Target) {
    let mut socket = PersistentWebSocket::new(move || ready(Ok(target.clone())));
    while let Some(event) = socket.recv().await {
        match event {
            WebSocketEvent::Connected => {}
            WebSocketEvent::Message(message) => print(message.as_message()),
            WebSocketEvent::Disconnected(reason) => exit(reason),
        }
    }
}

struct Printer;

impl Client for Printer {
    type Info = ();

    fn handle_message(&mut self, message: Message<'_>, _: &mut ClientContext<'_>) {
        print(message);
    }

    async fn handle_disconnect(&mut self, _: &Disconnected, _: &mut Target) -> Next {
        Next::Stop
    }
}

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Event {
    Tick { text: String },
}

async fn channels(url: &str, dial: DialOptions) -> Result<(), Failure> {
    let mut options = ClientSocketOptions::default();
    options.connect.dial = dial;
    let socket = Socket::connect(url, options)?;
    socket.on_close(|end| exit(end));
    let channel = socket.channel("feed", json!({}));
    let mut events = channel.events::<Event>();
    channel.join().await?;
    while let Some(event) = events.recv().await {
        let Event::Tick { text } = event?;
        print(Message::Text(&text));
    }
    Ok(())
}
