//! Brings each *removal*, which is a logout or a kick, to the nodes that have missed its envelope.
//!
//! ```text
//! node A                                    node B
//!   disconnect, number 8 ──── lost ───►
//!   Status: I have A's up to 8 ───────►     has only 7
//!                             ◄───────      Ask: A's after 7
//!   Answer: number 8 ─────────────────►     closes the user's connections
//! ```
//!
//! Each node numbers its removals, and keeps the recent ones of all nodes. So any node can answer, also for a node that
//! has stopped. A node sends a `Status` after each of its announcements, and after each second in which it has made a
//! removal. A node that cannot fetch the removals that it lacks makes all its users log in again.
//!
//! The shared log cannot do this job: NATS without JetStream and the adapters of applications may have none, and a
//! broker that restarts may lose it just when nodes need it.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use wingbeat_base::{random_u64, warn_throttled};
use wingbeat_phoenix::PayloadRef;

use super::adapter::AdapterError;
use super::nodes::Announcement;
use super::outbound::Cluster;
pub(super) use crate::access::catch_up::CatchUpMessage;
use crate::access::catch_up::{AgedNumber, Journal, NodeRunId, RemovalId, RemovalRecord, Time};
use crate::access::{Missed, Removal};
use crate::envelope::{Envelope, TooLarge};
use crate::worker::LocalDelivery;

/// The most bytes of removals in one answer to another node. The limit is lower if the adapter's envelopes are small.
const MAX_ANSWER_BYTES: usize = 128 << 10;

/// `handle_tick` is called once a second. If more than this time passes between two calls, the process was paused.
const MAX_TICK: Duration = Duration::from_secs(10);

/// Exchanges logouts and kicks with the other nodes, so that each node gets those that it has missed; see the
/// [module](self).
pub(super) struct CatchUp {
    local: Arc<LocalDelivery>,
    /// The random id of this process. A node that restarts has a new one, and numbers its removals anew.
    run: NodeRunId,
    journal: Mutex<Journal>,
    /// Held from choosing the number of a removal until the journal has the removal. The journal's own lock cannot be
    /// held that long, because an adapter may deliver messages on the sender's thread.
    sending: Mutex<()>,
    started_at: Instant,
    /// The time of the last tick, by the real clock and by tokio's clock. In a test, either clock can advance alone,
    /// which is no pause of the process.
    ticked_at: Mutex<Option<(std::time::Instant, Instant)>>,
    /// Notified when the journal may have messages to send, so that the announcer's task sends them. The code that
    /// receives a message must not send the answer itself, because an adapter may deliver on the sender's thread.
    pub(super) has_messages: Notify,
}

impl CatchUp {
    pub(super) fn new(local: Arc<LocalDelivery>) -> Self {
        let run = random_u64();
        Self {
            journal: Journal::new(run, &local.context.memory).into(),
            local,
            run,
            sending: Mutex::new(()),
            started_at: Instant::now(),
            ticked_at: Mutex::new(None),
            has_messages: Notify::new(),
        }
    }

    /// Records a removal from another node. `origin` is the field of its envelope that holds the removal's id. Returns
    /// `false` if this node has received the removal before, or has made it.
    pub(super) fn record_removal(&self, origin: &str, removal: &Removal) -> bool {
        // Removals from `direct_broadcast` have no id in their origin, so they always count as new.
        let Some(label) = RemovalId::from_origin(origin) else { return true };
        label.run != self.run && self.update_journal(|journal, now| journal.add(label, removal, now))
    }

    pub(super) fn handle_message(&self, node: &str, message: CatchUpMessage) {
        // Ignore the copy of a kick if this node subscribes to the topic. The node then gets the kick's own envelope,
        // which stays in order with the broadcasts of the topic.
        if let CatchUpMessage::Copy { record: RemovalRecord { topic: Some(topic), .. }, .. } = &message
            && self.local.has_subscribers(topic)
        {
            return;
        }
        for removal in self.update_journal(|journal, now| journal.handle_message(node, message, now)) {
            // Ignore an error: it means that the workers have ended, or are closing all sockets with an id anyway.
            let _ = self.local.remove(&removal, removal.payload(), None);
        }
        self.has_messages.notify_one();
    }

    pub(super) fn handle_disconnected(&self) {
        self.update_journal(Journal::handle_disconnected);
    }

    pub(super) fn handle_connected(&self) {
        self.update_journal(Journal::handle_connected);
    }

