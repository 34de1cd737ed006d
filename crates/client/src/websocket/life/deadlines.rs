//! Records what the server does, and says what is due next. With the default options, the connection ends after:
//!
//! | phase | all output is written | output is blocked |
//! |---|---|---|
//! | open | 300 s of silence, with a Ping every 30 s | 300 s of silence, or 600 s without a write |
//! | closed with 1000, no answer yet | 300 s of silence | the same |
//! | orderly, after the server's Close | 5 s | the same |
//! | dismissal | 5 s after the last write, or after the final input | 15 s without a write |
//! | failure | 5 s of silence, or 5 s after the final input | 15 s without a write |
//!
//! A close is orderly if the application closes with 1000, or the server closes first. It is a dismissal if the
//! application closes with another code, and a failure after a protocol error or a failed write.
//!
//! Input that the application discards turns a close into a dismissal, unless a message is unconfirmed; see
//! `unconfirmed.rs`.
//!
//! No close takes longer than 600 s in all. Each wait of 300 s ends after 75 s if the kernel shows that the link is
//! lost.

use std::time::Duration;

use wingbeat_base::grace::deadline_after;
use wingbeat_base::link::DeliveryProgress;

use super::link_checks::LinkChecks;
use super::phase::{CloseKind, Closing, Phase, Timeout};
use super::unconfirmed::UnconfirmedMessages;
use crate::websocket::options::{PingOptions, WebSocketOptions};
use crate::websocket::timer::Instant;

/// The start of the payload of automatic Pings; a counter follows.
const PING_PREFIX: [u8; 2] = *b"ka";
const PAYLOAD_BYTES: usize = PING_PREFIX.len() + 4;

/// The longest write timeout during a close that is not orderly. Blocked output also gets this long if the Pings have a
/// shorter timeout, because TCP shows a reader's progress only in large steps.
const SHORT_WRITE_TIMEOUT: Duration = Duration::from_secs(15);

/// The factor by which `longest_block` is multiplied to estimate how long a slow server needs to read all data in the
/// kernel's buffers. A blocked socket becomes writable again when the server has read a third of the buffer, so reading
/// all of it takes about three times as long as one blocked write.
const BUFFERED_WAITS: u32 = 4;

/// A flush counts as blocked by the server only if it takes at least this long. Over HTTP/2, every flush waits briefly
/// for the connection's task, so the end of a short wait does not show that the server reads.
const MIN_BLOCKED_FLUSH: Duration = Duration::from_millis(100);

pub(crate) struct Deadlines {
    limits: TimeLimits,
    /// When the server last sent something, or read output that was blocked.
    last_activity: Instant,
    pings: Pings,
    writes: Writes,
    unconfirmed: UnconfirmedMessages,
    /// `None` without a TCP socket of its own, or if the application has chosen how long a server may be silent.
    link: Option<LinkChecks>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    pub(crate) at: Instant,
    pub(crate) due: Due,
}

/// What the caller must do at a deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    /// Send the payload of [`Deadlines::ping`].
    Ping,
    /// Ask the kernel, and call [`Deadlines::check_link`].
    LinkCheck,
    /// End the connection.
    Timeout(Timeout),
}

/// What the application does with the messages that arrive.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum InputUse {
    Received,
    Discarded,
}

/// The times of the options.
struct TimeLimits {
    /// By default, an interval of 30 s and a timeout of 270 s.
    keep_alive: Option<PingOptions>,
    /// By default 600 s.
    write_timeout: Duration,
    /// By default 5 s.
    close_timeout: Duration,
    /// Replaces the limit of `keep_alive` during an orderly close. By default `None`.
    normal_close_timeout: Option<Duration>,
    /// By default 600 s.
    delivery_timeout: Duration,
}

/// The automatic Pings.
#[derive(Default)]
struct Pings {
    count: u32,
    last_sent: Option<Instant>,
    /// When the first Ping after the server's last activity was sent.
    unanswered_since: Option<Instant>,
    rtt: Option<Duration>,
}

