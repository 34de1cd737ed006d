//! A client that sends a message, receives its echo, and repeats this: Wingbeat's or tokio-tungstenite's, each with its
//! default options. For each number of seconds on its standard input, it echoes for that long, and prints the number
//! of echoes.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use clap::{Parser, ValueEnum};
use futures_util::{SinkExt as _, StreamExt as _};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite;
use wingbeat_bench::load::payload::Payload;
use wingbeat_client::OwnedMessage;

/// Echoes messages for the number of seconds on each line of input, and prints how many.
#[derive(Parser)]
struct Arguments {
    client: Client,
    /// The address of an echo server.
    address: SocketAddr,
    payload: Payload,
    /// The size of a message in bytes.
    size: usize,
}

#[derive(Clone, Copy, ValueEnum)]
enum Client {
    Wingbeat,
    Tungstenite,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let Arguments { client, address, payload, size } = Arguments::parse();
    let url = format!("ws://{address}/");
    let message = match payload {
        Payload::Binary => OwnedMessage::Binary(payload.bytes(size)),
        _ => OwnedMessage::Text(String::from_utf8(payload.bytes(size))?),
    };
    match client {
        Client::Wingbeat => {
            let mut socket = wingbeat_client::connect(&url).await?;
            let echo = async || {
                socket.send(message.as_message()).await?;
                Ok(socket.recv().await)
            };
            take_turns(&message, echo).await
        }
        Client::Tungstenite => {
            let (mut socket, _) = tokio_tungstenite::client_async(url, TcpStream::connect(address).await?).await?;
            let message = match message {
                OwnedMessage::Text(text) => tungstenite::Message::text(text),
                OwnedMessage::Binary(bytes) => tungstenite::Message::binary(bytes),
            };
            // A clone of this message copies no bytes.
            let echo = async || {
                socket.send(message.clone()).await?;
                Ok(socket.next().await.transpose()?)
            };
            take_turns(&message, echo).await
        }
    }
}

/// Compares only the last echo of each turn with `message`, so that the comparison adds little CPU time.
async fn take_turns<M: PartialEq>(
    message: &M,
    mut echo: impl AsyncFnMut() -> Result<Option<M>, Box<dyn Error>>,
) -> Result<(), Box<dyn Error>> {
    for line in io::stdin().lines() {
        let end = Instant::now() + Duration::try_from_secs_f64(line?.parse()?)?;
        let mut count = 1;
        while Instant::now() < end {
            echo().await?;
            count += 1;
        }
        if echo().await?.as_ref() != Some(message) {
            return Err("expected an echo of the message, got another message or the end of the connection".into());
        }
        println!("{count}");
    }
    Ok(())
}
