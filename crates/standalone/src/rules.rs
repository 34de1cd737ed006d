//! A rule gives rights in the topics that match its pattern. Rights add up, and no rule takes one away.
//!
//! A segment is a part of a topic between colons. A placeholder, such as `{sub}` in `inbox:{sub}`, stands for one
//! segment, which must equal a value of that claim in the client's token.

use std::ops::BitOr;
use std::sync::Arc;

use wingbeat::phoenix::hooks::{TopicPattern, shorten};

/// The placeholder with this name stands for the id of the user.
pub(crate) const SUB: &str = "sub";

/// The things that a client may do in one topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rights {
    pub(crate) join: bool,
    pub(crate) watch: bool,
    pub(crate) presence: bool,
    pub(crate) send: bool,
}

impl Rights {
    pub(crate) const JOIN: Self = Self { join: true, watch: false, presence: false, send: false };

    pub(crate) fn parse(names: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self, String> {
        names.into_iter().try_fold(Self::default(), |rights, name| match name.as_ref() {
            "join" => Ok(rights | Self::JOIN),
            "watch" => Ok(rights | Self { watch: true, ..Self::JOIN }),
            "presence" => Ok(rights | Self { watch: true, presence: true, ..Self::JOIN }),
            "send" => Ok(rights | Self { send: true, ..Self::JOIN }),
            name => Err(format!("expected the permission join, watch, presence or send, found {:?}", shorten(name))),
        })
    }
}

impl BitOr for Rights {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self {
            join: self.join | other.join,
            watch: self.watch | other.watch,
            presence: self.presence | other.presence,
            send: self.send | other.send,
        }
    }
}

/// A claim that a pattern names, with its values in one token.
pub(crate) struct ClaimValues {
    name: Arc<str>,
    /// The values, with colons between them. So a long list takes no more memory than in its token.
    segments: Box<str>,
}

impl ClaimValues {
    /// Keeps the `values` that can be a segment of a topic.
    pub(crate) fn new(name: Arc<str>, values: impl Iterator<Item = Box<str>>) -> Self {
        Self { name, segments: Vec::from_iter(values.filter(|value| is_segment(value))).join(":").into() }
    }
}

/// The values that one token gives to placeholders. The default has none.
#[derive(Clone, Copy, Default)]
pub(crate) struct Placeholders<'a> {
    pub(crate) sub: &'a str,
    pub(crate) claims: &'a [ClaimValues],
}

impl<'a> Placeholders<'a> {
    fn values(self, name: &str) -> impl Iterator<Item = &'a str> {
        let segments = match name {
            SUB => Some(self.sub).filter(|sub| is_segment(sub)),
            _ => self.claims.iter().find(|claim| *claim.name == *name).map(|claim| &*claim.segments),
        };
        segments.unwrap_or_default().split_terminator(':')
    }
}

/// Whether `value` can fill a placeholder. It must have no colon, because with `inbox:{sub}:*`, the user `a:b` would own
/// topics of the user `a`.
fn is_segment(value: &str) -> bool {
    !value.is_empty() && !value.contains(':')
}

/// A pattern of topics, and the rights that it gives in the topics that match.
#[derive(Debug)]
pub(crate) struct TopicRule {
    pattern: Box<str>,
    rights: Rights,
    /// Whether any claim can be a placeholder. In the rules of a token, all braces but those of `{sub}` are plain text.
    may_name_claims: bool,
}

/// A piece of a pattern: plain text, and the name of the placeholder that follows it. The last piece has none.
struct Piece<'a> {
    text: &'a str,
    name: Option<&'a str>,
}

impl Piece<'_> {
    /// Matches this piece against the start of `topic`, and returns what follows it. `None` if it does not match.
    ///
    /// Values are compared as plain text, so that a star in one is no wildcard. Each segment is looked up by itself, so
    /// the lengths of two lists of values add up instead of multiplying.
    fn strip_from<'t>(&self, topic: &'t str, placeholders: Placeholders<'_>) -> Option<&'t str> {
        let Some(name) = self.name else {
            return match self.text.strip_suffix('*') {
                Some(prefix) => topic.starts_with(prefix).then_some(""),
                None => topic.strip_prefix(self.text),
            };
        };
        let after_text = topic.strip_prefix(self.text)?;
        let segment_end = after_text.find(':').unwrap_or(after_text.len());
        let (segment, remainder) = after_text.split_at(segment_end);
        placeholders.values(name).any(|value| value == segment).then_some(remainder)
    }
}

