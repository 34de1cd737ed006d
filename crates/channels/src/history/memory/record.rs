//! One kept message, in a single allocation. The name of its topic is stored only once, beside the topic's records.
//!
//! ```text
//! arrival offset  index  mark  sent at  flags  event length  [author  sender]  event  payload
//! u64     u64     u32    u32   u64      u8     u32           [u64     u64   ]
//! ```
//!
//! Numbers are big-endian, and times are in nanoseconds. The arrival counts from a moment of this node, and "sent at"
//! from 1970. A [checkpoint](crate::history::shared_log::checkpoints) stores all that follows the arrival, so that part
//! must keep its form.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::{BufMut as _, Bytes};
use wingbeat_base::bucket::nanos;
use wingbeat_phoenix::{Payload, PayloadRef, Topic};

use crate::delivery::{Author, Broadcast, BroadcastContext, LogPlace, Position, Stamp, SubscriberId};
use crate::envelope::checked_json;
use crate::history::answer::{PIECE_EVENT, Piece};

/// The index of the first byte of each field in a [`KeptRecord`].
const ARRIVAL: usize = 0;
const OFFSET: usize = 8;
const INDEX: usize = 16;
const MARK: usize = 20;
const SENT_AT: usize = 24;
const FLAGS: usize = 32;
const EVENT_LENGTH: usize = 33;
const AUTHOR: usize = 37;
const SENDER: usize = 45;
const AFTER_SENDER: usize = 53;

/// The bits of the field at `FLAGS`.
const IS_BINARY: u8 = 1;
const HAS_AUTHOR: u8 = 2;

/// One message that a history keeps, encoded in a single allocation. The [module](self) has the format.
#[derive(Debug)]
pub(crate) struct KeptRecord(Box<[u8]>);

impl KeptRecord {
    pub(super) fn new(broadcast: &Broadcast, stamp: Stamp, arrival: Duration) -> Self {
        let sender = stamp.author.and(broadcast.except()).map(SubscriberId::author_of);
        let mut record = Self::from_parts(broadcast.event(), broadcast.payload().borrow(), sender, stamp);
        record.set_arrival(arrival);
        record
    }

    /// A record that has no time of arrival yet.
    pub(crate) fn from_parts(event: &str, payload: PayloadRef<'_>, sender: Option<Author>, stamp: Stamp) -> Self {
        let Stamp { position, author, sent_at } = stamp;
        let (kind, payload) = match payload {
            PayloadRef::Json(json) => (0, json.get().as_bytes()),
            PayloadRef::Binary(bytes) => (IS_BINARY, bytes),
        };
        let (head_bytes, flags) = if author.is_some() { (AFTER_SENDER, kind | HAS_AUTHOR) } else { (AUTHOR, kind) };
        let event = event.as_bytes();
        let mut bytes = Vec::with_capacity(head_bytes + event.len() + payload.len());
        // The arrival, which `set_arrival` fills in.
        bytes.put_u64(0);
        bytes.put_u64(position.place.offset);
        bytes.put_u32(position.place.index);
        bytes.put_u32(position.mark);
        bytes.put_u64(nanos(sent_at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()));
        bytes.put_u8(flags);
        bytes.put_u32(event.len() as u32);
        if let Some(author) = author {
            bytes.put_u64(author.to_bits());
            bytes.put_u64(sender.map_or(0, Author::to_bits));
        }
        bytes.put_slice(event);
        bytes.put_slice(payload);
        Self(bytes.into())
    }

    /// Reads the [stored form](Self::stored) of a record, which has no time of arrival yet. `None` if it is malformed.
    pub(crate) fn decode(stored: &[u8]) -> Option<Self> {
        // Put zeros for the arrival in front.
        let record = Self([&[0; OFFSET], stored].concat().into());
        let head = record.0.get(..AUTHOR)?;
        let has_known_flags = head[FLAGS] <= (IS_BINARY | HAS_AUTHOR);
        if !has_known_flags || record.payload_start() > record.0.len() {
            return None;
        }
        let is_valid = record.checked_event().is_some() && record.payload().is_some();
        is_valid.then_some(record)
    }

    /// The bytes that a checkpoint stores.
    pub(crate) fn stored(&self) -> &[u8] {
        &self.0[OFFSET..]
    }

    /// The size of the allocation, in bytes.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn arrival(&self) -> Duration {
        Duration::from_nanos(u64::from_be_bytes(self.field(ARRIVAL)))
    }

    pub(super) fn set_arrival(&mut self, arrival: Duration) {
        self.0[..OFFSET].copy_from_slice(&nanos(arrival).to_be_bytes());
    }

    pub(crate) fn place(&self) -> LogPlace {
        LogPlace { offset: u64::from_be_bytes(self.field(OFFSET)), index: u32::from_be_bytes(self.field(INDEX)) }
    }

    pub(crate) fn position(&self) -> Position {
        Position { mark: u32::from_be_bytes(self.field(MARK)), place: self.place() }
    }

    pub(crate) fn sent_at(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_nanos(u64::from_be_bytes(self.field(SENT_AT)))
    }

    /// The client that sent the message and must not get it.
    pub(crate) fn author(&self) -> Option<Author> {
        self.optional_author(AUTHOR)
    }

    /// The member of this node that sent the message, as [`SubscriberId::author_of`] identifies it. This differs from
    /// [`author`](Self::author) if the client has joined with the sender id of an earlier join.
    pub(crate) fn sender(&self) -> Option<Author> {
        self.optional_author(SENDER)
    }

    pub(crate) fn event(&self) -> &str {
        self.checked_event().expect("the constructors check it")
    }

    pub(crate) fn to_broadcast(&self, context: &Arc<BroadcastContext>, topic: &Topic) -> Broadcast {
        let stamp = Stamp { position: self.position(), author: self.author(), sent_at: self.sent_at() };
        let payload = self.payload().expect("the constructors check it");
        Broadcast::stamped(context.clone(), topic.clone(), self.event(), payload, None, stamp)
    }

    fn checked_event(&self) -> Option<&str> {
        str::from_utf8(&self.0[self.event_start()..self.payload_start()]).ok()
    }

    pub(crate) fn payload(&self) -> Option<Payload> {
        let bytes = &self.0[self.payload_start()..];
        if self.has(IS_BINARY) {
            Some(Payload::Binary(Bytes::copy_from_slice(bytes)))
        } else {
            checked_json(bytes).ok().map(Payload::Json)
        }
    }

    /// The message as a piece of an answer, if it is one.
    #[inline]
    pub(super) fn piece(&self) -> Option<Piece> {
        let has_length = u32::from_be_bytes(self.field(EVENT_LENGTH)) as usize == PIECE_EVENT.len();
        if !has_length || self.has(IS_BINARY) {
            return None;
        }
        Piece::parse(self.0[self.event_start()..].strip_prefix(PIECE_EVENT.as_bytes())?)
    }

    fn optional_author(&self, start: usize) -> Option<Author> {
        if !self.has(HAS_AUTHOR) {
            return None;
        }
        Author::from_bits(u64::from_be_bytes(self.field(start)))
    }

    fn event_start(&self) -> usize {
        if self.has(HAS_AUTHOR) { AFTER_SENDER } else { AUTHOR }
    }

    fn payload_start(&self) -> usize {
        self.event_start().saturating_add(u32::from_be_bytes(self.field(EVENT_LENGTH)) as usize)
    }

    fn has(&self, flag: u8) -> bool {
        self.0[FLAGS] & flag != 0
    }

    fn field<const N: usize>(&self, start: usize) -> [u8; N] {
        *self.0[start..].first_chunk().expect("the constructors check the length")
    }
}
