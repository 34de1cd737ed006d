//! Answers heartbeats.

use serde::Deserialize;
use wingbeat_phoenix::{Message, Ref};
use wingbeat_transport as transport;

use super::open_socket::OpenSocket;
use crate::socket::Transport;

/// The payload of a heartbeat.
#[derive(Deserialize)]
struct Heartbeat {
    /// The page is hidden, so its browser may delay the next heartbeat. A browser still answers Pings at once.
    hidden: bool,
}

impl OpenSocket<'_> {
    pub(super) fn handle_heartbeat(&mut self, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        self.client.note_heartbeat();
        self.end_first_joins();
        if self.client.transport == Transport::WebSocket {
            let has_fields = message.payload.len() > "{}".len();
            let is_hidden = has_fields && message.payload.parse().is_ok_and(|Heartbeat { hidden }| hidden);
            cx.replace_heartbeats_by_pings(is_hidden);
        }
        self.reply(&Ref::NULL, message, "ok", self.position(cx).as_ref(), cx);
    }
}
