//! Decodes MQTT 3.1 to 5; sections (§) are those of version 5. A packet has a type with flags, a length and a body.
//! WebSocket messages carry a stream of packets, so a packet may span several. The user name and password of a CONNECT
//! are never shown.

use crate::decode::cursor::ByteCursor;
use crate::decode::raw_message::RawMessage;
use crate::decode::{Decoded, MAX_TOGETHER, encoding};

const PROTOCOL: &str = "MQTT";

/// The packet types by their numbers (§2.1.2). 0 is reserved.
const NAMES: [&str; 16] = [
    "",
    "CONNECT",
    "CONNACK",
    "PUBLISH",
    "PUBACK",
    "PUBREC",
    "PUBREL",
    "PUBCOMP",
    "SUBSCRIBE",
    "SUBACK",
    "UNSUBSCRIBE",
    "UNSUBACK",
    "PINGREQ",
    "PINGRESP",
    "DISCONNECT",
    "AUTH",
];

// The numbers of the packet types that the decoder treats specially.
const RESERVED: u8 = 0;
const CONNECT: u8 = 1;
const CONNACK: u8 = 2;
const PUBLISH: u8 = 3;
const PUBACK: u8 = 4;
const PUBREC: u8 = 5;
const PUBREL: u8 = 6;
const PUBCOMP: u8 = 7;
const SUBSCRIBE: u8 = 8;
const SUBACK: u8 = 9;
const UNSUBSCRIBE: u8 = 10;
const UNSUBACK: u8 = 11;
const PINGREQ: u8 = 12;
const PINGRESP: u8 = 13;

/// Reason codes from this one on are failures (version 5, §2.4).
const FAILURE: u8 = 0x80;

/// The remark on a zero byte, which is either an empty list of properties or the beginning of the payload.
const LEADING_ZERO: &str = "in MQTT 3, add a leading 00 byte";

pub(super) fn decode(raw: RawMessage<'_>) -> Option<Decoded> {
    if raw.text().is_some() {
        return None;
    }
    let mut input = ByteCursor(raw.bytes);
    let mut packets = Vec::new();
    while packets.len() < MAX_TOGETHER - 1 && !input.is_empty() {
        let mut ahead = input;
        let Some(packet) = packet(&mut ahead) else { break };
        packets.push(packet);
        input = ahead;
    }
    if !input.is_empty() {
        let left = input.0.len();
        let summary = if packets.len() == MAX_TOGETHER - 1 {
            format!("{left} bytes more")
        } else {
            format!("{left} bytes of a packet that other messages complete, or of none")
        };
        packets.push(Decoded { protocol: PROTOCOL, summary, ..Decoded::default() });
    }
    Decoded::together(packets)
}

/// Whether the message begins with a CONNECT, which is the first packet of a client.
pub(super) fn is_connect(raw: RawMessage<'_>) -> bool {
    let mut input = ByteCursor(raw.bytes);
    input.byte() == Some(CONNECT << 4)
        && input.varint(4).is_some()
        && matches!(long_text(&mut input), Some("MQTT" | "MQIsdp"))
}

fn packet(input: &mut ByteCursor<'_>) -> Option<Decoded> {
    let first = input.byte()?;
    let kind = first >> 4;
    let flags = first & 0xf;
    let length = input.varint(4)?;
    let mut body = ByteCursor(input.take(usize::try_from(length).ok()?)?);
    // Every type except PUBLISH has fixed flags (§2.1.3). Checking them rejects bytes from the middle of a packet that
    // began in an earlier WebSocket message.
    let expected = if matches!(kind, PUBREL | SUBSCRIBE | UNSUBSCRIBE) { 2 } else { 0 };
    if kind == RESERVED || (kind != PUBLISH && flags != expected) {
        return None;
    }
    let decoded = Decoded::of(PROTOCOL, NAMES[usize::from(kind)]);
    let decoded = match kind {
        CONNECT => connect(decoded, &mut body)?,
        CONNACK => {
            body.byte()?;
            answer(decoded, "connection", body.byte()?)
        }
        PUBLISH => return publish(decoded, flags, body),
        PUBACK | PUBREC | PUBCOMP => {
            let id = body.number(2)?.to_string();
            answer(decoded, &id, body.byte().unwrap_or(0)).part("packet_id", Some(id))
        }
        PUBREL => with_request_id(decoded, &mut body)?,
        SUBSCRIBE | UNSUBSCRIBE => filters(with_request_id(decoded, &mut body)?, kind == SUBSCRIBE, body)?,
        SUBACK | UNSUBACK => {
            let id = body.number(2)?.to_string();
            answer(decoded, &id, codes(body).iter().copied().max().unwrap_or(0)).part("packet_id", Some(id))
        }
        PINGREQ => Decoded { is_heartbeat: true, request: Some("ping".to_owned()), ..decoded },
        PINGRESP => Decoded { is_heartbeat: true, reply_to: Some("ping".to_owned()), ..decoded },
        _ => decoded.part("reason", body.byte().map(|reason| format!("{reason:#04x}"))),
    };
    Some(decoded.summed_up())
}

