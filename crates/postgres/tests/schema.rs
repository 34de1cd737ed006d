//! Tests how nodes create and upgrade the schema, and how they delete old rows.

use std::thread;
use std::time::Duration;

use serde_json::json;
use wingbeat_channels::History;
use wingbeat_channels::pubsub::{Adapter as _, Claim, LogLimits};
use wingbeat_engine::testing::Server;
use wingbeat_postgres::Postgres;
use wingbeat_testkit::eventually_async;

use crate::node::{BACK_TO_VERSION_2, Node, Sql, VERSION_1, expect, number};

#[tokio::test]
async fn nodes_create_the_schema_together_and_again_when_it_is_gone() {
    let Some(server) = Server::postgres("") else { return };
    let start = || Node::start(Postgres::connect(server.url()).with_cluster("shop"));
    let nodes = thread::scope(|scope| [(); 3].map(|()| scope.spawn(start)).map(|node| node.join().unwrap()));
    assert!(nodes.iter().all(|node| node.adapter.is_connected()));
    let (mut heard, sql) = (nodes[0].subscribe("t").await, Sql::connect(&server.url()).await);
    sql.insist("DROP SCHEMA wingbeat_shop CASCADE").await;
    eventually_async("a message arrives", async || {
        let _ = sql.try_run("SELECT wingbeat_shop.broadcast('t', 'e', '{}')").await;
        heard.try_recv().unwrap().is_some()
    })
    .await;
}

#[tokio::test]
async fn a_node_creates_no_tables_that_a_publication_would_send() {
    let Some(server) = Server::postgres("") else { return };
    let sql = Sql::connect(&server.url()).await;
    sql.run("CREATE PUBLICATION everything FOR ALL TABLES").await;
    let node = Node::start(Postgres::connect(server.url()));
    assert!(!node.adapter.is_connected());
    sql.run(&node.adapter.schema().unwrap()).await;
    let mut heard = node.subscribe("t").await;
    sql.say(1).await;
    expect(&mut heard, [1]).await;
}

/// All that the catalogs say about the objects of the schema.
const DEFINITIONS: &str = "SELECT string_agg(line, E'\n' ORDER BY line) FROM (
    SELECT pg_get_functiondef(oid) || proacl::text FROM pg_proc WHERE pronamespace = 'wingbeat'::regnamespace
    UNION ALL SELECT indexdef FROM pg_indexes WHERE schemaname = 'wingbeat'
    UNION ALL SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE connamespace = 'wingbeat'::regnamespace
    UNION ALL SELECT concat_ws(' ', relname, relpersistence, reloptions, attnum, attname, atttypid, attstorage, attnotnull)
        FROM pg_class, pg_attribute WHERE attrelid = oid AND relnamespace = 'wingbeat'::regnamespace
) definitions (line)";

#[tokio::test]
async fn the_sql_can_run_twice_and_an_upgraded_schema_equals_a_new_one() {
    let Some(server) = Server::postgres("") else { return };
    let (sql, schema) = (Sql::connect(&server.url()).await, Postgres::connect("").schema().unwrap());
    let new = sql.run(&format!("{schema} {DEFINITIONS}")).await;
    for before in [String::new(), BACK_TO_VERSION_2.into(), format!("DROP SCHEMA wingbeat CASCADE; {VERSION_1}")] {
        assert_eq!(sql.run(&format!("{before} {schema} {DEFINITIONS}")).await, new);
    }
}

#[tokio::test]
async fn a_node_upgrades_version_1_beside_an_open_transaction_and_keeps_its_messages_and_leases() {
    let Some(server) = Server::postgres("") else { return };
    let (sql, open) = (Sql::connect(&server.url()).await, Sql::connect(&server.url()).await);
    sql.run(&format!("{VERSION_1} SELECT wingbeat.begin_session(1)")).await;
    let as_old_node = async |call: &str| sql.run(&format!("SELECT wingbeat.{call} FROM wingbeat.run")).await;
    sql.say(1).await;
    as_old_node("move_messages(began_at, 'infinity', 600000, 1 << 30, 1, pg_current_snapshot()::text, 0)").await;
    sql.say(2).await;
    as_old_node("begin_lease(began_at, 'infinity', 7, 600000, 'old')").await;
    as_old_node("claim_topics(began_at, 'infinity', 7, 0, ARRAY[sha256('room')])").await;
    open.run("BEGIN").await;
    open.say(3).await;

    let adapter = Postgres::connect(server.url());
    let leases = adapter.leases(Duration::from_mins(10)).unwrap();
    let node = Node::start_with(adapter, |endpoint| endpoint.with_history("t", History::new()));
    node.subscribe("t").await;
    open.say(4).await;
    open.run("COMMIT").await;
    eventually_async("the history has all", async || node.handle.history("t").iter().map(number).eq(1..=4)).await;
    leases.begin(1).await.unwrap();
    assert_eq!(leases.claim(1, "room").await.unwrap(), Claim::Held { node: "old".into() });
    assert_eq!(as_old_node("renew_lease(began_at, 'infinity', 7, 0, 600000)").await, "t");
}

