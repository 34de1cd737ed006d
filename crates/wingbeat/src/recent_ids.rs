//! Remembers the IDs of each user's latest messages, so that a retry does not send a message twice.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::{fmt, mem};

use parking_lot::Mutex;

const MAX_ID_BYTES: usize = 64;
const MAX_IDS_PER_USER: usize = 128;
/// The capacity of each of the two tables of users.
const MAX_USERS: usize = 10_000;

/// Detects retried messages by remembering the IDs of each user's latest messages.
///
/// ```
/// use wingbeat::RecentIds;
/// use wingbeat::prelude::*;
///
/// # fn example(cx: &Context<impl Channel<Socket: Socket<State = RecentIds>>>, user: &str, id: &str) -> Outcome {
/// let said = json!({ "id": id, "from": user, "text": "Hello" });
/// match cx.state().once(user, id, || cx.try_broadcast("said", said)) {
///     Ok(()) => Outcome::ok(json!({})),
///     Err(error) => Outcome::reason(error),
/// }
/// # }
/// ```
///
/// A client that receives no reply can't tell whether its message arrived, so it sends the message again with the same
/// random ID, as the browser client's `SendQueue` does. Keep one `RecentIds` in your [application's
/// state](crate::Endpoint::with_state), and handle such messages with [`once`](Self::once).
///
/// # Limits
/// This type remembers the last 128 IDs for each of at least the 10,000 most recently active users, in less than 25
/// MiB. The IDs don't survive a restart and aren't shared between nodes, so include the ID in the broadcast and have
/// clients skip duplicates from the same user. If you store messages in a database, use a unique index on the user and
/// the ID instead.
#[derive(Default)]
pub struct RecentIds {
    /// Only hashes are stored. The hasher has a random key, so a client cannot choose colliding names or IDs.
    hasher: RandomState,
    users: Mutex<ActiveUsers>,
}

/// The error returned by [`RecentIds::once`]. The message's ID isn't remembered.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnceError<E> {
    /// The client's ID is empty, or longer than 64 bytes.
    InvalidId {
        /// The length of the ID.
        bytes: usize,
    },
    /// The closure returned this error.
    Failed(E),
}

/// The hashes of one user's IDs, oldest first.
type UserIds = Arc<Mutex<VecDeque<u64>>>;

/// Each message moves its user to `newer`. When that table is full, it replaces `older`.
#[derive(Default)]
struct ActiveUsers {
    newer: HashMap<u64, UserIds>,
    older: HashMap<u64, UserIds>,
}

impl RecentIds {
    /// Creates an empty set.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Calls `send`, unless it has recently succeeded for this `user` and `id`. Returns `Ok` in both cases.
    ///
    /// A retry can arrive on a new connection while `send` is still running, so other calls for the same user wait for
    /// its result. `send` must therefore neither block nor call `once`.
    ///
    /// # Errors
    /// Returns an error if `id` is empty or longer than 64 bytes, or if `send` fails. A retry then calls `send` again.
    pub fn once<E>(&self, user: &str, id: &str, send: impl FnOnce() -> Result<(), E>) -> Result<(), OnceError<E>> {
        if !(1..=MAX_ID_BYTES).contains(&id.len()) {
            return Err(OnceError::InvalidId { bytes: id.len() });
        }
        let id = self.hasher.hash_one(id);
        let ids = self.users.lock().touch(self.hasher.hash_one(user));
        let mut ids = ids.lock();
        if ids.contains(&id) {
            return Ok(());
        }
        send().map_err(OnceError::Failed)?;
        if ids.len() == MAX_IDS_PER_USER {
            ids.pop_front();
        }
        ids.push_back(id);
        Ok(())
    }
}

impl fmt::Debug for RecentIds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecentIds").finish_non_exhaustive()
    }
}

