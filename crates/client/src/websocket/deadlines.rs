//! The deadlines of one WebSocket: Pings, writing and closing. One timer serves all of them. It is only reset after it
//! has fired, or for an earlier deadline, so a received message costs no timer operation.
//!
//! With the default options, a server is dead when it has neither sent nor read anything for the interval and the
//! timeout of the Pings together. That also holds during an orderly close. Other closes have short deadlines.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};
use wingbeat_base::grace::{Grace, deadline_after};

use super::options::{PingOptions, WRITE_TIMEOUT, WebSocketOptions};

/// The start of the payload of automatic Pings; a counter follows.
const PING_PREFIX: [u8; 2] = *b"ka";
const PAYLOAD_BYTES: usize = PING_PREFIX.len() + 4;

/// The payload of an automatic Ping.
pub(super) type PingPayload = [u8; PAYLOAD_BYTES];

pub(super) struct Deadlines {
    keep_alive: Option<PingOptions>,
    /// When the server last sent or read something.
    last_activity: Instant,
    /// When the client last sent something.
    last_sent: Instant,
    /// When the first Ping after `last_activity` was sent.
    unanswered_since: Option<Instant>,
    /// When the last automatic Ping was sent.
    pinged_at: Option<Instant>,
    pings: u32,
    rtt: Option<Duration>,
    /// When the socket stopped accepting output; `None` while it accepts output.
    blocked_since: Option<Instant>,
    /// Whether the stream has accepted all output, but has not finished flushing it.
    is_flushing: bool,
    /// The write timeout, if the application has chosen it.
    own_write_timeout: Option<Duration>,
    /// The longest time that the socket accepted no output. It shows how slowly the server reads, and extends short
    /// timeouts: the server needs a few times as long to read the data in the kernel's buffers, and the client cannot
    /// observe that progress. It is reset by the answer to an automatic Ping, and by the first blocked write after all
    /// earlier output was written.
    longest_block: Duration,
    /// Whether all output was written since the socket was last blocked.
    has_caught_up: bool,
    close_timeout: Duration,
    has_own_close_timeout: bool,
    delivery_timeout: Duration,
    closing: Option<ClosingHandshake>,
    grace: Grace,
    timer: Option<Pin<Box<Sleep>>>,
}

/// The state of the closing handshake.
struct ClosingHandshake {
    started_at: Instant,
    /// When the server last read or sent something.
    last_progress: Instant,
    kind: CloseKind,
    /// Whether input from the server still restarts the close timeout. It does not after the server's Close frame or a
    /// protocol error.
    counts_input: bool,
}

/// Why the connection closes, which decides how long the client waits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CloseKind {
    /// The application has closed with 1000, or the server has closed first.
    Orderly,
    /// The application has closed with another code.
    Dismissal,
    /// The server has broken the protocol, or writing has failed.
    Failure,
}

/// The default write timeout during a close that is not orderly. Blocked output also gets this long if the Pings have a
/// shorter timeout, because TCP shows a reader's progress only in large steps.
const SHORT_WRITE_TIMEOUT: Duration = Duration::from_secs(15);

/// The factor by which `longest_block` is multiplied to estimate how long a slow server needs to read all data in the
/// kernel's buffers. A blocked socket becomes writable again when the server has read a third of the buffer, so reading
/// all of it takes about three times as long as one blocked write.
const BUFFERED_WAITS: u32 = 4;

/// A flush counts as blocked by the server only if it takes at least this long. Over HTTP/2, every flush waits briefly
/// for the connection's task, so the end of a short wait does not show that the server reads.
const MIN_BLOCKED_FLUSH: Duration = Duration::from_millis(100);

/// A deadline that has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DueDeadline {
    /// Send a Ping.
    Ping,
    /// The server did not respond to a Ping, or to a Close with 1000.
    Silent,
    /// The server has neither read the waiting output nor sent anything.
    SilentAndStalled,
    /// The server does not read.
    Stalled,
    /// The closing handshake makes no progress.
    Close,
    /// The closing handshake took too long.
    Delivery,
}

