//! Tests a log that Redis loses while the connections stay.

use wingbeat_engine::testing::Server;
use wingbeat_redis::Redis;

use crate::node::{Node, run};

#[tokio::test]
async fn a_read_fails_once_rather_than_continue_with_another_log() {
    for loss in ["FLUSHALL", "DEL wingbeat:{default}:log:state"] {
        let Some(server) = Server::redis("") else { return };
        let node = Node::start(Redis::connect(server.url()));
        let log = node.log();
        node.append(1).await;
        node.append(2).await;
        assert_eq!(log.read(0).await.expect("entries").len(), 2);
        run::<()>(&server, loss).expect("it is allowed");
        for id in 3..6 {
            log.append(id, "of another size".into()).await.expect("room");
        }
        assert!(log.read(2).await.is_err(), "{loss}");
        assert_eq!(log.read(0).await.expect("entries").len(), 3);
    }
}
