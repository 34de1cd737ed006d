//! Presences that linger here after their node has shut down. Each node that hears the goodbye keeps them by itself, so
//! they are not replicated, and the shutdown waits for nothing.

use wingbeat_phoenix::Topic;

use super::{Moment, Shard};
use crate::presence::clock::{Dot, ReplicaIndex};
use crate::presence::delta::{Change, Key};
use crate::presence::meta::Meta;

impl Shard {
    /// Takes the presences that linger out of the `leaves` of a goodbye, and lists them again. A user with another
    /// presence may have returned already, and would be listed twice.
    pub(in crate::presence) fn inherit(&mut self, leaves: &mut Vec<Change<Meta>>, moment: Moment<'_>) {
        let linger = |topic: &Topic| moment.rules.of(topic).options.linger;
        let lingers =
            |Change { topic, key, .. }: &mut Change<Meta>| !linger(topic).is_zero() && self.is_away(topic, key);
        for Change { topic, key, meta, .. } in leaves.extract_if(.., lingers).collect::<Vec<_>>() {
            self.inherited_count += 1;
            let number = self.inherited_count;
            self.state.join_unreplicated(&topic, &key, Dot::new(ReplicaIndex::INHERITED, number), meta);
            self.active_topic(&topic, moment).inherited.add(&key, number, moment.now + linger(&topic));
            self.update_agenda(&topic, moment.now);
        }
    }

    /// Removes the inherited presences of `key`, because the user has come back.
    pub(super) fn end_inherited(&mut self, topic: &Topic, key: &Key, moment: Moment<'_>) {
        let Some(active) = self.active_topics.get_mut(topic) else { return };
        for number in active.inherited.take_all(key) {
            self.remove_inherited(topic, key, number, moment);
        }
    }

    pub(super) fn end_due_inherited(&mut self, topic: &Topic, moment: Moment<'_>) {
        while let Some((key, number)) =
            self.active_topics.get_mut(topic).and_then(|active| active.inherited.take_due(moment.now))
        {
            self.remove_inherited(topic, &key, number, moment);
        }
    }

    pub(super) fn remove_inherited(&mut self, topic: &Topic, key: &Key, number: u64, moment: Moment<'_>) {
        if let Some(meta) = self.state.leave_unreplicated(topic, key, Dot::new(ReplicaIndex::INHERITED, number)) {
            self.record_change(topic, moment, |window| window.leave(key, &meta));
        }
    }

    /// Whether `key` has no presence but those that linger here.
    fn is_away(&self, topic: &Topic, key: &str) -> bool {
        let active = self.active_topics.get(topic);
        let lingering = active.map_or(0, |active| active.lingering.count(key) + active.inherited.count(key));
        self.state.members(topic, key).len() == lingering
    }
}
