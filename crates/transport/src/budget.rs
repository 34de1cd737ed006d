//! Memory that all clients of a server share, on any thread. A server has two such budgets: one for input, and one for
//! the copies of output that long polling makes. `worker/budget.rs` limits the output that waits in a worker.
//!
//! A *holder* is a connection, a long-poll session or the body of a request. It counts its memory with [`Claim`]s.
//!
//! - While a budget is *short*, holders with more than an equal share slow down. Only memory that is freed without
//!   further input can be limited in this way. Unfinished messages that wait for each other would never be freed.
//! - When a budget is exceeded, the holder with the most memory is ended.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::task::Waker;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use slab::Slab;
use tokio::sync::Notify;

use crate::clock;

/// How long a holder above its share may free nothing while others wait for memory.
const MAX_STALL: Duration = Duration::from_secs(10);

/// The minimum time between two searches for such holders.
const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The budgets of a server.
#[derive(Clone, Debug)]
pub(crate) struct Budgets {
    pub(crate) input: Arc<Budget>,
    pub(crate) copies: Arc<Budget>,
}

#[derive(Debug)]
pub(crate) struct Budget {
    max_bytes: usize,
    /// The budget is short while more than this is used.
    short_bytes: usize,
    /// A copy of the sum in the ledger, for readers that must not wait for the lock.
    used_bytes: AtomicUsize,
    ledger: Mutex<Ledger>,
}

#[derive(Debug, Default)]
struct Ledger {
    accounts: Slab<Account>,
    /// The number of accounts that have memory.
    holders: usize,
    used_bytes: usize,
    /// The part of the used memory that ended holders have not freed yet.
    ended_bytes: usize,
    /// The keys of the accounts that wait for memory, oldest first. Some may wait no longer.
    waiting: VecDeque<usize>,
    stalls_checked_at: Option<Instant>,
}

/// The entry of a holder in the ledger.
#[derive(Debug)]
struct Account {
    holder: Weak<Holder>,
    bytes: usize,
    /// When the holder last had no memory, or freed some.
    progressed_at: Instant,
    is_ended: bool,
    /// The bytes that the holder waits for, and the waker to call when they may be free.
    wanted: Option<(usize, Waker)>,
}

struct Holder {
    budget: Arc<Budget>,
    key: usize,
    /// Makes the holder free its memory. Any thread may call it, with any lock held.
    end: Box<dyn Fn() + Send + Sync>,
    ended: Notify,
}

/// For the crates of Wingbeat: memory of one holder, which counts in a budget until this is dropped.
#[doc(hidden)]
pub struct Claim {
    holder: Arc<Holder>,
    bytes: usize,
}

wingbeat_base::unwind_safe!(Claim);

/// The holders to notify after a change. They are notified when this is dropped, which must be after the lock of the
/// ledger is released.
#[derive(Default)]
struct Notices {
    ended: Vec<Weak<Holder>>,
    woken: Vec<Waker>,
}

impl Budgets {
    pub(crate) fn new(input_bytes: usize, copies_bytes: usize) -> Self {
        // The response to a poll is one more copy of each message, which JSON can make twice as large.
        Self { input: Budget::new(input_bytes, input_bytes / 2), copies: Budget::new(copies_bytes, copies_bytes / 4) }
    }
}

impl Budget {
    fn new(max_bytes: usize, short_bytes: usize) -> Arc<Self> {
        Arc::new(Self { max_bytes, short_bytes, used_bytes: AtomicUsize::new(0), ledger: Mutex::default() })
    }

