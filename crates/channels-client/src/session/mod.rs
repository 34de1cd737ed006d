//! The client's side of the protocol as a state machine without sockets, clocks or tasks. Time is an argument, and
//! random numbers come from a seed. This folder does no IO.
//!
//! - **A ref belongs to one message**, from the command until the reply, the timeout or the loss of the connection.
//! - **A join is sent only while the connection is open.** Its payload is requested only when the join can be
//!   sent, because it could otherwise be outdated.
//! - **A channel is errored only if the server does not have it, or the client has sent a leave for it.** Otherwise the
//!   server would keep a channel that the client has forgotten.
//! - **Everything that waits has a limit**, and its wait ends at a deadline or when the connection opens or ends.
//!
//! Call a command or `handle_*`, then carry out what [`ProtocolSession::take_action`] returns, in this order, until it
//! returns `None`.

mod connection;
mod cursor;
mod demand;
mod fallback;
mod history;
mod join_attempt;
mod join_queue;
mod joining;
mod leaving;
mod login;
mod overflow;
mod probe;
mod pushing;
mod refusal;
mod renewal;
mod revocation;
mod rights;
#[cfg(test)]
mod tests;
mod timers;
mod token;
mod unconfirmed;

use std::collections::{BTreeMap, VecDeque};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use wingbeat_base::SeededRandom;
use wingbeat_phoenix::{Incoming, Payload, Topic, events};
use wingbeat_websocket::CloseCode;

use self::cursor::HistoryCursor;
use self::demand::Demand;
pub(crate) use self::fallback::Fallback;
use self::join_queue::JoinQueue;
use self::login::Login;
pub(crate) use self::probe::Hint;
use self::probe::Probe;
pub(crate) use self::refusal::RefusalKind;
use self::renewal::Renewal;
use self::revocation::Revocation;
pub(crate) use self::rights::ChannelRenewal;
use self::rights::ChannelRights;
use self::timers::{DeadlineKey, Timers};
pub(crate) use self::token::TokenCall;
use self::token::TokenState;
use self::unconfirmed::UnconfirmedOutput;
use crate::delays::Delays;
use crate::error::{ChannelError, PushError, SocketError};
use crate::history::HistoryState;
use crate::state::{ChannelState, SocketState};
use crate::system::Instant;
pub(crate) use login::is_refusal;
pub(crate) use renewal::USER_CHANGED;

/// Identifies a channel of the application. Ids are never reused.
pub(crate) type ChannelId = u64;

/// Timeouts, delays and limits, from [`ClientSocketOptions`](crate::ClientSocketOptions).
#[derive(Clone, Debug)]
pub(crate) struct SessionPolicy {
    pub(crate) timeout: Duration,
    pub(crate) heartbeat_interval: Duration,
    pub(crate) heartbeat_timeout: Duration,
    pub(crate) reconnect: Delays,
    pub(crate) rejoin: Delays,
    pub(crate) max_buffered_pushes: usize,
    /// The shortest extra time that each timeout gets, so that a paused process can still read a reply that arrived in
    /// time; see the module `timers`.
    pub(crate) min_grace: Duration,
    /// Whether a function provides the socket's credentials, so that a renewal can bring new rights.
    pub(crate) can_renew: bool,
    /// Whether the server sends positions to channels that have not requested them.
    pub(crate) catches_up: bool,
}

