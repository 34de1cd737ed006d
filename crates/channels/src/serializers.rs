//! The serializers of an endpoint, and encoding with them. Each has a number of one byte, which every member of a topic
//! stores. A broadcast is encoded once for each number, so equal serializers must share one. Members keep their
//! numbers, so a serializer is never removed or replaced.

use std::cell::Cell;
use std::fmt::{Display, Write as _};
use std::sync::{Arc, OnceLock};

use wingbeat_phoenix::{EncodeError, Outgoing, Serializer};
use wingbeat_transport::{EncodedMessage, MessageKind};

/// The highest number of different serializers in one endpoint. With more, the endpoint does not start.
pub(crate) const MAX_SERIALIZERS: usize = 16;

/// The mounts of an endpoint use more than [`MAX_SERIALIZERS`].
#[derive(Debug)]
pub(crate) struct TooManySerializers;

/// Identifies a serializer: its index in the endpoint's `Serializers`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SerializerId(u8);

impl SerializerId {
    /// All possible ids, whether or not a serializer has them.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        (0..MAX_SERIALIZERS as u8).map(Self)
    }

    pub(crate) fn index(self) -> usize {
        self.0.into()
    }
}

/// A set of serializers, with one bit for each. As an iterator, it returns and removes them one by one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SerializerSet(u16);

const _: () = assert!(MAX_SERIALIZERS <= u16::BITS as usize);

impl SerializerSet {
    pub(crate) fn insert(&mut self, id: SerializerId) {
        self.0 |= 1 << id.0;
    }

    pub(crate) fn remove(&mut self, id: SerializerId) {
        self.0 &= !(1 << id.0);
    }
}

impl From<SerializerId> for SerializerSet {
    fn from(id: SerializerId) -> Self {
        Self(1 << id.0)
    }
}

impl Iterator for SerializerSet {
    type Item = SerializerId;

    fn next(&mut self) -> Option<SerializerId> {
        if self.0 == 0 {
            return None;
        }
        let next = SerializerId(self.0.trailing_zeros() as u8);
        self.remove(next);
        Some(next)
    }
}

/// The serializers of one endpoint. They are added while the endpoint is built, and never removed.
#[derive(Debug, Default)]
pub(crate) struct Serializers([OnceLock<NumberedSerializer>; MAX_SERIALIZERS]);

#[derive(Debug)]
struct NumberedSerializer {
    serializer: Arc<dyn Serializer>,
    /// Whether this entry is for clients that get each broadcast with its position in the history. The same serializer
    /// has another entry for all other clients.
    sends_positions: bool,
}

impl Serializers {
    /// Returns the number of `serializer`. Equal serializers have the same number, so that a broadcast is encoded once
    /// for all of them.
    pub(crate) fn intern(&self, serializer: &Arc<dyn Serializer>) -> Result<SerializerId, TooManySerializers> {
        self.number(serializer, false)
    }

    /// Returns the id under which the serializer `id` encodes for clients that get each broadcast with its position in
    /// the history. These clients get different bytes, so they need a separate id.
    pub(crate) fn with_positions(&self, id: SerializerId) -> Result<SerializerId, TooManySerializers> {
        self.number(self.get(id), true)
    }

    /// Registers each serializer a second time, under a separate id for clients that get each broadcast with its
    /// position in the history.
    pub(crate) fn add_positions(&self) -> Result<(), TooManySerializers> {
        let is_plain = |id: &SerializerId| self.0[id.index()].get().is_some_and(|known| !known.sends_positions);
        let plain: Vec<_> = SerializerId::all().filter(is_plain).collect();
        for id in plain {
            self.with_positions(id)?;
        }
        Ok(())
    }

    /// Returns the id of the entry for `serializer`. If there is no such entry, the search fills the first free one.
    fn number(
        &self,
        serializer: &Arc<dyn Serializer>,
        sends_positions: bool,
    ) -> Result<SerializerId, TooManySerializers> {
        let is_known = |place: &OnceLock<NumberedSerializer>| {
            let known = place.get_or_init(|| NumberedSerializer { serializer: serializer.clone(), sends_positions });
            known.sends_positions == sends_positions && is_same(&known.serializer, serializer)
        };
        let id = self.0.iter().position(is_known).ok_or(TooManySerializers)?;
        Ok(SerializerId(id as u8))
    }

    /// The serializer with this number.
    pub(crate) fn get(&self, id: SerializerId) -> &Arc<dyn Serializer> {
        &self.numbered(id).serializer
    }

    /// Whether clients with the serializer number `id` get each broadcast with its position in the history.
    pub(crate) fn sends_positions(&self, id: SerializerId) -> bool {
        self.numbered(id).sends_positions
    }

    fn numbered(&self, id: SerializerId) -> &NumberedSerializer {
        self.0[id.index()].get().expect("a number is only given to what is there")
    }
}

