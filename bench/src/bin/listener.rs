//! A client that only receives and counts messages, with each of Wingbeat's clients. The suite reads the printed
//! number, and checks it. For the cells about memory, it opens idle WebSockets instead.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use clap::{Parser, ValueEnum};
use tokio::sync::oneshot;
use wingbeat_bench::load::receive::{EVENT, TOPIC};
use wingbeat_channels_client::{ClientSocketOptions, Socket};
use wingbeat_client::callback::{Client, ClientContext, Disconnected, End, Next, Options, Target, start};
use wingbeat_client::{ConnectOptions, DeflateConfig, Message, OwnedMessage, Received, WebSocket};

/// Connects, receives until the server closes the connection, and prints the number of messages.
#[derive(Parser)]
struct Arguments {
    /// The client to use.
    #[arg(long)]
    client: ClientApi,
    /// The address of the server.
    #[arg(long)]
    connect: SocketAddr,
}

#[derive(Clone, Copy, ValueEnum)]
enum ClientApi {
    /// `WebSocket` with `take_received`.
    Websocket,
    /// The client with callbacks.
    Callback,
    /// The channels client, with a callback for the event.
    Channels,
    /// Opens one compressing `WebSocket` after another, until the process is ended. Each has one message echoed.
    Idle,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let Arguments { client, connect } = Arguments::parse();
    let url = format!("ws://{connect}/");
    let count = match client {
        ClientApi::Websocket => receive_messages(&url).await?,
        ClientApi::Callback => receive_callbacks(&url).await?,
        ClientApi::Channels => receive_events(&url).await?,
        ClientApi::Idle => return open_idle(&url).await,
    };
    println!("{count} messages");
    Ok(())
}

async fn open_idle(url: &str) -> Result<(), Box<dyn Error>> {
    // The server decides about context takeover.
    let deflate = DeflateConfig::DEFAULT.with_client_takeover(true).with_server_takeover(true);
    let options = ConnectOptions::default().with_deflate(deflate);
    let text = r#"{"user":"ada","text":"good day"}"#.repeat(128);
    let mut sockets = Vec::new();
    loop {
        let mut socket = WebSocket::connect(url, &options).await?;
        socket.send(Message::Text(&text)).await?;
        if !matches!(socket.recv().await, Some(OwnedMessage::Text(echo)) if echo == text) {
            return Err("the server has not echoed the message".into());
        }
        sockets.push(socket);
    }
}

async fn receive_messages(url: &str) -> Result<u64, Box<dyn Error>> {
    let mut socket = WebSocket::connect(url, &ConnectOptions::default()).await?;
    let mut count = 0;
    while socket.ready().await {
        while let Some(received) = socket.take_received() {
            count += u64::from(matches!(received, Received::Text(_) | Received::Binary(_)));
        }
    }
    Ok(count)
}

/// Counts messages, and sends the count when the client ends.
struct MessageCounter {
    count: u64,
    told: Option<oneshot::Sender<u64>>,
}

impl Client for MessageCounter {
    type Info = ();

    fn handle_message(&mut self, _: Message<'_>, _: &mut ClientContext<'_>) {
        self.count += 1;
    }

    async fn handle_disconnect(&mut self, _: &Disconnected, _: &mut Target) -> Next {
        Next::Stop
    }

    fn terminate(&mut self, _: &End) {
        if let Some(told) = self.told.take() {
            let _ = told.send(self.count);
        }
    }
}

async fn receive_callbacks(url: &str) -> Result<u64, Box<dyn Error>> {
    let (told, count) = oneshot::channel();
    start(MessageCounter { count: 0, told: Some(told) }, url, Options::default())
        .await
        .map_err(|end| end.to_string())?;
    Ok(count.await?)
}

async fn receive_events(url: &str) -> Result<u64, Box<dyn Error>> {
    let socket = Socket::connect(url, ClientSocketOptions::default())?;
    let room = socket.channel(TOPIC, serde_json::json!({}));
    let count = Arc::new(AtomicU64::new(0));
    let heard = count.clone();
    room.on(EVENT, move |_| _ = heard.fetch_add(1, Ordering::Relaxed));
    let (told, ended) = oneshot::channel();
    let mut told = Some(told);
    socket.on_close(move |_| _ = told.take().map(|told| told.send(())));
    // The server never answers the join, but sends events.
    room.join();
    ended.await?;
    Ok(count.load(Ordering::Relaxed))
}
