//! Tests when an append trims the log, and which connection it takes.

use std::time::Duration;

use wingbeat_channels::pubsub::{Adapter as _, LogBounds, LogLimits, SharedLog};
use wingbeat_engine::testing::Server;
use wingbeat_redis::Redis;
use wingbeat_testkit::eventually_async;

use crate::node::{Node, run};

const HOUR: Duration = Duration::from_hours(1);

async fn length(log: &dyn SharedLog) -> u64 {
    let LogBounds { first, last } = log.bounds().await.expect("an answer");
    last + 1 - first
}

/// Repeats an append until it takes a new connection, and returns the client id of that connection.
async fn append_on_new_connection(server: &Server, log: &dyn SharedLog, id: u64) -> u64 {
    // Redis numbers its clients in order, so the link's connections have lower ids than this one.
    let newest: u64 = run(server, "CLIENT ID").expect("an id");
    eventually_async("an append takes a new connection", async || {
        log.append(id, "entry".into()).await.ok()?;
        let clients: String = run(server, "CLIENT LIST").expect("a list");
        let client = clients.lines().rfind(|client| client.contains("cmd=evalsha"))?;
        client.split(['=', ' ']).nth(1)?.parse::<u64>().ok().filter(|client| *client > newest)
    })
    .await
}

#[tokio::test]
async fn a_full_log_exceeds_its_size_by_one_step_at_most() {
    let Some(server) = Server::redis("") else { return };
    let node = Node::start(Redis::connect(server.url()));
    // The limit is 1,024 entries, and a step is 4 entries.
    let log = node.adapter.log(LogLimits::new(HOUR, 102_400)).expect("it has a log");
    for id in 1..=1_100 {
        log.append(id, vec![0; 100].into()).await.expect("space");
        if id >= 1_024 {
            let length = length(&*log).await;
            assert!((1_024..=1_028).contains(&length), "{length} of {id} entries");
        }
    }
    log.append(0, vec![0; 200_000].into()).await.expect("space");
    assert_eq!(length(&*log).await, 1);
}

#[tokio::test]
async fn a_log_that_does_not_grow_drops_its_expired_entries() {
    let Some(server) = Server::redis("") else { return };
    let node = Node::start(Redis::connect(server.url()));
    let log = node.adapter.log(LogLimits::new(Duration::from_millis(1), 1 << 20)).expect("it has a log");
    log.append(1, "entry".into()).await.expect("space");
    eventually_async("only the newest entry is left", async || {
        log.append(2, "entry".into()).await.expect("space");
        length(&*log).await == 1
    })
    .await;
}

#[tokio::test]
async fn appends_get_their_own_connection_and_replace_it_when_it_is_lost() {
    let Some(server) = Server::redis("") else { return };
    let node = Node::start(Redis::connect(server.url()));
    let log = node.log();
    for id in 1..=2 {
        let writer = append_on_new_connection(&server, &*log, id).await;
        run::<()>(&server, &format!("CLIENT KILL ID {writer}")).expect("it is allowed");
    }
    assert_eq!(node.last_offset().await, 2);
}

#[tokio::test]
async fn appends_work_while_redis_refuses_further_connections() {
    let Some(server) = Server::redis("") else { return };
    let node = Node::start(Redis::connect(server.url()));
    let mut operator = redis::Client::open(server.url()).and_then(|client| client.get_connection()).expect("open");
    redis::cmd("CONFIG").arg(&["SET", "maxclients", "1"]).exec(&mut operator).expect("it is allowed");
    let log = node.log();
    log.append(1, "entry".into()).await.expect("space");
    eventually_async("Redis refuses a connection", async || {
        let stats: String = redis::cmd("INFO").arg("stats").query(&mut operator).expect("statistics");
        !stats.contains("rejected_connections:0")
    })
    .await;
    log.append(2, "entry".into()).await.expect("space");
    assert_eq!(length(&*log).await, 2);
}

#[tokio::test]
async fn reads_work_although_appends_have_taken_the_last_connection() {
    let Some(server) = Server::redis("") else { return };
    let node = Node::start(Redis::connect(server.url()));
    let log = node.log();
    append_on_new_connection(&server, &*log, 1).await;
    run::<()>(&server, "CONFIG SET maxclients 1").expect("it is allowed");
    assert_eq!(log.read(0).await.expect("a connection").len(), 1);
    log.append(2, "entry".into()).await.expect("space");
    assert_eq!(log.read(1).await.expect("a connection").len(), 1);
}

#[tokio::test]
async fn the_size_limit_spares_the_entries_that_may_have_a_revocation() {
    let Some(server) = Server::redis("") else { return };
    let node = Node::start(Redis::connect(server.url()));
    let mut limits = LogLimits::new(HOUR, 100);
    limits.keep_from = Some(3);
    let log = node.adapter.log(limits).expect("it has a log");
    for id in 1..=9 {
        log.append(id, vec![0; 100].into()).await.expect("space");
    }
    assert_eq!(log.bounds().await.expect("an answer"), LogBounds { first: 3, last: 9 });
}
