//! Runs an [`OnlineNode`]: gives it ticks and messages, sends its output, and calls the reporter.
//!
//! The *reporter* is the application's code that learns who has come online or gone offline. Only the node that has won
//! an election calls it, and a *term* is one period in which a node does so. Before a call, a *confirmation* checks
//! that the broker has the change, so that another node can repeat the call if this one crashes. Without a broker,
//! the state file takes its place.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};
use wingbeat_base::{LogThrottle, warn_throttled};
use wingbeat_transport::hooks::TaskGuard;
use wingbeat_transport::workers::Workers;

use super::calls::ReportAttempt;
use super::link::{CONFIRM_TIMEOUT, OnlineLink};
use super::node::{OnlineNode, Standing};
use super::output::OnlineLogLine;
use super::records::{RecordAnswer, RecordRequest};
use super::steps::{self, OnlineIo};
use super::{OnlineService, Retry, reporter};
use crate::history::{Moment, now};
use crate::presence::PresenceKey;
use crate::state_file::StateFile;
use crate::times::ONLINE_TICK;

/// How long a shutdown waits for calls of the reporter, and then for the broker.
const LEAVE_PATIENCE: Duration = Duration::from_secs(2);

/// Divides the time that a shutdown has left. The waits for the reporter, for the store and for the end of the lease
/// each get at most one share.
const LEAVE_SHARES: u32 = 3;

/// The time between two warnings that the queue is full, or that the broker does not store the records.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// The arguments of [`OnlineNode::list`], and the channel for its result.
pub(super) struct ListRequest {
    pub(super) after: Option<String>,
    pub(super) count: usize,
    pub(super) answer: oneshot::Sender<Option<Vec<PresenceKey>>>,
}

/// Does the IO of online reports; see the [module](self).
pub(super) struct OnlineDriver {
    service: Arc<OnlineService>,
    node: OnlineNode,
    state_file: Option<Arc<StateFile>>,
    calls: JoinSet<(ReportAttempt, Result<(), Retry>)>,
    /// The one task that finds out whether the broker has the queued changes, while it runs.
    confirmation: JoinSet<bool>,
    /// The one request for the broker's records, while it runs.
    record_request: JoinSet<RecordAnswer>,
    full_log: LogThrottle,
    unstored_log: LogThrottle,
}

impl OnlineDriver {
    pub(super) fn new(service: Arc<OnlineService>, mut node: OnlineNode, state_file: Option<Arc<StateFile>>) -> Self {
        node.set_storing(state_file.is_some());
        Self {
            service,
            node,
            state_file,
            calls: JoinSet::new(),
            confirmation: JoinSet::new(),
            record_request: JoinSet::new(),
            full_log: LogThrottle::new(WARN_EVERY),
            unstored_log: LogThrottle::new(WARN_EVERY),
        }
    }

    /// Runs until a shutdown has closed all connections, and then hands over to the other nodes. The guard makes the
    /// shutdown wait for that.
    pub(super) async fn run(mut self, requests: mpsc::Receiver<ListRequest>, workers: Workers, _guard: TaskGuard) {
        let service = self.service.clone();
        let elect = async {
            let Some(OnlineLink { election, .. }) = service.link.get() else { return pending().await };
            // `keep` calls its argument when the lease is in doubt. That is not needed here, because each tick checks
            // the lease.
            tokio::join!(election.keeper.keep(|| {}), election.run())
        };
        tokio::select! {
            biased;
            () = workers.closed() => {}
            _ = elect => {}
            _ = self.serve(requests, &workers) => {}
        }
        let patience = LEAVE_PATIENCE.min(workers.time_left().unwrap_or_default() / LEAVE_SHARES);
        self.handle_tick(&workers);
        let _ = timeout(patience, self.finish_calls()).await;
        if let Some(state_file) = self.state_file.clone() {
            self.send();
            state_file.leave();
            if state_file.flush(patience).await.is_err() {
                self.node.set_storing(false);
            }
        }
        let _ = timeout(patience, self.complete_records()).await;
        steps::leave(&mut self);
        if let Some(link) = service.link.get().filter(|link| link.is_connected()) {
            let _ = timeout(patience, link.election.keeper.resign()).await;
        }
    }

