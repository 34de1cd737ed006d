//! For tests, the receivers of diffs: a client that merges them into its state (`docs/protocol.md`, "Presence"),
//! and a tracker.

use std::collections::{BTreeMap, BTreeSet};

use super::Tracker;
use super::delta::PresenceKey;
use super::meta::{Meta, PhxRef};
use super::presences::{Listed, PresenceDiff, Presences};

/// The presences by key.
pub(super) type ClientView = BTreeMap<PresenceKey, BTreeSet<PhxRef>>;

#[derive(Default)]
pub(super) struct PresenceClient {
    view: Option<ClientView>,
    /// The joins and leaves of the diffs that arrived before the first `presence_state`.
    waiting: Vec<(ClientView, ClientView)>,
}

impl PresenceClient {
    /// The presences that the client shows; `None` before its first `presence_state`.
    pub(super) fn view(&self) -> Option<&ClientView> {
        self.view.as_ref()
    }

    pub(super) fn handle_state(&mut self, state: ClientView) {
        self.view = Some(state);
        for (joins, leaves) in std::mem::take(&mut self.waiting) {
            self.handle_diff(joins, leaves);
        }
    }

    pub(super) fn handle_diff(&mut self, joins: ClientView, leaves: ClientView) {
        let Some(view) = &mut self.view else { return self.waiting.push((joins, leaves)) };
        for (key, joined) in joins {
            view.entry(key).or_default().extend(joined);
        }
        for (key, left) in leaves {
            let Some(metas) = view.get_mut(&key) else { continue };
            metas.retain(|known| !left.contains(known));
            if metas.is_empty() {
                view.remove(&key);
            }
        }
    }
}

pub(super) fn view(presences: &Presences) -> ClientView {
    let refs = |listed: &Listed| listed.metas().iter().map(Meta::phx_ref).collect();
    presences.iter().map(|listed| (PresenceKey::from(listed.key()), refs(listed))).collect()
}

/// A tracker that ignores all diffs. Tests add it because a shard records the joins and leaves of a `CountOnly` topic
/// only if the topic has a tracker.
pub(super) struct IgnoringTracker;

impl Tracker for IgnoringTracker {
    async fn handle_diff(&mut self, _: &PresenceDiff, _: &Presences) {}
}
