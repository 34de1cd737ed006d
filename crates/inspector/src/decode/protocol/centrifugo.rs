//! Decodes Centrifugo's client protocol 2 in JSON: commands and replies with ids, and pushes. A message can contain
//! several, one per line. An empty object is a ping of the server or the pong of a client.

use crate::decode::raw_message::{JsonObject, RawMessage, name};
use crate::decode::{Decoded, MAX_TOGETHER};
use crate::record::Side;

const PROTOCOL: &str = "Centrifugo";

pub(super) fn decode(raw: RawMessage<'_>) -> Option<Decoded> {
    let lines = raw.bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).take(MAX_TOGETHER);
    let raw = lines.map(|line| decode_one(raw.from, line));
    Decoded::together(raw.collect::<Option<_>>()?)
}

fn decode_one(from: Side, line: &[u8]) -> Option<Decoded> {
    let mut object: JsonObject = serde_json::from_slice(line).ok()?;
    if object.is_empty() {
        let ping = Some("ping".to_owned());
        let (event, request, reply_to) = match from {
            Side::Server => ("ping", ping, None),
            Side::Client => ("pong", None, ping),
        };
        return Some(Decoded { is_heartbeat: true, request, reply_to, ..Decoded::of(PROTOCOL, event) }.summed_up());
    }
    let id = name(object.remove("id").as_ref());
    let is_push = object.contains_key("push");
    let mut inner = if is_push { object.remove("push")?.as_object_mut().map(std::mem::take)? } else { object };
    let channel = name(inner.remove("channel").as_ref());
    let (event, body) = inner.into_iter().next()?;
    let topic = channel.or_else(|| name(body.get("channel")));
    let is_error = event == "error";
    let (request, reply_to) = if from == Side::Client { (id, None) } else { (None, id) };
    let status = reply_to.as_ref().map(|_| if is_error { "error" } else { "ok" }.to_owned());
    let code = if is_error { name(body.get("code")) } else { None };
    let decoded = Decoded { topic, status, request, reply_to, body: Some(body), ..Decoded::default() };
    let event = if is_error { None } else { Some(event) };
    Some(Decoded { protocol: PROTOCOL, event, ..decoded }.part("code", code).summed_up_from(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_in30_centrifugo() {
        for (text, of_client, summary, request, reply_to) in [
            (r#"{"id":1,"connect":{}}"#, true, "connect", "1", ""),
            (
                r#"{"id":1,"connect":{"client":"a","ping":25}}"#,
                false,
                r#"connect ok {"client":"a","ping":25}"#,
                "",
                "1",
            ),
            (
                "{\"id\":2,\"subscribe\":{\"channel\":\"news\"}}\n{\"id\":3,\"presence\":{\"channel\":\"news\"}}",
                true,
                r#"news subscribe {"channel":"news"} · news presence {"channel":"news"}"#,
                "2",
                "",
            ),
            (
                r#"{"id":2,"error":{"code":103,"message":"permission denied"}}"#,
                false,
                r#"error {"code":103,"message":"permission denied"}"#,
                "",
                "2",
            ),
            (r#"{"push":{"channel":"news","pub":{"data":1}}}"#, false, r#"news pub {"data":1}"#, "", ""),
            ("{}", false, "ping", "ping", ""),
            ("{}", true, "pong", "", "ping"),
        ] {
            let raw = if of_client { RawMessage::by_client(text) } else { RawMessage::by_server(text) };
            let decoded = decode(raw).unwrap_or_else(|| panic!("{text}"));
            assert_eq!(decoded.summary, summary);
            assert_eq!(decoded.request.unwrap_or_default(), request, "{text}");
            assert_eq!(decoded.reply_to.unwrap_or_default(), reply_to, "{text}");
        }
        for text in ["", "[]", r#"{"id":1}"#, r#"{"push":1}"#] {
            assert_eq!(decode(RawMessage::by_client(text)), None, "{text}");
        }
    }
}
