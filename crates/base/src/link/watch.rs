//! The rule for a lost link. This file does no IO.
//!
//! The system of a busy peer acknowledges output until its buffer is full, and then closes its window. So if output
//! stays unacknowledged although the window is open, the packets do not arrive.

use core::time::Duration;

use super::DeliveryProgress;

/// How long output must have waited. Without output, the peer's system has nothing to acknowledge.
const MIN_WAIT: Duration = Duration::from_secs(30);

/// How long the peer's system must have been silent. TCP doubles its pause after each attempt, so after an outage of
/// 30 s, the next packet may leave only after a minute.
const MIN_SILENCE: Duration = Duration::from_secs(75);

/// Finds a lost link by repeated looks at one connection. Times count from any fixed start.
#[derive(Clone, Copy, Debug, Default)]
pub struct LinkWatch {
    waiting: Option<WaitingOutput>,
}

/// Output that the peer has not acknowledged, although its window is open.
#[derive(Clone, Copy, Debug)]
struct WaitingOutput {
    acknowledged: u64,
    /// When the link counts as lost, unless the peer's system answers before.
    lost_at: Duration,
}

impl LinkWatch {
    /// Whether output has waited for 30 s, the peer's window is open, and nothing has come from its system for 75 s.
    /// The 30 s count from the first call that has seen this output.
    pub fn is_lost(&mut self, progress: DeliveryProgress, now: Duration) -> bool {
        if progress.waiting == 0 || !progress.is_window_open {
            self.waiting = None;
            return false;
        }
        let earliest = match self.waiting {
            Some(waiting) if waiting.acknowledged == progress.acknowledged => waiting.lost_at,
            _ => now + MIN_WAIT,
        };
        // Linux does not count a packet with data as an acknowledgement, unless it acknowledges something new.
        let silence = progress.silence.min(progress.input_silence);
        let lost_at = earliest.max(now + MIN_SILENCE.saturating_sub(silence));
        self.waiting = Some(WaitingOutput { acknowledged: progress.acknowledged, lost_at });
        lost_at <= now
    }

    /// The earliest time at which the link can count as lost. `None` if the last look has found no reason for doubt.
    pub fn next_check(&self) -> Option<Duration> {
        self.waiting.map(|waiting| waiting.lost_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Looks each second for ten minutes, and returns the first second in which the link is lost.
    fn lost_at(progress: impl Fn(u64) -> DeliveryProgress) -> Option<u64> {
        let mut watch = LinkWatch::default();
        (0..600).find(|second| watch.is_lost(progress(*second), Duration::from_secs(*second)))
    }

    fn silent_for(seconds: u64) -> DeliveryProgress {
        let silence = Duration::from_secs(seconds);
        DeliveryProgress { waiting: 1, acknowledged: 0, silence, input_silence: silence, is_window_open: true }
    }

    #[test]
    fn a_link_is_lost_after_30_s_of_waiting_and_75_s_of_silence() {
        assert_eq!(lost_at(silent_for), Some(75));
        assert_eq!(lost_at(|now| DeliveryProgress { waiting: (now >= 200).into(), ..silent_for(now) }), Some(230));
    }

    #[test]
    fn a_peer_whose_system_answers_is_never_lost() {
        assert_eq!(lost_at(|now| DeliveryProgress { waiting: 0, ..silent_for(now) }), None);
        assert_eq!(lost_at(|now| DeliveryProgress { is_window_open: false, ..silent_for(now) }), None);
        assert_eq!(lost_at(|now| DeliveryProgress { input_silence: Duration::ZERO, ..silent_for(now) }), None);
        assert_eq!(lost_at(|now| silent_for(now % 70)), None);
    }

    #[test]
    fn new_output_does_not_inherit_the_wait_of_acknowledged_output() {
        let mut watch = LinkWatch::default();
        assert!(!watch.is_lost(silent_for(0), Duration::ZERO));
        assert!(!watch.is_lost(DeliveryProgress { acknowledged: 1, ..silent_for(99) }, Duration::from_secs(100)));
        assert_eq!(watch.next_check(), Some(Duration::from_secs(130)));
    }
}