fn answer(decoded: Decoded, request: &str, reason: u8) -> Decoded {
    // In version 3, every nonzero code of a CONNACK is an error, although these codes are below `FAILURE`.
    let is_refused = reason >= FAILURE || (reason > 0 && request == "connection");
    let status = Some(if is_refused { "error" } else { "ok" }.to_owned());
    let decoded = Decoded { status, reply_to: Some(request.to_owned()), ..decoded };
    decoded.part("reason", (reason > 0).then(|| format!("{reason:#04x}")))
}

/// The reason codes of a SUBACK or UNSUBACK, one for each topic filter. In version 5, properties precede the codes: a
/// reason text and user properties (§3.9.2.1). They are skipped if the body parses as such properties.
fn codes(body: ByteCursor<'_>) -> &[u8] {
    fn behind_properties(mut body: ByteCursor<'_>) -> Option<&[u8]> {
        let length = body.varint(4)?;
        let mut properties = ByteCursor(body.take(usize::try_from(length).ok()?)?);
        while !properties.is_empty() {
            let texts = match properties.byte()? {
                31 => 1, // a reason string
                38 => 2, // a user property: its name and its value
                _ => return None,
            };
            for _ in 0..texts {
                long_text(&mut properties)?;
            }
        }
        Some(body.0)
    }
    behind_properties(body).unwrap_or(body.0)
}

/// Reads the packet identifier, and stores it as the id by which the answer is matched to this request.
fn with_request_id(decoded: Decoded, body: &mut ByteCursor<'_>) -> Option<Decoded> {
    let id = Some(body.number(2)?.to_string());
    Some(Decoded { request: id.clone(), ..decoded }.part("packet_id", id))
}

/// Decodes CONNECT. Everything after the client identifier (§3.1) may be secret and is left out.
fn connect(decoded: Decoded, body: &mut ByteCursor<'_>) -> Option<Decoded> {
    let name = long_text(body)?;
    let level = body.byte()?;
    let flags = body.byte()?;
    let keep_alive = body.number(2)?;
    if level == 5 {
        let length = body.varint(4)?;
        body.take(usize::try_from(length).ok()?)?;
    }
    let client = long_text(body)?.to_owned();
    let version = match (name, level) {
        ("MQIsdp", _) => "3.1".to_owned(),
        (_, 4) => "3.1.1".to_owned(),
        (_, level) => level.to_string(),
    };
    let decoded = Decoded { request: Some("connection".to_owned()), ..decoded };
    let decoded = decoded.part("client_id", Some(client)).part("version", Some(version));
    let decoded = decoded.part("keep_alive", Some(format!("{keep_alive} s")));
    Some(decoded.part("clean_start", Some((flags & 2 != 0).to_string())))
}

