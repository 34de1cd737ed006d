//! A worker's inbox: a lock-free queue of commands, which wakes the worker once for many of them.
//!
//! A command from a callback of the same worker goes to the queue of the current turn instead (`turn_queue.rs`). In
//! both cases, the commands of one thread keep their order.
//!
//! So a worker's own commands overtake the commands in its inbox. For a job that must not overtake them, the worker
//! posts a [`Command::Mark`] to its inbox, and executes all commands before that marker first.
//!
//! The inbox is limited by the number of commands, and by their memory, which is counted in two *accounts*: one for
//! small commands, and one for large ones.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Wake};

use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::budget::{QueueAccount, ServerMemory};
use crate::connection::life::Recipient;
use crate::connection::send_credit::SendCredits;
use crate::id::ConnectionId;
use crate::observer::stats::Stats;
use crate::send_error::SendError;
use crate::worker::command::{Command, Job};
use crate::worker::http_count::HttpCount;
use crate::worker::task_guard::TaskCounts;
use crate::worker::turn::Turn;
use crate::worker::turn_queue::{is_in_turn_of, post_to_own_worker};
use crate::worker::watchdog::WorkerStatus;

/// The maximum number of commands that a worker takes from its inbox at once.
const COMMANDS_PER_TURN: usize = 1024;

/// The memory of a command in the inbox besides its messages, roughly.
const COMMAND_BYTES: usize = 96;

/// From this size on, a command counts in the account for large ones.
const LARGE_BYTES: usize = 256 << 10;

/// A command in the inbox, with the memory that it takes.
type PostedCommand = (Command, usize);

/// The waker of a polled stream. It posts a command to the connection's worker when the stream is ready.
pub(crate) struct StreamWaker {
    pub(crate) to: ConnectionId,
    inbox: Inbox,
    /// Whether a `Wake` command for this stream is already in the inbox, so that no second one is needed.
    is_queued: AtomicBool,
}

impl StreamWaker {
    pub(crate) fn new(to: ConnectionId, inbox: Inbox) -> Arc<Self> {
        Arc::new(Self { to, inbox, is_queued: AtomicBool::new(false) })
    }

    /// Records that the worker has received the `Wake` command, so that the next wake-up posts a new command.
    pub(crate) fn reset(&self) {
        self.is_queued.store(false, Ordering::Release);
    }
}

impl Wake for StreamWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_queued.swap(true, Ordering::AcqRel) {
            let _ = self.inbox.post_always(Command::Wake(self.clone()));
        }
    }
}

thread_local! {
    /// Whether the worker has taken commands from its inbox that it has not executed yet.
    static HAS_TAKEN: Cell<bool> = const { Cell::new(false) };
    /// Whether the worker is in `catch_up`, where it executes the commands of its inbox ahead of a job.
    static IS_CATCHING_UP: Cell<bool> = const { Cell::new(false) };
}

/// The sending end of a worker's inbox, for any thread. A clone increments a reference count.
#[derive(Clone, Debug)]
pub(crate) struct Inbox(Arc<InboxState>);

/// Does not keep the memory of an inbox whose server is gone.
pub(crate) struct WeakInbox(Weak<InboxState>);

impl WeakInbox {
    pub(crate) fn upgrade(&self) -> Option<Inbox> {
        self.0.upgrade().map(Inbox)
    }
}

#[derive(Debug)]
struct InboxState {
    sender: mpsc::UnboundedSender<PostedCommand>,
    small: QueueAccount,
    /// Large commands have an account of their own, because a single one may fill it, and small ones must still pass.
    large: QueueAccount,
    waiting: AtomicUsize,
    max_waiting: usize,
    credits: Arc<SendCredits>,
    tasks: Arc<TaskCounts>,
    http: HttpCount,
    observed: Arc<WorkerStatus>,
    /// The statistics that the worker has published.
    stats: Mutex<Stats>,
    /// Handshakes that were refused outside of the worker, by HTTP status.
    refused: Mutex<BTreeMap<u16, u64>>,
}

impl InboxState {
    /// The account for a command that takes `bytes` of memory.
    #[inline]
    fn account(&self, bytes: usize) -> &QueueAccount {
        if bytes < LARGE_BYTES { &self.small } else { &self.large }
    }
}

