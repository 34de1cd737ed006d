//! Tests of the log that a broker keeps for topics with history: each entry is in it once and in order, the oldest ones
//! are dropped at the limit of size, and a node can tell that the broker has lost its data.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;
use wingbeat_channels::pubsub::{Adapter, LogBounds, LogLimits, NewEntry, SharedLog};
use wingbeat_channels::{History, Payload};

use super::{AdapterNode, Server, TIMEOUT};

fn limits(max_bytes: usize) -> LogLimits {
    LogLimits::new(Duration::from_hours(1), max_bytes)
}

async fn append(log: &Arc<dyn SharedLog>, id: u64, entry: impl Into<Bytes>) {
    let appended = timeout(TIMEOUT, log.append(id, entry.into())).await.expect("an answer in time");
    appended.unwrap_or_else(|error| panic!("entry {id} is not appended: {error}"));
}

async fn bounds(log: &Arc<dyn SharedLog>) -> (u64, u64) {
    let LogBounds { first, last } = timeout(TIMEOUT, log.bounds()).await.expect("in time").expect("an answer");
    (first, last)
}

/// All entries after the position `after`, up to `last`.
async fn read(log: &Arc<dyn SharedLog>, mut after: u64, last: u64) -> Vec<(u64, Bytes)> {
    let mut read = Vec::new();
    while after < last {
        let entries = timeout(TIMEOUT, log.read(after)).await.expect("entries in time").expect("a connection");
        after = entries.last().map_or(after, |entry| entry.offset);
        read.extend(entries.into_iter().map(|entry| (entry.offset, entry.entry)));
    }
    read
}

/// Appends entries, some of them twice, and reads the shared log from its start, from its middle and beyond its end.
///
/// # Panics
/// If an entry is lost, duplicated or out of order.
pub async fn a_log_keeps_its_order<A: Adapter>(connect: impl Fn() -> A) {
    let one = AdapterNode::start(connect());
    let other = AdapterNode::start(connect());
    let [log, others] = [&one, &other].map(|node| node.adapter.log(limits(2 << 20)).expect("it has a log"));
    assert_eq!(bounds(&log).await, (1, 0), "a new log is empty");
    let entry = |n: u64| Bytes::from(format!("entry {n}"));
    for n in 1..=200 {
        append(&log, n, entry(n)).await;
        // A node appends an entry again if it did not receive the answer.
        append(&log, n, entry(n)).await;
    }
    assert_eq!(bounds(&others).await, (1, 200));
    let expected = |numbers: std::ops::RangeInclusive<u64>| numbers.map(|n| (n, entry(n))).collect::<Vec<_>>();
    assert_eq!(read(&others, 0, 200).await, expected(1..=200));
    assert_eq!(read(&others, 150, 200).await, expected(151..=200));
    // A read beyond the end waits. It can be cancelled, and the next read can start at another position.
    assert!(timeout(Duration::from_millis(1), others.read(200)).await.is_err());
    let (ahead, ()) = tokio::join!(read(&others, 200, 201), append(&log, 201, entry(201)));
    assert_eq!(ahead, expected(201..=201));

    let largest = vec![7; one.adapter.max_envelope_bytes()];
    append(&log, 202, largest.clone()).await;
    assert!(read(&others, 201, 202).await == [(202, largest.into())]);
    for n in 203..=302 {
        append(&log, n, vec![0; 64 << 10]).await;
    }
    let (first, last) = bounds(&log).await;
    assert_eq!(last, 302);
    // 32 entries are 2 MiB: the log must keep these, and may keep some more.
    assert!((203..=302 - 31).contains(&first), "of 2 MiB the log keeps the entries from {first}");
    assert_eq!(read(&others, 0, 302).await.first().map(|(offset, _)| *offset), Some(first));
}

/// Appends several entries in one call, and trims the shared log.
///
/// # Panics
/// If the call leaves entries over or misjudges an id, or if the log keeps or drops the wrong entries.
pub async fn a_log_appends_together_and_trims<A: Adapter>(adapter: A) {
    let node = AdapterNode::start(adapter);
    timeout(TIMEOUT, node.handle.ready()).await.expect("a node that gets ready");
    let log = node.adapter.log(limits(1 << 20)).expect("it has a log");
    let append_many = async |ids: &[u64]| {
        let entries = ids.iter().map(|id| NewEntry::new(*id, id.to_string().into())).collect();
        log.append_many(entries).await.expect("an answer")
    };
    let (_, start) = bounds(&log).await;
    assert_eq!(append_many(&[9, 3]).await, [true, true]);
    assert_eq!(append_many(&[3, 7, 5, 7, 6, 9]).await, [false, true, true, false, true, false]);
    let last = start + 5;
    let expected = Vec::from_iter((start + 1..).zip(["9", "3", "7", "5", "6"].map(Bytes::from)));
    assert_eq!(read(&log, start, last).await, expected);
    for (asked, first) in [(0, 1), (1, 1), (last + 1, 1), (last - 1, last - 1), (2, last - 1), (last, last)] {
        log.trim(asked).await.expect("an answer");
        assert_eq!(bounds(&log).await, (first, last), "after a trim up to {asked}");
    }
    assert_eq!(append_many(&[9, 8]).await, [false, true]);
    assert_eq!(read(&log, last, last + 1).await, [(last + 1, "8".into())]);
    assert_eq!(read(&log, 0, last + 1).await.len(), 2);
}

