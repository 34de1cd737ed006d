//! Announces this node to the other nodes: when it connects, when another node connects, every ten seconds, and when it
//! shuts down. [`Nodes`] receives the announcements of the other nodes.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until};
use wingbeat_base::random_u64;
use wingbeat_phoenix::Payload;

use super::nodes::{Announcement, Nodes, Profile};
use super::outbound::Cluster;
use super::subsystem::Subsystem;
use crate::times::ANNOUNCEMENT_INTERVAL;

const TICK: Duration = Duration::from_secs(1);

/// How long the other nodes may take to answer this node's first announcement (its `Hello`). A new node with a shared
/// log is not ready before that.
const ANSWERS_WITHIN: Duration = Duration::from_millis(400);

impl Cluster {
    /// The names of the other nodes whose settings are `wanted`. If this node has just connected, waits until they have
    /// had time to announce themselves. `None` if it has no broker, or cannot ask them.
    pub(crate) async fn other_nodes(&self, wanted: fn(&Profile) -> bool) -> Option<Vec<String>> {
        let deadline = Instant::now() + 3 * TICK;
        while self.adapter().is_connected() {
            if self.nodes().time_since_hello().is_some_and(|time| time >= ANSWERS_WITHIN) {
                return Some(self.nodes().names(wanted));
            }
            if Instant::now() >= deadline {
                break;
            }
            sleep(ANSWERS_WITHIN / 4).await;
        }
        None
    }

    /// Announces this node to the other nodes. If they may not know this node yet, also asks for their announcements.
    pub(crate) fn announce(&self) {
        let nodes = self.nodes();
        if !nodes.has_left.load(Ordering::Relaxed) {
            let own = nodes.own();
            let is_known = nodes.is_known.swap(true, Ordering::Relaxed);
            if !is_known {
                nodes.handle_connected();
            }
            let is_sent = self
                .send_announcement(None, &if is_known { Announcement::Alive(own) } else { Announcement::Hello(own) });
            nodes.is_known.fetch_and(is_sent, Ordering::Relaxed);
            self.offer_removals(false);
        }
    }

    /// Tells the other nodes that this one shuts down.
    pub(crate) fn say_goodbye(&self) {
        self.nodes().has_left.store(true, Ordering::Relaxed);
        self.offer_removals(true);
        self.send_announcement(None, &Announcement::Goodbye(()));
    }

    /// Announces this node, and forgets silent ones, for as long as the cluster exists.
    pub(crate) async fn keep_announcing(cluster: Weak<Self>, nodes: Arc<Nodes>) {
        let (mut ticks, mut count) = (interval(TICK), 0);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // After this node has sent a `Hello`: the time by which the other nodes have answered it.
        let mut answered_at = nodes.is_known.load(Ordering::Relaxed).then(|| Instant::now() + ANSWERS_WITHIN);
        loop {
            let is_due = tokio::select! {
                () = sleep_until(answered_at.unwrap_or_else(Instant::now)), if answered_at.is_some() => {
                    answered_at = None;
                    nodes.handle_answered();
                    false
                }
                () = nodes.asked.notified() => true,
                () = nodes.catch_up.has_messages.notified() => false,
                _ = ticks.tick() => {
                    nodes.catch_up.handle_tick();
                    // While this node is disconnected, it does not forget silent nodes. After it reconnects, it needs
                    // their settings to check whether their broadcasts may have bypassed a history.
                    if nodes.is_known.load(Ordering::Relaxed) {
                        nodes.handle_tick();
                    }
                    count = (count + 1) % ANNOUNCEMENT_INTERVAL.as_secs();
                    count == 0
                }
            };
            let Some(cluster) = cluster.upgrade() else { return };
            if !cluster.adapter().is_connected() {
                nodes.handle_disconnected();
            } else if !nodes.is_known.load(Ordering::Relaxed) {
                cluster.announce();
                answered_at = Some(Instant::now() + ANSWERS_WITHIN);
            } else if is_due {
                cluster.announce();
            } else {
                cluster.send_catch_up();
            }
        }
    }

    /// Sends `announcement` to the node `to`, or to all nodes. Returns whether the adapter has accepted it.
    pub(super) fn send_announcement(&self, to: Option<&str>, announcement: &Announcement) -> bool {
        // The topic is random, because an older release would deliver the envelope to any client that joins this topic.
        let topic = format!("phx_node:{:016x}", random_u64());
        let payload = Payload::json(announcement).expect("strings and numbers");
        self.send(Subsystem::Nodes, to, &topic, payload.borrow()).is_ok()
    }
}
