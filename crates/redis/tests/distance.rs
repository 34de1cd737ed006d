//! Tests a node whose broker is far away.

use wingbeat_engine::testing::{LONGEST_ROUND_TRIP, Server, a_distant_node_reads_a_burst_in_few_reads};
use wingbeat_redis::Redis;
use wingbeat_testkit::{Fault, FaultyProxy};

#[tokio::test]
async fn a_burst_takes_few_reads_in_real_time() {
    let Some(server) = Server::redis("") else { return };
    let link = FaultyProxy::spawn(server.address(), Fault::Distance(LONGEST_ROUND_TRIP));
    let [near, distant] = [server.url(), link.reroute(&server.url())].map(Redis::connect);
    a_distant_node_reads_a_burst_in_few_reads(near, distant, || link.count("XREAD")).await;
}
