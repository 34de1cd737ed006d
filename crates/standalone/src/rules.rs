//! A rule gives rights in the topics that match its pattern. Rights add up, and no rule takes one away.
//!
//! The fuzzer compiles this file and `claims.rs` alone, so they import no other file of this crate.

use std::ops::BitOr;

use wingbeat::phoenix::{TopicPattern, shorten};

/// In a pattern, this stands for the id of the user.
const SUB: &str = "{sub}";

/// The things that a client may do in one topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rights {
    pub(crate) join: bool,
    pub(crate) presence: bool,
    pub(crate) send: bool,
}

impl Rights {
    pub(crate) const JOIN: Self = Self { join: true, presence: false, send: false };

    pub(crate) fn parse(names: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self, String> {
        names.into_iter().try_fold(Self::default(), |rights, name| match name.as_ref() {
            "join" => Ok(rights | Self::JOIN),
            "presence" => Ok(rights | Self { presence: true, ..Self::JOIN }),
            "send" => Ok(rights | Self { send: true, ..Self::JOIN }),
            name => Err(format!("expected the right join, presence or send, found {:?}", shorten(name))),
        })
    }
}

impl BitOr for Rights {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self { join: self.join | other.join, presence: self.presence | other.presence, send: self.send | other.send }
    }
}

/// A pattern of topics, and the rights that it gives in the topics that match.
#[derive(Debug)]
pub(crate) struct TopicRule {
    pattern: Box<str>,
    rights: Rights,
}

impl TopicRule {
    /// Creates a rule. `pattern` has the syntax of a route's pattern, and may also have `{sub}` as a whole segment
    /// between colons.
    pub(crate) fn new(pattern: &str, rights: Rights) -> Result<Self, String> {
        let expected = if pattern.is_empty() || TopicPattern::parse(pattern).is_err() {
            "a topic, or a prefix with a star at its end, such as doc:*"
        } else if pattern == SUB {
            "a prefix before {sub}, such as inbox:{sub}"
        } else if pattern.split(':').any(|segment| segment != SUB && segment.contains(SUB)) {
            "{sub} as a whole segment between colons, such as inbox:{sub} or inbox:{sub}:*"
        } else {
            return Ok(Self { pattern: pattern.into(), rights });
        };
        Err(format!("expected {expected}, found {:?}", shorten(pattern)))
    }

    pub(crate) fn pattern(&self) -> &str {
        &self.pattern
    }

    pub(crate) fn has_rights(&self) -> bool {
        self.rights.join
    }

    /// The rights that this rule gives to the user `sub` in `topic`.
    pub(crate) fn rights_in(&self, topic: &str, sub: &str) -> Rights {
        if self.matches(topic, sub) { self.rights } else { Rights::default() }
    }

    /// Returns the reason if the rule must not apply to this `sub` or `topic`, even if its pattern matches the text of
    /// the topic.
    pub(crate) fn obstacle(&self, topic: &str, sub: &str) -> Option<&'static str> {
        if (sub.is_empty() || sub.contains(':')) && self.pattern.contains(SUB) {
            // In `inbox:{sub}:*`, the user `a:b` would otherwise own topics of the user `a`.
            Some("a sub that is empty or has a colon gets no right from a pattern with {sub}")
        } else if &*self.pattern == "*" && !topic.contains(':') {
            // A topic without a colon could be the id of a user, on which the server sends that user's logout.
            Some("the pattern * matches only topics with a colon")
        } else {
            None
        }
    }

    /// Whether the rule applies to `topic` for the user `sub`. It compares `sub` as plain text, so that a star in it is
    /// no wildcard.
    fn matches(&self, topic: &str, sub: &str) -> bool {
        let prefix = self.pattern.strip_suffix('*');
        let mut pieces = prefix.unwrap_or(&self.pattern).split(SUB).flat_map(|piece| [sub, piece]).skip(1);
        let rest = pieces.try_fold(topic, str::strip_prefix);
        rest.is_some_and(|rest| prefix.is_some() || rest.is_empty()) && self.obstacle(topic, sub).is_none()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(7), cases: 2_000, ..ProptestConfig::default() })]

        #[test]
        fn no_user_reaches_the_topics_of_another(
            pattern in r"(a:|:){0,2}\{sub\}(:a|:|a|:\{sub\}){0,2}\*?",
            owner in r"(a|b|:|\*|\{sub\}){0,3}",
            other in r"(a|b|:|\*|\{sub\}){0,3}",
            tail in "[ab:]{0,3}",
        ) {
            let Ok(rule) = TopicRule::new(&pattern, Rights::JOIN) else { return Ok(()) };
            let topic = pattern.replace('*', &tail).replace(SUB, &owner);
            let is_plain = !owner.is_empty() && !owner.contains(':');
            prop_assert_eq!(rule.matches(&topic, &owner), is_plain);
            prop_assert!(!is_plain || owner == other || !rule.matches(&topic, &other));
        }

        #[test]
        fn other_patterns_are_those_of_routes(pattern in "[aä:*]{1,4}", topic in "[aä]{0,2}:[aä:*]{0,2}") {
            let as_route = TopicPattern::parse(&pattern).ok().map(|pattern| pattern.matches(&topic));
            prop_assert_eq!(TopicRule::new(&pattern, Rights::JOIN).ok().map(|rule| rule.matches(&topic, "7")), as_route);
        }
    }
}