impl<E: fmt::Display> fmt::Display for OnceError<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InvalidId { bytes } => write!(f, "expected a message ID of 1 to {MAX_ID_BYTES} bytes, found {bytes}"),
            Self::Failed(error) => error.fmt(f),
        }
    }
}

impl<E: fmt::Debug + fmt::Display> std::error::Error for OnceError<E> {}

impl ActiveUsers {
    /// Marks `user` as active, and returns the user's IDs.
    fn touch(&mut self, user: u64) -> UserIds {
        if let Some(ids) = self.newer.get(&user) {
            return ids.clone();
        }
        let ids = self.older.remove(&user).unwrap_or_default();
        if self.newer.len() == MAX_USERS {
            self.older = mem::take(&mut self.newer);
        }
        self.newer.insert(user, ids.clone());
        ids
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::thread;

    use super::*;

    /// Whether the message is sent.
    fn sends(recent: &RecentIds, user: impl fmt::Display, id: impl fmt::Display) -> bool {
        let mut is_sent = false;
        let send = || {
            is_sent = true;
            Ok::<(), ()>(())
        };
        recent.once(&user.to_string(), &id.to_string(), send).unwrap();
        is_sent
    }

    #[test]
    fn each_id_of_each_user_is_sent_once() {
        let recent = RecentIds::new();
        let messages = [("ada", "1"), ("ada", "2"), ("bob", "1"), ("ad", "a1")];
        assert_eq!(messages.map(|(user, id)| sends(&recent, user, id)), [true; 4]);
        assert_eq!(messages.map(|(user, id)| sends(&recent, user, id)), [false; 4]);
    }

    #[test]
    fn a_message_that_failed_or_panicked_is_not_seen() {
        let recent = RecentIds::new();
        assert_eq!(recent.once("ada", "1", || Err("busy")), Err(OnceError::Failed("busy")));
        assert!(catch_unwind(AssertUnwindSafe(|| recent.once::<()>("ada", "1", || panic!("a bug")))).is_err());
        assert!(sends(&recent, "ada", "1"));
    }

    #[test]
    fn an_id_has_1_to_64_bytes() {
        let recent = RecentIds::new();
        for bytes in [0, 65] {
            let error = recent.once::<String>("ada", &"x".repeat(bytes), || unreachable!()).unwrap_err();
            assert_eq!(error.to_string(), format!("expected a message ID of 1 to 64 bytes, found {bytes}"));
        }
        assert!(sends(&recent, "ada", "x".repeat(64)));
    }

    #[test]
    fn a_flood_displaces_only_the_senders_own_ids() {
        let recent = RecentIds::new();
        assert!(sends(&recent, "ada", 0));
        assert!((0..1000).all(|id| sends(&recent, "bob", id)));
        assert!(!sends(&recent, "ada", 0));
        assert!(!sends(&recent, "bob", 1000 - MAX_IDS_PER_USER));
        assert!(sends(&recent, "bob", 999 - MAX_IDS_PER_USER));
    }

    #[test]
    fn the_most_recently_active_users_stay_and_their_number_is_limited() {
        let recent = RecentIds::new();
        assert!(sends(&recent, "ada", 0));
        for user in 1..5 * MAX_USERS {
            assert!(sends(&recent, user, 0));
            if user % (MAX_USERS - 1) == 0 {
                assert!(!sends(&recent, "ada", 0), "after user {user}");
            }
            let users = recent.users.lock();
            assert!(users.newer.len() + users.older.len() <= 2 * MAX_USERS);
        }
    }

    #[test]
    fn simultaneous_retries_succeed_exactly_once_although_the_first_attempt_fails() {
        let recent = RecentIds::new();
        let attempts = AtomicUsize::new(0);
        let send = || {
            let is_first = attempts.fetch_add(1, Ordering::Relaxed) == 0;
            thread::yield_now();
            if is_first { Err(()) } else { Ok(()) }
        };
        thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| recent.once("ada", "1", send));
            }
        });
        assert_eq!(attempts.into_inner(), 2);
    }
}