/// The worker's end of its inbox.
pub(crate) struct InboxReceiver {
    receiver: mpsc::UnboundedReceiver<PostedCommand>,
    /// The commands that `poll_commands` has taken, and that are not executed yet. The next one is last.
    taken: Vec<PostedCommand>,
    /// The memory of executed small commands that the inbox still counts.
    executed_bytes: usize,
    state: Arc<InboxState>,
}

impl Inbox {
    pub(crate) fn new(max_waiting: usize, memory: &ServerMemory) -> (Self, InboxReceiver) {
        let (sender, receiver) = mpsc::unbounded_channel();
        let state = Arc::new(InboxState {
            sender,
            small: memory.queue(),
            large: memory.queue(),
            waiting: AtomicUsize::new(0),
            max_waiting,
            credits: Arc::default(),
            tasks: Arc::default(),
            http: HttpCount::default(),
            observed: Arc::default(),
            stats: Mutex::default(),
            refused: Mutex::default(),
        });
        (
            Self(state.clone()),
            InboxReceiver { receiver, taken: Vec::with_capacity(COMMANDS_PER_TURN), executed_bytes: 0, state },
        )
    }

    /// The number of commands in the inbox.
    pub(crate) fn waiting(&self) -> usize {
        self.0.waiting.load(Ordering::Relaxed)
    }

    pub(crate) fn downgrade(&self) -> WeakInbox {
        WeakInbox(Arc::downgrade(&self.0))
    }

    pub(crate) fn credits(&self) -> &Arc<SendCredits> {
        &self.0.credits
    }

    pub(crate) fn tasks(&self) -> &Arc<TaskCounts> {
        &self.0.tasks
    }

    pub(crate) fn http(&self) -> &HttpCount {
        &self.0.http
    }

    pub(crate) fn observed(&self) -> &Arc<WorkerStatus> {
        &self.0.observed
    }

    pub(crate) fn publish(&self, stats: &Stats) {
        self.0.stats.lock().clone_from(stats);
    }

    pub(crate) fn count_refusal(&self, status: http::StatusCode) {
        *self.0.refused.lock().entry(status.as_u16()).or_default() += 1;
        #[cfg(feature = "metrics")]
        metrics::counter!("wingbeat_handshakes_total", "status" => status.as_str().to_owned()).increment(1);
    }

    /// The statistics of the worker, including handshakes that were refused outside of it.
    pub(super) fn stats(&self) -> Stats {
        let mut stats = self.0.stats.lock().clone();
        for (status, count) in &*self.0.refused.lock() {
            *stats.handshakes.entry(*status).or_default() += count;
        }
        stats
    }

    #[inline]
    pub(super) fn identity(&self) -> usize {
        Arc::as_ptr(&self.0) as usize
    }

    /// Whether the caller runs in a turn of this inbox's worker.
    pub(crate) fn is_current(&self) -> bool {
        is_in_turn_of(self)
    }
}

/// Methods that post a command. They differ in two cases:
///
/// | Method              | In a turn of the same worker | Elsewhere, if the inbox is full |
/// |---------------------|------------------------------|---------------------------------|
/// | `post`              | overtakes the inbox          | fails with `Busy`               |
/// | `post_even_if_full` | overtakes the inbox          | succeeds                        |
/// | `post_in_order`     | runs after the inbox         | fails if `is_refusable` is set  |
/// | `post_anytime_job`  | runs after the inbox         | succeeds                        |
/// | `post_always`       | goes to the inbox            | succeeds                        |
impl Inbox {
    /// Posts a command, unless the inbox is full. This is the usual way.
    pub(crate) fn post(&self, command: Command) -> Result<(), SendError> {
        if self.is_current() {
            post_to_own_worker(command);
            return Ok(());
        }
        let message_bytes = match &command {
            Command::Send { message, .. } | Command::Reply { message, .. } => message.share_bytes(),
            _ => 0,
        };
        if self.is_overfull_for(message_bytes) {
            return Err(SendError::Busy);
        }
        self.enqueue(command, message_bytes)
    }

    /// As [`post`](Self::post), but also works if the inbox is full. Use it for commands without which a connection
    /// would hang.
    pub(crate) fn post_even_if_full(&self, command: Command) -> Result<(), SendError> {
        if self.is_current() {
            post_to_own_worker(command);
            return Ok(());
        }
        self.enqueue(command, 0)
    }

