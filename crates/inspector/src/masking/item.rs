//! Reads the header of one item of MessagePack, CBOR or an Erlang term, and writes that of a string.
//!
//! The npm packages msgpackr and cbor-x write an object as a *record*. The first record with certain field names
//! defines an ID for them, and later ones in the same message have only that ID and their values:
//!
//! | package | first record | later records |
//! |---|---|---|
//! | msgpackr | `d4 72`, the ID, a list of the names, the values | the ID, which is one byte from 64 to 127, and the values |
//! | cbor-x | tag 57343, and a list of the ID, the list of names and the values | the ID as a tag, and a list of the values |

use super::STAR;
use crate::decode::ByteCursor;

/// A binary format with maps and lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    MessagePack,
    Cbor,
    Etf,
}

/// The type of an item. A number is the size of the content after the header: bytes, or the items of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Item {
    Text(u64),
    /// Data that the inspector shows as base64 or as a list of numbers.
    Bytes(u64),
    /// A number, or another value without parts.
    Scalar(u64),
    /// `true`, `false`, `null` or an empty list.
    Constant,
    /// A list. Without a length, it ends with a `Break`.
    List(Option<u64>),
    /// A map with this number of keys and values together. Without a length, it ends with a `Break`.
    Map(Option<u64>),
    /// A record that defines `id`. The names of its fields follow, and then their values.
    Definition {
        id: u16,
        fields: u64,
    },
    /// A record whose names were defined earlier. Only CBOR tells the number of values. In MessagePack without records,
    /// the same byte is a number.
    Record {
        id: u16,
        values: Option<u64>,
    },
    /// A tag of CBOR, which belongs to the next item.
    Tag,
    Break,
}

impl Item {
    pub(super) const fn is_container(self) -> bool {
        matches!(self, Self::List(_) | Self::Map(_) | Self::Definition { .. } | Self::Record { .. })
    }
}

impl Format {
    /// Reads the header of the next item. `None` if it is invalid or incomplete.
    pub(super) fn read_header(self, input: &mut ByteCursor<'_>) -> Option<Item> {
        let mut ahead = *input;
        let record = match self {
            Self::MessagePack => message_pack_record(&mut ahead),
            Self::Cbor => cbor_record(&mut ahead),
            Self::Etf => None,
        };
        if record.is_some() {
            *input = ahead;
            return record;
        }
        match self {
            Self::MessagePack => message_pack(input),
            Self::Cbor => cbor(input),
            Self::Etf => etf(input),
        }
    }

    /// Turns each name and value in `items` into a string of stars, and leaves the headers of containers.
    pub(super) fn write_stars_within(self, mut items: &mut [u8]) {
        while !items.is_empty() {
            let mut input = ByteCursor(items);
            let Some(item) = self.read_header(&mut input) else { return items.fill(STAR) };
            let content_bytes = match item {
                Item::Text(length) | Item::Bytes(length) | Item::Scalar(length) => length.min(input.0.len() as u64),
                _ => 0,
            };
            let size = items.len() - input.0.len() + content_bytes as usize;
            let (bytes, rest) = items.split_at_mut(size);
            if matches!(item, Item::Text(_) | Item::Bytes(_) | Item::Scalar(_) | Item::Constant) {
                self.write_stars(bytes);
            }
            items = rest;
        }
    }

    /// Turns all of `item` into one string of stars. It must not be empty, and an Erlang term needs two bytes or more.
    pub(super) fn write_stars(self, item: &mut [u8]) {
        item.fill(STAR);
        let size = item.len();
        let long_header = match self {
            Self::MessagePack if size <= 32 => return item[0] = 0xa0 + (size - 1) as u8,
            Self::Cbor if size <= 24 => return item[0] = 0x60 + (size - 1) as u8,
            Self::Etf if size <= 5 => return item[..2].copy_from_slice(&[b'w', (size - 2) as u8]),
            Self::MessagePack => 0xdb,
            Self::Cbor => 0x7a,
            Self::Etf => b'm',
        };
        item[0] = long_header;
        item[1..5].copy_from_slice(&((size - 5) as u32).to_be_bytes());
    }
}

fn message_pack_record(input: &mut ByteCursor<'_>) -> Option<Item> {
    match input.byte()? {
        id @ 0x40..=0x7f => Some(Item::Record { id: id.into(), values: None }),
        0xd4 => {
            let &[b'r', id @ 0x40..=0x7f] = input.take(2)? else { return None };
            let Item::List(Some(fields)) = message_pack(input)? else { return None };
            Some(Item::Definition { id: id.into(), fields })
        }
        _ => None,
    }
}

