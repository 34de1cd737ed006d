//! Decides what happens to messages for a peer that reads too slowly.
//!
//! An application sets [`WhenFull`] for a whole connection, and channels set a [`Shedding`] for a group of messages.
//! Both become a [`DropPolicy`], which the output queue applies.

/// What the server does with a message when a slow client's [output queue](crate::SocketOptions::with_max_output) is
/// full.
///
/// The server can drop only messages that it hasn't started writing and that come from outside the connection's
/// handler: from [`Turn::send_to`](crate::workers::Turn::send_to), [`Turn::send_many`](crate::workers::Turn::send_many)
/// or [`ConnectionHandle::send`](crate::ConnectionHandle::send). Dropping messages doesn't break compression.
///
/// The server never drops Pongs, Close frames, or messages sent with the handler's [`Context`](crate::Context) or with
/// [`ConnectionHandle::reply`](crate::ConnectionHandle::reply). If it can't make space for one of these, it closes the
/// connection with 1013.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum WhenFull {
    /// Closes the connection with 1013, so the client never misses a message without noticing and can reconnect.
    #[default]
    Close,
    /// Drops the new message. Queued messages are still delivered.
    DropNewest,
    /// Drops the oldest queued messages to make space for the new one.
    DropOldest,
}

/// What happens to the messages of a group if the peer does not read, see
/// [`Turn::send_many_shed`](crate::workers::Turn::send_many_shed).
///
/// The server drops a message only if none of it is written yet. These limits apply to each group of a connection.
/// The limits of [`SocketOptions::with_max_output`](crate::SocketOptions::with_max_output) apply to the
/// connection as a whole. If these leave no space for a new message, the server drops messages of any group, first
/// those that have waited longest. If the new message itself has [`WhenShed::DropNewest`], it is dropped instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shedding {
    /// Which messages are dropped.
    pub when_shed: WhenShed,
    /// The maximum number of queued messages of the group.
    pub max_messages: usize,
    /// The maximum number of queued bytes of the group, including frame headers. A larger message is still queued if it
    /// is the only one of its group.
    pub max_bytes: usize,
}

/// Which messages of a group are dropped if there is no space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WhenShed {
    /// The messages that have waited longest.
    DropOldest,
    /// The new message.
    DropNewest,
    /// The queued message with the same key, even if there is space, because the new one replaces it. Beyond the
    /// limits, also the messages that have waited longest.
    LatestByKey(u64),
}

/// Whether a message may be dropped if its peer does not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DropPolicy {
    /// The message is never dropped.
    Keep,
    /// The message is never dropped, and its sender waits until there is space. While little is queued, such a message
    /// is accepted whatever its size.
    Await,
    /// The message may be dropped while it is queued. Messages of one group share limits. Group 0 stands for messages
    /// without a group, to which only the connection's limits apply.
    Drop { group: u32, shedding: Shedding },
}

impl From<WhenFull> for DropPolicy {
    fn from(when_full: WhenFull) -> Self {
        let when_shed = match when_full {
            WhenFull::Close => return Self::Keep,
            WhenFull::DropNewest => WhenShed::DropNewest,
            WhenFull::DropOldest => WhenShed::DropOldest,
        };
        Self::Drop { group: 0, shedding: Shedding { when_shed, max_messages: usize::MAX, max_bytes: usize::MAX } }
    }
}

/// The limits of an output queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OutputLimits {
    pub(crate) max_bytes: usize,
    pub(crate) max_messages: usize,
}

/// Whether a new message gets space in the output queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SpaceVerdict {
    Taken,
    /// There was no space, so the message was dropped, as its policy allows.
    Dropped,
    /// There is no space, and the message must not be dropped.
    Full,
}

/// How many messages of one group (see [`Shedding`]) were dropped. Group 0 stands for messages without a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DroppedMessages {
    pub(crate) group: u32,
    pub(crate) messages: u64,
}
