//! Compares two lists of a topic: the one that a tracker has got, and the current one. This file does no IO.
//!
//! A published diff must suit clients that got their lists at different times, so it does not say what is new to a
//! tracker. It only says which presences to compare, which keeps the work independent of the size of the topic.

use std::collections::{HashMap, HashSet};

use wingbeat_phoenix::Topic;

use super::meta::{Meta, PhxRef};
use super::presences::{Listed, PresenceDiff, Presences};

/// The list that one tracker has of one topic, and its differences from the current list.
#[derive(Default)]
pub(super) struct TrackerView {
    /// The tracker's list: it has got the joins of these presences, and not their leaves.
    known: HashSet<PhxRef>,
    /// The presences that are in only one of the two lists, each with its number and an entry of its own.
    differences: HashMap<PhxRef, (u64, Listed)>,
    /// The number of the newest difference. The numbers keep the metas of a key in their order.
    serial: u64,
}

impl TrackerView {
    /// Follows the current list, joins first, as clients do.
    pub(super) fn handle_diff(&mut self, diff: &PresenceDiff) {
        for (side, is_present) in [(&diff.joins, true), (&diff.leaves, false)] {
            for listed in side.iter() {
                for meta in listed.metas() {
                    self.compare(listed, meta, is_present);
                }
            }
        }
    }

    /// Returns the diff from the tracker's list to the current one, which the tracker knows from now on.
    pub(super) fn take_diff(&mut self, topic: Topic) -> PresenceDiff {
        let mut differences = Vec::from_iter(std::mem::take(&mut self.differences));
        differences.sort_unstable_by_key(|(_, (serial, _))| *serial);
        let mut joins = Vec::new();
        let mut leaves = Vec::new();
        for (phx_ref, (_, listed)) in differences {
            if self.known.remove(&phx_ref) {
                leaves.push(listed);
            } else {
                self.known.insert(phx_ref);
                joins.push(listed);
            }
        }
        self.known.shrink_to(4 * self.known.len());
        PresenceDiff { topic, joins: Presences::grouped(joins), leaves: Presences::grouped(leaves) }
    }

    fn compare(&mut self, listed: &Listed, meta: &Meta, is_present: bool) {
        if self.known.contains(&meta.phx_ref()) == is_present {
            self.differences.remove(&meta.phx_ref());
            return;
        }
        // If `meta` replaces one that the tracker never gets, it takes over the `phx_ref_prev` of that one.
        let unknown = meta.phx_ref_prev().filter(|prev| !self.known.contains(prev));
        let meta = match unknown.and_then(|prev| self.differences.get(&prev)) {
            Some((_, replaced)) => meta.with_prev(replaced.metas()[0].phx_ref_prev()),
            None => meta.clone(),
        };
        self.serial += 1;
        self.differences.insert(meta.phx_ref(), (self.serial, listed.with_only(meta)));
    }
}
