//! Allows one opening handshake at a time per address (RFC 6455 §4.1, item 2), so that a client with many connections
//! does not flood a server after a restart. The lock is held until the handshake is over. The port is part of
//! the address, so that a server that hangs does not block other servers on its host.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};
use wingbeat_base::grace::{TimedOut, timeout};

type Locks = HashMap<SocketAddr, Weak<AddressQueue>>;

static LOCKS: LazyLock<Mutex<Locks>> = LazyLock::new(Mutex::default);

/// Unused locks are removed when the map has this many entries.
const MAX_UNUSED_LOCKS: usize = 64;

/// The tasks that connect to one address.
#[derive(Debug, Default)]
struct AddressQueue {
    lock: Arc<AsyncMutex<()>>,
    /// The number of handshakes that the server at this address has answered. Waiting tasks do not time out while this
    /// number grows.
    answered: AtomicU64,
}

/// A guard. While it exists, no other task of this process opens a WebSocket to the same address.
#[derive(Debug)]
pub(crate) struct AddressLock {
    _guard: OwnedMutexGuard<()>,
    queue: Arc<AddressQueue>,
}

impl AddressLock {
    /// Waits until no other task opens a WebSocket to `address`. Tasks get the lock in the order in which they asked.
    /// Fails if the server answers no task's handshake for a period of `limit`; the total wait may be longer.
    /// Cancel-safe.
    pub(super) async fn acquire(address: SocketAddr, limit: Duration) -> Result<Self, TimedOut> {
        let queue = queue_of(address);
        let mut locking = pin!(queue.lock.clone().lock_owned());
        loop {
            let answered = queue.answered.load(Relaxed);
            match timeout(limit, &mut locking).await {
                // The server has answered another task meanwhile, so the queue moves. Keep waiting.
                Err(TimedOut) if queue.answered.load(Relaxed) != answered => {}
                Err(TimedOut) => return Err(TimedOut),
                Ok(guard) => return Ok(Self { _guard: guard, queue }),
            }
        }
    }

    /// Releases the lock, and counts that the server has answered the handshake. After a failed handshake, drop the
    /// lock instead.
    pub(crate) fn handle_answer(self) {
        self.queue.answered.fetch_add(1, Relaxed);
    }
}

fn queue_of(address: SocketAddr) -> Arc<AddressQueue> {
    let mut locks = LOCKS.lock();
    if let Some(lock) = locks.get(&address).and_then(Weak::upgrade) {
        return lock;
    }
    if locks.len() >= MAX_UNUSED_LOCKS {
        locks.retain(|_, lock| lock.strong_count() > 0);
    }
    let lock = Arc::default();
    locks.insert(address, Arc::downgrade(&lock));
    lock
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(10);

    #[tokio::test]
    async fn ws_u5_one_at_a_time_to_an_address() {
        let acquire = |last, port| AddressLock::acquire(([192, 0, 2, last], port).into(), LIMIT);
        let first = acquire(1, 80).await.unwrap();
        let second = tokio::spawn(acquire(1, 80));
        acquire(2, 80).await.unwrap();
        acquire(1, 81).await.unwrap();
        tokio::task::yield_now().await;
        assert!(!second.is_finished());
        drop(first);
        second.await.unwrap().unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_waits_only_while_the_server_answers_others() {
        for (is_answered, expected) in [(true, 10), (false, 3)] {
            let attempt = async move || {
                let lock = AddressLock::acquire(([192, 0, 2, 3], 80).into(), LIMIT).await.ok()?;
                tokio::time::sleep(Duration::from_secs(4)).await;
                if is_answered {
                    lock.handle_answer();
                }
                Some(())
            };
            let attempts = futures_util::future::join_all((0..10).map(|_| attempt())).await;
            assert_eq!(attempts.iter().flatten().count(), expected);
        }
    }
}
