//! Our clients. Each sends a burst of messages, and then nothing until it has all echoes: no Ping, no heartbeat, and no
//! second attempt.

use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use serde_json::json;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use wingbeat_channels_client::{ClientSocketOptions, Delays, Payload, Socket, Transport};
use wingbeat_client::callback::{self, ClientContext, Disconnected, Next, Target};
use wingbeat_client::connection::{Connection, ConnectionOptions, Protocols, Retry};
use wingbeat_client::{ConnectOptions, DialOptions, Message, OwnedMessage, TlsOptions, WebSocket};

pub(crate) type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

/// Messages that are sent without waiting for an answer.
pub(crate) type Burst = Vec<Bytes>;

/// Longer than any schedule.
const NEVER: Duration = Duration::from_hours(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Client {
    WebSocket,
    Callbacks,
    /// A WebSocket on a connection that has carried a request. Over HTTP/1.1, hyper gives it back to the worker.
    Upgraded(Protocols),
    Requests(Protocols),
    Channel(Transport),
}

impl Client {
    pub(crate) const ALL: [Self; 8] = [
        Self::WebSocket,
        Self::Callbacks,
        Self::Upgraded(Protocols::Http1),
        Self::Upgraded(Protocols::Http2),
        Self::Requests(Protocols::Http1),
        Self::Requests(Protocols::Http2),
        Self::Channel(Transport::WebSocket),
        Self::Channel(Transport::LongPoll),
    ];

    pub(crate) fn needs_http2(self) -> bool {
        matches!(self, Self::Upgraded(Protocols::Http2) | Self::Requests(Protocols::Http2))
    }

    pub(crate) async fn converse(self, address: SocketAddr, has_tls: bool, bursts: &[Burst]) -> Outcome {
        let origin = |scheme| format!("{scheme}{}://{address}", if has_tls { "s" } else { "" });
        let options = ConnectOptions::default().with_dial(dial()).with_keep_alive(None);
        let echo = format!("{}/echo", origin("ws"));
        match self {
            Self::WebSocket => by_websocket(WebSocket::connect(&echo, &options).await?, bursts).await,
            Self::Callbacks => by_callbacks(Target::new(&*echo, options), bursts).await,
            Self::Upgraded(protocols) => {
                let connection = open(&origin("http"), protocols)?;
                by_requests(&connection, &bursts[..1]).await?;
                by_websocket(connection.websocket("/echo", &options.socket).await?, bursts).await
            }
            Self::Requests(protocols) => by_requests(&open(&origin("http"), protocols)?, bursts).await,
            Self::Channel(transport) => {
                let options = ClientSocketOptions::default().with_connect(options).with_transport(transport);
                let options = options.with_timeout(NEVER).with_heartbeat(NEVER, NEVER);
                let options = options.with_reconnect(Delays::new([NEVER]));
                by_channel(Socket::connect(&format!("{}/socket", origin("ws")), options)?, bursts).await
            }
        }
    }
}

pub(crate) fn dial() -> DialOptions {
    DialOptions::default().with_tls(TlsOptions::system().danger_accept_any_certificate())
}

fn open(origin: &str, protocols: Protocols) -> Result<Connection, Box<dyn Error + Send + Sync>> {
    let options = ConnectionOptions::default().with_dial(dial()).with_protocols(protocols);
    Ok(Connection::open(origin, options.with_retry(Retry::never()).with_keep_alive(None))?.0)
}

fn compare(sent: &[u8], echo: &[u8]) -> Outcome {
    let start = String::from_utf8_lossy(&echo[..echo.len().min(80)]);
    if sent == echo { Ok(()) } else { Err(format!("sent {} bytes, got {}: {start:?}", sent.len(), echo.len()).into()) }
}

async fn by_websocket(mut socket: WebSocket, bursts: &[Burst]) -> Outcome {
    for burst in bursts {
        for message in burst {
            socket.feed(Message::Binary(message))?;
        }
        for message in burst {
            let echo = socket.recv().await.ok_or_else(|| format!("closed: {:?}", socket.outcome()))?;
            compare(message, echo.as_message().as_bytes())?;
        }
    }
    Ok(())
}

struct Listener(UnboundedSender<Vec<u8>>);

impl callback::Client for Listener {
    type Info = ();

    fn handle_message(&mut self, message: Message<'_>, _: &mut ClientContext<'_>) {
        let _ = self.0.send(message.as_bytes().to_vec());
    }

    async fn handle_disconnect(&mut self, _: &Disconnected, _: &mut Target) -> Next {
        Next::Stop
    }
}

async fn by_callbacks(target: Target, bursts: &[Burst]) -> Outcome {
    let (sender, mut echoes) = unbounded_channel();
    let client = callback::start(Listener(sender), target, callback::Options::default()).await?;
    let _linked = client.linked();
    for burst in bursts {
        client.send_all(burst.iter().map(|message| OwnedMessage::Binary(message.to_vec()))).await?;
        for message in burst {
            compare(message, &echoes.recv().await.ok_or("the client has ended")?)?;
        }
    }
    Ok(())
}

async fn by_requests(connection: &Connection, bursts: &[Burst]) -> Outcome {
    for body in bursts.iter().flatten() {
        let exchange = connection.request(http::Request::post("/body").body(body.clone())?).await?;
        compare(body, exchange.response().await?.body())?;
    }
    Ok(())
}

async fn by_channel(socket: Socket, bursts: &[Burst]) -> Outcome {
    let channel = socket.channel("room:1", json!({}));
    channel.join().await?;
    for burst in bursts {
        let pushes: Vec<_> =
            burst.iter().map(|message| channel.push("echo", Payload::Binary(message.clone()))).collect();
        for (message, push) in burst.iter().zip(pushes) {
            let Payload::Binary(echo) = push.await? else { return Err("the reply is not binary".into()) };
            compare(message, &echo)?;
        }
    }
    Ok(())
}
