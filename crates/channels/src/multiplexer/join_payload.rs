//! Takes the history request out of the payload of a join. This file does no IO.

use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde::ser::{Serialize, Serializer};
use serde_json::value::RawValue;
use wingbeat_phoenix::{Payload, PayloadRef, events};

/// The fields of a JSON object except `phx_history`, in their order and with their values unchanged.
struct OtherFields<'a>(Vec<(String, &'a RawValue)>);

/// Returns the payload without its field `phx_history`.
pub(super) fn without_request(join: PayloadRef<'_>) -> Payload {
    if let PayloadRef::Json(json) = join
        && json.get().contains(events::HISTORY)
        && let Ok(fields) = join.parse::<OtherFields<'_>>()
        && let Ok(payload) = Payload::json(&fields)
    {
        return payload;
    }
    join.to_payload()
}

impl<'de> Deserialize<'de> for OtherFields<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for OtherFields<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((name, value)) = map.next_entry::<String, _>()? {
            if name != events::HISTORY {
                self.0.push((name, value));
            }
        }
        Ok(self)
    }
}

impl Serialize for OtherFields<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_request_is_removed() {
        for (json, expected) in [
            (r#"{"phx_history":{"at":"@1.2.3"}}"#, "{}"),
            (r#"{"z":1.50,"phx_history":{},"a":{"phx_history":1}}"#, r#"{"z":1.50,"a":{"phx_history":1}}"#),
            (r#"{"id":12345678901234567890123,"phx_history":{}}"#, r#"{"id":12345678901234567890123}"#),
            (r#"{ "a": 1 }"#, r#"{ "a": 1 }"#),
            (r#"["phx_history"]"#, r#"["phx_history"]"#),
            ("null", "null"),
        ] {
            let json = RawValue::from_string(json.into()).unwrap();
            assert_eq!(without_request(PayloadRef::Json(&json)).as_json(), Some(expected));
        }
    }
}
