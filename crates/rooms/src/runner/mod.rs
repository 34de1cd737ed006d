//! Runs one room: acquires and loads it, handles its requests and deadlines one at a time, and ends it.
//!
//! `requests` handles joins, calls and leaves, and `replies` decides when their replies are sent. `life` loads, saves
//! and ends the room, and `callback` guards each call of the application. The *agenda* is the work that callbacks have
//! left for later, such as tasks and the timer. To *miss* a request is to tell its caller that it has not run.
//!
//! The [`Runner`] is dropped however the room ends, even if its task is cancelled. So its `Drop` ends the channels of
//! the members, and releases the topic.

mod callback;
mod life;
mod replies;
mod requests;

use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::{Duration, Instant};

use callback::Interruption;
use replies::ReplyBatch;
use wingbeat_channels::hooks;
use wingbeat_channels::pubsub::BoxFuture;
use wingbeat_transport::hooks::TaskGuard;

use crate::audience::Audience;
use crate::cluster::ownership::RoomOwnership;
use crate::instance::Instance;
use crate::node::NodeRooms;
use crate::request::{CallOrigin, RoomRequest};
use crate::schedule::Schedule;
use crate::slot::{RoomSlot, Work};

/// After this many requests in a row, a room lets its worker do other things.
const WORK_PER_YIELD: usize = 16;

/// How often the timer may run in a row before the waiting requests run. Several of the application's deadlines may
/// have passed, and each run sets the timer for the next one.
const MAX_TIMERS_IN_A_ROW: usize = 16;

/// How long the timer may run in a row before the waiting requests run. A slow timer then leaves the requests most of
/// their timeout.
const MAX_TIME_FOR_TIMERS: Duration = Duration::from_secs(1);

/// The longest delay of a save in a room that may end soon.
const MAX_URGENT_DELAY: Duration = Duration::from_millis(500);

/// One room, and all its state that needs no lock because only one callback runs at a time.
pub(crate) struct Runner {
    node: Arc<NodeRooms>,
    slot: Arc<RoomSlot>,
    instance: Box<dyn Instance>,
    phase: RunnerPhase,
    /// This node's ownership of the room. Set in a cluster, once the broker has granted it.
    tenure: Option<RoomOwnership>,
    schedule: Schedule,
    /// The time for which the room's alarm is set.
    alarm: Option<Instant>,
    /// The replies that wait for a save, if there are any.
    batch: Option<Box<ReplyBatch>>,
    /// How long the last successful save took.
    save_time: Duration,
    /// Makes a drain wait until the room has ended.
    guard: TaskGuard,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RunnerPhase {
    Acquiring,
    /// From this phase on, the room counts towards `max_rooms`.
    Loading,
    /// The room is loaded. If the runner is dropped now, it reports this value as the cause of the room's end.
    Loaded(RoomEnd),
}

/// Why a room ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RoomEnd {
    Idle,
    /// The room has ended itself.
    Finished,
    Drain,
    Panic,
    /// A task of the room has panicked. The state is intact and is saved, but the room might wait for that task's
    /// result for ever.
    TaskPanic,
    /// A callback has waited for too long.
    Hung,
    /// The lease has ended, or another node has the room.
    Lost,
    /// The drain has timed out, and has cancelled the runner.
    Cancelled,
}

impl From<Interruption> for RoomEnd {
    fn from(interruption: Interruption) -> Self {
        match interruption {
            Interruption::Panic => Self::Panic,
            Interruption::Hung => Self::Hung,
            Interruption::LeaseLost => Self::Lost,
        }
    }
}

impl Runner {
    pub(crate) fn new(node: Arc<NodeRooms>, slot: Arc<RoomSlot>, guard: TaskGuard) -> Box<Self> {
        let instance = (slot.kind.new)(Audience::new(node.endpoint.clone(), slot.clone()));
        Box::new(Self {
            node,
            slot,
            instance,
            phase: RunnerPhase::Acquiring,
            tenure: None,
            schedule: Schedule::default(),
            alarm: None,
            batch: None,
            save_time: Duration::ZERO,
            guard,
        })
    }

