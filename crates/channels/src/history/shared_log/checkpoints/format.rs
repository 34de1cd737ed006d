//! The bytes of a checkpoint: a series of items, which is cut into parts at any byte. Brokers store it, so its form
//! must not change. A reader skips items of a kind that it does not know.
//!
//! ```text
//! each item: kind u8, length u32, content
//!
//! 1  topic     place, name            the following messages are of this topic, which has lost those up to the place
//! 2  message   see `KeptRecord`
//! 3  dropped   hash u64, place        a topic that has lost all its messages
//! 4  run       first offset u64, last offset u64, first mark u32, length u32
//! 5  end       place, place           the places up to which any topic counts as dropped, and as bypassed
//! 6  bypassed  hash u64, place        a topic with a broadcast that has bypassed the log
//! 7  state     see `KeptRecord`       a piece that only restores the state of an answer whose pieces were evicted
//! ```
//!
//! A place is an offset (u64) and an index (u32). Numbers are big-endian.

use bytes::{Buf as _, BufMut as _, BytesMut};

use crate::delivery::LogPlace;
use crate::history::shared_log::runs::MarkRun;

const TOPIC: u8 = 1;
const MESSAGE: u8 = 2;
const DROPPED: u8 = 3;
const RUN: u8 = 4;
const END: u8 = 5;
const BYPASSED: u8 = 6;
const STATE: u8 = 7;

const HEAD_BYTES: usize = 5;

/// The size of one encoded [`MarkRun`] (a range of log entries from one node) in a checkpoint, in bytes.
pub(super) const RUN_BYTES: usize = HEAD_BYTES + 24;

/// One item in the bytes of a checkpoint, such as the name of a topic or a message. The [module](self) has the format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CheckpointItem<'a> {
    Topic { name: &'a str, dropped: LogPlace },
    Message(&'a [u8]),
    Dropped { key: u64, place: LogPlace },
    Run(MarkRun),
    End { dropped: LogPlace, bypassed: LogPlace },
    Bypassed { key: u64, place: LogPlace },
    State(&'a [u8]),
    Unknown,
}

impl<'a> CheckpointItem<'a> {
    pub(super) fn encode(self, output: &mut BytesMut) {
        let start = output.len();
        // Reserve the head. Each arm below appends the content, and returns the kind. The length is filled in last.
        output.put_bytes(0, HEAD_BYTES);
        output[start] = match self {
            Self::Topic { name, dropped } => {
                put_place(output, dropped);
                output.put_slice(name.as_bytes());
                TOPIC
            }
            Self::Message(record) => {
                output.put_slice(record);
                MESSAGE
            }
            Self::Dropped { key, place } | Self::Bypassed { key, place } => {
                output.put_u64(key);
                put_place(output, place);
                if matches!(self, Self::Dropped { .. }) { DROPPED } else { BYPASSED }
            }
            Self::Run(MarkRun { first_offset, last_offset, first_mark, length }) => {
                output.put_u64(first_offset);
                output.put_u64(last_offset);
                output.put_u32(first_mark);
                output.put_u32(length);
                RUN
            }
            Self::End { dropped, bypassed } => {
                put_place(output, dropped);
                put_place(output, bypassed);
                END
            }
            Self::State(record) => {
                output.put_slice(record);
                STATE
            }
            Self::Unknown => 0,
        };
        let length = (output.len() - start - HEAD_BYTES) as u32;
        output[start + 1..start + HEAD_BYTES].copy_from_slice(&length.to_be_bytes());
    }

    /// Takes the bytes of the first item, if `input` has them all.
    pub(super) fn split_off(input: &mut BytesMut) -> Option<BytesMut> {
        let length = input.get(1..)?.try_get_u32().ok()? as usize;
        (input.len() - HEAD_BYTES >= length).then(|| input.split_to(HEAD_BYTES + length))
    }

    /// Reads the bytes of one item. `None` if it is malformed.
    pub(super) fn decode(item: &'a [u8]) -> Option<Self> {
        let (&[kind, ..], mut content) = item.split_first_chunk::<HEAD_BYTES>()?;
        let input = &mut content;
        Some(match kind {
            // `take_place` advances `content`, so the name is the rest. The order of the fields matters.
            TOPIC => Self::Topic { dropped: take_place(input)?, name: str::from_utf8(content).ok()? },
            MESSAGE => Self::Message(content),
            DROPPED => Self::Dropped { key: input.try_get_u64().ok()?, place: take_place(input)? },
            RUN => Self::Run(MarkRun {
                first_offset: input.try_get_u64().ok()?,
                last_offset: input.try_get_u64().ok()?,
                first_mark: input.try_get_u32().ok()?,
                length: input.try_get_u32().ok()?,
            }),
            END => Self::End { dropped: take_place(input)?, bypassed: take_place(input)? },
            BYPASSED => Self::Bypassed { key: input.try_get_u64().ok()?, place: take_place(input)? },
            STATE => Self::State(content),
            _ => Self::Unknown,
        })
    }
}

fn put_place(output: &mut BytesMut, LogPlace { offset, index }: LogPlace) {
    output.put_u64(offset);
    output.put_u32(index);
}

fn take_place(input: &mut &[u8]) -> Option<LogPlace> {
    Some(LogPlace { offset: input.try_get_u64().ok()?, index: input.try_get_u32().ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_layout() {
        let place = LogPlace { offset: 7, index: 8 };
        let run = MarkRun { first_offset: 1, last_offset: 2, first_mark: 3, length: 4 };
        for (item, expected) in [
            (CheckpointItem::Topic { name: "t", dropped: place }, &b"\x01\0\0\0\x0d\0\0\0\0\0\0\0\x07\0\0\0\x08t"[..]),
            (CheckpointItem::Message(b"m"), b"\x02\0\0\0\x01m"),
            (
                CheckpointItem::Dropped { key: 9, place },
                b"\x03\0\0\0\x14\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0\x07\0\0\0\x08",
            ),
            (CheckpointItem::Run(run), b"\x04\0\0\0\x18\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\x03\0\0\0\x04"),
            (
                CheckpointItem::End { dropped: place, bypassed: LogPlace::default() },
                b"\x05\0\0\0\x18\0\0\0\0\0\0\0\x07\0\0\0\x08\0\0\0\0\0\0\0\0\0\0\0\0",
            ),
            (
                CheckpointItem::Bypassed { key: 9, place },
                b"\x06\0\0\0\x14\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0\x07\0\0\0\x08",
            ),
            (CheckpointItem::State(b"s"), b"\x07\0\0\0\x01s"),
            (CheckpointItem::Unknown, b"\0\0\0\0\0"),
        ] {
            let mut bytes = BytesMut::new();
            item.encode(&mut bytes);
            assert_eq!(bytes, expected);
            assert!((0..bytes.len()).all(|end| CheckpointItem::split_off(&mut bytes[..end].into()).is_none()));
            assert_eq!(CheckpointItem::decode(&CheckpointItem::split_off(&mut bytes).unwrap()), Some(item));
        }
    }
}
