//! The loop of one node. It receives the changes of the other nodes, and reports while it has won the election.
//!
//! - **A user is offline only if every running node has sent a message after the user's `offline_after` has passed.**
//!   The user may have moved to a node whose messages are late.
//! - **The broker has a change before the reporter gets it.** If another node takes over, it repeats the change with
//!   the same key.
//! - **Time is counted in ticks.** If this process is paused, the other nodes do not seem silent.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval, timeout};
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::Payload;
use wingbeat_transport::Workers;

use super::calls::{AnyReporter, ReporterCalls};
use super::connected::{ConnectedUsers, UserMovement};
use super::copies::{LedgerEffect, LedgerReplica};
use super::differences::Differences;
use super::election::Election;
use super::ledger::LedgerEntry;
use super::link::{OnlineLink, TICK};
use super::sockets::Sockets;
use crate::cluster::LEASE_DURATION;
use crate::presence::{PresenceKey, Replica};

/// How long a new node waits before it may report who is online, so that it has received a message from every other
/// node.
const LISTEN_FOR: Duration = Duration::from_secs(1);

/// How much longer a new node waits if no other node has sent it the `ReportLedger`: the record of who is reported
/// online. If it began to report too early, its empty record could replace that of a node whose messages it has missed.
const LISTEN_WITHOUT_LEDGER: Duration = Duration::from_secs(2);

/// A node that needs longer than this to reach the broker counts as started during an outage. It then waits for the
/// duration of a lease, instead of `LISTEN_FOR`, before it may report who is online.
const START_WITHIN: Duration = Duration::from_secs(5);

/// How long a shutdown waits for calls of the reporter, and then for the broker.
const LEAVE_PATIENCE: Duration = Duration::from_secs(2);

/// Divides the time that a shutdown has left. The wait for the reporter and the wait for the broker each get at most
/// one share.
const LEAVE_SHARES: u32 = 3;

/// The loop that tracks who is online on all nodes, and calls the reporter while this node is elected; see the
/// [module](self).
pub(super) struct OnlineLoop {
    reporter: Arc<dyn AnyReporter>,
    sockets: Arc<Sockets>,
    is_ready: Arc<AtomicBool>,
    link: Arc<OnlineLink>,
    election: Arc<Election>,
    connected: ConnectedUsers,
    copies: LedgerReplica,
    differences: Differences,
    role: ReportingRole,
    now: Duration,
    /// Before this time, other nodes may not have reached the broker yet. Until then, this node does not run for
    /// election, and reports nobody offline.
    settled_from: Duration,
}

enum ReportingRole {
    Following,
    /// This node won the election at this time, and waits for the last messages of the node that has reported before.
    Elected(Duration),
    Reporting(Box<Reporting>),
}

struct Reporting {
    calls: ReporterCalls,
    /// The users whose next call of the reporter waits until the broker has received their queued change. Another node
    /// can then repeat the call if this node crashes.
    unconfirmed: Vec<PresenceKey>,
}

impl OnlineLoop {
    pub(super) fn new(
        offline_after: Duration,
        reporter: Arc<dyn AnyReporter>,
        sockets: Arc<Sockets>,
        is_ready: Arc<AtomicBool>,
        replica: Replica,
        link: Arc<OnlineLink>,
    ) -> Self {
        Self {
            reporter,
            sockets,
            is_ready,
            election: Arc::new(Election::new(link.clone())),
            connected: ConnectedUsers::new(replica, link.clone()),
            copies: LedgerReplica::new(link.clone()),
            differences: Differences::new(offline_after),
            link,
            role: ReportingRole::Following,
            now: Duration::ZERO,
            settled_from: LISTEN_FOR,
        }
    }

    /// Runs until a shutdown has closed all connections, and then hands over to the other nodes.
    pub(super) async fn run(mut self, workers: &Workers) {
        let election = self.election.clone();
        tokio::select! {
            biased;
            () = workers.closed() => {}
            never = election.run() => match never {},
            never = self.serve(workers) => match never {},
        }
        let patience = LEAVE_PATIENCE.min(workers.time_left().unwrap_or_default() / LEAVE_SHARES);
        self.handle_tick();
        let _ = timeout(patience, self.finish_calls()).await;
        self.role = ReportingRole::Following;
        // Another node that shuts down may have sent its queued reports meanwhile, which this node must pass on.
        self.receive();
        let users = self.copies.ledger().waiting().len();
        if users > 0 && self.copies.is_alone() {
            tracing::warn!(users, "the last node shuts down: the online reports that still wait are lost");
        }
        self.copies.say_goodbye(self.differences.arrivals());
        self.connected.say_goodbye();
        let _ = timeout(patience, election.resign()).await;
    }

