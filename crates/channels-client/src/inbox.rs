//! The queue of commands from the application's handles to the socket's task. The task takes all waiting commands at
//! once, so many commands cost one wake-up. Only pushes have a limit, in bytes. The application's callbacks and
//! destructors must not run while the queue is locked, because they may send commands.
//!
//! **A command counts from the moment at which it is in this queue.** The task carries out the waiting commands before
//! it handles the next event or message. Whatever cannot wait for that looks at them here: the handles when they read a
//! [state](Inbox::with_states), and the listeners when they check whether a callback [is removed](Inbox::removes).

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Notify, oneshot};
use wingbeat_phoenix::{Payload, Topic};
use wingbeat_websocket::CloseCode;

use crate::discards::DiscardLog;
use crate::error::PushError;
use crate::history::HistoryOptions;
use crate::listeners::{ChannelListener, SocketListener};
use crate::lock::lock;
use crate::param_source::ParamSource;
use crate::session::{ChannelId, PushMessage};
use crate::state::SocketState;
use crate::system::{Instant, now};
use crate::visible_states::VisibleStates;

/// The assumed memory of a push besides its event and payload, in bytes.
const OVERHEAD_BYTES: usize = 128;

pub(crate) enum DriverCommand {
    Add {
        channel: ChannelId,
        topic: Topic,
        payload: ParamSource<Payload>,
    },
    /// Requests the messages that the channel misses, from its next join on. Without options, the channel gets none.
    RequestHistory {
        channel: ChannelId,
        options: Option<HistoryOptions>,
    },
    Join {
        channel: ChannelId,
        timeout: Option<Duration>,
        answer: Responder,
    },
    Push {
        channel: ChannelId,
        message: PushMessage,
        answer: Responder,
    },
    /// A push of this channel has failed because the inbox was full. The channel must then refuse later pushes until it
    /// has joined again.
    Overflow(ChannelId),
    Leave {
        channel: ChannelId,
        timeout: Option<Duration>,
        answer: Option<Responder>,
    },
    Listen {
        channel: ChannelId,
        listener: ChannelListener,
    },
    ListenToSocket(SocketListener),
    /// Removes the callback whose `CallbackRef` is `callback`, or all callbacks of `event`. Without a `channel`, the
    /// callback belongs to the socket.
    Forget {
        channel: Option<ChannelId>,
        callback: Option<u64>,
        event: Option<Box<str>>,
    },
    Ping(oneshot::Sender<Result<Duration, PushError>>),
    Reauth(Responder),
    AwaitRenewed(Responder),
    Connect,
    Disconnect {
        code: CloseCode,
        reason: String,
        done: oneshot::Sender<()>,
    },
}

impl DriverCommand {
    /// Whether the task must call [`VisibleStates::finish_call`] for this command.
    pub(crate) const fn is_state_call(&self) -> bool {
        matches!(self, Self::Join { .. } | Self::Leave { .. } | Self::Connect | Self::Disconnect { .. })
    }

    fn show_in(&self, states: &mut VisibleStates) {
        match self {
            Self::Add { channel, .. } => states.add(*channel),
            Self::Join { channel, .. } => states.join(*channel),
            Self::Leave { channel, .. } => states.leave(*channel),
            Self::Connect => states.connect(),
            Self::Disconnect { .. } => states.disconnect(),
            _ => debug_assert!(!self.is_state_call()),
        }
    }

    const fn overflowed(&self) -> Option<ChannelId> {
        if let Self::Overflow(channel) = self { Some(*channel) } else { None }
    }
}

/// Where to send the reply to a push, a join or a ping.
pub(crate) enum Responder {
    Push(oneshot::Sender<Result<Payload, PushError>>),
    /// The sender for the reply to an event of the application, and the log for an error that nobody awaits.
    Event(oneshot::Sender<Result<Payload, PushError>>, Arc<DiscardLog>),
    /// The sender for the round-trip time of a ping, and the time at which the ping was sent.
    Ping(oneshot::Sender<Result<Duration, PushError>>, Instant),
}

impl Responder {
    /// Sends the reply. The application may have dropped the receiver.
    pub(crate) fn respond(self, answer: Result<Payload, PushError>, now: Instant) {
        match self {
            Self::Push(sender) => {
                let _ = sender.send(answer);
            }
            Self::Event(sender, discards) => {
                if let Err(Err(error)) = sender.send(answer) {
                    discards.handle_unread(&error);
                }
            }
            Self::Ping(sender, sent_at) => {
                let round_trip = answer.map(|_| now.saturating_duration_since(sent_at));
                let _ = sender.send(round_trip);
            }
        }
    }
}

/// Commands that wait for the socket's task, and their size.
pub(crate) struct Inbox {
    waiting: Mutex<WaitingCommands>,
    /// Whether a command or the close has come since the last `take`. It changes only while `waiting` is locked, and
    /// spares the task that lock for each received message.
    has_news: AtomicBool,
    arrived: Notify,
    max_bytes: usize,
}

