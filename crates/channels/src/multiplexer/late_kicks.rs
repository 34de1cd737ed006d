//! A room can kick a member whose channel has just ended with `phx_error`. After that event, the client joins again by
//! itself. So the kick applies to the new join, whether that join has already arrived or not.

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
const KEPT_FOR: Duration = Duration::from_secs(120);

/// The topics whose next join is refused, each with the time of its kick. The oldest is first.
#[derive(Default)]
pub(super) struct LateKicks(VecDeque<(Topic, Instant)>);

impl OpenSocket<'_> {
    pub(super) fn handle_late_kick(&mut self, topic: Topic, cx: &mut transport::Context<'_>) {
        let is_ending = |stage: &SlotStage| match stage {
            SlotStage::Busy(busy) => matches!(busy.activity, TaskActivity::Ending(_)),
            _ => false,
        };
        if self.slots.find(&topic).is_some_and(|index| !is_ending(&self.slots[index].stage)) {
            return self.end_kicked_channel(&topic, cx);
        }

        // The client has no channel that the kick could end, so keep the kick for its next join.
        let max_kicks = self.client.mounted.options.max_channels_per_transport;
        let LateKicks(kicks) = &mut self.seldom().late_kicks;
        kicks.retain(|(other, at)| *other != topic && at.elapsed() < KEPT_FOR);
        if kicks.len() >= max_kicks {
            kicks.pop_front();
        }
        kicks.push_back((topic, Instant::now()));
    }

    /// If a kick from `topic` came after the client's channel had ended, returns the reason to refuse this join. The
    /// kick is then forgotten, so a later join is allowed again.
    pub(super) fn take_late_kick(&mut self, topic: &Topic) -> Option<&'static Reason> {
        let LateKicks(kicks) = &mut self.rare.as_mut()?.seldom.as_mut()?.late_kicks;
        let index = kicks.iter().position(|(other, _)| other == topic)?;
        let (_, kicked_at) = kicks.remove(index)?;
        (kicked_at.elapsed() < KEPT_FOR).then_some(&Reason::Kicked)
    }
}