    /// As [`post`](Self::post), but even in a turn of the same worker, `job` runs after the commands that are already
    /// in the inbox. `bytes` is the memory of the job's messages. Unless `is_refusable` is set, a full inbox takes the
    /// job, too.
    pub(crate) fn post_in_order(&self, job: Job, bytes: usize, is_refusable: bool) -> Result<(), SendError> {
        if self.is_current() {
            return self.run_after_inbox(job, bytes);
        }
        if is_refusable && self.is_full_for(bytes) {
            return Err(SendError::Busy);
        }
        self.enqueue(Command::Run(job), bytes)
    }

    /// As [`post_in_order`](Self::post_in_order), for the job of a [`Command::RunAnytime`].
    pub(crate) fn post_anytime_job(&self, job: Job, bytes: usize) -> Result<(), SendError> {
        if self.is_current() {
            return self.run_after_inbox(job, bytes);
        }
        self.enqueue(Command::RunAnytime(job), bytes)
    }

    /// Adds a command to the inbox, even if it is full. Use this only for commands that must not be lost and whose
    /// number is limited, usually to one per connection. In a turn of the same worker, commands of [`post`](Self::post)
    /// overtake it, because they do not go through the inbox.
    pub(crate) fn post_always(&self, command: Command) -> Result<(), SendError> {
        self.enqueue(command, 0)
    }

    /// Makes the worker whose turn is running execute the commands in its inbox, and then `job`.
    #[inline]
    fn run_after_inbox(&self, job: Job, bytes: usize) -> Result<(), SendError> {
        // If the caller is a job that `catch_up` is running, append the new job to the inbox. Calling `catch_up` again
        // would deepen the stack once for each such job.
        if IS_CATCHING_UP.get() {
            return self.enqueue(Command::Run(job), bytes);
        }
        let has_earlier_commands = self.waiting() > 0 || HAS_TAKEN.get();
        if has_earlier_commands {
            self.enqueue(Command::Mark, 0)?;
            post_to_own_worker(Command::Run(Box::new(catch_up)));
        }
        post_to_own_worker(Command::Run(job));
        Ok(())
    }

    /// Appends a command to the inbox, and counts it with the memory of its messages. Checks no limit.
    fn enqueue(&self, command: Command, message_bytes: usize) -> Result<(), SendError> {
        let bytes = COMMAND_BYTES + message_bytes;
        self.0.waiting.fetch_add(1, Ordering::Relaxed);
        self.0.account(bytes).add(bytes);
        self.0.sender.send((command, bytes)).map_err(|_| SendError::Closed)
    }
}

/// Methods that check the limits of the inbox.
impl Inbox {
    /// As [`Workers::check`](crate::workers::Workers::check).
    pub(crate) fn check(&self, max_bytes: usize) -> Result<(), SendError> {
        if self.is_current() {
            Ok(())
        } else if self.0.sender.is_closed() {
            Err(SendError::Closed)
        } else if self.is_full_for(0) || self.is_full_for(max_bytes.min(LARGE_BYTES)) {
            // The account for the smallest possible message is full, or that for the largest.
            Err(SendError::Busy)
        } else {
            Ok(())
        }
    }

    /// Whether senders that can wait should do so, to leave space for those that would be refused.
    pub(crate) fn is_half_full(&self) -> bool {
        self.waiting() >= self.0.max_waiting / 2 || self.0.small.bytes() >= self.0.small.max_bytes() / 2
    }

    /// Whether the inbox refuses a job with messages of this size, such as a broadcast.
    fn is_full_for(&self, message_bytes: usize) -> bool {
        self.waiting() >= self.0.max_waiting || self.0.account(COMMAND_BYTES + message_bytes).is_full()
    }

    /// As `is_full_for`, but the account may grow to twice its size. `post` uses this limit, so that a flood of
    /// broadcasts does not keep out the reply to an unrelated client.
    #[inline]
    pub(crate) fn is_overfull_for(&self, message_bytes: usize) -> bool {
        let account = self.0.account(COMMAND_BYTES + message_bytes);
        self.waiting() >= self.0.max_waiting || (account.is_full() && account.bytes() / 2 >= account.max_bytes())
    }
}

impl InboxReceiver {
    pub(crate) fn belongs_to(&self, inbox: &Inbox) -> bool {
        Arc::ptr_eq(&self.state, &inbox.0)
    }

