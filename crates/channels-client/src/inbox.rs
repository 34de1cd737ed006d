//! The queue of commands from the application's handles to the socket's task. The task takes all waiting commands at
//! once, so many commands cost one wake-up. Only pushes have a limit, in bytes. The application's callbacks and
//! destructors must not run while the queue is locked, because they may send commands.

use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::{Notify, oneshot};
use wingbeat_phoenix::{Payload, Topic};
use wingbeat_websocket::CloseCode;

use crate::error::PushError;
use crate::history::HistoryOptions;
use crate::listeners::{ChannelListener, SocketListener};
use crate::lock::lock;
use crate::param_source::ParamSource;
use crate::session::{ChannelId, PushMessage};
use crate::state::StateCell;
use crate::system::{Instant, now};

/// The assumed memory of a push besides its event and payload, in bytes.
const OVERHEAD_BYTES: usize = 128;

pub(crate) enum DriverCommand {
    Add {
        channel: ChannelId,
        topic: Topic,
        payload: ParamSource<Payload>,
        state: StateCell,
    },
    /// Requests the messages that the channel misses, from its next join on.
    RequestHistory {
        channel: ChannelId,
        options: HistoryOptions,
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
    const fn overflowed(&self) -> Option<ChannelId> {
        if let Self::Overflow(channel) = self { Some(*channel) } else { None }
    }
}

/// Where to send the reply to a push, a join or a ping.
pub(crate) enum Responder {
    Push(oneshot::Sender<Result<Payload, PushError>>),
    /// The sender for the round-trip time of a ping, and the time at which the ping was sent.
    Ping(oneshot::Sender<Result<Duration, PushError>>, Instant),
}

impl Responder {
    /// Sends the reply. If the application has dropped the receiver, nothing happens.
    pub(crate) fn respond(self, answer: Result<Payload, PushError>, now: Instant) {
        match self {
            Self::Push(sender) => {
                let _ = sender.send(answer);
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
    arrived: Notify,
    max_bytes: usize,
}

#[derive(Default)]
struct WaitingCommands {
    commands: Vec<DriverCommand>,
    bytes: usize,
    /// Whether all handles are dropped or the task has ended. New commands are refused.
    is_closed: bool,
}

impl Inbox {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self { waiting: Mutex::default(), arrived: Notify::new(), max_bytes }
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
            waiting.commands.push(command);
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
        self.with(|waiting| waiting.is_closed = true);
        self.arrived.notify_one();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.with(|waiting| waiting.is_closed)
    }

    /// Waits until there may be commands to [take](Self::take). Cancel-safe.
    pub(crate) async fn arrived(&self) {
        self.arrived.notified().await;
    }

    /// Takes all waiting commands. `emptied` is the emptied list of the previous call, whose memory is reused.
    pub(crate) fn take(&self, emptied: Vec<DriverCommand>) -> Vec<DriverCommand> {
        self.with(|waiting| {
            waiting.bytes = 0;
            std::mem::replace(&mut waiting.commands, emptied)
        })
    }

    /// `change` must not run callbacks or destructors of the application: if they send a command, they wait for this
    /// lock forever.
    fn with<T>(&self, change: impl FnOnce(&mut WaitingCommands) -> T) -> T {
        change(&mut lock(&self.waiting))
    }
}