impl Deadlines {
    pub(super) fn new(options: &WebSocketOptions) -> Self {
        Self {
            keep_alive: options.keep_alive,
            last_activity: Instant::now(),
            last_sent: Instant::now(),
            unanswered_since: None,
            pinged_at: None,
            pings: 0,
            rtt: None,
            blocked_since: None,
            is_flushing: false,
            own_write_timeout: options.own_write_timeout(),
            longest_block: Duration::ZERO,
            has_caught_up: true,
            close_timeout: options.close_timeout,
            has_own_close_timeout: options.has_own_close_timeout(),
            delivery_timeout: options.delivery_timeout.unwrap_or(Duration::MAX),
            closing: None,
            grace: Grace::default(),
            timer: None,
        }
    }

    pub(super) fn rtt(&self) -> Option<Duration> {
        self.rtt
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.blocked_since.is_some()
    }

    /// Call this when input has arrived. Returns a deadline that has passed although the server is sending, such as the
    /// write timeout or the time for the client's own Ping.
    pub(super) fn handle_input(&mut self) -> Option<DueDeadline> {
        let now = Instant::now();
        (self.last_activity, self.unanswered_since) = (now, None);
        if let Some(closing) = self.closing.as_mut().filter(|closing| closing.counts_input) {
            closing.last_progress = now;
        }
        let end = self.end().filter(|(at, _)| self.grace.is_over(*at, now)).map(|(_, due)| due);
        end.or_else(|| self.is_silent_at(now).then_some(DueDeadline::Ping))
    }

    /// Call this while input waits for the application. The client does not read then, so it cannot tell whether the
    /// server is silent.
    pub(super) fn handle_paused_input(&mut self) {
        (self.last_activity, self.unanswered_since) = (Instant::now(), None);
    }

    /// Whether the latest input came more than the close timeout after the application has dismissed the server.
    #[inline]
    pub(super) fn is_input_late(&self) -> bool {
        self.closing.as_ref().is_some_and(|closing| {
            closing.kind == CloseKind::Dismissal
                && self.last_activity > deadline_after(closing.started_at, self.close_timeout)
        })
    }

    /// Whether a Ping is due because the client has sent nothing.
    pub(super) fn has_been_silent(&self) -> bool {
        self.keep_alive.is_some() && self.is_silent_at(Instant::now())
    }

    /// Whether it is time to send a Ping, or the answer to a Ping is overdue.
    pub(super) fn is_ping_or_answer_due(&self) -> bool {
        self.ping_options().is_some() && self.next().is_some_and(|(deadline, _)| deadline <= Instant::now())
    }

    fn is_silent_at(&self, now: Instant) -> bool {
        self.ping_options().is_some_and(|options| now.saturating_duration_since(self.last_sent) >= options.interval)
    }

    /// The options for Pings; `None` if no Ping may be sent now. That is so during the closing handshake, and while
    /// output is blocked, because a Ping would only wait behind that output.
    fn ping_options(&self) -> Option<PingOptions> {
        self.keep_alive.filter(|_| self.closing.is_none() && self.blocked_since.is_none())
    }

    /// Call this when a Pong has arrived. If it answers the latest automatic Ping, it gives the round-trip time.
    pub(super) fn handle_pong(&mut self, payload: &[u8]) {
        if let Some(pinged_at) = self.pinged_at.filter(|_| *payload == self.payload()) {
            self.rtt = Some(self.last_activity - pinged_at);
            // The Pong shows that the server has read everything before the Ping, so the timeouts need no more extra
            // time for a slow server.
            self.longest_block = Duration::ZERO;
        }
    }

