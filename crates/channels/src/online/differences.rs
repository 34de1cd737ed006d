//! The users who have come online or gone offline, but have no report queued in the ledger yet. Every node tracks these
//! users, so that a node that begins to report knows what has changed since the previous reporting node stopped.
//!
//! A user stays in the list until the queue has space for the report. So a full queue can hide a short time online or
//! offline, but the last report of each user is correct. This file does no IO.

use std::collections::{BTreeMap, HashSet};
use std::time::{Duration, SystemTime};

use wingbeat_transport::hooks::QueueAccount;

use super::change::ChangeRecord;
use super::clock::next_micros;
use super::connected::{ConnectedUsers, UserMovement};
use super::copies::{LedgerEffect, LedgerReplica};
use super::ledger::{LedgerEntry, ReportLedger};
use super::output::{OnlineLogLine, OnlineOutput};
use crate::presence::PresenceKey;
use crate::times::ONLINE_TICK;

/// How long a node remembers a user who came online and left again before the report could be queued, and how many such
/// users it remembers.
const VISIT_KEPT_FOR: Duration = Duration::from_secs(60);
const MAX_VISITS: usize = 32_768;

/// The users who have come online or gone offline, and for whom no report is queued yet; see the [module](self).
pub(super) struct Differences {
    offline_after: Duration,
    /// Users who have come online, each with the time until which that is still reported even if the user has left
    /// again.
    pub(super) arrivals: BTreeMap<PresenceKey, Duration>,
    /// Users without a socket, each with the time from which the user counts as offline.
    departures: BTreeMap<PresenceKey, Duration>,
    /// The users with a socket on another server that shares the state file. Their grace period has not begun.
    pub(super) elsewhere: HashSet<PresenceKey>,
}

impl Differences {
    pub(super) fn new(offline_after: Duration) -> Self {
        // Add two ticks: when a user reconnects, the user's node takes up to one tick to send that change, and this
        // node takes another to handle it.
        let offline_after = offline_after.saturating_add(2 * ONLINE_TICK);
        Self { offline_after, arrivals: BTreeMap::new(), departures: BTreeMap::new(), elsewhere: HashSet::new() }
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

    /// Forgets the newly online users whose report another node has queued, or may have queued.
    pub(super) fn handle_effect(&mut self, effect: &LedgerEffect) {
        match effect {
            LedgerEffect::None | LedgerEffect::Arrived(_) | LedgerEffect::Replaced { is_first: true, .. } => {}
            LedgerEffect::Updated(online) => {
                for id in online {
                    self.arrivals.remove(id);
                }
            }
            LedgerEffect::Replaced { is_first: false, .. } => self.arrivals.clear(),
        }
    }

    /// Finds all users who are connected but not reported online, or the reverse. Call this when this node begins to
    /// report who is online.
    pub(super) fn find_all(&mut self, connected: &ConnectedUsers, ledger: &ReportLedger, now: Duration) {
        for id in connected.ids().filter(|id| !ledger.is_online(id)) {
            self.arrivals.entry(id.clone()).or_insert(now);
        }
        for id in ledger.online().iter().filter(|id| !connected.has(id)) {
            self.departures.entry(id.clone()).or_insert(now.saturating_add(self.offline_after));
        }
    }

    /// Forgets the users who no longer need a report.
    pub(super) fn prune(&mut self, connected: &ConnectedUsers, ledger: &ReportLedger, now: Duration) {
        self.arrivals.retain(|id, until| !ledger.is_online(id) && (now < *until || connected.has(id)));
        self.departures.retain(|id, _| ledger.is_online(id) || self.arrivals.contains_key(id));
        for (_, offline_from) in self.departures.iter_mut().filter(|(id, _)| self.elsewhere.contains(*id)) {
            *offline_from = now.saturating_add(self.offline_after);
        }
    }

    /// Queues a report for all users who have come online, and for those who count as offline by the time `due`.
    /// Returns the users who had no queued report before.
    pub(super) fn queue(
        &mut self,
        copies: &mut LedgerReplica,
        account: &QueueAccount,
        due: Duration,
        wall: SystemTime,
        random: fn() -> u64,
        output: &mut OnlineOutput,
    ) -> Vec<PresenceKey> {
        let mut first = Vec::new();
        let mut left_out = 0;
        // Returns whether the report was queued.
        let mut try_queue = |id: &PresenceKey, is_online| {
            let ledger = copies.ledger();
            if ledger.is_online(id) == is_online || !ledger.has_space_for(id, account) {
                left_out += 1;
                return false;
            }
            if ledger.queued(id).is_empty() {
                first.push(id.clone());
            }
            let micros = next_micros(copies.newest_micros(), wall, &mut output.log_lines);
            copies.write(LedgerEntry::Queued(ChangeRecord::new(id, is_online, micros, random)));
            true
        };

        // Each user stays in the lists until the report is queued.
        self.arrivals.retain(|id, _| !try_queue(id, true));
        self.departures.retain(|id, offline_from| {
            let is_queued = *offline_from <= due && try_queue(id, false);
            !is_queued
        });
        if left_out > 0 {
            output.log_lines.push(OnlineLogLine::QueueFull(left_out));
        }
        first
    }
}
