//! Which nodes receive the broadcasts of a topic, and the key that stands for a topic in the broker.

use std::fmt;
use std::str::FromStr;

use sha2::{Digest as _, Sha256};

/// Which nodes receive the broadcasts of a topic.
///
/// A running cluster changes between `AllNodes` and `ByTopic` in two deploys, with `Switching` between them: a node with
/// `AllNodes` can miss the broadcasts of a node with `ByTopic`.
///
/// With `ByTopic`, a node with members of a room receives each broadcast of that room twice: once for the members, and
/// once for other subscribers of the topic. Each client still gets one copy.
///
/// With `ByTopic`, the first join of a topic on a node waits until the broker has the subscription. If the broker
/// hangs, the join goes on without it after 5 s. While the broker is away, joins do not wait, and the node counts it as
/// unavailable until all topics are subscribed again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Routing {
    /// Every node receives every broadcast. As text: `all-nodes`.
    #[default]
    AllNodes,
    /// The node sends as with `AllNodes` and subscribes as with `ByTopic`, so it works with both. As text: `switching`.
    Switching,
    /// Only the nodes with members or subscribers of a topic receive its broadcasts. As text: `by-topic`.
    ByTopic,
}

/// The text is not the name of a [`Routing`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected all-nodes, switching or by-topic, got {0:?}")]
pub struct InvalidRouting(Box<str>);

impl FromStr for Routing {
    type Err = InvalidRouting;

    fn from_str(text: &str) -> Result<Self, InvalidRouting> {
        match text {
            "all-nodes" => Ok(Self::AllNodes),
            "switching" => Ok(Self::Switching),
            "by-topic" => Ok(Self::ByTopic),
            _ => Err(InvalidRouting(text.into())),
        }
    }
}

/// The key that stands for a topic in the broker: the first 8 bytes of the topic's SHA-256, displayed as 16 hex digits.
///
/// A broker's own names cannot hold every topic. Nodes of different releases must compute the same key, so the hash
/// must not change. Topics with the same key share a subscription. That is harmless, because each envelope names its
/// topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TopicKey(pub u64);

impl TopicKey {
    /// The key of `topic`.
    #[must_use]
    pub fn of(topic: &str) -> Self {
        Self(Sha256::digest(topic).iter().take(8).fold(0, |key, byte| key << 8 | u64::from(*byte)))
    }
}

impl fmt::Display for TopicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The subscriptions that a connection must add and remove. No key is in both lists.
#[derive(Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicChanges {
    /// The topics to subscribe to.
    pub added: Vec<TopicKey>,
    /// The topics to unsubscribe from.
    pub removed: Vec<TopicKey>,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The SHA-256 of `abc` is the first example of FIPS 180.
    #[test]
    fn a_key_is_the_start_of_the_sha_256() {
        assert_eq!(TopicKey::of("abc").to_string(), "ba7816bf8f01cfea");
        assert_eq!(TopicKey(1).to_string(), "0000000000000001");
    }

    #[test]
    fn an_unknown_routing_is_an_error_with_the_known_ones() {
        let routings = ["all-nodes", "switching", "by-topic"].map(str::parse);
        assert_eq!(routings, [Routing::AllNodes, Routing::Switching, Routing::ByTopic].map(Ok));
        let error = "topics".parse::<Routing>().unwrap_err();
        assert_eq!(error.to_string(), r#"expected all-nodes, switching or by-topic, got "topics""#);
    }
}
