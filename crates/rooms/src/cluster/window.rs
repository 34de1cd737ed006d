//! Flow control: how many unacknowledged bytes one session may have. Time is an argument.
//!
//! Without a limit, large messages would fill the link to the broker for many seconds. Heartbeats and the renewal of
//! the lease would wait behind them. So the sender asks for acknowledgements, and sizes its window by their delay. A
//! fast or distant link gets a large window. On a slow link, the window holds only about a second of traffic.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The smallest size of the window of unacknowledged bytes, as a multiple of the size of one part of a split body.
/// `FIRST_PARTS` is the initial size, and `MOST_PARTS` the largest.
const LEAST_PARTS: usize = 2;
const FIRST_PARTS: usize = 8;
const MOST_PARTS: usize = 128;

/// The window doubles if the message that filled it is acknowledged sooner than this. The value allows a round trip of
/// 300 ms between each of the two nodes and the broker.
const GROW_BELOW: Duration = Duration::from_millis(750);

/// A window is halved if an acknowledgement takes longer than this.
const SHRINK_ABOVE: Duration = Duration::from_millis(1500);

/// On a very distant link, every acknowledgement is slower than `GROW_BELOW` or `SHRINK_ABOVE`, even without traffic.
/// So each of these bounds is raised to at least the link's shortest round trip plus this extra time.
const GROW_BELOW_EXTRA: Duration = Duration::from_millis(250);
const SHRINK_ABOVE_EXTRA: Duration = Duration::from_millis(1000);

/// Limits the bytes that this node has sent to another node without an acknowledgement. The limit adapts to the delay
/// of the acknowledgements.
#[derive(Debug)]
pub(super) struct SendWindow {
    /// The size of one part of a split body, which is the unit of the window's limits.
    part_bytes: usize,
    /// The current size of the window.
    bytes: usize,
    /// The bytes that were sent, but are not acknowledged. `unmarked` counts those of them that were sent after the
    /// last request for an acknowledgement.
    unacked_bytes: usize,
    unmarked: usize,
    /// The requests for an acknowledgement that have no answer yet, the oldest first.
    marks: VecDeque<AckRequest>,
    /// The shortest delay of an acknowledgement so far, which is about the round trip of the idle link.
    round_trip: Duration,
}

/// A message that has asked for an acknowledgement.
#[derive(Debug)]
struct AckRequest {
    number: u64,
    /// The bytes that were sent since the previous request for an acknowledgement, including this message.
    bytes: usize,
    sent_at: Instant,
    /// Whether this message has filled the window. A window that is never full need not grow.
    has_filled: bool,
    /// Whether the window still has the size that it had when the message was sent. Only then may the delay of the
    /// acknowledgement change the size.
    is_current: bool,
}

impl SendWindow {
    pub(super) fn new(part_bytes: usize) -> Self {
        Self {
            part_bytes,
            bytes: FIRST_PARTS * part_bytes,
            unacked_bytes: 0,
            unmarked: 0,
            marks: VecDeque::new(),
            round_trip: Duration::MAX,
        }
    }

    /// Whether the window has space, so that another message may be sent.
    pub(super) fn is_open(&self) -> bool {
        self.unacked_bytes < self.bytes
    }

    /// Whether the next message, with this size, must ask for an acknowledgement.
    pub(super) fn wants_ack(&self, bytes: usize) -> bool {
        self.unmarked + bytes >= self.part_bytes || self.unacked_bytes + bytes >= self.bytes
    }

    pub(super) fn awaits_ack(&self) -> bool {
        !self.marks.is_empty()
    }

    /// Counts a message that was sent. The message must have asked for an acknowledgement if the window [wanted
    /// one](Self::wants_ack).
    pub(super) fn handle_sent(&mut self, number: u64, bytes: usize, now: impl FnOnce() -> Instant) {
        let has_asked = self.wants_ack(bytes);
        self.unacked_bytes += bytes;
        self.unmarked += bytes;
        if has_asked {
            let bytes = std::mem::take(&mut self.unmarked);
            let has_filled = !self.is_open();
            self.marks.push_back(AckRequest { number, bytes, sent_at: now(), has_filled, is_current: true });
        }
    }

