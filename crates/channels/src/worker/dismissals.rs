//! The channels of one worker that were kicked or have expired. A task may reply for such a channel at any later time,
//! and the client must not get that reply.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};

use wingbeat_transport::workers::ConnectionId;

use crate::delivery::MemberId;

/// How many kicked or expired channels of one connection are remembered. They take 40 KiB.
const MAX_DISMISSED: usize = 4_096;

/// The instance numbers of the kicked or expired channels, by connection.
#[derive(Default)]
pub(super) struct Dismissals(RefCell<HashMap<ConnectionId, HashSet<u32>>>);

impl Dismissals {
    /// Remembers that `channel` was kicked or has expired. Returns `false` if its connection has [`MAX_DISMISSED`] such
    /// channels already.
    pub(super) fn note_dismissed(&self, channel: MemberId) -> bool {
        let mut dismissed = self.0.borrow_mut();
        let instances = dismissed.entry(channel.connection).or_default();
        let has_space = instances.len() < MAX_DISMISSED;
        if has_space {
            instances.insert(channel.instance);
        }
        has_space
    }

    pub(super) fn contains(&self, channel: MemberId) -> bool {
        self.0.borrow().get(&channel.connection).is_some_and(|instances| instances.contains(&channel.instance))
    }

    /// Forgets the channels of a connection that has ended.
    pub(super) fn forget(&self, connection: ConnectionId) {
        self.0.borrow_mut().remove(&connection);
    }
}
