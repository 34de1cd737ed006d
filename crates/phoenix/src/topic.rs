//! Topics, and the patterns with which channels and histories select them.

use alloc::string::{String, ToString};
use alloc::sync::Arc;
use core::fmt;
use core::ops::Deref;

/// The name of a topic, usually `name:subtopic`. Clones share the text.
///
/// ```
/// use wingbeat_phoenix::Topic;
///
/// assert_eq!(Topic::from("chat:lobby").subtopic(), "lobby");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Topic(Arc<str>);

impl Topic {
    /// Returns the whole topic.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the text after the first colon: `lobby` for `chat:lobby`. Empty if there is no colon.
    ///
    /// ```
    /// # use wingbeat_phoenix::*;
    /// assert_eq!(Topic::from("orders:7").subtopic().parse(), Ok(7));
    /// assert_eq!(Topic::from("team:3:chat").subtopic(), "3:chat");
    /// assert_eq!(Topic::from("lobby").subtopic(), "");
    /// ```
    pub fn subtopic(&self) -> &str {
        self.0.split_once(':').map_or("", |(_, subtopic)| subtopic)
    }
}

impl Deref for Topic {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl core::borrow::Borrow<str> for Topic {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl From<&str> for Topic {
    fn from(topic: &str) -> Self {
        Self(topic.into())
    }
}

impl From<String> for Topic {
    fn from(topic: String) -> Self {
        Self(topic.into())
    }
}

impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The topics of a channel: an exact name, or a prefix that ends in `*`.
///
/// ```
/// use wingbeat_phoenix::hooks::TopicPattern;
///
/// let chats = TopicPattern::parse("chat:*")?;
/// assert!(chats.matches("chat:1") && !chats.matches("user:1"));
/// # Ok::<_, wingbeat_phoenix::PatternError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicPattern {
    text: String,
    is_prefix: bool,
}

impl TopicPattern {
    /// Parses a pattern such as `chat:*`, or an exact name such as `lobby`.
    ///
    /// # Errors
    ///
    /// There is a star before the end.
    pub fn parse(pattern: &str) -> Result<Self, PatternError> {
        let text = pattern.strip_suffix('*').unwrap_or(pattern);
        if text.contains('*') {
            return Err(PatternError(pattern.to_string()));
        }
        Ok(Self { text: text.to_string(), is_prefix: text.len() < pattern.len() })
    }

    /// Whether the pattern matches `topic`.
    pub fn matches(&self, topic: &str) -> bool {
        if self.is_prefix { topic.starts_with(&self.text) } else { topic == self.text }
    }

    /// Whether there is a topic that both patterns match.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.matches(&other.text) || other.matches(&self.text)
    }
}

impl fmt::Display for TopicPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.text, if self.is_prefix { "*" } else { "" })
    }
}

/// The error returned when a topic pattern contains a `*` anywhere but at the end.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("topic pattern {0:?} has a star before its end; expected an exact topic or a prefix such as \"room:*\"")]
pub struct PatternError(String);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ch_r3_exact_and_prefix_routes() {
        for (pattern, topic, expected) in [
            ("room:*", "room:1", true),
            ("room:*", "room:", true),
            ("room:*", "room", false),
            ("exact", "exact", true),
            ("exact", "exactly", false),
            ("*", "anything", true),
            ("food*", "foo", false),
        ] {
            assert_eq!(TopicPattern::parse(pattern).unwrap().matches(topic), expected, "{pattern} and {topic}");
        }
    }

    #[test]
    fn patterns_that_share_topics_overlap() {
        for (one, other, expected) in [
            ("room:*", "room:*", true),
            ("room:*", "room:1", true),
            ("room:*", "room:vip:*", true),
            ("*", "exact", true),
            ("room:1", "room:1", true),
            ("room:1", "room:2", false),
            ("room:1", "room:12", false),
            ("room:*", "rooms:*", false),
        ] {
            let [one, other] = [one, other].map(|pattern| TopicPattern::parse(pattern).unwrap());
            assert_eq!([one.overlaps(&other), other.overlaps(&one)], [expected; 2], "{one} and {other}");
        }
    }

    #[test]
    fn ch_r4_star_only_at_the_end() {
        for pattern in ["a*b", "*a", "a**"] {
            let error = TopicPattern::parse(pattern).unwrap_err();
            assert!(error.to_string().contains(pattern), "{error}");
        }
    }

    #[test]
    fn subtopic_follows_the_first_colon() {
        for (topic, expected) in [("room:lobby", "lobby"), ("a:b:c", "b:c"), ("room:", ""), ("exact", "")] {
            assert_eq!(Topic::from(topic).subtopic(), expected, "{topic}");
        }
    }
}