    /// Handles an acknowledgement: the other node has received all messages up to `number`.
    pub(super) fn handle_ack(&mut self, number: u64, now: Instant) {
        while let Some(mark) = self.marks.pop_front_if(|mark| mark.number <= number) {
            self.unacked_bytes -= mark.bytes;
            let delay = now.saturating_duration_since(mark.sent_at);
            self.round_trip = self.round_trip.min(delay);
            let shrink_above = SHRINK_ABOVE.max(self.round_trip + SHRINK_ABOVE_EXTRA);
            let grow_below = GROW_BELOW.max(self.round_trip + GROW_BELOW_EXTRA);
            if !mark.is_current {
                continue;
            }
            if delay > shrink_above {
                self.resize(self.bytes / 2);
            } else if delay < grow_below && mark.has_filled {
                self.resize(self.bytes * 2);
            }
        }
    }

    fn resize(&mut self, bytes: usize) {
        self.bytes = bytes.clamp(LEAST_PARTS * self.part_bytes, MOST_PARTS * self.part_bytes);
        for mark in &mut self.marks {
            mark.is_current = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PART: usize = 32 << 10;

    /// Sends `total` bytes over a link with this rate and round trip. Returns the time that this takes, and the longest
    /// time that a part has waited for the link.
    fn transfer(total: usize, bytes_per_second: usize, round_trip: Duration) -> (Duration, Duration) {
        let (mut window, start) = (SendWindow::new(PART), Instant::now());
        let (mut now, mut link_is_free_at, mut longest_wait) = (start, start, Duration::ZERO);
        let (mut sent, mut acks) = (0, VecDeque::new());
        loop {
            while window.is_open() && sent < total / PART {
                sent += 1;
                window.handle_sent(sent as u64, PART, || now);
                link_is_free_at = link_is_free_at.max(now) + Duration::from_secs(PART as u64) / bytes_per_second as u32;
                longest_wait = longest_wait.max(link_is_free_at - now);
                acks.push_back((sent as u64, link_is_free_at + round_trip));
            }
            let Some((number, at)) = acks.pop_front() else { return (now - start, longest_wait) };
            now = at;
            window.handle_ack(number, now);
        }
    }

    #[test]
    fn the_largest_snapshot_crosses_the_most_distant_broker_within_the_time_of_a_join() {
        let (time, _) = transfer(4 << 20, 100 << 20, Duration::from_millis(600));
        assert!(time < Duration::from_millis(3200), "{time:?}");
    }

    /// A round trip between two nodes takes up to six round trips to PostgreSQL.
    #[test]
    fn the_window_grows_on_a_fast_link_with_a_round_trip_of_seconds() {
        let round_trip = Duration::from_secs(2);
        let (time, _) = transfer(20 << 20, 100 << 20, round_trip);
        assert!(time < 12 * round_trip, "{time:?}");
    }

    #[test]
    fn a_slow_link_is_used_fully_and_delays_other_messages_by_under_two_seconds() {
        for bytes_per_second in [150_000, 250_000, 400_000, 1_000_000, 3_000_000] {
            let (time, wait) = transfer(20 << 20, bytes_per_second, Duration::from_millis(20));
            assert!(wait < Duration::from_secs(2), "{bytes_per_second}: {wait:?}");
            assert!(time.as_secs_f64() < 1.05 * (20 << 20) as f64 / bytes_per_second as f64, "{time:?}");
        }
    }

    #[test]
    fn small_messages_never_close_the_window_without_asking_for_an_acknowledgement() {
        let (mut window, now) = (SendWindow::new(PART), Instant::now());
        for number in 1..100_000 {
            window.handle_sent(number, 100 + number as usize % 900, || now);
            if !window.is_open() {
                assert!(window.awaits_ack());
                window.handle_ack(number, now + SHRINK_ABOVE * (number % 3) as u32);
                assert!(window.is_open());
            }
        }
    }
}
