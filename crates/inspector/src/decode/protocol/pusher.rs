//! Decodes Pusher channels: an event, a channel, and data, which servers send as JSON in a string. A subscription has
//! no id, so its confirmation is found by the name of the channel.

use crate::decode::Decoded;
use crate::decode::raw_message::{RawMessage, name, parse_embedded_json, text};

const PROTOCOL: &str = "Pusher";

pub(super) fn decode(raw: RawMessage<'_>) -> Option<Decoded> {
    let mut object = raw.object()?;
    let event = text(&object, "event")?.to_owned();
    let body = object.remove("data").map(parse_embedded_json);
    let channel = name(object.get("channel")).or_else(|| body.as_ref().and_then(|body| name(body.get("channel"))));
    let ping = Some("ping".to_owned());
    let (status, request, reply_to) = match event.as_str() {
        "pusher:subscribe" => (None, channel.clone(), None),
        "pusher_internal:subscription_succeeded" => (Some("ok"), None, channel.clone()),
        "pusher:subscription_error" => (Some("error"), None, channel.clone()),
        "pusher:error" => (Some("error"), None, None),
        "pusher:ping" => (None, ping, None),
        "pusher:pong" => (None, None, ping),
        _ => (None, None, None),
    };
    let is_heartbeat = matches!(event.as_str(), "pusher:ping" | "pusher:pong");
    let status = status.map(str::to_owned);
    let decoded =
        Decoded { is_heartbeat, topic: channel, status, request, reply_to, body, ..Decoded::of(PROTOCOL, event) };
    Some(decoded.part("user_id", name(object.get("user_id"))).summed_up_from(raw.bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_in30_pusher() {
        for (text, summary, request, reply_to) in [
            (
                r#"{"event":"pusher:connection_established","data":"{\"socket_id\":\"1.2\",\"activity_timeout\":120}"}"#,
                r#"pusher:connection_established {"socket_id":"1.2","activity_timeout":120}"#,
                "",
                "",
            ),
            (
                r#"{"event":"pusher:subscribe","data":{"channel":"news"}}"#,
                r#"news pusher:subscribe {"channel":"news"}"#,
                "news",
                "",
            ),
            (
                r#"{"event":"pusher_internal:subscription_succeeded","data":"{}","channel":"news"}"#,
                "news pusher_internal:subscription_succeeded ok",
                "",
                "news",
            ),
            (r#"{"event":"client-typing","channel":"private-a","data":"x"}"#, "private-a client-typing x", "", ""),
            (r#"{"event":"pusher:ping","data":{}}"#, "pusher:ping", "ping", ""),
            (r#"{"event":"pusher:pong","data":{}}"#, "pusher:pong", "", "ping"),
        ] {
            let decoded = decode(RawMessage::by_server(text)).unwrap();
            assert_eq!(decoded.summary, summary);
            assert_eq!(decoded.request.unwrap_or_default(), request, "{text}");
            assert_eq!(decoded.reply_to.unwrap_or_default(), reply_to, "{text}");
        }
        assert_eq!(decode(RawMessage::by_server("{}")), None);
    }
}