/// How the stream accepts output.
struct Writes {
    /// When the client last sent something.
    last_sent: Instant,
    /// `None` while the stream accepts output.
    block: Option<Block>,
    /// The longest time that the socket accepted no output. It shows how slowly the server reads, and extends short
    /// timeouts: the server needs a few times as long to read the data in the kernel's buffers, and the client cannot
    /// observe that progress. It is reset by the answer to an automatic Ping, and by the first blocked write after all
    /// earlier output was written.
    longest_block: Duration,
    /// Whether all output was written since the socket was last blocked.
    has_caught_up: bool,
}

#[derive(Clone, Copy)]
struct Block {
    since: Instant,
    /// Whether the stream has accepted all output, but has not finished flushing it.
    is_flushing: bool,
}

/// Methods that compute the next deadline.
impl Deadlines {
    /// The earliest deadline.
    pub(crate) fn next(&self, phase: &Phase) -> Option<Deadline> {
        let deadline = match self.ping_options(phase) {
            Some(options) => self.ping_deadline(options),
            None => self.write_or_close_deadline(phase)?,
        };
        Some(self.link_deadline(phase).map_or(deadline, |check| deadline.or_earlier(check)))
    }

    /// The next check of the link. The client makes none during a close for which `keep_alive` sets no limit.
    pub(crate) fn link_deadline(&self, phase: &Phase) -> Option<Deadline> {
        if phase.has_ended() || (!phase.is_open() && self.limits.normal_close_timeout.is_some()) {
            return None;
        }
        Some(Deadline { at: self.link.as_ref()?.next_at, due: Due::LinkCheck })
    }

    /// The earliest of the timeouts that can expire although the server is sending.
    pub(crate) fn write_or_close_deadline(&self, phase: &Phase) -> Option<Deadline> {
        match phase {
            Phase::Open(_) => Some(self.write_deadline(self.writes.block?.since, None)),
            Phase::Closing(closing) => {
                let delivery = Deadline::timeout(closing.started_at, self.limits.delivery_timeout, Timeout::Delivery);
                let progress = match self.writes.block {
                    Some(block) => Some(self.write_deadline(block.since, Some(closing.kind))),
                    None => self.close_deadline(closing),
                };
                Some(progress.map_or(delivery, |progress| progress.or_earlier(delivery)))
            }
            Phase::Ended(_) => None,
        }
    }

    /// The deadline of an open connection whose output is written.
    fn ping_deadline(&self, PingOptions { interval, timeout }: PingOptions) -> Deadline {
        let Some(pinged_at) = self.pings.unanswered_since else {
            return Deadline::after(self.writes.last_sent.min(self.last_activity), interval, Due::Ping);
        };
        // The client may have sent the Ping only because it had sent nothing itself. The server still gets the whole
        // `interval` after its last activity before `timeout` starts.
        let since = pinged_at.max(deadline_after(self.last_activity, interval));
        let silent = Deadline::timeout(since, self.silence_limit(timeout), Timeout::Silent);
        // Further Pings keep a proxy from closing the connection while the server is busy.
        let again = Deadline::after(self.writes.last_sent, interval.max(PingOptions::DEFAULT.interval), Due::Ping);
        silent.or_earlier(again)
    }

    /// The deadline for output that has been blocked `since` that time. `close` is `None` while the connection is open.
    fn write_deadline(&self, since: Instant, close: Option<CloseKind>) -> Deadline {
        let stalled = |limit| Deadline::timeout(since, limit, Timeout::Stalled);
        let write_timeout = self.limits.write_timeout;
        let (silence, timeout) = match (close, self.limits.normal_close_timeout) {
            (Some(CloseKind::Dismissal | CloseKind::Failure), _) => {
                return stalled(write_timeout.min(SHORT_WRITE_TIMEOUT));
            }
            (Some(CloseKind::Orderly), Some(limit)) => (Some(limit), Timeout::NormalClose),
            (Some(CloseKind::Orderly) | None, _) => (self.longest_silence(), Timeout::SilentAndStalled),
        };
        let Some(silence) = silence else { return stalled(write_timeout) };
        let dead = Deadline::timeout(since.max(self.last_activity), silence.max(SHORT_WRITE_TIMEOUT), timeout);
        stalled(write_timeout).or_earlier(dead)
    }

