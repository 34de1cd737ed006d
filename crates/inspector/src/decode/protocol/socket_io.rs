//! Decodes Socket.IO protocol 5 on Engine.IO 4. It also decodes Engine.IO 3, which differs only in its binary messages.
//! Ids of acknowledgements are unique per namespace, so the name of a request contains both.
//!
//! ```text
//! 4 2 /admin, 12 ["hello", 1]     message, event, namespace, id of the acknowledgement, name and arguments
//! 4 5 1- ["upload", {"_placeholder": true, "num": 0}]     and one attachment: the binary message that follows
//! ```

use serde_json::Value;

use crate::decode::raw_message::{RawMessage, name};
use crate::decode::{Decoded, encoding};
use crate::record::Side;

const PROTOCOL: &str = "Socket.IO";

/// The type of an Engine.IO packet with a message.
const MESSAGE: u8 = 4;

pub(super) fn decode(raw: RawMessage<'_>) -> Option<Decoded> {
    let Some(text) = raw.text() else {
        let body = Some(encoding::content(raw.bytes));
        return Some(Decoded { body, ..Decoded::of(PROTOCOL, "attachment") }.summed_up());
    };
    let (kind, rest) = text.split_at_checked(1)?;
    let engine = |event| Decoded::of(PROTOCOL, event);
    let heartbeat = |event, request: Option<&str>, reply_to: Option<&str>| Decoded {
        is_heartbeat: true,
        request: request.map(str::to_owned),
        reply_to: reply_to.map(str::to_owned),
        body: (!rest.is_empty()).then(|| rest.into()),
        ..engine(event)
    };
    let decoded = match kind {
        "0" => Decoded { body: Some(serde_json::from_str(rest).ok()?), ..engine("open") },
        "1" if rest.is_empty() => engine("close"),
        "2" => heartbeat("ping", Some("ping"), None),
        "3" => heartbeat("pong", None, Some("ping")),
        "4" => return packet(raw.from, rest),
        "5" if rest.is_empty() => engine("upgrade"),
        "6" if rest.is_empty() => engine("noop"),
        _ => return None,
    };
    Some(decoded.summed_up_from(rest.as_bytes()))
}

/// The same as [`decode`], but for Engine.IO 3, where binary messages also begin with the type of the packet, as a byte
/// instead of a digit.
pub(super) fn decode_older(raw: RawMessage<'_>) -> Option<Decoded> {
    let bytes = if raw.text().is_none() { raw.bytes.strip_prefix(&[MESSAGE]) } else { None };
    decode(RawMessage { bytes: bytes.unwrap_or(raw.bytes), ..raw })
}

/// Whether the message is probably Socket.IO. A bare number such as `42` is a valid packet too, but does not count,
/// because any protocol could send it.
pub(super) fn is_likely(raw: RawMessage<'_>) -> bool {
    let Some(text) = raw.text() else { return false };
    let is_open_packet = text.starts_with("0{\"sid\"");
    let is_message_with_json = text.starts_with('4') && text.ends_with([']', '}']);
    (is_open_packet || is_message_with_json) && decode(raw).is_some()
}

/// The parts of a Socket.IO packet, in the order in which they are written.
struct PacketParts<'t> {
    /// The digit for the type of the packet.
    kind: &'t str,
    /// The number of binary messages that follow. Only the types 5 and 6 have it.
    attachments: Option<u32>,
    namespace: &'t str,
    /// The id of the acknowledgement. Empty if there is none.
    id: &'t str,
    json: &'t str,
}

impl<'t> PacketParts<'t> {
    fn split(text: &'t str) -> Option<Self> {
        let (kind, rest) = text.split_at_checked(1)?;
        let (attachments, rest) = match (kind, rest.split_once('-')) {
            ("5" | "6", Some((count, rest))) => (Some(count.parse().ok()?), rest),
            _ => (None, rest),
        };
        let (namespace, rest) = match rest.strip_prefix('/') {
            Some(_) => rest.split_once(',').unwrap_or((rest, "")),
            None => ("/", rest),
        };
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let (id, json) = rest.split_at(digits);
        Some(Self { kind, attachments, namespace, id, json })
    }
}

