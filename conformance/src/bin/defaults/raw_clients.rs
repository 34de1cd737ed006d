//! Carries out a test plan, which is a series of texts to send and to read, with the clients for raw handlers.

use tokio::sync::mpsc;
use wingbeat_client::callback::{self, Client, ClientContext, Disconnected, Next, Options, Target};
use wingbeat_client::connection::{Connection, ConnectionOptions, Protocols};
use wingbeat_client::{Message, OwnedMessage, WebSocket, WebSocketOptions};

use crate::Failure;
use crate::plan::{Order, Plan, PlanResult, Series, Text, json};

/// The total size of the texts if the plan names no series to send. The raw clients have no byte limit to fill: they
/// limit only the number of waiting messages, or have no buffer.
const BURST_BYTES: usize = 16 << 20;
/// The documented default of `Options::with_max_waiting_infos`.
const MAX_WAITING_INFOS: usize = 1024;

trait Link {
    async fn send(&mut self, text: String) -> Result<(), Failure>;
    async fn recv(&mut self) -> Result<String, Failure>;
}

pub(crate) async fn websocket(address: &str, plan: &Plan) -> Result<PlanResult, Failure> {
    run(wingbeat_client::connect(&format!("ws://{address}/raw/websocket")).await?, plan).await
}

pub(crate) async fn connection(address: &str, protocols: Protocols, plan: &Plan) -> Result<PlanResult, Failure> {
    let options = ConnectionOptions::default().with_protocols(protocols);
    let (connection, _events) = Connection::open(&format!("http://{address}"), options)?;
    run(connection.websocket("/raw/websocket", &WebSocketOptions::default()).await?, plan).await
}

/// Carries out `plan` with the callback client. It does not wait for the connection, so the client has to buffer the
/// first messages.
pub(crate) async fn callbacks(address: &str, plan: &Plan) -> Result<PlanResult, Failure> {
    let (sender, received) = mpsc::unbounded_channel();
    let handle = callback::spawn(Forwarder(sender), format!("ws://{address}/raw/websocket"), Options::default());
    run(Callbacks { handle, received }, plan).await
}

async fn run(mut link: impl Link, plan: &Plan) -> Result<PlanResult, Failure> {
    // Leaves space in the buffer for the two messages that follow the texts: `Order::Give` and `Order::Report`.
    let sent = plan.send.unwrap_or(Series::filling(MAX_WAITING_INFOS - 2, BURST_BYTES));
    for n in 0..sent.count {
        link.send(json(&Order::Take(sent.text(n).await))).await?;
    }
    link.send(json(&Order::Give(plan.read))).await?;
    let mut received = Vec::new();
    for _ in 0..plan.read.count {
        received.push(serde_json::from_str::<Text>(&link.recv().await?)?.receipt());
    }
    link.send(json(&Order::Report {})).await?;
    Ok(PlanResult { sent, received, report: serde_json::from_str(&link.recv().await?)? })
}

impl Link for WebSocket {
    async fn send(&mut self, text: String) -> Result<(), Failure> {
        Ok(Self::send(self, Message::Text(&text)).await?)
    }

    async fn recv(&mut self) -> Result<String, Failure> {
        match Self::recv(self).await {
            Some(OwnedMessage::Text(text)) => Ok(text.to_string()),
            _ => Err(format!("expected a text; the connection's end: {:?}", self.outcome()).into()),
        }
    }
}

struct Callbacks {
    handle: callback::Handle<String>,
    received: mpsc::UnboundedReceiver<String>,
}

impl Link for Callbacks {
    async fn send(&mut self, text: String) -> Result<(), Failure> {
        Ok(self.handle.info(text)?)
    }

    async fn recv(&mut self) -> Result<String, Failure> {
        match self.received.recv().await {
            Some(text) => Ok(text),
            None => Err(format!("expected a text; the client has ended: {}", self.handle.ended().await).into()),
        }
    }
}

/// A callback client that sends each info to the server as text, and forwards each received message to the test.
struct Forwarder(mpsc::UnboundedSender<String>);

impl Client for Forwarder {
    type Info = String;

    fn handle_info(&mut self, text: String, cx: &mut ClientContext<'_>) {
        cx.send(Message::Text(&text)).expect("the client sends what it has buffered");
    }

    fn handle_message(&mut self, message: Message<'_>, _: &mut ClientContext<'_>) {
        let _ = self.0.send(String::from_utf8_lossy(message.as_bytes()).into_owned());
    }

    async fn handle_disconnect(&mut self, _: &Disconnected, _: &mut Target) -> Next {
        Next::Stop
    }
}
