//! The names of a cluster's keys and channels. They must never change: nodes of different releases communicate through
//! them, and users have allowed exactly their prefix in Redis (docs/guide/redis.md). The braces put all keys into one
//! hash slot.

use wingbeat_engine::{Cluster, TopicKey};

/// The number of groups into which topics are divided in a Redis Cluster. The channels of one group share a hash slot.
/// With few slots in use, only few of the slots that move in a resharding interrupt a topic.
pub(crate) const GROUPS: usize = 256;

/// Builds the names of one cluster.
#[derive(Clone, Debug)]
pub(crate) struct BrokerNames {
    prefix: String,
    cluster: Cluster,
}

impl BrokerNames {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        Self { prefix: format!("wingbeat:{{{cluster}}}"), cluster: cluster.clone() }
    }

    pub(crate) fn all_nodes(&self) -> String {
        format!("{}:all", self.prefix)
    }

    pub(crate) fn node(&self, name: &str) -> String {
        format!("{}:node:{name}", self.prefix)
    }

    /// The channel of a topic.
    pub(crate) fn topic(&self, key: TopicKey) -> String {
        format!("{}:topic:{key}", self.prefix)
    }

    /// The channel of a topic in a Redis Cluster. The braces contain the topic's `group` and not the cluster's name, so
    /// that the topics spread over the shards.
    pub(crate) fn sharded_topic(&self, key: TopicKey) -> String {
        format!("wingbeat:{}:{{{:02x}}}:{key}", self.cluster, group(key))
    }

    /// A Redis channel without subscribers, in the hash slot that the topics of `group` share.
    pub(crate) fn sharded_probe(&self, group: usize) -> String {
        format!("wingbeat:{}:{{{group:02x}}}:nobody", self.cluster)
    }

    /// The pattern of all channels of topics in a Redis Cluster.
    pub(crate) fn sharded_topics(&self) -> String {
        format!("wingbeat:{}:*", self.cluster)
    }

    /// A key of the log.
    pub(crate) fn log(&self, part: &str) -> String {
        [&self.prefix, ":log:", part].concat()
    }

    /// The key of the leases.
    pub(crate) fn leases(&self) -> String {
        format!("{}:leases", self.prefix)
    }

    /// A Redis channel without subscribers, on which the node publishes to test its connection and its permissions.
    pub(crate) fn probe_channel(&self) -> String {
        format!("{}:nobody", self.prefix)
    }
}

/// The group of a topic: the first byte of its key.
pub(crate) fn group(key: TopicKey) -> usize {
    key.0.to_be_bytes()[0].into()
}

/// Parses the `TopicKey` at the end of the name of a topic's Redis channel.
pub(crate) fn key_of(channel: &[u8]) -> Option<TopicKey> {
    let (_, digits) = str::from_utf8(channel).ok()?.rsplit_once(':')?;
    u64::from_str_radix(digits, 16).ok().map(TopicKey)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_channels_of_a_topic_have_its_key() {
        let (names, key) = (BrokerNames::new(&Cluster::parse("shop").unwrap()), TopicKey::of("abc"));
        assert_eq!(names.topic(key), "wingbeat:{shop}:topic:ba7816bf8f01cfea");
        assert_eq!(names.sharded_topic(key), "wingbeat:shop:{ba}:ba7816bf8f01cfea");
        assert_eq!(key_of(names.sharded_topic(key).as_bytes()), Some(key));
        assert_eq!(key_of(names.all_nodes().as_bytes()), None);
    }
}