    /// Call this when the socket has accepted output. If it was blocked before, the server has read something, which
    /// shows that it is alive.
    pub(super) fn handle_progress(&mut self) {
        let now = Instant::now();
        self.last_sent = now;
        if let Some(since) = self.blocked_since.take()
            && (!self.is_flushing || now - since >= MIN_BLOCKED_FLUSH)
        {
            (self.last_activity, self.unanswered_since) = (now, None);
            // The time has a limit, because a long one may mean that this process was paused.
            let limit = self.own_write_timeout.unwrap_or(SHORT_WRITE_TIMEOUT);
            self.longest_block = self.longest_block.max((now - since).min(limit));
        }
        if let Some(closing) = &mut self.closing {
            closing.last_progress = now;
        }
    }

    /// Call this when all output is written.
    pub(super) fn handle_written(&mut self) {
        // A stream with its own buffer, such as TLS, may have been blocked only while flushing. The end of a flush
        // accepts no new bytes, so nothing has called `handle_progress` for it yet.
        if self.blocked_since.is_some() {
            self.handle_progress();
        }
        self.has_caught_up = true;
    }

    /// Call this when the socket accepts no more output, or cannot flush it yet.
    pub(super) fn handle_blocked(&mut self, is_flushing: bool) {
        self.is_flushing = is_flushing;
        if !is_flushing && std::mem::take(&mut self.has_caught_up) {
            self.longest_block = Duration::ZERO;
        }
        self.blocked_since.get_or_insert_with(Instant::now);
    }

    /// Stops counting an unfinished flush as blocked output, until the flush is polled again. The write timeout then
    /// does not run while nobody polls.
    pub(super) fn forget_flush(&mut self) {
        if self.is_flushing && self.closing.is_none() {
            self.blocked_since = None;
        }
    }

    pub(super) fn restart_write_timeout(&mut self) {
        if let Some(since) =
            self.blocked_since.as_mut().filter(|_| self.closing.is_none() && self.own_write_timeout.is_some())
        {
            *since = Instant::now();
        }
    }

    /// Call this when the closing handshake has begun. Then no more Pings are sent.
    pub(super) fn handle_closing(&mut self, kind: CloseKind) {
        let now = Instant::now();
        self.closing.get_or_insert(ClosingHandshake { started_at: now, last_progress: now, kind, counts_input: true });
    }

    /// No output waits any more, so only the rest of the input has a deadline.
    pub(super) fn handle_write_error(&mut self) {
        self.blocked_since = None;
        self.handle_closing(CloseKind::Failure);
    }

    /// Call this after the server's Close frame or a protocol error. Further input then no longer extends the deadline
    /// of the closing handshake.
    pub(super) fn handle_final_input(&mut self, kind: CloseKind) {
        self.handle_closing(kind);
        if let Some(closing) = self.closing.as_mut().filter(|closing| closing.counts_input) {
            (closing.last_progress, closing.counts_input) = (Instant::now(), false);
        }
    }

    /// Records that a Ping is sent now, and returns its payload.
    pub(super) fn ping(&mut self) -> PingPayload {
        let now = Instant::now();
        (self.pinged_at, self.last_sent) = (Some(now), now);
        self.unanswered_since.get_or_insert(now);
        self.pings = self.pings.wrapping_add(1);
        self.payload()
    }

    fn payload(&self) -> PingPayload {
        let mut payload = [0; PAYLOAD_BYTES];
        payload[..PING_PREFIX.len()].copy_from_slice(&PING_PREFIX);
        payload[PING_PREFIX.len()..].copy_from_slice(&self.pings.to_be_bytes());
        payload
    }

