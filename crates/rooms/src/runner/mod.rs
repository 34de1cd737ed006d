//! Runs one room: claims and loads it, handles its requests and deadlines one at a time, and ends it.
//!
//! Every way out drops the [`Runner`], also a cancelled task. So its `Drop` is what tells the members and frees the
//! topic.

mod callback;
mod life;
mod replies;
mod requests;

use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::{Duration, Instant};

use callback::{Interruption, Limits};
use wingbeat_channels::hooks;
use wingbeat_channels::pubsub::BoxFuture;
use wingbeat_transport::TaskGuard;

use crate::audience::Audience;
use crate::cluster::lease::Tenure;
use crate::instance::Instance;
use crate::node::Node;
use crate::request::{Caller, Origin, Reply, Request};
use crate::schedule::Schedule;
use crate::slot::{Slot, Work};

/// After this many requests in a row, a room lets its worker do other things.
const WORK_PER_TURN: usize = 16;

/// Several deadlines may have passed, of which each sets the next. This many run before the requests that wait.
const MAX_TIMERS_IN_A_ROW: usize = 16;

/// No further one begins after this time, so that a slow timer leaves the requests most of their timeout.
const MAX_TIME_FOR_TIMERS: Duration = Duration::from_secs(1);

/// The longest delay of a save in a room that may end soon.
const MAX_URGENT_DELAY: Duration = Duration::from_millis(500);

/// One room with all that only its current callback may touch.
pub(crate) struct Runner {
    node: Arc<Node>,
    slot: Arc<Slot>,
    instance: Box<dyn Instance>,
    phase: Phase,
    /// Set in a cluster, once this node owns the room.
    tenure: Option<Tenure>,
    schedule: Schedule,
    /// When the room is woken.
    alarm: Option<Instant>,
    /// The replies that wait for a save.
    unsaved: Vec<(Caller, Reply)>,
    /// A drain waits for the room.
    guard: TaskGuard,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Claiming,
    /// The room counts towards the limit from here on.
    Loading,
    /// With the cause of the end, if the runner were dropped now.
    Loaded(End),
}

/// Why a room ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Idle,
    /// The room has ended itself.
    Finished,
    Drain,
    Panic,
    /// The state is intact, but may wait for that task for ever.
    TaskPanic,
    /// A callback has waited for too long.
    Hung,
    /// The lease has ended, or another node has the room.
    Lost,
    /// The time of the drain is over.
    Cancelled,
}

impl From<Interruption> for End {
    fn from(interruption: Interruption) -> Self {
        match interruption {
            Interruption::Panic => Self::Panic,
            Interruption::Hung => Self::Hung,
            Interruption::LeaseLost => Self::Lost,
        }
    }
}

impl Runner {
    pub(crate) fn new(node: Arc<Node>, slot: Arc<Slot>, guard: TaskGuard) -> Box<Self> {
        let instance = (slot.kind.new)(Audience::new(node.endpoint.clone(), slot.clone()));
        let (phase, schedule, unsaved) = (Phase::Claiming, Schedule::default(), Vec::new());
        Box::new(Self { node, slot, instance, phase, tenure: None, schedule, alarm: None, unsaved, guard })
    }

