//! An adaptive limit for how many requests the backend gets at a time. Without it, a backend that handles
//! one request after the other would answer all of them too late, and the retries would keep it overloaded for ever.

use std::time::Duration;

/// The initial limit of concurrent requests. The limit grows beyond this only if the backend keeps its connections
/// open, because a simple HTTP server queues only five new connections.
const START: usize = 4;

/// The lowest and the highest limit of concurrent requests, which the webhook returns as
/// [`Reporter::max_calls`](wingbeat::online::Reporter::max_calls).
const MIN: usize = 2;
const MAX: usize = 64;

/// The limit of concurrent requests grows only after answers that take less than this. The value is far below the
/// timeout, because the limit can double in this time, and so can the wait for the next answers.
const FAST: Duration = Duration::from_secs(5);

/// How many requests the backend may get at a time, and how many are running. The limit adapts to the speed of the
/// backend's answers.
pub(super) struct ConcurrencyLimit {
    size: usize,
    running: usize,
}

impl ConcurrencyLimit {
    pub(super) fn new() -> Self {
        Self { size: START, running: 0 }
    }

    pub(super) fn size(&self) -> usize {
        self.size
    }

    pub(super) fn handle_start(&mut self) {
        self.running += 1;
    }

    pub(super) fn handle_end(&mut self) {
        self.running -= 1;
    }

    /// Adjusts the limit after an answer. Call this before [`handle_end`](Self::handle_end), so that the request still
    /// counts as running. The limit grows only while more than half of it is in use: otherwise a fast answer does not
    /// show that the backend can take more.
    pub(super) fn handle_answer(&mut self, after: Duration, is_connection_reused: bool) {
        if after >= FAST {
            if self.size > START {
                self.size -= 1;
            }
            return;
        }
        let max_size = if is_connection_reused { MAX } else { START };
        let is_mostly_used = 2 * self.running > self.size;
        if is_mostly_used && self.size < max_size {
            self.size += 1;
        }
    }

    pub(super) fn handle_timeout(&mut self) {
        self.size = MIN.max(self.size / 2);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::TIMEOUT;
    use super::*;

    /// Sends 1,000 requests to a backend with this many threads. Returns the number of timeouts and the last size.
    fn run(threads: usize, millis: u64, keeps_alive: bool) -> (usize, usize) {
        let (mut limit, mut free_at) = (ConcurrencyLimit::new(), vec![Duration::ZERO; threads]);
        let (mut now, mut ends, mut timeouts) = (Duration::ZERO, BTreeSet::<(Duration, Duration, usize)>::new(), 0);
        for request in 0..1_000 {
            while ends.len() >= limit.size() {
                let (end, took, _) = ends.pop_first().unwrap();
                now = end;
                if took < TIMEOUT {
                    limit.handle_answer(took, keeps_alive);
                } else {
                    timeouts += 1;
                    limit.handle_timeout();
                }
                limit.handle_end();
            }
            // The backend also handles a request that has timed out.
            let thread = free_at.iter_mut().min().unwrap();
            *thread = now.max(*thread) + Duration::from_millis(millis);
            let took = TIMEOUT.min(*thread - now);
            limit.handle_start();
            ends.insert((now + took, took, request));
        }
        (timeouts, limit.size())
    }

    #[test]
    fn the_limit_fits_the_backend() {
        for (threads, millis, keeps_alive, max_timeouts, sizes) in [
            (1, 10, false, 0, 4..=4),
            (1, 1_000, false, 0, 4..=4),
            (1, 700, true, 0, 4..=15),
            (8, 2_000, true, 0, 8..=40),
            (100, 1_000, true, 0, 64..=64),
            (100, 8_000, true, 0, 4..=4),
            // The first four requests overload this backend, so the limit falls to two. Each later pair of requests
            // times out until the backend has worked off its backlog, which shrinks by 3 s with each pair.
            (1, 6_000, false, 10, 2..=2),
        ] {
            let (timeouts, size) = run(threads, millis, keeps_alive);
            assert!(timeouts <= max_timeouts && sizes.contains(&size), "{threads}, {millis} ms: {timeouts}, {size}");
        }
    }
}
