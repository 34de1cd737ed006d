//! A user with a socket, who counts the messages that arrive.

use std::sync::Arc;

use serde_json::json;
use tokio::sync::Semaphore;
use wingbeat_channels_client::{Channel, ClientSocketOptions, HistoryOptions, Socket, Transport};
use wingbeat_client::http::header::{HeaderValue, ORIGIN, USER_AGENT};
use wingbeat_client::{ConnectOptions, DeflateConfig};
use wingbeat_testkit::PATIENCE;

use crate::server::Server;
use crate::{Error, backend};

/// The topic that all users join.
pub(crate) const NEWS: &str = "news:today";

/// Counts the messages that all users receive.
#[derive(Clone)]
pub(crate) struct Deliveries(Arc<Semaphore>);

impl Deliveries {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Semaphore::new(0)))
    }

    /// Waits for `count` more messages.
    pub(crate) async fn expect(&self, count: usize) -> Result<(), Error> {
        let Ok(arrived) = tokio::time::timeout(PATIENCE, self.0.acquire_many(count.try_into()?)).await else {
            return Err(format!("expected {count} messages, got {}", self.0.available_permits()).into());
        };
        arrived?.forget();
        Ok(())
    }

    fn count(&self, channel: &Channel, event: &str) {
        let arrived = self.0.clone();
        channel.on(event, move |_| arrived.add_permits(1));
    }
}

pub(crate) fn inbox_of(user: usize) -> String {
    format!("inbox:user-{user}")
}

/// A user's topic without a history.
pub(crate) fn status_of(user: usize) -> String {
    format!("status:user-{user}")
}

pub(crate) struct User {
    socket: Socket,
    deliveries: Deliveries,
    channels: Vec<Channel>,
}

impl User {
    /// Logs in, and joins the inbox. The number of the user also chooses the client's options.
    pub(crate) async fn log_in(
        server: &Server,
        number: usize,
        history: HistoryOptions,
        deliveries: &Deliveries,
    ) -> Result<Self, Error> {
        let socket = Socket::connect(&format!("{}/socket", server.origin()), options(server, number))?;
        let inbox = socket.channel(&inbox_of(number), json!({})).with_history(history);
        let mut user = Self { socket, deliveries: deliveries.clone(), channels: Vec::new() };
        user.join_channel(inbox).await?;
        Ok(user)
    }

    pub(crate) async fn join(&mut self, topic: &str) -> Result<Channel, Error> {
        let channel = self.socket.channel(topic, json!({}));
        self.join_channel(channel.clone()).await?;
        Ok(channel)
    }

    async fn join_channel(&mut self, channel: Channel) -> Result<(), Error> {
        self.deliveries.count(&channel, "update");
        self.deliveries.count(&channel, "client");
        channel.join().await?;
        self.channels.push(channel);
        Ok(())
    }

    pub(crate) async fn send_heartbeat(&self) -> Result<(), Error> {
        self.socket.ping().await?;
        Ok(())
    }

    pub(crate) async fn renew(&self) -> Result<(), Error> {
        self.socket.reauth().await?;
        Ok(())
    }

    pub(crate) async fn disconnect(self) {
        self.socket.disconnect().await;
    }
}

fn options(server: &Server, number: usize) -> ClientSocketOptions {
    let mut connect = ConnectOptions::default().with_dial(server.dial_options());
    let mut claims = json!({ "sub": format!("user-{number}") });
    // The users with odd numbers can be in teams, and look like browsers.
    if number % 2 == 1 {
        claims["info"] = json!({ "name": format!("User {number}") });
        claims["topics"] = json!({ "team:*": ["presence", "send"] });
        connect = connect
            .with_header(ORIGIN, HeaderValue::from_static("https://app.example"))
            .with_header(USER_AGENT, HeaderValue::from_static("Mozilla/5.0 (X11; Linux x86_64)"));
    }
    // Compression runs long loops. With more of it, the compiler would regard only those as hot.
    if number % 16 == 1 {
        connect = connect.with_deflate(DeflateConfig::default());
    }
    let transport = if number % 16 == 2 { Transport::LongPoll } else { Transport::WebSocket };
    let options = ClientSocketOptions::default().with_connect(connect).with_transport(transport).with_timeout(PATIENCE);
    let token = backend::token(claims);
    if number.is_multiple_of(3) {
        options.with_params(json!({ "token": token }))
    } else {
        options.with_auth_token(token)
    }
}
