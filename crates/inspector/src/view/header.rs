//! Shows the header of a frame bit by bit, like the drawing in RFC 6455 §5.2, for the page and the terminal. Do not
//! change the names of the header's fields, such as `Payload len`: the page and the terminal look up some of them by
//! name.

use serde::Serialize;
use wingbeat_websocket::Opcode;

use crate::record::{Frame, Side};

/// A field of a header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Field {
    /// The name in the RFC, such as `FIN`, `opcode` or `Masking-key`.
    pub name: &'static str,
    /// The position of its first bit in the frame.
    pub at: u32,
    /// The bits as digits 0 and 1, the most significant first.
    pub bits: String,
    /// The value, such as `1`, `0x1` or `37fa213d`.
    pub value: String,
    /// A short explanation of the value.
    pub meaning: String,
    /// The section of the RFC.
    pub section: &'static str,
}

/// The fields of a frame's header, in order. Empty if the header [was not recorded](Frame::has_header).
#[must_use]
pub fn fields(frame: &Frame) -> Vec<Field> {
    if !frame.has_header() {
        return Vec::new();
    }
    let mut fields = Fields::default();
    let is_message = !frame.is_control();
    fields.flag(
        "FIN",
        frame.fin,
        "§5.2",
        match (frame.fin, is_message, frame.opcode) {
            (true, true, 0) => "the last fragment of its message",
            (true, true, _) => "all of its message",
            (true, false, _) => "control frames are never fragmented",
            (false, true, _) => "more fragments follow",
            (false, false, _) => "not allowed: a control frame cannot be fragmented",
        },
    );
    let compressed = match (frame.reserved & 4 != 0, frame.opcode) {
        (false, _) => "not compressed",
        (true, 1 | 2) => "its message is compressed",
        (true, _) => "has no meaning here",
    };
    fields.flag("RSV1", frame.reserved & 4 != 0, "RFC 7692 §6", compressed);
    for (name, bit) in [("RSV2", 2), ("RSV3", 1)] {
        let is_set = frame.reserved & bit != 0;
        fields.flag(name, is_set, "§5.2", if is_set { "no extension is known that sets it" } else { "reserved" });
    }
    fields.number("opcode", 4, frame.opcode.into(), format!("{:#x}", frame.opcode), opcode(frame.opcode), "§5.2");
    fields.flag(
        "MASK",
        frame.mask.is_some(),
        "§5.1",
        match (frame.mask.is_some(), frame.from) {
            (true, Side::Client) => "masked, as clients must",
            (true, Side::Server) => "masked, though servers must not",
            (false, Side::Client) => "not masked, though clients must",
            (false, Side::Server) => "not masked, as is right for servers",
        },
    );
    length(&mut fields, frame);
    if let Some(key) = frame.mask {
        let key = u32::from_be_bytes(key);
        let meaning = "each byte of the payload is combined with one of these four".to_owned();
        fields.number("Masking-key", 32, key.into(), format!("{key:08x}"), meaning, "§5.3");
    }
    fields.0
}

/// Adds the fields of the payload length. The first has 7 bits; its values 126 and 127 announce a further field of 16
/// or 64 bits.
fn length(fields: &mut Fields, frame: &Frame) {
    let length_bytes = usize::from(frame.header_bytes) - if frame.mask.is_some() { 6 } else { 2 };
    let length = frame.payload_bytes;
    let description = format!("{length} bytes of payload");
    let is_minimal = match length_bytes {
        0 => true,
        2 => length > 125,
        _ => length > 0xFFFF,
    };
    let description =
        if is_minimal { description } else { format!("{description}, not in the shortest form, as it must be") };
    let (short, extended) = match length_bytes {
        0 => return fields.number("Payload len", 7, length, length.to_string(), description, "§5.2"),
        2 => (126, 16),
        _ => (127, 64),
    };
    let meaning = format!("the length is in the next {extended} bits");
    fields.number("Payload len", 7, short, short.to_string(), meaning, "§5.2");
    fields.number("Extended payload length", extended, length, length.to_string(), description, "§5.2");
}

fn opcode(opcode: u8) -> String {
    let name = match Opcode::from_bits(opcode) {
        Some(Opcode::Continuation) => "continuation: goes on with a message",
        Some(Opcode::Text) => "text",
        Some(Opcode::Binary) => "binary",
        Some(Opcode::Close) => "close",
        Some(Opcode::Ping) => "ping",
        Some(Opcode::Pong) => "pong",
        None => "reserved: has no meaning",
    };
    name.to_owned()
}

#[derive(Default)]
struct Fields(Vec<Field>);

impl Fields {
    fn flag(&mut self, name: &'static str, is_set: bool, section: &'static str, meaning: &str) {
        let value = u64::from(is_set);
        self.number(name, 1, value, value.to_string(), meaning.to_owned(), section);
    }