    pub(crate) fn used_bytes(&self) -> usize {
        self.used_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn is_short(&self) -> bool {
        self.used_bytes() > self.short_bytes
    }

    /// Whether `bytes` may be taken before they are needed. That leaves half of what is not short to those in need.
    pub(crate) fn can_spare(&self, bytes: usize) -> bool {
        self.used_bytes() + bytes <= self.short_bytes / 2
    }

    /// Returns an empty claim of a new holder. `end` is called at most once, if the holder must free its memory.
    pub(crate) fn add_holder(self: &Arc<Self>, end: impl Fn() + Send + Sync + 'static) -> Claim {
        let holder = Arc::new_cyclic(|holder| {
            let (holder, progressed_at) = (holder.clone(), clock::now());
            let account = Account { holder, bytes: 0, progressed_at, is_ended: false, wanted: None };
            let key = self.ledger.lock().accounts.insert(account);
            Holder { budget: self.clone(), key, end: Box::new(end), ended: Notify::new() }
        });
        Claim { holder, bytes: 0 }
    }

    /// Counts `bytes` in `claim`, if they are worth counting. `add_holder` provides a claim if there is none. Returns
    /// `false` if the holder is ended.
    pub(crate) fn count(claim: &mut Option<Claim>, bytes: usize, add_holder: impl FnOnce() -> Claim) -> bool {
        if bytes > Claim::UNCOUNTED_BYTES {
            return claim.get_or_insert_with(add_holder).set(bytes);
        }
        let may_stay = claim.as_mut().is_none_or(|claim| claim.set(0));
        claim.take_if(|claim| may_stay && Arc::strong_count(&claim.holder) == 1);
        may_stay
    }
}

impl Claim {
    /// A holder need not count memory up to this size. So small messages never touch a budget, and no budget ends a
    /// client that sends only those.
    pub const UNCOUNTED_BYTES: usize = 16 << 10;

    /// Returns another, empty claim of the same holder.
    #[must_use]
    pub fn sibling(&self) -> Self {
        Self { holder: self.holder.clone(), bytes: 0 }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the size of this claim, and ends holders if the budget is exceeded then. Returns `false` if this holder
    /// is ended, now or earlier.
    pub fn set(&mut self, bytes: usize) -> bool {
        let (budget, key) = (&self.holder.budget, self.holder.key);
        let before = std::mem::replace(&mut self.bytes, bytes);
        let mut notices = Notices::default();
        let mut ledger = budget.ledger.lock();
        if bytes != before {
            ledger.change(key, before, bytes);
            budget.used_bytes.store(ledger.used_bytes, Ordering::Relaxed);
        }
        if bytes > before && ledger.used_bytes > budget.max_bytes {
            ledger.make_space(key, budget.max_bytes, &mut notices);
        }
        if bytes < before {
            ledger.wake_waiting(budget.short_bytes, &mut notices);
        }
        !ledger.accounts[key].is_ended
    }

    /// Whether the holder should slow down: the budget is short, and the holder has more than an equal share.
    #[must_use]
    pub fn is_above_share(&self) -> bool {
        let (budget, ledger) = (&self.holder.budget, self.holder.budget.ledger.lock());
        ledger.is_above_share(ledger.accounts[self.holder.key].bytes, budget.short_bytes)
    }

    /// Whether the holder may take `bytes` more without getting [above its share](Self::is_above_share). If not,
    /// `waker` is called when memory is free. Ask again from time to time: that ends the holders that free nothing.
    pub(crate) fn may_grow(&self, bytes: usize, waker: &Waker) -> bool {
        let (budget, key) = (&self.holder.budget, self.holder.key);
        let mut notices = Notices::default();
        let mut ledger = budget.ledger.lock();
        if !ledger.is_above_share(ledger.accounts[key].bytes + bytes, budget.short_bytes) {
            ledger.accounts[key].wanted = None;
            return true;
        }
        if ledger.accounts[key].wanted.replace((bytes, waker.clone())).is_none() {
            ledger.waiting.push_back(key);
        }
        ledger.end_stalled(key, budget.short_bytes, &mut notices);
        false
    }

    /// The holder no longer waits for [memory](Self::may_grow). If its turn has come, the next holder gets it.
    pub(crate) fn stop_waiting(&self) {
        let mut notices = Notices::default();
        let mut ledger = self.holder.budget.ledger.lock();
        ledger.accounts[self.holder.key].wanted = None;
        ledger.wake_waiting(self.holder.budget.short_bytes, &mut notices);
    }

    /// Waits until the holder is ended.
    pub async fn ended(&self) {
        let notified = self.holder.ended.notified();
        let is_ended = self.holder.budget.ledger.lock().accounts[self.holder.key].is_ended;
        if !is_ended {
            notified.await;
        }
    }
}

impl Ledger {
    /// A claim of the account `key` changes from `before` to `after` bytes.
    fn change(&mut self, key: usize, before: usize, after: usize) {
        let account = &mut self.accounts[key];
        if account.bytes == 0 || after < before {
            account.progressed_at = clock::now();
        }
        self.holders -= usize::from(account.bytes > 0);
        account.bytes = account.bytes - before + after;
        self.holders += usize::from(account.bytes > 0);
        self.used_bytes = self.used_bytes - before + after;
        if account.is_ended {
            self.ended_bytes = self.ended_bytes - before + after;
        }
    }