/// Decodes a Socket.IO packet.
fn packet(from: Side, text: &str) -> Option<Decoded> {
    let PacketParts { kind, attachments, namespace, id, json } = PacketParts::split(text)?;
    let mut body = if json.is_empty() { None } else { Some(serde_json::from_str::<Value>(json).ok()?) };

    // The names by which an answer is matched to its request.
    let ack_name = (!id.is_empty()).then(|| format!("{namespace}#{id}"));
    let connect_name = Some(format!("{namespace}#connect"));
    let answer = |event: &str, status: &str, reply_to| Decoded {
        status: Some(status.to_owned()),
        reply_to,
        ..Decoded::of(PROTOCOL, event)
    };
    let decoded = match (kind, from) {
        ("0", Side::Client) => Decoded { request: connect_name, ..Decoded::of(PROTOCOL, "connect") },
        ("0", Side::Server) => answer("connect", "ok", connect_name),
        ("1", _) => Decoded::of(PROTOCOL, "disconnect"),
        ("2" | "5", _) => {
            let event = take_name(body.as_mut()?)?;
            Decoded { request: ack_name, ..Decoded::of(PROTOCOL, event) }
        }
        ("3" | "6", _) => answer("ack", "ok", ack_name),
        ("4", _) => answer("connect_error", "error", connect_name),
        _ => return None,
    };

    let topic = (namespace != "/").then(|| namespace.to_owned());
    let attachments = attachments.map(|count| count.to_string());
    Some(Decoded { topic, body, ..decoded }.part("attachments", attachments).summed_up_from(json.as_bytes()))
}

/// Takes the name of the event, which is the first item in the list with its arguments.
fn take_name(body: &mut Value) -> Option<String> {
    let items = body.as_array_mut().filter(|items| !items.is_empty())?;
    name(Some(&items.remove(0)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// The test cases are from the protocol descriptions of Engine.IO and Socket.IO.
    #[test]
    fn cl_in23_packets() {
        for (text, of_client, summary, request, reply_to) in [
            (
                r#"0{"sid":"lv_VI97HAXpY6yYWAAAC","pingInterval":25000}"#,
                false,
                r#"open {"sid":"lv_VI97HAXpY6yYWAAAC","pingInterval":25000}"#,
                "",
                "",
            ),
            ("2", false, "ping", "ping", ""),
            ("3", true, "pong", "", "ping"),
            ("2probe", true, "ping probe", "ping", ""),
            ("5", true, "upgrade", "", ""),
            ("40", true, "connect", "/#connect", ""),
            (
                r#"40{"sid":"wZX3oN0bSVIhsaknAAAI"}"#,
                false,
                r#"connect ok {"sid":"wZX3oN0bSVIhsaknAAAI"}"#,
                "",
                "/#connect",
            ),
            (r#"40/admin,{"token":"123"}"#, true, r#"/admin connect {"token":"123"}"#, "/admin#connect", ""),
            (
                r#"44{"message":"Not authorized"}"#,
                false,
                r#"connect_error error {"message":"Not authorized"}"#,
                "",
                "/#connect",
            ),
            (r#"42["foo"]"#, true, "foo", "", ""),
            (r#"42/admin,12["bar",1]"#, true, "/admin bar [1]", "/admin#12", ""),
            (r#"43/admin,12["ok"]"#, false, r#"/admin ack ok ["ok"]"#, "", "/admin#12"),
            ("41/admin,", true, "/admin disconnect", "", ""),
            (r#"451-["baz",{"_placeholder":true,"num":0}]"#, true, r#"baz [{"_placeholder":true,"num":0}]"#, "", ""),
            (
                r#"461-/admin,456[{"_placeholder":true,"num":0}]"#,
                false,
                r#"/admin ack ok [{"_placeholder":true,"num":0}]"#,
                "",
                "/admin#456",
            ),
        ] {
            let raw = if of_client { RawMessage::by_client(text) } else { RawMessage::by_server(text) };
            let decoded = decode(raw).unwrap_or_else(|| panic!("{text}"));
            assert_eq!(decoded.summary, summary);
            assert_eq!(decoded.request.unwrap_or_default(), request, "{text}");
            assert_eq!(decoded.reply_to.unwrap_or_default(), reply_to, "{text}");
        }
        for text in ["", "7", "42", "42{}", "42[]", "45x-[1]", "0", "49", "1x", "é"] {
            assert_eq!(decode(RawMessage::by_client(text)), None, "{text}");
        }
    }

    #[test]
    fn cl_in23_the_older_engine_says_the_type_of_bytes() {
        let attachment = RawMessage::by_server(b"\x04\x83a\x01").binary();
        assert_eq!(decode_older(attachment).unwrap().body, Some(json!({ "$base64": "g2EB" })));
        assert_eq!(decode(attachment).unwrap().body, Some(json!({ "$base64": "BINhAQ==" })));
        assert_eq!(decode_older(RawMessage::by_server(r#"42["foo"]"#)), decode(RawMessage::by_server(r#"42["foo"]"#)));
    }

    #[test]
    fn cl_in23_a_packet_counts_its_attachments() {
        let packet = decode(RawMessage::by_client(
            r#"452-["up",{"_placeholder":true,"num":1},[{"_placeholder":true,"num":0}]]"#,
        ));
        let packet = packet.unwrap();
        assert_eq!(packet.parts, [("attachments", "2".to_owned())]);
    }
}