/// An instruction from `ProtocolSession`, which does no IO, to the socket's task. The task carries out the actions in
/// the order in which it gets them. `A` is the handle through which a caller receives its reply.
#[derive(Debug)]
pub(crate) enum SessionAction<A> {
    /// Get the params from the application, call [`ProtocolSession::handle_dialing`], and open a connection.
    Connect {
        by_long_poll: bool,
    },
    /// Send a Close frame and keep reading until the server answers it.
    Close(CloseCode, String),
    /// Send a Close frame if possible without waiting, and drop the connection.
    HangUp(CloseCode, &'static str),
    /// Let the closing connection send its remaining output in the background, because a new connection replaces it.
    Release,
    Send(OutgoingMessage),
    /// Get the payload of a join from the application, and pass it to [`ProtocolSession::handle_join_payload`].
    RequestPayload {
        channel: ChannelId,
        join: u64,
    },
    /// Cancel the calls for credentials that still run.
    CancelCredentials,
    /// Get fresh credentials from the application, and pass them to [`ProtocolSession::reauth`].
    RequestCredentials(TokenCall),
    /// Get a fresh payload from the application, and pass it to [`ProtocolSession::reauth_channel`].
    RequestRenewal(ChannelRenewal),
    Report(SocketError),
    Answer(A, Result<Payload, PushError>),
    /// A join was answered, failed or timed out.
    Joined(ChannelId, Result<Payload, PushError>),
    Errored(ChannelId, ChannelError),
    /// A channel has reached a position in the history of its topic. `state` is set if the server said what the channel
    /// missed.
    HistoryMoved {
        channel: ChannelId,
        at: Box<str>,
        state: Option<HistoryState>,
    },
    /// The server has ended a channel that the application still wants, for this reason. `Closed` follows.
    Dismissed(ChannelId, Payload),
    Closed(ChannelId),
}

/// A push from the application.
#[derive(Debug)]
pub(crate) struct PushMessage {
    pub(crate) event: Box<str>,
    pub(crate) payload: Payload,
    /// How long the reply may take, counted from the call and not from when the message is sent.
    pub(crate) timeout: Duration,
}

/// A message to the server.
#[derive(Debug)]
pub(crate) struct OutgoingMessage {
    pub(crate) join_ref: Option<u64>,
    pub(crate) message_ref: u64,
    pub(crate) topic: Topic,
    pub(crate) event: Box<str>,
    pub(crate) payload: Payload,
}

/// The state of one socket and its channels. `A` is the handle through which a caller receives its reply.
pub(crate) struct ProtocolSession<A> {
    pub(crate) policy: SessionPolicy,
    random: SeededRandom,
    /// The ref of the newest message. Refs count from 1.
    refs: u64,
    /// Whether to connect and reconnect. False after `disconnect`.
    is_wanted: bool,
    connection: ConnectionState,
    /// The close code and reason of a `disconnect` that still waits for earlier pushes.
    pending_close: Option<(CloseCode, String)>,
    reconnect: RetryCounter,
    /// The delay that the server has asked for before the next attempt to connect. It is set just before
    /// `handle_closed`, which uses it.
    retry_after: Option<Duration>,
    /// Why the last connection or attempt has failed. `None` while a connection is open.
    pub(crate) failure: Option<Arc<dyn Error + Send + Sync>>,
    pub(crate) login: Login,
    token: TokenState,
    renewal: Option<Renewal<A>>,
    demand: Demand<A>,
    /// Whether the latest renewal's reply has said that the server's channels accept a `reauth` that it has not asked
    /// for. Another server might treat that message as an ordinary push, and broadcast the token in it.
    renews_channels: bool,
    fallback: Option<Fallback>,
    /// Whether the application has chosen long poll.
    by_long_poll: bool,
    /// Whether the open connection needs regular heartbeats. A WebSocket does, and long poll does not.
    has_heartbeats: bool,
    /// When to send the next heartbeat, or when the reply to the last one is overdue.
    heartbeat: Option<DeadlineKey>,
    /// Whether input has arrived since the last heartbeat was sent, or the server has read output that waited.
    has_received: bool,
    /// How many bytes of output the connection has sent so far. `waiting_bytes` is how many still wait.
    sent_bytes: u64,
    waiting_bytes: usize,
    /// The value of `sent_bytes` when the last heartbeat was sent; `None` if no output was waiting then.
    sent_before_heartbeat: Option<u64>,
    probe: Probe,
    unconfirmed: UnconfirmedOutput,
    /// The deadline for a new WebSocket to open, and then for the server to reply to a heartbeat on it; see
    /// [`Fallback`].
    trial: Option<DeadlineKey>,
    /// Whether any input has arrived since the deadline `trial` was set. If so, the new WebSocket gets more time before
    /// the client falls back to long poll.
    has_received_in_trial: bool,
    channels: BTreeMap<ChannelId, ChannelRecord<A>>,
    /// The channel that receives the events of a topic: the one that joined last.
    topics: BTreeMap<Topic, ChannelId>,
    join_queue: JoinQueue,
    /// Messages that wait for a reply or to be sent, by ref.
    messages: BTreeMap<u64, PendingMessage<A>>,
    timers: Timers<Deadline>,
    actions: VecDeque<SessionAction<A>>,
    /// The new states of channels, in the order of the changes.
    state_changes: Vec<(ChannelId, ChannelState)>,
}

/// The state of the connection, as the session knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConnectionState {
    Down,
    Opening,
    Open,
    /// The client has sent a Close frame, and waits for the connection to end. This state has no timer here, because
    /// the transport has its own close timeout.
    Closing,
}

