//! A socket that verifies a token, a chat channel, a raw handler, and a client for each. The example starts the server
//! on a free port, prints what the clients receive, and ends:
//!
//!     cargo run -p wingbeat --example tour --features client

use std::net::SocketAddr;

use serde::Deserialize;
use wingbeat::channels_client::{self, ClientSocketOptions};
use wingbeat::client::{self, OwnedMessage};
use wingbeat::prelude::*;
use wingbeat::token::VerifyOptions;
use wingbeat::transport::{self, Handler, Message, SocketOptions};

type BoxError = Box<dyn std::error::Error>;

/// The socket: one connection of a user. Without a valid token, the server refuses the connection.
#[derive(PartialEq)]
struct UserSocket {
    name: String,
}

impl Socket for UserSocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<ChatChannel>("chat:*");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        let token = cx.tokens().verify_dated("user", params.get("token"), VerifyOptions::DEFAULT)?;
        cx.login(&token.validity, Self { name: token.data })
    }

    fn id(&self) -> Option<String> {
        Some(format!("users:{}", self.name))
    }
}

/// The channel: one user in one topic.
struct ChatChannel;

/// The events of the chat, in both directions.
#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Event {
    Say { text: String },
}

impl Channel for ChatChannel {
    type Socket = UserSocket;
    type In = Event;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, Event::Say { text }: Event, cx: &mut Context<Self>) -> Outcome {
        cx.broadcast("say", json!({ "text": format!("{} says {text}", cx.socket().name) }));
        Outcome::ok(json!({}))
    }
}

/// The raw handler: a plain WebSocket without topics, which is open to everybody.
struct Echo;

impl Handler for Echo {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut transport::Context<'_>) {
        let _ = cx.send(message);
    }
}

/// Starts the server. Also returns a token for Ada, as your login would after it has checked her password.
pub(crate) fn start() -> Result<(wingbeat::Running, String), BoxError> {
    let endpoint = Endpoint::new(Config::new().with_listen(SocketAddr::from(([127, 0, 0, 1], 0))))
        .socket::<UserSocket>("/socket")
        .with_server(|server| server.handler("/echo", SocketOptions::default(), |_| Ok(Echo)));
    let token = endpoint.handle().tokens().sign("user", &"Ada")?;
    Ok((endpoint.start(not_found())?, token))
}

/// The client of the socket and the channel: it logs in, joins, pushes, and returns the text of the broadcast.
pub(crate) async fn chat(server: SocketAddr, token: &str) -> Result<String, BoxError> {
    let options = ClientSocketOptions::default().with_params(json!({ "token": token }));
    let socket = channels_client::Socket::connect(&format!("ws://{server}/socket"), options)?;
    let channel = socket.channel("chat:lobby", json!({}));
    let mut events = channel.events::<Event>();
    channel.join().await?;
    channel.push("say", json!({ "text": "hello" })).await?;
    let Event::Say { text } = events.recv().await.ok_or("the channel has ended")??;
    Ok(text)
}

/// The client of the raw handler: it sends a message, and returns the answer.
pub(crate) async fn echo(server: SocketAddr) -> Result<String, BoxError> {
    let mut socket = client::connect(&format!("ws://{server}/echo")).await?;
    socket.send(Message::Text("hello")).await?;
    match socket.recv().await {
        Some(OwnedMessage::Text(text)) => Ok(text),
        other => Err(format!("expected a text message, found {other:?}").into()),
    }
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let (running, token) = start()?;
    let server = running.local_addr();
    if let Err(refusal) = client::connect(&format!("ws://{server}/socket/websocket?token=forged")).await {
        println!("socket, with a forged token: {refusal}");
    }
    println!("channel: {}", chat(server, &token).await?);
    println!("handler: {}", echo(server).await?);
    Ok(())
}
