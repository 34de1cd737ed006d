//! Tests of an adapter's leases: a topic has one owner, until that owner releases it or its lease ends.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, SystemTime};

use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use wingbeat_base::random_u64;
use wingbeat_phoenix::Payload;

use super::expectation::{answer, expect_eq, expect_ok};
use super::{Adapter, SuiteCluster, SuiteNode, TOPIC, expect};
use crate::cluster::{Claim, Envelope, Leases};

/// The duration of a lease that does not end during a test.
pub(super) const LONG: Duration = Duration::from_mins(10);

/// The duration of a lease whose end a test waits for.
const SHORT: Duration = Duration::from_secs(2);

/// A node with a lease.
pub(super) struct LeaseHolder<A> {
    node: SuiteNode<A>,
    pub(super) leases: Arc<dyn Leases>,
    pub(super) lease: u64,
    pub(super) epoch: u64,
    /// A time just before the lease began.
    begun: Instant,
}

impl<A: Adapter> LeaseHolder<A> {
    pub(super) async fn start(adapter: A, duration: Duration) -> Self {
        let name = adapter.node_name().to_owned();
        let leases = adapter.leases(duration).expect("expected leases from `Adapter::leases`, got `None`");
        let node = SuiteNode::start(adapter, &name, 1);
        let lease = random_u64();
        let begun = Instant::now();
        let epoch = answer("begin", leases.begin(lease)).await;
        Self { node, leases, lease, epoch, begun }
    }

    async fn claim(&self, topic: &str) -> Claim {
        answer("claim", self.leases.claim(self.lease, topic)).await
    }

    /// Claims a topic that must be free, and returns its generation.
    pub(super) async fn take(&self, topic: &str) -> u64 {
        match self.claim(topic).await {
            Claim::Granted { generation } => generation,
            claim => panic!(
                "node {} claims \"{topic:.40}\", which no other lease owns: expected Granted, got {claim:?}",
                self.node.name
            ),
        }
    }

    async fn renew(&self) -> bool {
        answer("renew", self.leases.renew(self.lease)).await
    }

    /// The answer that other nodes get when they claim a topic that this node owns.
    fn held(&self) -> Claim {
        Claim::Held { node: self.node.name.clone() }
    }
}

#[track_caller]
pub(super) fn expect_greater(generation: u64, earlier: u64, when: &str) {
    assert!(generation > earlier, "expected a generation above {earlier} {when}, got {generation}");
}

pub(super) async fn run<A: Adapter>(connect: &impl AsyncFn(&str, &str) -> A) {
    let start = async |case: &str, node: &str, duration| LeaseHolder::start(connect(case, node).await, duration).await;
    let (a, b, c) = tokio::join!(start("leases", "a", LONG), start("leases", "b", LONG), start("leases", "c", LONG));
    expect_eq("nodes that start together must have one epoch", [a.epoch; 3], [a.epoch, b.epoch, c.epoch]);
    only_the_last_generation_releases(&a, &b).await;
    any_text_is_a_topic(&a, &b).await;
    one_of_several_claims_is_granted([&a, &b, &c], "free").await;
    an_ended_lease_owns_nothing(&start("leases", "d", LONG).await, [&a, &b, &c]).await;
    a_lease_lasts_from_its_last_renewal(&start("leases", "e", SHORT).await, &a).await;

    let other = start("leases-other", "a", LONG).await;
    a.take("shared").await;
    other.take("shared").await;
    answer("end", other.leases.end(other.lease)).await;
    let next = start("leases-other", "b", LONG).await;
    expect_eq("the epoch must not change when the last lease ends", other.epoch, next.epoch);
}

async fn only_the_last_generation_releases<A: Adapter>(a: &LeaseHolder<A>, b: &LeaseHolder<A>) {
    let first = a.take(TOPIC).await;
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970");
    assert!(
        now.abs_diff(Duration::from_micros(first)) < LONG,
        "expected a generation near {}, the time in microseconds, got {first}",
        now.as_micros()
    );
    let mut last = a.take(TOPIC).await;
    expect_greater(last, first, "for the owner's next claim");
    answer("release", a.leases.release(TOPIC, first)).await;
    expect_eq("`claim` after a `release` with an old generation", a.held(), b.claim(TOPIC).await);
    for (old, new) in [(a, b), (b, a)].repeat(10) {
        answer("release", old.leases.release(TOPIC, last)).await;
        let generation = new.take(TOPIC).await;
        expect_greater(generation, last, "after a release");
        // A node repeats a release if it did not receive the answer.
        answer("release", old.leases.release(TOPIC, last)).await;
        expect_eq("`claim` after the former owner has repeated its `release`", new.held(), old.claim(TOPIC).await);
        last = generation;
    }
    answer("release", a.leases.release("never claimed", last)).await;
}

async fn any_text_is_a_topic<A: Adapter>(a: &LeaseHolder<A>, b: &LeaseHolder<A>) {
    let long = ["a", "b"].map(|last| "x".repeat((64 << 10) - 1) + last);
    let short = ["", " ", "a.b", "a.*", "a.>", "A.B", "a b", "{a}", "%s", "epoch", "\0\r\n", "żółć:☃"];
    let mut owned = Vec::new();
    for topic in short.into_iter().chain(long.iter().map(String::as_str)) {
        owned.push((topic, a.take(topic).await));
    }
    // Checks that each topic has its own record. If two topics shared a record, the second claim would have replaced
    // its generation, and the release of the first topic would do nothing.
    for (topic, generation) in owned {
        expect_eq(format!("`claim` of \"{topic:.40}\", which has an owner"), a.held(), b.claim(topic).await);
        answer("release", a.leases.release(topic, generation)).await;
        b.take(topic).await;
    }
}

