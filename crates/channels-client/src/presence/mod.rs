//! Follows who is present in a channel's topic, and calls the application's callbacks for changes. No lock is held
//! during a callback, because the callback may list the presences or set other callbacks.

mod state;

use std::fmt;
use std::sync::{Arc, Mutex};

pub use self::state::{Entry, Meta, Presences};
use self::state::{KeyChange, PresenceMirror, StatePayload};
use crate::callback::call;
use crate::channel::Channel;
use crate::listeners::ChannelListener;
use crate::lock::lock;
use crate::queue::ReceivedEvent;
use crate::system::{MaybeSend, Sendable};

/// Keeps a list of who is present in a channel's topic. The server must track presence in that topic.
///
/// ```no_run
/// # use serde_json::json;
/// # async fn example(socket: wingbeat_channels_client::Socket) -> Result<(), wingbeat_channels_client::PushError> {
/// use wingbeat_channels_client::Presence;
///
/// let channel = socket.channel("chat:lobby", json!({}));
/// let presence = Presence::new(&channel); // before the join
/// presence.on_sync(|presences| println!("{} are here", presences.len()));
/// channel.join().await?;
/// # Ok(())
/// # }
/// ```
///
/// A `Presence` keeps its channel joined. It has one callback of each kind, so setting a callback replaces the previous
/// one. After a [revocation](crate::ChannelError::Revoked), the list is empty until the server sends a new one.
#[derive(Clone)]
pub struct Presence {
    _channel: Channel,
    inner: Arc<PresenceInner>,
}

type OnPresenceJoin = Box<dyn FnMut(&str, Option<&Entry>, &Entry) + Send>;
type OnPresenceLeave = Box<dyn FnMut(&str, &Entry, &Entry) + Send>;
type OnPresenceSync = Box<dyn FnMut(&Presences) + Send>;

#[derive(Default)]
struct PresenceInner {
    tracker: Mutex<PresenceMirror>,
    on_join: Mutex<Option<OnPresenceJoin>>,
    on_leave: Mutex<Option<OnPresenceLeave>>,
    on_sync: Mutex<Option<OnPresenceSync>>,
}

impl Presence {
    /// Starts tracking the presence list of `channel`. Call this before [`Channel::join`], because the server sends the
    /// list right after the join.
    #[must_use]
    pub fn new(channel: &Channel) -> Self {
        Self::with_events(channel, "presence_state", "presence_diff")
    }

    /// Like [`new`](Self::new), but for servers that use other names for the events `presence_state` and
    /// `presence_diff`.
    #[must_use]
    pub fn with_events(channel: &Channel, state: &str, diff: &str) -> Self {
        let inner = Arc::new(PresenceInner::default());
        let for_state = inner.clone();
        let for_diff = inner.clone();
        channel.listen(state, move |received| for_state.handle_state(received));
        channel.listen(diff, move |received| for_diff.handle_diff(received));
        let for_revocation = inner.clone();
        channel.add_listener(ChannelListener::Revocation(Box::new(move || for_revocation.handle_revocation())));
        Self { _channel: channel.clone(), inner }
    }

    /// Returns who is present now, by key. The result is a snapshot that never changes. If you hold on to it, the next
    /// change has to copy the list.
    #[must_use]
    pub fn list(&self) -> Arc<Presences> {
        lock(&self.inner.tracker).presences.clone()
    }

    /// Calls `callback` for each key that gains metas. It receives the key, the key's previous entry if there was one,
    /// and an entry with only the new metas.
    pub fn on_join(&self, callback: impl FnMut(&str, Option<&Entry>, &Entry) + MaybeSend + 'static) {
        let mut callback = Sendable::new(callback);
        *lock(&self.inner.on_join) = Some(Box::new(move |key, before, joined| callback(key, before, joined)));
    }

    /// Calls `callback` for each key that loses metas. It receives the key, an entry with the remaining metas (which
    /// may be empty), and an entry with the removed ones.
    pub fn on_leave(&self, callback: impl FnMut(&str, &Entry, &Entry) + MaybeSend + 'static) {
        let mut callback = Sendable::new(callback);
        *lock(&self.inner.on_leave) = Some(Box::new(move |key, remaining, left| callback(key, remaining, left)));
    }

    /// Calls `callback` once after each change, with everybody who is present.
    pub fn on_sync(&self, callback: impl FnMut(&Presences) + MaybeSend + 'static) {
        let mut callback = Sendable::new(callback);
        *lock(&self.inner.on_sync) = Some(Box::new(move |presences| callback(presences)));
    }
}

impl PresenceInner {
    fn handle_state(&self, received: &ReceivedEvent<'_>) {
        match received.payload.parse() {
            Ok(StatePayload(state)) => {
                let changes = lock(&self.tracker).handle_state(state, received.join_ref);
                self.notify(changes);
            }
            Err(error) => tracing::debug!(error = error.outline(), "skipped a malformed presence_state"),
        }
    }

    /// Empties the list, because the next token may lack the permission to see it, and then no new list arrives.
    fn handle_revocation(&self) {
        let changes = lock(&self.tracker).handle_state(Presences::new(), None);
        self.notify(changes);
    }

    fn handle_diff(&self, received: &ReceivedEvent<'_>) {
        // Discard a diff that arrives before the reply to the join. The server sent it to an earlier channel of this
        // topic, and the diffs that followed it are missing, so applying it could bring back a presence that has left.
        if received.is_early {
            return;
        }
        match received.payload.parse() {
            Ok(diff) => {
                let changes = lock(&self.tracker).handle_diff(diff, received.join_ref);
                if let Some(changes) = changes {
                    self.notify(changes);
                }
            }
            Err(error) => tracing::debug!(error = error.outline(), "skipped a malformed presence_diff"),
        }
    }

    /// Calls the callbacks for `changes`. The lock of `tracker` is not held during a callback, so callbacks may call
    /// [`Presence::list`].
    fn notify(&self, changes: Vec<KeyChange>) {
        for change in changes {
            match change {
                KeyChange::Joined(key, before, joined) => {
                    call_slot(&self.on_join, |callback| callback(&key, before.as_deref(), &joined));
                }
                KeyChange::Left(key, left, gone) => call_slot(&self.on_leave, |callback| callback(&key, &left, &gone)),
            }
        }
        call_slot(&self.on_sync, |callback| {
            let presences = lock(&self.tracker).presences.clone();
            callback(&presences);
        });
    }
}

/// Calls the callback, if there is one. The slot is empty during the call, so the callback may set another one.
fn call_slot<T>(slot: &Mutex<Option<T>>, notify: impl FnOnce(&mut T)) {
    let Some(mut callback) = lock(slot).take() else { return };
    call(|| notify(&mut callback));
    lock(slot).get_or_insert(callback);
}

impl fmt::Debug for Presence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Presence").field("presences", &self.list().len()).finish_non_exhaustive()
    }
}