    fn number(
        &mut self,
        name: &'static str,
        width: u32,
        bits: u64,
        value: String,
        meaning: String,
        section: &'static str,
    ) {
        let at = self.0.last().map_or(0, |last| last.at + last.bits.len() as u32);
        let bits = format!("{bits:0width$b}", width = width as usize);
        self.0.push(Field { name, at, bits, value, meaning, section });
    }
}

/// The number of bits in a line of the drawing.
const LINE: u32 = 32;

/// Draws the header like RFC 6455 §5.2, 65 characters wide: the bits, and below them the names of their fields.
#[must_use]
pub fn drawing(fields: &[Field]) -> Vec<String> {
    let bits: u32 = fields.iter().map(|field| field.bits.len() as u32).sum();
    let tens: String =
        (0..LINE).map(|bit| if bit % 10 == 0 { format!(" {}", bit / 10) } else { "  ".into() }).collect();
    let ones: String = (0..LINE).map(|bit| format!(" {}", bit % 10)).collect();
    let mut lines = vec![tens.trim_end().to_owned(), ones];
    for start in (0..bits).step_by(LINE as usize) {
        let pieces: Vec<_> = fields.iter().filter_map(|field| piece(field, start)).collect();
        let mut border = "+".to_owned();
        let mut bits_line = "|".to_owned();
        let mut names_line = "|".to_owned();
        for (bits, name) in &pieces {
            border.extend(std::iter::repeat_n('-', bits.len()));
            border.push('+');
            bits_line.extend([bits.as_str(), "|"]);
            names_line.extend([name.as_str(), "|"]);
        }

        if start == 0 {
            lines.push(border.clone());
        }
        lines.extend([bits_line, names_line, border]);
    }
    lines
}

/// The part of `field` in the line that begins at bit `start`: its bits, and its name, cut to their width.
fn piece(field: &Field, start: u32) -> Option<(String, String)> {
    let ends = field.at + field.bits.len() as u32;
    let from = field.at.max(start);
    let to = ends.min(start + LINE);
    let bits = field.bits.get((from.checked_sub(field.at)?) as usize..(to.checked_sub(field.at)?) as usize)?;
    if bits.is_empty() {
        return None;
    }
    let bits: Vec<_> = bits.chars().map(String::from).collect();
    let bits = bits.join(" ");
    let name = match (field.name, bits.len()) {
        // A field with one bit has space for one letter of its name, as in the RFC.
        ("FIN", _) => "F",
        ("RSV1", _) => "1",
        ("RSV2", _) => "2",
        ("RSV3", _) => "3",
        ("MASK", _) => "M",
        (name, _) if from == field.at => name,
        _ => "(continued)",
    };
    let width = bits.len();
    Some((bits, format!("{name:^width$.width$}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Origin, Timestamp};

    fn frame(payload_bytes: u64, header_bytes: u8, mask: Option<[u8; 4]>) -> Frame {
        Frame {
            connection: 1,
            number: 1,
            at: Timestamp::default(),
            from: if mask.is_some() { Side::Client } else { Side::Server },
            fin: true,
            reserved: 0,
            opcode: 1,
            mask,
            header_bytes,
            payload_bytes,
            payload: None,
            message: None,
            masked: Vec::new(),
            violation: None,
            origin: Origin::Wire,
        }
    }

    #[test]
    fn a_masked_hello_is_drawn_as_the_rfc_draws_it() {
        let fields = fields(&frame(5, 6, Some([0x37, 0xfa, 0x21, 0x3d])));
        let expected = "
 0                   1                   2                   3
 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
+-+-+-+-+-------+-+-------------+-------------------------------+
|1|0|0|0|0 0 0 1|1|0 0 0 0 1 0 1|0 0 1 1 0 1 1 1 1 1 1 1 1 0 1 0|
|F|1|2|3|opcode |M| Payload len |          Masking-key          |
+-+-+-+-+-------+-+-------------+-------------------------------+
|0 0 1 0 0 0 0 1 0 0 1 1 1 1 0 1|
|          (continued)          |
+-------------------------------+";
        assert_eq!(drawing(&fields).join("\n"), expected.trim_start_matches('\n'));
    }

    #[test]
    fn fields_stand_where_they_are_on_the_wire() {
        for (payload_bytes, header_bytes, mask, expected) in [
            (5, 2, None, &[("Payload len", 9, "5")][..]),
            (126, 4, None, &[("Payload len", 9, "126"), ("Extended payload length", 16, "126")]),
            (
                70_000,
                14,
                Some([0; 4]),
                &[("Payload len", 9, "127"), ("Extended payload length", 16, "70000"), ("Masking-key", 80, "00000000")],
            ),
        ] {
            let fields = fields(&frame(payload_bytes, header_bytes, mask));
            let found: Vec<_> = fields[6..].iter().map(|field| (field.name, field.at, field.value.as_str())).collect();
            assert_eq!(found, expected);
            let bits: usize = fields.iter().map(|field| field.bits.len()).sum();
            assert_eq!(bits, 8 * usize::from(header_bytes));
        }
        let long = fields(&frame(5, 4, None));
        assert!(long[7].meaning.contains("shortest form"), "{long:?}");
    }
}
