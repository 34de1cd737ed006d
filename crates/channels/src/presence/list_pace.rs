//! Limits how often a topic builds its presence list for new clients.
//!
//! Each join changes the list. If every client got a list of its own, the work would grow with the square of the number
//! of clients. So in each period, a topic builds only a few lists immediately, and further clients share the first list
//! of the next period. Each client thus gets a list that was built after its request, and that contains its own
//! presence.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::OnceCell;
use tokio::time::{Instant, sleep_until};

use super::presences::Presences;

/// The longest period in which a topic counts the lists that it builds. A period is as long as the topic's
/// `PresenceOptions::window`, but has this limit because a channel may wait a whole period for its list.
const MAX_PERIOD: Duration = Duration::from_millis(50);

/// Once the presence lists built in one period have this many metas together, further clients wait for the next period.
const METAS_PER_PERIOD: usize = 1024;

/// A list with fewer metas still counts as this many towards `METAS_PER_PERIOD`, because each list may also cost a call
/// of `fetch`.
const MIN_METAS: usize = 32;

/// Counts the metas in the presence lists that one topic has built in the current period.
#[derive(Default)]
pub(super) struct ListPace {
    period_ends_at: Option<Instant>,
    metas: usize,
    /// The list that clients are waiting for. Only these clients hold strong references, so the list is freed when the
    /// last of them has received it.
    planned: Weak<PlannedList>,
}

/// A list that clients wait for.
pub(super) struct PlannedList {
    at: Instant,
    presences: OnceCell<Presences>,
}

impl ListPace {
    /// Decides when a client gets its presence list, which has `metas` entries. Returns the shared list to wait for, or
    /// `None` if the caller may build a list now.
    pub(super) fn plan(&mut self, metas: usize, diff_period: Duration, now: Instant) -> Option<Arc<PlannedList>> {
        if let Some(planned) = self.planned.upgrade().filter(|planned| now < planned.at) {
            return Some(planned);
        }
        let period = diff_period.min(MAX_PERIOD);
        let metas = metas.max(MIN_METAS);
        match self.period_ends_at.filter(|end| now < *end) {
            Some(end) if self.metas >= METAS_PER_PERIOD => {
                // Make the client wait at most one period. `end` can be further away: planning a list extends the
                // current period to the end of the next one, even if all clients that waited for that list were
                // cancelled.
                let at = end.min(now + period);
                let planned = Arc::new(PlannedList { at, presences: OnceCell::new() });
                *self = Self { period_ends_at: Some(at + period), metas, planned: Arc::downgrade(&planned) };
                return Some(planned);
            }
            Some(_) => self.metas += metas,
            None => *self = Self { period_ends_at: Some(now + period), metas, planned: Weak::new() },
        }
        None
    }
}

impl PlannedList {
    /// Waits for the list. Of all waiting clients, only one runs its future `make`, which builds the list. If that
    /// client is cancelled, another client takes over.
    pub(super) async fn wait(&self, make: impl Future<Output = Presences>) -> Presences {
        let make_in_time = || async move {
            sleep_until(self.at).await;
            make.await
        };
        self.presences.get_or_init(make_in_time).await.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_has_a_few_small_lists_or_one_large_list() {
        for (metas, diff_period, at_once) in
            [(1, MAX_PERIOD, 32), (500, MAX_PERIOD, 3), (5000, Duration::MAX, 1), (5000, Duration::ZERO, 100)]
        {
            let (mut pace, now) = (ListPace::default(), Instant::now());
            let planned: Vec<_> = (0..100).filter_map(|_| pace.plan(metas, diff_period, now)).collect();
            assert_eq!(planned.len(), 100 - at_once, "{metas} metas");
            assert!(planned.iter().all(|list| Arc::ptr_eq(list, &planned[0]) && list.at == now + MAX_PERIOD));
        }
    }

    #[test]
    fn a_client_does_not_share_a_list_that_may_be_made_already() {
        let (mut pace, now) = (ListPace::default(), Instant::now());
        assert!(pace.plan(5000, MAX_PERIOD, now).is_none());
        let first = pace.plan(5000, MAX_PERIOD, now).expect("the period is full");
        let second = pace.plan(5000, MAX_PERIOD, first.at).expect("the planned list fills the next period");
        assert_eq!(second.at, first.at + MAX_PERIOD);
        assert!(pace.plan(5000, MAX_PERIOD, second.at + MAX_PERIOD).is_none());
    }

    #[test]
    fn clients_that_give_up_do_not_delay_later_clients() {
        let (mut pace, now) = (ListPace::default(), Instant::now());
        let mut times = (0..100).filter_map(|_| Some(pace.plan(5000, MAX_PERIOD, now)?.at));
        assert!(times.all(|at| at == now + MAX_PERIOD));
    }
}
