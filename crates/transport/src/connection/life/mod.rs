//! The life of a connection: its phase, why reading is paused, and when the server gives its peer up.
//! This folder does no IO.
//!
//! The worker reports each event to a [`LifeMut`], and then carries out its [`Action`]s. When a timer is due, the
//! worker also passes what it sees of the queues and of the peer.
//!
//! Times are counted in *ticks* of 20 ms. A *loop* is a task of the application that takes the messages of a
//! `WebSocket` from a queue, instead of getting them in callbacks.
//!
//! | file | answers |
//! |---|---|
//! | `phase.rs` | Which phases are there, and which event leads to which? What does the handler learn of the end? |
//! | `pauses.rs` | Why does the server not read? |
//! | `timers.rs` | Which timers run in each phase, and which rule does each call? |
//! | `facts.rs` | What do these rules know? |
//! | `liveness.rs`, `keep_alive.rs` | When does a silent peer get a Ping, and when does it count as dead? |
//! | `link.rs` | When is the network to the peer gone? |
//! | `close_wait.rs` | How long does the server wait for the end, once a connection is closing? |
//! | `recipient.rs` | Is a loop likely to take the messages that wait for it? |
//! | `held_end.rs` | How long does the peer's Close wait for a loop? |
//! | `drain.rs` | When does a drain close a connection, and which loops does it spare? |
//! | `message_timeout.rs`, `rate_limit.rs` | How slowly, and how fast, may the peer send? |
//! | `tests` | What follows from each event in each phase? |

mod close_wait;
mod drain;
mod facts;
mod held_end;
mod keep_alive;
mod link;
mod liveness;
mod message_timeout;
mod pauses;
mod phase;
mod rate_limit;
mod recipient;
#[cfg(test)]
mod tests;
mod timers;

use wingbeat_websocket::CloseFrame;

pub(crate) use self::close_wait::CloseStyle;
pub(crate) use self::drain::EarlierInput;
pub(crate) use self::facts::{PeerProgress, Queues, StalledOutput};
pub(crate) use self::held_end::InputEnd;
pub(crate) use self::liveness::PING_PAYLOAD;
use self::liveness::SilenceRule;
pub(crate) use self::pauses::PauseReason;
use self::pauses::PauseReasons;
pub(crate) use self::phase::{OpeningStep, Phase};
use self::recipient::SendingTime;
pub(crate) use self::recipient::{LoopProgress, Recipient};
pub(crate) use self::timers::Timer;
use self::timers::TimerState;
use crate::closed::EndLimit;
use crate::connection::deadlines::{NEVER, PackedTick, Tick};
use crate::options::SocketOptions;

/// The state that decides how a connection goes on. `phase` comes first, because a broadcast reads it.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct Life {
    phase: Phase,
    silence_rule: SilenceRule,
    pauses: PauseReasons,
    recipient: Recipient,
    pub(crate) close_style: CloseStyle,
    /// The first limit that has ended the connection, or a part of its input.
    end_limit: Option<EndLimit>,
    sending: SendingTime,
    /// With the default options, an idle connection has none.
    timers: Option<Box<TimerState>>,
}

/// A [`Life`] while it handles an event.
pub(crate) struct LifeMut<'a> {
    pub(crate) life: &'a mut Life,
    pub(crate) options: &'a SocketOptions,
    pub(crate) now: Tick,
    /// A drain or shutdown has begun. It may not have reached this connection yet.
    pub(crate) is_shutting_down: bool,
    /// What the worker must do afterwards, in this order.
    pub(crate) actions: Vec<Action>,
}

/// What the worker must do after an event. It also reads again if the last pause has ended.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Send a Ping with [`PING_PAYLOAD`].
    SendPing,
    /// Send a numbered Ping, which measures the round trip.
    SendKeepAlivePing,
    /// Send this Close after the queued output.
    SendClose(CloseFrame),
    /// Free the output, and read the input that has arrived. Drop the socket when no more is there.
    DiscardOutput,
    /// Stop waiting for the output to drain.
    EndCongestion,
    /// Make the loop's handler compare its queue with the connection.
    TellLoop,
    /// Count this limit, and warn of it in the log.
    ReportLimit(EndLimit),
}

/// How the worker has to end a connection. Either way, it calls the handler's `handle_close`, unless it has already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EndAction {
    /// Go on to [`Phase::Lingering`], by [`LifeMut::linger`].
    Finish,
    /// Drop the socket.
    Lose,
}

impl Life {
    pub(crate) fn new() -> Self {
        Self {
            phase: Phase::Opening { step: OpeningStep::Head, until: PackedTick::new(NEVER) },
            silence_rule: SilenceRule::Idle(PackedTick::new(NEVER)),
            pauses: PauseReasons::NONE,
            recipient: Recipient::Callbacks,
            close_style: CloseStyle::Own,
            end_limit: None,
            sending: SendingTime::Unwatched,
            timers: None,
        }
    }
}

impl LifeMut<'_> {
    /// Records a limit that ends the connection, for the handler and for the log.
    pub(crate) fn note_end_limit(&mut self, limit: EndLimit) {
        self.life.end_limit.get_or_insert(limit);
        self.actions.push(Action::ReportLimit(limit));
    }
}
