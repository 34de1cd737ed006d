//! The users who have come online or gone offline, but have no report queued in the ledger yet. Every node tracks these
//! users, so that a node that begins to report knows what has changed since the previous reporting node stopped.
//!
//! A user stays in the list until the queue has space for the report. So a full queue can hide a short time online or
//! offline, but the last report of each user is correct.

use std::collections::HashMap;
use std::time::Duration;

use wingbeat_base::LogThrottle;

use super::change::ChangeRecord;
use super::connected::{ConnectedUsers, UserMovement};
use super::copies::{LedgerEffect, LedgerReplica};
use super::ledger::{LedgerEntry, ReportLedger};
use super::link::TICK;
use crate::presence::PresenceKey;

/// How long a node remembers a user who came online and left again before the report could be queued, and how many such
/// users it remembers.
const VISIT_KEPT_FOR: Duration = Duration::from_secs(60);
const MAX_VISITS: usize = 32_768;

const WARN_EVERY: Duration = Duration::from_secs(60);

/// The users who have come online or gone offline, and for whom no report is queued yet; see the [module](self).
pub(super) struct Differences {
    offline_after: Duration,
    /// Users who have come online, each with the time until which that is still reported even if the user has left
    /// again.
    arrivals: HashMap<PresenceKey, Duration>,
    /// Users without a socket, each with the time from which the user counts as offline.
    departures: HashMap<PresenceKey, Duration>,
    full_log: LogThrottle,
}

impl Differences {
    pub(super) fn new(offline_after: Duration) -> Self {
        // Add two ticks: when a user reconnects, the user's node takes up to one tick to send that change, and this
        // node takes another to handle it.
        let offline_after = offline_after.saturating_add(2 * TICK);
        Self {
            offline_after,
            arrivals: HashMap::new(),
            departures: HashMap::new(),
            full_log: LogThrottle::new(WARN_EVERY),
        }
    }

    pub(super) fn handle_movement(
        &mut self,
        movement: UserMovement,
        connected: &ConnectedUsers,
        ledger: &ReportLedger,
        now: Duration,
    ) {
        let UserMovement { id, has_come } = movement;
        let is_connected = connected.has(&id);
        if (has_come || is_connected) && !ledger.is_online(&id) {
            let until = if has_come && self.arrivals.len() < MAX_VISITS { now + VISIT_KEPT_FOR } else { now };
            self.arrivals.entry(id.clone()).and_modify(|kept| *kept = until.max(*kept)).or_insert(until);
        }
        if is_connected {
            self.departures.remove(&id);
        } else {
            self.departures.insert(id, now.saturating_add(self.offline_after));
        }
    }

    pub(super) fn arrivals(&self) -> impl Iterator<Item = PresenceKey> {
        self.arrivals.keys().cloned()
    }

    /// Forgets the newly online users whose report another node has queued, or may have queued.
    pub(super) fn handle_effect(&mut self, effect: &LedgerEffect) {
        match effect {
            LedgerEffect::None | LedgerEffect::Arrived(_) | LedgerEffect::Replaced { is_first: true, .. } => {}
            LedgerEffect::Updated(online) => online.iter().for_each(|id| _ = self.arrivals.remove(id)),
            LedgerEffect::Replaced { is_first: false, .. } => self.arrivals.clear(),
        }
    }

    /// Finds all users who are connected but not reported online, or the reverse. Call this when this node begins to
    /// report who is online.
    pub(super) fn find_all(&mut self, connected: &ConnectedUsers, ledger: &ReportLedger, now: Duration) {
        for id in connected.ids().filter(|id| !ledger.is_online(id)) {
            self.arrivals.entry(id.clone()).or_insert(now);
        }
        for id in ledger.online().filter(|id| !connected.has(id)) {
            self.departures.entry(id.clone()).or_insert(now.saturating_add(self.offline_after));
        }
    }

    /// Forgets the users who no longer need a report.
    pub(super) fn prune(&mut self, connected: &ConnectedUsers, ledger: &ReportLedger, now: Duration) {
        self.arrivals.retain(|id, until| !ledger.is_online(id) && (now < *until || connected.has(id)));
        self.departures.retain(|id, _| ledger.is_online(id) || self.arrivals.contains_key(id));
        for users in [&mut self.arrivals, &mut self.departures] {
            users.shrink_to(4 * users.len());
        }
    }

    /// Queues a report for all users who have come online, and for those who count as offline by the time `due`.
    /// Returns the users who had no queued report before.
    pub(super) fn queue(&mut self, copies: &mut LedgerReplica, due: Duration) -> Vec<PresenceKey> {
        let (mut first, mut left_out) = (Vec::new(), 0_usize);
        let mut queue = |id: &PresenceKey, is_online| {
            let ledger = copies.ledger();
            if ledger.is_online(id) == is_online || !ledger.has_space_for(id) {
                left_out += 1;
                return false;
            }
            first.extend(ledger.queued(id).is_empty().then(|| id.clone()));
            copies.write(LedgerEntry::Queued(ChangeRecord::new(id, is_online)));
            true
        };
        self.arrivals.retain(|id, _| !queue(id, true));
        self.departures.retain(|id, from| *from > due || !queue(id, false));
        if left_out > 0 && self.full_log.admit().is_some() {
            tracing::warn!(
                left_out,
                "the queue of online reports is full: only the latest state of a user will follow"
            );
        }
        first
    }
}
