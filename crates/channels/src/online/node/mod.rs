//! The state machine of one node. It receives the changes of the other nodes, and reports while it has won the
//! election. This file does no IO.
//!
//! - **A user is offline only if every running node has sent a heartbeat after the user's `offline_after` has
//!   passed.** The user may have moved to a node whose messages are late.
//! - **The broker has a change before the reporter gets it.** If another node takes over, it repeats the change with
//!   the same key.
//! - **Time is counted in ticks.** If this process is paused, the other nodes do not seem silent.
//!
//! The *reporter* is the application's code that gets the reports. The *ledger*, of which every node has a copy,
//! records who is reported online and which reports are queued. `Differences` has the users whose real state differs
//! from the ledger. A node needs a *lease* from the broker to run for election.

mod restart;
mod storing;

use std::collections::{BTreeSet, HashMap};
use std::ops::Bound;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use wingbeat_phoenix::Payload;
use wingbeat_transport::hooks::{QueueAccount, ServerMemory};

use super::Retry;
use super::calls::{ReportAttempt, ReportCall, ReporterCalls};
use super::connected::{ConnectedUsers, UserMovement};
use super::copies::{LedgerEffect, LedgerReplica};
use super::differences::Differences;
use super::ledger::LedgerEntry;
use super::output::{OnlineLogLine, OnlineOutput};
use super::records::LedgerRecords;
use crate::history::Moment;
use crate::presence::{PresenceKey, Replica};
use crate::times::{LEASE_DURATION, ONLINE_TICK};

/// How long a new node waits before it may report who is online, so that it has received a message from every other
/// node.
const LISTEN_FOR: Duration = Duration::from_secs(1);

/// How much longer a new node waits if no other node has sent it the `ReportLedger`: the record of who is reported
/// online. If it began to report too early, its empty record could replace that of a node whose messages it has missed.
const LISTEN_WITHOUT_LEDGER: Duration = Duration::from_secs(2);

/// A node that needs longer than this to reach the broker counts as started during an outage. It then waits for the
/// duration of a lease, instead of `LISTEN_FOR`, before it may report who is online.
const START_WITHIN: Duration = Duration::from_secs(5);

/// Heartbeats that follow a silence of this length may come from a backlog, whose newer part is still on its way. So they
/// count only from the next tick on.
const BACKLOG_AFTER: Duration = ONLINE_TICK.saturating_mul(3);

/// The current state of a node's lease and of its election.
#[derive(Clone, Copy)]
pub(super) struct Standing {
    /// The id of the node's lease, while the broker is available.
    pub(super) lease: Option<u64>,
    /// The generation of the election, while the node has won it.
    pub(super) generation: Option<u64>,
}

/// Tracks who is online on all nodes, and decides what to report; see the [module](self).
pub(super) struct OnlineNode {
    pub(super) output: OnlineOutput,
    /// Whether this node has been able to take over from the node that reports.
    pub(super) is_ready: bool,
    random: fn() -> u64,
    /// [`Standing::lease`] at the last tick.
    lease: Option<u64>,
    connected: ConnectedUsers,
    copies: LedgerReplica,
    /// `None` without a broker.
    records: Option<LedgerRecords>,
    /// The size of the queued reports at the last tick.
    account: QueueAccount,
    differences: Differences,
    role: ReportingRole,
    now: Duration,
    /// Before this time, other nodes may not have reached the broker yet. Until then, this node does not run for
    /// election, and reports nobody offline.
    settled_from: Duration,
    /// The latest result of [`ConnectedUsers::complete_until`] while this node was reporting.
    heard_until: Duration,
}

enum ReportingRole {
    /// This node only keeps its copy of the ledger up to date.
    Following,
    /// This node won the election at this time, and waits for the last messages of the node that has reported before.
    Elected(Duration),
    Reporting(Box<Reporting>),
}

struct Reporting {
    term: u64,
    calls: ReporterCalls,
    /// The users whose next call of the reporter waits until the broker has received their queued change. Another node
    /// can then repeat the call if this node crashes.
    unconfirmed: Vec<PresenceKey>,
    /// Those of them whose change was sent before the running confirmation began.
    confirming: Vec<PresenceKey>,
    /// The users who are online according to records that may be outdated.
    doubted: BTreeSet<PresenceKey>,
}

impl OnlineNode {
    pub(super) fn new(replica: Replica, offline_after: Duration, has_cluster: bool, random: fn() -> u64) -> Self {
        Self {
            output: OnlineOutput::default(),
            is_ready: false,
            random,
            lease: None,
            connected: ConnectedUsers::new(replica, has_cluster),
            copies: LedgerReplica::new(has_cluster),
            records: has_cluster.then(LedgerRecords::default),
            account: QueueAccount::default(),
            differences: Differences::new(offline_after),
            role: ReportingRole::Following,
            now: Duration::ZERO,
            settled_from: LISTEN_FOR,
            heard_until: Duration::ZERO,
        }
    }