/// Counts attempts, for the delay before the next one.
#[derive(Debug, Default)]
struct RetryCounter {
    tries: u32,
    /// When the connection opened, or the channel was joined.
    succeeded_at: Option<Instant>,
    timer: Option<DeadlineKey>,
}

impl RetryCounter {
    /// Call this after a loss or a failed attempt. Returns the number of the next attempt.
    fn next_attempt(&mut self, now: Instant) -> u32 {
        let lasted = self.succeeded_at.take().map_or(Duration::ZERO, |at| now.saturating_duration_since(at));
        self.tries = wingbeat_base::backoff::next_attempt(self.tries, lasted);
        self.tries
    }
}

/// The protocol state of one channel.
struct ChannelRecord<A> {
    topic: Topic,
    state: ChannelState,
    /// The timeout of each join.
    timeout: Duration,
    /// Whether the application has called `join`. Only the first call starts a join.
    has_begun: bool,
    /// Numbers the attempts to join, so that the session can ignore a join payload that the application provides too
    /// late, for an earlier attempt.
    joins: u64,
    /// The ref of the latest join that was sent.
    join_ref: Option<u64>,
    /// The ref of the previous join, while the channel joins again because a push did not fit into the output; see the
    /// module `overflow`. The server keeps the previous join until the new join replaces it.
    replaced_ref: Option<u64>,
    /// The response to the current join.
    response: Option<Payload>,
    /// Why the last attempt to join has failed. `None` after a successful one.
    join_failure: Option<PushError>,
    /// The callers that wait for the next reply to a join. Each has its own timeout, because a lost connection cancels
    /// the join's timer `overdue`, and the callers must still time out.
    joiners: Vec<(A, Option<DeadlineKey>)>,
    /// The callers of `leave` that wait until the channel is closed.
    leavers: Vec<A>,
    overdue: Option<DeadlineKey>,
    rejoin: RetryCounter,
    /// Refs of pushes that wait for the channel to be joined.
    buffer: VecDeque<u64>,
    /// The ref of a leave that is not sent yet, because the join and the pushes in `buffer` must be sent first.
    unsent_leave: Option<u64>,
    /// Whether the channel refuses pushes, because an earlier push did not fit into the inbox or the output; see the
    /// module `overflow`.
    has_overflowed: bool,
    /// The position in the topic's history, unless the application has turned that off.
    cursor: Option<HistoryCursor>,
    rights: ChannelRights,
    /// Set from a revocation of the topic until the next successful join.
    revocation: Option<Revocation>,
}

/// A message that waits for its reply.
struct PendingMessage<A> {
    channel: Option<ChannelId>,
    purpose: Purpose<A>,
    /// The event and payload, until they are sent.
    unsent: Option<(Box<str>, Payload)>,
    overdue: Option<DeadlineKey>,
}

impl<A> PendingMessage<A> {
    fn is_push_of(&self, channel: ChannelId) -> bool {
        self.channel == Some(channel) && matches!(self.purpose, Purpose::Push(_))
    }
}

/// Why a message was sent, which decides what happens with its reply.
enum Purpose<A> {
    Push(A),
    Join,
    Leave,
    Heartbeat,
    Ping(A),
    /// A heartbeat that tests a new WebSocket; see [`Fallback`].
    Trial,
    /// The socket's `reauth`, with the call that gave its credentials.
    Reauth(TokenCall),
    ChannelReauth,
}

