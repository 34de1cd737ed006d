//! Decodes STOMP 1.0 to 1.2: a command, headers, an empty line, a body and a zero byte. Single newlines are heartbeats.
//! Only the headers in [`SHOWN_HEADERS`] are shown, because others can be secrets, such as `passcode`.

use crate::decode::cursor::ByteCursor;
use crate::decode::raw_message::RawMessage;
use crate::decode::{Decoded, MAX_TOGETHER, encoding};

const PROTOCOL: &str = "STOMP";

/// The name by which the request to connect is matched to its answer.
const CONNECTION: &str = "connection";

/// The commands of clients and servers.
const COMMANDS: [&str; 15] = [
    "CONNECT",
    "STOMP",
    "SEND",
    "SUBSCRIBE",
    "UNSUBSCRIBE",
    "ACK",
    "NACK",
    "BEGIN",
    "COMMIT",
    "ABORT",
    "DISCONNECT",
    "CONNECTED",
    "MESSAGE",
    "RECEIPT",
    "ERROR",
];

/// The headers that are shown. Others belong to the application or can be secrets.
const SHOWN_HEADERS: [&str; 13] = [
    "id",
    "subscription",
    "message-id",
    "receipt",
    "receipt-id",
    "ack",
    "transaction",
    "content-type",
    "accept-version",
    "version",
    "heart-beat",
    "server",
    "message",
];

pub(super) fn decode(raw: RawMessage<'_>) -> Option<Decoded> {
    let mut input = ByteCursor(raw.bytes);
    let mut frames = Vec::new();
    while frames.len() < MAX_TOGETHER {
        input.0 = skip_newlines(input.0);
        if input.is_empty() {
            break;
        }
        frames.push(frame(&mut input)?);
    }
    if frames.is_empty() && !raw.bytes.is_empty() {
        return Some(Decoded { is_heartbeat: true, ..Decoded::of(PROTOCOL, "heart-beat") }.summed_up());
    }
    Decoded::together(frames)
}

/// Whether the first line is a command.
pub(super) fn is_likely(raw: RawMessage<'_>) -> bool {
    raw.bytes.contains(&b'\n') && decode(raw).is_some()
}

impl<'a> ByteCursor<'a> {
    /// The next line, without the carriage return that version 1.2 allows.
    fn line(&mut self) -> Option<&'a str> {
        let line = std::str::from_utf8(self.until(b'\n')).ok()?;
        Some(line.strip_suffix('\r').unwrap_or(line))
    }
}

fn skip_newlines(bytes: &[u8]) -> &[u8] {
    let newlines = bytes.iter().take_while(|byte| matches!(byte, b'\r' | b'\n')).count();
    &bytes[newlines..]
}

fn frame(input: &mut ByteCursor<'_>) -> Option<Decoded> {
    let command = input.line().filter(|line| COMMANDS.contains(line))?;
    let headers = read_headers(input)?;
    // If a header is repeated, its first value counts.
    let header = |name: &str| headers.iter().find(|(known, _)| *known == name).map(|(_, value)| unescaped(value));
    let body = read_body(input, header("content-length").and_then(|length| length.parse().ok()));

    let mut decoded = Decoded::of(PROTOCOL, command);
    decoded.topic = header("destination");
    decoded.body = (!body.is_empty()).then(|| encoding::content(body));
    decoded.request = match command {
        "CONNECT" | "STOMP" => Some(CONNECTION.to_owned()),
        _ => header("receipt"),
    };
    decoded.reply_to = match command {
        "CONNECTED" => Some(CONNECTION.to_owned()),
        "RECEIPT" => header("receipt-id"),
        "ERROR" => Some(header("receipt-id").unwrap_or_else(|| CONNECTION.to_owned())),
        _ => None,
    };
    decoded.status = match command {
        "CONNECTED" | "RECEIPT" => Some("ok".to_owned()),
        "ERROR" => Some("error".to_owned()),
        _ => None,
    };
    for name in SHOWN_HEADERS {
        decoded = decoded.part(name, header(name));
    }
    Some(decoded.summed_up_from(body))
}