/// All nodes claim the topics `PREFIX:0` to `PREFIX:49` at once.
async fn one_of_several_claims_is_granted<A: Adapter>(holders: [&LeaseHolder<A>; 3], prefix: &str) {
    let mut claims = JoinSet::new();
    for number in 0..50 {
        for (index, holder) in holders.into_iter().enumerate() {
            let leases = holder.leases.clone();
            let lease = holder.lease;
            let topic = format!("{prefix}:{number}");
            claims.spawn(async move { (number, index, answer("claim", leases.claim(lease, &topic)).await) });
        }
    }
    let mut claims = claims.join_all().await;
    claims.sort_by_key(|(number, _, claim)| (*number, !matches!(claim, Claim::Granted { .. })));
    for claims in claims.chunks(3) {
        let (number, winner, first) = &claims[0];
        let held = holders[*winner].held();
        let answers = Vec::from_iter(claims.iter().map(|(_, _, claim)| claim));
        assert!(
            matches!(first, Claim::Granted { .. }) && answers[1..] == [&held; 2],
            "three nodes claim \"{prefix}:{number}\" at once: expected one Granted, and two Held that name its node, \
             got {answers:?}"
        );
    }
}

async fn an_ended_lease_owns_nothing<A: Adapter>(ended: &LeaseHolder<A>, others: [&LeaseHolder<A>; 3]) {
    expect_eq("the epoch of a repeated `begin`", ended.epoch, answer("begin", ended.leases.begin(ended.lease)).await);
    for number in 0..50 {
        ended.take(&format!("ended:{number}")).await;
    }
    for _ in 0..2 {
        answer("end", ended.leases.end(ended.lease)).await;
    }
    one_of_several_claims_is_granted(others, "ended").await;
    for (lease, state) in [(ended.lease, "has ended"), (!ended.lease, "never began")] {
        expect_eq(format!("`renew` of a lease that {state}"), false, answer("renew", ended.leases.renew(lease)).await);
        for topic in ["ended:0", "ended:free"] {
            let claim = answer("claim", ended.leases.claim(lease, topic)).await;
            expect_eq(format!("`claim` of {topic:?} with a lease that {state}"), Claim::NoLease, claim);
        }
    }
    others[0].take("ended:free").await;
}

/// A lease ends only after its full duration has passed since its last renewal. On a busy machine, the test may claim
/// or renew too late. So it accepts the end of the lease at any step, as long as that duration has passed.
async fn a_lease_lasts_from_its_last_renewal<A: Adapter>(short: &LeaseHolder<A>, other: &LeaseHolder<A>) {
    let assert_is_due = |renewed: Instant| {
        let lasted = renewed.elapsed();
        assert!(lasted >= SHORT, "expected a lease to last {SHORT:?} from its last renewal, got {lasted:?}");
    };
    let mut renewed = short.begun;
    let first = match short.claim("short").await {
        Claim::Granted { generation } => generation,
        claim => {
            assert!(claim == Claim::NoLease, "`claim` of a free topic: expected Granted or NoLease, got {claim:?}");
            assert_is_due(renewed);
            0
        }
    };
    while renewed < short.begun + SHORT / 2 {
        sleep(SHORT / 20).await;
        let asked = Instant::now();
        if !short.renew().await {
            assert_is_due(renewed);
            break;
        }
        renewed = asked;
    }
    let latest_end = Instant::now() + SHORT + Duration::from_secs(1);
    // No broker reports the end of a lease, so another node claims the topic repeatedly until it succeeds.
    loop {
        let asked = Instant::now();
        match other.claim("short").await {
            Claim::Granted { generation } => break expect_greater(generation, first, "after a lease has ended"),
            claim => expect_eq("`claim` of a topic whose lease has not ended", short.held(), claim),
        }
        assert!(
            asked < latest_end,
            "`claim` a second after the owner's lease was due to end: expected Granted, got Held"
        );
        sleep(SHORT / 50).await;
    }
    assert_is_due(renewed);
    expect_eq("`renew` of a lease whose time is over", false, short.renew().await);
    expect_eq("`claim` with a lease whose time is over", Claim::NoLease, short.claim("short").await);
}

/// Broadcasts keep their order, although each is sent from a new thread, and every second one is a direct broadcast to
/// one node.
pub(super) async fn order_is_kept_across_threads_and_receivers<A: Adapter>(cluster: &SuiteCluster<A>) {
    let mut heard = cluster.b.subscribe(TOPIC).await;
    let sender = &cluster.a.adapter;
    let numbers = Vec::from_iter(0..200);
    let receiver = cluster.b.adapter.node_name();
    for n in &numbers {
        let payload = Payload::json(&json!({ "n": n })).expect("JSON");
        let envelope =
            Envelope::encode(sender.node_name(), TOPIC, "said", payload.borrow(), sender.max_envelope_bytes());
        let envelope = expect_ok("`max_envelope_bytes` to allow a small payload", envelope);
        let send = || match n % 2 {
            0 => sender.broadcast(TOPIC, envelope),
            _ => sender.direct_broadcast(receiver, TOPIC, envelope),
        };
        let sent = thread::scope(|scope| scope.spawn(send).join()).unwrap_or_else(|panic| resume_unwind(panic));
        expect_ok("`Ok` for a broadcast from a thread without a runtime", sent);
    }
    expect(&mut heard, "b", &numbers).await;
}
