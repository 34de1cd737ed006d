//! Decides whether a node was out of touch for too long to catch up. This file does no IO.

use super::message::Run;
use super::series::Time;

/// The longest cut after which a node catches up.
pub(super) const MAX_CUT: Time = 5 * 60_000;

/// How long nodes may need to notice a dead connection, and to catch up after it.
pub(super) const MARGIN: Time = 60_000;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Cut {
    /// Set while the node has no broker.
    since: Option<Time>,
    /// When the last cut or pause of the process ended.
    returned_at: Option<Time>,
    /// The beginning and the end of the last pause of the process. Pauses in close succession count as one.
    pause: Option<(Time, Time)>,
    /// The runs that were alive when a cut began, until one of them is heard again. If all of them have crashed during the
    /// cut, no node knows their last removals.
    witnesses: Vec<Run>,
    witnesses_lost_at: Time,
    /// For how long the node has been connected since then, in all.
    listened_for: Time,
}

impl Cut {
    pub(super) fn is_connected(&self) -> bool {
        self.since.is_none()
    }

    /// Whether the nodes have had time to catch up since the last cut.
    pub(super) fn is_over(&self, now: Time) -> bool {
        self.is_connected() && self.returned_at.is_none_or(|at| now - at > MARGIN)
    }

    pub(super) fn handle_disconnected(&mut self, alive: impl Iterator<Item = Run>, now: Time) {
        if self.is_connected() {
            // A connection that was lost during a pause is noticed only afterwards, so the pause adds to the cut.
            let since = now - self.take_pause(now);
            self.since = Some(since);
            if self.witnesses.is_empty() {
                (self.witnesses, self.witnesses_lost_at, self.listened_for) = (alive.collect(), since, 0);
            }
        }
    }

    /// Returns whether the cut was too long.
    pub(super) fn handle_connected(&mut self, now: Time) -> bool {
        let Some(since) = self.since.take() else { return false };
        self.returned_at = Some(now);
        let is_too_long = now - since > MAX_CUT;
        if is_too_long {
            self.witnesses.clear();
        }
        is_too_long
    }

    /// The process has not run since `begin`. Returns whether that alone was too long.
    pub(super) fn handle_pause(&mut self, begin: Time, now: Time) -> bool {
        let is_too_long = now - begin > MAX_CUT;
        self.returned_at = Some(now);
        match &mut self.since {
            _ if is_too_long => {}
            Some(since) => *since = begin.min(*since),
            None => self.pause = Some((begin - self.take_pause(begin), now)),
        }
        is_too_long
    }

    pub(super) fn handle_status(&mut self, from: Run) {
        if self.is_connected() && self.witnesses.contains(&from) {
            self.witnesses.clear();
        }
    }

    /// Some node has all removals of this run, which has shut down.
    pub(super) fn handle_ended(&mut self, run: Run) {
        self.witnesses.retain(|witness| *witness != run);
    }

    /// Call this once a second. Returns whether the node gives up waiting for a witness.
    pub(super) fn handle_tick(&mut self, now: Time) -> bool {
        self.listened_for += if self.is_connected() { 1_000 } else { 0 };
        let is_late = self.is_connected() && self.listened_for > MARGIN && now - self.witnesses_lost_at > MAX_CUT;
        is_late && !std::mem::take(&mut self.witnesses).is_empty()
    }

    /// The length of the pauses that have ended shortly before `now`.
    fn take_pause(&mut self, now: Time) -> Time {
        self.pause.take().filter(|(_, end)| now - end <= MARGIN).map_or(0, |(begin, end)| end - begin)
    }
}
