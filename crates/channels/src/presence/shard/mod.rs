//! The topics of one shard: their presences, the changes that are not published yet, and when these are due. The caller
//! holds the shard's lock, so nothing in this file may wait or call code of the application.
//!
//! A presence has a *key* (usually a user), an *owner* (the number of whoever tracks it) and a *meta* (its data). If
//! its connection is lost, it *lingers*: it stays listed for a while, so that a quick reconnect causes no diff.
//!
//! [`active_topic`] has the state of a topic with recent changes, and [`schedule`] decides when these are published.
//!
//! A change is not published if nobody on this node would get it. A new client still misses no change: the shard checks
//! for subscribers under its lock, and a client subscribes before it asks for a list. So a change is either already in
//! the client's list, or the shard finds the client's subscription and publishes the change.

mod active_topic;
mod inherited;
mod schedule;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use wingbeat_phoenix::Topic;

use self::active_topic::ActiveTopic;
pub(super) use self::schedule::DueChanges;
use super::agenda::ShardAgenda;
use super::delta::{PresenceKey, ShardDiff};
use super::error::TrackError;
use super::list_pace::PlannedList;
use super::meta::{Meta, MetaObject, PhxRef, Refs};
use super::options::{PresenceMode, PresenceRule, PresenceRules};
use super::pending_diff::PendingDiff;
use super::presences::{Listed, PresenceCount, Presences};
use super::state::PresenceSet;

/// One group of topics that share a lock: their presences, and the changes that are not published yet; see the
/// [module](self).
pub(super) struct PresenceShard {
    pub(super) state: PresenceSet<Meta>,
    /// The topics with a recent change, a recently built list, or lingering presences.
    active_topics: HashMap<Topic, ActiveTopic>,
    pub(super) agenda: ShardAgenda,
    has_subscribers: Box<HasSubscribers>,
    /// How many presences this shard has [`inherited`] so far from nodes that have shut down. The count gives each of
    /// them a unique number.
    inherited_count: u64,
}

/// Returns whether a topic has members or subscriptions on this node.
type HasSubscribers = dyn Fn(&str) -> bool + Send;

/// The time and the settings that a change of a shard needs.
#[derive(Clone, Copy)]
pub(super) struct ShardContext<'a> {
    pub(super) now: Instant,
    pub(super) rules: &'a PresenceRules,
    /// Whether changes may be delayed until a timer fires. This is `false` before the endpoint has started, when no
    /// timer can run, and at the end of a shutdown.
    pub(super) can_wait: bool,
}

/// A presence that is to be tracked.
pub(super) struct NewPresence<'a> {
    pub(super) topic: &'a Topic,
    pub(super) key: PresenceKey,
    pub(super) object: MetaObject,
    pub(super) owner: u64,
}

impl PresenceShard {
    pub(super) fn new(state: PresenceSet<Meta>, has_subscribers: impl Fn(&str) -> bool + Send + 'static) -> Self {
        Self {
            state,
            active_topics: HashMap::new(),
            agenda: ShardAgenda::default(),
            has_subscribers: Box::new(has_subscribers),
            inherited_count: 0,
        }
    }

    /// Tracks a presence, or takes over a lingering one. Returns the key as it is stored.
    pub(super) fn track(
        &mut self,
        tracking: NewPresence<'_>,
        rule: &PresenceRule,
        refs: &Refs,
        moment: ShardContext<'_>,
    ) -> Result<(PresenceKey, PhxRef), TrackError> {
        let NewPresence { topic, key, object, owner } = tracking;
        self.check_space(topic, &key, rule)?;
        if let Some((key, old_owner)) = self.take_lingering(topic, &key, &object) {
            self.state.hand_over(topic, &key, old_owner, owner);
            // The lingering presence gets the data of its new owner. If that differs, clients get an update.
            let phx_ref = match self.state.meta(topic, owner, &key) {
                Some(meta) if meta.object() == object => meta.phx_ref(),
                _ => self.update(topic, owner, &key, &object, refs, moment).expect("what lingers is there"),
            };
            self.end_inherited(topic, &key, moment);
            return Ok((key, phx_ref));
        }
        let meta = Meta::new(refs.next(), None, &object);
        if self.state.join(topic, owner, &key, meta.clone()).is_err() {
            return Err(TrackError::AlreadyTracked { topic: topic.clone(), key: key.to_string() });
        }
        self.record_change(topic, moment, |pending| pending.join(&key, &meta));
        self.end_inherited(topic, &key, moment);
        Ok((key, meta.phx_ref()))
    }