/// Whether `one` and `other` are the same serializer. Two serializers without fields are the same if they have the same
/// type.
fn is_same(one: &Arc<dyn Serializer>, other: &Arc<dyn Serializer>) -> bool {
    let type_of = |serializer: &Arc<dyn Serializer>| (**serializer).type_id();
    Arc::ptr_eq(one, other) || (size_of_val(&**one) == 0 && type_of(one) == type_of(other))
}

/// Encodes a message with its frame header, for one client or for all with the same serializer.
pub(crate) fn encode(serializer: &dyn Serializer, outgoing: &Outgoing<'_>) -> Result<EncodedMessage, EncodeError> {
    let kind = if serializer.is_binary(outgoing) { MessageKind::Binary } else { MessageKind::Text };
    EncodedMessage::try_with(kind, |output| serializer.encode(outgoing, output))
}

/// As [`encode`], but also writes the broadcast's `position` in the history, if the serializer's format has a place for
/// it.
pub(crate) fn encode_at(
    serializer: &dyn Serializer,
    outgoing: &Outgoing<'_>,
    position: impl Display,
) -> Result<EncodedMessage, EncodeError> {
    let kind = if serializer.is_binary(outgoing) { MessageKind::Binary } else { MessageKind::Text };
    let mut text = String::with_capacity(POSITION_BYTES);
    write!(text, "\"{position}\"").expect("a string takes any text");
    // A position has no character to escape.
    let position = wingbeat_phoenix::hooks::unchecked_ref(&text);
    EncodedMessage::try_with(kind, |output| {
        // Reserves space for the whole frame at once. Otherwise the buffer would grow in several steps, which is costly
        // for a frame that often has only one receiver.
        if let Outgoing::Broadcast { topic, event, payload } = outgoing {
            output.reserve(POSITION_BYTES + topic.len() + event.len() + payload.borrow().len());
        }
        serializer.encode_at(outgoing, &position, output)
    })
}

/// Enough bytes for a position in a history, and for the JSON punctuation of the message that carries it.
const POSITION_BYTES: usize = 64;

/// The largest buffer that is kept for the next message, in bytes.
const MAX_KEPT_BYTES: usize = 64 << 10;

thread_local! {
    static SCRATCH: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Lends a buffer of this thread to `read`, so that decoding a message does not allocate one.
pub(crate) fn with_scratch<R>(read: impl FnOnce(&mut Vec<u8>) -> R) -> R {
    let mut scratch = SCRATCH.take();
    let result = read(&mut scratch);
    if scratch.capacity() <= MAX_KEPT_BYTES {
        SCRATCH.set(scratch);
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;
    use wingbeat_phoenix::{DecodeError, Message, Msgpack, V1Json, V2Json};

    /// A serializer with a field. Two of its values never count as the same serializer, because their fields may
    /// differ.
    #[derive(Debug)]
    struct Configured(#[allow(dead_code, reason = "what is not empty is told apart")] u8);

    impl Serializer for Configured {
        fn decode_text<'a>(&self, _: &'a str, _: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
            Err(DecodeError::Kind("text"))
        }

        fn decode_binary<'a>(&self, _: &'a [u8], _: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
            Err(DecodeError::Kind("binary"))
        }

        fn encode(&self, _: &Outgoing<'_>, _: &mut Vec<u8>) -> Result<(), EncodeError> {
            Ok(())
        }
    }

    #[test]
    fn equal_serializers_have_the_same_number() {
        let serializers = Serializers::default();
        let intern = |serializer: &Arc<dyn Serializer>| serializers.intern(serializer).map(SerializerId::index);
        let (v1, v2, msgpack) = (Arc::new(V1Json), Arc::new(V2Json), Arc::new(Msgpack));
        let configured: Arc<dyn Serializer> = Arc::new(Configured(1));
        assert_eq!(intern(&(v1 as _)).unwrap(), 0);
        assert_eq!(intern(&(v2 as _)).unwrap(), 1);
        assert_eq!(intern(&(Arc::new(V2Json) as _)).unwrap(), 1);
        assert_eq!(intern(&configured).unwrap(), 2);
        assert_eq!(intern(&(msgpack as _)).unwrap(), 3);
        assert_eq!(intern(&configured.clone()).unwrap(), 2);
        for number in 4..MAX_SERIALIZERS {
            assert_eq!(intern(&(Arc::new(Configured(1)) as _)).unwrap(), number, "another one of the type");
        }
        assert!(matches!(serializers.intern(&(Arc::new(Configured(1)) as _)), Err(TooManySerializers)));
        assert_eq!(intern(&(Arc::new(V1Json) as _)).unwrap(), 0);
    }

    #[test]
    fn the_buffer_is_kept_unless_it_is_large() {
        let capacity = with_scratch(|scratch| {
            scratch.reserve(1000);
            assert_eq!(with_scratch(|inner| inner.capacity()), 0, "lent to one at a time");
            scratch.capacity()
        });
        assert_eq!(with_scratch(|scratch| scratch.capacity()), capacity);
        with_scratch(|scratch| scratch.reserve(MAX_KEPT_BYTES + 1));
        assert_eq!(with_scratch(|scratch| scratch.capacity()), 0);
    }
}
