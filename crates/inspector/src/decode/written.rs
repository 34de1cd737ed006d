//! Finds the text in which a sender has written a JSON value. A parsed [`Value`] has lost the order of its keys and the
//! digits of its numbers, so a summary cannot be written from it.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;

/// The text of `wanted` in `source`. It can be all of `source`, a value in it, the last items of a list in it, or JSON
/// in one of its strings. `None` if `source` is not JSON, or does not contain `wanted`.
pub(super) fn as_written(wanted: &Value, source: &[u8]) -> Option<String> {
    let json = std::str::from_utf8(source).ok()?;
    find(wanted, json.trim(), &serde_json::from_str(json).ok()?, MAX_DEPTH)
}

/// How deep in its message a protocol keeps a payload, at most. Each level scans the text again.
const MAX_DEPTH: usize = 3;

/// Searches in `value`, which was parsed from `json`.
fn find(wanted: &Value, json: &str, value: &Value, depth: usize) -> Option<String> {
    if value == wanted {
        return Some(json.to_owned());
    }
    let depth = depth.checked_sub(1)?;
    match value {
        Value::Array(items) => {
            let texts: Vec<&RawValue> = serde_json::from_str(json).ok()?;
            let within = texts.iter().zip(items).find_map(|(text, item)| find(wanted, text.get(), item, depth));
            within.or_else(|| {
                let last = wanted.as_array().filter(|last| items.ends_with(last))?;
                let texts: Vec<_> = texts.iter().skip(items.len() - last.len()).map(|text| text.get()).collect();
                Some(format!("[{}]", texts.join(",")))
            })
        }
        Value::Object(members) => {
            let texts: BTreeMap<String, &RawValue> = serde_json::from_str(json).ok()?;
            texts.iter().find_map(|(key, text)| find(wanted, text.get(), members.get(key)?, depth))
        }
        Value::String(text) if text.starts_with(['{', '[']) => {
            let embedded: Value = serde_json::from_str(text).ok()?;
            (embedded == *wanted).then(|| text.clone())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}