/// What to do at a deadline.
#[derive(Clone, Copy, Debug)]
enum Deadline {
    Reconnect,
    Heartbeat,
    HeartbeatOverdue,
    TrialOverdue,
    ProbeOverdue,
    RenewalOverdue,
    RenewAgain,
    RenewedOverdue,
    Rejoin(ChannelId),
    JoinOverdue(ChannelId),
    JoinerOverdue(ChannelId),
    Overdue(u64),
}

impl<A> ProtocolSession<A> {
    pub(crate) fn new(policy: SessionPolicy, seed: u64, by_long_poll: bool, fallback: Option<Fallback>) -> Self {
        Self {
            timers: Timers::new(policy.min_grace),
            policy,
            random: SeededRandom::new(seed),
            refs: 0,
            is_wanted: false,
            connection: ConnectionState::Down,
            pending_close: None,
            reconnect: RetryCounter::default(),
            retry_after: None,
            failure: None,
            login: Login::default(),
            token: TokenState::default(),
            renewal: None,
            demand: Demand::new(),
            renews_channels: false,
            fallback,
            by_long_poll,
            has_heartbeats: false,
            heartbeat: None,
            has_received: false,
            sent_bytes: 0,
            waiting_bytes: 0,
            sent_before_heartbeat: None,
            probe: Probe::default(),
            unconfirmed: UnconfirmedOutput::default(),
            trial: None,
            has_received_in_trial: false,
            channels: BTreeMap::new(),
            topics: BTreeMap::new(),
            join_queue: JoinQueue::default(),
            messages: BTreeMap::new(),
            actions: VecDeque::new(),
            state_changes: Vec::new(),
        }
    }

    /// Returns the next action, if there is one.
    pub(crate) fn take_action(&mut self) -> Option<SessionAction<A>> {
        self.actions.pop_front()
    }

    /// Whether [`take_action`](Self::take_action) will return an action.
    pub(crate) fn has_actions(&self) -> bool {
        !self.actions.is_empty()
    }

    /// Returns the new states of channels. Publish them before the next action, which may report their cause.
    pub(crate) fn take_state_changes(&mut self) -> Vec<(ChannelId, ChannelState)> {
        std::mem::take(&mut self.state_changes)
    }

