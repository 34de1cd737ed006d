//! The event loop of a worker. It waits for ready sockets, commands in its inbox, and the next deadline.
//!
//! One pass of the loop is a *turn*. For each ready connection, the worker reads its input, calls its handler, and
//! writes its output (`reading.rs`). Output that a handler has sent to other connections is written at the end of the
//! turn. That output is written for at most [`WRITES_PER_TURN`] connections, and for the remaining ones in the next
//! turns, so that ready sockets need not wait for all these writes. A turn that has written a few MiB also postpones
//! large writes, and makes the small ones first. New connections and uploads are read after the other connections, as
//! far as the [`ReadQueues`] allow. Commands that take long are spread over several turns, too.
//!
//! Between the steps of a turn, `carry_out` runs the commands and callbacks that handlers have caused meanwhile. A
//! worker with nothing to do may *spin*: it polls for a short time before it sleeps.

pub(crate) mod handshake;
pub(crate) mod opening;
mod pauses;
mod publisher;
mod read_queues;
mod reading;
mod spin;

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use tokio::time::Sleep;

use crate::clock;
use crate::connection::deadlines::{DeadlineQueue, Tick};
use crate::connection::life::EndAction;
use crate::connection::turn_state::TurnState;
use crate::event_loop::handshake::Handshakes;
use crate::event_loop::pauses::Pauses;
use crate::event_loop::publisher::StatsPublisher;
use crate::event_loop::read_queues::{CostlyInput, ReadQueues};
use crate::event_loop::spin::Spin;
use crate::id::WorkerId;
use crate::recv_loop::direct_send::{RestingWorker, SharedWorker};
use crate::recv_loop::last_writes::write_at_exit;
use crate::server::accepting::{Acceptors, is_listener};
use crate::server::shutdown::{Shutdown, ShutdownOrder};
use crate::system::{Acceptor, Events, ReadinessEvent};
use crate::worker::held_output::Holds;
use crate::worker::inbox::{Inbox, InboxReceiver};
use crate::worker::turn::Turn;
use crate::worker::turn_queue::InTurn;
use crate::worker::watchdog::{SLOW, Watchdog, WorkerActivity};

/// The maximum number of readiness events that the worker takes at once.
const EVENTS_PER_TURN: usize = 1024;
/// How long a turn executes commands before it reads the ready connections. In a cluster, each join ends in a command.
const COMMAND_TIME: Duration = Duration::from_millis(3);
/// A turn executes this many commands however long they take, so that the usual turn need not look at the clock.
const MIN_COMMANDS: usize = 16;
/// The most connections that a turn reads from one of the [`ReadQueues`]. The next messages of new clients are not
/// queued, so this also limits how many of those come at once.
const READS_PER_QUEUE: usize = 256;
/// The minimum free space in the read buffer, in addition to the largest unfinished request head.
const MIN_READ_BYTES: usize = 4 << 10;
/// The number of connections that are written at the end of a turn, before the worker checks for ready sockets again.
/// During a large broadcast, the reply to a push waits for this many writes. With half as many, the broadcast would be
/// up to 3 % slower.
const WRITES_PER_TURN: usize = 128;
/// How many times a spinning worker polls before it lets other tasks run.
const POLLS_PER_YIELD: usize = 16;
/// The connection index that the watchdog gets for work that belongs to no connection.
const NO_CONNECTION: u32 = 0;

pub(crate) struct EventLoop {
    turn: Turn,
    handshakes: Handshakes,
    /// The connections whose input takes long to handle, and is read after that of the others.
    read_queues: ReadQueues,
    acceptors: Acceptors,
    /// The read buffer that all connections share.
    buffer: Vec<u8>,
    inbox: Inbox,
    publisher: StatsPublisher,
    shutdown: Rc<Shutdown>,
    holds: Rc<Holds>,
    /// Ends the wait for the next turn. A task that needs a turn also sets `is_woken`.
    waker: Waker,
    is_woken: bool,
    demand: Option<TurnDemand>,
    /// Detects times in which the worker did not run. `None` for the worker of a test, whose clock jumps.
    pub(crate) pauses: Option<Pauses>,
}

