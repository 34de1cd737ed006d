//! Lets an adapter share presences with another system, such as a Phoenix application. The adapter reads the presences
//! of this node, and adds those of the other system to this node's lists. These foreign presences never reach other
//! nodes by replication, so each node gets them from its own adapter.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::RandomState;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use serde_json::value::RawValue;
use wingbeat_phoenix::{PayloadError, Topic};
use wingbeat_transport::hooks::ServerMemory;

use super::clock::{Dot, ReplicaIndex};
use super::delta::{PresenceChange, PresenceKey, Section, SentPresence, ShardDiff};
use super::error::TrackError;
use super::meta::{Meta, PhxRef};
use super::options::PresenceMode;
use super::publishing::CallSite;
use super::service::{PresenceService, checked_meta};
use crate::cluster::{Bridge, SharedChanges, SharedPresence, SharedPresences};

/// Records which presences of this node the adapter's bridge to another system has read, and which foreign presences it
/// has added.
struct Sharing {
    service: Weak<PresenceService>,
    /// For each shard: which of this node's changes the adapter has read so far.
    cursors: Vec<SharingCursor>,
    /// The presences of the other system, by the id that the bridge has given them.
    foreign: HashMap<u64, (Topic, PresenceKey)>,
    hasher: RandomState,
    /// Whether the bridge still waits for the first presences of the other system. Until then it counts as one more
    /// shard in `PresenceService::greeting_shards`, so the node is not ready.
    is_greeting: bool,
}

/// How far the adapter has read this node's changes in one shard.
#[derive(Clone, Debug, Default)]
struct SharingCursor {
    /// The value of the shard's clock, which counts its joins and leaves, up to which the adapter has read.
    clock: u64,
    /// The presences of this node that the adapter has got, each identified by the clock value of its join.
    shared: BTreeSet<u64>,
}

/// A join or a leave of a presence of the other system.
struct ForeignChange {
    /// The id that the bridge has given the presence.
    id: u64,
    topic: Topic,
    key: PresenceKey,
    kind: ForeignChangeKind,
}

enum ForeignChangeKind {
    Join(Meta),
    Leave,
}

impl PresenceService {
    /// Starts to share presences through `bridge`. Call this after `PresenceSet::replicate` was called for every shard,
    /// and before the replication tasks start.
    pub(super) fn start_sharing(self: &Arc<Self>, bridge: &dyn Bridge) {
        let sharing = Sharing {
            service: Arc::downgrade(self),
            cursors: vec![SharingCursor::default(); self.shard_count()],
            foreign: HashMap::new(),
            hasher: RandomState::new(),
            is_greeting: true,
        };
        self.greeting_shards.send_modify(|shards| *shards = shards.map(|count| count + 1));
        let Some(guard) = bridge.share_presences(Box::new(sharing)) else { return };
        // `guard` must be dropped before `pubsub`: the bridge still needs the adapter when it ends, and the adapter
        // shuts down when its `PubSub` is dropped.
        let kept = (guard, self.pubsub.clone());
        let mut alive = self.alive.subscribe();
        // This task only keeps both alive until the service ends. Any worker will do, so it takes the first.
        self.spawn(0, async move {
            let _ = alive.changed().await;
            drop(kept);
        });
    }
}

impl SharedPresences for Sharing {
    fn memory(&self) -> ServerMemory {
        self.service.upgrade().map(|service| service.pubsub.memory().clone()).unwrap_or_default()
    }

    fn take_own_changes(&mut self) -> SharedChanges {
        let mut changes = SharedChanges::default();
        let Some(service) = self.service.upgrade() else { return changes };
        let shards = self.cursors.len() as u64;
        for (index, cursor) in self.cursors.iter_mut().enumerate() {
            let section = {
                let shard = service.lock(index);
                shard.state.section(shard.state.replica(), cursor.clock)
            };
            let Some(section) = section else { continue };
            // Each shard has its own clock, so combine the clock value with the shard to get a unique id.
            let id = |clock: u64| clock * shards + index as u64;
            changes.leaves.extend(cursor.take_removed(&section).into_iter().map(id));
            for SentPresence { clock, topic, key, meta } in section.values {
                if clock > cursor.clock && service.rules.of(&topic).options.mode == PresenceMode::Full {
                    cursor.shared.insert(clock);
                    let phx_ref = meta.phx_ref().to_string();
                    let phx_ref_prev = meta.phx_ref_prev().map(|prev| prev.to_string());
                    let json = meta.object().into_json();
                    changes.joins.push((id(clock), SharedPresence { topic, key, phx_ref, phx_ref_prev, json }));
                }
            }
            cursor.clock = section.to;
        }
        changes
    }

