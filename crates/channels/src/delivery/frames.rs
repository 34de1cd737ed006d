//! The frames of a broadcast, one for each serializer. Each is encoded once, by the first worker that needs it.

use std::sync::OnceLock;

use wingbeat_transport::EncodedMessage;

use crate::serializers::{MAX_SERIALIZERS, SerializerId};

/// An encoded broadcast; `None` if the serializer cannot encode the message.
type BroadcastFrame = Option<EncodedMessage>;

/// The encoded frames of one broadcast. Most broadcasts need one serializer, so the first frame is stored inline. The
/// frames of further serializers are in a separate allocation.
#[derive(Default)]
pub(super) struct BroadcastFrames {
    first: OnceLock<(SerializerId, BroadcastFrame)>,
    others: OnceLock<Box<[OnceLock<BroadcastFrame>; MAX_SERIALIZERS]>>,
}

impl BroadcastFrames {
    /// The frame of this serializer. If there is none yet, `encode` creates it.
    pub(super) fn get_or_encode(
        &self,
        id: SerializerId,
        encode: impl Fn() -> BroadcastFrame,
    ) -> Option<&EncodedMessage> {
        let (first, frame) = self.first.get_or_init(|| (id, encode()));
        let frame =
            if *first == id { frame } else { self.others.get_or_init(Box::default)[id.index()].get_or_init(encode) };
        frame.as_ref()
    }
}