/// The latest task that has demanded the next turn, and the tick in which it first did so.
struct TurnDemand {
    task: Option<tokio::task::Id>,
    since: Tick,
}

/// Methods that run the loop and wait for work.
impl EventLoop {
    pub(crate) fn new(
        id: WorkerId,
        handshakes: Handshakes,
        acceptors: Vec<Acceptor>,
        inbox: InboxReceiver,
        watchdog: Watchdog,
    ) -> io::Result<Self> {
        let server = &handshakes.server;
        // All workers have the same certificates, so only the first reports them.
        if id.index() == 0 {
            for tls in server.listeners.iter().filter_map(|listener| listener.tls.as_ref()) {
                tls.report();
            }
        }
        let config = &server.config;
        let deadlines = DeadlineQueue::new(clock::now());
        let state = TurnState::new(
            id,
            deadlines,
            server.observer.clone(),
            config.redaction.clone(),
            config.output_budget(server.workers.memory()),
            server.workers.budgets().clients.clone(),
            server.workers.inbox(id).credits().clone(),
        );
        let mut turn = Turn::new(state, server.workers.clone(), inbox, watchdog)?;
        Ok(Self {
            // The buffer must hold an unfinished request head together with the next read.
            buffer: vec![0; config.read_buffer_bytes.max(config.max_head_bytes + MIN_READ_BYTES)],
            inbox: turn.workers.inbox(turn.worker()).clone(),
            shutdown: turn.local(),
            holds: turn.local(),
            acceptors: Acceptors::new(acceptors, turn.poller.registry())?,
            turn,
            handshakes,
            read_queues: ReadQueues::default(),
            publisher: StatsPublisher::default(),
            waker: Waker::noop().clone(),
            is_woken: false,
            demand: None,
            pauses: Some(Pauses::new(clock::now())),
        })
    }

    /// Runs until the server shuts down, and the last connection and task have ended or the shutdown's time is over.
    pub(crate) async fn run(mut self) -> io::Result<()> {
        self.turn.poller.start()?;
        let mut events = Events::with_capacity(EVENTS_PER_TURN);
        let mut alarm = Box::pin(tokio::time::sleep(Duration::ZERO));
        let mut spin = Spin::new(self.handshakes.server.config.spin);
        // Publish once before the first event, so that all metrics exist.
        self.publisher.publish(&mut self.turn);
        write_at_exit(&self.inbox);
        let worker = Rc::new(RefCell::new(self));
        let _shared = SharedWorker::new(&worker);
        while !worker.borrow().is_done() {
            events.clear();
            if worker.borrow().has_work() {
                tokio::task::yield_now().await;
                worker.borrow_mut().take_commands();
            } else {
                let since = spin.is_on().then(Instant::now);
                if !Self::spin(&worker, &spin, &mut events).await? {
                    let has_alarm = worker.borrow_mut().set_alarm(alarm.as_mut());
                    poll_fn(|cx| worker.borrow_mut().poll_work(has_alarm.then_some(alarm.as_mut()), cx)).await;
                }
                if let Some(since) = since {
                    spin.note_wait(since.elapsed());
                }
            }
            worker.borrow_mut().run_turn(&mut events)?;
        }
        worker.borrow_mut().end();
        Ok(())
    }

    fn is_done(&self) -> bool {
        self.shutdown.is_done(&self.turn)
    }

    fn has_work(&self) -> bool {
        self.turn.has_work() || self.has_backlog()
    }

    /// Whether commands or input wait because their time in a turn is limited.
    fn has_backlog(&self) -> bool {
        self.turn.inbox.has_polled() || !self.read_queues.is_empty()
    }