    /// Checks that the limits of `topic` allow another presence of `key`. The limits do not apply if the new presence
    /// replaces a lingering one.
    pub(super) fn check_space(&self, topic: &Topic, key: &str, rule: &PresenceRule) -> Result<(), TrackError> {
        if self.active_topics.get(topic).is_some_and(|active| active.lingering.has(key) || active.inherited.has(key)) {
            return Ok(());
        }
        let max = rule.options.max_metas_per_topic;
        if self.state.member_count(topic) >= max {
            return Err(TrackError::TooManyMetas(max));
        }
        let max = rule.options.max_metas_per_key;
        if self.state.members(topic, key).len() >= max {
            return Err(TrackError::TooManyMetasOfKey(max));
        }
        if self.state.footprint.has_space() { Ok(()) } else { Err(TrackError::NoMemory) }
    }

    /// Checks that the server has the memory to replace a meta with `object`.
    pub(super) fn check_update(
        &self,
        topic: &Topic,
        owner: u64,
        key: &str,
        object: &MetaObject,
    ) -> Result<(), TrackError> {
        let does_not_grow = |before: &Meta| object.members().len() <= before.object().members().len();
        let fits = self.state.footprint.has_space() || self.state.meta(topic, owner, key).is_none_or(does_not_grow);
        if fits { Ok(()) } else { Err(TrackError::NoMemory) }
    }

    /// Takes the lingering presence of `key` whose data equals `object`, or else the oldest. Any of them will do,
    /// because a key stands for one user: a new presence with the key means that the user has reconnected.
    fn take_lingering(&mut self, topic: &Topic, key: &str, object: &MetaObject) -> Option<(PresenceKey, u64)> {
        let has_same_data = |owner| self.state.meta(topic, owner, key).is_some_and(|meta| meta.object() == *object);
        self.active_topics.get_mut(topic)?.lingering.take(key, has_same_data)
    }

    /// Updates a presence. `None` if it is not tracked.
    pub(super) fn update(
        &mut self,
        topic: &Topic,
        owner: u64,
        key: &PresenceKey,
        object: &MetaObject,
        refs: &Refs,
        moment: ShardContext<'_>,
    ) -> Option<PhxRef> {
        let before = self.state.meta(topic, owner, key)?;
        let after = Meta::new(refs.next(), Some(before.phx_ref()), object);
        let before = self.state.update(topic, owner, key, after.clone())?;
        self.record_change(topic, moment, |pending| pending.update(key, &before, &after));
        Some(after.phx_ref())
    }

    /// Untracks a presence. With `min_linger`, it stays in the list for that time or for the topic's, whichever is
    /// longer.
    pub(super) fn untrack(
        &mut self,
        topic: &Topic,
        owner: u64,
        key: &PresenceKey,
        min_linger: Option<Duration>,
        moment: ShardContext<'_>,
    ) {
        let linger = min_linger.map_or(Duration::ZERO, |min| min.max(moment.rules.of(topic).options.linger));
        let may_linger = !linger.is_zero() && moment.can_wait;
        if may_linger && self.state.meta(topic, owner, key).is_some() {
            self.active_topic(topic, moment).lingering.add(key, owner, moment.now + linger);
            return self.update_agenda(topic, moment.now);
        }
        if let Some(meta) = self.state.leave(topic, owner, key) {
            self.record_change(topic, moment, |pending| pending.leave(key, &meta));
        }
    }

