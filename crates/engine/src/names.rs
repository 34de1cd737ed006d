//! The names of clusters, and random names for nodes. A cluster's name becomes part of NATS subjects and Redis keys,
//! where `.`, `*`, `>`, `{` and `}` have a meaning: [`Cluster`] allows no such character.

use std::fmt;

const MAX_BYTES: usize = 64;

/// The name of a cluster. Nodes only exchange broadcasts with nodes that have the same cluster name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Cluster(Box<str>);

/// The name of a cluster is too long, is empty, or has a character that brokers do not allow.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a cluster name of 1 to 64 letters, digits, `-` or `_`, got {0:?}")]
pub struct InvalidName(Box<str>);

impl Cluster {
    /// Checks a name.
    ///
    /// # Errors
    /// The name is empty, longer than 64 bytes, or has characters other than ASCII letters, digits, `-` and `_`.
    pub fn parse(name: &str) -> Result<Self, InvalidName> {
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_');
        if is_plain && (1..=MAX_BYTES).contains(&name.len()) {
            Ok(Self(name.into()))
        } else {
            Err(InvalidName(name.chars().take(MAX_BYTES).collect()))
        }
    }
}

impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns a random name for a node that was given none. It must be unique: a node ignores broadcasts that carry its
/// own name.
///
/// # Panics
/// If the system has no randomness.
pub(crate) fn random_node_name() -> String {
    format!("node-{:016x}", wingbeat_base::random_u64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_no_character_that_an_engine_gives_a_meaning() {
        for name in ["shop", "Shop-2_eu", &"a".repeat(64)] {
            assert_eq!(Cluster::parse(name).unwrap().to_string(), name);
        }
        for name in ["", "a.b", "a b", "a*", "{a}", "ż", &"a".repeat(65)] {
            assert!(Cluster::parse(name).is_err(), "{name:?}");
        }
    }
}