    /// Makes the users and the queued reports of a new node count in `memory`.
    pub(super) fn with_memory(mut self, memory: &ServerMemory) -> Self {
        self.connected.count_in(memory);
        Self { account: memory.queue(), ..self }
    }

    pub(super) fn is_alone(&self) -> bool {
        self.copies.is_alone()
    }

    /// Identifies the period in which this node reports. When it changes, the driver must cancel the running calls.
    pub(super) fn term(&self) -> Option<u64> {
        if let ReportingRole::Reporting(reporting) = &self.role { Some(reporting.term) } else { None }
    }

    /// The lease with which this node runs for election, if it does.
    pub(super) fn candidate(&self) -> Option<u64> {
        let wait = if self.copies.has_begun() { Duration::ZERO } else { LISTEN_WITHOUT_LEDGER };
        let may_run = self.now >= self.settled_from + wait && !self.copies.is_another_reporting();
        if may_run { self.lease } else { None }
    }

    /// The first `count` users after the id `after` who are online, in the order of their bytes. `None` while this node
    /// may lack some.
    ///
    /// A user stays in the list until the "offline" is queued, because a user who returns before that causes no report.
    /// So a backend that copies the list gets a report for each later change.
    pub(super) fn list(&self, after: Option<&str>, count: usize) -> Option<Vec<PresenceKey>> {
        let has_heard = self.now >= self.settled_from || self.term().is_some() || self.copies.is_another_reporting();
        if self.lease.is_none() || !has_heard || self.copies.is_behind() {
            return None;
        }
        let later = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let reported = self.copies.ledger().online().range::<str, _>(later).take(count);
        let arrived = self.differences.arrivals.range::<str, _>(later).map(|(id, _)| id).take(count);
        Some(reported.chain(arrived).collect::<BTreeSet<_>>().into_iter().take(count).cloned().collect())
    }

    /// Call this for the waiting messages right before a tick: they may have arrived as early as the last one. The
    /// error says why the message is ignored.
    pub(super) fn handle_message(&mut self, node: &str, message: &Payload) -> Result<(), String> {
        if let Payload::Binary(message) = message {
            let movements = self.connected.handle_message(message, self.now, &mut self.output)?;
            self.note_movements(movements);
            return Ok(());
        }
        let message = message.parse().map_err(|error| error.to_string())?;
        match self.copies.handle_message(node, message, self.now, &mut self.output) {
            LedgerEffect::None => {}
            LedgerEffect::Arrived(ids) => self.note_arrivals(ids),
            // Another node has changed the ledger, so this node must not report.
            effect => {
                self.differences.handle_effect(&effect);
                if let LedgerEffect::Replaced { missing, .. } = effect {
                    self.note_arrivals(missing);
                }
                self.role = ReportingRole::Following;
            }
        }
        Ok(())
    }

    /// Call this once in each [`ONLINE_TICK`]. `changes` says for some users whether they have a socket on this node.
    pub(super) fn handle_tick(&mut self, changes: HashMap<PresenceKey, bool>, standing: Standing, moment: Moment) {
        self.now += ONLINE_TICK;
        let movements = self.connected.handle_tick(changes, self.now, &mut self.output);
        self.note_movements(movements);
        self.account.set(self.copies.ledger().queued_bytes());
        self.differences.prune(&self.connected, self.copies.ledger(), self.now);

        self.watch_broker(standing.lease);
        let complete_until = self.lease.and(self.connected.complete_until(self.now));
        self.update_role(standing.generation, complete_until, moment.wall);

        if let ReportingRole::Reporting(reporting) = &mut self.role
            && let Some(complete_until) = complete_until
        {
            let heard_before = std::mem::replace(&mut self.heard_until, complete_until);
            // Only the users who count as offline by this time are reported offline.
            let due = if self.now < self.settled_from {
                Duration::ZERO
            } else if complete_until >= heard_before + BACKLOG_AFTER {
                heard_before
            } else {
                complete_until
            };
            let queued = self.differences.queue(
                &mut self.copies,
                &self.account,
                due,
                moment.wall,
                self.random,
                &mut self.output,
            );
            if let Some(records) = &mut self.records {
                for id in &queued {
                    records.handle_changed(id, self.copies.ledger());
                }
            }
            reporting.unconfirmed.extend(queued);
            self.resolve_doubts(moment.wall);
        }
        self.copies.handle_tick(self.term().is_some(), self.now, &mut self.output);
    }

    pub(super) fn take_messages(&mut self) -> Vec<(Option<Arc<str>>, Payload)> {
        self.copies.flush(&mut self.output);
        std::mem::take(&mut self.output.messages)
    }

    /// Call this right after sending the messages, unless a confirmation is running. Returns whether calls of the
    /// reporter wait for [`handle_confirmed`](Self::handle_confirmed).
    pub(super) fn begin_confirmation(&mut self) -> bool {
        let ReportingRole::Reporting(reporting) = &mut self.role else { return false };
        // A user whom the reporter believes online should be in the records, in case all nodes crash.
        if self.records.as_ref().is_some_and(LedgerRecords::is_storing) {
            return false;
        }
        reporting.confirming.append(&mut reporting.unconfirmed);
        !reporting.confirming.is_empty()
    }

