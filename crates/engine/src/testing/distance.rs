//! The test that a node keeps up with a broker in another region.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;
use wingbeat_channels::pubsub::{Adapter, LogLimits, NewEntry};

use super::{AdapterNode, TIMEOUT};
use crate::read_size::MAX_BYTES;

/// The longest round trip that nodes must cope with.
pub const LONGEST_ROUND_TRIP: Duration = Duration::from_millis(300);

/// Lets a distant node reach the end of the shared log, and then read a burst of small entries and one of large ones.
/// `distant` must reach the broker of `near` through a proxy with the [`LONGEST_ROUND_TRIP`], and `count_requests` must
/// return how many requests to read have passed that proxy. Other reads do not count, because they wait for no round trip.
///
/// # Panics
/// If the node needs many reads, or if a read exceeds the limit in bytes.
pub async fn a_distant_node_reads_a_burst_in_few_reads<A: Adapter>(
    near: A,
    distant: A,
    count_requests: impl Fn() -> usize,
) {
    let nodes = [near, distant].map(AdapterNode::start);
    for node in &nodes {
        node.connected(true).await;
        timeout(TIMEOUT, node.handle.ready()).await.expect("a node that gets ready");
    }
    let limits = LogLimits::new(Duration::from_hours(1), 64 << 20);
    let [near, distant] = nodes.each_ref().map(|node| node.adapter.log(limits).expect("it has a log"));
    let mut ids = 1..;
    let mut after = near.bounds().await.expect("an answer").last;
    // Reads of the smallest size would need 40 and 30 reads for these bursts.
    for (count, entry_bytes) in [(1, 1), (10_000, 1_000), (1, 1), (30, 400_000)] {
        let entry = Bytes::from(vec![0; entry_bytes]);
        let burst = Vec::from_iter(ids.by_ref().take(count).map(|id| NewEntry::new(id, entry.clone())));
        for call in burst.chunks(1 + 200_000 / entry_bytes) {
            assert_eq!(near.append_many(call.to_vec()).await.expect("an answer").len(), call.len());
        }
        let last = near.bounds().await.expect("an answer").last;
        let mut reads = 0;
        while after < last {
            let requests = count_requests();
            let entries = timeout(TIMEOUT, distant.read(after)).await.expect("entries in time").expect("a connection");
            assert!(entries.iter().map(|entry| entry.offset).eq(after + 1..=after + entries.len() as u64));
            let bytes: usize = entries.iter().map(|read| read.entry.len()).sum();
            // The first read of a burst may have been asked for without knowing the size of its entries.
            assert!(reads == 0 || bytes <= MAX_BYTES + entry_bytes, "a read has {bytes} bytes");
            after += entries.len() as u64;
            reads += usize::from(count_requests() > requests);
            assert!(reads <= 20, "{} of {count} entries are left after {reads} reads", last - after);
        }
    }
}