    fn is_above_share(&self, bytes: usize, of_bytes: usize) -> bool {
        self.used_bytes > of_bytes && bytes > of_bytes / self.holders
    }

    /// Ends holders until the others fit into `max_bytes`, after the account `grown` has grown.
    fn make_space(&mut self, grown: usize, max_bytes: usize, notices: &mut Notices) {
        // An ended holder frees its memory only when its thread gets to it. While much of that is outstanding, ending
        // further ones for large newcomers would not bound the sum.
        let own = &self.accounts[grown];
        let is_overrun = self.ended_bytes.min(self.used_bytes - max_bytes) > max_bytes / 4;
        if is_overrun && !own.is_ended && self.is_above_share(own.bytes, max_bytes) {
            self.end(grown, notices);
        }
        while let Some(victim) = self.victim(grown, max_bytes) {
            self.end(victim, notices);
        }
    }

    /// The largest account, unless all others fit: one message of any allowed size must get through. Among equals the
    /// one that has `grown` loses, so that the others finish.
    fn victim(&self, grown: usize, max_bytes: usize) -> Option<usize> {
        let live = self.accounts.iter().filter(|(_, account)| !account.is_ended);
        let (key, largest) = live.max_by_key(|(key, account)| (account.bytes, *key == grown))?;
        (self.used_bytes - self.ended_bytes - largest.bytes > max_bytes).then_some(key)
    }

    fn end(&mut self, key: usize, notices: &mut Notices) {
        let account = &mut self.accounts[key];
        account.is_ended = true;
        self.ended_bytes += account.bytes;
        notices.ended.push(account.holder.clone());
    }

    /// Ends the holders above their share that have freed nothing for a long time, except the one that waits.
    fn end_stalled(&mut self, waiting: usize, short_bytes: usize, notices: &mut Notices) {
        let now = clock::now();
        if self.stalls_checked_at.is_some_and(|at| now < at + STALL_CHECK_INTERVAL) {
            return;
        }
        self.stalls_checked_at = Some(now);
        let is_stalled = |(key, account): &(usize, &Account)| {
            let is_large = self.is_above_share(account.bytes, short_bytes);
            *key != waiting && !account.is_ended && is_large && now >= account.progressed_at + MAX_STALL
        };
        let stalled: Vec<_> = self.accounts.iter().filter(is_stalled).map(|(key, _)| key).collect();
        stalled.into_iter().for_each(|key| self.end(key, notices));
    }

    /// Wakes as many waiting holders as find memory.
    fn wake_waiting(&mut self, short_bytes: usize, notices: &mut Notices) {
        let mut promised_bytes = self.used_bytes;
        while promised_bytes <= short_bytes
            && let Some(key) = self.waiting.pop_front()
        {
            if let Some((bytes, waker)) = self.accounts.get_mut(key).and_then(|account| account.wanted.take()) {
                promised_bytes += bytes;
                notices.woken.push(waker);
            }
        }
    }
}

impl Drop for Notices {
    fn drop(&mut self) {
        for holder in self.ended.drain(..).filter_map(|holder| holder.upgrade()) {
            (holder.end)();
            holder.ended.notify_waiters();
        }
        self.woken.drain(..).for_each(Waker::wake);
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.set(0);
        }
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        let account = self.budget.ledger.lock().accounts.remove(self.key);
        // Its waker is dropped without the lock.
        drop(account);
    }
}

impl std::fmt::Debug for Claim {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Claim").field("bytes", &self.bytes).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
