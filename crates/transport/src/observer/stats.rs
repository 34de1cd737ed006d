//! The statistics of a server. A new field must also be added to `Stats::add`, which sums over the workers, and to
//! `metrics.rs`.
//!
//! Each worker counts in its own plain integers, so a message costs only an addition. It publishes them ten times a
//! second while it has work, so readers never wait for it.

use std::collections::BTreeMap;

use wingbeat_websocket::CloseCode;

use crate::closed::{Cause, Closed};

/// A server's statistics since it started, summed over all workers. The values are at most 100 ms old.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// The number of open WebSocket connections.
    pub connections: u64,
    /// The total number of WebSocket connections opened.
    pub connections_opened: u64,
    /// The number of open HTTP connections, which hyper serves because they didn't request a WebSocket mount.
    pub http_connections: u64,
    /// The total number of connections passed to hyper.
    pub http_connections_opened: u64,
    /// The total number of connections that the listeners accepted, including those in
    /// [`turned_away`](Self::turned_away).
    pub accepted: u64,
    /// The number of connections that were closed immediately because the server or the client's address had too many.
    pub turned_away: u64,
    /// The number of requests for mounts, including unreadable requests, by response status.
    pub handshakes: BTreeMap<u16, u64>,
    /// The number of connections whose TLS handshake failed.
    pub tls_failures: u64,
    /// The number of complete messages received.
    pub messages_received: u64,
    /// The number of messages written to sockets in full.
    pub messages_sent: u64,
    /// The number of bytes received on WebSockets, including handshakes but excluding TLS overhead.
    pub bytes_received: u64,
    /// The number of bytes sent on WebSockets, including handshakes but excluding TLS overhead.
    pub bytes_sent: u64,
    /// The number of messages [dropped](crate::options::WhenFull) because a client wasn't reading.
    pub messages_dropped: u64,
    /// The number of [closed](crate::Closed) connections, by cause and close code.
    ///
    /// Codes from 3000 to 3999 are counted as 3000, codes from 4000 to 4999 as 4000, and undefined codes as 0.
    pub closes: BTreeMap<(&'static str, u16), u64>,
    /// The number of turns that took longer than 100 ms, by the callback that blocked the worker.
    ///
    /// The server samples the running callback every 20 ms, and attributes the turn to the callback seen in the most
    /// consecutive samples.
    pub slow_turns: BTreeMap<String, u64>,
    /// The number of commands waiting in the workers' inboxes.
    pub inbox_commands: u64,
    /// The number of bytes queued for slow clients, measured once per second.
    pub output_bytes: u64,
}

impl Stats {
    pub(crate) fn add(&mut self, other: &Self) {
        for (sum, more) in [
            (&mut self.connections, other.connections),
            (&mut self.connections_opened, other.connections_opened),
            (&mut self.http_connections, other.http_connections),
            (&mut self.http_connections_opened, other.http_connections_opened),
            (&mut self.accepted, other.accepted),
            (&mut self.turned_away, other.turned_away),
            (&mut self.tls_failures, other.tls_failures),
            (&mut self.messages_received, other.messages_received),
            (&mut self.messages_sent, other.messages_sent),
            (&mut self.bytes_received, other.bytes_received),
            (&mut self.bytes_sent, other.bytes_sent),
            (&mut self.messages_dropped, other.messages_dropped),
            (&mut self.inbox_commands, other.inbox_commands),
            (&mut self.output_bytes, other.output_bytes),
        ] {
            *sum += more;
        }
        add_each(&mut self.handshakes, &other.handshakes);
        add_each(&mut self.closes, &other.closes);
        add_each(&mut self.slow_turns, &other.slow_turns);
    }

    #[inline]
    pub(crate) fn count_written(&mut self, bytes: usize, messages: usize) {
        self.bytes_sent += bytes as u64;
        self.messages_sent += messages as u64;
    }

    pub(crate) fn count_handshake(&mut self, status: http::StatusCode) {
        *self.handshakes.entry(status.as_u16()).or_default() += 1;
    }

    pub(crate) fn count_close(&mut self, closed: &Closed) {
        self.connections -= 1;
        *self.closes.entry((cause_label(closed.cause), code_label(closed.code))).or_default() += 1;
    }
}

fn add_each<K: Ord + Clone>(sums: &mut BTreeMap<K, u64>, more: &BTreeMap<K, u64>) {
    for (key, count) in more {
        *sums.entry(key.clone()).or_default() += count;
    }
}

/// The name of a cause in [`Stats::closes`], and in the metric `wingbeat_closes_total`, on which users' dashboards
/// depend.
fn cause_label(cause: Cause) -> &'static str {
    match cause {
        Cause::Peer => "peer",
        Cause::Local => "local",
        Cause::Shutdown => "shutdown",
        Cause::Protocol => "protocol",
        Cause::Encoding => "encoding",
        Cause::TooBig => "too_big",
        Cause::Idle => "idle",
        Cause::SlowConsumer => "slow_consumer",
        Cause::Lost => "lost",
        Cause::Io(_) => "io",
        Cause::Panic => "panic",
    }
}

/// Groups the close codes. A peer may choose any of thousands, and each would become a label of the metric.
fn code_label(code: CloseCode) -> u16 {
    match code.value() {
        code @ 1000..=1015 => code,
        3000..=3999 => 3000,
        4000..=4999 => 4000,
        _ => 0,
    }
}
