//! For tests, the receivers of diffs: a client that merges them into its state (`docs/guide/protocol.md`, "Presence"),
//! and a tracker.

use std::collections::{BTreeMap, BTreeSet};

use super::Tracker;
use super::delta::Key;
use super::meta::{Meta, PhxRef};
use super::presences::{Listed, PresenceDiff, Presences};

/// The presences by key.
pub(super) type View = BTreeMap<Key, BTreeSet<PhxRef>>;

#[derive(Default)]
pub(super) struct Client {
    view: Option<View>,
    /// The joins and leaves of the diffs that arrived before the first `presence_state`.
    waiting: Vec<(View, View)>,
}

impl Client {
    /// The presences that the client shows; `None` before its first `presence_state`.
    pub(super) fn view(&self) -> Option<&View> {
        self.view.as_ref()
    }

    pub(super) fn handle_state(&mut self, state: View) {
        self.view = Some(state);
        for (joins, leaves) in std::mem::take(&mut self.waiting) {
            self.handle_diff(joins, leaves);
        }
    }

    pub(super) fn handle_diff(&mut self, joins: View, leaves: View) {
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

pub(super) fn view(presences: &Presences) -> View {
    let refs = |listed: &Listed| listed.metas().iter().map(Meta::phx_ref).collect();
    presences.iter().map(|listed| (Key::from(listed.key()), refs(listed))).collect()
}

/// A tracker that ignores all diffs. Tests add it because a shard records the joins and leaves of a `CountOnly` topic
/// only if the topic has a tracker.
pub(super) struct Ignoring;

impl Tracker for Ignoring {
    async fn handle_diff(&mut self, _: &PresenceDiff, _: &Presences) {}
}
