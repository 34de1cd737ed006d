//! The input budget, which all threads share. A *holder* is a connection, a long-poll session or the body of a
//! request. It counts the messages that it keeps with [`InputCharge`]s. `ledger.rs` has the rules.
//!
//! When memory runs out, the budget *ends* a holder: it tells the holder to drop its messages. The *backend* is the
//! application's own service that calls this server over HTTP.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::ledger::{Account, InputLedger};
use super::plan::ServerMemory;

/// The backend has a budget of its own, so that its requests never wait behind the uploads of clients.
#[derive(Debug)]
pub(crate) struct InputBudgets {
    pub(crate) clients: Arc<InputBudget>,
    pub(crate) backend: Arc<InputBudget>,
}

#[derive(Debug)]
pub(crate) struct InputBudget {
    memory: ServerMemory,
    is_for_backend: bool,
    /// A copy of [`InputLedger::is_short`], for readers that must not wait for the lock.
    is_short: AtomicBool,
    pub(super) ledger: Mutex<InputLedger>,
}

pub(super) struct MemoryHolder {
    budget: Arc<InputBudget>,
    key: usize,
    /// Called when the budget has ended the holder, or has admitted or refused its message. Any thread may call this
    /// function, even while it holds a lock.
    handle_decision: Box<dyn Fn() + Send + Sync>,
    pub(super) decided: Notify,
}

/// For the crates of Wingbeat: received messages that count in the input budget until this value is dropped.
pub struct InputCharge {
    pub(super) holder: Arc<MemoryHolder>,
    bytes: usize,
}

impl InputBudgets {
    pub(crate) fn new(memory: &ServerMemory) -> Self {
        let new_budget = |is_for_backend| {
            Arc::new(InputBudget {
                memory: memory.clone(),
                is_for_backend,
                is_short: false.into(),
                ledger: Mutex::default(),
            })
        };
        Self { clients: new_budget(false), backend: new_budget(true) }
    }
}

impl InputBudget {
    /// The memory that is in use or reserved.
    #[cfg(feature = "metrics")]
    pub(crate) fn used_bytes(&self) -> usize {
        self.ledger.lock().sum.bytes
    }

    /// Whether a new large message may have to wait.
    #[inline]
    pub(crate) fn is_short(&self) -> bool {
        self.is_short.load(Ordering::Relaxed)
    }

    /// Registers a new holder, and returns an empty [`InputCharge`] for it.
    pub(crate) fn add_holder(self: &Arc<Self>, handle_decision: impl Fn() + Send + Sync + 'static) -> InputCharge {
        let holder = Arc::new_cyclic(|holder| MemoryHolder {
            budget: self.clone(),
            key: self.ledger.lock().accounts.insert(Account::new(holder.clone())),
            handle_decision: Box::new(handle_decision),
            decided: Notify::new(),
        });
        InputCharge { holder, bytes: 0 }
    }
}

impl MemoryHolder {
    /// Locks the ledger, and calls `change` with it and this holder's key. The change may admit, refuse or end any
    /// holder, so those are notified afterwards, without the lock. This holder itself is notified only if it was
    /// ended, because `change` can see all other decisions about it.
    pub(super) fn with_ledger<R>(&self, change: impl FnOnce(&mut InputLedger, usize) -> R) -> R {
        let budget = &*self.budget;
        let mut ledger = budget.ledger.lock();
        ledger.max_bytes =
            if budget.is_for_backend { budget.memory.backend_bytes() } else { budget.memory.quarter_bytes() };
        let result = change(&mut ledger, self.key);
        budget.is_short.store(ledger.is_short(), Ordering::Relaxed);
        if !budget.is_for_backend {
            budget.memory.note_input(ledger.sum.bytes);
        }
        let InputLedger { decided, accounts, .. } = &mut *ledger;
        let keys = decided.drain(..).filter(|key| *key != self.key || accounts[*key].is_ended);
        let holders: Vec<_> = keys.map(|key| accounts[key].holder.clone()).collect();
        drop(ledger);
        for holder in holders.iter().filter_map(std::sync::Weak::upgrade) {
            (holder.handle_decision)();
            holder.decided.notify_waiters();
        }
        result
    }
}

impl InputCharge {
    /// Memory up to this size need not be counted in a budget. So most messages never touch the budget, and it never
    /// affects a client that holds less.
    pub const UNCOUNTED_BYTES: usize = 16 << 10;

    /// Returns a new, empty `InputCharge` of the same holder. The budget adds up the memory of both.
    #[must_use]
    pub(crate) fn sibling(&self) -> Self {
        Self { holder: self.holder.clone(), bytes: 0 }
    }

    /// Marks the holder as the [backlog](super::InputBacklog) of an HTTP/2 stream.
    pub(super) fn for_backlog(self) -> Self {
        self.holder.with_ledger(|ledger, key| ledger.accounts[key].is_backlog = true);
        self
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether the holder has no memory, and no other charge.
    pub(crate) fn is_unused(&self) -> bool {
        self.bytes == 0 && Arc::strong_count(&self.holder) == 1
    }

    /// Changes the number of bytes that this charge counts. Returns `false` if the budget has ended the holder, now or
    /// earlier.
    pub fn set(&mut self, bytes: usize) -> bool {
        let before = std::mem::replace(&mut self.bytes, bytes);
        self.holder.with_ledger(|ledger, key| {
            if bytes != before {
                ledger.change_charge(key, before, bytes);
            }
            !ledger.accounts[key].is_ended
        })
    }

    /// Takes up to `bytes` from this charge for a new one. The memory is never free in between, so no other message is
    /// admitted in its place.
    #[must_use]
    pub fn split_off(&mut self, bytes: usize) -> Self {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        Self { holder: self.holder.clone(), bytes }
    }

    /// As [`set`](Self::set), for the copy of a message that was admitted for another holder.
    pub(crate) fn set_admitted(&mut self, bytes: usize) {
        if bytes != self.bytes {
            self.holder.with_ledger(|ledger, key| ledger.credit(key, bytes));
            self.set(bytes);
        }
    }

    /// Whether the holder's client should slow down, because memory is getting scarce and it holds more than its share.
    #[must_use]
    pub fn is_above_share(&self) -> bool {
        self.holder.with_ledger(|ledger, key| ledger.is_above_share(key))
    }

    /// Whether the budget has ended the holder, which must then drop its messages.
    #[must_use]
    pub fn is_ended(&self) -> bool {
        self.holder.with_ledger(|ledger, key| ledger.accounts[key].is_ended)
    }

    /// Waits until the budget has [ended](Self::is_ended) the holder.
    pub async fn ended(&self) {
        loop {
            let decided = self.holder.decided.notified();
            if self.is_ended() {
                return;
            }
            decided.await;
        }
    }
}

impl Drop for InputCharge {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.set(0);
        }
    }
}

impl Drop for MemoryHolder {
    fn drop(&mut self) {
        self.budget.ledger.lock().accounts.remove(self.key);
    }
}

impl std::fmt::Debug for InputCharge {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("InputCharge").field("bytes", &self.bytes).finish_non_exhaustive()
    }
}