/// Reads the name and value of each header, and the empty line after them.
fn read_headers<'a>(input: &mut ByteCursor<'a>) -> Option<Vec<(&'a str, &'a str)>> {
    let mut headers = Vec::new();
    while !input.is_empty() {
        let line = input.line()?;
        if line.is_empty() {
            break;
        }
        headers.push(line.split_once(':')?);
    }
    Some(headers)
}

/// Reads the body and the zero byte after it. Without a `content_length` that fits, the body ends at the first zero
/// byte or at the end of the input. Truncating a message changes its length, and so does masking an escape in SockJS.
fn read_body<'a>(input: &mut ByteCursor<'a>, content_length: Option<usize>) -> &'a [u8] {
    let fits = |length: &usize| matches!(input.0.get(*length), None | Some(0));
    match content_length.filter(fits).and_then(|length| input.take(length)) {
        Some(body) => {
            input.until(0);
            body
        }
        None => input.until(0),
    }
}

/// Decodes escaped colons and newlines in a header (§"Value Encoding").
fn unescaped(value: &str) -> String {
    let mut plain = String::with_capacity(value.len());
    let mut characters = value.chars();
    while let Some(character) = characters.next() {
        plain.push(match character {
            '\\' => match characters.next() {
                Some('n') => '\n',
                Some('r') => '\r',
                Some('c') => ':',
                Some(other) => other,
                None => '\\',
            },
            other => other,
        });
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_in26_frames() {
        for (text, summary, request, reply_to) in [
            ("CONNECT\naccept-version:1.2\nhost:a\n\n\0", "CONNECT", "connection", ""),
            ("CONNECTED\nversion:1.2\n\n\0", "CONNECTED ok", "", "connection"),
            ("SUBSCRIBE\nid:0\ndestination:/queue/foo\nack:client\n\n\0", "/queue/foo SUBSCRIBE", "", ""),
            ("SEND\ndestination:/queue/a\nreceipt:m-1\n\nhello queue a\n\0", "/queue/a SEND hello queue a", "m-1", ""),
            ("RECEIPT\nreceipt-id:m-1\n\n\0", "RECEIPT ok", "", "m-1"),
            (
                "MESSAGE\r\nsubscription:0\r\ndestination:/a\\cb\r\ncontent-length:3\r\n\r\na\0b\0\n",
                r#"/a:b MESSAGE {"$base64":"YQBi"}"#,
                "",
                "",
            ),
            ("SEND\ndestination:/a\n\n{\"x\":1}", "/a SEND {\"x\":1}", "", ""),
            ("ERROR\nreceipt-id:m-2\nmessage:no\n\n\0", "ERROR error", "", "m-2"),
            ("BEGIN\ntransaction:t\n\n\0\nCOMMIT\ntransaction:t\n\n\0", "BEGIN · COMMIT", "", ""),
        ] {
            let decoded = decode(RawMessage::by_client(text)).unwrap_or_else(|| panic!("{text:?}"));
            assert_eq!(decoded.summary, summary);
            assert_eq!(decoded.request.unwrap_or_default(), request, "{text}");
            assert_eq!(decoded.reply_to.unwrap_or_default(), reply_to, "{text}");
        }
        assert!(decode(RawMessage::by_client("\n")).unwrap().is_heartbeat);
        assert!(decode(RawMessage::by_client("\r\n")).unwrap().is_heartbeat);
        for text in ["", "HELLO\n\n\0", "SEND\nno colon\n\n\0"] {
            assert_eq!(decode(RawMessage::by_client(text)), None, "{text:?}");
        }
        let secret = decode(RawMessage::by_client("CONNECT\nlogin:a\npasscode:hidden\n\n\0")).unwrap();
        assert!(!format!("{secret:?}").contains("hidden"));
    }
}
