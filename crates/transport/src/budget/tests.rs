use std::task::Wake;

use futures_util::FutureExt as _;

use super::*;

fn claims<const N: usize>(budget: &Arc<Budget>, sizes: [usize; N]) -> [Claim; N] {
    sizes.map(|bytes| {
        let mut claim = budget.add_holder(|| ());
        claim.set(bytes);
        claim
    })
}

fn are_ended<const N: usize>(claims: &[Claim; N]) -> [bool; N] {
    claims.each_ref().map(|claim| claim.ended().now_or_never().is_some())
}

#[derive(Default)]
struct Wakes(AtomicUsize);

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn the_largest_holder_is_ended_and_among_equals_the_latest() {
    let budget = || Budget::new(100, 50);
    assert_eq!(are_ended(&claims(&budget(), [40, 50, 40, 20])), [false; 4], "all but the largest fit");
    assert_eq!(are_ended(&claims(&budget(), [40, 50, 40, 20, 1])), [false, true, false, false, false]);
    assert_eq!(are_ended(&claims(&budget(), [50, 50, 50, 50])), [false, false, false, true]);
    assert_eq!(are_ended(&claims(&budget(), [1000, 10])), [false; 2], "one message may have any size");
}

#[test]
fn the_claims_of_a_holder_add_up_and_leave_nothing_behind() {
    let budget = Budget::new(100, 50);
    let all = claims(&budget, [30, 45, 45]);
    let mut more = all[0].sibling();
    assert!(more.set(30));
    let last = claims(&budget, [20]);
    assert_eq!(are_ended(&all), [true, false, false]);
    assert!(!more.set(1), "an ended holder stays ended");
    drop((all, more, last));
    let ledger = budget.ledger.lock();
    assert_eq!([ledger.accounts.len(), ledger.holders, ledger.used_bytes, ledger.ended_bytes], [0; 4]);
}

#[test]
fn while_ended_holders_keep_much_memory_large_newcomers_are_refused() {
    // Each new client takes less memory than all earlier ones. If the budget did not refuse the new clients, it would
    // end one earlier client for each of them.
    let all = claims(&Budget::new(1000, 500), std::array::from_fn::<_, 30, _>(|n| 200 - n));
    let admitted = are_ended(&all).iter().rposition(|is_ended| !is_ended);
    assert_eq!(admitted, Some(7), "two are replaced, and then a quarter of the budget is outstanding");
    assert!(all[0].holder.budget.add_holder(|| ()).set(20), "a small one is admitted");
}

#[test]
fn only_large_holders_of_a_short_budget_are_above_their_share() {
    let budget = Budget::new(100, 50);
    let [large, small] = claims(&budget, [40, 10]);
    assert!(!large.is_above_share());
    let _third = claims(&budget, [1]);
    assert!(large.is_above_share() && !small.is_above_share());
}

#[tokio::test(start_paused = true)]
async fn holders_wait_in_order_and_end_those_that_free_nothing() {
    let budget = Budget::new(200, 50);
    let (mut holding, waiting) = (claims(&budget, [30, 30]), claims(&budget, [0, 0]));
    let wakes = [(); 2].map(|()| Arc::new(Wakes::default()));
    let may_grow = |n: usize, bytes| waiting[n].may_grow(bytes, &wakes[n].clone().into());
    assert_eq!([may_grow(0, 25), may_grow(0, 30), may_grow(1, 30)], [true, false, false]);
    tokio::time::advance(MAX_STALL).await;
    holding[0].set(29);
    assert!(!may_grow(1, 30));
    assert_eq!(are_ended(&holding), [false, true]);
    holding[1].set(0);
    assert_eq!(wakes.each_ref().map(|wakes| wakes.0.load(Ordering::Relaxed)), [1, 0]);
}
