//! The tests that all adapters share, directly and through PgBouncer, and what a node does about a lost connection.

use std::net::TcpListener;
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde_json::json;
use tokio::time::sleep;
use wingbeat_channels::pubsub::{Adapter, AdapterError, BroadcastError, Claim, LogLimits};
use wingbeat_channels::testing::{adapter_suite, epoch_suite};
use wingbeat_channels::{Config, Endpoint, History, not_found};
use wingbeat_engine::testing::{
    Server, a_log_appends_together_and_trims, a_log_keeps_its_order, a_log_outlives_a_restart,
    a_node_serves_alone_and_comes_back, histories_outlive_their_nodes,
};
use wingbeat_postgres::Postgres;
use wingbeat_testkit::{Fault, FaultyProxy, PATIENCE, eventually_async};

use crate::faulty_adapter::FaultyAdapter;
use crate::node::{Node, Sql, expect};

/// PostgreSQL's message `Sync`, which ends a request with parameters.
const SYNC: &[u8] = b"S\0\0\0\x04";

/// Wraps the adapter so that its endpoint does not use the shared log by itself. The log then has only the entries of
/// the test.
fn with_quiet_log(adapter: Postgres) -> FaultyAdapter {
    let adapter = FaultyAdapter::new(adapter);
    adapter.faults().hides_messages_in_log = true;
    adapter
}

async fn run_suite(url: &str) {
    adapter_suite(async |cluster, node| Postgres::connect(url).with_cluster(cluster).with_node_name(node)).await;
    a_log_keeps_its_order(|| with_quiet_log(Postgres::connect(url))).await;
}

#[tokio::test]
async fn it_does_what_every_adapter_must() {
    let Some(server) = Server::postgres("") else { return };
    run_suite(&server.url()).await;
}

#[tokio::test]
async fn it_does_what_every_adapter_must_through_pgbouncer_under_load() {
    let Some(server) = Server::postgres("") else { return };
    let Some(pooler) = Server::pgbouncer(&server) else { return };
    run_suite(&pooler.url()).await;
}

#[tokio::test]
async fn no_lease_outlasts_its_epoch_under_load() {
    let Some(server) = Server::postgres("") else { return };
    let sql = Sql::connect(&server.url()).await;
    let connect = async |cluster, node| Postgres::connect(server.url()).with_cluster(cluster).with_node_name(node);
    for loss in ["DROP SCHEMA NAME CASCADE", "DELETE FROM NAME.epoch"] {
        let lose = async |cluster| sql.insist(&loss.replace("NAME", &format!("\"wingbeat_{cluster}\""))).await;
        epoch_suite(connect, lose).await;
    }
}

#[tokio::test]
async fn a_node_listens_only_on_a_server_process_of_its_own() {
    let Some(server) = Server::postgres("shared_preload_libraries = 'pg_stat_statements'") else { return };
    let Some(pooler) = Server::pgbouncer(&server) else { return };
    let sql = Sql::connect(&server.url()).await;
    sql.run("CREATE EXTENSION pg_stat_statements").await;
    for (url, expected) in [(pooler.url(), "0"), (server.url(), "1")] {
        Node::start(Postgres::connect(url)).subscribe("t").await;
        assert_eq!(sql.run("SELECT count(*) FROM pg_stat_statements WHERE query LIKE 'LISTEN%'").await, expected);
    }
}

#[tokio::test]
async fn a_node_serves_alone_while_postgres_is_away() {
    let Some(mut server) = Server::postgres("") else { return };
    let url = server.url();
    a_node_serves_alone_and_comes_back(&mut server, || Postgres::connect(&url)).await;
}

/// With `synchronous_commit = off`, a crash loses the last seconds of ordinary transactions. The entries of the shared
/// log must survive it anyway.
#[tokio::test]
async fn the_log_outlives_a_crash() {
    let Some(mut server) = Server::postgres("synchronous_commit = off\nwal_writer_delay = 10s") else { return };
    let url = server.url();
    a_log_outlives_a_restart(&mut server, || with_quiet_log(Postgres::connect(&url))).await;
}

