//! Decodes JSON-RPC 2.0: single calls and batches. Also accepts the `Content-Length` header of language servers, and
//! messages without the `jsonrpc` version field, as Chrome DevTools send them.

use serde_json::value::RawValue;

use crate::decode::raw_message::{JsonObject, RawMessage, name};
use crate::decode::{Decoded, MAX_TOGETHER};

pub(super) fn decode(protocol: &'static str, raw: RawMessage<'_>) -> Option<Decoded> {
    // Language servers send `Content-Length: 12` and an empty line before the content.
    let bytes = match raw.bytes.strip_prefix(b"Content-Length:") {
        Some(rest) => &rest[rest.windows(4).position(|end| end == b"\r\n\r\n")? + 4..],
        None => raw.bytes,
    };
    let json: &RawValue = serde_json::from_slice(bytes).ok()?;
    let calls: Vec<&RawValue> = serde_json::from_str(json.get()).unwrap_or_else(|_| vec![json]);
    let decoded = calls.into_iter().take(MAX_TOGETHER).map(|call| decode_one(protocol, call.get()));
    Decoded::together(decoded.collect::<Option<_>>()?)
}

fn decode_one(protocol: &'static str, json: &str) -> Option<Decoded> {
    let mut call: JsonObject = serde_json::from_str(json).ok()?;
    let id = name(call.get("id"));
    let session = name(call.get("sessionId"));
    let decoded = if let Some(method) = name(call.get("method")) {
        Decoded { request: id, body: call.remove("params"), ..Decoded::of(protocol, method) }
    } else if let Some(error) = call.remove("error").filter(|error| !error.is_null()) {
        let code = name(error.get("code"));
        let status = Some("error".to_owned());
        Decoded { protocol, status, reply_to: id, body: Some(error), ..Decoded::default() }.part("code", code)
    } else {
        let status = Some("ok".to_owned());
        Decoded { protocol, status, reply_to: id, body: Some(call.remove("result")?), ..Decoded::default() }
    };
    Some(decoded.part("sessionId", session).summed_up_from(json.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first five cases are examples from the JSON-RPC specification.
    #[test]
    fn cl_in29_calls_and_answers() {
        for (text, summary, request, reply_to) in [
            (r#"{"jsonrpc":"2.0","method":"subtract","params":[42,23],"id":1}"#, "subtract [42,23]", "1", ""),
            (r#"{"jsonrpc":"2.0","result":19,"id":1}"#, "ok 19", "", "1"),
            (r#"{"jsonrpc":"2.0","method":"update","params":[1,2]}"#, "update [1,2]", "", ""),
            (
                r#"{"jsonrpc":"2.0","error":{"code":-32601,"message":"Method not found"},"id":"1"}"#,
                r#"error {"code":-32601,"message":"Method not found"}"#,
                "",
                "1",
            ),
            (
                r#"[{"jsonrpc":"2.0","method":"sum","params":[1],"id":"1"},{"jsonrpc":"2.0","method":"hello"}]"#,
                "sum [1] · hello",
                "1",
                "",
            ),
            ("Content-Length: 45\r\n\r\n{\"jsonrpc\":\"2.0\",\"method\":\"initialized\"}", "initialized", "", ""),
            (r#"{"id":7,"method":"Page.enable","sessionId":"A"}"#, "Page.enable", "7", ""),
            (r#"{"id":7,"result":{},"sessionId":"A"}"#, "ok", "", "7"),
            (r#"{"jsonrpc":"2.0","result":null,"id":3}"#, "ok", "", "3"),
        ] {
            let decoded = decode("JSON-RPC", RawMessage::by_client(text)).unwrap_or_else(|| panic!("{text}"));
            assert_eq!(decoded.summary, summary);
            assert_eq!(decoded.request.unwrap_or_default(), request, "{text}");
            assert_eq!(decoded.reply_to.unwrap_or_default(), reply_to, "{text}");
        }
        for text in ["{}", "[]", "[1]", "Content-Length: 2\r\n", r#"{"id":1}"#] {
            assert_eq!(decode("JSON-RPC", RawMessage::by_client(text)), None, "{text}");
        }
    }
}