fn publish(decoded: Decoded, flags: u8, mut body: ByteCursor<'_>) -> Option<Decoded> {
    let qos = (flags >> 1) & 3;
    if qos > 2 {
        return None;
    }
    let topic = long_text(&mut body)?;
    let id = if qos > 0 { Some(body.number(2)?.to_string()) } else { None };

    // Only version 5 has properties before the payload, and the version is unknown here. So try to read them.
    let begins_with_zero = body.0.first() == Some(&0);
    let mut ahead = body;
    let mut parts = Vec::new();
    if properties(&mut ahead, &mut parts).is_some() {
        body = ahead;
    } else {
        parts.clear();
    }
    let content = (!body.is_empty()).then(|| encoding::content(body.0));
    // Text and JSON don't begin with a zero byte, but a binary number often does.
    let is_ambiguous = begins_with_zero && content.as_ref().is_none_or(|content| content.get("$base64").is_some());
    let topic = Some(topic.to_owned()).filter(|topic| !topic.is_empty());
    let decoded = Decoded { topic, request: id.clone(), body: content, ..decoded };
    let flag = |mask, name: &str| (flags & mask != 0).then(|| name.to_owned());
    let decoded = decoded.part("qos", Some(qos.to_string())).part("packet_id", id);
    let mut decoded = decoded.part("retain", flag(1, "true")).part("dup", flag(8, "true"));
    for (name, value) in parts {
        decoded = decoded.part(name, Some(value));
    }
    let mut decoded = decoded.summed_up_from(body.0);
    if is_ambiguous {
        decoded.summary = format!("{} ({LEADING_ZERO})", decoded.summary);
        decoded.parts.push(("payload", LEADING_ZERO.to_owned()));
    }
    Some(decoded)
}

/// Reads the properties of a PUBLISH in version 5 (§3.3.2.3), if there are any.
fn properties(input: &mut ByteCursor<'_>, parts: &mut Vec<(&'static str, String)>) -> Option<()> {
    let length = input.varint(4)?;
    let mut body = ByteCursor(input.take(usize::try_from(length).ok()?)?);
    while !body.is_empty() {
        let (name, value) = match body.byte()? {
            1 => ("payload_format_indicator", body.byte()?.to_string()),
            2 => ("message_expiry_interval", format!("{} s", body.number(4)?)),
            3 => ("content_type", long_text(&mut body)?.to_owned()),
            8 => ("response_topic", long_text(&mut body)?.to_owned()),
            9 => {
                let length = body.number(2)?;
                ("correlation_data", String::from_utf8_lossy(body.take(length as usize)?).into_owned())
            }
            11 => ("subscription_identifier", body.varint(4)?.to_string()),
            35 => ("topic_alias", body.number(2)?.to_string()),
            38 => ("user_property", format!("{}: {}", long_text(&mut body)?, long_text(&mut body)?)),
            _ => return None,
        };
        parts.push((name, value));
    }
    Some(())
}

/// Reads the topic filters of a SUBSCRIBE or an UNSUBSCRIBE. In a SUBSCRIBE, a byte of options follows each filter. The
/// first filter becomes the topic of the result.
fn filters(decoded: Decoded, with_options: bool, body: ByteCursor<'_>) -> Option<Decoded> {
    let read = |mut body: ByteCursor<'_>| {
        let mut filters = Vec::new();
        while !body.is_empty() {
            // A filter cannot be empty (§4.7.3). This check also tells the versions apart: a version 5 body begins with
            // properties, so reading it as version 3 fails, and the second attempt skips the properties.
            filters.push(long_text(&mut body).filter(|filter| !filter.is_empty())?.to_owned());
            if with_options {
                body.byte()?;
            }
        }
        Some(filters)
    };
    let behind_properties = |mut body: ByteCursor<'_>| {
        let length = body.varint(4)?;
        body.take(usize::try_from(length).ok()?)?;
        read(body)
    };
    let filters = read(body).or_else(|| behind_properties(body))?;
    let decoded = Decoded { topic: filters.first().cloned(), ..decoded };
    Some(filters.into_iter().skip(1).fold(decoded, |decoded, filter| decoded.part("filter", Some(filter))))
}

