//! Remembers logouts, for work that began before them and ends later: a `connect` that waits, and a task that replies.
//! At a limit, the oldest entry is forgotten.

use std::cell::RefCell;
use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;
use wingbeat_phoenix::{Topic, events};
use wingbeat_transport::ConnectionId;

use crate::delivery::MemberId;

/// How long, and for how many ids, a `disconnect` is remembered. By default, `connect` may take 10 s.
const KEEP_FOR: Duration = Duration::from_secs(60);
const MAX_DISCONNECTS: usize = 1 << 14;

/// How many dismissed channels of one connection are remembered.
const MAX_DISMISSED: usize = 256;

/// The ids that were disconnected on this node lately.
#[derive(Default)]
pub(crate) struct Disconnects {
    recent: Mutex<VecDeque<(Instant, Topic)>>,
    /// When the node last noticed that it has fallen behind the shared log, and may have missed a `disconnect` of any id.
    missed_at: watch::Sender<Option<Instant>>,
}

impl Disconnects {
    /// Remembers a broadcast if it is a `disconnect`. Call this before the workers are told. A socket that opens
    /// meanwhile then finds it here.
    #[inline]
    pub(crate) fn note(&self, topic: &Topic, event: &str) {
        if event == events::DISCONNECT {
            self.add(topic);
        }
    }

    #[cold]
    fn add(&self, id: &Topic) {
        let (mut recent, now) = (self.recent.lock(), Instant::now());
        while recent.len() == MAX_DISCONNECTS || recent.front().is_some_and(|(at, _)| *at + KEEP_FOR < now) {
            recent.pop_front();
        }
        recent.push_back((now, id.clone()));
    }

    pub(crate) fn has_since(&self, id: &str, since: Instant) -> bool {
        let recent = self.recent.lock();
        recent.iter().rev().take_while(|(at, _)| *at > since).any(|(_, other)| **other == *id)
    }

    /// The node has fallen behind the shared log.
    pub(crate) fn note_missed(&self) {
        self.missed_at.send_replace(Some(Instant::now()));
    }

    pub(crate) fn has_missed_since(&self, since: Instant) -> bool {
        self.missed_at.borrow().is_some_and(|at| at > since)
    }

    /// Follows the time of the last [`note_missed`](Self::note_missed).
    pub(crate) fn watch_missed(&self) -> watch::Receiver<Option<Instant>> {
        self.missed_at.subscribe()
    }
}

/// The channels of one worker that were kicked or have expired, as instances by connection.
#[derive(Default)]
pub(super) struct Dismissals(RefCell<HashMap<ConnectionId, VecDeque<u32>>>);

impl Dismissals {
    pub(super) fn note(&self, channel: MemberId) {
        let mut dismissed = self.0.borrow_mut();
        let instances = dismissed.entry(channel.connection).or_default();
        if instances.len() == MAX_DISMISSED {
            instances.pop_front();
        }
        instances.push_back(channel.instance);
    }

    pub(super) fn contains(&self, channel: MemberId) -> bool {
        self.0.borrow().get(&channel.connection).is_some_and(|instances| instances.contains(&channel.instance))
    }

    /// The connection has ended.
    pub(super) fn forget(&self, connection: ConnectionId) {
        self.0.borrow_mut().remove(&connection);
    }
}
