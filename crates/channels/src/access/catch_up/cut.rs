//! Decides whether a node was cut off from the broker for too long to fetch the logouts and kicks that it has missed. A
//! *cut* is such a time without a connection. This file does no IO.

use super::message::NodeRunId;
use super::series::Time;

/// The longest time without a broker after which a node still fetches the removals that it has missed, in milliseconds.
pub(super) const MAX_CUT: Time = crate::times::MAX_OUTAGE.as_millis() as Time;

/// How long nodes may need to notice a dead connection to the broker, and then to fetch the removals that they have
/// missed, in milliseconds.
pub(super) const MARGIN: Time = 60_000;

/// Tracks for how long this node has been cut off from the broker, and whether it can still fetch the logouts and kicks
/// that it has missed.
#[derive(Debug, Default)]
pub(super) struct BrokerCutoff {
    /// When the node lost its connection to the broker; `None` while it is connected.
    since: Option<Time>,
    /// When the node last reconnected to the broker, or its process last resumed after a pause.
    returned_at: Option<Time>,
    /// The beginning and the end of the last pause of the process. Pauses in close succession count as one.
    pause: Option<(Time, Time)>,
    /// The other node processes that were alive when this node lost the broker. The list is cleared when a `Status`
    /// message of one of them arrives again. If all of them have crashed meanwhile, no node knows their last logouts
    /// and kicks.
    witnesses: Vec<NodeRunId>,
    witnesses_lost_at: Time,
    /// For how long, in total, this node has been connected to the broker since it lost contact with the `witnesses`.
    listened_for: Time,
}

impl BrokerCutoff {
    pub(super) fn is_connected(&self) -> bool {
        self.since.is_none()
    }

    /// Whether the node is connected, and the nodes have had time to exchange missed removals since its last outage or
    /// pause.
    pub(super) fn is_over(&self, now: Time) -> bool {
        self.is_connected() && self.returned_at.is_none_or(|at| now - at > MARGIN)
    }

    pub(super) fn handle_disconnected(&mut self, alive: impl Iterator<Item = NodeRunId>, now: Time) {
        if self.is_connected() {
            // If the process was paused shortly before, add the pause to the outage: a connection that was lost during
            // a pause is noticed only afterwards.
            let since = now - self.take_pause(now);
            self.since = Some(since);
            if self.witnesses.is_empty() {
                self.witnesses = alive.collect();
                self.witnesses_lost_at = since;
                self.listened_for = 0;
            }
        }
    }

    /// Records that the node is connected again. Returns whether it was without a broker for longer than [`MAX_CUT`].
    pub(super) fn handle_connected(&mut self, now: Time) -> bool {
        let Some(since) = self.since.take() else { return false };
        self.returned_at = Some(now);
        let is_too_long = now - since > MAX_CUT;
        if is_too_long {
            self.witnesses.clear();
        }
        is_too_long
    }

    /// Records that this process was paused from `begin` until `now`. Returns whether this pause alone was longer than
    /// [`MAX_CUT`].
    pub(super) fn handle_pause(&mut self, begin: Time, now: Time) -> bool {
        let is_too_long = now - begin > MAX_CUT;
        self.returned_at = Some(now);
        if is_too_long {
            return true;
        }
        match &mut self.since {
            Some(since) => *since = begin.min(*since),
            None => self.pause = Some((begin - self.take_pause(begin), now)),
        }
        false
    }

    pub(super) fn handle_status(&mut self, from: NodeRunId) {
        if self.is_connected() && self.witnesses.contains(&from) {
            self.witnesses.clear();
        }
    }

    /// Records that the node process `run` has shut down, and that some node has all its logouts and kicks. This node
    /// then no longer waits for a message from that process.
    pub(super) fn handle_ended(&mut self, run: NodeRunId) {
        self.witnesses.retain(|witness| *witness != run);
    }

    /// Call this once a second. Returns whether this node gives up waiting for a `Status` message from the nodes that
    /// it knew before it lost the broker.
    pub(super) fn handle_tick(&mut self, now: Time) -> bool {
        if !self.is_connected() {
            return false;
        }
        self.listened_for += 1_000;
        let is_late = self.listened_for > MARGIN && now - self.witnesses_lost_at > MAX_CUT;
        if !is_late {
            return false;
        }
        let witnesses = std::mem::take(&mut self.witnesses);
        !witnesses.is_empty()
    }

    /// Returns for how long the process was last paused, and forgets that pause. Returns 0 if the pause has ended more
    /// than [`MARGIN`] before `now`.
    fn take_pause(&mut self, now: Time) -> Time {
        match self.pause.take() {
            Some((begin, end)) if now - end <= MARGIN => end - begin,
            _ => 0,
        }
    }
}
