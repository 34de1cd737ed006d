//! The names of a cluster's keys and channels. Nodes of different releases meet on them, and users have allowed exactly
//! their prefix in Redis (docs/guide/nodes.md), so they must stay the same. The braces put all keys into one hash slot.

use wingbeat_engine::Cluster;

/// Builds the names of one cluster.
#[derive(Clone, Debug)]
pub(crate) struct Names(String);

impl Names {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        Self(format!("wingbeat:{{{cluster}}}"))
    }

    pub(crate) fn all_nodes(&self) -> String {
        format!("{}:all", self.0)
    }

    pub(crate) fn node(&self, name: &str) -> String {
        format!("{}:node:{name}", self.0)
    }

    /// A key of the log.
    pub(crate) fn log(&self, part: &str) -> String {
        format!("{}:log:{part}", self.0)
    }

    /// The key of the leases.
    pub(crate) fn leases(&self) -> String {
        format!("{}:leases", self.0)
    }

    /// A channel without subscribers.
    pub(crate) fn probe_channel(&self) -> String {
        format!("{}:nobody", self.0)
    }
}