#[tokio::test]
async fn a_node_that_reconnects_gets_the_broadcasts_that_it_has_missed() {
    let Some(server) = Server::postgres("") else { return };
    let sql = Sql::connect(&server.url()).await;
    sql.run("CREATE USER away SUPERUSER").await;
    let [sender, away] = ["", "?user=away"].map(|user| Node::start(Postgres::connect(server.url() + user)));
    let (_, mut heard) = (sender.subscribe("t").await, away.subscribe("t").await);
    sql.run("ALTER USER away NOLOGIN").await;
    sql.run("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'away'").await;
    eventually_async("the node has lost its connection", async || !away.adapter.is_connected()).await;
    sender.handle.broadcast("t", "said", json!({ "n": 1 })).unwrap();
    sender.handle.flush().await;
    sql.run("ALTER USER away LOGIN").await;
    expect(&mut heard, [1]).await;
}

#[tokio::test]
async fn the_limits_of_a_broadcast_and_of_the_queue_can_be_changed() {
    const MIB: usize = 1 << 20;
    let Some(server) = Server::postgres("") else { return };
    let connect = || Postgres::connect(server.url()).with_max_envelope_bytes(4 * MIB).with_max_queued(100, 3 * MIB);
    let [sender, receiver] = [(); 2].map(|()| Node::start(connect()));
    let (_, mut heard) = (sender.subscribe("t").await, receiver.subscribe("t").await);
    let send = |n| sender.handle.broadcast("t", "said", json!({ "n": n, "text": "x".repeat(n * MIB) }));
    assert!(matches!(send(4), Err(BroadcastError::TooLarge(_))));
    assert!(matches!(send(3), Err(BroadcastError::Adapter(AdapterError::Full))));
    send(2).unwrap();
    expect(&mut heard, [2]).await;
}

#[test]
fn an_endpoint_waits_for_a_silent_server_only_for_its_connect_timeout_in_time() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("postgres://postgres@{}/postgres?connect_timeout=60", silent.local_addr().unwrap());
    let began = Instant::now();
    let node = Node::start(Postgres::connect(url).with_connect_timeout(Duration::ZERO));
    assert!(began.elapsed() < Duration::from_secs(5), "the endpoint has waited for the default timeout");
    assert!(!node.adapter.is_connected());
}