    /// When to call [`handle_due`](Self::handle_due) next.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let next_join = if self.is_open() { self.join_queue.next_deadline() } else { None };
        [self.timers.next(), next_join].into_iter().flatten().min()
    }

    pub(crate) fn handle_due(&mut self, now: Instant) {
        while let Some(due) = self.timers.take_due(now) {
            match due {
                Deadline::Reconnect => self.handle_reconnect(now),
                Deadline::Heartbeat => self.handle_heartbeat_due(now),
                Deadline::HeartbeatOverdue => self.handle_heartbeat_overdue(now),
                Deadline::TrialOverdue => self.handle_trial_overdue(now),
                Deadline::ProbeOverdue => self.handle_probe_overdue(now),
                Deadline::RenewalOverdue => self.finish_renewal(self.token.round, &Err(PushError::Timeout), now),
                Deadline::RenewAgain => self.handle_renew_again(now),
                Deadline::RenewedOverdue => self.handle_renewed_overdue(),
                Deadline::Rejoin(channel) => self.handle_rejoin(channel, now),
                Deadline::JoinOverdue(channel) => self.handle_join_overdue(channel, now),
                Deadline::JoinerOverdue(channel) => self.handle_joiner_overdue(channel),
                Deadline::Overdue(message_ref) => self.handle_overdue(message_ref, now),
            }
        }
        self.start_queued_joins(now);
    }

    /// Handles a received message. Returns the channel whose listeners must get it, or `None` if the session has
    /// handled it completely.
    pub(crate) fn handle_message(&mut self, incoming: &Incoming<'_>, now: Instant) -> Option<ChannelId> {
        if incoming.status.is_some() {
            self.handle_reply(incoming, now);
            return None;
        }
        match &*incoming.event {
            events::CLOSE => {
                if let Some(channel) = self.channel_ended_by(incoming) {
                    self.handle_channel_close(channel, incoming, now);
                }
                None
            }
            events::ERROR => {
                if let Some(channel) = self.channel_ended_by(incoming) {
                    let payload = incoming.payload.to_payload().unwrap_or(Payload::empty());
                    self.fail(channel, ChannelError::Server(payload), now);
                }
                None
            }
            events::EXPIRING | events::CHANNEL_EXPIRING if incoming.topic == events::PHOENIX => {
                self.handle_expiring(incoming, now);
                None
            }
            events::HISTORY => {
                self.handle_history(incoming);
                None
            }
            events::HANDOVER => None,
            _ => {
                let channel = self.channel_for(incoming)?;
                let must_deliver = self.handle_position(channel, incoming);
                must_deliver.then_some(channel)
            }
        }
    }

    /// Returns the channel that an event is for. Events of an earlier join belong to no channel.
    pub(crate) fn channel_for(&self, incoming: &Incoming<'_>) -> Option<ChannelId> {
        let channel = *self.topics.get(&*incoming.topic)?;
        match &incoming.join_ref {
            Some(join_ref) if parse_ref(join_ref) != self.channels.get(&channel)?.join_ref => None,
            _ => Some(channel),
        }
    }

    /// Returns the channel that a `phx_close` or `phx_error` ends. In version 1 these messages carry the join ref as
    /// their ref.
    fn channel_ended_by(&self, incoming: &Incoming<'_>) -> Option<ChannelId> {
        let Some(join_ref) = incoming.join_ref.as_ref().or(incoming.message_ref.as_ref()) else {
            return self.topics.get(&*incoming.topic).copied();
        };
        let join_ref = parse_ref(join_ref)?;
        let mut channels = self.channels.iter();
        let (channel, _) =
            channels.find(|(_, record)| record.join_ref == Some(join_ref) && *record.topic == *incoming.topic)?;
        Some(*channel)
    }

    /// Returns the ref of the channel's current join.
    pub(crate) fn join_ref(&self, channel: ChannelId) -> Option<u64> {
        self.channels.get(&channel)?.join_ref
    }

    /// Returns the ref of the channel's current join, if the channel is joined.
    pub(crate) fn accepted_join(&self, channel: ChannelId) -> Option<u64> {
        self.channels.get(&channel).filter(|record| record.state == ChannelState::Joined)?.join_ref
    }

    /// Whether the channel waits for the reply to its join.
    pub(crate) fn is_joining(&self, channel: ChannelId) -> bool {
        self.channels.get(&channel).is_some_and(|record| record.state == ChannelState::Joining)
    }

    pub(crate) fn state(&self) -> SocketState {
        match self.connection {
            _ if !self.is_wanted => SocketState::Disconnected,
            ConnectionState::Open => SocketState::Open,
            _ => SocketState::Connecting,
        }
    }

    /// Whether there is no connection and none is wanted.
    pub(crate) fn is_idle(&self) -> bool {
        !self.is_wanted && self.connection == ConnectionState::Down
    }

    fn is_open(&self) -> bool {
        self.connection == ConnectionState::Open
    }

    fn next_ref(&mut self) -> u64 {
        self.refs += 1;
        self.refs
    }

    fn set_state(&mut self, channel: ChannelId, state: ChannelState) {
        if let Some(record) = self.channels.get_mut(&channel)
            && record.state != state
        {
            record.state = state;
            self.join_queue.handle_state(channel, state);
            self.state_changes.push((channel, state));
        }
    }

    /// Gives `answer` to callers that each have a timeout of their own.
    fn answer_waiters(&mut self, waiters: Vec<(A, Option<DeadlineKey>)>, answer: &Result<Payload, PushError>) {
        for (waiter, mut timeout) in waiters {
            self.timers.cancel(&mut timeout);
            self.actions.push_back(SessionAction::Answer(waiter, answer.clone()));
        }
    }

    /// Cancels the scheduled retry, and counts the attempts from the start again.
    fn reset(timers: &mut Timers<Deadline>, retry: &mut RetryCounter) {
        retry.tries = 0;
        retry.succeeded_at = None;
        timers.cancel(&mut retry.timer);
    }
}

/// Parses a ref. This client's refs are numbers; the server may send any other text.
fn parse_ref(text: &str) -> Option<u64> {
    text.parse().ok()
}
