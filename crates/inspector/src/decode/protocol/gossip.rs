//! Decodes Gossip: an event, a payload, and a ref if an answer is expected. Broadcasts also have refs, but answer no
//! request.

use crate::decode::Decoded;
use crate::decode::raw_message::{RawMessage, name, text};
use crate::record::Side;

const PROTOCOL: &str = "Gossip";

/// The only request whose answer has no ref.
const AUTHENTICATE: &str = "authenticate";

pub(super) fn decode(raw: RawMessage<'_>) -> Option<Decoded> {
    let mut object = raw.object()?;
    let event = text(&object, "event").map(str::to_owned);
    let status = name(object.get("status"));
    if event.is_none() && status.is_none() {
        return None;
    }
    let is_login = event.as_deref() == Some(AUTHENTICATE);
    let reference = name(object.get("ref")).or_else(|| is_login.then(|| AUTHENTICATE.to_owned()));
    // Recognise an answer by its field `status`. Answers such as `players/status` lack that field, so recognise them by
    // the name of their event.
    let is_answer = status.is_some() || event.as_deref().is_some_and(|event| event.ends_with("/status"));
    let (request, reply_to) = match raw.from {
        Side::Client => (reference, None),
        Side::Server if is_answer => (None, reference),
        Side::Server => (None, None),
    };
    let body = object.remove("payload").or_else(|| object.remove("error"));
    let decoded = Decoded {
        protocol: PROTOCOL,
        is_heartbeat: event.as_deref() == Some("heartbeat"),
        topic: body.as_ref().and_then(|body| name(body.get("channel"))),
        event,
        status,
        request,
        reply_to,
        body,
        ..Decoded::default()
    };
    Some(decoded.part("ref", name(object.get("ref"))).summed_up_from(raw.bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_in30_gossip() {
        for (text, of_client, summary, request, reply_to) in [
            (
                r#"{"event":"authenticate","payload":{"supports":["channels"]}}"#,
                true,
                r#"authenticate {"supports":["channels"]}"#,
                "authenticate",
                "",
            ),
            (
                r#"{"event":"authenticate","status":"success","payload":{"version":"2.3.0"}}"#,
                false,
                r#"authenticate success {"version":"2.3.0"}"#,
                "",
                "authenticate",
            ),
            (r#"{"event":"heartbeat"}"#, false, "heartbeat", "", ""),
            (
                r#"{"event":"channels/send","ref":"a","payload":{"channel":"gossip","message":"Hi"}}"#,
                true,
                r#"gossip channels/send {"channel":"gossip","message":"Hi"}"#,
                "a",
                "",
            ),
            (r#"{"event":"channels/send","ref":"a","status":"success"}"#, false, "channels/send success", "", "a"),
            (
                r#"{"event":"channels/broadcast","ref":"b","payload":{"channel":"gossip"}}"#,
                false,
                r#"gossip channels/broadcast {"channel":"gossip"}"#,
                "",
                "",
            ),
            (
                r#"{"event":"players/status","ref":"c","payload":{"players":[]}}"#,
                false,
                r#"players/status {"players":[]}"#,
                "",
                "c",
            ),
            (r#"{"status":"failure","error":"unauthenticated"}"#, false, "failure unauthenticated", "", ""),
        ] {
            let raw = if of_client { RawMessage::by_client(text) } else { RawMessage::by_server(text) };
            let decoded = decode(raw).unwrap();
            assert_eq!(decoded.summary, summary);
            assert_eq!(decoded.request.unwrap_or_default(), request, "{text}");
            assert_eq!(decoded.reply_to.unwrap_or_default(), reply_to, "{text}");
            assert_eq!(decoded.is_heartbeat, summary == "heartbeat");
        }
        assert_eq!(decode(RawMessage::by_server(r#"{"a":1}"#)), None);
    }
}
