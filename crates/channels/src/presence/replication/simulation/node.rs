//! One run of a simulated node: the server's shard and replication, and clients that get what the shard publishes.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use wingbeat_phoenix::Topic;

use crate::presence::client::{PresenceClient, view};
use crate::presence::delta::{PresenceChange, PresenceKey, ShardDiff};
use crate::presence::meta::{Meta, MetaObject, PhxRef, Refs};
use crate::presence::options::PresenceRules;
use crate::presence::replication::Replication;
use crate::presence::roster::StoredPresence;
use crate::presence::shard::{DueChanges, NewPresence, PresenceShard, ShardContext};
use crate::presence::{PresenceCount, PresenceMode};

/// Listed presences: each ref with its topic and key.
pub(super) type NodeView = BTreeMap<PhxRef, (Topic, PresenceKey)>;

/// The settings that all nodes share.
pub(super) struct NodeSettings {
    pub(super) begun: Instant,
    pub(super) rules: PresenceRules,
    pub(super) refs: Refs,
    pub(super) object: MetaObject,
    /// How long the application's `fetch` delays each diff.
    pub(super) fetch: Duration,
}

impl NodeSettings {
    pub(super) fn moment(&self, now: Duration) -> ShardContext<'_> {
        ShardContext { now: self.begun + now, rules: &self.rules, can_wait: true }
    }
}

pub(super) struct PresenceNode {
    pub(super) shard: PresenceShard,
    pub(super) replication: Replication<Meta>,
    /// The presences that were tracked on this node, with their owners.
    pub(super) own: Vec<(Topic, u64, PresenceKey, PhxRef)>,
    /// The presences that this node should list, according to its own operations and all diffs of the replication so
    /// far.
    pub(super) told: NodeView,
    audiences: BTreeMap<Topic, TopicClients>,
    /// The changes that wait for a simulated `fetch`, each with the time at which that `fetch` ends.
    fetching: Vec<(Instant, Topic, DueChanges)>,
}

/// The clients of a topic.
#[derive(Default)]
struct TopicClients {
    lists: Vec<PresenceClient>,
    counts: Vec<PresenceCount>,
    /// The time by which these clients must have received the topic's last change.
    told_by: Option<Instant>,
}

/// Tracks presences and adds clients.
impl PresenceNode {
    pub(super) fn new(shard: PresenceShard, replication: Replication<Meta>) -> Self {
        Self {
            shard,
            replication,
            own: Vec::new(),
            told: NodeView::new(),
            audiences: BTreeMap::new(),
            fetching: Vec::new(),
        }
    }

    pub(super) fn track(&mut self, topic: Topic, key: PresenceKey, owner: u64, settings: &NodeSettings, now: Duration) {
        let tracking = NewPresence { topic: &topic, key: key.clone(), object: settings.object.clone(), owner };
        let tracked = self.shard.track(tracking, &settings.rules.of(&topic), &settings.refs, settings.moment(now));
        let Ok((_, phx_ref)) = tracked else { return };
        self.told.insert(phx_ref, (topic.clone(), key.clone()));
        self.handle_change(&topic, settings, now);
        self.own.push((topic, owner, key, phx_ref));
    }

    pub(super) fn untrack(&mut self, index: usize, settings: &NodeSettings, now: Duration) {
        let (topic, owner, key, phx_ref) = self.own.swap_remove(index);
        self.shard.untrack(&topic, owner, &key, None, settings.moment(now));
        self.told.remove(&phx_ref);
        self.handle_change(&topic, settings, now);
    }

    pub(super) fn update(&mut self, index: usize, settings: &NodeSettings, now: Duration) {
        let (topic, owner, key, before) = self.own[index].clone();
        let after = self.shard.update(&topic, owner, &key, &settings.object, &settings.refs, settings.moment(now));
        self.own[index].3 = after.expect("it is tracked");
        self.told.remove(&before);
        self.told.insert(self.own[index].3, (topic.clone(), key));
        self.handle_change(&topic, settings, now);
    }

    pub(super) fn handle_diff(
        &mut self,
        diff: ShardDiff<Meta>,
        is_goodbye: bool,
        settings: &NodeSettings,
        now: Duration,
    ) {
        for PresenceChange { topic, key, meta, .. } in &diff.joins {
            assert!(self.told.insert(meta.phx_ref(), (topic.clone(), key.clone())).is_none(), "{meta:?} joins again");
        }
        for PresenceChange { topic, key, meta, .. } in &diff.leaves {
            assert_eq!(self.told.remove(&meta.phx_ref()), Some((topic.clone(), key.clone())), "{meta:?} leaves");
        }
        for topic in self.shard.handle_replicated(diff, is_goodbye, settings.moment(now)) {
            self.handle_change(&topic, settings, now);
        }
    }