    /// The deadline of a closing handshake whose output is written.
    fn close_deadline(&self, closing: &Closing) -> Option<Deadline> {
        // Until the server answers, it may still be reading from the kernel's buffers. If the client dropped the socket
        // now, the server's next message would reset the connection and destroy what is left in them.
        let is_delivering = closing.kind == CloseKind::Orderly && closing.expects_input();
        let (limit, timeout) = if !is_delivering {
            (self.limits.close_timeout, Timeout::Close)
        } else if let Some(limit) = self.limits.normal_close_timeout {
            (limit, Timeout::NormalClose)
        } else {
            (self.longest_silence()?.max(self.limits.close_timeout), Timeout::Silent)
        };
        Some(Deadline::timeout(closing.last_progress, self.silence_limit(limit), timeout))
    }

    /// How long a server may neither send nor read; `None` without Pings.
    fn longest_silence(&self) -> Option<Duration> {
        self.limits.keep_alive.map(|options| options.interval.saturating_add(options.timeout))
    }

    /// How long the server may be silent: `limit`, or longer if it reads slowly.
    fn silence_limit(&self, limit: Duration) -> Duration {
        limit.max(self.writes.longest_block.saturating_mul(BUFFERED_WAITS))
    }

    /// The options for Pings; `None` if no Ping may be sent now. That is so during the closing handshake, and while
    /// output is blocked, because a Ping would only wait behind that output.
    fn ping_options(&self, phase: &Phase) -> Option<PingOptions> {
        if phase.is_open() && !self.is_blocked() { self.limits.keep_alive } else { None }
    }

    pub(crate) fn may_ping(&self, phase: &Phase) -> bool {
        self.ping_options(phase).is_some()
    }

    /// Whether a Ping is due because the client has sent nothing.
    pub(crate) fn has_been_silent(&self, phase: &Phase, now: Instant) -> bool {
        self.ping_options(phase).is_some_and(|options| now - self.writes.last_sent >= options.interval)
    }

    pub(crate) const fn is_blocked(&self) -> bool {
        self.writes.block.is_some()
    }

    pub(crate) const fn rtt(&self) -> Option<Duration> {
        self.pings.rtt
    }
}

/// Events.
impl Deadlines {
    pub(crate) fn new(options: &WebSocketOptions, now: Instant) -> Self {
        Self {
            limits: TimeLimits {
                keep_alive: options.keep_alive,
                write_timeout: options.write_timeout,
                close_timeout: options.close_timeout,
                normal_close_timeout: options.normal_close_timeout,
                delivery_timeout: options.delivery_timeout.unwrap_or(Duration::MAX),
            },
            last_activity: now,
            pings: Pings::default(),
            writes: Writes { last_sent: now, block: None, longest_block: Duration::ZERO, has_caught_up: true },
            unconfirmed: UnconfirmedMessages::None,
            link: None,
        }
    }

    /// The WebSocket has a TCP socket of its own, so the kernel knows about its link.
    pub(crate) fn watch_link(&mut self, now: Instant) {
        if self.limits.keep_alive.is_some_and(|options| options.timeout == PingOptions::DEFAULT.timeout) {
            self.link = Some(LinkChecks::new(now));
        }
    }

    /// Takes the kernel's report. If the link is lost, returns the timeout that would otherwise expire later.
    pub(crate) fn check_link(&mut self, progress: Option<DeliveryProgress>, now: Instant) -> Option<Timeout> {
        let timeout = if self.is_blocked() { Timeout::SilentAndStalled } else { Timeout::Silent };
        self.link.as_mut()?.check(progress, now).then_some(timeout)
    }

    /// The application has added a message to the output.
    #[inline]
    pub(crate) fn handle_message(&mut self) {
        self.unconfirmed.handle_message();
    }

    /// Bytes have arrived.
    pub(crate) fn handle_input(&mut self, phase: &mut Phase, usage: InputUse, now: Instant) {
        self.handle_activity(now);
        if usage == InputUse::Discarded && self.unconfirmed == UnconfirmedMessages::None {
            phase.dismiss(now);
        } else {
            phase.handle_input(now);
        }
        if let Some(link) = &mut self.link {
            link.handle_input(now);
        }
    }