struct WaitingCommands {
    commands: Vec<DriverCommand>,
    /// The channel of each `Forget` in `commands`, and its index there. The task looks for these before each callback,
    /// and must not search all commands for that.
    removals: BTreeSet<(Option<ChannelId>, usize)>,
    bytes: usize,
    /// Whether all handles are dropped or the task has ended. New commands are refused.
    is_closed: bool,
    states: VisibleStates,
}

impl Inbox {
    pub(crate) fn new(max_bytes: usize) -> Self {
        let states = VisibleStates::new(SocketState::Connecting);
        let waiting =
            WaitingCommands { commands: Vec::new(), removals: BTreeSet::new(), bytes: 0, is_closed: false, states };
        Self { waiting: Mutex::new(waiting), has_news: AtomicBool::new(false), arrived: Notify::new(), max_bytes }
    }

    /// Sends a command to the task. Fails pushes at once if `max_bytes` of pushes are waiting, and all pushes and joins
    /// if the inbox is closed.
    pub(crate) fn send(&self, command: DriverCommand) {
        let refused = self.with(|waiting| {
            if waiting.is_closed {
                return Some((command, PushError::Closed));
            }
            if let DriverCommand::Push { channel, message, .. } = &command {
                let bytes = message.payload.borrow().len() + message.event.len() + OVERHEAD_BYTES;
                if waiting.bytes > 0 && waiting.bytes + bytes > self.max_bytes {
                    // Tell the task that a push of this channel has failed: queue an `Overflow`, unless the queue
                    // already ends with one for the channel. The task needs no wake-up, because the waiting commands
                    // have already woken it.
                    let mut trailing_overflows = waiting.commands.iter().rev().map_while(DriverCommand::overflowed);
                    if !trailing_overflows.any(|other| other == *channel) {
                        waiting.commands.push(DriverCommand::Overflow(*channel));
                    }
                    return Some((command, PushError::BufferFull));
                }
                waiting.bytes += bytes;
            }
            if let DriverCommand::Forget { channel, .. } = &command {
                waiting.removals.insert((*channel, waiting.commands.len()));
            }
            command.show_in(&mut waiting.states);
            waiting.commands.push(command);
            self.has_news.store(true, Ordering::Release);
            None
        });
        match refused {
            None => self.arrived.notify_one(),
            Some((DriverCommand::Push { answer, .. } | DriverCommand::Join { answer, .. }, error)) => {
                answer.respond(Err(error), now());
            }
            // Other refused commands are simply dropped. That drops their reply senders, which ends the calls that wait
            // for a reply.
            Some(_) => {}
        }
    }

    /// Call this when all handles are dropped, or when the task ends. A running task still carries out the commands
    /// that are waiting.
    pub(crate) fn close(&self) {
        self.with(|waiting| {
            waiting.is_closed = true;
            self.has_news.store(true, Ordering::Release);
        });
        self.arrived.notify_one();
    }

    /// Whether there is something to [take](Self::take).
    #[inline]
    pub(crate) fn has_news(&self) -> bool {
        self.has_news.load(Ordering::Acquire)
    }

    /// Waits until there is something to [take](Self::take). Cancel-safe.
    pub(crate) async fn arrived(&self) {
        while !self.has_news() {
            self.arrived.notified().await;
        }
    }

    /// Moves all waiting commands into the empty list `commands`, and keeps the memory of that list. Returns whether
    /// the inbox is closed, so that these commands are the last.
    pub(crate) fn take(&self, commands: &mut Vec<DriverCommand>) -> bool {
        self.with(|waiting| {
            self.has_news.store(false, Ordering::Release);
            waiting.bytes = 0;
            waiting.removals.clear();
            std::mem::swap(&mut waiting.commands, commands);
            waiting.is_closed
        })
    }

    /// Whether a waiting command removes a callback of `channel`, or of the socket. `is_named` gets the `callback` and
    /// the `event` of each such command.
    #[inline]
    pub(crate) fn removes(
        &self,
        channel: Option<ChannelId>,
        is_named: impl Fn(Option<u64>, Option<&str>) -> bool,
    ) -> bool {
        let removes = |command: &DriverCommand| match command {
            DriverCommand::Forget { callback, event, .. } => is_named(*callback, event.as_deref()),
            _ => false,
        };
        self.has_news()
            && self.with(|waiting| {
                let mut removals = waiting.removals.range((channel, 0)..=(channel, usize::MAX));
                removals.any(|&(_, index)| removes(&waiting.commands[index]))
            })
    }

    pub(crate) fn with_states<T>(&self, access: impl FnOnce(&mut VisibleStates) -> T) -> T {
        self.with(|waiting| access(&mut waiting.states))
    }

    /// `change` must not run callbacks or destructors of the application: if they send a command, they wait for this
    /// lock forever.
    fn with<T>(&self, change: impl FnOnce(&mut WaitingCommands) -> T) -> T {
        change(&mut lock(&self.waiting))
    }
}
