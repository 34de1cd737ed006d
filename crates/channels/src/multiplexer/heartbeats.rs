//! Answers heartbeats.

use serde::{Deserialize, Serialize};
use wingbeat_phoenix::{Message, Payload, Ref};
use wingbeat_transport as transport;

use super::open_socket::OpenSocket;
use super::slots::SlotStage;
use crate::socket::Transport;

/// The payload of a heartbeat.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Heartbeat {
    /// The page is hidden, so its browser may delay the next heartbeat. A browser still answers Pings at once.
    hidden: bool,
    /// The client wants to repeat its join of this topic, which would drop the pushes that the channel has not handled.
    topic: Option<String>,
    /// The client asks what a join brings, to avoid repeating one.
    joins: bool,
}

/// The response to a heartbeat that asks a question.
#[derive(Serialize)]
struct HeartbeatResponse {
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<String>,
    /// Whether the channel of the heartbeat's topic has handled all earlier pushes.
    #[serde(skip_serializing_if = "Option::is_none")]
    idle: Option<bool>,
    /// `plain` if a join brings nothing but the presence list and the history.
    #[serde(skip_serializing_if = "Option::is_none")]
    joins: Option<&'static str>,
}

impl OpenSocket<'_> {
    pub(super) fn handle_heartbeat(&mut self, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        self.client.note_heartbeat();
        self.end_first_joins();
        let has_fields = message.payload.len() > "{}".len();
        let heartbeat = if has_fields { message.payload.parse().unwrap_or_default() } else { Heartbeat::default() };
        if self.client.transport == Transport::WebSocket {
            cx.replace_heartbeats_by_pings(heartbeat.hidden);
        }
        let slot = heartbeat.topic.and_then(|topic| self.find_slot(&topic));
        let idle = slot.map(|index| !matches!(self.slots[index].stage, SlotStage::Busy(_)));
        let joins = (heartbeat.joins && self.client.mounted.options.has_plain_joins).then_some("plain");
        let response = if idle.is_some() || joins.is_some() {
            Payload::json(&HeartbeatResponse { at: self.position_text(cx), idle, joins }).ok()
        } else {
            self.position(cx)
        };
        self.reply(&Ref::NULL, message, "ok", response.as_ref(), cx);
    }
}
