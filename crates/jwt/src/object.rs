//! A JSON object of a token: its header, or its claims. A login reads only a few members, so they stay text until then.

use std::borrow::Cow;

use serde_json::Value;
use serde_json::value::RawValue;
use wingbeat_phoenix::hooks::{from_json, scan_object, scan_value};

/// The members of a JSON object, in their order.
#[derive(Debug)]
pub struct JsonObject<'a>(Vec<(Cow<'a, str>, &'a RawValue)>);

impl<'a> JsonObject<'a> {
    /// Finds the members. Returns `None` unless `json` is an object, and each member can become a [`Value`].
    pub fn parse(json: &'a str) -> Option<Self> {
        let mut members = Vec::new();
        let rest = scan_object(json, |name, rest| {
            let (value, rest) = scan_value(rest)?;
            members.push((unescape(name)?, value));
            Some(rest)
        })?;
        rest.is_empty().then_some(Self(members))
    }

    /// Returns each value of the member `name`. An object may have a name more than once.
    pub fn all(&self, name: &str) -> impl DoubleEndedIterator<Item = &'a RawValue> {
        self.0.iter().filter(move |(own, _)| own == name).map(|(_, value)| *value)
    }

    /// Returns the JSON of the member `name`. If there are several, the last one counts (RFC 7519 §4).
    pub fn raw(&self, name: &str) -> Option<&'a RawValue> {
        self.all(name).next_back()
    }

    pub(crate) fn get(&self, name: &str) -> Option<Value> {
        from_json(self.raw(name)?.get()).ok()
    }

    /// Returns the member `name` if it is a string.
    pub(crate) fn text(&self, name: &str) -> Option<Cow<'a, str>> {
        string(self.raw(name)?)
    }
}

/// Returns the content of `json` if it is a string.
pub fn string(json: &RawValue) -> Option<Cow<'_, str>> {
    unescape(json.get().strip_prefix('"')?.strip_suffix('"')?)
}

/// Decodes the text between the quotes of a string. An issuer that shortens a user's name may cut an emoji in half,
/// which leaves half a surrogate pair. `from_json` accepts that.
fn unescape(written: &str) -> Option<Cow<'_, str>> {
    if written.bytes().all(|byte| byte != b'\\') {
        return Some(written.into());
    }
    from_json(&format!("\"{written}\"")).map(Cow::Owned).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;
    use proptest::test_runner::RngSeed;
    use serde_json::Map;

    use super::*;

    const NAMES: &[&str] = &["exp", r"\u0065xp", "a/b", r"a\/b", r#"q\""#, r"\ud83d", "", r"\x"];
    const VALUES: &[&str] =
        &["1", " -1.5e300 ", "1e999", "null", r#""a""#, r#""\u0061\ud83d""#, r#""""#, r#"{"exp":[2]}"#, "[1,]", ""];

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(7519), cases: 2_000, ..ProptestConfig::default() })]

        #[test]
        fn an_object_has_the_members_that_serde_finds(
            members in prop::collection::vec((select(NAMES), select(VALUES)), 0..4),
            end in select(&["}", "}", " } ", "", "}}", ",}"][..]),
        ) {
            let members = Vec::from_iter(members.iter().map(|(name, value)| format!(r#""{name}":{value}"#)));
            let json = format!("{{{}{end}", members.join(","));
            let (object, map) = (JsonObject::parse(&json), from_json::<Map<String, Value>>(&json).ok());
            prop_assert_eq!(object.is_some(), map.is_some());
            if let (Some(object), Some(map)) = (object, map) {
                for name in ["exp", "a/b", "q\"", "\u{FFFD}", "", "other"] {
                    prop_assert_eq!(object.get(name), map.get(name).cloned());
                    let text = object.text(name);
                    prop_assert_eq!(text.as_deref(), map.get(name).and_then(Value::as_str));
                }
            }
        }
    }
}
