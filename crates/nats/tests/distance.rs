//! Tests a node whose broker is far away.

use std::time::Duration;

use futures_util::future::try_join_all;
use wingbeat_engine::testing::{LONGEST_ROUND_TRIP, Server, a_distant_node_reads_a_burst_in_few_reads};
use wingbeat_nats::Nats;
use wingbeat_testkit::{Fault, FaultyProxy};

use crate::node::Node;

#[tokio::test]
async fn a_burst_takes_few_reads_in_real_time() {
    let Some(server) = Server::nats("") else { return };
    let link = FaultyProxy::spawn(server.address(), Fault::Distance(LONGEST_ROUND_TRIP));
    let [near, distant] = [server.url(), link.reroute(&server.url())].map(Nats::connect);
    a_distant_node_reads_a_burst_in_few_reads(near, distant, || link.count("CONSUMER.MSG.NEXT")).await;
}

/// A node that stops has only a few round trips to write its revocations back.
#[tokio::test]
async fn calls_that_wait_for_a_deleted_stream_share_one_look_at_it_in_real_time() {
    let Some(server) = Server::nats("") else { return };
    let link = FaultyProxy::spawn(server.address(), Fault::Distance(Duration::from_millis(20)));
    let node = Node::start(Nats::connect(link.reroute(&server.url())));
    let log = node.log(Duration::from_hours(1));
    log.append(1, "entry".into()).await.expect("space");
    let operator = async_nats::jetstream::new(async_nats::connect(server.url()).await.expect("NATS"));
    operator.delete_stream("wingbeat-default").await.expect("it exists");
    let before = link.count("STREAM.INFO");
    tokio::try_join!(try_join_all((0..3).map(|_| log.bounds())), log.append(2, "entry".into())).expect("a new stream");
    assert_eq!(link.count("STREAM.INFO") - before, 2, "one finds no stream, and one finds the new stream");
    assert_eq!(log.bounds().await.expect("an answer").last, 1, "a later call gets a new answer");
}
