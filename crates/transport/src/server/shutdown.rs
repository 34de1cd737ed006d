//! Shuts down a worker: it stops accepting, closes its connections, either all at once or in batches, and then ends.
//!
//! A *drain* is a shutdown in batches, so that the clients do not all reconnect at once. A mount can set its own pace
//! and close code with a `Drainer`. A [spread](super::spread) may come before the drain.
//!
//! All workers end together, when no task is left, because a task of one worker may need other workers.

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use http::StatusCode;
use wingbeat_base::random_fraction;
use wingbeat_websocket::CloseCode;

use crate::clock;
use crate::closed::Cause;
use crate::connection::Connection;
use crate::connection::life::{EndAction, OpeningStep};
use crate::context::Context;
use crate::event_loop::opening::respond;
use crate::id::WorkerId;
use crate::mount::refusal::refuse;
use crate::options::drain::{Drain, DrainRound, Drainer};
use crate::server::service_hold::PendingDrain;
use crate::server::spread::{Spread, WorkerSpread};
use crate::server::state::ServerState;
use crate::worker::command::Command;
use crate::worker::turn::Turn;
use crate::worker::workers::Workers;

/// How long a drain waits at most for a connection that was just accepted to send its request.
const MAX_HEAD_TIME: Duration = Duration::from_secs(1);
/// How often a worker checks whether all workers have stopped accepting, or have finished.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// How often a worker that has closed all its connections checks for connections that have opened since.
const LATE_INTERVAL: Duration = Duration::from_millis(50);

/// How a worker must shut down.
#[derive(Clone)]
pub(crate) enum ShutdownOrder {
    /// Close all connections at once.
    Stop { code: CloseCode, reason: Box<str>, by: Instant },
    /// Close the connections in batches. `listening` counts the workers that still accept connections.
    Drain { drain: Drain, listening: Arc<AtomicUsize>, by: Instant },
    /// Close the connections evenly over a longer time. An order to drain follows.
    Spread(Arc<Spread>),
}

impl ServerState {
    /// Tells all workers to drain. Does nothing if a drain or shutdown has begun.
    pub(crate) fn begin_drain(&self, drain: Drain) {
        let by = clock::now() + drain.within;
        self.last_task.handle_drain(by);
        let listening = Arc::new(AtomicUsize::new(self.workers.len()));
        ShutdownOrder::Drain { drain, listening, by }.post(&self.workers);
    }

    /// Tells all workers to close their connections evenly over the spread of `drain`, and then to drain.
    pub(crate) fn begin_spread(self: &Arc<Self>, drain: Drain) {
        ShutdownOrder::Spread(Arc::new(Spread::new(self.clone(), drain))).post(&self.workers);
    }

    /// Tells all workers to close their connections at once.
    pub(crate) fn begin_shutdown(&self, code: CloseCode, reason: &str, within: Duration) {
        let by = clock::now() + within;
        self.last_task.handle_shutdown(by);
        ShutdownOrder::Stop { code, reason: reason.into(), by }.post(&self.workers);
    }
}

impl ShutdownOrder {
    /// Sends the order to all workers.
    fn post(&self, workers: &Workers) {
        for worker in workers.ids() {
            let order = self.clone();
            let job = move |turn: &mut Turn| turn.local::<Shutdown>().handle_order(order);
            let _ = workers.inbox(worker).post_always(Command::Run(Box::new(job)));
        }
    }
}

/// The shutdown state of a worker. It is stored with [`Turn::local`], so that jobs can access it.
#[derive(Default)]
pub(crate) struct Shutdown {
    /// An order to shut down that the event loop has not handled yet.
    order: RefCell<Option<ShutdownOrder>>,
    /// Set during a spread. `progress` replaces it when the drain or shutdown begins.
    spread: RefCell<Option<WorkerSpread>>,
    progress: RefCell<Option<ShutdownProgress>>,
    /// Whether this worker has reported to the other workers that it has no open connection.
    has_closed: Cell<bool>,
    /// Set if only connections keep the server running, and this worker still has some.
    pending_drain: RefCell<Option<Arc<PendingDrain>>>,
}

