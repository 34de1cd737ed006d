//! Decodes a message in the [format](super) of the replication, and checks the order and the range of all values. The
//! decoded message takes at most a few times as much memory as its bytes.

use std::str;
use std::sync::Arc;

use wingbeat_phoenix::Topic;

use super::{MessageError, MessagePart, ReplicationBody, ReplicationMessage, VERSION, WireMeta};
use crate::presence::clock::{MAX_CLOCK, Replica};
use crate::presence::delta::{PresenceKey, Section, SentPresence};

impl<M: WireMeta> ReplicationMessage<M> {
    pub(in crate::presence::replication) fn decode(input: &[u8]) -> Result<Self, MessageError> {
        let (&[version, kind], input) = input.split_first_chunk().ok_or(MessageError::Short("head"))?;
        if version != VERSION {
            return Err(MessageError::Version(version));
        }
        let mut input = ReplicationReader { input, topics: Vec::new() };
        let shards = input.number("shards")?;
        let from = input.replica()?;
        let body = match kind {
            1 => {
                ReplicationBody::Heartbeat { part: input.part()?, clocks: input.clocks()?, sections: input.sections()? }
            }
            2 => ReplicationBody::Request { id: input.number("id")?, clocks: input.clocks()? },
            3 => ReplicationBody::Answer { vsn: input.vsn()?, part: input.part()?, sections: input.sections()? },
            4 => ReplicationBody::Permdown,
            kind => return Err(MessageError::Kind(kind)),
        };
        match input.input.len() {
            0 => Ok(Self { shards, from, body }),
            trailing => Err(MessageError::Trailing(trailing)),
        }
    }
}

/// The unread rest of a message. In the methods, `what` names the field for an error.
struct ReplicationReader<'a> {
    input: &'a [u8],
    /// The topics that the message has named so far. It refers to them again by number.
    topics: Vec<Topic>,
}

impl<'a> ReplicationReader<'a> {
    fn take(&mut self, len: usize, what: &'static str) -> Result<&'a [u8], MessageError> {
        let (taken, rest) = self.input.split_at_checked(len).ok_or(MessageError::Short(what))?;
        self.input = rest;
        Ok(taken)
    }

    fn byte(&mut self, what: &'static str) -> Result<u8, MessageError> {
        self.take(1, what).map(|byte| byte[0])
    }

    /// Reads a number in LEB128: seven bits per byte, with the high bit set in all bytes but the last.
    fn number(&mut self, what: &'static str) -> Result<u64, MessageError> {
        let mut number = 0;
        for shift in (0..).step_by(7) {
            let byte = self.byte(what)?;
            let bits = u64::from(byte & 0x7F);
            // Refuse a number whose bits do not fit into a `u64`.
            if shift > 63 || bits << shift >> shift != bits {
                return Err(MessageError::Range(what));
            }
            number |= bits << shift;
            if byte & 0x80 == 0 {
                break;
            }
        }
        Ok(number)
    }

    /// Reads a clock value that is encoded as its distance from `above`.
    fn clock(&mut self, above: u64, what: &'static str) -> Result<u64, MessageError> {
        let clock = self.number(what)?.checked_add(above);
        clock.filter(|clock| *clock <= MAX_CLOCK).ok_or(MessageError::Range(what))
    }

    fn bytes(&mut self, what: &'static str) -> Result<&'a [u8], MessageError> {
        let len = usize::try_from(self.number(what)?).map_err(|_| MessageError::Short(what))?;
        self.take(len, what)
    }

    fn text(&mut self, what: &'static str) -> Result<&'a str, MessageError> {
        str::from_utf8(self.bytes(what)?).map_err(|_| MessageError::InvalidUtf8(what))
    }

    fn vsn(&mut self) -> Result<u64, MessageError> {
        let bytes = self.take(8, "vsn")?;
        Ok(u64::from_be_bytes(bytes.try_into().expect("eight bytes")))
    }

    fn replica(&mut self) -> Result<Replica, MessageError> {
        let name = self.text("node's name")?;
        if name.is_empty() || name.len() > 255 {
            return Err(MessageError::Range("node's name"));
        }
        Ok(Replica { name: name.into(), vsn: self.vsn()? })
    }

    fn part(&mut self) -> Result<MessagePart, MessageError> {
        let id = self.number("part")?;
        let index = self.number("part")?;
        match self.byte("part")? {
            last @ 0..=1 => Ok(MessagePart { id, index, is_last: last == 1 }),
            _ => Err(MessageError::Range("part")),
        }
    }

    fn clocks(&mut self) -> Result<Vec<(Replica, u64)>, MessageError> {
        let count = self.number("clocks")?;
        (0..count).map(|_| Ok((self.replica()?, self.clock(0, "clock")?))).collect()
    }

    fn sections<M: WireMeta>(&mut self) -> Result<Vec<Section<M>>, MessageError> {
        let count = self.number("sections")?;
        (0..count).map(|_| self.section()).collect()
    }

    fn section<M: WireMeta>(&mut self) -> Result<Section<M>, MessageError> {
        let replica = self.replica()?;
        let from = self.clock(0, "section")?;
        let to = self.clock(from, "section")?;
        let removed = self.removed(from)?;
        let values = self.values(from, to)?;
        Ok(Section { replica, from, to, removed, values })
    }

    /// Reads the clock values of a section's removed presences. They must ascend from above 0, and may not exceed
    /// `from`.
    fn removed(&mut self, from: u64) -> Result<Vec<u64>, MessageError> {
        let count = self.number("removed")?;
        let mut removed = Vec::new();
        let mut previous = 0;
        for _ in 0..count {
            let clock = self.clock(previous, "removed")?;
            if clock <= previous || clock > from {
                return Err(MessageError::Range("removed"));
            }
            removed.push(clock);
            previous = clock;
        }
        Ok(removed)
    }

    /// Reads the presences of a section. Their clock values must ascend from above `from`, and may not exceed `to`.
    fn values<M: WireMeta>(&mut self, from: u64, to: u64) -> Result<Vec<SentPresence<M>>, MessageError> {
        let count = self.number("values")?;
        let mut values = Vec::new();
        let mut previous = from;
        for _ in 0..count {
            let clock = self.clock(previous, "value")?;
            if clock <= previous || clock > to {
                return Err(MessageError::Range("value"));
            }
            let topic = self.topic()?;
            let key: PresenceKey = Arc::from(self.text("key")?);
            let meta = M::read(self.bytes("meta")?).ok_or(MessageError::Meta)?;
            values.push(SentPresence { clock, topic, key, meta });
            previous = clock;
        }
        Ok(values)
    }

    /// Reads a topic: either 0 and the text of a new topic, or the number of an earlier one, counted from 1.
    fn topic(&mut self) -> Result<Topic, MessageError> {
        let index = self.number("topic")?;
        if index == 0 {
            let topic = Topic::from(self.text("topic")?);
            self.topics.push(topic.clone());
            return Ok(topic);
        }
        let topic = usize::try_from(index - 1).ok().and_then(|index| self.topics.get(index));
        topic.cloned().ok_or(MessageError::Range("topic"))
    }
}
