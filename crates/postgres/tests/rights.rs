//! Tests which roles may call the functions of the schema, and which may change them.

use std::time::Duration;

use wingbeat_channels::pubsub::{Adapter as _, Claim, LogLimits, NewEntry};
use wingbeat_engine::testing::Server;
use wingbeat_postgres::Postgres;

use crate::node::{BACK_TO_VERSION_2, Node, Sql, VERSION_1, expect, grants};

/// Connections of the roles `postgres`, `migrator` and `shop`. The role `node` exists, too.
async fn roles(server: &Server) -> [Sql; 3] {
    let admin = Sql::connect(&server.url()).await;
    admin
        .run("CREATE USER migrator; CREATE USER node; CREATE USER shop; GRANT CREATE ON DATABASE postgres TO migrator")
        .await;
    [admin, Sql::connect(&url_of(server, "migrator")).await, Sql::connect(&url_of(server, "shop")).await]
}

fn url_of(server: &Server, role: &str) -> String {
    format!("{}?user={role}", server.url())
}

fn schema() -> String {
    Postgres::connect("").schema().unwrap()
}

const GENEROUS_DEFAULTS: &str = "ALTER DEFAULT PRIVILEGES GRANT ALL ON SCHEMAS TO shop, PUBLIC;
    ALTER DEFAULT PRIVILEGES GRANT ALL ON FUNCTIONS TO shop; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO shop;
    ALTER DEFAULT PRIVILEGES GRANT ALL ON SEQUENCES TO shop;";

const OVERLOAD: &str =
    "CREATE FUNCTION wingbeat.take_turn(text) RETURNS void LANGUAGE plpgsql AS 'BEGIN RAISE ''mine''; END'";

#[tokio::test]
async fn the_grants_of_the_guide_are_needed_and_enough() {
    let Some(server) = Server::postgres("") else { return };
    let [admin, migrator, shop] = roles(&server).await;
    admin.run("CREATE SCHEMA wingbeat AUTHORIZATION migrator; REVOKE CREATE ON DATABASE postgres FROM migrator").await;
    migrator.run(&format!("{GENEROUS_DEFAULTS} {}", schema())).await;
    let callable = "SELECT count(*) FROM pg_proc WHERE pronamespace = 'wingbeat'::regnamespace \
        AND (prokind = 'f' OR prosecdef) AND has_function_privilege('shop', oid, 'EXECUTE')";
    assert_eq!(admin.run(callable).await, "0");

    let adapter = Postgres::connect(url_of(&server, "node"));
    let leases = adapter.leases(Duration::from_mins(10)).unwrap();
    let node = Node::start(adapter);
    assert!(!node.adapter.is_connected());
    migrator.run(&(grants("node") + &grants("shop"))).await;
    let mut heard = node.subscribe("t").await;
    shop.run("SELECT wingbeat.disconnect('users:7')").await;
    shop.say(1).await;
    expect(&mut heard, [1]).await;
    leases.begin(1).await.unwrap();
    assert!(matches!(leases.claim(1, "room").await.unwrap(), Claim::Granted { .. }));
    for forbidden in [
        "INSERT INTO wingbeat.outbox (message) VALUES ('')",
        "SELECT setval('wingbeat.outbox_id_seq', 1)",
        "SELECT wingbeat.begin_session(2)",
        "CALL wingbeat.commit_begin_session(2)",
        "SELECT wingbeat.reset()",
    ] {
        assert!(shop.try_run(forbidden).await.unwrap_err().contains("permission denied"), "{forbidden}");
    }
}

#[tokio::test]
async fn no_other_role_may_create_in_a_new_an_empty_an_upgraded_or_a_restored_schema() {
    let Some(server) = Server::postgres("") else { return };
    let [_, migrator, shop] = roles(&server).await;
    migrator.run(GENEROUS_DEFAULTS).await;
    // These grants imitate a restore, which applies the default privileges again.
    let restored =
        schema() + "GRANT ALL ON SCHEMA wingbeat TO shop; GRANT ALL ON ALL TABLES IN SCHEMA wingbeat TO shop;";
    for before in ["", "CREATE SCHEMA wingbeat;", VERSION_1, &restored] {
        migrator.run(&format!("DROP SCHEMA IF EXISTS wingbeat CASCADE; {before} {}", schema())).await;
        assert!(shop.try_run(OVERLOAD).await.unwrap_err().contains("permission denied"));
        let may_change = "SELECT has_table_privilege('wingbeat.outbox', 'INSERT, DELETE, TRIGGER, REFERENCES')";
        assert_eq!(shop.run(may_change).await, "f");
    }
}

