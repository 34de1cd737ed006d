//! The logouts and kicks that this node has learnt of lately. Both are called *removals*.
//!
//! A removal reaches an open connection as an event, in order with broadcasts. But the client loses its access earlier,
//! as soon as this module records the removal. So all code that starts work for a client first calls
//! [`Removals::find`]. This covers a login that was being checked, a connection whose event is still in the inbox, and
//! work that has outlived its connection.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use tokio::sync::futures::Notified;
use tokio::sync::{Notify, watch};
use wingbeat_base::bucket::nanos;

use super::removal::{Removal, RemovalCause};
use super::scope::{Scope, SessionId};
use crate::maps::shrink;
use crate::reason::Reason;

/// How long a removal is remembered. It must outlast a `connect` that is running, which may take 10 s by default.
const KEEP_FOR: Duration = Duration::from_secs(60);

/// The most keys in the table of recent removals, which then takes about 25 MiB. A logout has one key, and a kick has
/// two.
const MAX_KEYS: usize = 1 << 19;

/// For one client: the logouts and kicks up to this time need no further check. The time is in nanoseconds, as
/// [`Removals::note_removal`] returns it.
#[derive(Debug)]
pub(crate) struct CheckedUpTo(AtomicU64);

impl CheckedUpTo {
    #[inline]
    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Records that the logouts and kicks up to `time` have been carried out, or do not concern the client.
    pub(crate) fn advance(&self, time: u64) {
        self.0.fetch_max(time, Ordering::Relaxed);
    }
}

impl Clone for CheckedUpTo {
    fn clone(&self) -> Self {
        Self(self.get().into())
    }
}

/// The recent logouts and kicks that this node knows of, against which it checks clients; see the [module](self).
#[derive(Debug)]
pub(crate) struct Removals {
    started_at: Instant,
    /// Hashes with a random key, because clients choose the topics and could otherwise cause collisions.
    hasher: RandomState,
    recent: RwLock<RecentRemovals>,
    /// The time of the last change of `recent`. A client that was checked since then needs no new check, so most checks
    /// take no lock.
    changed_at: AtomicU64,
    changed: Notify,
    misses: watch::Sender<MissCounts>,
}

/// The kind of messages that a node may have missed. The node does not know which clients they were for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Missed {
    /// Logouts or kicks. They name an id, so they cannot concern a socket without one.
    Removals,
    /// Also broadcasts from SQL. They can concern any client, and only the end of its connection tells it so.
    Broadcasts,
}

/// How often a node has noticed that it may have [missed](Missed) something.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct MissCounts {
    all: u64,
    pub(crate) of_broadcasts: u64,
}

/// The recent removals. Their keys are stored as hashes, so that the memory does not depend on the length of ids and
/// topics.
#[derive(Debug, Default)]
struct RecentRemovals {
    /// The time of the newest removal, by the hash of its key.
    times: HashMap<u64, u64>,
    /// The entries that were added to `times`, the oldest first.
    order: VecDeque<AddedKey>,
    /// The table may lack logouts and kicks up to this time, because the node has forgotten or missed them.
    unknown_until: u64,
}

/// The hash of a `RemovalKey`, and the time of its removal.
#[derive(Debug)]
struct AddedKey {
    time: u64,
    key: u64,
}

