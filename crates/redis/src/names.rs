//! The names of a cluster's keys and channels. They must never change: nodes of different releases communicate through
//! them, and users have allowed exactly their prefix in Redis (docs/guide/redis.md). The braces put all keys into one
//! hash slot.
//!
//! Redis keeps the keys of its databases apart, but not their channels. So the channels of the cluster `default`
//! contain the database number, unless it is 0. The number follows the prefix, where no other name has a part like
//! `db3`.

use wingbeat_engine::{Cluster, Fault, TopicKey};

/// The number of groups into which topics are divided in a Redis Cluster. The channels of one group share a hash slot.
/// With few slots in use, only few of the slots that move in a resharding interrupt a topic.
pub(crate) const GROUPS: usize = 256;

/// Builds the names of one cluster.
#[derive(Clone, Debug)]
pub(crate) struct BrokerNames {
    prefix: String,
    cluster: Cluster,
    /// The part of a channel's name that has the database number, such as `:db3`. Usually empty.
    database: String,
}

impl BrokerNames {
    /// `databases` has the database number of each of the node's URLs.
    pub(crate) fn new(cluster: &Cluster, databases: &[i64]) -> Result<Self, Fault> {
        let mut database = String::new();
        if cluster.to_string() == "default"
            && let [first, others @ ..] = databases
        {
            if let Some(other) = others.iter().find(|other| *other != first) {
                return Err(format!("expected the same database number in all URLs, found {first} and {other}").into());
            }
            if *first != 0 {
                database = format!(":db{first}");
            }
        }
        Ok(Self { prefix: format!("wingbeat:{{{cluster}}}"), cluster: cluster.clone(), database })
    }

    pub(crate) fn all_nodes(&self) -> String {
        format!("{}{}:all", self.prefix, self.database)
    }

    pub(crate) fn node(&self, name: &str) -> String {
        format!("{}{}:node:{name}", self.prefix, self.database)
    }

    /// The channel of a topic.
    pub(crate) fn topic(&self, key: TopicKey) -> String {
        format!("{}{}:topic:{key}", self.prefix, self.database)
    }

    /// The channel of a topic in a Redis Cluster. The braces contain the topic's `group` and not the cluster's name, so
    /// that the topics spread over the shards.
    pub(crate) fn sharded_topic(&self, key: TopicKey) -> String {
        format!("wingbeat:{}{}:{{{:02x}}}:{key}", self.cluster, self.database, group(key))
    }

    /// A Redis channel without subscribers, in the hash slot that the topics of `group` share.
    pub(crate) fn sharded_probe(&self, group: usize) -> String {
        format!("wingbeat:{}{}:{{{group:02x}}}:nobody", self.cluster, self.database)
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

    /// The key of the hash with the records of online reports. Its fields are the records' keys, in decimal.
    pub(crate) fn online(&self) -> String {
        format!("{}:online", self.prefix)
    }

    /// A Redis channel without subscribers, on which the node publishes to test its connection and its permissions.
    pub(crate) fn probe_channel(&self) -> String {
        format!("{}{}:nobody", self.prefix, self.database)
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

    fn names(cluster: &str, database: i64) -> BrokerNames {
        BrokerNames::new(&Cluster::parse(cluster).unwrap(), &[database]).unwrap()
    }

    fn channels(names: &BrokerNames) -> [String; 6] {
        let key = TopicKey::of("abc");
        let node = names.node("db1");
        [
            names.all_nodes(),
            node,
            names.topic(key),
            names.probe_channel(),
            names.sharded_topic(key),
            names.sharded_probe(1),
        ]
    }

    #[test]
    fn only_the_channels_of_the_default_cluster_have_a_database_number() {
        assert_eq!(names("default", 0).all_nodes(), "wingbeat:{default}:all");
        assert_eq!(names("default", 3).all_nodes(), "wingbeat:{default}:db3:all");
        assert_eq!(channels(&names("shop", 3)), channels(&names("shop", 0)));
        assert_eq!(names("default", 3).log("state"), "wingbeat:{default}:log:state");
        assert_eq!(names("default", 3).leases(), "wingbeat:{default}:leases");
    }

    #[test]
    fn no_two_applications_share_a_channel() {
        let numbered = [0, 1, 11].map(|database| names("default", database));
        let named = ["default1", "default-1", "default_db1", "db1", "1"].map(|cluster| names(cluster, 0));
        let mut seen = std::collections::HashSet::new();
        for channel in numbered.iter().chain(&named).flat_map(channels) {
            assert!(seen.insert(channel.clone()), "{channel}");
        }
    }

    #[test]
    fn the_permissions_of_the_guide_cover_the_channels_of_any_database() {
        for channel in channels(&names("default", 3)) {
            assert!(
                channel.starts_with("wingbeat:{default}:") || channel.starts_with("wingbeat:default:"),
                "{channel}"
            );
        }
    }

    #[test]
    fn the_channels_of_a_topic_have_its_key() {
        let (names, key) = (names("shop", 0), TopicKey::of("abc"));
        assert_eq!(names.topic(key), "wingbeat:{shop}:topic:ba7816bf8f01cfea");
        assert_eq!(names.sharded_topic(key), "wingbeat:shop:{ba}:ba7816bf8f01cfea");
        assert_eq!(key_of(names.sharded_topic(key).as_bytes()), Some(key));
        assert_eq!(key_of(names.all_nodes().as_bytes()), None);
    }
}
