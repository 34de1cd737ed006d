//! The clock of the workers. Every deadline takes its time from here and not from `Instant::now`, so that a test can
//! control all of them.

use std::pin::pin;
use std::time::{Duration, Instant};

use tokio::time::error::Elapsed;

/// The longest extension of a timeout that fires late because the process was paused. The timeout is extended by its
/// delay, so that the process can read the input that arrived during the pause.
pub(crate) const MAX_RESPITE: Duration = Duration::from_secs(1);

/// A timer that fires at most this late is no sign that the process was paused.
const MAX_TIMER_DELAY: Duration = Duration::from_millis(20);

/// The current time of tokio's clock. A test that pauses this clock also pauses every deadline of a worker.
#[inline]
pub(crate) fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// As [`tokio::time::timeout`], for a future that waits for a peer or a database.
///
/// If the process was paused or blocked, tokio's timer fires before the runtime has read the answers that arrived
/// meanwhile. So if the timer fires late, this function extends the limit by that delay, and by at most 1 s.
///
/// # Errors
/// The future has not finished in time.
pub async fn timeout<F: Future>(limit: Duration, future: F) -> Result<F::Output, Elapsed> {
    let begun = now();
    let mut future = pin!(future);
    let result = tokio::time::timeout(limit, &mut future).await;
    let late = || now().saturating_duration_since(begun).saturating_sub(limit);
    // A test that advances tokio's clock is no pause of the process, however slowly the test runs.
    match (result.is_err() && is_real()).then(late).and_then(respite) {
        Some(respite) => tokio::time::timeout(respite, future).await,
        None => result,
    }
}

/// The extension of a timeout whose timer has fired this late; `None` if the delay is no sign of a pause.
pub(crate) fn respite(late: Duration) -> Option<Duration> {
    (late > MAX_TIMER_DELAY).then(|| late.min(MAX_RESPITE))
}

/// Whether tokio's clock shows the real time. It does unless a test has paused it.
pub(crate) fn is_real() -> bool {
    let before = Instant::now();
    let shown = now();
    (before..=Instant::now()).contains(&shown)
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures_util::future::poll_immediate;

    use super::*;

    const LIMIT: Duration = Duration::from_millis(1);

    #[tokio::test]
    async fn a_pause_of_the_process_extends_a_timeout() {
        let begun = Instant::now();
        let blocked = async {
            std::thread::sleep(3 * MAX_TIMER_DELAY);
            pending::<()>().await;
        };
        timeout(LIMIT, blocked).await.expect_err("it never ends");
        assert!(begun.elapsed() > 5 * MAX_TIMER_DELAY);
    }

    #[tokio::test(start_paused = true)]
    async fn a_jump_of_a_paused_clock_extends_no_timeout_in_a_slow_test() {
        let mut timeout = pin!(timeout(LIMIT, pending::<()>()));
        assert!(poll_immediate(&mut timeout).await.is_none());
        std::thread::sleep(3 * MAX_TIMER_DELAY);
        tokio::time::advance(Duration::from_secs(60)).await;
        let jumped_to = now();
        timeout.await.expect_err("it never ends");
        assert_eq!(now(), jumped_to);
    }
}
