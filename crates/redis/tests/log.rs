//! Tests what a node logs when it loses Redis, reconnects, or is refused. The test captures the log of the whole
//! process, so it must stay the only one in this program.

use wingbeat_engine::testing::{Server, an_outage_is_two_lines_without_credentials};
use wingbeat_redis::Redis;

#[tokio::test]
async fn an_outage_is_two_lines() {
    let Some(mut server) = Server::redis("requirepass s3cr3t") else { return };
    let (url, address) = (server.url(), server.address());
    let refused = Redis::connect(format!("redis://:s3cr3t-no-more@{address}"));
    let connect = || Redis::connect(&url).with_user("default", "s3cr3t");
    an_outage_is_two_lines_without_credentials(&mut server, connect, refused, "s3cr3t").await;
}
