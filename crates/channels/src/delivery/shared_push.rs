//! A large payload that is pushed to many clients, and encoded once for each serializer.
//!
//! Unlike a broadcast, a push has the client's `join_ref`, so the messages differ before the payload. Each client
//! therefore gets a prefix of its own, and all clients share the rest of the message. Applications may have their own
//! serializers, so the length of the prefix is not known in advance. The prefix ends where a push of the payload begins
//! to differ from a push of `{}`.

use std::io::Write;
use std::sync::OnceLock;

use wingbeat_phoenix::{Outgoing, Payload, Ref, Serializer};
use wingbeat_transport::{EncodedMessage, MessageKind};

use crate::serializers::{MAX_SERIALIZERS, SerializerId};

/// The smallest payload that clients share, in bytes. A smaller payload is faster to encode for each client, and the
/// transport would copy it anyway.
const MIN_BYTES: usize = 16 << 10;

/// Caches, for each serializer, the encoded bytes that all pushes of one large payload have in common.
#[derive(Default)]
pub(crate) struct SharedPush(OnceLock<Box<[OnceLock<Option<PushSuffix>>; MAX_SERIALIZERS]>>);

/// The end of an encoded push, after the prefix that holds the client's `join_ref`. It is stored twice: encoded with
/// the real payload, and with the payload `{}`.
struct PushSuffix {
    of_payload: EncodedMessage,
    of_empty: Vec<u8>,
}

impl SharedPush {
    /// Encodes `push` in two parts: a prefix for this client, and a rest that all clients share. All calls must have
    /// the same payload. Returns `None` if the caller has to encode the whole message: the payload is small, or
    /// `serializer` writes a different rest for each client.
    pub(crate) fn encode(
        &self,
        id: SerializerId,
        serializer: &dyn Serializer,
        push: &Outgoing<'_>,
    ) -> Option<(Vec<u8>, EncodedMessage)> {
        let Outgoing::Push { join_ref, topic, event, payload } = push else { return None };
        if payload.borrow().len() < MIN_BYTES {
            return None;
        }
        let encode = |join_ref: &Ref<'_>, payload: &Payload| {
            let mut bytes = Vec::new();
            serializer
                .encode(&Outgoing::Push { join_ref: join_ref.clone(), topic, event, payload }, &mut bytes)
                .ok()?;
            Some(bytes)
        };
        let empty = Payload::empty();
        let suffix = self.0.get_or_init(Box::default)[id.index()].get_or_init(|| {
            let whole = encode(&Ref::NULL, payload)?;
            let mut of_empty = encode(&Ref::NULL, &empty)?;
            let cut = whole.iter().zip(&of_empty).take_while(|(one, other)| one == other).count();
            let kind = if serializer.is_binary(push) { MessageKind::Binary } else { MessageKind::Text };
            let of_payload = EncodedMessage::try_with(kind, |output| output.write_all(&whole[cut..])).ok()?;
            Some(PushSuffix { of_payload, of_empty: of_empty.split_off(cut) })
        });
        let suffix = suffix.as_ref()?;

        // This client's prefix is its own push of `{}`, without the suffix of such a push.
        let empty_push = encode(join_ref, &empty)?;
        let prefix = empty_push.strip_suffix(&suffix.of_empty[..])?.to_vec();
        Some((prefix, suffix.of_payload.clone()))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;
    use wingbeat_phoenix::{DecodeError, EncodeError, Message, Msgpack, RefBuf, V1Json, V2Json};

    use super::*;
    use crate::serializers::Serializers;

    /// A serializer that writes JSON as `V2Json` does, and adds the length of the message at its start or at its end.
    #[derive(Debug)]
    struct WithLength {
        is_first: bool,
    }

    impl Serializer for WithLength {
        fn decode_text<'a>(&self, _: &'a str, _: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
            Err(DecodeError::Kind("text"))
        }

        fn decode_binary<'a>(&self, _: &'a [u8], _: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
            Err(DecodeError::Kind("binary"))
        }

        fn encode(&self, outgoing: &Outgoing<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
            let mut message = Vec::new();
            V2Json.encode(outgoing, &mut message)?;
            let length = format!("{:08}", message.len()).into_bytes();
            output.extend(if self.is_first { [length, message] } else { [message, length] }.concat());
            Ok(())
        }
    }

    #[test]
    fn the_parts_are_the_bytes_of_the_whole_push_or_are_not_used() {
        let payload = &Payload::json(&json!({ "text": "x".repeat(MIN_BYTES) })).unwrap();
        let (table, shared) = (Serializers::default(), SharedPush::default());
        let serializers: [(Arc<dyn Serializer>, bool); 5] = [
            (Arc::new(V1Json), true),
            (Arc::new(V2Json), true),
            (Arc::new(Msgpack), true),
            (Arc::new(WithLength { is_first: true }), false),
            (Arc::new(WithLength { is_first: false }), false),
        ];
        for (serializer, is_shared) in serializers {
            let (id, mut places) = (table.intern(&serializer).unwrap(), Vec::new());
            for join_ref in [1, 12, 12_345].map(RefBuf::from_number) {
                let push = Outgoing::Push { join_ref: join_ref.as_ref(), topic: "room:1", event: "state", payload };
                let Some((prefix, rest)) = shared.encode(id, &*serializer, &push) else { continue };
                let whole = crate::serializers::encode(&*serializer, &push).unwrap();
                // Both frames have a header of four bytes, which begins with the opcode.
                let (whole, rest) = (whole.as_frame(), rest.as_frame());
                assert!(whole[0] == rest[0] && whole[4..] == [&prefix[..], &rest[4..]].concat(), "{serializer:?}");
                places.push(rest.as_ptr());
            }
            assert_eq!(
                places.len() == 3 && places.iter().all(|place| *place == places[0]),
                is_shared,
                "{serializer:?}"
            );
        }
    }
}