    /// Waits until the next deadline passes.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<DueDeadline> {
        loop {
            let Some((deadline, due)) = self.next() else { return Poll::Pending };
            let at = self.grace.end(deadline);
            let timer = self.timer.get_or_insert_with(|| Box::pin(sleep_until(at)));
            if at < timer.deadline() || timer.is_elapsed() {
                timer.as_mut().reset(at);
            }
            ready!(timer.as_mut().poll(cx));
            // The timer may have fired for an old deadline, because it is not reset when a deadline is postponed. So
            // check that the current deadline has passed.
            let now = Instant::now();
            if at <= now && (due == DueDeadline::Ping || self.grace.is_over(deadline, now)) {
                return Poll::Ready(due);
            }
        }
    }

    /// The earliest write or close deadline, and its kind. The connection ends at that time unless the server makes
    /// progress.
    fn end(&self) -> Option<(Instant, DueDeadline)> {
        let closing = self.closing.as_ref();
        let delivery =
            closing.map(|closing| (deadline_after(closing.started_at, self.delivery_timeout), DueDeadline::Delivery));
        let progress = match self.blocked_since {
            Some(since) => Some(self.write_deadline(since)),
            None => closing.and_then(|closing| self.close_deadline(closing)),
        };
        progress.map(|progress| earlier(progress, delivery)).or(delivery)
    }

    /// The deadline for output that has been blocked `since` that time.
    fn write_deadline(&self, since: Instant) -> (Instant, DueDeadline) {
        let stalled = |timeout| (deadline_after(since, timeout), DueDeadline::Stalled);
        let (silence, due) = match (self.own_write_timeout, &self.closing) {
            (Some(timeout), _) => return stalled(timeout),
            (None, Some(closing)) if closing.kind != CloseKind::Orderly => return stalled(SHORT_WRITE_TIMEOUT),
            (None, Some(_)) if self.has_own_close_timeout => (Some(self.close_timeout), DueDeadline::Close),
            (None, _) => (self.longest_silence(), DueDeadline::SilentAndStalled),
        };
        let silent_since = since.max(self.last_activity);
        let dead = silence.map(|silence| (deadline_after(silent_since, silence.max(SHORT_WRITE_TIMEOUT)), due));
        earlier(stalled(WRITE_TIMEOUT), dead)
    }

    /// The deadline of a closing handshake whose output is written.
    fn close_deadline(&self, closing: &ClosingHandshake) -> Option<(Instant, DueDeadline)> {
        // Until the server answers, it may still be reading from the kernel's buffers. If the client dropped the socket
        // now, the server's next message would reset the connection and destroy what is left in them.
        let is_delivering = closing.kind == CloseKind::Orderly && closing.counts_input && !self.has_own_close_timeout;
        let (timeout, due) = match is_delivering {
            true => (self.longest_silence()?.max(self.close_timeout), DueDeadline::Silent),
            false => (self.close_timeout, DueDeadline::Close),
        };
        Some((deadline_after(closing.last_progress, self.silence_limit(timeout)), due))
    }

    /// How long a server may neither send nor read; `None` without Pings.
    fn longest_silence(&self) -> Option<Duration> {
        self.keep_alive.map(|options| options.interval.saturating_add(options.timeout))
    }

    fn next(&self) -> Option<(Instant, DueDeadline)> {
        let Some(PingOptions { interval, timeout, .. }) = self.ping_options() else { return self.end() };
        Some(match self.unanswered_since {
            None => (deadline_after(self.last_sent.min(self.last_activity), interval), DueDeadline::Ping),
            Some(pinged_at) => {
                // The client may have sent the Ping only because it had sent nothing itself. The server still gets the
                // whole `interval` after its last activity before `timeout` starts.
                let since = pinged_at.max(deadline_after(self.last_activity, interval));
                let silent = (deadline_after(since, self.silence_limit(timeout)), DueDeadline::Silent);
                // Further Pings keep a proxy from closing the connection while the server is busy.
                let again = deadline_after(self.last_sent, interval.max(PingOptions::DEFAULT.interval));
                earlier(silent, Some((again, DueDeadline::Ping)))
            }
        })
    }

    /// How long the server may be silent: `timeout`, or longer if it reads slowly.
    fn silence_limit(&self, timeout: Duration) -> Duration {
        timeout.max(self.longest_block.saturating_mul(BUFFERED_WAITS))
    }
}

/// The earlier of two deadlines, or `first` if they are equal.
fn earlier(first: (Instant, DueDeadline), second: Option<(Instant, DueDeadline)>) -> (Instant, DueDeadline) {
    second.filter(|second| second.0 < first.0).unwrap_or(first)
}