    /// Drops the remaining connections and tasks.
    fn end(&mut self) {
        let _in_turn = InTurn::enter(&self.inbox);
        self.turn.for_each(|cx| cx.end(EndAction::Lose));
        self.turn.carry_out();
        self.publisher.publish(&mut self.turn);
        let cancelled = self.inbox.tasks().cancel();
        if cancelled > 0 {
            let worker = self.turn.worker().index();
            tracing::warn!(
                worker,
                cancelled,
                "the time for the shutdown is over: cancelling unfinished callbacks, tasks and HTTP requests"
            );
        }
    }

    /// Sets `alarm` to the next deadline. Returns `false` if there is none.
    fn set_alarm(&mut self, mut alarm: Pin<&mut Sleep>) -> bool {
        let deadlines = [
            self.turn.state.deadlines.next(),
            self.acceptors.retry_at,
            self.shutdown.next(),
            self.publisher.next(&self.turn),
            self.turn.state.large_buffers.next_check(&self.turn.state.deadlines),
        ];
        let next = deadlines.into_iter().flatten().min();
        if let Some(pauses) = &mut self.pauses {
            pauses.note_sleep(next);
        }
        let next = next.map(tokio::time::Instant::from_std);
        // Reset the timer only if its deadline has changed, because a reset costs more than the comparison.
        if let Some(next) = next
            && next != alarm.deadline()
        {
            alarm.as_mut().reset(next);
        }
        next.is_some()
    }

    /// Waits for a ready socket, a command, a task's output or a deadline.
    fn poll_work(&mut self, alarm: Option<Pin<&mut Sleep>>, cx: &mut Context<'_>) -> Poll<()> {
        let is_due = self.is_woken || self.turn.poller.is_ready(cx);
        // Only a worker that goes to sleep needs the inbox and the alarm to wake it.
        if is_due && self.inbox.waiting() == 0 {
            return Poll::Ready(());
        }
        if self.turn.inbox.poll_commands(cx) || is_due || alarm.is_some_and(|alarm| alarm.poll(cx).is_ready()) {
            return Poll::Ready(());
        }
        self.waker.clone_from(cx.waker());
        Poll::Pending
    }

    /// Polls for ready sockets and commands, for as long as `spin` allows. Returns whether there were any.
    async fn spin(worker: &RefCell<Self>, spin: &Spin, events: &mut Events) -> io::Result<bool> {
        let Some(limit) = spin.limit() else { return Ok(false) };
        let begun = Instant::now();
        while begun.elapsed() < limit {
            for _ in 0..POLLS_PER_YIELD {
                let mut worker = worker.borrow_mut();
                worker.turn.poller.take_now(events)?;
                if worker.take_commands() || worker.is_woken || !events.is_empty() {
                    return Ok(true);
                }
            }
            tokio::task::yield_now().await;
        }
        Ok(false)
    }

    /// Takes the waiting commands. Returns whether there were any.
    fn take_commands(&mut self) -> bool {
        self.turn.inbox.poll_commands(&mut Context::from_waker(Waker::noop()))
    }
}

impl RestingWorker for EventLoop {
    fn turn(&mut self) -> &mut Turn {
        &mut self.turn
    }

    /// New statistics and deadlines can wait for the next publication, if one is planned.
    fn wake_if_needed(&mut self) {
        if !self.is_woken && (self.turn.has_work() || self.publisher.next(&self.turn).is_none()) {
            self.is_woken = true;
            self.waker.wake_by_ref();
        }
    }

    fn demand_turn(&mut self) -> bool {
        self.is_woken = true;
        self.waker.wake_by_ref();
        let now = self.turn.state.deadlines.now;
        let task = tokio::task::try_id();
        self.demand.take_if(|demand| demand.task != task);
        let demand = self.demand.get_or_insert(TurnDemand { task, since: now });
        now > demand.since.saturating_add(1)
    }
}

/// Reports the worker's connections as closed, so that a failed worker does not keep the other workers from ending.
impl Drop for EventLoop {
    fn drop(&mut self) {
        self.shutdown.note_closed(&self.turn.workers);
    }
}

