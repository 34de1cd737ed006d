//! The right of a channel to keep running callbacks after its client has left the topic or closed the connection. A
//! logout, a kick or the socket's expiry ends this right. No event of the worker and no timer reaches such a channel,
//! so the channel watches for these three by itself.

use std::pin::pin;
use std::sync::{Arc, Weak};

use tracing::{Instrument as _, Span};
use wingbeat_base::ExpiryTime;
use wingbeat_base::alarms::AlarmTime;
use wingbeat_phoenix::Topic;

use super::forwarder::PushForwarder;
use super::task::dismiss_current;
use crate::access::{CheckedUpTo, SessionId};
use crate::delivery::MemberId;
use crate::reason::Reason;
use crate::socket::{Client, MountState};
use crate::telemetry::{PeerIp, client_span};

/// Lets a channel whose client has left or disconnected check for a logout, a kick or the socket's expiry. After any of
/// these, the channel may run no more callbacks.
pub(crate) struct AccessRight {
    mounted: Arc<MountState>,
    id: Option<Box<str>>,
    session: SessionId,
    peer: PeerIp,
    topic: Topic,
    channel: MemberId,
    checked: CheckedUpTo,
    expires_at: Option<ExpiryTime>,
    /// The channel's forwarder, whose pushes are withdrawn when the right is lost.
    forwarder: Option<Weak<dyn PushForwarder>>,
}

impl AccessRight {
    pub(crate) fn new(
        client: &Client,
        topic: &Topic,
        instance: u32,
        expires_at: Option<ExpiryTime>,
        forwarder: Option<Weak<dyn PushForwarder>>,
    ) -> Self {
        // `checked` is the time after which the channel looks for logouts and kicks. Use the current time, unless a
        // logout or a kick is already pending for the client. The client's own `checked` may be long ago. If the node
        // has forgotten any logout or kick since then, it would assume that this client was logged out.
        let now = client.mounted.access.removals.up_to_now();
        let checked = if client.removal(Some(topic)).is_some() { client.checked.clone() } else { now };
        let channel = MemberId { connection: client.connection.id(), instance };
        Self {
            mounted: client.mounted.clone(),
            id: client.id.clone(),
            session: client.session.get(),
            peer: client.peer,
            topic: topic.clone(),
            channel,
            checked,
            expires_at,
            forwarder,
        }
    }

    /// Why the channel may run no more callbacks: a logout, a kick or the socket's expiry. `None` while it still may.
    pub(super) fn loss(&self) -> Option<&'static Reason> {
        if self.expires_at.is_some_and(ExpiryTime::has_passed) {
            return Some(&Reason::Expired);
        }
        self.mounted.access.removals.find_or_assume(self.id.as_deref()?, self.session, &self.topic, &self.checked)
    }

    /// Whether a drain or a shutdown of the server has begun.
    pub(super) fn is_shutting_down(&self) -> bool {
        self.mounted.endpoint.workers().is_some_and(|workers| workers.time_left().is_some())
    }

    /// Runs `work` to its end. If `right` meanwhile shows that the client was logged out, was kicked or has expired,
    /// the channel's presences end at once. Log lines of `work` include the client's address and socket id.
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
            if let Some(forwarder) = right.forwarder.as_ref().and_then(Weak::upgrade) {
                forwarder.withdraw();
            }
            right.mounted.endpoint.presence_service().untrack_channel(&right.topic, right.channel);
        }
        work.await;
    }

    /// Waits until the client is logged out, is kicked or has expired.
    async fn lost(&self) {
        loop {
            let changed = self.mounted.access.removals.changed();
            if self.loss().is_some() {
                return;
            }
            match self.expires_at {
                Some(at) => tokio::select! {
                    biased;
                    _ = changed => {}
                    () = at.wait() => {}
                },
                None => changed.await,
            }
        }
    }
}
