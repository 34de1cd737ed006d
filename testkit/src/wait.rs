//! Functions that wait for an event or a state, instead of sleeping for a fixed time.

use std::sync::mpsc;
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

/// The timeout for everything that a test expects to happen. Only a hang takes so long. This timeout is shorter than
/// the server's idle timeout, which would end many hangs and so hide them.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// The result of one check of a state: `true` or `Some` ends the wait.
pub trait Finding {
    /// The value that the wait returns.
    type Found;

    /// Returns the awaited value, or `None` if the wait must go on.
    fn found(self) -> Option<Self::Found>;
}

impl Finding for bool {
    type Found = ();

    fn found(self) -> Option<()> {
        self.then_some(())
    }
}

impl<T> Finding for Option<T> {
    type Found = T;

    fn found(self) -> Self {
        self
    }
}

/// Repeats `look` until it returns `true` or `Some`. `what` describes the expected state.
#[track_caller]
pub fn eventually<F: Finding>(what: &str, mut look: impl FnMut() -> F) -> F::Found {
    let begun = Instant::now();
    loop {
        // The wait fails only after a check that began after the deadline, because this process may have been stopped
        // for all the time before.
        let is_last = begun.elapsed() > PATIENCE;
        if let Some(found) = look().found() {
            return found;
        }
        assert!(!is_last, "not within {PATIENCE:?}: {what}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// Like [`eventually`], for async code. It checks less often, because a check is usually a request to a broker.
pub async fn eventually_async<F: Finding>(what: &str, mut look: impl AsyncFnMut() -> F) -> F::Found {
    let found = async {
        loop {
            if let Some(found) = look().await.found() {
                return found;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, found).await.unwrap_or_else(|_| panic!("not within {PATIENCE:?}: {what}"))
}

/// Runs a future to its end on this thread.
#[track_caller]
pub fn block_on<F: Future>(future: F) -> F::Output {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async { timeout(PATIENCE, future).await }).expect("it hangs")
}

/// Keeps tokio's paused clock from advancing until the returned value is dropped. Otherwise the clock jumps to the next
/// timer whenever the runtime is idle, even if the kernel is about to deliver something to a TCP socket.
pub fn hold_clock() -> mpsc::Sender<()> {
    let (hold, held) = mpsc::channel();
    // tokio does not advance the clock while a blocking task runs.
    tokio::task::spawn_blocking(move || held.recv_timeout(PATIENCE));
    hold
}