impl TopicRule {
    /// Creates a rule of a token. `pattern` has the syntax of a route's pattern, and may also have `{sub}` as a whole
    /// segment between colons.
    pub(crate) fn of_token(pattern: &str, rights: Rights) -> Result<Self, String> {
        Self { pattern: pattern.into(), rights, may_name_claims: false }.checked()
    }

    /// As [`of_token`](Self::of_token), but a segment can name any claim, such as `{org_id}`.
    pub(crate) fn of_server(pattern: &str, rights: Rights) -> Result<Self, String> {
        Self { pattern: pattern.into(), rights, may_name_claims: true }.checked()
    }

    /// Returns the rule if its pattern is valid, and otherwise an error that says what was expected.
    fn checked(self) -> Result<Self, String> {
        let expected = |what: &str| Err(format!("expected {what}, found {:?}", shorten(&self.pattern)));

        if self.pattern.is_empty() || TopicPattern::parse(&self.pattern).is_err() {
            return expected("a topic, or a prefix with a star at its end, such as doc:*");
        }

        let has_brace_in_text = self.pieces().any(|piece| piece.text.contains(['{', '}']));
        let has_invalid_name = self.claim_names().any(|name| name.is_empty() || name.contains('{'));
        if self.may_name_claims && (has_brace_in_text || has_invalid_name) {
            return expected("braces only around the name of a claim, as in inbox:{sub} or org:{org_id}:*");
        }

        let outline = self.outline();
        let names_a_claim = self.claim_names().next().is_some();
        // With `{org_id}:*`, a tenant with the name `inbox` would read all inboxes.
        if names_a_claim && outline.starts_with("{sub}") {
            return expected("plain text as the first segment of a pattern with a claim, such as org:{org_id}:*");
        }
        if outline == "{sub}" {
            return expected("a prefix before {sub}, such as inbox:{sub}");
        }
        let mixes_text_and_placeholder = |segment: &str| segment != "{sub}" && segment.contains("{sub}");
        if outline.split(':').any(mixes_text_and_placeholder) {
            return expected(
                "each placeholder as a whole segment between colons, such as inbox:{sub} or inbox:{sub}:*",
            );
        }
        Ok(self)
    }

    /// The pattern with `{sub}` in place of every placeholder. The name of a claim may have colons, so only the outline
    /// can be split into segments.
    fn outline(&self) -> String {
        let mut outline = String::new();
        for piece in self.pieces() {
            outline.push_str(piece.text);
            if piece.name.is_some() {
                outline.push_str("{sub}");
            }
        }
        outline
    }

    pub(crate) fn pattern(&self) -> &str {
        &self.pattern
    }

    pub(crate) fn has_rights(&self) -> bool {
        self.rights.join
    }

    /// Whether this rule has the pattern `*`, and gives all that the narrower rule `other` gives.
    pub(crate) fn makes_needless(&self, other: &Self) -> bool {
        &*self.pattern == "*" && !self.excludes(&other.pattern) && (self.rights | other.rights) == self.rights
    }

    /// The claims that the pattern names, besides the id of the user.
    pub(crate) fn claim_names(&self) -> impl Iterator<Item = &str> {
        self.pieces().filter_map(|piece| piece.name).filter(|name| *name != SUB)
    }

    /// The rights that this rule gives in `topic` to the token with these `placeholders`.
    pub(crate) fn rights_in(&self, topic: &str, placeholders: Placeholders<'_>) -> Rights {
        if self.matches(topic, placeholders) { self.rights } else { Rights::default() }
    }

    /// Returns the reason if the rule seems to be meant for `topic`, but cannot apply to it.
    pub(crate) fn obstacle(&self, topic: &str, placeholders: Placeholders<'_>) -> Option<String> {
        if self.excludes(topic) {
            return Some("the pattern * matches only topics with a colon".into());
        }
        if !topic.starts_with(self.pieces().next()?.text) {
            return None;
        }
        // Look for a placeholder for which the token has no value.
        let name =
            self.pieces().filter_map(|piece| piece.name).find(|name| placeholders.values(name).next().is_none())?;
        Some(match name {
            SUB => "a sub that is empty or has a colon gets no permission from a pattern with {sub}".into(),
            _ => format!("the token's claim {name} is missing, or has no string or whole number without a colon"),
        })
    }

