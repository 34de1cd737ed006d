//! Tests a node whose broker is far away.

use std::time::Duration;

use wingbeat_engine::testing::{LONGEST_ROUND_TRIP, Server, a_distant_node_reads_a_burst_in_few_reads};
use wingbeat_postgres::Postgres;
use wingbeat_testkit::{Fault, FaultyProxy};

use crate::node::{Node, Sql, expect};

#[tokio::test]
async fn a_burst_takes_few_reads_in_real_time() {
    let Some(server) = Server::postgres("") else { return };
    let link = FaultyProxy::spawn(server.address(), Fault::Distance(LONGEST_ROUND_TRIP));
    let [near, distant] = [server.url(), link.reroute(&server.url())].map(Postgres::connect);
    a_distant_node_reads_a_burst_in_few_reads(near, distant, || link.count("read_log")).await;
}

/// A move takes up to 1,000 messages, so the backlog needs 12 moves.
#[tokio::test]
async fn a_backlog_of_the_outbox_takes_fewer_reads_than_moves_in_real_time() {
    let Some(server) = Server::postgres("") else { return };
    let link = FaultyProxy::spawn(server.address(), Fault::Distance(Duration::from_millis(300)));
    let node = Node::start(Postgres::connect(link.reroute(&server.url())));
    let mut heard = node.subscribe("t").await;
    let sql = Sql::connect(&server.url()).await;
    let other_calls = || link.count("read_log") + link.count("wake_nodes");
    let before = other_calls();
    sql.run(
        "SELECT count(wingbeat.broadcast(CASE n % 1000 WHEN 0 THEN 't' ELSE 'u' END, 'said', json_build_object('n', n / 1000)))
        FROM generate_series(1, 12000) n",
    )
    .await;
    expect(&mut heard, 1..=12).await;
    let calls = other_calls() - before;
    assert!(calls < 12, "{calls} reads and notifications");
}
