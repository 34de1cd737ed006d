//! Counts the sockets of each user on this node. This is all that workers do for online reports.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use wingbeat_base::warn_throttled;

use crate::presence::PresenceKey;

/// The longest user id that is reported, in bytes. An id must fit into a message between nodes.
const MAX_ID_BYTES: usize = 1_024;

/// The number of open sockets of each user on this node.
#[derive(Default)]
pub(crate) struct Sockets(Mutex<Counts>);

#[derive(Default)]
struct Counts {
    open: HashMap<PresenceKey, usize>,
    /// The users whose first socket has opened (`true`), or whose last one has closed, since this was last taken.
    changes: HashMap<PresenceKey, bool>,
}

/// A guard that counts one socket of a user until it is dropped. It is boxed, so that its field takes little space in
/// sockets that are not counted.
pub(crate) struct OnlineSocket(Box<(Arc<Sockets>, PresenceKey)>);

impl Sockets {
    /// Counts a socket of the user `id` until the result is dropped. `None` if the id is too long.
    pub(crate) fn count(self: &Arc<Self>, id: &str) -> Option<OnlineSocket> {
        if id.len() > MAX_ID_BYTES {
            warn_throttled!(bytes = id.len(), max = MAX_ID_BYTES, "a socket's id is too long for online reports");
            return None;
        }
        let id = PresenceKey::from(id);
        let mut counts = self.0.lock();
        let count = counts.open.entry(id.clone()).or_insert(0);
        *count += 1;
        if *count == 1 {
            counts.changes.insert(id.clone(), true);
        }
        Some(OnlineSocket(Box::new((self.clone(), id))))
    }

    pub(super) fn take_changes(&self) -> HashMap<PresenceKey, bool> {
        std::mem::take(&mut self.0.lock().changes)
    }
}

impl Drop for OnlineSocket {
    fn drop(&mut self) {
        let (sockets, id) = &*self.0;
        let mut counts = sockets.0.lock();
        if let Some(count) = counts.open.get_mut(id)
            && *count > 1
        {
            *count -= 1;
        } else {
            counts.open.remove(id);
            counts.changes.insert(id.clone(), false);
        }
    }
}
