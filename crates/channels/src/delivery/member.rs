//! The data that the registry stores for each member of a topic.

use std::num::NonZeroU8;
use std::ops::RangeInclusive;

use wingbeat_transport::workers::ConnectionId;

use crate::serializers::SerializerId;

/// Each channel of a connection has an instance number; this number stands for the socket itself. A socket is
/// registered as a member of the topic whose name is the socket's id, so that logouts and kicks reach it.
pub(crate) const SOCKET: u32 = 0;

/// Identifies one channel of a connection, or the socket itself if `instance` is [`SOCKET`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct MemberId {
    pub(crate) connection: ConnectionId,
    pub(crate) instance: u32,
}

impl MemberId {
    /// The ids of all channels that `connection` can have.
    pub(crate) fn channels_of(connection: ConnectionId) -> RangeInclusive<Self> {
        Self { connection, instance: SOCKET + 1 }..=Self { connection, instance: u32::MAX }
    }
}

/// A receiver of broadcasts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Member {
    pub(crate) id: MemberId,
    pub(crate) serializer: SerializerId,
    pub(crate) lane: DeliveryLane,
    /// The size of the last presence list that the client got. Only a member that has one may skip presence diffs.
    pub(crate) list: Option<ListSize>,
}

impl Member {
    pub(crate) fn new(id: MemberId, serializer: SerializerId, lane: DeliveryLane) -> Self {
        Self { id, serializer, lane, list: None }
    }
}

/// The size of a presence list, rounded up to a power of two so that it fits into the spare byte of a [`Member`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct ListSize(NonZeroU8);

impl ListSize {
    pub(crate) fn new(bytes: usize) -> Self {
        Self(NonZeroU8::MIN.saturating_add(bytes.max(1).ilog2() as u8))
    }

    pub(super) fn bytes(self) -> usize {
        1 << self.0.get()
    }
}

/// The number of the rules by which broadcasts reach a member: which events are intercepted, withheld, or dropped for a
/// slow client. The registry stores the rules once, because many members share them. [`FAST`](Self::FAST) stands for no
/// rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DeliveryLane(pub(super) u16);

impl DeliveryLane {
    /// All broadcasts go directly to the connection.
    pub(crate) const FAST: Self = Self(0);
    /// No broadcast reaches the member.
    pub(super) const MUTED: Self = Self(u16::MAX);
}

/// There may be millions of members, so their size matters.
const _: () = assert!(size_of::<Member>() <= 20);
