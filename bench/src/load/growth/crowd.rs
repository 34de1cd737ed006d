//! Lets many clients act at once. None waits for the answer to another, so a server that falls behind gets a backlog.

use std::io::{self, Error};
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};
use tokio::task::yield_now;
use tokio::time::timeout;

/// After this many clients have begun, the earlier ones read their answers.
const STARTS_AT_ONCE: usize = 100;
/// The time in which each client must finish.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The runtime of the clients.
pub(crate) struct Crowd(Runtime);

impl Crowd {
    pub(crate) fn new() -> io::Result<Self> {
        Builder::new_current_thread().enable_all().build().map(Self)
    }

    /// Runs `act` for each of `clients`, and returns the results in the same order. Fails if any of them fails.
    pub(crate) fn each<C, T, F>(&self, clients: impl IntoIterator<Item = C>, act: impl Fn(C) -> F) -> io::Result<Vec<T>>
    where
        T: Send + 'static,
        F: Future<Output = io::Result<T>> + Send + 'static,
    {
        self.0.block_on(async {
            let mut tasks = Vec::new();
            for client in clients {
                tasks.push(tokio::spawn(timeout(TIMEOUT, act(client))));
                if tasks.len().is_multiple_of(STARTS_AT_ONCE) {
                    yield_now().await;
                }
            }
            let mut results = Vec::new();
            for task in tasks {
                results.push(task.await?.unwrap_or_else(|elapsed| Err(elapsed.into())));
            }
            let failed = results.iter().filter(|result| result.is_err()).count();
            let results = results.into_iter().collect::<io::Result<_>>();
            results.map_err(|error| Error::other(format!("{failed} clients have failed, the first with: {error}")))
        })
    }

    /// Runs a single client.
    pub(crate) fn one<T>(&self, client: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        self.0.block_on(async { timeout(TIMEOUT, client).await? })
    }
}
