//! Who creates the schema, who may call its functions, and how its old rows go.

use std::thread;
use std::time::Duration;

use serde_json::json;
use wingbeat_channels::History;
use wingbeat_channels::pubsub::{Adapter as _, Claim};
use wingbeat_engine::testing::Server;
use wingbeat_postgres::Postgres;
use wingbeat_testkit::eventually_async;

use crate::node::{Node, Sql, expect};

/// The guide's statements that grant rights to this role.
fn grants(role: &str) -> String {
    let lines = include_str!("../../../docs/guide/postgres.md").lines();
    lines.filter(|line| line.starts_with("GRANT") && line.ends_with(&format!(" TO {role};"))).collect()
}

#[tokio::test]
async fn the_grants_of_the_guide_are_needed_and_enough() {
    let Some(server) = Server::postgres("") else { return };
    let as_user = |user: &str| server.url().replace("postgres@", &format!("{user}@"));
    let admin = Sql::connect(&server.url()).await;
    admin
        .run("CREATE USER migrator; CREATE USER node; CREATE USER shop; CREATE SCHEMA wingbeat AUTHORIZATION migrator")
        .await;
    let (migrator, shop) = (Sql::connect(&as_user("migrator")).await, Sql::connect(&as_user("shop")).await);
    let adapter = Postgres::connect(as_user("node"));
    for objects in ["FUNCTIONS", "TABLES"] {
        migrator.run(&format!("ALTER DEFAULT PRIVILEGES GRANT ALL ON {objects} TO shop")).await;
    }
    migrator.run(&adapter.schema().unwrap()).await;
    let public = "SELECT count(*) FROM pg_proc WHERE pronamespace = 'wingbeat'::regnamespace \
        AND has_function_privilege('shop', oid, 'EXECUTE')";
    assert_eq!(admin.run(public).await, "0");

    let leases = adapter.leases(Duration::from_secs(600)).unwrap();
    let node = Node::start(adapter);
    assert!(!node.adapter.is_connected());
    migrator.run(&(grants("node") + &grants("shop"))).await;
    let mut heard = node.subscribe("t").await;
    shop.run("SELECT wingbeat.disconnect('users:7')").await;
    shop.say(1).await;
    expect(&mut heard, [1]).await;
    leases.begin(1).await.unwrap();
    assert!(matches!(leases.claim(1, "room").await.unwrap(), Claim::Granted { .. }));
    for forbidden in ["INSERT INTO wingbeat.outbox (message) VALUES ('')", "SELECT wingbeat.begin_session(1)"] {
        assert!(shop.try_run(forbidden).await.unwrap_err().contains("permission denied"), "{forbidden}");
    }
}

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

#[tokio::test]
async fn a_node_accepts_a_later_version_but_no_earlier_one() {
    let Some(server) = Server::postgres("") else { return };
    let sql = Sql::connect(&server.url()).await;
    sql.run(&Postgres::connect("").schema().unwrap()).await;
    for (version, is_accepted) in [(0, false), (2, true)] {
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
    sql.run(&(Postgres::connect("").schema().unwrap() + "SELECT wingbeat.begin_session(1)")).await;
    for (request, expected) in [
        ("SELECT wingbeat.append_entry(began_at, began_at, 1, 1, 1, '') FROM wingbeat.run", "too late"),
        ("SELECT wingbeat.append_entry(now(), 'infinity', 1, 1, 1, '')", "has restarted"),
        ("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT wingbeat.begin_session(1)", "read committed, got serializable"),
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
    // The first round keeps the newest of the old packets.
    send().await;
    send().await;
    for (table, expected) in [("log", "1"), ("appended", "0"), ("packets", "0")] {
        let old = format!("SELECT count(*) FROM wingbeat.{table} WHERE added_at < now() - interval '1 hour'");
        assert_eq!(sql.run(&old).await, expected, "{table}");
    }
}
