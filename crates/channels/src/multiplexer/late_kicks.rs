//! A kick can come when the client's channel has just ended, but the client is about to join again by itself: after a
//! room's `phx_error`, or after a revocation. The kick then applies to the new join, whether that join has already
//! arrived or not.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;
use wingbeat_phoenix::Topic;
use wingbeat_transport as transport;

use super::open_socket::OpenSocket;
use super::slots::{SlotStage, TaskActivity};
use crate::reason::Reason;

/// How long the server remembers a kick that came after its channel had ended, to refuse the client's next join.
/// Clients join again within 10 s, but a hidden browser tab runs its timers only once a minute.
const KEPT_FOR: Duration = Duration::from_mins(2);

/// The topics that the client is about to join again. The oldest is first.
#[derive(Default)]
pub(super) struct LateKicks(VecDeque<ExpectedJoin>);

struct ExpectedJoin {
    topic: Topic,
    since: Instant,
    is_kicked: bool,
}

impl OpenSocket<'_> {
    pub(super) fn handle_late_kick(&mut self, topic: Topic, cx: &mut transport::Context<'_>) {
        if self.has_live_channel(&topic) {
            return self.end_kicked_channel(&topic, Reason::Kicked, cx);
        }

        // The client has no channel that the kick could end, so keep the kick for its next join.
        self.expect_join(ExpectedJoin { topic, since: Instant::now(), is_kicked: true });
    }

    /// Call this before a revocation ends the channel in `topic`. Only Wingbeat's clients return by themselves.
    pub(super) fn expect_return(&mut self, topic: &Topic) {
        if self.client.catches_up && self.has_live_channel(topic) {
            self.expect_join(ExpectedJoin { topic: topic.clone(), since: Instant::now(), is_kicked: false });
        }
    }

    /// Applies a kick to the join that follows a revocation, if that join is still to come.
    pub(super) fn kick_returning_client(&mut self, topic: &Topic) {
        if let Some(joins) = self.expected_joins()
            && let Some(join) = joins.iter_mut().find(|join| join.topic == *topic)
        {
            join.is_kicked = true;
        }
    }

    /// If a kick from `topic` came after the client's channel had ended, returns the reason to refuse this join. The
    /// kick is then forgotten, so a later join is allowed again.
    pub(super) fn take_late_kick(&mut self, topic: &Topic) -> Option<&'static Reason> {
        let joins = self.expected_joins()?;
        let index = joins.iter().position(|join| join.topic == *topic)?;
        let join = joins.remove(index)?;
        (join.is_kicked && join.since.elapsed() < KEPT_FOR).then_some(&Reason::Kicked)
    }

    fn has_live_channel(&self, topic: &Topic) -> bool {
        self.slots.find(topic).is_some_and(|index| match &self.slots[index].stage {
            SlotStage::Busy(busy) => !matches!(busy.activity, TaskActivity::Ending(_)),
            _ => true,
        })
    }

    fn expect_join(&mut self, join: ExpectedJoin) {
        let max_joins = self.client.mounted.options.max_channels_per_transport;
        let LateKicks(joins) = &mut self.seldom().late_kicks;
        joins.retain(|other| other.topic != join.topic && other.since.elapsed() < KEPT_FOR);
        if joins.len() >= max_joins {
            joins.pop_front();
        }
        joins.push_back(join);
    }

    fn expected_joins(&mut self) -> Option<&mut VecDeque<ExpectedJoin>> {
        Some(&mut self.rare.as_mut()?.seldom.as_mut()?.late_kicks.0)
    }
}