struct ShutdownProgress {
    code: CloseCode,
    reason: Box<str>,
    /// When the worker drops all remaining connections.
    by: Instant,
    /// When the worker stops waiting for peers to answer its Close, so that their handlers have time for their last
    /// tasks. `None` after that.
    finish_at: Option<Instant>,
    /// When the worker last checked the progress of the shutdown.
    checked_at: Instant,
    /// From when on the worker also drops connections that have not sent a request.
    drop_without_request_at: Instant,
    /// The groups of a drain, each of which closes its connections at its own pace. Empty if all connections are closed
    /// at once.
    groups: Vec<DrainGroup>,
}

/// The connections of one worker that have the same `Drainer`. A drain closes them with the same code and at the same
/// pace.
struct DrainGroup {
    /// The drainer of these connections; `None` for all connections without a drainer.
    drainer: Option<Arc<dyn Drainer>>,
    /// How this worker closes the group's connections.
    plan: Drain,
    /// The number of workers that still accept connections. The group closes no batch until this is 0, because a closed
    /// client could reconnect to such a worker.
    listening: Arc<AtomicUsize>,
    /// When the next batch is due.
    next: Instant,
    /// From when on the worker closes all remaining connections at once.
    close_all_at: Instant,
    /// The slab index where the next batch starts.
    cursor: u32,
    /// The last batch has reached the end of the worker's connections, so the drain has started to close every open
    /// connection of this group.
    is_idle: bool,
    /// The number of the group's connections. The next two fields count the connections and the batches closed so far.
    total: usize,
    closed: usize,
    round: usize,
}

impl Shutdown {
    /// Keeps `order` for the event loop. The drain that follows a spread must not replace an order to stop.
    fn handle_order(&self, order: ShutdownOrder) {
        let mut pending = self.order.borrow_mut();
        if matches!(order, ShutdownOrder::Stop { .. }) || !matches!(*pending, Some(ShutdownOrder::Stop { .. })) {
            *pending = Some(order);
        }
    }

    /// Takes the pending order to shut down, if there is one. An order to drain is ignored if the worker is already
    /// draining or shutting down.
    pub(crate) fn take_order(&self) -> Option<ShutdownOrder> {
        let is_begun = self.progress.borrow().is_some();
        self.order.take().filter(|order| !is_begun || matches!(order, ShutdownOrder::Stop { .. }))
    }

    /// When the worker must wake next to continue the shutdown; `None` if no shutdown has begun.
    pub(crate) fn next(&self) -> Option<Instant> {
        if let Some(spread) = &*self.spread.borrow() {
            return Some(spread.next);
        }
        let progress = self.progress.borrow();
        let progress = progress.as_ref()?;
        let check_at = self.has_closed.get().then(|| progress.checked_at + CHECK_INTERVAL);
        progress
            .groups
            .iter()
            .map(|group| group.next)
            .chain(progress.finish_at)
            .chain(check_at)
            .chain([progress.by])
            .min()
    }

    /// Keeps `drain` until this worker has no connections. The drain begins when its last reference is dropped.
    pub(crate) fn drain_when_empty(&self, drain: Arc<PendingDrain>) {
        self.pending_drain.replace(Some(drain));
    }

    /// Call this at the end of each turn, when no further connection can end in it.
    pub(crate) fn handle_turn_end(&self, turn: &Turn) {
        if has_no_connections(turn) {
            self.pending_drain.take();
        }
    }

    /// Whether the worker can end: the server shuts down, and nothing is left to wait for or the time is over.
    pub(crate) fn is_done(&self, turn: &Turn) -> bool {
        let progress = self.progress.borrow();
        let Some(progress) = progress.as_ref() else { return false };
        let is_finished = has_no_connections(turn) && turn.workers.are_finished();
        is_finished || clock::now() >= progress.by
    }

    /// Reports to the other workers that this worker has no open connection. Only the first call has an effect.
    pub(crate) fn note_closed(&self, workers: &Workers) {
        if !self.has_closed.replace(true) {
            workers.note_closed();
        }
    }