#[tokio::test]
async fn packets_do_not_wait_for_the_commit_of_an_entry() {
    let Some(server) = Server::postgres("") else { return };
    let sql = Sql::connect(&server.url()).await;
    let [sender, receiver] = [(); 2].map(|()| Node::start(Postgres::connect(server.url())));
    let (_, mut heard) = (sender.subscribe("t").await, receiver.subscribe("t").await);
    sql.run("ALTER SYSTEM SET synchronous_standby_names = 'absent'").await;
    sql.run("SELECT pg_reload_conf(); SET synchronous_commit = local").await;
    eventually_async("a commit waits for the replica", async || {
        sql.run("SELECT wingbeat.broadcast('other', 'e', '{}')").await;
        sql.run("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'").await != "0"
    })
    .await;
    eventually_async("a packet arrives", async || {
        let _ = sender.handle.broadcast("t", "e", json!({}));
        heard.try_recv().unwrap().is_some()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_network_dies_in_a_request_keeps_no_lock() {
    let Some(server) = Server::postgres("") else { return };
    let sql = Sql::connect(&server.url()).await;
    sql.run(&Postgres::connect("").schema().unwrap()).await;
    let functions = [
        "begin_session",
        "move_outbox",
        "append_entries",
        "trim_log",
        "send_packets",
        "begin_lease",
        "claim_topics",
        "renew_lease",
        "release_topics",
        "end_lease",
    ];
    for function in functions {
        let link = FaultyProxy::spawn(server.address(), Fault::DiesBefore { end: SYNC, of: function });
        let adapter = Postgres::connect(link.reroute(&server.url())).with_connect_timeout(Duration::ZERO);
        let leases = adapter.leases(Duration::from_mins(10)).unwrap();
        let node = Node::start_with(adapter, |endpoint| endpoint.with_history("t", History::new()));
        let requests = async {
            node.subscribe("t").await;
            let _ = (node.handle.broadcast("t", "e", json!({})), node.handle.broadcast("other", "e", json!({})));
            let _ = node.adapter.log(LogLimits::new(Duration::MAX, usize::MAX)).unwrap().trim(1).await;
            let _ = (leases.begin(1).await, leases.claim(1, "room").await, leases.renew(1).await);
            let _ = (leases.release("room", 1).await, leases.end(1).await);
            sleep(PATIENCE).await;
        };
        tokio::select! {
            () = eventually_async(function, async || link.cuts() > 0) => {}
            () = requests => panic!("the node has not called {function}"),
        }
        let waiting = format!(
            "SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%.%{function}(%' AND state = 'active' AND wait_event = 'ClientRead'"
        );
        eventually_async("the server waits for the end of the request", async || sql.run(&waiting).await != "0").await;
        let turns = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'";
        eventually_async(function, async || sql.run(turns).await == "0").await;
    }
}

#[tokio::test]
async fn other_entries_with_the_same_numbers_are_an_error() {
    let Some(server) = Server::postgres("") else { return };
    let node = Node::start(Postgres::connect(server.url()));
    node.subscribe("t").await;
    let log = node.adapter.log(LogLimits::new(Duration::MAX, usize::MAX)).unwrap();
    let last = log.read(0).await.unwrap().last().unwrap().offset;
    Sql::connect(&server.url()).await.run("UPDATE wingbeat.log SET added_at = now()").await;
    log.append(7, Bytes::new()).await.unwrap();
    assert!(log.read(last).await.unwrap_err().to_string().contains("the log has lost it"));
}

#[tokio::test]
async fn a_crash_ends_no_lease_and_a_lost_claim_only_its_own() {
    let Some(mut server) = Server::postgres("") else { return };
    let adapter = Postgres::connect(server.url()).with_node_name("a");
    let leases = adapter.leases(Duration::from_mins(10)).unwrap();
    let node = Node::start(adapter);
    node.subscribe("t").await;
    let epoch = leases.begin(1).await.unwrap();
    leases.begin(2).await.unwrap();
    assert!(matches!(leases.claim(1, "room").await.unwrap(), Claim::Granted { .. }));
    server.kill();
    server.start();
    eventually_async("the lease is renewed", async || leases.renew(1).await.is_ok_and(|is_renewed| is_renewed)).await;
    assert_eq!(leases.begin(3).await.unwrap(), epoch);
    assert_eq!(leases.claim(2, "room").await.unwrap(), Claim::Held { node: "a".into() });

    let sql = Sql::connect(&server.url()).await;
    assert_eq!(sql.run("SELECT now() - began_at >= '2 s' FROM wingbeat.run").await, "t", "claims pause");
    // These rows imitate a failover to a replica that had not yet received the claim.
    sql.run("DELETE FROM wingbeat.owners; UPDATE wingbeat.leases SET last_generation = 0").await;
    assert_eq!([leases.renew(1).await.unwrap(), leases.renew(2).await.unwrap()], [false, true]);
}

#[tokio::test]
async fn a_new_node_has_the_histories_of_the_old_ones_under_load() {
    let Some(server) = Server::postgres("") else { return };
    histories_outlive_their_nodes(|| with_quiet_log(Postgres::connect(server.url()))).await;
}

#[tokio::test]
async fn the_log_appends_together_and_trims() {
    let Some(server) = Server::postgres("") else { return };
    a_log_appends_together_and_trims(Postgres::connect(server.url())).await;
}

#[tokio::test]
async fn a_backlog_waits_while_the_node_has_no_limits_and_then_drops_no_revocation() {
    let Some(server) = Server::postgres("") else { return };
    let adapter = with_quiet_log(Postgres::connect(server.url()));
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let endpoint = Endpoint::new(config).with_adapter(adapter.clone());
    // Without a handle or a socket, the endpoint would close the adapter.
    let _handle = endpoint.handle();
    let _running = endpoint.start(not_found()).unwrap();
    let mut limits = LogLimits::new(Duration::MAX, 1);
    limits.keep_from = Some(1);
    let log = adapter.log(limits).unwrap();
    log.set_limits(None);
    log.bounds().await.unwrap();
    let sql = Sql::connect(&server.url()).await;
    // Each message fills an entry.
    let broadcast = "wingbeat.broadcast('t', 'e', json_build_object('', repeat('x', 300000)))";
    sql.run(&format!("SELECT {broadcast} FROM generate_series(1, 10)")).await;
    let mut after = 0;
    while let Some(entry) = log.read(after).await.unwrap().pop() {
        after = entry.offset;
    }
    assert!(after < 10, "only a report moves messages");
    log.set_limits(Some(limits));
    while after < 10 {
        after = log.read(after).await.unwrap().pop().expect("the next move").offset;
    }
    assert_eq!(log.bounds().await.unwrap().first, 1);
}
