//! Chooses how broadcasts are delivered:
//!
//! | | without an adapter | with an adapter |
//! |---|---|---|
//! | no history keeps them | [`Local`](BroadcastPath::Local) | [`Broker`](BroadcastPath::Broker) |
//! | a history keeps one | [`History`](BroadcastPath::History) | [`SharedLog`](BroadcastPath::SharedLog) |

use std::sync::Arc;

use super::{Histories, PubSub};
use crate::cluster::{Cluster, SharedLogDriver};
use crate::history::HistoryId;

/// The way of a broadcast, or of a batch, to the members of its topic.
#[derive(Clone, Copy)]
pub(super) enum BroadcastPath<'a> {
    /// This node delivers it to its own members.
    Local,
    /// This node delivers it to its own members, and sends an envelope to the other nodes.
    Broker(&'a Cluster),
    /// This node's history keeps it and delivers it.
    History { histories: &'a Arc<Histories>, history: HistoryId },
    /// The shared log keeps it. Every node reads it from there, including this one.
    SharedLog { histories: &'a Arc<Histories>, history: HistoryId, driver: &'a SharedLogDriver, cluster: &'a Cluster },
}

impl PubSub {
    /// Chooses the path for `messages` that are sent together, given their topics and events. The path has the first
    /// history that keeps one of them.
    pub(super) fn choose_path<'m>(&self, messages: impl IntoIterator<Item = (&'m str, &'m str)>) -> BroadcastPath<'_> {
        let keeping = messages.into_iter().find_map(|(topic, event)| self.history_keeping(topic, event));
        let Some((histories, history)) = keeping else {
            return self.cluster().map_or(BroadcastPath::Local, |cluster| BroadcastPath::Broker(cluster));
        };
        match histories.driver().zip(self.cluster()) {
            Some((driver, cluster)) => BroadcastPath::SharedLog { histories, history, driver, cluster },
            None => BroadcastPath::History { histories, history },
        }
    }

    /// The history that keeps this broadcast, if there is one.
    pub(super) fn history_keeping(&self, topic: &str, event: &str) -> Option<(&Arc<Histories>, HistoryId)> {
        let histories = self.histories()?;
        Some((histories, histories.feed().patterns().find_keeping(topic, event)?))
    }
}
