//! Limits how many events a pipe can push before the server has answered.
//!
//! A channel answers its events in order, but many events have no reply. The client cannot tell such an event from one
//! that the server has not handled yet. So the program stops reading input when too many events follow the last
//! answered one. If no further reply arrives within `--timeout`, it assumes that these events have no reply, and reads
//! on.

use std::time::Duration;

use tokio::time::Instant;

/// Maximum number of events that are pushed after the latest answered event. At this limit, input pauses.
const MAX_BEHIND: u64 = 10_000;
/// Maximum number of events that wait for a reply at the same time.
const MAX_WAITING: usize = 100_000;
/// While fewer events than this wait for a reply, a new event gets `LONG_TIMEOUT`, because a slow server may need that
/// long to answer thousands of events that arrived at once. Further events get only `--timeout`.
const MAX_LONG_TIMEOUTS: usize = MAX_WAITING / 2;
/// Maximum number of pushed bytes that the server has not confirmed reading. At this limit, input pauses and the client
/// sends a heartbeat. The heartbeat's reply confirms that the server has read everything before it.
const MAX_UNREAD_BYTES: usize = 1 << 20;
/// The usual timeout for the reply to a push. It is long, because the server may first have to handle many earlier
/// pushes.
pub(super) const LONG_TIMEOUT: Duration = Duration::from_hours(1);

pub(super) struct FlowControl {
    /// The value of `--timeout`: how long to wait for the server's next reply while input is paused.
    timeout: Duration,
    pushed: u64,
    /// The sequence number of the latest event that got a reply. Pushes are counted from 1.
    answered: u64,
    /// When the wait for the next reply began.
    since: Instant,
    /// Whether the wait for a reply has timed out, so that input continues without one.
    is_silent: bool,
    /// The pushed bytes that the server has not confirmed reading.
    unread_bytes: usize,
    /// Whether a heartbeat is under way, whose reply will confirm `unread_bytes`.
    is_heartbeat_pending: bool,
}

impl FlowControl {
    pub(super) fn new(timeout: Duration) -> Self {
        let since = Instant::now();
        Self { timeout, pushed: 0, answered: 0, since, is_silent: false, unread_bytes: 0, is_heartbeat_pending: false }
    }

    /// Records a push of `bytes` bytes, while `waiting` earlier pushes have no reply yet. Returns the number of the
    /// push and the timeout for its reply.
    pub(super) fn push(&mut self, bytes: usize, waiting: usize) -> (u64, Duration) {
        self.pushed += 1;
        self.unread_bytes += bytes;
        if self.behind() == MAX_BEHIND {
            self.since = Instant::now();
        }
        let timeout = if waiting < MAX_LONG_TIMEOUTS { LONG_TIMEOUT.max(self.timeout) } else { self.timeout };
        (self.pushed, timeout)
    }

    /// Records the reply to the event with this number.
    pub(super) fn handle_answer(&mut self, number: u64) {
        self.answered = self.answered.max(number);
        self.since = Instant::now();
        self.is_silent = false;
    }

    /// Whether to send a heartbeat now, whose reply shows that the server has read all pushes so far. Returns `true`
    /// only once until that reply arrives.
    pub(super) fn take_heartbeat_request(&mut self) -> bool {
        let needs_heartbeat = self.unread_bytes >= MAX_UNREAD_BYTES && !self.is_heartbeat_pending;
        if needs_heartbeat {
            self.is_heartbeat_pending = true;
            self.since = Instant::now();
        }
        needs_heartbeat
    }

    /// While the heartbeat that `take_heartbeat_request` asked for is unanswered: the time by which the server must
    /// reply to that heartbeat or to an earlier push.
    pub(super) fn read_deadline(&self) -> Option<Instant> {
        self.is_heartbeat_pending.then(|| self.since + self.timeout)
    }

    /// Resets the count of unread bytes: the server has answered the heartbeat, or the connection is lost.
    pub(super) fn handle_read(&mut self) {
        self.unread_bytes = 0;
        self.is_heartbeat_pending = false;
    }

    /// Whether another event can be pushed while `waiting` events have no reply.
    pub(super) fn has_space(&self, waiting: usize) -> bool {
        waiting < MAX_WAITING && self.unread_bytes < MAX_UNREAD_BYTES && self.silent_at().is_none()
    }

    /// While too many pushes are unanswered, input pauses until a reply arrives or until this time. `None` if input
    /// does not pause for this reason.
    pub(super) fn silent_at(&self) -> Option<Instant> {
        (self.behind() >= MAX_BEHIND && !self.is_silent).then(|| self.since + self.timeout)
    }

    /// No reply has arrived by [`silent_at`](Self::silent_at), so input continues without one.
    pub(super) fn handle_silence(&mut self) {
        self.is_silent = true;
    }

    /// Number of events that were pushed after the latest answered one.
    const fn behind(&self) -> u64 {
        self.pushed - self.answered
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_input_continues_after_events_without_a_reply() {
        let mut flow = FlowControl::new(Duration::from_secs(10));
        for _ in 0..MAX_BEHIND {
            assert!(flow.has_space(0));
            flow.push(1, 0);
        }
        assert!(!flow.has_space(0) && flow.silent_at().is_some());
        flow.handle_silence();
        flow.push(1, 0);
        assert!(flow.has_space(0));
    }

    #[test]
    fn the_input_waits_for_a_server_that_answers_slowly() {
        let mut flow = FlowControl::new(Duration::from_secs(10));
        for number in 1..=2 * MAX_BEHIND {
            assert_eq!(flow.push(1, 0), (number, LONG_TIMEOUT));
            if !flow.has_space(0) {
                flow.handle_answer(flow.answered + 1);
            }
            assert!(flow.has_space(0));
        }
        assert_eq!(flow.push(1, MAX_LONG_TIMEOUTS).1, Duration::from_secs(10));
        assert!(!flow.has_space(MAX_WAITING));
    }

    #[test]
    fn the_input_waits_for_a_server_that_reads_slowly() {
        let mut flow = FlowControl::new(Duration::from_secs(10));
        assert!(!flow.take_heartbeat_request());
        flow.push(MAX_UNREAD_BYTES, 0);
        assert!(!flow.has_space(0) && flow.take_heartbeat_request() && !flow.take_heartbeat_request());
        flow.handle_read();
        assert!(flow.has_space(0) && !flow.take_heartbeat_request());
    }
}