    async fn serve(&mut self, mut requests: mpsc::Receiver<ListRequest>, workers: &Workers) -> Infallible {
        let mut ticks = interval(ONLINE_TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                Some(Ok(is_confirmed)) = self.confirmation.join_next() => {
                    if is_confirmed {
                        self.node.handle_confirmed();
                    }
                }
                Some(Ok(answer)) = self.record_request.join_next() => {
                    self.node.handle_record_answer(answer);
                    steps::begin_confirmation(self);
                }
                _ = ticks.tick() => {
                    self.handle_tick(workers);
                    steps::begin_confirmation(self);
                }
                // Panics are caught, so an error means that the runtime shuts down.
                Some(Ok((attempt, result))) = self.calls.join_next() => self.node.handle_result(attempt, result, now()),
                Some(ListRequest { after, count, answer }) = requests.recv() => {
                    let _ = answer.send(self.node.list(after.as_deref(), count));
                }
            }
            // Near the end of a drain, only the last node starts calls. The shutdown might not wait the whole
            // `LEAVE_PATIENCE` for a call, and the next reporting node would repeat a call that is cancelled.
            if self.node.is_alone() || workers.time_left().is_none_or(|left| left >= LEAVE_SHARES * LEAVE_PATIENCE) {
                self.start_calls();
            }
        }
    }

    /// Waits for the running calls of the reporter, so that the next reporting node does not repeat them. The last node
    /// of the cluster also starts the calls that are due.
    async fn finish_calls(&mut self) {
        loop {
            if self.node.is_alone() {
                self.confirm().await;
                self.start_calls();
            }
            let Some(Ok((attempt, result))) = self.calls.join_next().await else { return };
            self.node.handle_result(attempt, result, now());
        }
    }

    /// Stores the rest of the ledger in the broker, in case no other node takes over.
    async fn complete_records(&mut self) {
        steps::begin_stop(self);
        while let Some(Ok(answer)) = self.record_request.join_next().await {
            self.node.handle_record_answer(answer);
            steps::request_records(self);
        }
    }

    fn handle_tick(&mut self, workers: &Workers) {
        let service = self.service.clone();
        steps::tick(self, || {
            let mut changes = service.sockets.take_changes();
            // A drain sends the users to the next server, which may be running already. Without a broker, this node
            // cannot see them arrive, and its "offline" would overwrite the "online" of that server.
            if service.link.get().is_none() && workers.is_shutting_down() {
                for is_connected in changes.values_mut() {
                    *is_connected = true;
                }
            }
            changes
        });
    }

    /// Allows the calls for all queued changes, once the broker has these changes. Cancel-safe.
    async fn confirm(&mut self) {
        if let Some(Ok(answer)) = self.record_request.join_next().await {
            self.node.handle_record_answer(answer);
        }
        // Cancel the running confirmation, because it may have begun before some changes were sent.
        self.confirmation = JoinSet::new();
        steps::begin_confirmation(self);
        if let Some(Ok(true)) = self.confirmation.join_next().await {
            self.node.handle_confirmed();
        }
    }

    fn start_calls(&mut self) {
        let max_calls = self.service.reporter.max_calls();
        while let Some((attempt, change)) = self.node.poll_call(self.standing(), max_calls, now()) {
            let service = self.service.clone();
            self.calls.spawn(async move { (attempt, reporter::call(&*service.reporter, &change).await) });
        }
    }
}

impl OnlineIo for OnlineDriver {
    fn node(&mut self) -> &mut OnlineNode {
        &mut self.node
    }

    fn moment(&self) -> Moment {
        now()
    }

    /// The state of the lease and of the election. Without an adapter, this node has always won, so fixed numbers stand
    /// in for both.
    fn standing(&self) -> Standing {
        match self.service.link.get() {
            Some(link) => link.standing(),
            None => Standing { lease: Some(0), generation: Some(1) },
        }
    }

    fn receive(&mut self) {
        if let Some(state_file) = &self.state_file {
            self.node.handle_other_users(state_file.take_other_users());
        }
        let Some(link) = self.service.link.get() else { return };
        self.node.output.max_message_bytes = link.max_message_bytes();
        self.node.output.max_record_bytes = link.max_record_bytes();
        for envelope in link.inbox.lock().take_waiting() {
            if let Err(error) = self.node.handle_message(envelope.origin(), envelope.payload()) {
                warn_throttled!(node = envelope.origin(), error, "ignoring a message about who is online");
            }
        }
    }

    fn send(&mut self) {
        if let Some(state_file) = &self.state_file {
            state_file.store_users(self.node.take_unstored());
        }
        for (to, message) in self.node.take_messages() {
            if let Some(link) = self.service.link.get() {
                link.send(to.as_deref(), message.borrow());
            }
        }
        for line in self.node.output.log_lines.drain(..) {
            match line {
                OnlineLogLine::Reporting => tracing::info!("{line}"),
                OnlineLogLine::QueueFull(_) if self.full_log.admit().is_none() => {}
                OnlineLogLine::NotStored(_) if self.unstored_log.admit().is_none() => {}
                _ => tracing::warn!("{line}"),
            }
        }
    }

    fn publish_state(&mut self) {
        if let Some(link) = self.service.link.get() {
            link.election.candidacy.lock().candidate = self.node.candidate();
        }
        self.service.is_ready.store(self.node.is_ready, Ordering::Relaxed);
    }

    fn cancel_calls(&mut self) {
        // Dropping the old set cancels its tasks.
        self.calls = JoinSet::new();
    }

    fn is_confirming(&self) -> bool {
        !self.confirmation.is_empty()
    }

    fn request_records(&mut self, request: RecordRequest) {
        let service = self.service.clone();
        self.record_request.spawn(async move {
            match service.link.get() {
                Some(link) => link.request_records(request).await,
                None => Ok(Vec::new()),
            }
        });
    }

    fn ask_broker(&mut self) {
        if let Some(state_file) = self.state_file.clone() {
            // Reports go on if the disk fails.
            self.confirmation.spawn(async move {
                let _ = state_file.flush(CONFIRM_TIMEOUT).await;
                true
            });
            return;
        }
        if self.service.link.get().is_none() {
            return self.node.handle_confirmed();
        }
        let service = self.service.clone();
        self.confirmation.spawn(async move {
            match service.link.get() {
                Some(link) => link.confirm_sent().await,
                None => true,
            }
        });
    }
}