#[tokio::test]
async fn a_node_accepts_a_later_version_but_no_earlier_one() {
    let Some(server) = Server::postgres("") else { return };
    let sql = Sql::connect(&server.url()).await;
    sql.run(&Postgres::connect("").schema().unwrap()).await;
    for (version, is_accepted) in [(0, false), (5, true)] {
        sql.run(&format!(
            "CREATE OR REPLACE FUNCTION wingbeat.version() RETURNS int LANGUAGE sql AS 'SELECT {version}'"
        ))
        .await;
        assert_eq!(Node::start(Postgres::connect(server.url())).adapter.is_connected(), is_accepted);
    }
}

#[tokio::test]
async fn a_late_request_one_for_another_run_and_a_stricter_isolation_are_refused() {
    let Some(server) = Server::postgres("") else { return };
    let sql = Sql::connect(&server.url()).await;
    sql.run(&(Postgres::connect("").schema().unwrap() + "SELECT wingbeat.begin_session(2)")).await;
    for (request, expected) in [
        ("SELECT wingbeat.append_entry(began_at, began_at, 1, 1, 1, '') FROM wingbeat.run", "too late"),
        ("SELECT wingbeat.append_entry(now(), 'infinity', 1, 1, 1, '')", "has restarted"),
        ("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT wingbeat.begin_session(2)", "read committed, got serializable"),
    ] {
        let error = sql.try_run(request).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn old_rows_are_removed() {
    let Some(server) = Server::postgres("") else { return };
    let node =
        Node::start_with(Postgres::connect(server.url()), |endpoint| endpoint.with_history("kept", History::new()));
    let (_, sql) = (node.subscribe("t").await, Sql::connect(&server.url()).await);
    let send = async || {
        node.handle.broadcast_confirmed("kept", "e", json!({})).await.unwrap();
        node.handle.broadcast("t", "e", json!({})).unwrap();
        node.handle.flush().await;
    };
    for _ in 0..5 {
        send().await;
    }
    for table in ["log", "appended", "packets"] {
        sql.run(&format!("UPDATE wingbeat.{table} SET added_at = added_at - interval '1 day'")).await;
    }
    // The test sends twice, because the first send keeps the newest of the old packets, and only the second deletes it.
    send().await;
    send().await;
    for (table, expected) in [("log", "1"), ("appended", "0"), ("packets", "0")] {
        let old = format!("SELECT count(*) FROM wingbeat.{table} WHERE added_at < now() - interval '1 hour'");
        assert_eq!(sql.run(&old).await, expected, "{table}");
    }
}

#[tokio::test]
async fn renewals_remove_the_owners_of_a_lease_that_has_ended() {
    let Some(server) = Server::postgres("") else { return };
    let sql = Sql::connect(&server.url()).await;
    sql.run(&(Postgres::connect("").schema().unwrap() + "SELECT wingbeat.begin_session(2)")).await;
    sql.run("SELECT wingbeat.begin_lease(began_at, 'infinity', 1, 600000, 'a') FROM wingbeat.run").await;
    sql.run("INSERT INTO wingbeat.owners SELECT sha256(n::text::bytea), n % 2, n FROM generate_series(1, 25600) n")
        .await;
    sql.run("SELECT wingbeat.renew_lease(began_at, 'infinity', 1, 0, 600000) FROM wingbeat.run").await;
    let left = async |lease| sql.run(&format!("SELECT count(*) FROM wingbeat.owners WHERE lease_id = {lease}")).await;
    assert!((12_700..12_800).contains(&left(0).await.parse::<u32>().unwrap()));
    assert_eq!(left(1).await, "12800");
}

#[tokio::test]
async fn a_long_log_is_trimmed_in_several_statements() {
    let Some(server) = Server::postgres("") else { return };
    let sql = Sql::connect(&server.url()).await;
    sql.run(&(Postgres::connect("").schema().unwrap() + "SELECT wingbeat.begin_session(3)")).await;
    sql.run("INSERT INTO wingbeat.log SELECT n, n, now(), n, 1, 1, '' FROM generate_series(1, 21000) n").await;
    let oldest = "SELECT min(number) FROM wingbeat.log";
    sql.run("SELECT wingbeat.trim_log(began_at, 'infinity', 21000) FROM wingbeat.run").await;
    assert_eq!(sql.run(oldest).await, "10001");
    let node = Node::start(Postgres::connect(server.url()));
    node.adapter.log(LogLimits::new(Duration::MAX, usize::MAX)).unwrap().trim(21_000).await.unwrap();
    assert_eq!(sql.run(oldest).await, "21000");
}
