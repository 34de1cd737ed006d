//! The changes of a topic that were not published yet. This file does no IO.
//!
//! A presence that joins and leaves between two diffs appears in no diff. A presence that is updated several times
//! appears only with its last meta. But if a list was built between the join and the leave, a client may know the
//! presence from that list. The diff then has both the join and the leave, so that the client removes the presence.
//! Clients apply the joins of a diff before its leaves, so a ref may be in both only if its leave came last.
//!
//! A *diff* tells clients the joins and leaves of a topic, and a *list* tells one client all its presences. A *ref*
//! (`phx_ref`) identifies one version of a presence's *meta*, which is its JSON.

use std::collections::HashMap;

use super::delta::PresenceKey;
use super::meta::{Meta, PhxRef};
use super::presences::{Listed, Presences};

/// The changes for the next diff.
#[derive(Debug, Default)]
pub(crate) struct PendingDiff {
    joins: PendingChanges,
    leaves: PendingChanges,
    /// How many lists were made since the last diff.
    lists: u32,
}

/// The joins or the leaves for the next diff, in the order in which they happened. Each can be found by its `phx_ref`.
#[derive(Debug, Default)]
struct PendingChanges {
    changes: Vec<Option<PendingChange>>,
    /// The index of each change in `changes`.
    places: HashMap<PhxRef, usize>,
}

#[derive(Debug)]
struct PendingChange {
    key: PresenceKey,
    meta: Meta,
    /// The value of `PendingDiff::lists` at the time of the change, which shows whether a list was built since. `None`
    /// for the join of a presence that had left after the last diff, and that some clients may therefore still know.
    lists: Option<u32>,
}

/// The changes to publish.
#[derive(Debug)]
pub(crate) struct JoinsAndLeaves {
    pub(crate) joins: Presences,
    pub(crate) leaves: Presences,
}

impl PendingDiff {
    pub(crate) fn is_empty(&self) -> bool {
        self.joins.places.is_empty() && self.leaves.places.is_empty()
    }

    /// Records that a list of all current presences was built. A client may now know changes that no diff has published
    /// yet.
    pub(crate) fn note_list(&mut self) {
        self.lists = self.lists.wrapping_add(1);
    }

    /// Records that a presence has joined. It may be an earlier presence with its old ref, whose node was down for a
    /// while.
    pub(crate) fn join(&mut self, key: &PresenceKey, meta: &Meta) {
        let left = self.leaves.remove(meta.phx_ref());
        // If the presence's leave is not published yet, all clients still know the presence and need no join. The
        // exception is a list that was built after the leave.
        let is_known = left.as_ref().is_some_and(|left| left.lists == Some(self.lists));
        if is_known || self.joins.places.contains_key(&meta.phx_ref()) {
            return;
        }
        let lists = left.is_none().then_some(self.lists);
        self.joins.insert(PendingChange { key: key.clone(), meta: meta.clone(), lists });
    }

    /// A presence has left.
    pub(crate) fn leave(&mut self, key: &PresenceKey, meta: &Meta) {
        if self.is_unknown_to_clients(meta) {
            self.joins.remove(meta.phx_ref());
            return;
        }
        self.leaves.insert(PendingChange { key: key.clone(), meta: meta.clone(), lists: Some(self.lists) });
    }

    /// Records that a presence's meta has changed from `before` to `after`. If no client knows `before`, it is never
    /// published, and `after` takes over its `phx_ref_prev`.
    pub(crate) fn update(&mut self, key: &PresenceKey, before: &Meta, after: &Meta) {
        if !self.is_unknown_to_clients(before) {
            self.leave(key, before);
            return self.join(key, after);
        }
        let unpublished = self.joins.remove(before.phx_ref());
        let prev = unpublished.and_then(|unpublished| unpublished.meta.phx_ref_prev());
        self.join(key, &after.with_prev(prev));
    }

    /// Takes the changes to publish, and leaves this `PendingDiff` empty.
    pub(crate) fn take(&mut self) -> JoinsAndLeaves {
        let Self { joins, leaves, .. } = std::mem::take(self);
        JoinsAndLeaves { joins: joins.into_presences(), leaves: leaves.into_presences() }
    }

    /// Whether the presence has joined after the last diff and the last list.
    fn is_unknown_to_clients(&self, meta: &Meta) -> bool {
        self.joins.find(meta.phx_ref()).is_some_and(|join| join.lists == Some(self.lists))
    }
}

impl PendingChanges {
    fn find(&self, phx_ref: PhxRef) -> Option<&PendingChange> {
        self.changes[*self.places.get(&phx_ref)?].as_ref()
    }

    fn insert(&mut self, change: PendingChange) {
        self.places.insert(change.meta.phx_ref(), self.changes.len());
        self.changes.push(Some(change));
    }

