//! The Pings of the option `keep_alive`: when they are due, and the peer's round-trip time (RFC 6455 §5.5.2).

use std::time::{Duration, Instant};

use super::Life;
use crate::connection::deadlines::{PackedTick, Tick, ticks};
use crate::options::keep_alive::KeepAlive;

/// The payload of the server's Pings begins with this; a number follows.
const PING_PREFIX: [u8; 2] = *b"ka";
/// The shortest interval between Pings. The last input and the next Ping must fall into different ticks, because their
/// order shows whether the peer has answered.
const MIN_INTERVAL: Tick = 2;
const PAYLOAD_BYTES: usize = PING_PREFIX.len() + 4;

/// The state of the server's Pings on one connection.
#[derive(Debug)]
pub(crate) struct KeepAliveState {
    interval: PackedTick,
    pub(super) timeout: PackedTick,
    pub(super) ping_at: PackedTick,
    /// When a Ping was last due. It was not sent if the socket was full.
    last_ping_at: Option<PackedTick>,
    /// The number of the last Ping and when it was sent, until its Pong arrives.
    unanswered: Option<(u32, Instant)>,
    pings: u32,
    pub(crate) rtt: Option<Duration>,
    when_busy: bool,
}

impl Life {
    pub(crate) fn keep_alive(&self) -> Option<&KeepAliveState> {
        self.timers.as_ref()?.keep_alive.as_ref()
    }

    pub(crate) fn keep_alive_mut(&mut self) -> Option<&mut KeepAliveState> {
        self.timers.as_mut()?.keep_alive.as_mut()
    }
}

impl KeepAliveState {
    pub(super) fn new(keep_alive: KeepAlive, now: Tick) -> Self {
        let interval = ticks(keep_alive.interval).max(MIN_INTERVAL);
        Self {
            interval: PackedTick::new(interval),
            timeout: PackedTick::new(ticks(keep_alive.timeout)),
            ping_at: PackedTick::new(now + interval),
            last_ping_at: None,
            unanswered: None,
            pings: 0,
            rtt: None,
            when_busy: keep_alive.when_busy,
        }
    }

    /// Ticks of silence after which the connection ends.
    pub(super) fn max_silence(&self) -> Tick {
        self.interval.get() + self.timeout.get()
    }

    /// When the timeout of the last Ping is over; `None` if the peer has sent something since.
    fn ping_timeout_at(&self, heard: Tick) -> Option<Tick> {
        let at = self.last_ping_at?.get();
        (at > heard).then(|| at + self.timeout.get())
    }

    /// When a peer that has sent nothing since `heard` has had its time. `None` until a Ping was due, so the peer gets
    /// the full timeout even if the worker was too busy to send that Ping in time.
    pub(super) fn gives_up_at(&self, heard: Tick) -> Option<Tick> {
        Some(self.ping_timeout_at(heard)?.max(heard.saturating_add(self.max_silence())))
    }

    /// Whether to send a Ping now. `heard` is when the peer last sent something. Also sets when to check again.
    pub(super) fn is_due(&mut self, heard: Tick, now: Tick) -> bool {
        if self.ping_at.get() > now {
            return false;
        }
        // The last Ping is not answered yet, so send no other before its timeout is over.
        if let Some(at) = self.ping_timeout_at(heard) {
            self.ping_at = PackedTick::new(at.max(now) + 1);
            return false;
        }
        let silent_at = heard + self.interval.get();
        if !self.when_busy && silent_at > now {
            self.ping_at = PackedTick::new(silent_at);
            return false;
        }
        self.ping_at = PackedTick::new(now + self.interval.get());
        self.last_ping_at = Some(PackedTick::new(now));
        true
    }

    pub(crate) fn next_payload(&mut self, now: Instant) -> [u8; PAYLOAD_BYTES] {
        self.pings = self.pings.wrapping_add(1);
        self.unanswered = Some((self.pings, now));
        payload(self.pings)
    }

    /// Whether the Pong with this payload answers the last keep-alive Ping, and not a Ping of the application. If so,
    /// records the round-trip time.
    pub(crate) fn take_pong(&mut self, bytes: &[u8], now: Instant) -> bool {
        let Some((ping, sent)) = self.unanswered else { return false };
        if bytes != payload(ping) {
            return false;
        }
        self.rtt = Some(now.saturating_duration_since(sent));
        self.unanswered = None;
        true
    }
}

fn payload(ping: u32) -> [u8; PAYLOAD_BYTES] {
    let [first, second] = PING_PREFIX;
    let [a, b, c, d] = ping.to_be_bytes();
    [first, second, a, b, c, d]
}
