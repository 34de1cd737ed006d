//! Keeps the keys of a provider current.
//!
//! A separate thread does all fetches. A task would not do, because it would end with the runtime of its worker.
//! Neither would a future, which would end with the `Socket::connect` that polls it. Both would also block a worker
//! while they load the system's certificate authorities.

mod address;
mod demand;

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;

pub use self::address::Jwks;
use self::demand::{FetchDecision, FetchLimiter, PERIOD};
use crate::error::{Cause, SetupError};
use crate::key::Key;
use crate::published;

/// The longest time from a failed fetch to the next.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// The verifier's handle to the thread that fetches keys. The thread ends when the handle is dropped.
pub(crate) struct Provider {
    fetched: watch::Receiver<FetchResult>,
    demand: Arc<Mutex<FetchLimiter>>,
    wake: mpsc::Sender<()>,
}

/// The result of the newest fetch that has ended.
#[derive(Clone, Default)]
struct FetchResult {
    number: u64,
    /// The current keys. After a failed fetch, they are those of the last fetch that succeeded.
    keys: Arc<[Key]>,
    failure: Option<String>,
}

impl Provider {
    pub(crate) fn start(jwks: Jwks) -> Result<Self, SetupError> {
        let (results, fetched) = watch::channel(FetchResult::default());
        let (wake, woken) = mpsc::channel();
        let demand = Arc::new(Mutex::new(FetchLimiter::new(Instant::now())));
        let fetcher = FetchThread { jwks, results, demand: demand.clone(), woken, warnings: Vec::new() };
        let started = thread::Builder::new().name("jwks".to_owned()).spawn(|| fetcher.run());
        started.map_err(|error| SetupError(format!("the thread that fetches keys cannot start: {error}")))?;
        Ok(Self { fetched, demand, wake })
    }

    pub(crate) fn keys(&self) -> Arc<[Key]> {
        self.fetched.borrow().keys.clone()
    }

    /// Returns the keys as soon as `are_enough` accepts them. Otherwise it returns the keys of a fetch that began after
    /// this call. An earlier fetch cannot prove that a key is missing, because the provider may have added the key
    /// since.
    pub(crate) async fn fetch_until(&self, are_enough: impl Fn(&[Key]) -> bool) -> Result<Arc<[Key]>, Cause> {
        let unavailable = |why, retry_after| Cause::Unavailable { why, retry_after };
        let mut fetched = self.fetched.clone();
        let first_fresh_number = self.demand.lock().next();
        let mut has_waited = false;
        loop {
            let FetchResult { number, keys, failure } = fetched.borrow_and_update().clone();
            if are_enough(&keys) {
                return Ok(keys);
            }
            match failure {
                // The fetch that this call has waited for has failed.
                Some(why) if has_waited => return Err(unavailable(why, PERIOD)),
                // The keys are newer than this call, so the provider has no others.
                None if number >= first_fresh_number => return Ok(keys),
                // The result may be outdated, so another fetch is needed.
                Some(_) | None => {}
            }
            if let Err(retry_after) = self.ask(number) {
                let why =
                    failure.unwrap_or_else(|| "too many tokens with an unknown kid have caused fetches".to_owned());
                return Err(unavailable(why, retry_after));
            }
            let ended = |_| unavailable("the thread that fetches keys has ended".to_owned(), PERIOD);
            fetched.changed().await.map_err(ended)?;
            has_waited = true;
        }
    }

    /// Makes sure that the keys are fetched again after the fetch with the number `seen`. If the rate limit forbids
    /// that, the error is the time until it allows a fetch.
    fn ask(&self, seen: u64) -> Result<(), Duration> {
        let mut demand = self.demand.lock();
        match demand.ask(seen, Instant::now()) {
            FetchDecision::Share => {}
            // A failed send can be ignored: if the thread has ended, the caller learns that when it waits for the
            // result.
            FetchDecision::Fetch => {
                let _ = self.wake.send(());
            }
            FetchDecision::TooSoon(wait) => return Err(wait),
        }
        Ok(())
    }
}

/// The state of the thread that fetches a provider's keys.
struct FetchThread {
    jwks: Jwks,
    results: watch::Sender<FetchResult>,
    demand: Arc<Mutex<FetchLimiter>>,
    woken: mpsc::Receiver<()>,
    /// The warnings about the last key set. The next fetch does not log them again.
    warnings: Vec<String>,
}

impl FetchThread {
    fn run(mut self) {
        loop {
            let number = self.begin();
            let fetched = self.fetch(number);
            let interval = self.jwks.refresh_interval;
            let pause = match fetched.failure {
                // A node without keys is not ready, so no client comes whose token would cause a fetch.
                _ if fetched.keys.is_empty() => interval.min(PERIOD),
                Some(_) => interval.min(RETRY_INTERVAL),
                None => interval,
            };
            self.results.send_replace(fetched);
            if self.woken.recv_timeout(pause) == Err(RecvTimeoutError::Disconnected) {
                return;
            }
        }
    }

    fn begin(&self) -> u64 {
        let mut demand = self.demand.lock();
        // Another thread may have requested a fetch just after this thread stopped waiting. The fetch that begins now
        // serves that request, so this line discards it.
        let _ = self.woken.try_recv();
        demand.handle_begin()
    }

    fn fetch(&mut self, number: u64) -> FetchResult {
        let url = self.jwks.shown();
        let last = self.results.borrow().clone();
        match self.jwks.fetch().and_then(|body| published::read(&body)) {
            Ok(published) => {
                if last.failure.is_some() {
                    tracing::info!(url, keys = published.keys.len(), "fetched the keys of the provider again");
                }
                for warning in published.warnings.iter().filter(|warning| !self.warnings.contains(warning)) {
                    tracing::warn!(url, "{warning}");
                }
                self.warnings = published.warnings;
                FetchResult { number, keys: published.keys.into(), failure: None }
            }
            Err(why) => {
                let failure = format!("cannot fetch the keys from {url}: {why}{}", self.jwks.unused_proxy_remark());
                tracing::warn!(kept_keys = last.keys.len(), "{failure}");
                FetchResult { number, keys: last.keys, failure: Some(failure) }
            }
        }
    }
}