/// Methods that do the work of one turn.
impl EventLoop {
    fn run_turn(&mut self, events: &mut Events) -> io::Result<()> {
        let _in_turn = InTurn::enter(&self.inbox);
        self.is_woken = false;
        self.demand = None;
        self.turn.watchdog.begin();
        self.turn.state.renew_allowance();
        let begun = clock::now();
        self.read_queues.begin_turn(begun);
        if let Some(pauses) = &self.pauses {
            // Time in which the worker did not run must not count towards the timeouts of its connections.
            self.turn.state.deadlines.skip(pauses.begin_turn(begun));
        }
        self.turn.state.deadlines.advance(begun);

        // Commands and input.
        self.apply_commands(MIN_COMMANDS, begun, COMMAND_TIME);
        self.handle_readiness(events)?;
        for index in std::mem::take(&mut self.turn.state.unread) {
            let is_deferred = self
                .turn
                .connection(index)
                .is_some_and(|mut connection| self.read_queues.defer(index, &mut connection));
            if !is_deferred {
                self.serve_connection(index);
            }
        }
        if self.has_backlog() {
            self.serve_backlog(begun);
        }

        // Work that is due at a certain time.
        self.handle_deadlines();
        if self.acceptors.retry_at.is_some_and(|at| at <= begun) {
            self.accept();
        }
        self.shut_down(begun);

        // Output.
        self.turn.watchdog.note_activity(WorkerActivity::Other, NO_CONNECTION);
        self.turn.flush(WRITES_PER_TURN);
        self.turn.write_postponed();
        self.turn.carry_out();
        self.turn.log_pending();
        self.holds.release_later(&self.turn);

        let ended = clock::now();
        if let Some(pauses) = &mut self.pauses {
            self.turn.state.deadlines.skip(pauses.end_turn(begun, ended));
        }
        let spent = ended.saturating_duration_since(begun);
        if spent > SLOW {
            self.turn.note_slow(self.turn.watchdog.suspect(), spent);
        }
        self.turn.watchdog.end();
        self.publisher.publish_in_time(&mut self.turn);
        self.shutdown.handle_turn_end(&self.turn);
        Ok(())
    }

    /// Executes the commands that the worker has taken from its inbox, for about `time` from `begun`. Before it looks at
    /// the clock, it executes `min_count` of them.
    #[inline]
    fn apply_commands(&mut self, min_count: usize, begun: Instant, time: Duration) {
        let mut count = 0;
        while let Some(command) = self.turn.inbox.take_polled() {
            self.turn.apply(command);
            self.turn.carry_out();
            count += 1;
            if count >= min_count && clock::now() >= begun + time && !self.turn.inbox.has_polled_barrier() {
                return;
            }
        }
    }

    fn handle_readiness(&mut self, events: &mut Events) -> io::Result<()> {
        loop {
            // If the worker was spinning, it already has the events.
            if events.is_empty() {
                self.turn.poller.take_ready(events)?;
            }
            let queued_before = self.read_queues.len();
            self.handle_events(events);
            // Events that only queue their connections take no time. Other clients' events may wait behind them.
            if self.read_queues.len() - queued_before < EVENTS_PER_TURN / 2 {
                return Ok(());
            }
            events.clear();
        }
    }

    fn handle_events(&mut self, events: &Events) {
        for event in events.iter().filter(|event| !is_listener(event.token)) {
            self.handle_event(event);
        }
        // Accept after all other events are handled. A new connection may reuse the index of a closed connection, and
        // would then get that connection's events.
        if events.iter().any(|event| is_listener(event.token)) {
            self.accept();
        }
    }

