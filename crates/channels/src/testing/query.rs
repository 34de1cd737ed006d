//! Writes params as the query of a URL.

use serde::Serialize;
use serde_json::Value;

/// The first parameter in the URL of every test client. It selects version 2 of the protocol.
pub(super) const VSN: &str = "vsn=2.0.0";

#[track_caller]
pub(super) fn push_params(params: impl Serialize, query: &mut String) {
    match serde_json::to_value(params) {
        Ok(Value::Object(params)) => {
            for (name, value) in &params {
                push_pairs(name, value, query);
            }
        }
        Ok(other) => panic!("params are a map, such as json!({{ \"token\": \"..\" }}), got {other}"),
        Err(error) => panic!("params cannot be serialized: {error}"),
    }
}

/// Appends `name=value`. A nested value becomes several pairs.
fn push_pairs(name: &str, value: &Value, query: &mut String) {
    let mut push = |text: &str| {
        query.push('&');
        push_encoded(name, query);
        query.push('=');
        push_encoded(text, query);
    };
    match value {
        Value::Null => push(""),
        Value::Bool(value) => push(&value.to_string()),
        Value::Number(value) => push(&value.to_string()),
        Value::String(text) => push(text),
        Value::Array(items) => {
            for item in items {
                push_pairs(&format!("{name}[]"), item, query);
            }
        }
        Value::Object(members) => {
            for (key, value) in members {
                push_pairs(&format!("{name}[{key}]"), value, query);
            }
        }
    }
}

fn push_encoded(text: &str, query: &mut String) {
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' | b'[' | b']' => {
                query.push(char::from(byte));
            }
            _ => query.push_str(&format!("%{byte:02X}")),
        }
    }
}
