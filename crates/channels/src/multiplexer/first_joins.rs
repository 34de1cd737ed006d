//! Sends a new client away if the node has no memory for its first joins, so that a load balancer can place it on another
//! node. In a storm, the cheap handshakes run ahead of the joins, so a node admits more clients than it can serve.
//!
//! No message says that a client has sent all its first joins. They are over when it sends a heartbeat after a join, or
//! pauses between two joins. From then on the client is *established*: it stays, and only its join is refused.

use std::num::NonZero;
use std::time::Duration;

use wingbeat_transport as transport;
use wingbeat_transport::hooks::{Newcomer, ServerMemory};
use wingbeat_websocket::CloseCode;

use super::closing::QueuedWorkPolicy;
use super::membership::waiting_join_bytes;
use super::open_socket::OpenSocket;
use crate::delivery::SOCKET;
use crate::reason::Reason;
use crate::refusal::to_millis;
use crate::socket::{Client, story};

/// A pause of this length ends the first joins. It allows for a client that awaits each reply before its next join.
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// When a new client was admitted or last had a join answered, as a value of `MountState::now_ms`; `None` once the client
/// is established.
#[derive(Clone, Copy)]
pub(super) struct FirstJoins(Option<NonZero<u32>>);

impl FirstJoins {
    const OVER: Self = Self(None);

    pub(super) fn now(client: &Client) -> Self {
        Self(NonZero::new(client.mounted.now_ms().max(1)))
    }

    fn has_paused(self, client: &Client) -> bool {
        self.0.is_none_or(|at| {
            let elapsed_ms = client.mounted.now_ms().max(1).wrapping_sub(at.get());
            Duration::from_millis(elapsed_ms.into()) >= MAX_PAUSE
        })
    }
}

impl OpenSocket<'_> {
    fn has_begun_a_join(&self) -> bool {
        *self.instances != SOCKET
    }

    /// Call this when a join arrives. The time before the very first join is no pause, because a storm delays that join.
    pub(super) fn note_join_request(&mut self) {
        if self.has_begun_a_join() && self.first_joins.has_paused(self.client) {
            *self.first_joins = FirstJoins::OVER;
        } else {
            self.note_join_progress();
        }
    }

    /// Call this when a join has waited, because that time is no pause of the client.
    pub(super) fn note_join_progress(&mut self) {
        if self.first_joins.0.is_some() {
            *self.first_joins = FirstJoins::now(self.client);
        }
    }

    /// Call this for each heartbeat. Some clients test a new connection with one, before they join.
    pub(super) fn end_first_joins(&mut self) {
        if self.has_begun_a_join() || self.first_joins.has_paused(self.client) {
            *self.first_joins = FirstJoins::OVER;
        }
    }

    /// Whether a join without memory ends the connection. A stream of server-sent events ends with the refusal itself.
    ///
    /// A client stays if its channels alone fill the margin between the limits for clients and for joins. The node would
    /// admit it again as soon as it has left, and Phoenix's clients ignore the time to retry.
    pub(super) fn may_send_away(&self) -> bool {
        if self.first_joins.0.is_none() || self.client.is_sse() {
            return false;
        }
        let memory = self.pubsub().memory();
        let margin_bytes = memory.max_client_bytes(Newcomer::Join) - memory.max_client_bytes(Newcomer::Client);
        self.slots.iter().map(|slot| waiting_join_bytes(&slot.topic)).sum::<usize>() < margin_bytes
    }

    /// Ends the channels at once, so that their memory lets other new clients finish their joins.
    #[cold]
    pub(super) fn send_away(&mut self, cx: &mut transport::Context<'_>) {
        let reason = format!("retry_after_ms={}; unavailable", to_millis(ServerMemory::RETRY_AFTER));
        self.log_end(|client| story::closing(client, "node full", CloseCode::TRY_AGAIN_LATER));
        cx.close(CloseCode::TRY_AGAIN_LATER, &reason);
        self.count_dropped(cx);
        self.end(&Reason::Closed, QueuedWorkPolicy::Handle, cx);
    }
}