/// Reads text with a length of two bytes (§1.5.4).
fn long_text<'a>(input: &mut ByteCursor<'a>) -> Option<&'a str> {
    let length = input.number(2)?;
    input.text(usize::try_from(length).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Decoded {
        decode(RawMessage::by_client(bytes).binary()).unwrap_or_else(|| panic!("{bytes:02x?}"))
    }

    #[test]
    fn cl_in25_packets() {
        for (bytes, summary, request, reply_to) in [
            (&b"\x10\x11\0\x04MQTT\x04\x02\0\x3c\0\x05pi-42"[..], "CONNECT", "connection", ""),
            (b"\x20\x02\0\0", "CONNACK ok", "", "connection"),
            (b"\x20\x02\0\x05", "CONNACK error", "", "connection"),
            (b"\x30\x07\0\x03a/b21", "a/b PUBLISH 21", "", ""),
            (b"\x32\x0e\0\x03a/b\0\x0a{\"t\":1}", "a/b PUBLISH {\"t\":1}", "10", ""),
            (b"\x40\x02\0\x0a", "PUBACK ok", "", "10"),
            (b"\x50\x03\0\x0a\x97", "PUBREC error", "", "10"),
            (b"\x62\x02\0\x0a", "PUBREL", "10", ""),
            (b"\x70\x02\0\x0a", "PUBCOMP ok", "", "10"),
            (b"\x82\x08\0\x01\0\x03a/#\x01", "a/# SUBSCRIBE", "1", ""),
            (b"\x82\x09\0\x01\0\0\x03a/#\x01", "a/# SUBSCRIBE", "1", ""),
            (b"\x90\x03\0\x01\x01", "SUBACK ok", "", "1"),
            (b"\x90\x03\0\x01\x80", "SUBACK error", "", "1"),
            (b"\x90\x04\0\x01\0\x80", "SUBACK error", "", "1"),
            (b"\x90\x0b\0\x01\x07\x1f\0\x04g\xc3\xbct\x01", "SUBACK ok", "", "1"),
            (b"\x90\x0d\0\x01\x09\x26\0\x01a\0\x03\xe2\x82\xac\x87", "SUBACK error", "", "1"),
            (b"\xb0\x0a\0\x02\x06\x1f\0\x03\xe2\x82\xac\x11", "UNSUBACK ok", "", "2"),
            (b"\xa2\x07\0\x02\0\x03a/#", "a/# UNSUBSCRIBE", "2", ""),
            (b"\xc0\0", "PINGREQ", "ping", ""),
            (b"\xd0\0", "PINGRESP", "", "ping"),
            (b"\xe0\0", "DISCONNECT", "", ""),
        ] {
            let decoded = read(bytes);
            assert_eq!(decoded.summary, summary);
            assert_eq!(decoded.request.unwrap_or_default(), request, "{summary}");
            assert_eq!(decoded.reply_to.unwrap_or_default(), reply_to, "{summary}");
            assert_eq!(decoded.is_heartbeat, summary.starts_with("PING"), "{summary}");
        }
    }

    #[test]
    fn cl_in25_version_5_has_properties() {
        let bytes = b"\x31\x12\0\x03a/b\x06\x23\0\x07\x01\x01\x01hello";
        // The last property is invalid, so the decoder treats all the properties as part of the payload.
        assert!(read(bytes).parts.iter().all(|(name, _)| *name != "topic_alias"));
        let decoded = read(b"\x31\x10\0\x03a/b\x05\x23\0\x07\x01\x01hello");
        assert_eq!(decoded.summary, "a/b PUBLISH hello");
        let parts = ["qos", "retain", "topic_alias", "payload_format_indicator"];
        assert_eq!(decoded.parts.iter().map(|(name, _)| *name).collect::<Vec<_>>(), parts);
    }

    #[test]
    fn a_leading_zero_byte_is_not_dropped_silently() {
        let number = read(b"\x30\x07\0\x01t\0\0\x01\xf4");
        assert_eq!(number.summary, r#"t PUBLISH {"$base64":"AAH0"} (in MQTT 3, add a leading 00 byte)"#);
        assert_eq!(read(b"\x30\x04\0\x01t\0").summary, "t PUBLISH (in MQTT 3, add a leading 00 byte)");
        assert_eq!(read(b"\x30\x06\0\x01t\0hi").summary, "t PUBLISH hi");
    }

    #[test]
    fn cl_in25_packets_do_not_keep_to_messages() {
        let two = read(b"\xc0\0\x30\x07\0\x03a/b21");
        assert_eq!((two.summary.as_str(), two.more.len()), ("PINGREQ · a/b PUBLISH 21", 1));
        let torn = read(b"\xc0\0\x30\x07\0\x03a");
        assert_eq!(torn.summary, "PINGREQ · 5 bytes of a packet that other messages complete, or of none");
        assert!(read(b"/b21").summary.starts_with("4 bytes of a packet"));
    }

    #[test]
    fn secrets_are_not_told() {
        let connect = read(b"\x10\x1b\0\x04MQTT\x04\xc2\0\x3c\0\x01a\0\x04user\0\x06hidden");
        assert!(!format!("{connect:?}").contains("hidden"));
        assert_eq!(connect.parts[0], ("client_id", "a".to_owned()));
    }
}