    /// Starts to close the connections. The worker must have stopped accepting before.
    pub(crate) fn begin(&self, order: ShutdownOrder, turn: &mut Turn) {
        let now = clock::now();
        turn.state.is_shutting_down = true;
        self.spread.take();
        let progress = match order {
            ShutdownOrder::Spread(spread) => {
                turn.workers.note_spread();
                self.spread.replace(Some(WorkerSpread::begin(spread, turn)));
                return turn.for_each(|mut cx| refuse_undecided(&mut cx));
            }
            ShutdownOrder::Stop { code, reason, by } => ShutdownProgress::without_batches(code, reason, by, now),
            ShutdownOrder::Drain { drain, listening, by } => {
                listening.fetch_sub(1, Ordering::Relaxed);
                ShutdownProgress {
                    groups: groups(turn, &drain, &listening, now),
                    drop_without_request_at: now + MAX_HEAD_TIME.min(drain.within / 4),
                    ..ShutdownProgress::without_batches(drain.code, drain.reason.into(), by, now)
                }
            }
        };
        turn.workers.note_deadline(progress.by);

        if progress.groups.is_empty() {
            turn.for_each(|mut cx| progress.send_away(&mut cx));
            drop_without_request(turn);
        } else {
            turn.for_each(|mut cx| refuse_undecided(&mut cx));
        }
        *self.progress.borrow_mut() = Some(progress);
    }

    /// Continues a shutdown: closes the batches of connections that are due, and gives up on peers whose time is over.
    pub(crate) fn proceed(&self, turn: &mut Turn, now: Instant) {
        if let Some(mut spread) = self.spread.take() {
            spread.proceed(turn, now);
            self.spread.replace(Some(spread));
        }
        let Some(mut progress) = self.progress.take() else { return };
        for index in 0..progress.groups.len() {
            if progress.groups[index].next <= now {
                progress.close_batch_of(index, turn, now);
            }
        }

        if progress.may_drop_without_request(now) {
            drop_without_request(turn);
        }
        if progress.finish_at.take_if(|at| *at <= now).is_some() {
            finish_unanswered(turn);
        }
        if turn.slots.is_empty() || progress.finish_at.is_none() {
            self.note_closed(&turn.workers);
        }
        progress.checked_at = now;
        *self.progress.borrow_mut() = Some(progress);
    }

    /// Closes a connection that has opened during the shutdown.
    pub(crate) fn send_away(&self, cx: &mut Context<'_>) {
        if let Some(progress) = &*self.progress.borrow() {
            progress.send_away(cx);
        } else if let Some(spread) = &*self.spread.borrow() {
            cx.connection().close(Cause::Shutdown, spread.drain().code, &spread.drain().reason);
            refuse_undecided(cx);
        }
    }
}

/// The result of closing one batch of connections.
struct ClosedBatch {
    connections: usize,
    /// The slab index where the next batch starts. It is 0 if this batch has reached the end of the slab: the next one
    /// then starts from the beginning again, to find connections that have opened meanwhile.
    next_cursor: u32,
}

impl ShutdownProgress {
    /// The start of a shutdown that closes all connections at once.
    fn without_batches(code: CloseCode, reason: Box<str>, by: Instant, now: Instant) -> Self {
        // The handlers get the last quarter of the time for their last tasks.
        let finish_at = Some(now + by.saturating_duration_since(now) / 4 * 3);
        Self { code, reason, by, finish_at, checked_at: now, drop_without_request_at: by, groups: Vec::new() }
    }

    /// Whether a drain has reached its last step, in which it drops the connections that have not sent a request.
    fn may_drop_without_request(&self, now: Instant) -> bool {
        let is_drain = !self.groups.is_empty();
        let has_closed_all = self.groups.iter().all(|group| group.is_idle);
        let is_due = self.drop_without_request_at <= now || self.groups.iter().any(|group| group.close_all_at <= now);
        is_drain && has_closed_all && is_due
    }