/// Fills the shared log with a busy topic until the broker drops its oldest entries, and then replaces all nodes. One
/// of the two old nodes has lower limits than the other.
///
/// # Panics
/// If the new node lacks a message of a quiet topic, or reads the log in small pieces.
pub async fn histories_outlive_their_nodes<A: Adapter>(connect: impl Fn() -> A) {
    const INBOXES: usize = 300;
    let start = async |max_bytes| {
        let history = History::new().with_max_age(Duration::from_hours(24)).with_max_bytes(max_bytes);
        let node =
            AdapterNode::start_with(connect(), |endpoint| endpoint.with_history("log:*", history.with_max_messages(2)));
        timeout(TIMEOUT, node.handle.ready()).await.expect("a node that gets ready");
        node
    };
    let nodes = [start(3 << 20).await, start(1_000).await];
    let mut subscriptions = nodes.each_ref().map(|node| node.handle.subscribe("log:busy"));
    let mut send = async |topic: &str, bytes| {
        let sent = nodes[1].handle.broadcast_confirmed(topic, "said", Payload::Binary(vec![0; bytes].into()));
        sent.await.expect("a confirmation");
        if topic == "log:busy" {
            for subscription in subscriptions.iter_mut() {
                timeout(TIMEOUT, subscription.recv())
                    .await
                    .expect("a message in time")
                    .expect("not ended")
                    .expect("no lag");
            }
        }
    };
    for inbox in 0..INBOXES {
        send(&format!("log:{inbox}"), 2_000).await;
    }
    for _ in 0..100 {
        send("log:busy", 256 << 10).await;
    }
    // Each of these messages gets its own entry in the shared log, so the new node has to read many small entries.
    for _ in 0..INBOXES {
        send("log:busy", 1).await;
    }
    drop(nodes);

    let new = start(3 << 20).await;
    let kept = (0..INBOXES).filter(|inbox| new.handle.history(format!("log:{inbox}")).len() == 1);
    assert_eq!(kept.count(), INBOXES);

    let reader = AdapterNode::start(connect());
    let log = reader.adapter.log(LogLimits::new(Duration::from_hours(25), 1 << 30)).expect("it has a log");
    let (first, last) = bounds(&log).await;
    assert!(first > INBOXES as u64, "the log still has the entries from {first}");
    let mut after = last - INBOXES as u64;
    let mut largest = 0;
    while after < last {
        let entries = timeout(TIMEOUT, log.read(after)).await.expect("entries in time").expect("a connection");
        assert!(entries.iter().map(|entry| entry.offset).eq(after + 1..=after + entries.len() as u64));
        after += entries.len() as u64;
        largest = largest.max(entries.len());
    }
    assert!(largest > 64, "no read has more than {largest} entries");
}

/// Kills a broker and starts it again, first with its files, then without them.
///
/// # Panics
/// If an entry is lost although the files are there, or if the shared log does not show that it lost its entries.
pub async fn a_log_outlives_a_restart<A: Adapter>(server: &mut Server, connect: impl Fn() -> A) {
    let node = AdapterNode::start(connect());
    let log = node.adapter.log(limits(1 << 20)).expect("it has a log");
    for n in 1..=10 {
        append(&log, n, format!("entry {n}")).await;
    }
    assert_eq!(read(&log, 0, 10).await.len(), 10);
    server.kill();
    node.connected(false).await;
    assert!(log.append(11, Bytes::new()).await.is_err());
    assert!(log.bounds().await.is_err());
    assert!(log.read(10).await.is_err());

    server.start();
    node.connected(true).await;
    append(&log, 10, "entry 10").await;
    append(&log, 11, "entry 11").await;
    assert_eq!(bounds(&log).await, (1, 11));
    assert_eq!(read(&log, 9, 11).await, [(10, "entry 10".into()), (11, "entry 11".into())]);

    server.kill();
    node.connected(false).await;
    server.remove_files();
    server.start();
    node.connected(true).await;
    assert_eq!(bounds(&log).await, (1, 0), "the log shows that its entries are gone");
    append(&log, 12, "entry 12").await;
    assert_eq!(read(&log, 0, 1).await, [(1, "entry 12".into())]);
}