    fn remove(&mut self, phx_ref: PhxRef) -> Option<PendingChange> {
        let removed = self.changes[self.places.remove(&phx_ref)?].take();
        // Each update of an unpublished presence leaves a `None` in `changes`, so compact the vector from time to time.
        if self.changes.len() > 2 * self.places.len() + 16 {
            self.changes.retain(Option::is_some);
            self.places.clear();
            let refs = self.changes.iter().flatten().map(|change| change.meta.phx_ref());
            self.places.extend(refs.enumerate().map(|(place, phx_ref)| (phx_ref, place)));
        }
        removed
    }

    fn into_presences(self) -> Presences {
        let changes = self.changes.into_iter().flatten();
        Presences::grouped(changes.filter_map(|change| Listed::new(change.key, std::iter::once(change.meta))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::presence::client::{ClientView, PresenceClient, view};
    use crate::presence::meta::{MetaObject, Refs};
    use proptest::prelude::*;
    use proptest::sample::Index;
    use serde_json::json;

    /// A topic: its actual presences, the changes to publish, and its clients.
    struct TopicModel {
        refs: Refs,
        pending: PendingDiff,
        present: Vec<(PresenceKey, Meta)>,
        gone: Vec<(PresenceKey, Meta)>,
        clients: Vec<PresenceClient>,
    }

    impl TopicModel {
        fn meta(&self, prev: Option<PhxRef>) -> Meta {
            Meta::new(self.refs.next(), prev, &MetaObject::new(json!({}), 10).expect("an object"))
        }

        fn truth(&self) -> ClientView {
            let mut truth = ClientView::new();
            for (key, meta) in &self.present {
                truth.entry(key.clone()).or_default().insert(meta.phx_ref());
            }
            truth
        }

        fn step(&mut self, deed: u8, whom: Index) {
            match deed {
                // A presence joins. There are only three keys, so that keys have several presences.
                0..=2 => {
                    let (key, meta) = (PresenceKey::from(["a", "b", "__proto__"][whom.index(3)]), self.meta(None));
                    self.pending.join(&key, &meta);
                    self.present.push((key, meta));
                }
                3..=4 if !self.present.is_empty() => {
                    let (key, meta) = self.present.remove(whom.index(self.present.len()));
                    self.pending.leave(&key, &meta);
                    self.gone.push((key, meta));
                }
                5..=6 if !self.present.is_empty() => {
                    let index = whom.index(self.present.len());
                    let (key, before) = self.present[index].clone();
                    let after = self.meta(Some(before.phx_ref()));
                    self.pending.update(&key, &before, &after);
                    self.present[index].1 = after;
                }
                // A node that was down is back, with the same presences.
                7 if !self.gone.is_empty() => {
                    let (key, meta) = self.gone.remove(whom.index(self.gone.len()));
                    self.pending.join(&key, &meta);
                    self.present.push((key, meta));
                }
                8 => self.clients.push(PresenceClient::default()),
                9 if !self.clients.is_empty() => {
                    self.pending.note_list();
                    let (truth, index) = (self.truth(), whom.index(self.clients.len()));
                    self.clients[index].handle_state(truth);
                }
                10..=11 => self.tell(),
                _ => {}
            }
        }

        fn tell(&mut self) {
            let JoinsAndLeaves { joins, leaves } = self.pending.take();
            for client in &mut self.clients {
                client.handle_diff(view(&joins), view(&leaves));
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]

        #[test]
        fn whoever_has_a_state_ends_with_exactly_who_is_there(
            steps in prop::collection::vec((0..12_u8, any::<Index>()), 0..80),
        ) {
            let (refs, pending) = (Refs::new(), PendingDiff::default());
            let mut topic = TopicModel { refs, pending, present: Vec::new(), gone: Vec::new(), clients: Vec::new() };
            for (deed, whom) in steps {
                topic.step(deed, whom);
            }
            topic.tell();
            prop_assert!(topic.pending.is_empty());
            for client in &topic.clients {
                if let Some(view) = client.view() {
                    prop_assert_eq!(view, &topic.truth());
                }
            }
        }
    }

    #[test]
    fn updates_without_end_keep_a_pending_diff_small() {
        let refs = Refs::new();
        let object = MetaObject::new(json!({}), 10).expect("an object");
        let (mut pending, key) = (PendingDiff::default(), PresenceKey::from("a"));
        let told = Meta::new(refs.next(), None, &object);
        let mut last = told.clone();
        for _ in 0..1000 {
            let next = Meta::new(refs.next(), Some(last.phx_ref()), &object);
            pending.update(&key, &last, &next);
            last = next;
        }
        assert!(pending.joins.changes.len() < 50 && pending.leaves.changes.len() == 1);
        let JoinsAndLeaves { joins, leaves } = pending.take();
        let joined = joins.find("a").expect("updated").metas()[0].clone();
        assert_eq!((joined.phx_ref(), joined.phx_ref_prev()), (last.phx_ref(), Some(told.phx_ref())));
        assert_eq!(leaves.find("a").expect("updated").metas(), [told]);
    }
}