    fn matches(&self, topic: &str, placeholders: Placeholders<'_>) -> bool {
        let unmatched = self.pieces().try_fold(topic, |remainder, piece| piece.strip_from(remainder, placeholders));
        unmatched == Some("") && !self.excludes(topic)
    }

    /// Whether this rule has the pattern `*`, and `topic` has no colon. The pattern does not match such a topic,
    /// because it could be the id of a user, on which the server sends that user's logout.
    fn excludes(&self, topic: &str) -> bool {
        &*self.pattern == "*" && !topic.contains(':')
    }

    fn pieces(&self) -> impl Iterator<Item = Piece<'_>> {
        let mut rest = Some(&*self.pattern);
        std::iter::from_fn(move || {
            let text = rest.take()?;
            let start = text.find(if self.may_name_claims { "{" } else { "{sub}" });
            let (before, placeholder) = text.split_at(start.unwrap_or(text.len()));
            let Some((name, after)) = placeholder.strip_prefix('{').and_then(|inside| inside.split_once('}')) else {
                return Some(Piece { text, name: None });
            };
            rest = Some(after);
            Some(Piece { text: before, name: Some(name) })
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn user(sub: &str) -> Placeholders<'_> {
        Placeholders { sub, claims: &[] }
    }

    #[test]
    fn a_pattern_of_the_server_has_claims_only_as_whole_segments_after_a_plain_one() {
        for (pattern, expected) in [
            ("org:{org_id}:*", ""),
            ("group:{cognito:groups}:{sub}", ""),
            ("{sub}:*", ""),
            ("", "a topic, or a prefix"),
            ("org:*:{org_id}", "a topic, or a prefix"),
            ("{sub}", "a prefix before"),
            ("{org_id}:*", "first segment"),
            ("{sub}:{org_id}", "first segment"),
            ("org{org_id}:*", "whole segment"),
            ("org:{org_id}*", "whole segment"),
            ("org:{a}{b}", "whole segment"),
            ("org:${ORG}:*", "whole segment"),
            ("org:{}", "braces only"),
            ("org:{org_id:*", "braces only"),
            ("org:{{org_id}", "braces only"),
            ("org:org_id}", "braces only"),
        ] {
            let error = TopicRule::of_server(pattern, Rights::JOIN).err().unwrap_or_default();
            assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{pattern}: {error}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(7), cases: 2_000, ..ProptestConfig::default() })]

        #[test]
        fn no_user_reaches_the_topics_of_another(
            pattern in r"(a:|:){0,2}\{sub\}(:a|:|a|:\{sub\}){0,2}\*?",
            owner in r"(a|b|:|\*|\{sub\}){0,3}",
            other in r"(a|b|:|\*|\{sub\}){0,3}",
            tail in "[ab:]{0,3}",
        ) {
            let Ok(rule) = TopicRule::of_token(&pattern, Rights::JOIN) else { return Ok(()) };
            let topic = pattern.replace('*', &tail).replace("{sub}", &owner);
            let is_plain = !owner.is_empty() && !owner.contains(':');
            prop_assert_eq!(rule.matches(&topic, user(&owner)), is_plain);
            prop_assert!(!is_plain || owner == other || !rule.matches(&topic, user(&other)));
        }

        #[test]
        fn other_patterns_are_those_of_routes(pattern in "[aä:*]{1,4}", topic in "[aä]{0,2}:[aä:*]{0,2}") {
            let as_route = TopicPattern::parse(&pattern).ok().map(|pattern| pattern.matches(&topic));
            let rule = TopicRule::of_token(&pattern, Rights::JOIN).ok();
            prop_assert_eq!(rule.map(|rule| rule.matches(&topic, user("7"))), as_route);
        }

        #[test]
        fn a_claim_opens_exactly_the_segments_of_its_values(
            values in prop::collection::vec("[ab:*]{0,2}", 0..4),
            segment in "[ab*]{0,2}",
            tail in "[ab:]{0,3}",
        ) {
            let rule = TopicRule::of_server("org:{a:b}:*", Rights::JOIN).unwrap();
            let claims = [ClaimValues::new("a:b".into(), values.iter().map(|value| value.as_str().into()))];
            let matches = rule.matches(&format!("org:{segment}:{tail}"), Placeholders { sub: "a", claims: &claims });
            prop_assert_eq!(matches, !segment.is_empty() && values.contains(&segment));
        }
    }
}