#[derive(Hash)]
enum RemovalKey<'a> {
    Logout { id: &'a str },
    SessionLogout { id: &'a str, session: SessionId },
    AnyKick { id: &'a str },
    Kick { id: &'a str, topic: &'a str },
    Revocation { id: &'a str, topic: &'a str },
}

impl Default for Removals {
    fn default() -> Self {
        Self {
            started_at: Instant::now(),
            hasher: RandomState::new(),
            recent: RwLock::default(),
            changed_at: AtomicU64::new(0),
            changed: Notify::new(),
            misses: watch::Sender::default(),
        }
    }
}

impl Removals {
    /// Records a removal. Call this before the removal is posted to the workers, so that a socket that opens meanwhile
    /// finds it in this table. Returns the time of the removal, in nanoseconds since the start. No two removals have
    /// the same time.
    pub(crate) fn note_removal(&self, Removal { id, scope, cause }: &Removal) -> u64 {
        self.change(|recent, time| {
            let mut add = |key: RemovalKey<'_>| recent.add(self.hasher.hash_one(key), time);
            match scope {
                Scope::Everywhere => add(RemovalKey::Logout { id }),
                Scope::Session(session) => add(RemovalKey::SessionLogout { id, session: *session }),
                Scope::Topic(topic) => {
                    add(RemovalKey::AnyKick { id });
                    add(match cause {
                        RemovalCause::Request => RemovalKey::Kick { id, topic },
                        RemovalCause::Revocation => RemovalKey::Revocation { id, topic },
                    });
                }
            }
        })
    }

    /// The node may have missed a removal of any id, so all sockets with an id must log in again.
    pub(crate) fn note_missed(&self, missed: Missed) {
        self.change(|recent, time| recent.unknown_until = time);
        self.misses.send_modify(|counts| {
            counts.all += 1;
            if missed == Missed::Broadcasts {
                counts.of_broadcasts += 1;
            }
        });
    }

    /// A receiver that changes with each call of [`note_missed`](Self::note_missed).
    pub(crate) fn watch_misses(&self) -> watch::Receiver<MissCounts> {
        self.misses.subscribe()
    }

    /// A future that completes when the node next records a removal, or finds that it may have missed one.
    pub(crate) fn changed(&self) -> Notified<'_> {
        self.changed.notified()
    }

    /// Checks that no logout has followed the login of a socket that opens, or that changes its session. The login was
    /// checked at `login_time` or later.
    ///
    /// Call this only after the socket's worker has registered for the socket's id and session, so that later removals
    /// reach the socket.
    pub(crate) fn check_login(&self, id: &str, session: SessionId, login_time: Instant) -> Result<(), StaleLogin> {
        let since = nanos(login_time.saturating_duration_since(self.started_at));
        let recent = self.recent.read();
        if self.has_logout(&recent, id, session, since) {
            return Err(StaleLogin::LoggedOut);
        }
        if recent.unknown_until > since { Err(StaleLogin::Unknown) } else { Ok(()) }
    }

    /// Creates the `CheckedUpTo` of a client that none of the logouts and kicks so far concerns.
    pub(crate) fn up_to_now(&self) -> CheckedUpTo {
        CheckedUpTo(self.changed_at.load(Ordering::Acquire).into())
    }

    /// Returns `Closed` if the client was logged out after `checked`, and `Kicked` or `Revoked` if it was removed from
    /// `topic`. Advances `checked` if no removal concerns the client, so that the next call takes no lock.
    #[inline]
    pub(crate) fn find(
        &self,
        id: Option<&str>,
        session: SessionId,
        topic: Option<&str>,
        checked: &CheckedUpTo,
    ) -> Option<&'static Reason> {
        let id = id?;
        if self.changed_at.load(Ordering::Acquire) == checked.get() {
            return None;
        }
        self.look_up(id, session, topic, checked, None)
    }

    /// As [`find`](Self::find), for work that can outlive its connection, and so is not stopped by the event of a
    /// removal. If the node may have forgotten or missed a removal after `checked`, the client counts as logged out.
    pub(crate) fn find_or_assume(
        &self,
        id: &str,
        session: SessionId,
        topic: &str,
        checked: &CheckedUpTo,
    ) -> Option<&'static Reason> {
        self.look_up(id, session, Some(topic), checked, Some(&Reason::Closed))
    }

    #[cold]
    fn look_up(
        &self,
        id: &str,
        session: SessionId,
        topic: Option<&str>,
        checked: &CheckedUpTo,
        if_unknown: Option<&'static Reason>,
    ) -> Option<&'static Reason> {
        let since = checked.get();
        let recent = self.recent.read();
        let has = |key: RemovalKey<'_>| recent.has_after(self.hasher.hash_one(key), since);
        if self.has_logout(&recent, id, session, since) {
            return Some(&Reason::Closed);
        }
        // The result if the table has no entry: `if_unknown` applies only if the table may be incomplete.
        let assumed = if recent.unknown_until > since { if_unknown } else { None };
        // After a kick from any topic, `checked` must not advance: a later call may ask about that topic.
        if has(RemovalKey::AnyKick { id }) {
            return match topic {
                // A kick is final, so it counts for more than a revocation.
                Some(topic) if has(RemovalKey::Kick { id, topic }) => Some(&Reason::Kicked),
                Some(topic) if has(RemovalKey::Revocation { id, topic }) => Some(&Reason::Revoked),
                _ => assumed,
            };
        }
        if assumed.is_none() {
            checked.advance(self.changed_at.load(Ordering::Acquire));
        }
        assumed
    }

    fn has_logout(&self, recent: &RecentRemovals, id: &str, session: SessionId, since: u64) -> bool {
        let keys = [RemovalKey::Logout { id }, RemovalKey::SessionLogout { id, session }];
        !recent.times.is_empty() && keys.iter().any(|key| recent.has_after(self.hasher.hash_one(key), since))
    }

    /// Calls `change` with the table and a new, unique time, and wakes the tasks that wait. Returns that time.
    fn change(&self, change: impl FnOnce(&mut RecentRemovals, u64)) -> u64 {
        let mut recent = self.recent.write();
        let time = nanos(self.started_at.elapsed()).max(self.changed_at.load(Ordering::Relaxed) + 1);
        change(&mut recent, time);
        self.changed_at.store(time, Ordering::Release);
        drop(recent);
        self.changed.notify_waiters();
        time
    }
}

/// Why a login that the application has accepted does not count.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum StaleLogin {
    LoggedOut,
    /// The node has forgotten or missed removals since the login.
    Unknown,
}

