//! Backups, restores and resets while nodes run, with the commands of the guide.

use std::process::Command;

use serde_json::json;
use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_channels::{History, Subscription};
use wingbeat_engine::testing::Server;
use wingbeat_postgres::Postgres;
use wingbeat_testkit::eventually_async;

use crate::node::{BACK_TO_VERSION_2, Node, Sql, expect, grants, next, number};

/// The line of the guide that begins with this text.
fn guide(start: &str) -> &'static str {
    let mut lines = include_str!("../../../docs/guide/postgres.md").lines();
    lines.find(|line| line.starts_with(start)).expect("the guide has the command")
}

/// The databases `live` and `copy`. In `live`, the role `shop` may broadcast.
struct Databases {
    server: Server,
    admin: Sql,
}

impl Databases {
    async fn start() -> Option<Self> {
        let server = Server::postgres("")?;
        let admin = Sql::connect(&server.url()).await;
        for statement in ["CREATE USER shop", "CREATE DATABASE live", "CREATE DATABASE copy"] {
            admin.run(statement).await;
        }
        let this = Self { server, admin };
        Sql::connect(&this.url("live")).await.run(&(Postgres::connect("").schema().unwrap() + &grants("shop"))).await;
        Some(this)
    }

    fn url(&self, database: &str) -> String {
        format!("postgres://postgres@{}/{database}", self.server.address())
    }

    async fn as_shop(&self, database: &str) -> Sql {
        Sql::connect(&self.url(database).replace("postgres@", "shop@")).await
    }

    fn node(&self, database: &str) -> Node {
        Node::start_with(Postgres::connect(self.url(database)), |endpoint| {
            endpoint.with_history("kept", History::new())
        })
    }

    async fn run(&self, command: &str, database: &str) {
        self.run_at(command, &self.url(database)).await;
    }

    async fn run_at(&self, command: &str, url: &str) {
        let programs = self.admin.run("SELECT setting FROM pg_config WHERE name = 'BINDIR'").await;
        let mut shell = Command::new("sh");
        shell.args(["-c", command]).env("PATH", format!("{programs}:/bin")).env("DATABASE_URL", url);
        let output = shell.current_dir(self.server.folder()).output().unwrap();
        assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
    }
}

/// Broadcasts the number 0 until a message arrives, and checks that this first message is the 0 and not an older one.
async fn expect_only_new_messages(sql: &Sql, heard: &mut Subscription) {
    let first = eventually_async("a message arrives", async || {
        sql.say(0).await;
        heard.try_recv().unwrap()
    });
    assert_eq!(number(&first.await), 0);
}

#[tokio::test]
async fn the_application_and_the_nodes_go_on_after_a_restore() {
    let Some(databases) = Databases::start().await else { return };
    let nodes = ["live", "copy"].map(|name| databases.node(name));
    let subscriptions = [nodes[0].subscribe("t").await, nodes[1].subscribe("t").await];
    databases.run(guide("pg_dump "), "live").await;
    for (database, mut heard) in ["live", "copy"].into_iter().zip(subscriptions) {
        databases.run(guide("pg_restore "), database).await;
        expect_only_new_messages(&databases.as_shop(database).await, &mut heard).await;
    }
}

#[tokio::test]
async fn the_application_backs_up_and_restores_a_schema_that_the_role_of_the_nodes_owns() {
    let Some(databases) = Databases::start().await else { return };
    for statement in ["CREATE USER node", "CREATE DATABASE own OWNER shop", "GRANT CREATE ON DATABASE own TO node"] {
        databases.admin.run(statement).await;
    }
    let [as_node, as_shop] = ["node@", "shop@"].map(|role| databases.url("own").replace("postgres@", role));
    let node = Node::start(Postgres::connect(as_node));
    let mut heard = node.subscribe("t").await;
    let admin = Sql::connect(&databases.url("own")).await;
    admin.run(&(grants("shop") + guide("GRANT node "))).await;
    let shop = databases.as_shop("own").await;
    shop.run("CREATE TABLE orders AS SELECT 7 AS id").await;

    databases.run_at(guide("pg_dump "), &as_shop).await;
    shop.run("DELETE FROM orders").await;
    databases.run_at(guide("pg_restore "), &as_shop).await;
    assert_eq!(shop.run("SELECT id FROM orders").await, "7");
    assert_eq!(admin.run("SELECT nspowner::regrole FROM pg_namespace WHERE nspname = 'wingbeat'").await, "node");
    expect_only_new_messages(&shop, &mut heard).await;
}