    fn apply_foreign(&mut self, changes: SharedChanges) -> Vec<(Topic, String)> {
        let mut refused = Vec::new();
        let Some(service) = self.service.upgrade() else { return refused };
        // One diff for each shard, so that clients get the leave and the join of an update together.
        let mut by_shard = BTreeMap::<usize, Vec<ForeignChange>>::new();
        let mut add = |change: ForeignChange| by_shard.entry(service.shard_of(&change.topic)).or_default().push(change);
        for id in changes.leaves {
            if let Some((topic, key)) = self.foreign.remove(&id) {
                add(ForeignChange { id, topic, key, kind: ForeignChangeKind::Leave });
            }
        }
        for (id, presence) in changes.joins {
            match self.meta(&service, &presence) {
                Ok(meta) => {
                    let SharedPresence { topic, key, .. } = presence;
                    self.foreign.insert(id, (topic.clone(), key.clone()));
                    add(ForeignChange { id, topic, key, kind: ForeignChangeKind::Join(meta) });
                }
                Err(error) => refused.push((presence.topic, error.to_string())),
            }
        }
        for (index, changes) in by_shard {
            service.change_foreign(index, changes);
        }
        refused
    }

    fn handle_greeted(&mut self) {
        if !self.is_greeting {
            return;
        }
        self.is_greeting = false;
        if let Some(service) = self.service.upgrade() {
            service.greeting_shards.send_modify(|shards| *shards = shards.map(|count| count - 1));
        }
    }
}

impl Drop for Sharing {
    fn drop(&mut self) {
        self.handle_greeted();
    }
}

impl Sharing {
    /// Checks a presence of the other system against the limits of its topic, and creates its meta.
    fn meta(&self, service: &PresenceService, presence: &SharedPresence) -> Result<Meta, TrackError> {
        let rule = service.rules.of(&presence.topic);
        let json: Box<RawValue> = serde_json::from_str(&presence.json).map_err(PayloadError::Json)?;
        let object = checked_meta(&presence.key, json, &rule)?;
        let phx_ref = |text: &str| PhxRef::of_foreign(text, &self.hasher);
        Ok(Meta::new(phx_ref(&presence.phx_ref), presence.phx_ref_prev.as_deref().map(phx_ref), &object))
    }
}

impl SharingCursor {
    /// Forgets the presences that the adapter has got, and that have left according to the changes in `section`.
    /// Returns the clock values of their joins.
    fn take_removed(&mut self, section: &Section<Meta>) -> Vec<u64> {
        // A shard remembers only its latest leaves. If the adapter is further behind, `section` lists no leaves, but
        // all presences that exist. So a presence also counts as removed if it joined in the clock range of `section`,
        // and is missing from `section.values`.
        let is_gone = |clock: &&u64| section.values.binary_search_by_key(*clock, |value| value.clock).is_err();
        let gone = self.shared.range(section.from + 1..).filter(is_gone);
        let mut removed: Vec<u64> = gone.chain(&section.removed).copied().collect();

        // Report only the presences that the adapter has got, and each of them once.
        removed.retain(|clock| self.shared.remove(clock));
        removed
    }
}

impl PresenceService {
    /// Applies changes of another system's presences to the shard `index`, and publishes them.
    fn change_foreign(self: &Arc<Self>, index: usize, changes: Vec<ForeignChange>) {
        let mut shard = self.lock(index);
        let mut diff = ShardDiff::default();
        for ForeignChange { id, topic, key, kind } in changes {
            let dot = Dot::new(ReplicaIndex::FOREIGN, id);
            match kind {
                ForeignChangeKind::Join(meta) => {
                    shard.state.join_unreplicated(&topic, &key, dot, meta.clone());
                    diff.joins.push(PresenceChange { topic, key, meta, is_back: false });
                }
                ForeignChangeKind::Leave => {
                    if let Some(meta) = shard.state.leave_unreplicated(&topic, &key, dot) {
                        diff.leaves.push(PresenceChange { topic, key, meta, is_back: false });
                    }
                }
            }
        }
        // During a shutdown, changes from the other system are not published. The shutdown waits until the trackers are
        // idle, and further diffs would keep them busy.
        if self.is_ending.load(Ordering::Relaxed) {
            return;
        }
        let topics = shard.handle_diff(diff, self.moment());
        drop(shard);
        for topic in &topics {
            self.publish_now(index, topic, CallSite::Elsewhere);
        }
        self.ensure_timer(index);
    }
}