    /// The broker has all messages that this node had sent when the confirmation began.
    pub(super) fn handle_confirmed(&mut self) {
        if let ReportingRole::Reporting(reporting) = &mut self.role {
            reporting.calls.add(std::mem::take(&mut reporting.confirming));
        }
    }

    /// Returns a call of the reporter that must start now.
    pub(super) fn poll_call(&mut self, standing: Standing, max_calls: usize, moment: Moment) -> Option<ReportCall> {
        let ReportingRole::Reporting(reporting) = &mut self.role else { return None };
        if standing.lease.is_none() || standing.generation.is_none() {
            return None;
        }
        reporting.calls.poll_call(self.copies.ledger(), max_calls, moment.instant)
    }

    /// A call of this [term](Self::term) has ended. If it has succeeded, records that its change is reported.
    pub(super) fn handle_result(&mut self, attempt: ReportAttempt, result: Result<(), Retry>, moment: Moment) {
        let ReportingRole::Reporting(reporting) = &mut self.role else { return };
        let Some(id) = reporting.calls.handle_result(attempt, result, (self.random)(), moment.instant) else { return };
        self.copies.write(LedgerEntry::Reported((*id).into()));
        if let Some(records) = &mut self.records {
            records.handle_changed(&id, self.copies.ledger());
        }
        if !self.copies.ledger().queued(&id).is_empty() {
            reporting.unconfirmed.push(id);
        }
    }

    /// Hands over to the other nodes. Call this last, when no call runs any more.
    pub(super) fn say_goodbye(&mut self) {
        let users = self.copies.ledger().waiting().len();
        let is_stored = self.copies.unstored.is_some() || self.records.as_ref().is_some_and(LedgerRecords::is_sealed);
        if users > 0 && self.is_alone() && !is_stored {
            self.output.log_lines.push(OnlineLogLine::QueueLost(users));
        }
        self.copies.say_goodbye(self.differences.arrivals.keys().cloned(), &mut self.output);
        self.connected.say_goodbye(&mut self.output);
    }

    fn note_arrivals(&mut self, ids: Vec<PresenceKey>) {
        self.note_movements(ids.into_iter().map(|id| UserMovement { id, has_come: true }));
    }

    fn note_movements(&mut self, movements: impl IntoIterator<Item = UserMovement>) {
        for movement in movements {
            self.copies.note_unstored(&movement.id);
            self.differences.handle_movement(movement, &self.connected, self.copies.ledger(), self.now);
        }
    }

    /// Records the current lease. Without one, postpones `settled_from`. With one, finds out whether the node is ready.
    fn watch_broker(&mut self, lease: Option<u64>) {
        // Another lease than at the last tick means that there was an outage in between.
        self.lease = lease.filter(|lease| self.lease.is_none_or(|last| last == *lease));
        if self.lease.is_none() {
            let is_starting = self.now < START_WITHIN && !self.is_ready;
            self.settled_from = self.now + if is_starting { LISTEN_FOR } else { LEASE_DURATION };
            if let Some(records) = &mut self.records {
                records.outdate_all();
            }
        } else if (self.copies.has_begun() || self.now >= self.settled_from) && !self.copies.is_behind() {
            self.is_ready = true;
        }
    }

    fn update_role(&mut self, generation: Option<u64>, complete_until: Option<Duration>, wall: SystemTime) {
        let generation = match generation {
            Some(generation) if !self.copies.is_behind() => generation,
            _ => {
                self.role = ReportingRole::Following;
                return;
            }
        };
        if matches!(self.role, ReportingRole::Following) {
            self.role = ReportingRole::Elected(self.now);
        }
        // Begin to report once this node has all changes that the other nodes had made by the time of the election.
        if let ReportingRole::Elected(at) = self.role
            && complete_until >= Some(at)
            && let Some(loaded) = self.take_loaded(at, wall)
        {
            self.output.log_lines.push(OnlineLogLine::Reporting);
            let term = self.copies.begin(generation, (self.random)(), &mut self.output);
            let doubted = self.restore(loaded);
            self.differences.find_all(&self.connected, self.copies.ledger(), self.now);
            let unconfirmed = self.copies.ledger().waiting().cloned().collect();
            let reporting = Reporting { term, calls: Default::default(), unconfirmed, confirming: Vec::new(), doubted };
            self.role = ReportingRole::Reporting(Box::new(reporting));
        }
    }
}

#[cfg(test)]
impl OnlineNode {
    /// Whether no report is queued, and this node has all changes of the other nodes.
    pub(super) fn is_settled(&self) -> bool {
        self.copies.ledger().waiting().len() == 0 && self.connected.complete_until(self.now).is_some()
    }
}