impl RecentRemovals {
    fn has_after(&self, key: u64, since: u64) -> bool {
        self.times.get(&key).is_some_and(|time| *time > since)
    }

    /// Adds a key, after forgetting the entries that are too old or leave no space for it.
    fn add(&mut self, key: u64, now: u64) {
        while let Some(&AddedKey { time, key: oldest }) = self.order.front()
            && (self.order.len() == MAX_KEYS || time + nanos(KEEP_FOR) < now)
        {
            self.order.pop_front();
            self.unknown_until = self.unknown_until.max(time);
            // Keep the key if a newer removal has added it again.
            if !self.has_after(oldest, time) {
                self.times.remove(&oldest);
            }
        }
        shrink(&mut self.times);
        if self.order.capacity() > 4 * self.order.len() + 64 {
            self.order.shrink_to_fit();
        }
        self.order.push_back(AddedKey { time: now, key });
        self.times.insert(key, now);
    }
}

#[cfg(test)]
mod tests {
    use super::super::RevocationKey;
    use super::*;

    fn removal(id: &str, topic: Option<&str>) -> Removal {
        Removal { cause: RemovalCause::Request, ..RevocationKey::new(id, topic).to_removal() }
    }

    #[test]
    fn a_kick_counts_for_more_than_an_earlier_or_a_later_revocation() {
        let removals = Removals::default();
        let checked = removals.up_to_now();
        let revocation = RevocationKey::new("ada", Some("a")).to_removal();
        let kick = removal("ada", Some("a"));
        for (removal, reason) in
            [(&revocation, Reason::Revoked), (&kick, Reason::Kicked), (&revocation, Reason::Kicked)]
        {
            removals.note_removal(removal);
            assert_eq!(removals.find(Some("ada"), SessionId::NONE, Some("a"), &checked), Some(&reason));
        }
    }

    #[test]
    fn a_kick_holds_in_its_topic_until_it_is_carried_out() {
        let removals = Removals::default();
        let checked = removals.up_to_now();
        let find = || ["b", "a"].map(|topic| removals.find(Some("ada"), SessionId::NONE, Some(topic), &checked));
        removals.note_removal(&removal("bob", None));
        assert_eq!(find(), [None, None]);
        let time = removals.note_removal(&removal("ada", Some("a")));
        assert_eq!([find(), find()], [[None, Some(&Reason::Kicked)]; 2]);
        checked.advance(time);
        assert_eq!(find(), [None, None]);
        removals.note_removal(&removal("ada", None));
        assert_eq!(find(), [Some(&Reason::Closed); 2]);
    }

    #[test]
    fn the_logout_of_a_session_concerns_no_other_session_or_user() {
        let removals = Removals::default();
        let checked = removals.up_to_now();
        removals.note_removal(&RevocationKey::of_session("ada", SessionId::of(Some("phone"))).to_removal());
        for row @ (id, session, is_logged_out) in [
            ("ada", Some("phone"), true),
            ("ada", Some("tv"), false),
            ("ada", None, false),
            ("bob", Some("phone"), false),
        ] {
            let session = SessionId::of(session);
            assert_eq!(removals.find(Some(id), session, None, &checked.clone()).is_some(), is_logged_out, "{row:?}");
            assert_eq!(removals.check_login(id, session, removals.started_at).is_err(), is_logged_out, "{row:?}");
        }
    }

    #[test]
    fn a_full_memory_lets_nobody_through() {
        let removals = Removals::default();
        let (before, checked) = (removals.started_at, removals.up_to_now());
        let log_in = |at| ["ada", "bob"].map(|id| removals.check_login(id, SessionId::NONE, at));
        removals.note_removal(&removal("ada", None));
        assert_eq!(log_in(before), [Err(StaleLogin::LoggedOut), Ok(())]);
        removals.change(|recent, time| (0..MAX_KEYS).for_each(|_| recent.add(0, time)));
        assert_eq!(removals.recent.read().order.len(), MAX_KEYS);
        assert_eq!(log_in(before), [Err(StaleLogin::Unknown), Err(StaleLogin::Unknown)]);
        assert_eq!(
            [(); 2].map(|()| removals.find_or_assume("ada", SessionId::NONE, "a", &checked)),
            [Some(&Reason::Closed); 2]
        );
        assert_eq!(log_in(Instant::now()), [Ok(()), Ok(())]);
    }

    #[test]
    fn an_old_removal_is_forgotten_but_not_its_repetition() {
        let mut recent = RecentRemovals::default();
        [(1, 10), (2, 20), (1, 30), (3, 21 + nanos(KEEP_FOR))].into_iter().for_each(|(key, at)| recent.add(key, at));
        assert_eq!(([1, 2, 3].map(|key| recent.has_after(key, 0)), recent.unknown_until), ([true, false, true], 20));
    }
}
