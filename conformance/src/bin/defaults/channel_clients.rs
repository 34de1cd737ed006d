//! Carries out a test plan, which is a series of texts to send and to read, with the channels client.

use serde::Deserialize;
use serde_json::json;
use tokio::sync::mpsc;
use wingbeat_channels_client::{Channel, ClientSocketOptions, Socket, Transport};

use crate::Failure;
use crate::plan::{Order, Plan, PlanResult, Series, Text};

/// The documented defaults of `ClientSocketOptions::with_max_buffered`.
const MAX_BUFFERED_PUSHES: usize = 100;
const MAX_BUFFERED_BYTES: usize = 16 << 20;

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Event {
    Text(Text),
}

/// Carries out `plan`. Fails at the first error of the channel, which the client would otherwise hide by joining again.
pub(crate) async fn run(address: &str, transport: Transport, plan: &Plan) -> Result<PlanResult, Failure> {
    let options = ClientSocketOptions::default().with_transport(transport);
    let sent = plan.send.unwrap_or(Series::filling(MAX_BUFFERED_PUSHES, MAX_BUFFERED_BYTES));
    let socket = Socket::connect(&format!("ws://{address}/socket"), options)?;
    let channel = socket.channel(&plan.topic, json!({}));
    let (sender, mut errors) = mpsc::unbounded_channel();
    channel.on_error(move |error| _ = sender.send(error.to_string()));
    tokio::select! {
        result = exchange(&channel, sent, plan.read) => result,
        Some(error) = errors.recv() => Err(error.into()),
    }
}

/// Joins, pushes the texts of `sent`, and receives those of `read`. It does not wait for the reply to the join, so the
/// client has to buffer the first pushes.
async fn exchange(channel: &Channel, sent: Series, read: Series) -> Result<PlanResult, Failure> {
    let mut events = channel.events::<Event>();
    let mut replies = vec![channel.join()];
    for n in 0..sent.count {
        replies.push(channel.push_event(Order::Take(sent.text(n).await)));
    }
    for reply in replies {
        reply.await?;
    }
    channel.push_event(Order::Give(read));
    let mut received = Vec::new();
    for _ in 0..read.count {
        let Event::Text(text) = events.recv().await.ok_or("the channel has closed")??;
        received.push(text.receipt());
    }
    Ok(PlanResult { sent, received, report: channel.push_event(Order::Report {}).parse().await? })
}