    /// Runs the room on the caller's thread. The room becomes a task only if it has to wait.
    pub(crate) fn start_here(self: Box<Self>, work: Work) {
        let guard = self.guard.clone();
        let mut running = Box::pin(self.run(work));
        // A no-op waker is enough: if the future is pending, the new task polls it again at once, with a real waker.
        if running.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
            guard.spawn(running);
        }
    }

    /// Runs the room as a task of its worker. The room must not run directly in the posted job, because broadcasts from
    /// a job would overtake those of the worker's current callback.
    pub(crate) fn start_on_worker(self: Box<Self>, work: Work) {
        let node = self.node.clone();
        let worker = self.slot.worker;
        if let Some(workers) = node.endpoint.workers() {
            // If the worker has ended, the runner is dropped.
            let _ = hooks::post_job(workers, worker, move |_| self.guard.clone().spawn(Box::pin(self.run(work))));
        }
    }

    /// Does `work` and all work that waits, until the room is idle or ends. A new room is acquired and loaded first.
    async fn run(mut self: Box<Self>, mut work: Work) {
        let slot = self.slot.clone();
        if self.phase == RunnerPhase::Acquiring {
            let Some(first) = Box::pin(self.open(work)).await else { return };
            work = first;
        }
        for count in 1.. {
            let is_request = matches!(work, Work::Request(_));
            // Check the timer before each request: its alarm may not have fired yet, and no call may run before a timer
            // that is due.
            if self.has_due_agenda()
                && let Err(end) = Box::pin(self.run_timer(is_request)).await
            {
                return Box::pin(self.finish(end, Some(work))).await;
            }
            // Count down the requests that may run before an overdue timer runs again; see `run_timer`.
            if is_request && let Some(agenda) = &mut self.instance.audience().agenda {
                agenda.ahead_of_timer = agenda.ahead_of_timer.saturating_sub(1);
            }
            if let Err(end) = self.step(work).await {
                return Box::pin(self.finish(end, None)).await;
            }
            self.set_alarm();
            // If no work waits, the slot keeps the runner until the next request.
            let Some(next) = slot.next(self) else { return };
            (self, work) = next;
            if count % WORK_PER_YIELD == 0 {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Does one piece of work, and what follows from it: the agenda, a save, and the plan to unload. An `Err` says why
    /// the room must end.
    async fn step(&mut self, work: Work) -> Result<(), RoomEnd> {
        // Only work that counts as a use of the room postpones its unloading.
        let is_use = !matches!(work, Work::Wake | Work::Request(RoomRequest::Call(CallOrigin::RouteIfLoaded, ..)));
        let began = self.slot.kind.saves_before_reply.then(now);
        match work {
            Work::Request(request) if !self.serves() => request.miss(None),
            Work::Request(request) => self.handle(request).await?,
            Work::Wake => Box::pin(self.handle_wake()).await?,
        }
        if self.has_agenda() {
            Box::pin(self.follow_agenda()).await?;
        }
        if self.batch.is_some()
            && let Some(began) = began
            && Box::pin(self.is_batch_complete(began)).await
        {
            Box::pin(self.save()).await?;
            if self.has_agenda() {
                Box::pin(self.follow_agenda()).await?;
            }
        }
        self.plan_unload(is_use);
        if !self.serves() {
            return Err(RoomEnd::Lost);
        }
        // In a drain, the room stays while it has members on this node, because their channels may still have calls to
        // make.
        if self.must_leave_node() && !self.instance.audience().has_members_here() {
            return Err(RoomEnd::Drain);
        }
        Ok(())
    }

    fn has_agenda(&mut self) -> bool {
        self.instance.audience().agenda.is_some()
    }

    /// Whether the room's timer is due, or `load` has called `RoomContext::end`.
    fn has_due_agenda(&mut self) -> bool {
        self.instance.audience().agenda.as_ref().is_some_and(|agenda| agenda.is_finished || agenda.is_timer_due(now()))
    }

    /// Runs `handle_timer` while the timer is due, up to the limits for runs in a row. `has_request` is whether the
    /// caller has already taken a request out of the queue.
    async fn run_timer(&mut self, has_request: bool) -> Result<(), RoomEnd> {
        self.follow_agenda().await?;
        let stop_at = now() + MAX_TIME_FOR_TIMERS;
        for _ in 0..MAX_TIMERS_IN_A_ROW {
            if !self.has_due_agenda() || now() >= stop_at {
                break;
            }
            if !self.serves() {
                return Err(RoomEnd::Lost);
            }
            self.instance.audience().agenda().set_timer(None);
            self.run_callback(|room| room.handle_timer()).await?;
            self.note_change();
            self.follow_agenda().await?;
            // No request waits, so the next run of the timer can wait for its alarm. The worker can do other work
            // meanwhile.
            if !has_request && !self.slot.has_requests() {
                return Ok(());
            }
        }
        if self.has_due_agenda() {
            // The timer has reached its limit, and is still due. Let the requests that wait now run first.
            self.instance.audience().agenda().ahead_of_timer = self.slot.count_requests() + usize::from(has_request);
        }
        Ok(())
    }

    /// Carries out what the last callback has requested: runs `handle_leave` for the kicked members, and ends the room
    /// if it has called `end`. Then drops the [`Agenda`](crate::agenda::Agenda) if it is empty.
    async fn follow_agenda(&mut self) -> Result<(), RoomEnd> {
        while let Some(attendee) = self.instance.audience().agenda().kicked.pop() {
            self.handle_leave(&attendee.member).await?;
        }
        let audience = self.instance.audience();
        if audience.agenda().is_finished {
            // A room that ends itself is always saved, even if it does so in `load`, or in a callback that has called
            // `skip_save`.
            self.save_within(Duration::ZERO);
            return Err(RoomEnd::Finished);
        }
        audience.agenda.take_if(|agenda| agenda.is_empty());
        Ok(())
    }

    /// Sets when the room is unloaded: some time after its last use, unless members, tasks or the timer keep it in
    /// memory.
    fn plan_unload(&mut self, is_use: bool) {
        if is_use && let Some(agenda) = &mut self.instance.audience().agenda {
            agenda.is_evicted = false;
        }
        if self.is_held() {
            self.schedule.set_unload(None);
        } else if is_use || !self.schedule.has_unload() {
            self.schedule.set_unload(Some(now() + self.slot.kind.options.unload_after));
        }
    }

    /// Whether members, tasks or the timer keep the room in memory.
    fn is_held(&mut self) -> bool {
        let audience = self.instance.audience();
        audience.members().len() > 0 || audience.agenda.as_ref().is_some_and(|agenda| agenda.holds_room())
    }

    /// Whether the room must leave this node: the node drains, and does not wait for a task of this room.
    fn must_leave_node(&mut self) -> bool {
        self.node.is_draining() && (!self.instance.audience().has_tasks() || self.node.is_drain_late())
    }

    async fn handle_wake(&mut self) -> Result<(), RoomEnd> {
        self.cancel_alarm();
        if !self.serves() {
            return Err(RoomEnd::Lost);
        }
        if let Some(elapsed) = self.slot.kind.options.tick.and_then(|tick| self.schedule.take_tick(tick, now())) {
            self.run_callback(|room| room.handle_tick(elapsed)).await?;
            self.note_change();
        }
        // Handle the agenda before the save, so that the save includes the changes of `handle_leave`. It also has to
        // come before the unload, because a new task keeps the room in memory.
        if self.has_agenda() {
            self.follow_agenda().await?;
        }
        if self.schedule.is_save_due(now()) || (self.may_end_soon() && self.schedule.is_changed()) {
            self.save().await?;
        }
        let is_idle = self.schedule.is_unload_due(now()) && !self.schedule.is_changed() && !self.slot.has_requests();
        if is_idle && !self.is_held() { Err(RoomEnd::Idle) } else { Ok(()) }
    }

    /// Schedules an immediate save and unload, if the room has neither members nor tasks, and its last save has not
    /// failed. Returns whether it did so.
    ///
    /// A timer does not keep the room. Otherwise a client could use up `max_rooms` with one call to each of many rooms.
    pub(crate) fn unload_now_if_empty(&mut self) -> bool {
        let audience = self.instance.audience();
        let is_empty = audience.members().len() == 0 && !audience.has_tasks() && !self.schedule.is_failing();
        if is_empty {
            if let Some(agenda) = &mut audience.agenda {
                agenda.is_evicted = true;
            }
            self.schedule.set_unload(Some(now()));
        }
        is_empty
    }

    /// Runs the `handle_*` callback that `begin` returns.
    fn run_callback<'a, T: 'a>(
        &'a mut self,
        begin: impl FnOnce(&'a mut dyn Instance) -> BoxFuture<'a, T>,
    ) -> impl Future<Output = Result<T, Interruption>> {
        self.instance.audience().is_changing = true;
        callback::run(&self.node, &self.slot.kind.options, self.tenure.as_ref(), begin(&mut *self.instance))
    }

    /// Whether the room may end soon, because the node drains or a renewal of its lease is overdue. Changes are then
    /// saved without their usual delay.
    fn may_end_soon(&self) -> bool {
        self.node.is_draining() || self.tenure.as_ref().is_some_and(|tenure| tenure.lease.is_in_doubt())
    }

    /// Whether this node may still answer for the room: its lease is valid, and no other node has acquired the room.
    /// Once this is false, it stays false.
    fn serves(&mut self) -> bool {
        self.instance.audience().serves() && !self.slot.is_superseded()
    }

    /// Schedules a save if the last callback has changed the room. Call this after each `handle_*` callback.
    fn note_change(&mut self) {
        let has_changed = std::mem::take(&mut self.instance.audience().is_changing);
        if has_changed && !self.schedule.is_changed() {
            let delay = self.slot.kind.options.save_after;
            self.save_within(if self.may_end_soon() { delay.min(MAX_URGENT_DELAY) } else { delay });
        }
    }

    fn save_within(&mut self, delay: Duration) {
        self.schedule.save_by(now() + delay);
    }

    /// Sets the alarm for the room's next deadline. An alarm that fires too early does no harm, so only an earlier
    /// deadline replaces an existing alarm.
    fn set_alarm(&mut self) {
        let next = self.schedule.next().into_iter().chain(self.instance.audience().timer()).min();
        let Some(at) = next else { return self.cancel_alarm() };
        if self.alarm.is_none_or(|set| at < set) {
            self.cancel_alarm();
            self.node.alarms(self.slot.worker).set((at, self.slot.id), self.slot.clone());
            self.alarm = Some(at);
        }
    }

    fn cancel_alarm(&mut self) {
        if let Some(at) = self.alarm.take() {
            self.node.alarms(self.slot.worker).cancel((at, self.slot.id));
        }
    }
}

/// The time of tokio, which tests can pause.
fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}