    /// Closes the due batch of the group at `index`, and plans the next one.
    fn close_batch_of(&mut self, index: usize, turn: &mut Turn, now: Instant) {
        let group = &mut self.groups[index];
        let closes_all = group.close_all_at <= now;
        if !closes_all && group.listening.load(Ordering::Relaxed) > 0 {
            group.next = now + CHECK_INTERVAL;
            return;
        }
        let batch = group.close_batch(closes_all, turn);
        group.cursor = batch.next_cursor;
        group.is_idle = batch.next_cursor == 0;
        group.next = group.after(now);
        if batch.connections > 0 {
            group.report_batch(turn.worker(), batch.connections);
        }
    }

    /// Closes a connection with the code and reason of its group, or refuses its request if that is not decided yet.
    fn send_away(&self, cx: &mut Context<'_>) {
        let group = self.groups.iter().find(|group| group.has(cx.connection_ref()));
        let (code, reason) = match group {
            Some(group) => (group.plan.code, &*group.plan.reason),
            None => (self.code, &*self.reason),
        };
        cx.connection().close(Cause::Shutdown, code, reason);
        refuse_undecided(cx);
    }
}

fn has_no_connections(turn: &Turn) -> bool {
    turn.slots.is_empty() && turn.workers.inbox(turn.worker()).http().open() == 0
}

fn refuse_undecided(cx: &mut Context<'_>) {
    if cx.connection_ref().life.opening_step() == Some(OpeningStep::Deciding) {
        respond(cx, refuse(StatusCode::SERVICE_UNAVAILABLE, "the server is going down"));
    }
}

/// Ends the handlers of connections whose peers have not answered the Close. Their output is still written.
fn finish_unanswered(turn: &mut Turn) {
    turn.for_each(|mut cx| {
        if let Some(end) = cx.connection().change_life(|life| life.handle_overdue_shutdown()) {
            cx.end(end);
        }
    });
}

/// Drops connections that have not sent a complete request.
fn drop_without_request(turn: &mut Turn) {
    turn.for_each(|cx| {
        if cx.connection_ref().life.awaits_request() {
            cx.end(EndAction::Lose);
        }
    });
}

/// Makes one group for each drainer, and one for connections without a drainer.
fn groups(turn: &Turn, asked: &Drain, listening: &Arc<AtomicUsize>, now: Instant) -> Vec<DrainGroup> {
    let workers = turn.workers.len();
    let group = |drainer, plan: Drain| {
        // The plan's batch is for the whole server, so each worker closes its share.
        let batch = plan.batch.div_ceil(workers).max(1);
        let within = plan.within.min(asked.within);
        let plan = Drain { batch, within, ..plan };
        DrainGroup::new(drainer, plan, listening.clone(), now)
    };
    let connections = || turn.slots.iter().map(|(_, slot)| &slot.connection);
    let mut groups = vec![group(None, asked.clone())];
    for connection in connections() {
        if !groups.iter().any(|group| group.has(connection)) {
            let drainer = connection.options.drainer.clone();
            let plan = drainer.as_ref().map_or_else(|| asked.clone(), |drainer| plan(&**drainer, asked));
            groups.push(group(drainer, plan));
        }
    }
    for group in &mut groups {
        let is_open = |connection: &&Connection| connection.life.is_open() && group.has(connection);
        group.total = connections().filter(is_open).count();
        if group.drainer.as_ref().is_some_and(|drainer| drainer.has_growing_batches()) {
            group.plan.batch = group.plan.grown_batch(group.total);
        }
    }
    groups
}

/// Asks a drainer for its plan. If it returns none, all its connections are closed at once.
fn plan(drainer: &dyn Drainer, asked: &Drain) -> Drain {
    match catch_unwind(AssertUnwindSafe(|| drainer.plan(asked))) {
        Ok(Some(plan)) => plan,
        Ok(None) => Drain { code: CloseCode::GOING_AWAY, batch: usize::MAX, ..Drain::default() },
        Err(_) => {
            tracing::error!("a drainer panicked; its connections are closed like all others");
            asked.clone()
        }
    }
}

