//! Tests of an adapter's leases after its broker has lost data. The loss begins a new epoch, and a lease of an earlier
//! epoch can neither be renewed nor claim a topic.

use super::expectation::{answer_with_retries, expect_eq, in_time};
use super::leases::{LONG, LeaseHolder, expect_greater};
use super::{Adapter, TOPIC, random};
use crate::cluster::Claim;

/// Tests an adapter's [leases](Adapter::leases) when the broker loses its data.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// use wingbeat_channels::pubsub::Hub;
/// use wingbeat_channels::testing::epoch_suite;
///
/// let hub = Hub::new();
/// epoch_suite(async |_cluster, node| hub.node(&node), async |_cluster| hub.lose_leases()).await;
/// # }
/// ```
///
/// After the loss, [`begin`](crate::pubsub::Leases::begin) must return a new epoch, earlier leases must fail to renew
/// or claim, and generations must keep increasing.
///
/// `connect(cluster, node)` creates the adapter for one node, as in [`adapter_suite`](super::adapter_suite).
/// `lose(cluster)` makes the broker lose that cluster's data while its nodes are running. It can restart the broker, in
/// which case the nodes have 20 seconds to reconnect.
///
/// Run this once for each kind of data loss that starts a new epoch. If your broker can lose its epoch but keep its
/// lease records, include that case. It's the only one that tests whether `renew` and `claim` check a record's epoch.
///
/// # Panics
/// Panics if the adapter has no leases, or if a test fails. The message shows what was expected and what was received.
pub async fn epoch_suite<A: Adapter>(connect: impl AsyncFn(String, String) -> A, lose: impl AsyncFnOnce(String)) {
    let run = random();
    let cluster = format!("suite-{run:08x}-epochs");
    let start = async |node: &str| LeaseHolder::start(connect(cluster.clone(), node.into()).await, LONG).await;
    // Each check uses its own node. After the broker has refused one call, an adapter may refuse further calls for that
    // lease without asking the broker, so a second check on that node would prove nothing.
    let early = HolderPair { renews: start("a").await, claims: start("b").await };
    let late = HolderPair { renews: start("c").await, claims: start("d").await };
    let begun_again = HolderPair { renews: start("e").await, claims: start("f").await };
    let owner = start("g").await;
    let old_generation = owner.take(TOPIC).await;

    lose(cluster.clone()).await;
    early.expect_refusals_or_errors().await;
    let epoch = begin_next(&owner).await;
    assert!(epoch != owner.epoch, "`begin` after a loss of data: expected a new epoch, got {epoch} again");
    late.expect_refusals("after another node has begun a lease").await;
    for holder in [&begun_again.renews, &begun_again.claims] {
        expect_eq("all nodes must have one epoch after a loss of data", epoch, begin_next(holder).await);
    }
    begun_again.expect_refusals("after its node has begun another lease").await;

    let leases = &begun_again.claims.leases;
    let lease = next_lease(&begun_again.claims);
    expect_eq("`renew` of a lease of the new epoch", true, answer_with_retries("renew", || leases.renew(lease)).await);
    match answer_with_retries("claim", || leases.claim(lease, TOPIC)).await {
        Claim::Granted { generation } => expect_greater(generation, old_generation, "after a loss of data"),
        claim => panic!("`claim` of a topic whose owner was lost: expected Granted, got {claim:?}"),
    }
}

/// Two nodes whose leases began before the broker lost its data. One tries to renew its lease, the other to claim a
/// topic.
struct HolderPair<A> {
    renews: LeaseHolder<A>,
    claims: LeaseHolder<A>,
}

impl<A> HolderPair<A> {
    /// Expects that `renew` and `claim` are refused, or fail. Errors are allowed until some node begins a new lease,
    /// because an adapter may create the broker's tables or streams only in `begin`.
    async fn expect_refusals_or_errors(&self) {
        let Self { renews, claims } = self;
        if let Ok(is_renewed) = in_time("an answer to `renew`", renews.leases.renew(renews.lease)).await {
            expect_eq("`renew` of a lease of an earlier epoch", false, is_renewed);
        }
        if let Ok(claim) = in_time("an answer to `claim`", claims.leases.claim(claims.lease, "free")).await {
            expect_eq("`claim` with a lease of an earlier epoch", Claim::NoLease, claim);
        }
    }

    async fn expect_refusals(&self, when: &str) {
        let Self { renews, claims } = self;
        let is_renewed = answer_with_retries("renew", || renews.leases.renew(renews.lease)).await;
        expect_eq(format!("`renew` of a lease of an earlier epoch, {when}"), false, is_renewed);
        let claim = answer_with_retries("claim", || claims.leases.claim(claims.lease, "free")).await;
        expect_eq(format!("`claim` with a lease of an earlier epoch, {when}"), Claim::NoLease, claim);
    }
}

/// The id of the lease that a node begins after the broker has lost its data.
fn next_lease<A>(holder: &LeaseHolder<A>) -> u64 {
    !holder.lease
}

async fn begin_next<A>(holder: &LeaseHolder<A>) -> u64 {
    answer_with_retries("begin", || holder.leases.begin(next_lease(holder))).await
}