fn cbor_record(input: &mut ByteCursor<'_>) -> Option<Item> {
    let &[0xd9, high @ 0xdf..=0xff, low] = input.take(3)? else { return None };
    let Item::List(Some(length)) = cbor(input)? else { return None };
    match u16::from_be_bytes([high, low]) {
        0xdfff => {
            let &[0x19, high, low] = input.take(3)? else { return None };
            let Item::List(Some(fields)) = cbor(input)? else { return None };
            let id = u16::from_be_bytes([high, low]);
            (length.checked_sub(2) == Some(fields)).then_some(Item::Definition { id, fields })
        }
        id @ 0xe000.. => Some(Item::Record { id, values: Some(length) }),
        _ => None,
    }
}

fn message_pack(input: &mut ByteCursor<'_>) -> Option<Item> {
    let first = input.byte()?;
    Some(match first {
        0x00..=0x7f | 0xe0..=0xff => Item::Scalar(0),
        0x80..=0x8f => Item::Map(Some(2 * u64::from(first & 0x0f))),
        0x90..=0x9f => Item::List(Some(u64::from(first & 0x0f))),
        0xa0..=0xbf => Item::Text(u64::from(first & 0x1f)),
        0xc0 | 0xc2 | 0xc3 => Item::Constant,
        0xc1 => return None,
        0xc4..=0xc6 => Item::Bytes(input.number(1 << (first - 0xc4))?),
        // An extension has its type before its data.
        0xc7..=0xc9 => Item::Bytes(1 + input.number(1 << (first - 0xc7))?),
        0xd4..=0xd8 => Item::Bytes(1 + (1 << (first - 0xd4))),
        0xca => Item::Scalar(4),
        0xcb => Item::Scalar(8),
        0xcc..=0xd3 => Item::Scalar(1 << (first & 3)),
        0xd9..=0xdb => Item::Text(input.number(1 << (first - 0xd9))?),
        0xdc | 0xdd => Item::List(Some(input.number(2 << (first - 0xdc))?)),
        0xde | 0xdf => Item::Map(Some(2 * input.number(2 << (first - 0xde))?)),
    })
}

/// The first byte has the major type in its upper three bits, and the argument or its size in the others (RFC 8949 §3).
fn cbor(input: &mut ByteCursor<'_>) -> Option<Item> {
    let first = input.byte()?;
    let argument = match first & 0x1f {
        small @ 0..=23 => Some(u64::from(small)),
        size @ 24..=27 => Some(input.number(1 << (size - 24))?),
        31 => None,
        _ => return None,
    };
    Some(match (first >> 5, argument) {
        (7, None) => Item::Break,
        (7, _) if first <= 0xf7 => Item::Constant,
        (0 | 1 | 7, Some(_)) => Item::Scalar(0),
        (2, Some(length)) => Item::Bytes(length),
        (3, Some(length)) => Item::Text(length),
        // A string without a length is a list of chunks.
        (2..=4, length) => Item::List(length),
        (5, length) => Item::Map(length.map(|length| length.saturating_mul(2))),
        (6, Some(_)) => Item::Tag,
        _ => return None,
    })
}

/// The tags are those of Erlang's external term format.
fn etf(input: &mut ByteCursor<'_>) -> Option<Item> {
    let tag = input.byte()?;
    Some(match tag {
        b'a' => Item::Scalar(1),
        b'b' => Item::Scalar(4),
        b'F' => Item::Scalar(8),
        b'n' => Item::Scalar(1 + input.number(1)?),
        b'o' => Item::Scalar(1 + input.number(4)?),
        b'j' => Item::Constant,
        b'k' => Item::Bytes(input.number(2)?),
        b'm' => Item::Text(input.number(4)?),
        b'h' => Item::List(Some(input.number(1)?)),
        b'i' => Item::List(Some(input.number(4)?)),
        // The tail follows the items.
        b'l' => Item::List(Some(input.number(4)? + 1)),
        b't' => Item::Map(Some(2 * input.number(4)?)),
        // A process, port or reference has the name of its node, and then its numbers.
        b'f' => after_node(input, 5)?,
        b'Y' => after_node(input, 8)?,
        b'g' => after_node(input, 9)?,
        b'X' | b'x' => after_node(input, 12)?,
        b'r' | b'Z' => {
            let words = input.number(2)?;
            after_node(input, 4 * words + if tag == b'r' { 1 } else { 4 })?
        }
        _ => {
            let length = atom_length(tag, input)?;
            let mut ahead = *input;
            if !matches!(ahead.take(length), Some(b"nil" | b"true" | b"false")) {
                return Some(Item::Text(length as u64));
            }
            *input = ahead;
            Item::Constant
        }
    })
}

fn after_node(input: &mut ByteCursor<'_>, bytes: u64) -> Option<Item> {
    let length = atom_length(input.byte()?, input)?;
    Some(Item::Scalar(length as u64 + bytes))
}

fn atom_length(tag: u8, input: &mut ByteCursor<'_>) -> Option<usize> {
    let length = match tag {
        b's' | b'w' => input.number(1)?,
        b'd' | b'v' => input.number(2)?,
        _ => return None,
    };
    Some(length as usize)
}