    /// Runs the room in the caller's thread. Only if it has to wait does it become a task.
    pub(crate) fn start_here(self: Box<Self>, work: Work) {
        let guard = self.guard.clone();
        let mut running = Box::pin(self.run(work));
        // The task polls it again at once, with a real waker.
        if running.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
            guard.spawn(running);
        }
    }

    /// Runs the room as a task of its worker. It must not run in the job itself, whose broadcasts would overtake those
    /// that the worker's current callback has made.
    pub(crate) fn start_on_worker(self: Box<Self>, work: Work) {
        let (node, worker) = (self.node.clone(), self.slot.worker);
        if let Some(workers) = node.endpoint.workers() {
            // If the worker has ended, the runner is dropped.
            let _ = hooks::post_job(workers, worker, move |_| self.guard.clone().spawn(Box::pin(self.run(work))));
        }
    }

    async fn run(mut self: Box<Self>, mut work: Work) {
        let slot = self.slot.clone();
        if self.phase == Phase::Claiming {
            let Some(first) = Box::pin(self.open(work)).await else { return };
            work = first;
        }
        for count in 1.. {
            let is_request = matches!(work, Work::Request(_));
            // The alarm may not have rung yet, and no call must get past a deadline.
            if self.has_due_agenda()
                && !(planted!(WaitsForAlarm) && is_request)
                && let Err(end) = Box::pin(self.run_timer(is_request)).await
            {
                return Box::pin(self.finish(end, Some(work))).await;
            }
            if let Some(agenda) = &mut self.instance.audience().agenda {
                agenda.ahead_of_timer = agenda.ahead_of_timer.saturating_sub(is_request.into());
            }
            if let Err(end) = self.step(work).await {
                return Box::pin(self.finish(end, None)).await;
            }
            self.set_alarm();
            let Some(next) = slot.next(self) else { return };
            (self, work) = next;
            if count % WORK_PER_TURN == 0 {
                tokio::task::yield_now().await;
            }
        }
    }

    async fn step(&mut self, work: Work) -> Result<(), End> {
        let is_use = !matches!(work, Work::Wake | Work::Request(Request::Call(Origin::RouteIfLoaded, ..)));
        match work {
            Work::Request(request) if !self.serves() => request.miss(None),
            Work::Request(request) => self.handle(request).await?,
            Work::Wake => Box::pin(self.handle_wake()).await?,
        }
        if self.has_agenda() {
            Box::pin(self.follow_agenda()).await?;
        }
        if !self.unsaved.is_empty() && !self.slot.has_requests() {
            Box::pin(self.save()).await?;
            if self.has_agenda() {
                Box::pin(self.follow_agenda()).await?;
            }
        }
        self.plan_unload(is_use);
        if !self.serves() {
            return Err(End::Lost);
        }
        // The channels of this node may still have calls to make.
        if self.must_move() && !self.instance.audience().has_members_here() {
            return Err(End::Drain);
        }
        Ok(())
    }

    fn has_agenda(&mut self) -> bool {
        self.instance.audience().agenda.is_some()
    }

    /// Whether the timer is due, or `load` has ended the room.
    fn has_due_agenda(&mut self) -> bool {
        self.instance.audience().agenda.as_ref().is_some_and(|agenda| agenda.is_finished || agenda.is_timer_due(now()))
    }

    /// Runs the timer while it is due, until the requests get their turn. `has_request` if one is already out of the queue.
    async fn run_timer(&mut self, has_request: bool) -> Result<(), End> {
        self.follow_agenda().await?;
        let turn_ends_at = now() + MAX_TIME_FOR_TIMERS;
        for _ in 0..MAX_TIMERS_IN_A_ROW {
            if !self.has_due_agenda() || now() >= turn_ends_at {
                break;
            }
            if !self.serves() {
                return Err(End::Lost);
            }
            self.instance.audience().agenda().set_timer(None);
            self.run_callback(|room| room.handle_timer()).await?;
            self.note_change();
            self.follow_agenda().await?;
            // The next run can wait for its alarm, which leaves the worker to others.
            if !has_request && !self.slot.has_requests() {
                return Ok(());
            }
        }
        if self.has_due_agenda() {
            self.instance.audience().agenda().ahead_of_timer = self.slot.count_requests() + usize::from(has_request);
        }
        Ok(())
    }

    /// Does what the last callback has ordered, and drops an agenda that has nothing left.
    async fn follow_agenda(&mut self) -> Result<(), End> {
        while let Some(attendee) = self.instance.audience().agenda().kicked.pop() {
            self.handle_leave(&attendee.member).await?;
        }
        let audience = self.instance.audience();
        if audience.agenda().is_finished {
            // An end always saves, even after `load` or after a callback that has called `skip_save`.
            self.save_within(Duration::ZERO);
            return Err(End::Finished);
        }
        audience.agenda.take_if(|agenda| agenda.is_empty());
        Ok(())
    }

    /// A room is unloaded some time after its last use, unless members, tasks or the timer hold it.
    fn plan_unload(&mut self, is_use: bool) {
        if let Some(agenda) = &mut self.instance.audience().agenda {
            agenda.is_evicted &= !is_use;
        }
        if self.is_held() {
            self.schedule.set_unload(None);
        } else if is_use || !self.schedule.has_unload() {
            self.schedule.set_unload(Some(now() + self.slot.kind.options.unload_after));
        }
    }

    fn is_held(&mut self) -> bool {
        let audience = self.instance.audience();
        audience.members().len() > 0 || audience.agenda.as_ref().is_some_and(|agenda| agenda.holds_room())
    }

    /// Whether the node drains, and does not wait for a task of this room.
    fn must_move(&mut self) -> bool {
        self.node.is_draining() && (!self.instance.audience().has_tasks() || self.node.is_drain_late())
    }

    async fn handle_wake(&mut self) -> Result<(), End> {
        self.cancel_alarm();
        if !self.serves() {
            return Err(End::Lost);
        }
        if let Some(elapsed) = self.slot.kind.options.tick.and_then(|tick| self.schedule.take_tick(tick, now())) {
            self.run_callback(|room| room.handle_tick(elapsed)).await?;
            self.note_change();
        }
        // Before the save, so that this has all changes, and before the unload, which a new task prevents.
        if self.has_agenda() {
            self.follow_agenda().await?;
        }
        if self.schedule.is_save_due(now()) || self.may_end_soon() && self.schedule.is_changed() {
            self.save().await?;
        }
        let is_idle = self.schedule.is_unload_due(now()) && !self.schedule.is_changed() && !self.slot.has_requests();
        if is_idle && !self.is_held() { Err(End::Idle) } else { Ok(()) }
    }

    /// Makes the room's save and its end due, if it has neither members nor tasks, and its saves work. Returns whether
    /// it has. A timer does not count: a client could otherwise take all places with one call for each.
    pub(crate) fn unload_now_if_empty(&mut self) -> bool {
        let audience = self.instance.audience();
        let is_empty = audience.members().len() == 0 && !audience.has_tasks() && !self.schedule.is_failing();
        if is_empty {
            audience.agenda.iter_mut().for_each(|agenda| agenda.is_evicted = true);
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
        let limits = Limits { node: &self.node, options: &self.slot.kind.options, tenure: self.tenure.as_ref() };
        callback::run(limits, begin(&mut *self.instance))
    }

    /// Whether changes must not wait for their usual save.
    fn may_end_soon(&self) -> bool {
        self.node.is_draining() || self.tenure.as_ref().is_some_and(|tenure| tenure.lease.is_in_doubt())
    }

    fn serves(&mut self) -> bool {
        self.instance.audience().serves() && !self.slot.is_superseded()
    }

    /// Call this after each `handle_*` callback.
    fn note_change(&mut self) {
        if std::mem::take(&mut self.instance.audience().is_changing) && !self.schedule.is_changed() {
            let delay = self.slot.kind.options.save_after;
            self.save_within(if self.may_end_soon() { delay.min(MAX_URGENT_DELAY) } else { delay });
        }
    }

    fn save_within(&mut self, delay: Duration) {
        self.schedule.save_by(now() + delay);
    }

    /// An alarm that is too early does no harm, so only an earlier deadline replaces it.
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