    /// Untracks all presences of `owner` in `topic`.
    pub(super) fn untrack_all(&mut self, topic: &Topic, owner: u64, moment: ShardContext<'_>) {
        for key in self.keys_of(topic, owner) {
            self.untrack(topic, owner, &key, None, moment);
        }
    }

    /// Lets all presences of `owner` in `topic` linger. They pass to `new_owner`, so that `owner` can no longer change
    /// or end them.
    pub(super) fn linger_all(&mut self, topic: &Topic, owner: u64, new_owner: u64, moment: ShardContext<'_>) {
        for key in self.keys_of(topic, owner) {
            self.state.hand_over(topic, &key, owner, new_owner);
            self.untrack(topic, new_owner, &key, Some(Duration::ZERO), moment);
        }
    }

    /// The keys that `owner` tracks in `topic`, found by a linear search of the topic's presences. Leaves out those
    /// that linger already, because only their time or a new presence may end them.
    fn keys_of(&self, topic: &Topic, owner: u64) -> Vec<PresenceKey> {
        let owned = self.state.list(topic).filter(|(_, members)| members.iter().any(|member| member.owner == owner));
        let active = self.active_topics.get(topic);
        let lingers = |key: &PresenceKey| active.is_some_and(|active| active.lingering.has_owner(key, owner));
        owned.map(|(key, _)| key.clone()).filter(|key| !lingers(key)).collect()
    }

    /// As [`handle_diff`](Self::handle_diff), for a diff of the replication. `is_goodbye` says that a node has shut
    /// down. If a topic lets presences linger, those of that node stay listed here for a while.
    pub(super) fn handle_replicated(
        &mut self,
        mut diff: ShardDiff<Meta>,
        is_goodbye: bool,
        moment: ShardContext<'_>,
    ) -> Vec<Topic> {
        if is_goodbye {
            self.inherit(&mut diff.leaves, moment);
        }
        self.handle_diff(diff, moment)
    }

    /// Applies changes from other nodes. Returns the topics that may have something to publish.
    pub(super) fn handle_diff(&mut self, mut diff: ShardDiff<Meta>, moment: ShardContext<'_>) -> Vec<Topic> {
        diff.cancel_out(Meta::phx_ref);
        let ShardDiff { joins, leaves } = diff;
        let mut topics: Vec<Topic> = Vec::new();
        let mut add_topic = |topic: &Topic| {
            if topics.last() != Some(topic) {
                topics.push(topic.clone());
            }
        };
        for change in leaves {
            add_topic(&change.topic);
            self.record_change(&change.topic, moment, |pending| pending.leave(&change.key, &change.meta));
        }
        for change in joins {
            add_topic(&change.topic);
            self.record_change(&change.topic, moment, |pending| pending.join(&change.key, &change.meta));
            self.end_inherited(&change.topic, &change.key, moment);
            // A new presence on another node means that the user has reconnected there, so the key stops lingering on
            // this node. An update, or a presence whose node was only down, does not mean that.
            if !change.is_back && change.meta.phx_ref_prev().is_none() {
                self.end_lingering(&change.topic, &change.key, moment);
            }
        }
        topics.retain(|topic| self.active_topics.contains_key(topic));
        topics.sort_unstable();
        topics.dedup();
        topics
    }

    /// Removes the lingering presences of `key`, because the user has come back on another node.
    fn end_lingering(&mut self, topic: &Topic, key: &PresenceKey, moment: ShardContext<'_>) {
        let Some(active) = self.active_topics.get_mut(topic) else { return };
        for owner in active.lingering.take_all(key) {
            self.untrack(topic, owner, key, None, moment);
        }
    }