    /// Call this once a second.
    pub(super) fn handle_tick(&self) {
        let ticked_at = self.ticked_at.lock().replace((std::time::Instant::now(), Instant::now()));
        let since_tick = ticked_at.map(|(real, of_tokio)| real.elapsed().min(of_tokio.elapsed()));
        if let Some(pause) = since_tick.filter(|time| *time > MAX_TICK) {
            self.update_journal(|journal, now| journal.handle_pause(now - millis(pause), now));
        }
        self.update_journal(Journal::handle_tick);
    }

    /// Runs `change` on the locked journal, with the current time. If the journal then finds that this node has missed
    /// removals for good, makes all users of this node log in again.
    fn update_journal<R>(&self, change: impl FnOnce(&mut Journal, Time) -> R) -> R {
        let mut journal = self.journal.lock();
        let now = millis(self.started_at.elapsed());
        let result = change(&mut journal, now);
        if let Some(cause) = journal.take_miss(now) {
            warn_throttled!(%cause, "this node may have missed logouts or kicks: all its users must log in again");
            self.local.access.removals.note_missed(Missed::Removals);
        }
        result
    }
}

impl Cluster {
    /// Checks that a removal with this payload fits into an envelope, whatever its number.
    pub(crate) fn check_removal(&self, removal: &Removal, payload: PayloadRef<'_>) -> Result<(), TooLarge> {
        self.labelled_envelope(RemovalId { run: u64::MAX, number: u64::MAX }, removal, payload).map(drop)
    }

    /// Sends a removal to all nodes. Even a node without sockets of this id needs it, because such a socket may be
    /// connecting.
    pub(crate) fn publish_removal(&self, removal: &Removal, payload: PayloadRef<'_>) -> Result<(), AdapterError> {
        let adapter = self.adapter();
        let catch_up = &self.nodes().catch_up;
        let _sending = catch_up.sending.lock();
        let label = catch_up.journal.lock().next_label();
        let was_connected = adapter.is_connected();
        let envelope = self.labelled_envelope(label, removal, payload)?;
        // Route a kick like the broadcasts of its topic, so that no later broadcast overtakes the kick.
        let route = match removal.scope.topic() {
            Some(topic) if !self.nodes().need_all(&removal.id, removal.event()) => Some(topic),
            _ => None,
        };
        let sent = match route {
            Some(route) => adapter.topic_broadcast(route, envelope),
            None => adapter.broadcast(&removal.id, envelope),
        };
        // If sending fails while the adapter is disconnected, keep the removal out of the journal. The caller will
        // retry, so the failed call must not take effect minutes later. After any other error, some node may have seen
        // the removal's number, so the journal must record it and give the next removal a new number.
        if sent.is_err() && !was_connected {
            return sent;
        }
        catch_up.update_journal(|journal, now| journal.add(label, removal, now));
        // Only the nodes that subscribe to the topic have got the kick, so send all nodes a copy. Its age is 0.
        if route.is_some() && adapter.routes_by_topic() {
            let record = RemovalRecord::new(AgedNumber(label.number, 0), removal);
            let copy = CatchUpMessage::Copy { run: label.run, record };
            self.send_announcement(None, &Announcement::Removals(copy));
        }
        sent
    }

    /// Encodes a removal. Its `label` (this process and the removal's number) takes the place of the sender's name.
    fn labelled_envelope(
        &self,
        label: RemovalId,
        removal: &Removal,
        payload: PayloadRef<'_>,
    ) -> Result<Bytes, TooLarge> {
        Envelope::encode(&label.to_origin(), &removal.id, removal.event(), payload, self.adapter().max_envelope_bytes())
    }

    /// Tells the other nodes which removals this node has. `is_last` means that this node will make no more removals.
    pub(super) fn offer_removals(&self, is_last: bool) {
        self.nodes().catch_up.update_journal(|journal, _| journal.announce(is_last));
        self.send_catch_up();
    }

    /// Sends the other nodes the pending messages about removals. Nodes repeat their `Status` messages and their
    /// requests, so a lost message does no harm.
    pub(super) fn send_catch_up(&self) {
        let max_bytes = MAX_ANSWER_BYTES.min(self.adapter().max_envelope_bytes() / 2);
        let messages = self.nodes().catch_up.update_journal(|journal, now| journal.take_messages(max_bytes, now));
        for (to, message) in messages {
            self.send_announcement(to.as_deref(), &Announcement::Removals(message));
        }
    }
}

fn millis(duration: Duration) -> Time {
    Time::try_from(duration.as_millis()).unwrap_or(Time::MAX)
}
