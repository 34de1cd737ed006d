//! The order and the rate of a socket's joins. A server rejects joins above its rate, and closes a connection that gets
//! too many such rejections. So the joins share one queue, which sends freely until the server objects, and then keeps
//! to its pace. The browser client has the same rule in `queue.js`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;
use std::time::Duration;

use super::ChannelId;
use crate::state::ChannelState;
use crate::system::Instant;

/// How many joins may wait for their replies. All of them may be rejected before the first rejection arrives, and by
/// default a server closes the connection after 1,000.
const MAX_RUNNING: usize = 500;
/// The slowest pace. A longer delay may concern only one topic, whose channel obeys it by itself.
const MAX_INTERVAL: Duration = Duration::from_secs(1);
/// The pace ends after this time without a join. By default, the server then allows a full burst again.
const RECOVERY: Duration = Duration::from_secs(10);

/// The joins of one connection. Each connection has its own limits.
#[derive(Default)]
pub(super) struct JoinQueue {
    /// The channels that wait for their turn, oldest first.
    first_attempts: VecDeque<ChannelId>,
    /// The same for retries, which must not delay a topic that the application has just joined.
    retries: VecDeque<ChannelId>,
    /// The joins that have started, with the interval at that time.
    running: BTreeMap<ChannelId, Duration>,
    /// The channels that wait until the socket has fewer topics.
    surplus: VecDeque<ChannelId>,
    joined: BTreeSet<ChannelId>,
    /// The most channels that were joined at the same time. The server's limit is at least this.
    most_joined: usize,
    /// The time between two joins, or zero while the queue sends freely.
    interval: Duration,
    /// When the next join is due. `None` before the first connection.
    due_at: Option<Instant>,
    /// Whether the queue has been empty since the latest join started.
    has_idled: bool,
}

impl JoinQueue {
    pub(super) fn new(opened_at: Instant) -> Self {
        Self { due_at: Some(opened_at), ..Self::default() }
    }

    /// Returns whether the join may start now. If not, [`take_due`](Self::take_due) returns its channel later.
    pub(super) fn admit(&mut self, channel: ChannelId, is_retry: bool) -> bool {
        self.remove_attempt(channel);
        self.has_idled |= !self.has_waiting();
        let is_free = self.interval.is_zero() && !self.has_waiting() && self.running.len() < MAX_RUNNING;
        if is_free {
            self.running.insert(channel, self.interval);
        } else if is_retry {
            self.retries.push_back(channel);
        } else {
            self.first_attempts.push_back(channel);
        }
        is_free
    }

    /// When to call [`take_due`](Self::take_due) next. This time may have passed.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        if self.has_waiting() && self.running.len() < MAX_RUNNING { self.due_at } else { None }
    }

    /// Returns a channel whose join may start now.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<ChannelId> {
        let due_at = self.next_deadline()?;
        if due_at > now {
            return None;
        }
        let channel = self.first_attempts.pop_front().or_else(|| self.retries.pop_front())?;
        let lateness = now.saturating_duration_since(due_at);
        if lateness >= RECOVERY {
            self.interval = Duration::ZERO;
        }
        // A timer that fires late, as in a hidden tab, makes up for a second at most.
        let made_up = if mem::take(&mut self.has_idled) { Duration::ZERO } else { MAX_INTERVAL };
        self.due_at = Some(due_at + lateness.saturating_sub(made_up) + self.interval);
        self.running.insert(channel, self.interval);
        Some(channel)
    }

    /// Call this when the state of a channel changes.
    pub(super) fn handle_state(&mut self, channel: ChannelId, state: ChannelState) {
        // A channel that is left may still have to send its join, for the pushes that wait for it.
        if state != ChannelState::Leaving {
            self.remove_attempt(channel);
        }
        self.surplus.retain(|other| *other != channel);
        if state == ChannelState::Joined {
            self.joined.insert(channel);
            self.most_joined = self.most_joined.max(self.joined.len());
        } else {
            self.joined.remove(&channel);
        }
    }

    /// Slows the queue down, because the server allows the next join only after `retry_after`.
    pub(super) fn handle_rate_limit(&mut self, channel: ChannelId, retry_after: Duration, now: Instant) {
        let delay = retry_after.min(MAX_INTERVAL);
        // The delay is only what the join's interval has lacked. The network may have caused a part of that, so add
        // half of it.
        let longer = self.running.get(&channel).copied().unwrap_or_default() + delay / 2;
        self.interval = self.interval.max(delay).max(longer).min(MAX_INTERVAL);
        self.due_at = Some(now + delay);
    }

    /// Call this when the server has no room for the channel. Returns whether the channel must wait for
    /// [`take_surplus`](Self::take_surplus). It needn't if the server has held more channels before: one of those is
    /// still ending, and its place is free soon.
    pub(super) fn handle_no_room(&mut self, channel: ChannelId) -> bool {
        let is_full = self.joined.len() >= self.most_joined;
        if is_full {
            self.surplus.push_back(channel);
        }
        is_full
    }

    pub(super) fn is_surplus(&self, channel: ChannelId) -> bool {
        self.surplus.contains(&channel)
    }

    /// Returns the channel that has waited longest for room.
    pub(super) fn take_surplus(&mut self) -> Option<ChannelId> {
        self.surplus.pop_front()
    }

    fn has_waiting(&self) -> bool {
        !self.first_attempts.is_empty() || !self.retries.is_empty()
    }

    fn remove_attempt(&mut self, channel: ChannelId) {
        if self.running.remove(&channel).is_none() {
            self.first_attempts.retain(|other| *other != channel);
            self.retries.retain(|other| *other != channel);
        }
    }
}