    /// All presences of a topic.
    pub(super) fn list(&mut self, topic: &Topic, moment: ShardContext<'_>) -> Presences {
        // Do not create an `ActiveTopic` only to list an empty topic. But if the topic has one, its `PendingDiff` must
        // record that a list was built.
        if self.state.member_count(topic) == 0 && !self.active_topics.contains_key(topic) {
            return Presences::default();
        }
        let cached = self.active_topics.get(topic).and_then(|active| active.listing.clone());
        let listing = cached.unwrap_or_else(|| self.listed(topic));
        let is_new = !self.active_topics.contains_key(topic);
        let active = self.active_topic(topic, moment);
        active.pending.note_list();
        active.listing = Some(listing.clone());
        if is_new {
            // Keep the list, because many clients often join at the same time.
            active.keep_until = moment.now + active.diff_period(moment);
        }
        self.update_agenda(topic, moment.now);
        listing
    }

    /// The shared list that a new client has to wait for; `None` if the client may get a list at once.
    pub(super) fn plan_list(&mut self, topic: &Topic, moment: ShardContext<'_>) -> Option<Arc<PlannedList>> {
        let active = self.active_topics.get_mut(topic)?;
        if active.listing.is_some() && active.rule.adds_nothing() {
            return None;
        }
        let period = active.diff_period(moment);
        active.list_pace.plan(self.state.member_count(topic), period, moment.now)
    }

    /// Builds the list of a topic's presences, without using or filling the cache.
    pub(super) fn listed(&self, topic: &str) -> Presences {
        let listed = |(key, members): (&PresenceKey, &[_])| listed(key, members);
        self.state.list(topic).filter_map(listed).collect()
    }

    /// The presences of one key.
    pub(super) fn find(&self, topic: &Topic, key: &str) -> Presences {
        listed(&PresenceKey::from(key), self.state.members(topic, key)).into_iter().collect()
    }

    /// The number of presences. The caller may send it to a client. So if it differs from the last published count, the
    /// next count is published even if it equals that last one.
    pub(super) fn count(&mut self, topic: &str) -> PresenceCount {
        let count = PresenceCount { keys: self.state.key_count(topic), metas: self.state.member_count(topic) };
        if let Some(active) = self.active_topics.get_mut(topic)
            && active.last_count != Some(count)
        {
            active.last_count = None;
        }
        count
    }

    /// Whether anybody on this node would get a diff or a count of `topic`.
    fn has_listeners(&self, topic: &str, rules: &PresenceRules) -> bool {
        let rule = rules.of(topic);
        let is_heard = match rule.options.mode {
            PresenceMode::Full | PresenceMode::CountOnly => (self.has_subscribers)(topic),
            PresenceMode::ServerOnly => false,
        };
        is_heard || !rules.consumers(topic).is_empty()
    }

    /// Records a change in `topic` for the next diff. An active topic records the change even if nobody on this node
    /// would get the diff now: the change may undo a join that is already recorded, and a client may subscribe before
    /// the diff is published.
    fn record_change(&mut self, topic: &Topic, moment: ShardContext<'_>, change: impl FnOnce(&mut PendingDiff)) {
        if !self.active_topics.contains_key(topic) && !self.has_listeners(topic, moment.rules) {
            return;
        }
        let active = self.active_topic(topic, moment);
        active.listing = None;
        let mode = active.rule.options.mode;
        active.is_dirty = mode == PresenceMode::CountOnly;
        if mode == PresenceMode::Full || !active.consumers.is_empty() {
            change(&mut active.pending);
        }
        self.update_agenda(topic, moment.now);
    }

    /// Returns the `ActiveTopic` of `topic`, and creates it if there is none.
    fn active_topic(&mut self, topic: &Topic, moment: ShardContext<'_>) -> &mut ActiveTopic {
        self.active_topics.entry(topic.clone()).or_insert_with(|| ActiveTopic::new(topic, moment))
    }
}

fn listed(key: &PresenceKey, members: &[super::roster::StoredPresence<Meta>]) -> Option<Listed> {
    Listed::new(key.clone(), members.iter().map(|member| member.meta.clone()))
}

#[cfg(test)]
mod tests;
