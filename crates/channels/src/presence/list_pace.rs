//! Limits how often a topic makes a list for new clients.
//!
//! Each join changes the list. If every client got a list of its own, the work would grow with the square of their
//! number. So a topic makes only a few lists at once in each period, and further clients share the first list of the next
//! period. Each client thus gets a list that was made after it has asked, with its own presence in it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::OnceCell;
use tokio::time::{Instant, sleep_until};

use super::presences::Presences;

/// A period is as long as the topic's window, but not longer than this, because a channel waits for its list.
const MAX_PERIOD: Duration = Duration::from_millis(50);

/// Once the lists of a period have this many metas in all, further clients wait.
const METAS_PER_PERIOD: usize = 1024;

/// A smaller list counts as this many metas, because it may also cost a call of `fetch`.
const MIN_METAS: usize = 32;

/// The lists of one topic in the current period.
#[derive(Default)]
pub(super) struct ListPace {
    period_ends_at: Option<Instant>,
    metas: usize,
    /// The clients own it, so that it is freed when the last of them has it.
    planned: Weak<PlannedList>,
}

/// A list that clients wait for.
pub(super) struct PlannedList {
    at: Instant,
    presences: OnceCell<Presences>,
}

impl ListPace {
    /// A client asks for a list of `metas`. Returns the list to wait for, or `None` if the caller may make one now.
    pub(super) fn plan(&mut self, metas: usize, window: Duration, now: Instant) -> Option<Arc<PlannedList>> {
        if let Some(planned) = self.planned.upgrade().filter(|planned| now < planned.at) {
            return Some(planned);
        }
        let (period, metas) = (window.min(MAX_PERIOD), metas.max(MIN_METAS));
        match self.period_ends_at.filter(|end| now < *end) {
            Some(end) if self.metas >= METAS_PER_PERIOD => {
                // `end` is more than a period away if all clients of an earlier plan have given up.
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
    /// Waits for the list. Only one client runs its `make`. If that client is cancelled, another one takes over.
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
        for (metas, window, at_once) in
            [(1, MAX_PERIOD, 32), (500, MAX_PERIOD, 3), (5000, Duration::MAX, 1), (5000, Duration::ZERO, 100)]
        {
            let (mut pace, now) = (ListPace::default(), Instant::now());
            let planned: Vec<_> = (0..100).filter_map(|_| pace.plan(metas, window, now)).collect();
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
