//! Presences that linger on this node after their own node has shut down. Each node that receives the goodbye message
//! keeps its own copy of these presences. So they are not replicated, and the node that shuts down need not wait for
//! their end.

use wingbeat_phoenix::Topic;

use super::{PresenceShard, ShardContext};
use crate::presence::clock::{Dot, ReplicaIndex};
use crate::presence::delta::{PresenceChange, PresenceKey};
use crate::presence::meta::Meta;

impl PresenceShard {
    /// Lets the presences of a node that has shut down linger: takes them out of `leaves`, and lists them again. A
    /// presence stays in `leaves` if its topic has no linger time, or if its key has a presence that is not lingering.
    /// Such a user may have reconnected already, and would be listed twice.
    pub(in crate::presence) fn inherit(&mut self, leaves: &mut Vec<PresenceChange<Meta>>, moment: ShardContext<'_>) {
        let linger = |topic: &Topic| moment.rules.of(topic).options.linger;
        let lingers = |PresenceChange { topic, key, .. }: &mut PresenceChange<Meta>| {
            !linger(topic).is_zero() && self.is_away(topic, key)
        };
        for PresenceChange { topic, key, meta, .. } in leaves.extract_if(.., lingers).collect::<Vec<_>>() {
            self.inherited_count += 1;
            let number = self.inherited_count;
            self.state.join_unreplicated(&topic, &key, Dot::new(ReplicaIndex::INHERITED, number), meta);
            self.active_topic(&topic, moment).inherited.add(&key, number, moment.now + linger(&topic));
            self.update_agenda(&topic, moment.now);
        }
    }

    /// Removes the presences of `key` that linger after their node's shutdown, because the user has reconnected.
    pub(super) fn end_inherited(&mut self, topic: &Topic, key: &PresenceKey, moment: ShardContext<'_>) {
        let Some(active) = self.active_topics.get_mut(topic) else { return };
        for number in active.inherited.take_all(key) {
            self.remove_inherited(topic, key, number, moment);
        }
    }

    pub(super) fn end_due_inherited(&mut self, topic: &Topic, moment: ShardContext<'_>) {
        while let Some((key, number)) =
            self.active_topics.get_mut(topic).and_then(|active| active.inherited.take_due(moment.now))
        {
            self.remove_inherited(topic, &key, number, moment);
        }
    }

    pub(super) fn remove_inherited(&mut self, topic: &Topic, key: &PresenceKey, number: u64, moment: ShardContext<'_>) {
        if let Some(meta) = self.state.leave_unreplicated(topic, key, Dot::new(ReplicaIndex::INHERITED, number)) {
            self.record_change(topic, moment, |pending| pending.leave(key, &meta));
        }
    }

    /// Whether `key` has no presence in `topic`, apart from those that linger on this node.
    fn is_away(&self, topic: &Topic, key: &str) -> bool {
        let active = self.active_topics.get(topic);
        let lingering = active.map_or(0, |active| active.lingering.count(key) + active.inherited.count(key));
        self.state.members(topic, key).len() == lingering
    }
}
