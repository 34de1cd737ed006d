//! The subjects of a cluster, and the names of its streams. They must never change: nodes of different releases
//! communicate through them, and users have allowed exactly these subjects in the permissions of their NATS servers
//! (docs/guide/nats.md).

use std::fmt;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::{Digest as _, Sha256};
use wingbeat_engine::{Cluster, TopicKey};

/// The characters of a node's name that are escaped in a subject, where `.`, `*`, `>` and spaces have a special
/// meaning.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

/// Builds the subjects of one cluster.
#[derive(Clone, Debug)]
pub(crate) struct Subjects {
    prefix: String,
}

impl Subjects {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        Self { prefix: format!("wingbeat.{cluster}") }
    }

    /// The subject of broadcasts to all nodes.
    pub(crate) fn all_nodes(&self) -> String {
        format!("{}.to.all", self.prefix)
    }

    /// The subject of broadcasts to one node.
    pub(crate) fn node(&self, name: &str) -> String {
        format!("{}.to.node-{}", self.prefix, utf8_percent_encode(name, RESERVED))
    }

    /// The subject of broadcasts to the nodes that have members of a topic.
    pub(crate) fn members(&self, key: TopicKey) -> String {
        format!("{}.topic.{key}", self.prefix)
    }

    /// A subject without subscribers that has the form of a topic's subject. The node publishes to it to test its
    /// permissions.
    pub(crate) fn members_probe(&self) -> String {
        format!("{}.topic.nobody", self.prefix)
    }

    /// A wildcard for the subjects of `all_nodes` and `node`. With a subscription for each of the two, their messages
    /// would not stay in order.
    pub(crate) fn wildcard(&self) -> String {
        format!("{}.to.*", self.prefix)
    }

    /// A subject without subscribers. NATS answers a request to it at once, unless somebody subscribes to a wildcard
    /// that covers it.
    pub(crate) fn flush_probe(&self) -> String {
        format!("{}.nobody", self.prefix)
    }

    /// The prefix of the subjects that receive the answers to requests.
    pub(crate) fn inbox_prefix(&self) -> String {
        format!("{}.inbox", self.prefix)
    }

    /// The name of the log's stream. It cannot contain dots.
    pub(crate) fn stream(&self) -> String {
        self.prefix.replace('.', "-")
    }

    /// The subject of the log's entries.
    pub(crate) fn log(&self) -> String {
        format!("{}.log", self.prefix)
    }

    /// The name of the stream of the leases. It has `_` as its separator: `wingbeat-leases-NAME` would also be the name
    /// of the log's stream of a cluster called `leases-NAME`.
    pub(crate) fn leases_stream(&self) -> String {
        self.prefix.replace('.', "_leases_")
    }

    /// A subject in the stream of the leases.
    pub(crate) fn leases(&self, part: &str) -> String {
        format!("{}.leases.{part}", self.prefix)
    }

    pub(crate) fn lease(&self, lease: u64) -> String {
        self.leases(&format!("lease.{lease:016x}"))
    }

    /// The subject of a record of online reports.
    pub(crate) fn online(&self, key: u8) -> String {
        self.leases(&format!("online.{key}"))
    }

    /// The subject of the record that names a topic's owner. It contains the topic's hash, because the topic itself may
    /// be too long for a subject.
    pub(crate) fn topic(&self, topic: &str) -> String {
        let mut subject = self.leases("topic.");
        let digits = Sha256::digest(topic).into_iter().flat_map(|byte| [byte >> 4, byte & 15]);
        subject.extend(digits.filter_map(|digit| char::from_digit(digit.into(), 16)));
        subject
    }
}

impl fmt::Display for Subjects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_of_a_node_is_one_token() {
        let subjects = Subjects::new(&Cluster::parse("shop").unwrap());
        for (name, subject) in [
            ("node-1_a", "wingbeat.shop.to.node-node-1_a"),
            ("all", "wingbeat.shop.to.node-all"),
            ("a.b *>%", "wingbeat.shop.to.node-a%2Eb%20%2A%3E%25"),
            ("ż", "wingbeat.shop.to.node-%C5%BC"),
        ] {
            assert_eq!(subjects.node(name), subject);
        }
    }
}