    async fn serve(&mut self, workers: &Workers) -> std::convert::Infallible {
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                _ = ticks.tick() => {
                    self.handle_tick();
                    self.confirm().await;
                }
                () = self.end_call() => {}
            }
            // Near the end of a drain, only the last node starts calls. The shutdown might not wait the whole
            // `LEAVE_PATIENCE` for a call, and the next reporting node would repeat a call that is cancelled.
            if self.copies.is_alone() || workers.time_left().is_none_or(|left| left >= LEAVE_SHARES * LEAVE_PATIENCE) {
                self.start_calls();
            }
        }
    }

    /// Waits for the running calls of the reporter, so that the next reporting node does not repeat them. The last node
    /// of the cluster also starts the calls that are due.
    async fn finish_calls(&mut self) {
        loop {
            if self.copies.is_alone() {
                self.confirm().await;
                self.start_calls();
            }
            match &self.role {
                ReportingRole::Reporting(reporting) if !reporting.calls.is_idle() => self.end_call().await,
                _ => return,
            }
        }
    }

    fn handle_tick(&mut self) {
        // Receive before `now` advances, because the messages may have arrived as early as the last tick.
        self.receive();
        self.now += TICK;
        let movements = self.connected.handle_tick(&self.sockets, self.now);
        self.note_movements(movements);
        self.differences.prune(&self.connected, self.copies.ledger(), self.now);
        let is_available = self.watch_broker();
        let complete_until = self.connected.complete_until(self.now).filter(|_| is_available);
        self.update_role(complete_until);
        if let (ReportingRole::Reporting(reporting), Some(complete_until)) = (&mut self.role, complete_until) {
            let due = if self.now >= self.settled_from { complete_until } else { Duration::ZERO };
            reporting.unconfirmed.extend(self.differences.queue(&mut self.copies, due));
        }
        self.copies.handle_tick(matches!(self.role, ReportingRole::Reporting(_)), self.now);
    }

    fn receive(&mut self) {
        for envelope in self.link.take_received() {
            if let Payload::Binary(message) = envelope.payload() {
                let movements = self.connected.handle_message(message, self.now);
                self.note_movements(movements);
                continue;
            }
            let node = envelope.origin();
            match envelope.payload().parse().map(|message| self.copies.handle_message(node, message, self.now)) {
                Ok(LedgerEffect::None) => {}
                Ok(LedgerEffect::Arrived(ids)) => self.note_arrivals(ids),
                Ok(effect) => {
                    self.differences.handle_effect(&effect);
                    if let LedgerEffect::Replaced { missing, .. } = effect {
                        self.note_arrivals(missing);
                    }
                    self.role = ReportingRole::Following;
                }
                Err(error) => warn_throttled!(
                    node,
                    error = error.to_string(),
                    "ignoring a malformed message about online reports"
                ),
            }
        }
    }

    fn note_arrivals(&mut self, ids: Vec<PresenceKey>) {
        self.note_movements(ids.into_iter().map(|id| UserMovement { id, has_come: true }));
    }

    fn note_movements(&mut self, movements: impl IntoIterator<Item = UserMovement>) {
        for movement in movements {
            self.differences.handle_movement(movement, &self.connected, self.copies.ledger(), self.now);
        }
    }

    /// Returns whether the broker is available.
    fn watch_broker(&mut self) -> bool {
        let is_available = self.election.is_broker_available();
        if !is_available {
            let is_starting = self.now < START_WITHIN && !self.is_ready.load(Ordering::Relaxed);
            self.settled_from = self.now + if is_starting { LISTEN_FOR } else { LEASE_DURATION };
        } else if (self.copies.has_begun() || self.now >= self.settled_from) && !self.copies.is_behind() {
            self.is_ready.store(true, Ordering::Relaxed);
        }
        is_available
    }

    fn update_role(&mut self, complete_until: Option<Duration>) {
        let wait = if self.copies.has_begun() { Duration::ZERO } else { LISTEN_WITHOUT_LEDGER };
        self.election.set_candidate(self.now >= self.settled_from + wait && !self.copies.is_another_reporting());
        let Some(generation) = self.election.won().filter(|_| !self.copies.is_behind()) else {
            self.role = ReportingRole::Following;
            return;
        };
        if matches!(self.role, ReportingRole::Following) {
            self.role = ReportingRole::Elected(self.now);
        }
        if matches!(self.role, ReportingRole::Elected(at) if complete_until >= Some(at)) {
            tracing::info!("this node now reports who is online");
            self.copies.begin(generation);
            self.differences.find_all(&self.connected, self.copies.ledger(), self.now);
            let unconfirmed = self.copies.ledger().waiting().cloned().collect();
            self.role = ReportingRole::Reporting(Box::new(Reporting {
                calls: ReporterCalls::new(self.reporter.clone()),
                unconfirmed,
            }));
        }
    }

    /// Sends the other nodes the new entries of the `ReportLedger`, such as queued changes. Once the broker has them,
    /// allows the calls of the reporter that waited for that. Cancel-safe.
    async fn confirm(&mut self) {
        self.copies.flush();
        if let ReportingRole::Reporting(reporting) = &mut self.role
            && !reporting.unconfirmed.is_empty()
            && self.link.confirm_sent().await
        {
            reporting.calls.add(std::mem::take(&mut reporting.unconfirmed));
        }
    }

    fn start_calls(&mut self) {
        if let ReportingRole::Reporting(reporting) = &mut self.role
            && self.election.won().is_some()
            && self.election.is_broker_available()
        {
            reporting.calls.start(self.copies.ledger());
        }
    }

    /// Waits until a call of the reporter ends. If it has succeeded, records that its change is reported. Cancel-safe.
    async fn end_call(&mut self) {
        let ReportingRole::Reporting(reporting) = &mut self.role else { return std::future::pending().await };
        let Some(id) = reporting.calls.next_end().await else { return };
        self.copies.write(LedgerEntry::Reported((*id).into()));
        if !self.copies.ledger().queued(&id).is_empty() {
            reporting.unconfirmed.push(id);
        }
    }
}