    /// A client joins the topic, and gets its list or its count. Returns whether the topic is empty.
    pub(super) fn add_client(&mut self, topic: &Topic, settings: &NodeSettings, now: Duration) -> bool {
        let audience = self.audiences.entry(topic.clone()).or_default();
        if settings.rules.of(topic).options.mode == PresenceMode::CountOnly {
            audience.counts.push(self.shard.count(topic));
        } else {
            let mut client = PresenceClient::default();
            client.handle_state(view(&self.shard.list(topic, settings.moment(now))));
            audience.lists.push(client);
        }
        self.shard.state.member_count(topic) == 0
    }

    pub(super) fn listed(&self) -> NodeView {
        let (state, mut view) = (&self.shard.state, NodeView::new());
        for topic in state.topics() {
            let (mut keys, mut members) = (0, 0);
            for (key, listed) in state.list(topic) {
                keys += 1;
                members += listed.len();
                view.extend(listed.iter().map(|member| (member.meta.phx_ref(), (topic.clone(), key.clone()))));
            }
            assert_eq!((keys, members), (state.key_count(topic), state.member_count(topic)));
            assert!(members > 0, "{topic} is empty");
        }
        view
    }
}

/// Publishes the collected changes to the clients when they are due, and checks the clients.
impl PresenceNode {
    /// When to call [`handle_due`](Self::handle_due).
    pub(super) fn next_due(&self) -> Option<Instant> {
        let fetched = self.fetching.iter().map(|(at, ..)| *at);
        let checks = self.audiences.values().filter_map(|audience| audience.told_by);
        self.shard.agenda.next().into_iter().chain(fetched).chain(checks).min()
    }

    pub(super) fn handle_due(&mut self, settings: &NodeSettings, now: Duration) {
        let moment = settings.moment(now);
        while let Some(index) = self.fetching.iter().position(|(at, ..)| *at <= moment.now) {
            let (_, topic, changes) = self.fetching.swap_remove(index);
            self.tell_clients(&topic, &changes);
            self.publish(&topic, settings, now);
        }
        while let Some(topic) = self.shard.take_due_topic(moment) {
            self.publish(&topic, settings, now);
        }
        let is_due = |(topic, audience): (&Topic, &mut TopicClients)| {
            audience.told_by.take_if(|at| *at <= moment.now).map(|_| topic.clone())
        };
        for topic in self.audiences.iter_mut().filter_map(is_due).collect::<Vec<_>>() {
            self.check_clients(&topic);
        }
    }

    fn handle_change(&mut self, topic: &Topic, settings: &NodeSettings, now: Duration) {
        let at = settings.moment(now).now;
        // The longest time until clients get the change: it waits for the topic's `window` or for the previous diff's
        // `fetch`, and then for its own `fetch`.
        let longest = settings.rules.of(topic).options.window.max(settings.fetch) + settings.fetch;
        self.audiences.entry(topic.clone()).or_default().told_by = Some(at + longest);
        if self.shard.begin_publishing(topic, at) {
            self.publish(topic, settings, now);
        }
    }

    fn publish(&mut self, topic: &Topic, settings: &NodeSettings, now: Duration) {
        let moment = settings.moment(now);
        while let Some(changes) = self.shard.take_changes(topic, moment) {
            if !settings.fetch.is_zero() {
                return self.fetching.push((moment.now + settings.fetch, topic.clone(), changes));
            }
            self.tell_clients(topic, &changes);
            self.check_clients(topic);
        }
    }

    fn tell_clients(&mut self, topic: &Topic, DueChanges { changes, count, .. }: &DueChanges) {
        let audience = self.audiences.entry(topic.clone()).or_default();
        for client in &mut audience.lists {
            client.handle_diff(view(&changes.joins), view(&changes.leaves));
        }
        if let Some(count) = count {
            audience.counts.fill(*count);
        }
    }

    /// Checks that all clients of the topic show what this node lists. The clients then have the same state, so only
    /// one of them is kept.
    fn check_clients(&mut self, topic: &Topic) {
        let (state, audience) = (&self.shard.state, self.audiences.entry(topic.clone()).or_default());
        let count = PresenceCount { keys: state.key_count(topic), metas: state.member_count(topic) };
        for shown in &audience.counts {
            assert_eq!(*shown, count, "a client of {topic} on {:?} has another count", state.replica());
        }
        for client in &audience.lists {
            let refs = |(key, members): (&PresenceKey, &[StoredPresence<Meta>])| {
                (key.clone(), members.iter().map(|member| member.meta.phx_ref()).collect())
            };
            let listed = state.list(topic).map(refs).collect();
            assert_eq!(client.view(), Some(&listed), "a client of {topic} on {:?} has another list", state.replica());
        }
        audience.counts.truncate(1);
        audience.lists.truncate(1);
    }
}