impl DrainGroup {
    fn new(drainer: Option<Arc<dyn Drainer>>, plan: Drain, listening: Arc<AtomicUsize>, now: Instant) -> Self {
        // Batches get half of the time. The other half is for the peers' answers and the handlers' last tasks.
        let close_all_at = now + plan.within / 2;
        Self {
            drainer,
            plan,
            listening,
            next: now,
            close_all_at,
            cursor: 0,
            is_idle: false,
            total: 0,
            closed: 0,
            round: 0,
        }
    }

    /// Closes the next batch, or all connections from the cursor on.
    fn close_batch(&self, closes_all: bool, turn: &mut Turn) -> ClosedBatch {
        let mut closed = 0;
        for index in self.cursor..turn.slots.capacity() as u32 {
            let Some(mut connection) = turn.connection(index) else { continue };
            if !connection.life.is_open() || !self.has(&connection) {
                continue;
            }
            // A spared connection has counted in an earlier batch.
            if !connection.life.is_spared() {
                if !closes_all && closed == self.plan.batch {
                    return ClosedBatch { connections: closed, next_cursor: index };
                }
                connection.drain(self.plan.code, &self.plan.reason);
                closed += 1;
                // Let the handler of a loop look at its queue, so that an idle loop is closed with this batch.
                turn.carry_out();
            }
            if closes_all && let Some(mut connection) = turn.connection(index) {
                connection.change_life(|life| life.end_sparing());
            }
        }
        ClosedBatch { connections: closed, next_cursor: 0 }
    }

    /// Whether `connection` is one of the group.
    fn has(&self, connection: &Connection) -> bool {
        match (&self.drainer, &connection.options.drainer) {
            (Some(own), Some(other)) => Arc::ptr_eq(own, other),
            (None, None) => true,
            _ => false,
        }
    }

    /// When the next batch of connections is due to be closed. Once all are closed, the worker only looks for
    /// connections that have opened since. It then waits [`LATE_INTERVAL`] or longer, so that an interval of zero does
    /// not keep it busy.
    fn after(&self, now: Instant) -> Instant {
        let least = if self.is_idle { LATE_INTERVAL } else { Duration::ZERO };
        if self.close_all_at <= now {
            now + LATE_INTERVAL
        } else {
            (now + self.jittered().max(least)).min(self.close_all_at)
        }
    }

    /// A random time between 0.5 and 1.5 times the interval.
    fn jittered(&self) -> Duration {
        self.plan.interval.mul_f64(0.5 + random_fraction())
    }

    fn report_batch(&mut self, worker: WorkerId, count: usize) {
        self.round += 1;
        self.closed += count;
        // `closed` may exceed `total`, which lacks the connections that were still opening when the drain began.
        self.total = self.total.max(self.closed);
        let Some(drainer) = &self.drainer else { return };
        let total = self.total;
        let index = self.round;
        let interval = self.plan.interval;
        let rounds = total.div_ceil(self.plan.batch).max(index);
        let round = DrainRound { worker, count, total, index, rounds, interval };
        if catch_unwind(AssertUnwindSafe(|| drainer.handle_round(&round))).is_err() {
            tracing::error!("a drainer panicked");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_without_connections_pauses_even_if_its_interval_is_zero() {
        let now = Instant::now();
        let mut group = DrainGroup::new(None, Drain::default().with_batches(1, Duration::ZERO), Arc::default(), now);
        for (is_idle, pause) in [(false, Duration::ZERO), (true, LATE_INTERVAL)] {
            group.is_idle = is_idle;
            assert_eq!(group.after(now), now + pause);
        }
    }

    #[test]
    fn intervals_are_jittered_by_half() {
        let now = Instant::now();
        let drain = Drain::default().with_batches(1, Duration::from_secs(2));
        let group = DrainGroup::new(None, drain, Arc::default(), now);
        let all: Vec<_> = (0..200).map(|_| group.jittered()).collect();
        assert!(all.iter().all(|jittered| (1.0..=3.0).contains(&jittered.as_secs_f64())), "{all:?}");
        assert!(all.iter().any(|jittered| jittered.as_secs_f64() < 1.5), "{all:?}");
        assert!(all.iter().any(|jittered| jittered.as_secs_f64() > 2.5), "{all:?}");
    }
}
