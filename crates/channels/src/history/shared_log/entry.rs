//! The binary format of an entry in the shared log. One entry holds several messages of one node. This file does no IO.
//!
//! ```text
//! version  mark   then each message:
//! 1        u32    length u32, author u64 (0: none), milliseconds since 1970 u64, envelope
//! ```
//!
//! An entry may have no messages. Numbers are big-endian. The mark is a random number that identifies the entry. The
//! length does not include itself. The [envelope](crate::pubsub::Envelope) has the same format as for topics without
//! history. Nodes of different releases can read the same log, so a change of the format needs a new version, in which
//! the mark must stay where it is. A node cannot read entries of a version that it does not know, and reports a gap to
//! its clients.

use std::time::{Duration, SystemTime};

use bytes::{BufMut as _, Bytes, BytesMut};

use super::broker::LogEntry;
use crate::delivery::Author;
use crate::envelope::Envelope;
use crate::history::marks::{NO_MARK, to_mark};

/// The version of the format. Entries of other versions cannot be read.
const VERSION: u8 = 1;

pub(in crate::history) const HEAD_BYTES: usize = 5;

/// A broadcast as the log stores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogMessage {
    pub(crate) author: Option<Author>,
    pub(crate) sent_at: SystemTime,
    pub(crate) envelope: Bytes,
}

/// An entry of the log cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum EntryError {
    /// The entry has an unknown version: another release of Wingbeat wrote it, or another program.
    #[error("expected an entry of version {VERSION}, got version {0}")]
    Version(u8),
    /// The entry is truncated.
    #[error("the entry is cut short")]
    Short,
}

/// Messages that are appended together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EntryContent {
    /// A random number that identifies the entry. If the log loses its newest entries, the entries that reuse their
    /// offsets have other marks, so the positions of lost messages can be recognised.
    pub(crate) mark: u32,
    pub(crate) messages: Vec<LogMessage>,
}

impl LogMessage {
    /// A loss report: a message which records that the log has lost messages before it. Its envelope is empty, so nodes
    /// of all releases fail to decode it, and report a gap to their clients.
    pub(in crate::history) fn loss_report() -> Self {
        Self { author: None, sent_at: SystemTime::UNIX_EPOCH, envelope: Bytes::new() }
    }

    pub(in crate::history) fn is_loss_report(&self) -> bool {
        self.envelope.is_empty()
    }

    /// The size of the message in an entry, in bytes.
    pub(crate) fn len(&self) -> usize {
        4 + 8 + 8 + self.envelope.len()
    }
}

impl EntryContent {
    pub(crate) fn encode(&self) -> Bytes {
        let bytes = HEAD_BYTES + self.messages.iter().map(LogMessage::len).sum::<usize>();
        let mut output = BytesMut::with_capacity(bytes);
        output.put_u8(VERSION);
        output.put_u32(self.mark);
        for message in &self.messages {
            let sent_at = message.sent_at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
            output.put_u32((message.len() - 4) as u32);
            output.put_u64(message.author.map_or(0, Author::to_bits));
            output.put_u64(sent_at.as_millis() as u64);
            output.put_slice(&message.envelope);
        }
        output.freeze()
    }

    /// Reads the mark (the random identifier) of an entry, whatever the entry's version.
    pub(crate) fn read_mark(input: &[u8]) -> u32 {
        let mark = input.get(1..HEAD_BYTES).and_then(|mark| mark.try_into().ok());
        mark.map_or(NO_MARK, u32::from_be_bytes)
    }

    pub(crate) fn decode(input: &Bytes) -> Result<Self, EntryError> {
        let (&[version], rest) = input.split_first_chunk().ok_or(EntryError::Short)?;
        if version != VERSION {
            return Err(EntryError::Version(version));
        }
        let (&mark, mut rest) = rest.split_first_chunk().ok_or(EntryError::Short)?;
        let mut messages = Vec::new();
        while !rest.is_empty() {
            let (&length, behind) = rest.split_first_chunk().ok_or(EntryError::Short)?;
            let (message, behind) =
                behind.split_at_checked(u32::from_be_bytes(length) as usize).ok_or(EntryError::Short)?;
            let (&author, message) = message.split_first_chunk().ok_or(EntryError::Short)?;
            let (&millis, envelope) = message.split_first_chunk().ok_or(EntryError::Short)?;
            let sent_at = SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(u64::from_be_bytes(millis)));
            messages.push(LogMessage {
                author: Author::from_bits(u64::from_be_bytes(author)),
                sent_at: sent_at.unwrap_or(SystemTime::UNIX_EPOCH),
                envelope: input.slice_ref(envelope),
            });
            rest = behind;
        }
        Ok(Self { mark: u32::from_be_bytes(mark), messages })
    }
}

impl LogEntry {
    /// Encodes an entry with broadcasts that [the broker itself](crate::Adapter::has_messages_in_log) has added to the
    /// log, such as broadcasts from SQL.
    ///
    /// Each message consists of a topic, an event and a JSON payload. For a given entry, all nodes must pass the same
    /// `random` and `sent_at`. A malformed message becomes a gap, so it doesn't hold up the other messages.
    #[must_use]
    pub fn encode_broadcasts(random: u64, sent_at: SystemTime, messages: &[[&[u8]; 3]]) -> Bytes {
        let message = |&[topic, event, json]: &[&[u8]; 3]| {
            let topic = String::from_utf8_lossy(topic);
            let event = String::from_utf8_lossy(event);
            let envelope = Envelope::encode_from_broker(&topic, &event, json);
            envelope
                .map_or_else(|_| LogMessage::loss_report(), |envelope| LogMessage { author: None, sent_at, envelope })
        };
        EntryContent { mark: to_mark(random), messages: messages.iter().map(message).collect() }.encode()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn message(author: u64, millis: u64, envelope: Vec<u8>) -> LogMessage {
        let sent_at = SystemTime::UNIX_EPOCH + Duration::from_millis(millis);
        LogMessage { author: Author::from_bits(author), sent_at, envelope: envelope.into() }
    }

    #[test]
    fn what_is_written_is_read_and_nothing_breaks_the_reader() {
        let messages = prop::collection::vec((any::<u64>(), 0..1_u64 << 45, any::<Vec<u8>>()), 0..5);
        proptest!(|(mark: u32, messages in messages, at: prop::sample::Index, to: u8)| {
            let messages = messages.into_iter().map(|(author, millis, bytes)| message(author, millis, bytes)).collect();
            let entry = EntryContent { mark, messages };
            let bytes = entry.encode();
            prop_assert_eq!(EntryContent::decode(&bytes), Ok(entry));
            let mut other = bytes.to_vec();
            let at = at.index(other.len());
            other[at] = to;
            let _ = EntryContent::decode(&other.into());
            let _ = EntryContent::decode(&bytes.slice(..at));
        });
    }

    #[test]
    fn the_layout() {
        let entry = EntryContent { mark: 7, messages: vec![message(2, 3, b"xy".to_vec())] };
        let expected = b"\x01\0\0\0\x07\0\0\0\x12\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03xy";
        assert_eq!(&entry.encode()[..], expected);
        assert_eq!(EntryContent::decode(&Bytes::from_static(b"\x02")), Err(EntryError::Version(2)));
        assert_eq!([&b"\x02\0\0\0\x07new"[..], b"\x01\0\0\0"].map(EntryContent::read_mark), [7, NO_MARK]);
        assert_eq!(EntryContent::decode(&entry.encode().slice(..10)), Err(EntryError::Short));
    }
}
