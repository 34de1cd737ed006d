//! Announces this node to the other nodes: when it connects, when another node connects, every ten seconds, and when it
//! shuts down. [`Nodes`] receives the announcements of the other nodes.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until, timeout};
use wingbeat_phoenix::Payload;

use super::nodes::{Announcement, MAX_ROUND_TRIP, Nodes, Profile};
use super::outbound::Cluster;
use super::subsystem::Subsystem;
use crate::times::ANNOUNCEMENT_INTERVAL;

/// The topic of the envelopes with announcements. Their receivers ignore it.
const TOPIC: &str = "phx_node";

pub(super) const TICK: Duration = Duration::from_secs(1);

/// How long the other nodes may take to answer this node's first announcement (its `Hello`), beside the
/// [travel time](Nodes::travel_time). A new node with a shared log is not ready before that.
const ANSWERS_WITHIN: Duration = Duration::from_millis(400);

/// What the announcer's task has to send after it has woken up.
enum DueMessages {
    /// This node's announcement, and with it the pending messages about removals.
    Announcement,
    /// Only the pending messages about removals.
    CatchUp,
}

impl Cluster {
    /// The names of the other nodes whose settings are `wanted`. If this node has just connected, waits until they have
    /// had time to announce themselves. `None` if it has no broker, or cannot ask them.
    pub(crate) async fn other_nodes(&self, wanted: fn(&Profile) -> bool) -> Option<Vec<String>> {
        let deadline = Instant::now() + 3 * TICK;
        while self.adapter().is_connected() {
            if self.nodes().time_since_hello().is_some_and(|time| time >= self.time_to_announce()) {
                return Some(self.nodes().names(wanted));
            }
            if Instant::now() >= deadline {
                break;
            }
            sleep(ANSWERS_WITHIN / 4).await;
        }
        None
    }

    /// How long the other nodes may take to announce themselves after this node has connected.
    pub(super) fn time_to_announce(&self) -> Duration {
        ANSWERS_WITHIN + self.nodes().travel_time()
    }

    /// Announces this node to the other nodes. If they may not know this node yet, also asks for their announcements.
    pub(crate) fn announce(&self) {
        let nodes = self.nodes();
        if nodes.has_left.load(Ordering::Relaxed) {
            return;
        }

        let own = nodes.own();
        let was_known = nodes.is_known.swap(true, Ordering::Relaxed);
        let announcement = if was_known {
            Announcement::Alive(own)
        } else {
            nodes.handle_connected();
            Announcement::Hello(own)
        };
        let is_sent = self.send_announcement(None, &announcement);
        // After a failure, the next announcement must be a `Hello`.
        nodes.is_known.fetch_and(is_sent, Ordering::Relaxed);
        self.offer_removals(false);
    }

    /// Tells the other nodes that this one shuts down.
    pub(crate) fn say_goodbye(&self) {
        self.nodes().has_left.store(true, Ordering::Relaxed);
        self.offer_removals(true);
        self.send_announcement(None, &Announcement::Goodbye(()));
    }

    /// Announces this node, and forgets silent ones, for as long as the cluster exists.
    pub(crate) async fn keep_announcing(cluster: Weak<Self>, nodes: Arc<Nodes>) {
        let mut ticks = interval(TICK);
        let mut ticks_in_interval = 0;
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let begin_wait = || Box::pin(Self::wait_for_answers(&cluster, &nodes));
        // Set from this node's `Hello` until the other nodes have had time to answer it.
        let mut answers = nodes.is_known.load(Ordering::Relaxed).then(begin_wait);
        loop {
            let due = tokio::select! {
                () = async { answers.as_mut().expect("the guard has checked it").await }, if answers.is_some() => {
                    answers = None;
                    nodes.handle_answered();
                    DueMessages::CatchUp
                }
                () = nodes.asked.notified() => DueMessages::Announcement,
                () = nodes.catch_up.has_messages.notified() => DueMessages::CatchUp,
                _ = ticks.tick() => {
                    nodes.catch_up.handle_tick();
                    // While this node is disconnected, it does not forget silent nodes. After it reconnects, it needs
                    // their settings to check whether their broadcasts may have bypassed a history.
                    if nodes.is_known.load(Ordering::Relaxed) {
                        nodes.handle_tick();
                    }
                    ticks_in_interval = (ticks_in_interval + 1) % ANNOUNCEMENT_INTERVAL.as_secs();
                    if ticks_in_interval == 0 { DueMessages::Announcement } else { DueMessages::CatchUp }
                }
            };
            let Some(cluster) = cluster.upgrade() else { return };
            if !cluster.adapter().is_connected() {
                nodes.handle_disconnected();
            } else if !nodes.is_known.load(Ordering::Relaxed) {
                // This node has just connected, so the announcement is a `Hello`.
                cluster.announce();
                answers = Some(begin_wait());
            } else {
                match due {
                    DueMessages::Announcement => cluster.announce(),
                    DueMessages::CatchUp => cluster.send_catch_up(),
                }
            }
        }
    }

    /// Measures the round trip to the broker, and waits until the other nodes have had time to answer the `Hello` that
    /// this node has just sent.
    async fn wait_for_answers(cluster: &Weak<Self>, nodes: &Nodes) {
        let Some(adapter) = cluster.upgrade().map(|cluster| cluster.adapter().clone()) else { return };
        let sent_at = Instant::now();
        let _ = timeout(MAX_ROUND_TRIP, adapter.flush()).await;
        drop(adapter);
        nodes.set_round_trip(sent_at.elapsed());
        sleep_until(sent_at + ANSWERS_WITHIN + nodes.travel_time()).await;
    }

    /// Sends `announcement` to the node `to`, or to all nodes. Returns whether the adapter has accepted it.
    pub(super) fn send_announcement(&self, to: Option<&str>, announcement: &Announcement) -> bool {
        let payload = Payload::json(announcement).expect("strings and numbers");
        self.send(Subsystem::Nodes, to, TOPIC, payload.borrow()).is_ok()
    }
}