    /// Input waits for the application. The client does not read then, so it cannot tell whether the server is silent.
    pub(crate) fn handle_paused_input(&mut self, now: Instant) {
        self.handle_activity(now);
    }

    fn handle_activity(&mut self, now: Instant) {
        self.last_activity = now;
        self.pings.unanswered_since = None;
    }

    /// A Pong has arrived. If it answers the latest automatic Ping, it gives the round-trip time.
    pub(crate) fn handle_pong(&mut self, payload: &[u8]) {
        if let Some(pinged_at) = self.pings.last_sent
            && *payload == self.pings.payload()
        {
            self.pings.rtt = Some(self.last_activity - pinged_at);
            // The Pong shows that the server has read everything before the Ping, so the timeouts need no more extra
            // time for a slow server.
            self.writes.longest_block = Duration::ZERO;
            self.unconfirmed.handle_pong();
        }
    }

    /// The stream has accepted output, or has finished a blocked flush. If it was blocked before, the server has read
    /// something, which shows that it is alive.
    pub(crate) fn handle_progress(&mut self, phase: &mut Phase, now: Instant) {
        self.writes.last_sent = now;
        if let Some(Block { since, is_flushing }) = self.writes.block.take()
            && (!is_flushing || now - since >= MIN_BLOCKED_FLUSH)
        {
            self.handle_activity(now);
            // The time has a limit, because a long one may mean that this process was paused.
            self.writes.longest_block = self.writes.longest_block.max((now - since).min(SHORT_WRITE_TIMEOUT));
        }
        phase.handle_progress(now);
    }

    /// All output is written.
    pub(crate) fn handle_written(&mut self) {
        debug_assert!(!self.is_blocked(), "the end of a block is progress");
        self.writes.has_caught_up = true;
    }

    /// The stream accepts no more output, or cannot flush it yet.
    pub(crate) fn handle_blocked(&mut self, is_flushing: bool, now: Instant) {
        if !is_flushing && std::mem::take(&mut self.writes.has_caught_up) {
            self.writes.longest_block = Duration::ZERO;
        }
        let since = self.writes.block.map_or(now, |block| block.since);
        self.writes.block = Some(Block { since, is_flushing });
    }

    /// Writing has failed. No output waits any more, so only the rest of the input has a deadline.
    pub(crate) fn handle_write_error(&mut self, phase: &mut Phase, now: Instant) {
        self.writes.block = None;
        phase.handle_write_error(now);
    }

    /// Stops counting an unfinished flush as blocked output, until the flush is polled again. The write timeout then
    /// does not run while nobody polls.
    pub(crate) fn forget_flush(&mut self, phase: &Phase) {
        if phase.is_open() {
            self.writes.block.take_if(|block| block.is_flushing);
        }
    }

    /// Records that a Ping is sent, and returns its payload.
    pub(crate) fn ping(&mut self, now: Instant) -> [u8; PAYLOAD_BYTES] {
        self.writes.last_sent = now;
        self.pings.last_sent = Some(now);
        self.pings.unanswered_since.get_or_insert(now);
        self.pings.count = self.pings.count.wrapping_add(1);
        self.unconfirmed.handle_ping();
        self.pings.payload()
    }
}

impl Pings {
    fn payload(&self) -> [u8; PAYLOAD_BYTES] {
        let mut payload = [0; PAYLOAD_BYTES];
        payload[..PING_PREFIX.len()].copy_from_slice(&PING_PREFIX);
        payload[PING_PREFIX.len()..].copy_from_slice(&self.count.to_be_bytes());
        payload
    }
}

impl Deadline {
    fn after(since: Instant, wait: Duration, due: Due) -> Self {
        Self { at: deadline_after(since, wait), due }
    }

    fn timeout(since: Instant, limit: Duration, timeout: Timeout) -> Self {
        Self::after(since, limit, Due::Timeout(timeout))
    }

    /// This deadline, or `other` if that is earlier.
    fn or_earlier(self, other: Self) -> Self {
        if other.at < self.at { other } else { self }
    }
}