    /// Executes the commands that are left, and reads the connections that wait in the read queues. Each gets a limited
    /// time, which depends on how long this turn has taken since `begun`.
    fn serve_backlog(&mut self, begun: Instant) {
        let mut now = clock::now();
        let taken = now.saturating_duration_since(begun);
        if self.turn.inbox.has_polled() {
            self.apply_commands(0, now, taken);
            now = clock::now();
        }
        for kind in CostlyInput::ALL {
            let until = now + ReadQueues::share(kind, taken);
            for _ in 0..READS_PER_QUEUE {
                let Some(index) = self.read_queues.pop(kind) else { break };
                if let Some(mut connection) = self.turn.connection(index) {
                    connection.is_queued = false;
                }
                self.turn.watchdog.note_activity(WorkerActivity::Other, NO_CONNECTION);
                self.serve_connection(index);
                self.turn.register(index);
                now = clock::now();
                if now >= until {
                    break;
                }
            }
        }
    }

    fn accept(&mut self) {
        if !self.read_queues.has_space_for_handshakes() {
            self.acceptors.retry_at.get_or_insert_with(clock::now);
            return;
        }
        self.acceptors.accept(&self.handshakes.server, |arrival| arrival.enter(&mut self.turn));
    }

    fn handle_event(&mut self, event: ReadinessEvent) {
        let index = event.token as u32;
        let Some(mut connection) = self.turn.connection(index) else { return };
        connection.hung_up |= event.has_ended;
        connection.readable |= event.is_readable || connection.hung_up;
        if event.is_writable {
            connection.handle_writable();
        } else if event.is_readable && connection.output.is_blocked {
            // The peer is alive, even if this input stays unread because the output is blocked. Whether it is read
            // depends on the output budget, which may have changed. `note_blocked` checks that, with 0 bytes written.
            connection.connection.life.note_alive(connection.turn.deadlines.now);
            connection.note_blocked(0);
        }
        let has_input = event.is_readable || event.has_ended;
        if has_input && !self.read_queues.defer(index, &mut connection) {
            self.serve_connection(index);
        }
    }

    /// Checks all connections that are due in the deadline queue.
    fn handle_deadlines(&mut self) {
        while let Some((tick, indices)) = self.turn.state.deadlines.take_due() {
            for index in indices {
                self.read_before_timeout(index, tick);
                self.check_connection(index, tick);
            }
        }
        self.turn.carry_out();
    }

    /// Checks the timers of a connection that was due at `tick`, unless it has been scheduled for another tick since.
    fn check_connection(&mut self, index: u32, tick: Tick) {
        let Some(mut cx) = self.turn.context(index) else { return };
        if !cx.connection_ref().is_scheduled_for(tick) {
            return;
        }
        match cx.connection().check() {
            Some(_) if cx.connection_ref().life.opening_step().is_some() => handshake::handle_deadline(cx),
            Some(end) => cx.end(end),
            None => {}
        }
        if let Some(mut cx) = self.turn.context(index) {
            cx.check_arrival();
            cx.connection().end_check();
        }
    }

    /// Reads a connection that is about to time out. Its input may have arrived without an event so far, or the event
    /// may not have fitted into this turn. A new connection that still waits in the queue of handshakes is left to time
    /// out, because such a long wait shows that the worker cannot keep up with the handshakes.
    fn read_before_timeout(&mut self, index: u32, tick: Tick) {
        if let Some(mut connection) = self.turn.connection(index)
            && connection.is_scheduled_for(tick)
            && connection.life.is_timing_out(connection.turn.deadlines.now)
            && connection.may_read()
            && !(connection.readable && CostlyInput::of(&connection) == Some(CostlyInput::Handshake))
        {
            connection.readable = true;
            self.serve_connection(index);
        }
    }

    /// Closes connections if the server shuts down.
    fn shut_down(&mut self, now: Instant) {
        if let Some(order) = self.shutdown.take_order() {
            if let ShutdownOrder::Drain { .. } | ShutdownOrder::Spread(_) = order {
                self.acceptors.accept_the_last(&self.handshakes.server, |arrival| arrival.enter(&mut self.turn));
            }
            self.acceptors.end(self.turn.poller.registry());
            self.shutdown.begin(order, &mut self.turn);
        }
        self.shutdown.proceed(&mut self.turn, now);
    }
}
