//! Tests a node whose broker is far away.

use wingbeat_engine::hooks::a_distant_node_reads_a_burst_in_few_reads;
use wingbeat_engine::testing::Server;
use wingbeat_redis::Redis;

#[tokio::test]
async fn a_burst_takes_few_reads_in_real_time() {
    let Some(server) = Server::redis("") else { return };
    a_distant_node_reads_a_burst_in_few_reads(&server, "XREAD", |url| Redis::connect(url)).await;
}