#[tokio::test]
async fn the_first_node_leaves_the_backups_of_the_application_working_and_shows_nothing_to_other_roles() {
    let Some(databases) = Databases::start().await else { return };
    databases.admin.run("CREATE USER node; CREATE USER guest").await;
    for (database, owner) in [("own", "shop"), ("lent", "postgres")] {
        databases.admin.run(&format!("CREATE DATABASE {database} OWNER {owner}")).await;
        let admin = Sql::connect(&databases.url(database)).await;
        admin
            .run(&format!("GRANT CREATE ON DATABASE {database} TO node; GRANT CREATE ON SCHEMA public TO PUBLIC"))
            .await;
        let [as_node, as_shop, as_guest] =
            ["node@", "shop@", "guest@"].map(|role| databases.url(database).replace("postgres@", role));
        let (shop, guest) = (databases.as_shop(database).await, Sql::connect(&as_guest).await);
        // The owner of a database needs no table for its grant.
        if owner != "shop" {
            shop.run("CREATE TABLE orders AS SELECT 7 AS id").await;
            guest.run("CREATE TABLE notes AS SELECT 1 AS id; GRANT SELECT ON notes TO shop").await;
        }
        for cluster in ["default", "second"] {
            Node::start(Postgres::connect(&as_node).with_cluster(cluster)).subscribe("t").await;
        }

        databases.run_at(guide("pg_dump "), &as_shop).await;
        databases.run_at(r#"pg_dump --file=shop.sql "$DATABASE_URL""#, &as_shop).await;
        for (sql, forbidden) in [
            (&guest, "SELECT FROM wingbeat.log"),
            (&shop, "SELECT wingbeat.broadcast('t', 'e', '{}')"),
            (&shop, "DELETE FROM wingbeat.log"),
        ] {
            assert!(sql.try_run(forbidden).await.unwrap_err().contains("permission denied"), "{forbidden}");
        }
    }
}

#[tokio::test]
async fn the_sql_of_the_schema_adds_the_rights_for_backups_while_a_node_runs() {
    let Some(databases) = Databases::start().await else { return };
    for statement in ["CREATE USER node", "CREATE DATABASE own", "GRANT CREATE ON DATABASE own TO node"] {
        databases.admin.run(statement).await;
    }
    let [as_node, as_shop] = ["node@", "shop@"].map(|role| databases.url("own").replace("postgres@", role));
    let node = Node::start(Postgres::connect(&as_node));
    let mut heard = node.subscribe("t").await;
    let admin = Sql::connect(&databases.url("own")).await;
    admin.run("CREATE TABLE orders AS SELECT 7 AS id; ALTER TABLE orders OWNER TO shop").await;
    let error = databases.as_shop("own").await.try_run("SELECT FROM wingbeat.log").await.unwrap_err();
    assert!(error.contains("permission denied"), "{error}");

    Sql::connect(&as_node).await.run(&node.adapter.schema().unwrap()).await;
    databases.run_at(guide("pg_dump "), &as_shop).await;
    admin.say(1).await;
    expect(&mut heard, [1]).await;
}

#[tokio::test]
async fn a_backup_role_with_grants_of_its_own_can_read_the_tables_that_an_upgrade_adds() {
    let Some(databases) = Databases::start().await else { return };
    let admin = Sql::connect(&databases.url("live")).await;
    admin.run(&format!("{BACK_TO_VERSION_2} CREATE USER backup; GRANT USAGE ON SCHEMA wingbeat TO backup")).await;
    for objects in ["TABLES", "SEQUENCES"] {
        admin.run(&format!("GRANT SELECT ON ALL {objects} IN SCHEMA wingbeat TO backup")).await;
    }
    databases.node("live").subscribe("t").await;
    databases.run_at(guide("pg_dump "), &databases.url("live").replace("postgres@", "backup@")).await;
}

#[tokio::test]
async fn a_restored_copy_with_all_rows_sends_no_old_message() {
    let Some(databases) = Databases::start().await else { return };
    let (staging, live) = (databases.node("copy"), databases.node("live"));
    let (mut heard, mut moved) = (staging.subscribe("t").await, live.subscribe("t").await);
    let sql = databases.as_shop("live").await;
    sql.say(1).await;
    expect(&mut moved, [1]).await;
    live.handle.broadcast("t", "said", json!({ "n": 2 })).unwrap();
    live.handle.broadcast_confirmed("kept", "said", json!({ "n": 3 })).await.unwrap();
    live.handle.flush().await;
    drop((moved, live));
    let connections = "SELECT count(*) FROM pg_stat_activity WHERE datname = 'live' AND application_name = 'wingbeat'";
    eventually_async("the node has left", async || databases.admin.run(connections).await == "0").await;
    sql.say(4).await;

    databases.run(r#"pg_dump --format=custom --file=shop.dump "$DATABASE_URL""#, "live").await;
    databases.run(guide("pg_restore "), "copy").await;
    expect_only_new_messages(&databases.as_shop("copy").await, &mut heard).await;
    assert_eq!(staging.handle.history("kept").len(), 0);

    // A message that is sent after the restore, while no node runs, is kept until a node starts.
    databases.run(guide("pg_restore "), "live").await;
    sql.run(r#"SELECT wingbeat.broadcast('kept', 'said', '{"n": 5}')"#).await;
    let live = databases.node("live");
    let history =
        eventually_async("the message is kept", async || Some(live.handle.history("kept")).filter(|it| !it.is_empty()));
    assert_eq!(Vec::from_iter(history.await.iter().map(number)), [5]);
    let old = r"SELECT count(*) FROM wingbeat.log WHERE kind = 1 AND position('t\000said' IN body) = 1";
    assert_eq!(Sql::connect(&databases.url("live")).await.run(old).await, "0");
}

#[tokio::test]
async fn a_node_leaves_a_new_database_to_the_restore_and_writes_nothing_before_the_keys_exist() {
    let Some(databases) = Databases::start().await else { return };
    let node = databases.node("live");
    let mut heard = node.subscribe("t").await;
    databases.run(r#"pg_dump --format=custom --file=shop.dump "$DATABASE_URL""#, "live").await;
    databases.admin.run("DROP DATABASE live WITH (FORCE)").await;
    databases.admin.run("CREATE DATABASE live").await;
    let attempts = "SELECT xact_commit FROM pg_stat_database WHERE datname = 'live'";
    eventually_async("the node has tried to connect", async || databases.admin.run(attempts).await != "0").await;
    let restore = r#"pg_restore --dbname="$DATABASE_URL" shop.dump"#;
    databases.run(&format!("{restore} --section=pre-data --clean --if-exists --single-transaction"), "live").await;
    let sql = Sql::connect(&databases.url("live")).await;
    assert!(sql.try_run("SELECT wingbeat.begin_session(2)").await.unwrap_err().contains("a restore may be running"));
    databases.run(&format!("{restore} --section=data --section=post-data"), "live").await;
    expect_only_new_messages(&sql, &mut heard).await;
}

#[tokio::test]
async fn a_copy_with_the_same_table_id_is_recognised_but_a_compacted_table_is_none() {
    let Some(databases) = Databases::start().await else { return };
    let sql = Sql::connect(&databases.url("live")).await;
    sql.run("SELECT wingbeat.begin_session(2)").await;
    let write_again = "UPDATE wingbeat.source SET table_id = table_id";
    for (change, expected) in
        [("", "1"), (write_again, "0"), ("CLUSTER wingbeat.source USING source_pkey", "1"), (write_again, "2")]
    {
        sql.say(1).await;
        sql.run(change).await;
        sql.run("SELECT wingbeat.begin_session(2)").await;
        assert_eq!(sql.run("SELECT count(*) FROM wingbeat.outbox").await, expected, "{change}");
    }
}

#[tokio::test]
async fn a_reset_empties_the_histories_and_keeps_the_grants() {
    let Some(databases) = Databases::start().await else { return };
    let node = databases.node("live");
    let (mut heard, mut kept) = (node.subscribe("t").await, node.subscribe("kept").await);
    node.handle.broadcast_confirmed("kept", "said", json!({ "n": 1 })).await.unwrap();
    next(&mut kept).await;
    Sql::connect(&databases.url("live")).await.run(guide("SELECT wingbeat.reset")).await;
    expect_only_new_messages(&databases.as_shop("live").await, &mut heard).await;
    assert!(node.adapter.is_connected() && node.handle.history("kept").is_empty());
}
