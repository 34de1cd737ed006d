//! Triggers messages at a fixed rate. It has its own thread, because timers of tokio have a resolution of a
//! millisecond.

use std::thread;
use std::time::{Duration, Instant};

use tokio::sync::mpsc::UnboundedSender;

/// Starts a thread that triggers `rate` messages a second, by sending each message's due time to the next connection,
/// round-robin. At `until`, the thread drops the senders, which makes the connections stop sending.
pub(super) fn start(rate: f64, begin: Instant, until: Instant, connections: Vec<UnboundedSender<Instant>>) {
    thread::spawn(move || {
        crate::system::sleep_precisely();
        for (message, connection) in connections.iter().cycle().enumerate() {
            let due = due(rate, begin, message);
            if due >= until {
                return;
            }
            if let Some(early) = due.checked_duration_since(Instant::now()) {
                thread::sleep(early);
            }
            // Send the due time and not the current time, so that a delay of this thread counts as latency. An error
            // means that the connection has ended, which the connection records itself.
            let _ = connection.send(due);
        }
    });
}

/// The time when message number `message` is due. It is calculated from `begin`, so that rounding errors do not add up.
fn due(rate: f64, begin: Instant, message: usize) -> Instant {
    begin + Duration::from_secs_f64(message as f64 / rate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_alternate_and_no_message_is_early() {
        let begin = Instant::now();
        let (senders, mut receivers): (Vec<_>, Vec<_>) = (0..3).map(|_| tokio::sync::mpsc::unbounded_channel()).unzip();
        start(10_000.0, begin, begin + Duration::from_millis(1), senders);
        let mut dues = Vec::new();
        for (connection, receiver) in receivers.iter_mut().enumerate() {
            while let Some(due) = receiver.blocking_recv() {
                assert!(Instant::now() >= due);
                dues.push((due.duration_since(begin).as_micros(), connection));
            }
        }
        dues.sort_unstable();
        let expected: Vec<_> = (0..10).map(|message| (message * 100, message as usize % 3)).collect();
        assert_eq!(dues, expected);
    }
}
