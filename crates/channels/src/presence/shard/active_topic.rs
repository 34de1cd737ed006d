//! The state that a shard keeps for a topic only while it has work to do there.
//!
//! A topic with recent changes has an `ActiveTopic`, which goes through these states:
//!
//! | state      | condition                                   | next                                                |
//! |------------|---------------------------------------------|-----------------------------------------------------|
//! | collecting | has changes, and `quiet_until` is not over  | the timer calls `handle_due`                        |
//! | due        | has changes, and `quiet_until` is over      | `begin_publishing`, or `schedule_publishing` first  |
//! | publishing | `is_publishing`                             | `take_changes`, until it returns `None`             |
//! | idle       | has no changes                              | dropped after `keep_until`, if nothing lingers      |

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use wingbeat_phoenix::Topic;

use super::ShardContext;
use crate::presence::consumer::TrackerRunner;
use crate::presence::lingering::Lingering;
use crate::presence::list_pace::ListPace;
use crate::presence::options::{PresenceMode, PresenceRule};
use crate::presence::pending_diff::PendingDiff;
use crate::presence::presences::{PresenceCount, Presences};

/// The state of a topic with a recent change, a recently built list, or lingering presences. The shard drops this state
/// when nothing is left to do and the topic's `PresenceOptions::window` has passed.
pub(super) struct ActiveTopic {
    pub(super) rule: Arc<PresenceRule>,
    /// The trackers of the topic.
    pub(super) consumers: Arc<[Arc<TrackerRunner>]>,
    /// The joins and leaves that are collected for the next diff.
    pub(super) pending: PendingDiff,
    /// Whether the number of presences may have changed. Only topics in the mode `CountOnly` use this flag.
    pub(super) is_dirty: bool,
    /// The earliest time for the next diff. Until then, changes are only collected.
    pub(super) quiet_until: Instant,
    /// The shard keeps this `ActiveTopic` at least until this time.
    pub(super) keep_until: Instant,
    /// A [`DiffPublisher`](crate::presence::publishing) runs for this topic. It also publishes changes that happen meanwhile.
    pub(super) is_publishing: bool,
    /// The index of the worker that will publish the changes, in a job after its current callback. The timer and the
    /// jobs of other workers do not publish these changes: a diff from another thread could reach the client after the
    /// list that the callback pushes.
    pub(super) scheduled_on: Option<usize>,
    /// The cached list of presences; `None` after a change.
    pub(super) listing: Option<Presences>,
    /// Decides whether new clients have to wait for a list that they share.
    pub(super) list_pace: ListPace,
    /// The presences of this node whose connections were lost.
    pub(super) lingering: Lingering,
    /// The lingering presences of nodes that have shut down; see [`inherited`](super::inherited). They have no owner on this node, so
    /// each has a unique number in place of an owner.
    pub(super) inherited: Lingering,
    /// In the mode `CountOnly`: the count that was last published. `None` if some client may have another count.
    pub(super) last_count: Option<PresenceCount>,
    /// When the shard's timer must next handle the topic; `None` if the timer has nothing to do for the topic.
    pub(super) due_at: Option<Instant>,
}

impl ActiveTopic {
    pub(super) fn new(topic: &Topic, moment: ShardContext<'_>) -> Self {
        Self {
            rule: moment.rules.of(topic),
            consumers: moment.rules.consumers(topic).into(),
            pending: PendingDiff::default(),
            is_dirty: false,
            quiet_until: moment.now,
            keep_until: moment.now,
            due_at: None,
            is_publishing: false,
            scheduled_on: None,
            listing: None,
            list_pace: ListPace::default(),
            lingering: Lingering::default(),
            inherited: Lingering::default(),
            last_count: None,
        }
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        !self.is_publishing && self.has_changes() && now >= self.quiet_until
    }

    /// When the timer next has work for this topic: to end a lingering presence, to publish, or to drop this state.
    pub(super) fn next_work_at(&mut self) -> Option<Instant> {
        let lingering_ends_at = self.lingering.next();
        let inherited_ends_at = self.inherited.next();
        let publish_or_drop_at = if self.is_publishing {
            // `end_publishing` plans the next work.
            None
        } else if self.has_changes() {
            Some(self.quiet_until)
        } else if self.has_lingering() {
            // The state must stay while a presence lingers.
            None
        } else {
            Some(self.keep_until)
        };
        [lingering_ends_at, inherited_ends_at, publish_or_drop_at].into_iter().flatten().min()
    }

    /// Returns `count` if clients must get it: the mode is `CountOnly`, and it differs from the last published count.
    /// Then also records it as published.
    pub(super) fn count_to_send(&mut self, count: PresenceCount) -> Option<PresenceCount> {
        if self.rule.options.mode != PresenceMode::CountOnly || self.last_count == Some(count) {
            return None;
        }
        self.last_count = Some(count);
        Some(count)
    }

    pub(super) fn has_lingering(&self) -> bool {
        !self.lingering.is_empty() || !self.inherited.is_empty()
    }

    pub(super) fn has_changes(&self) -> bool {
        self.is_dirty || !self.pending.is_empty()
    }

    pub(super) fn discard_changes(&mut self) {
        self.pending = PendingDiff::default();
        self.is_dirty = false;
        self.last_count = None;
    }

    /// How long the topic collects changes after a diff. Zero if no timer can run.
    pub(super) fn diff_period(&self, moment: ShardContext<'_>) -> Duration {
        if moment.can_wait { self.rule.options.window } else { Duration::ZERO }
    }
}
