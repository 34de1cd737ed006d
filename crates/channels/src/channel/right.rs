//! The right of a channel that still works after its client has left the topic or closed the connection. No event and no
//! alarm reaches such a channel, so it watches for a logout, a kick and the socket's expiry by itself.

use std::pin::pin;
use std::sync::Arc;

use tokio::time::{Instant, timeout_at};
use tracing::{Instrument as _, Span};
use wingbeat_phoenix::Topic;

use super::task::dismiss_current;
use crate::delivery::MemberId;
use crate::reason::Reason;
use crate::socket::{Client, Mounted};
use crate::telemetry::{Peer, client_span};
use crate::worker::CheckedUpTo;

/// See the [module](self).
pub(crate) struct Right {
    mounted: Arc<Mounted>,
    id: Option<Box<str>>,
    peer: Peer,
    topic: Topic,
    channel: MemberId,
    checked: CheckedUpTo,
    expires_at: Option<Instant>,
}

impl Right {
    pub(crate) fn new(client: &Client, topic: &Topic, instance: u32, expires_at: Option<Instant>) -> Self {
        // An idle client was last checked long ago, and the node may have forgotten other clients' removals since.
        let now = client.mounted.removals.up_to_now();
        let checked = if client.removal(Some(topic)).is_some() { client.checked.clone() } else { now };
        let channel = MemberId { connection: client.connection.id(), instance };
        Self {
            mounted: client.mounted.clone(),
            id: client.id.clone(),
            peer: client.peer,
            topic: topic.clone(),
            channel,
            checked,
            expires_at,
        }
    }

    /// Why the right has ended, if it has.
    pub(super) fn loss(&self) -> Option<&'static Reason> {
        if self.expires_at.is_some_and(|at| at <= Instant::now()) {
            return Some(&Reason::Expired);
        }
        self.mounted.removals.find_or_assume(self.id.as_deref()?, &self.topic, &self.checked)
    }

    /// Runs `work` to its end. If the right ends meanwhile, the channel's presences end at once. Log lines of
    /// `work` name the client.
    pub(super) async fn watch_during(right: Option<&Self>, work: impl Future<Output = ()>) {
        let span = right.map_or_else(Span::none, |right| client_span(right.peer, right.id.as_deref()));
        let mut work = pin!(work.instrument(span));
        if let Some(right) = right {
            tokio::select! {
                biased;
                () = &mut work => return,
                () = right.lost() => {}
            }
            dismiss_current();
            right.mounted.endpoint.presence_service().untrack_channel(&right.topic, right.channel);
        }
        work.await;
    }

    async fn lost(&self) {
        loop {
            let changed = self.mounted.removals.changed();
            match self.expires_at {
                _ if self.loss().is_some() => return,
                Some(at) => drop(timeout_at(at, changed).await),
                None => changed.await,
            }
        }
    }
}
