//! The other nodes that have announced themselves lately. This file does no IO.

use std::collections::{HashMap, HashSet};

use super::profile::Profile;
use crate::history::HistorySummary;
use crate::times::NODE_GONE_AFTER;

/// The number of nodes that are remembered. Further ones count as unknown.
const MAX_NODES: usize = 4_096;

/// The settings of this node, and of the other nodes that have announced themselves lately.
#[derive(Debug, Default)]
pub(super) struct NodeRoster {
    pub(super) own: Profile,
    /// The settings of each node, and the number of seconds since its last announcement.
    nodes: HashMap<String, (Profile, u64)>,
    /// The warnings about settings in which the current nodes differ from this node. Each is logged once, however many
    /// nodes it applies to.
    differences: HashSet<String>,
}

impl NodeRoster {
    pub(super) fn new(own: Profile) -> Self {
        Self { own, ..Self::default() }
    }

    /// The number of nodes, including this one.
    pub(super) fn count(&self) -> usize {
        self.nodes.len() + 1
    }

    pub(super) fn has_differences(&self) -> bool {
        !self.differences.is_empty()
    }

    pub(super) fn get(&self, node: &str) -> Option<&Profile> {
        self.nodes.get(node).map(|(profile, _)| profile)
    }

    pub(super) fn others(&self) -> impl Iterator<Item = (&str, &Profile)> {
        self.nodes.iter().map(|(node, (profile, _))| (&**node, profile))
    }

    /// Whether another node lacks `history`, and no node with that history has been running to report the broadcasts
    /// that bypassed it.
    pub(super) fn has_unseen_strays(&self, history: &HistorySummary) -> bool {
        self.others().any(|(_, node)| !node.has(history))
            && !self.others().any(|(_, node)| node.has(history) && node.has_caught_up)
    }

    /// Stores the settings of `node`. Returns the warnings about differing settings that have not been logged yet.
    pub(super) fn handle_announcement(&mut self, node: &str, profile: Profile) -> Vec<String> {
        if self.nodes.len() >= MAX_NODES && !self.nodes.contains_key(node) {
            return Vec::new();
        }
        let mut new = self.own.differences(&profile);
        new.retain(|difference| self.differences.insert(difference.clone()));
        let replaced = self.nodes.insert(node.to_owned(), (profile.clone(), 0));
        if replaced.is_some_and(|(former, _)| former != profile) {
            self.find_differences();
        }
        new
    }

    pub(super) fn handle_goodbye(&mut self, node: &str) {
        self.nodes.remove(node);
        self.find_differences();
    }

    pub(super) fn handle_tick(&mut self) {
        let count = self.nodes.len();
        self.nodes.retain(|_, (_, silent_ticks)| {
            *silent_ticks += 1;
            *silent_ticks <= NODE_GONE_AFTER.as_secs()
        });
        if self.nodes.len() < count {
            self.find_differences();
        }
    }

    fn find_differences(&mut self) {
        self.differences = self.others().flat_map(|(_, profile)| self.own.differences(profile)).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_is_reported_once_while_any_node_has_it() {
        let mut roster = NodeRoster::new(Profile::default());
        let other = || Profile { secret: Some("0a1b2c3d".into()), sends_by_topic: true, ..Profile::default() };
        assert_eq!(roster.handle_announcement("same", Profile::default()), [""; 0]);
        let warnings = roster.handle_announcement("a", other());
        assert!(
            warnings[0].starts_with("nodes differ in their routing: this node has all-nodes, another has by-topic.")
        );
        assert!(warnings[1].contains("this node has a random one, another has one with the fingerprint 0a1b2c3d."));
        assert_eq!(["a", "b"].map(|node| roster.handle_announcement(node, other()).len()), [0, 0]);
        roster.handle_goodbye("a");
        assert_eq!((roster.count(), roster.has_differences()), (3, true));
        roster.handle_announcement("b", Profile::default());
        assert!(!roster.has_differences());
        assert_eq!(roster.handle_announcement("a", other()), warnings);
    }

    #[test]
    fn a_silent_node_is_forgotten() {
        let mut roster = NodeRoster::new(Profile::default());
        roster.handle_announcement("silent", Profile { version: "9".into(), ..Profile::default() });
        for tick in 0..=NODE_GONE_AFTER.as_secs() {
            assert_eq!(roster.count(), if tick == 0 { 2 } else { 3 });
            roster.handle_announcement("alive", Profile::default());
            roster.handle_tick();
        }
        assert_eq!((roster.count(), roster.has_differences()), (2, false));
    }
}
