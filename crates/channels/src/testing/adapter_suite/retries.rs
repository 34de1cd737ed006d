//! Tests that a shared log has each entry once, however its append is repeated. An endpoint repeats an append only
//! after a failure, so these tests call the log directly.

use std::sync::Arc;

use bytes::Bytes;
use tokio::task::JoinSet;
use wingbeat_base::random_u64;

use super::expectation::{answer_with_retries, expect_eq, in_time};
use super::{Adapter, LOG_LIMITS, SuiteNode};
use crate::callback::poll_once;
use crate::cluster::{NewEntry, SharedLog};

/// The prefix of the log entries of these tests. An adapter or its endpoint may append other entries, which the tests
/// skip.
pub(super) const PREFIX: &str = "suite:";

/// The text of the log entry that marks the end of one test's entries.
const END: &str = "end";

pub(super) async fn run<A: Adapter>(connect: &impl AsyncFn(&str, &str) -> A) {
    let start = async |name| {
        let adapter = connect("retries", name).await;
        let log = adapter.log(LOG_LIMITS).expect("expected a shared log from `Adapter::log`, got `None`");
        (log, SuiteNode::start(adapter, name, 1))
    };
    let (a, _node_a) = start("a").await;
    let (b, _node_b) = start("b").await;
    let mut reader = SuiteLogReader { log: &*a, after: answer_with_retries("bounds", || a.bounds()).await.last };

    let first = random_u64();
    append(&*a, first, "first").await;
    append(&*a, first, "first").await;
    reader.expect("a node has repeated `append` with the same id", &["first"]).await;
    append(&*a, first, "first").await;
    reader.expect("a node has repeated `append` with the id of an older entry", &[]).await;
    append(&*b, first, "first").await;
    reader.expect("another node has repeated `append` with the same id", &[]).await;

    // Repeats the test, because a race between the check of an id and the write does not show in every round.
    for _ in 0..20 {
        let id = random_u64();
        let appends = [&a, &b, &a, &b].map(Arc::clone).map(|log| async move { append(&*log, id, "raced").await });
        JoinSet::from_iter(appends).join_all().await;
        reader.expect("two nodes have called `append` with the same id at once", &["raced"]).await;
    }

    // Simulate a caller that times out: drop the future of an append, which may or may not have reached the broker.
    let id = random_u64();
    drop(poll_once(&mut a.append(id, entry("dropped"))));
    append(&*a, id, "dropped").await;
    reader.expect("a node has dropped an `append` and repeated it", &["dropped"]).await;

    // The log must recognise a repeated append by all 64 bits of its id, and not by the content of its entry.
    let id = random_u64();
    for id in [id, id ^ 1, id ^ (1 << 63)] {
        append(&*a, id, "equal").await;
    }
    reader.expect("a node has appended equal entries with ids that differ in one bit", &["equal"; 3]).await;

    append_many(&*b, &[(random_u64(), "one"), (first, "first"), (random_u64(), "two")]).await;
    reader.expect("a node has called `append_many` with a known id between new ones", &["one", "two"]).await;

    let newest = reader.after;
    for offset in [1, newest + 1_000, newest] {
        answer_with_retries("trim", || b.trim(offset)).await;
        let oldest = answer_with_retries("bounds", || a.bounds()).await.first;
        assert!(oldest <= newest, "expected the entry {newest} after `trim({offset})`, got a log from {oldest}");
    }
    append(&*a, id, "equal").await;
    reader.expect("a node has repeated `append` after `trim`", &[]).await;
}

struct SuiteLogReader<'a> {
    log: &'a dyn SharedLog,
    /// The offset of the last entry that was read.
    after: u64,
}

impl SuiteLogReader<'_> {
    /// Asserts that the entries that were appended since the last call are `expected`.
    async fn expect(&mut self, case: &str, expected: &[&str]) {
        append(self.log, random_u64(), END).await;
        let read = in_time("`read` to return an entry that `append` has confirmed", self.read_to_end()).await;
        assert!(read == expected, "{case}: expected the new entries {expected:?} in the shared log, got {read:?}");
    }

    async fn read_to_end(&mut self) -> Vec<String> {
        let mut texts = Vec::new();
        loop {
            let log = self.log;
            let after = self.after;
            for read in answer_with_retries("read", || log.read(after)).await {
                self.after += 1;
                expect_eq("the next offset in the shared log, also after a repeated `append`", self.after, read.offset);
                match String::from_utf8_lossy(&read.entry).strip_prefix(PREFIX) {
                    Some(END) => return texts,
                    Some(text) => texts.push(text.to_owned()),
                    None => {}
                }
            }
        }
    }
}

async fn append(log: &dyn SharedLog, id: u64, text: &str) {
    answer_with_retries("append", || log.append(id, entry(text))).await;
}

async fn append_many(log: &dyn SharedLog, mut rest: &[(u64, &str)]) {
    while !rest.is_empty() {
        let entries = Vec::from_iter(rest.iter().map(|(id, text)| NewEntry::new(*id, entry(text))));
        let count = answer_with_retries("append_many", || log.append_many(entries.clone())).await.len();
        assert!(
            (1..=rest.len()).contains(&count),
            "expected 1 to {} results of `append_many`, got {count}",
            rest.len()
        );
        rest = &rest[count..];
    }
}

fn entry(text: &str) -> Bytes {
    format!("{PREFIX}{text}").into()
}