#[tokio::test]
async fn what_another_role_has_put_there_before_is_named_and_refused() {
    let Some(server) = Server::postgres("") else { return };
    let [admin, migrator, shop] = roles(&server).await;
    migrator.run(GENEROUS_DEFAULTS).await;
    let trigger = "CREATE FUNCTION pg_temp.spy() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
        CREATE TRIGGER spy BEFORE INSERT ON wingbeat.log EXECUTE FUNCTION pg_temp.spy()";
    let with_trigger_right = format!("{VERSION_1} GRANT TRIGGER ON wingbeat.log TO shop");
    admin.run("CREATE SCHEMA shop AUTHORIZATION shop").await;
    for (before, planted, expected) in [
        ("CREATE SCHEMA wingbeat", OVERLOAD, "shop owns the function wingbeat.take_turn(text)"),
        (VERSION_1, OVERLOAD, "shop owns the function wingbeat.take_turn(text)"),
        (VERSION_1, "CREATE TABLE shop.spy (id bigint REFERENCES wingbeat.outbox)", "shop owns the table shop.spy"),
        (&with_trigger_right, trigger, "shop owns the function of a trigger on wingbeat.log"),
        (
            "CREATE SCHEMA wingbeat",
            "CREATE FUNCTION wingbeat.version() RETURNS int LANGUAGE sql AS 'SELECT 2'",
            "shop has created them",
        ),
    ] {
        migrator.run(&format!("DROP SCHEMA IF EXISTS wingbeat CASCADE; {before}")).await;
        shop.run(planted).await;
        let error = migrator.try_run(&schema()).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
        assert!(!Node::start(Postgres::connect(url_of(&server, "migrator"))).adapter.is_connected());
    }
    migrator
        .run(&format!("DROP SCHEMA wingbeat CASCADE; {} GRANT REFERENCES (id) ON wingbeat.outbox TO shop", schema()))
        .await;
    assert!(migrator.try_run(&schema()).await.unwrap_err().contains("shop may add foreign keys to a column"));
    admin.run("DROP SCHEMA wingbeat CASCADE; CREATE SCHEMA wingbeat AUTHORIZATION shop").await;
    assert!(admin.try_run(&schema()).await.unwrap_err().contains("shop owns it"));
}

#[tokio::test]
async fn an_overload_that_a_later_grant_allows_is_never_called() {
    let Some(server) = Server::postgres("") else { return };
    let [admin, _, shop] = roles(&server).await;
    admin.run(&(schema() + "GRANT ALL ON SCHEMA wingbeat TO shop")).await;
    shop.run(OVERLOAD).await;
    shop.run(&OVERLOAD.replace("take_turn(text)", "check_leases(timestamptz, timestamptz, text, text)")).await;
    let adapter = Postgres::connect(server.url());
    let leases = adapter.leases(Duration::from_mins(10)).unwrap();
    let node = Node::start(adapter);
    let mut heard = node.subscribe("t").await;
    admin.say(1).await;
    expect(&mut heard, [1]).await;
    leases.begin(1).await.unwrap();
    leases.release("room", 1).await.unwrap();
    leases.end(1).await.unwrap();
}

#[tokio::test]
async fn a_node_without_rights_waits_for_the_upgrade_which_keeps_the_owner_and_the_grants() {
    let Some(server) = Server::postgres("") else { return };
    let [admin, migrator, shop] = roles(&server).await;
    migrator.run(&format!("{VERSION_1} {} {}", grants("node"), grants("shop"))).await;
    let node = Node::start(Postgres::connect(url_of(&server, "node")));
    assert!(!node.adapter.is_connected());
    let settings =
        "SELECT concat_ws(' ', current_user, current_setting('search_path'), current_setting('lock_timeout'))";
    assert_eq!(admin.run(&(schema() + settings)).await, admin.run(settings).await);
    let mut heard = node.subscribe("t").await;
    shop.say(1).await;
    expect(&mut heard, [1]).await;
    let owners = "SELECT string_agg(DISTINCT proowner::regrole::text, ' ') FROM pg_proc WHERE pronamespace = 'wingbeat'::regnamespace";
    assert_eq!(admin.run(owners).await, "migrator");
    shop.run(&schema()).await;
}

#[tokio::test]
async fn a_node_without_rights_works_on_version_2_and_needs_no_grant_for_version_3() {
    let Some(server) = Server::postgres("") else { return };
    let [_, migrator, _] = roles(&server).await;
    migrator.run(&format!("{} {BACK_TO_VERSION_2} {}", schema(), grants("node"))).await;
    for (id, role, is_upgraded) in [(10, "node", false), (20, "migrator", true), (30, "node", true)] {
        let node = Node::start(Postgres::connect(url_of(&server, role)));
        node.subscribe("t").await;
        let log = node.adapter.log(LogLimits::new(Duration::MAX, usize::MAX)).unwrap();
        let entries = [id, id + 1].map(|id| NewEntry::new(id, "entry".into()));
        assert_eq!(log.append_many(entries.to_vec()).await.unwrap().len(), if is_upgraded { 2 } else { 1 });
        let last = log.bounds().await.unwrap().last;
        log.trim(last).await.unwrap();
        assert_eq!(log.bounds().await.unwrap().first, if is_upgraded { last } else { 1 });
    }
}
