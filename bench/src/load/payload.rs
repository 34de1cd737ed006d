//! The payloads of messages: text, which a server has to check, and binary data, which it does not. A payload of one
//! kind and size is always the same, so an echo can be compared with it.

use clap::ValueEnum;
use serde::Serialize;

use super::frame::{Opcode, client_frame, server_frame};

/// The kind of payload. Servers must check text, but not binary data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Payload {
    /// ASCII text.
    Ascii,
    /// Text, mostly with two to four bytes per character.
    Nonascii,
    /// Binary data.
    Binary,
    /// ASCII text like a list of JSON objects. It compresses to about a quarter.
    Json,
}

impl Payload {
    /// A payload of `size` bytes.
    pub fn bytes(self, size: usize) -> Vec<u8> {
        match self {
            Self::Ascii => (0..size).map(|index| b'a' + (index % 26) as u8).collect(),
            Self::Binary => (0..size).map(|index| (index * 151 + 17) as u8).collect(),
            Self::Json => json(size),
            Self::Nonascii => {
                let mut text = String::with_capacity(size);
                for char in "Grüße, 世界! Привет 🎉 ".chars().cycle() {
                    if text.len() + char.len_utf8() > size {
                        break;
                    }
                    text.push(char);
                }
                text.extend(std::iter::repeat_n('.', size - text.len()));
                text.into_bytes()
            }
        }
    }

    pub(super) fn opcode(self) -> Opcode {
        match self {
            Self::Ascii | Self::Nonascii | Self::Json => Opcode::Text,
            Self::Binary => Opcode::Binary,
        }
    }

    /// The frame of a client with `size` bytes of this payload.
    pub fn client_frame(self, size: usize) -> Vec<u8> {
        client_frame(self.opcode(), &self.bytes(size))
    }

    /// The frame of a server with the same payload.
    pub fn server_frame(self, size: usize) -> Vec<u8> {
        server_frame(self.opcode(), &self.bytes(size))
    }
}

/// Objects with equal keys and scattered numbers, cut off after `size` bytes.
fn json(size: usize) -> Vec<u8> {
    let object = |index: u32| {
        let number = index.wrapping_mul(2_654_435_761);
        let (user, cents, state) =
            (number % 9973, number % 100_003, ["open", "filled", "cancelled"][number as usize % 3]);
        format!(r#"{{"id":"{number:08x}","user":"user-{user}","price_cents":{cents},"state":"{state}"}},"#)
    };
    (1..).flat_map(|index| object(index).into_bytes()).take(size).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_have_their_size_and_are_text_where_they_say_so() {
        for size in [0, 1, 2, 3, 20, 64, 1000, 1024, 16_384] {
            assert!(std::str::from_utf8(&Payload::Nonascii.bytes(size)).is_ok(), "{size} bytes");
            for kind in [Payload::Ascii, Payload::Nonascii, Payload::Binary, Payload::Json] {
                assert_eq!(kind.bytes(size).len(), size);
            }
        }
    }
}