    /// Takes up to [`COMMANDS_PER_TURN`] commands from the inbox. Returns whether there were any; if not, the task of
    /// `cx` is woken when a command arrives.
    pub(crate) fn poll_commands(&mut self, cx: &mut Context<'_>) -> bool {
        // The commands that are left from the last turn stay first.
        self.taken.reverse();
        let space = COMMANDS_PER_TURN.saturating_sub(self.taken.len());
        if let Poll::Ready(count) = self.receiver.poll_recv_many(cx, &mut self.taken, space) {
            self.state.waiting.fetch_sub(count, Ordering::Relaxed);
        }
        self.taken.reverse();
        self.has_polled()
    }

    /// Whether `poll_commands` has taken commands that are not executed yet.
    #[inline]
    pub(crate) fn has_polled(&self) -> bool {
        !self.taken.is_empty()
    }

    /// Whether one of those commands is a [`Command::Barrier`].
    pub(crate) fn has_polled_barrier(&self) -> bool {
        self.taken.iter().rev().any(|(command, _)| matches!(command, Command::Barrier))
    }

    /// Removes the next of the commands that `poll_commands` has taken.
    #[inline]
    pub(crate) fn take_polled(&mut self) -> Option<Command> {
        let (command, bytes) = self.taken.pop()?;
        if bytes < LARGE_BYTES {
            self.executed_bytes += bytes;
        } else {
            self.state.large.remove(bytes);
        }
        // Subtract small commands from their account in batches, because other threads change the same counter.
        if self.taken.is_empty() || self.executed_bytes >= LARGE_BYTES {
            self.state.small.remove(std::mem::take(&mut self.executed_bytes));
        }
        HAS_TAKEN.set(!self.taken.is_empty());
        Some(command)
    }

    /// Removes the next command: from the commands that `poll_commands` has taken, or else directly from the inbox.
    fn take(&mut self) -> Option<Command> {
        if let Some(command) = self.take_polled() {
            return Some(command);
        }
        let (command, bytes) = self.receiver.try_recv().ok()?;
        self.state.account(bytes).remove(bytes);
        self.state.waiting.fetch_sub(1, Ordering::Relaxed);
        Some(command)
    }
}

impl Turn {
    /// Executes the commands in the inbox between two turns, so that a task's message does not overtake them. Returns
    /// `false` if some are left: a job may use anything, so it must not run inside a task's `send`.
    #[inline]
    pub(crate) fn apply_earlier_commands(&mut self) -> bool {
        let waiting = self.inbox.state.waiting.load(Ordering::Relaxed);
        if !self.inbox.taken.is_empty() || waiting > COMMANDS_PER_TURN {
            return false;
        }
        waiting == 0 || self.apply_waiting_commands(waiting)
    }

    // Most sends find no command, and should not pay for the registers that this loop needs.
    #[inline(never)]
    fn apply_waiting_commands(&mut self, waiting: usize) -> bool {
        for _ in 0..waiting {
            let Ok((command, bytes)) = self.inbox.receiver.try_recv() else { return false };
            self.inbox.state.waiting.fetch_sub(1, Ordering::Relaxed);
            let may_apply_now = match &command {
                // A handler that only feeds the queue of a `WebSocket` sends nothing itself. So the task's message
                // cannot overtake anything if that handler gets the info later.
                Command::Info { to, .. } => {
                    self.find(*to).is_none_or(|connection| connection.life.recipient() != Recipient::Callbacks)
                }
                Command::Run(_) | Command::RunLater(_) | Command::Mark => false,
                _ => true,
            };
            if !may_apply_now {
                self.inbox.taken.push((command, bytes));
                return false;
            }
            self.inbox.state.account(bytes).remove(bytes);
            self.apply(command);
        }
        true
    }

    /// Executes the commands in the inbox when a task exits the process. It leaves out the jobs that may use anything,
    /// such as a lock which that task holds, and does not even drop them.
    pub(crate) fn apply_last_commands(&mut self) {
        for _ in 0..self.inbox.taken.len() + self.inbox.state.waiting.load(Ordering::Relaxed) {
            match self.inbox.take() {
                Some(job @ Command::Run(_)) => std::mem::forget(job),
                Some(command) => self.apply(command),
                None => break,
            }
        }
    }
}

/// Executes the commands in the inbox, up to the next [`Command::Mark`].
fn catch_up(turn: &mut Turn) {
    IS_CATCHING_UP.set(true);
    while let Some(command) = turn.inbox.take() {
        if matches!(command, Command::Mark) {
            break;
        }
        turn.apply(command);
    }
    IS_CATCHING_UP.set(false);
}
