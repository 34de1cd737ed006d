//! Runs the reader of a feed from `docs/guide/clients.md` many times at once.
//! `conformance/protocols/peers/feed.test.js` starts this program, reads what it prints, and checks that `read_feed` is
//! the text of the guide.

use std::error::Error;
use std::sync::LazyLock;

use tokio::task::JoinSet;
use wingbeat_client::connection::{Connection, ConnectionOptions, Retry};
use wingbeat_client::http::header::AUTHORIZATION;
use wingbeat_client::{ConnectOptions, Message, PersistentWebSocket, Target, WebSocketEvent};

/// The URL of the feed, such as `ws://HOST:PORT/PATH`.
static URL: LazyLock<String> = LazyLock::new(|| argument(1));
/// The server that gives out tokens, such as `http://HOST:PORT`.
static LOGIN: LazyLock<String> = LazyLock::new(|| argument(2));

fn argument(number: usize) -> String {
    std::env::args().nth(number).expect("usage: feed-reader URL LOGIN READERS")
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let count: usize = argument(3).parse().expect("READERS is a number");
    let readers: JoinSet<()> = (0..count).map(|_| read_feed(&URL)).collect();
    readers.join_all().await;
}

async fn read_feed(url: &'static str) {
    let mut feed = PersistentWebSocket::new(move || async move {
        let bearer = format!("Bearer {}", fetch_token().await?).parse()?;
        Ok(Target::new(url, ConnectOptions::default().with_header(AUTHORIZATION, bearer)))
    });
    while let Some(event) = feed.recv().await {
        match event {
            WebSocketEvent::Connected => _ = feed.send(Message::Text("subscribe EUR")).await,
            WebSocketEvent::Message(message) => println!("{message:?}"),
            WebSocketEvent::Disconnected(reason) => eprintln!("{reason}"),
        }
    }
}

async fn fetch_token() -> Result<String, Box<dyn Error + Send + Sync>> {
    let (login, _) = Connection::open(&LOGIN, ConnectionOptions::default().with_retry(Retry::never()))?;
    let response = login.get("/token").await?;
    if !response.status().is_success() {
        return Err(format!("the login answered {}", response.status()).into());
    }
    Ok(String::from_utf8(response.into_body().into())?)
}
