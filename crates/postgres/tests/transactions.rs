//! `wingbeat.broadcast` and `wingbeat.disconnect` in the transactions of an application.

use serde_json::json;
use tokio_postgres::types::Type;
use wingbeat_channels::History;
use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_engine::testing::Server;
use wingbeat_postgres::Postgres;
use wingbeat_testkit::eventually_async;

use crate::node::{CONNECTING, MAY_CONNECT, Node, Sql, User, connect, expect, expect_close, next, number};

#[allow(dead_code, reason = "only its rules for one broadcast are compared")]
#[path = "../../channels/src/api/request.rs"]
mod http_api;

/// Starts a node with a history for the topic `t`.
fn with_history(url: &str) -> Node {
    let history = History::new().with_max_messages(100_000);
    Node::start_with(Postgres::connect(url), |endpoint| endpoint.with_history("t", history))
}

#[tokio::test]
async fn every_node_gets_what_commits_once_and_nothing_else() {
    let Some(server) = Server::postgres("") else { return };
    let Some(pooler) = Server::pgbouncer(&server) else { return };
    let nodes = [Node::start(Postgres::connect(pooler.url())), with_history(&server.url())];
    let heard = [nodes[0].subscribe("t").await, nodes[1].subscribe("t").await];
    let sql = Sql::connect(&pooler.url()).await;
    for (n, before) in (1..).zip(["", "BEGIN", "ROLLBACK; BEGIN", "SAVEPOINT a", "ROLLBACK TO a", "COMMIT"]) {
        sql.run(before).await;
        sql.say(n).await;
    }
    for mut heard in heard {
        expect(&mut heard, [1, 3, 5, 6]).await;
    }
}

#[tokio::test]
async fn an_open_transaction_delays_only_its_own_messages() {
    let Some(server) = Server::postgres("max_prepared_transactions = 1") else { return };
    let node = Node::start(Postgres::connect(server.url()));
    let mut heard = node.subscribe("t").await;
    let (slow, fast) = (Sql::connect(&server.url()).await, Sql::connect(&server.url()).await);
    for (wait, commit) in [("", "COMMIT"), ("PREPARE TRANSACTION 'a'", "COMMIT PREPARED 'a'")] {
        slow.run("BEGIN ISOLATION LEVEL SERIALIZABLE").await;
        slow.say(0).await;
        slow.run(wait).await;
        for n in 1..=3 {
            fast.say(n).await;
            expect(&mut heard, [n]).await;
        }
        slow.run(commit).await;
        fast.say(4).await;
        expect(&mut heard, [0, 4]).await;
    }
}

#[tokio::test]
async fn messages_wait_while_no_node_runs_and_then_enter_the_history_in_order() {
    let Some(server) = Server::postgres("") else { return };
    let sql = Sql::connect(&server.url()).await;
    sql.run(&Postgres::connect("").schema().unwrap()).await;
    let payload = "json_build_object('n', n, 'text', repeat('x', CASE WHEN n % 2500 < 3 THEN 200000 END))";
    sql.run(&format!("SELECT wingbeat.broadcast('t', 'said', {payload}) FROM generate_series(1, 10000) n")).await;
    sql.run("ALTER ROLE postgres SET statement_timeout = '1s'").await;
    for node in &[with_history(&server.url()), with_history(&server.url())] {
        eventually_async("the history has all", async || node.handle.history("t").last().map(number) == Some(10_000))
            .await;
        assert!(node.handle.history("t").iter().map(number).eq(1..=10_000));
    }
    assert_eq!(sql.run("SELECT count(*) FROM wingbeat.outbox").await, "0");
}

#[tokio::test]
async fn a_message_without_history_outlasts_a_crash() {
    let Some(mut server) = Server::postgres("") else { return };
    let node = Node::start(Postgres::connect(server.url()));
    let mut heard = node.subscribe("t").await;
    Sql::connect(&server.url()).await.say(1).await;
    server.kill();
    eventually_async("the node has lost its connection", async || !node.adapter.is_connected()).await;
    server.start();
    Sql::connect(&server.url()).await.say(2).await;
    expect(&mut heard, [1, 2]).await;
}

#[tokio::test]
async fn a_node_that_reads_the_log_from_its_start_delivers_the_new_messages_without_history() {
    let Some(server) = Server::postgres("") else { return };
    let (sql, mover) = (Sql::connect(&server.url()).await, Node::start(Postgres::connect(server.url())));
    let mut moved = mover.subscribe("t").await;
    let mut say = async |n| {
        sql.say(n).await;
        expect(&mut moved, [n]).await;
    };
    say(1).await;
    let away = Node::start_with(Postgres::connect(server.url() + "?user=away"), |it| it.socket::<User>("/socket"));
    let (mut heard, socket) = (away.handle.subscribe("t"), connect(&away, "").await);
    sql.run("SELECT pg_sleep(0.001), wingbeat.disconnect('users:7')").await; // the log has whole milliseconds
    say(2).await;
    sql.run("CREATE USER away SUPERUSER").await;
    expect(&mut heard, [2]).await;
    expect_close(socket, 1001).await;

    sql.run("ALTER USER away NOLOGIN").await;
    sql.run("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'away'").await;
    eventually_async("the node has lost its connection", async || !away.adapter.is_connected()).await;
    say(3).await;
    // Changing the ids of the entries makes the log look like another one, as after a failover to a replica that was
    // behind.
    sql.run("UPDATE wingbeat.log SET id = ~id; ALTER USER away LOGIN").await;
    expect(&mut heard, [3]).await;
}

#[tokio::test]
async fn the_rules_are_those_of_the_http_api_and_a_payload_arrives_unchanged() {
    let Some(server) = Server::postgres("") else { return };
    let (node, sql) = (Node::start(Postgres::connect(server.url())), Sql::connect(&server.url()).await);
    let words = "phoenix phx_ phx_join phxa chan_reply_1 disconnect heartbeat reauth presence_state presence_diff \
        presence_count wingbeat_dropped ');--\\ żółć:☃";
    let names = Vec::from_iter(words.split(' ').map(String::from).chain([0, 1024, 1025].map(|n| "ż".repeat(n))));
    let nested = |levels: usize| format!(r#"{{"[\u0000\\u":{}1{}}}"#, "[".repeat(levels - 1), "]".repeat(levels - 1));
    let (deepest, too_deep) = (nested(100), nested(101));
    // The exceptions are `[]` and `null`, which only the HTTP API reads as an empty object.
    let payloads = ["", "{", "[1]", "true", "1", r#"{"b": 1.0, "a": "\u0000𝄞"}"#, &deepest, &too_deep];
    let cases = names.iter().flat_map(|name| [(&**name, "e", "{}"), ("t", name, "{}")]);
    for (topic, event, payload) in cases.chain(payloads.map(|payload| ("t", "e", payload))) {
        let mut heard = node.subscribe(topic).await;
        let arguments = [&topic, &event, &payload].map(|text| (text as _, Type::TEXT));
        let sent = sql.0.query_typed("SELECT wingbeat.broadcast($1, $2, $3)", &arguments).await;
        let request = format!(r#"{{"topic":{},"event":{},"payload":{payload}}}"#, json!(topic), json!(event));
        assert_eq!(sent.is_ok(), http_api::broadcast(request.as_bytes(), usize::MAX).is_ok(), "{request}: {sent:?}");
        if sent.is_ok() {
            let broadcast = next(&mut heard).await;
            assert_eq!((broadcast.event(), broadcast.payload().as_json()), (event, Some(payload)));
        }
    }
}

#[tokio::test]
async fn a_wrong_call_says_what_was_expected() {
    let Some(server) = Server::postgres("") else { return };
    let (node, sql) = (Node::start(Postgres::connect(server.url())), Sql::connect(&server.url()).await);
    let mut heard = node.subscribe("t").await;
    let of_size =
        |bytes: usize| format!(r#"broadcast('t', 'e', '{{"n":1,"":"' || repeat('x', {bytes} - 15) || '"}}')"#);
    for (call, expected) in [
        ("broadcast(NULL, 'e', '{}')", "expected a topic and an event of 1 to 1024 characters, got NULL and 1"),
        ("broadcast('t', 'phx_close', '{}')", "the event 'phx_close' is reserved by the protocol"),
        ("broadcast('t', 'e', NULL)", "expected a JSON object as the payload, got NULL"),
        ("broadcast('t', 'e', '[]'::jsonb)", "expected a JSON object as the payload, got array"),
        (
            "broadcast('t', 'e', 7)",
            "expected a payload of the type json, jsonb or text, got integer; to_json converts it",
        ),
        (&of_size((1 << 20) + 1), "expected a message of at most 1048576 bytes, got 1048577"),
        ("disconnect('')", "expected an id of 1 to 1024 characters, got 0"),
    ] {
        assert_eq!(sql.try_run(&format!("SELECT wingbeat.{call}")).await.unwrap_err(), expected);
    }
    sql.run(&format!("SELECT wingbeat.{}", of_size(1 << 20))).await;
    expect(&mut heard, [1]).await;
}

#[tokio::test]
async fn a_malformed_row_does_not_hold_up_the_next() {
    let Some(server) = Server::postgres("") else { return };
    let (node, sql) = (Node::start(Postgres::connect(server.url())), Sql::connect(&server.url()).await);
    let mut heard = node.subscribe("t").await;
    sql.run(r"BEGIN; INSERT INTO wingbeat.outbox (message) VALUES ('t\000\377\000{\000')").await;
    sql.say(1).await;
    sql.run("COMMIT").await;
    expect(&mut heard, [1]).await;
}

#[tokio::test]
async fn a_disconnect_closes_an_open_socket_and_one_that_is_connecting() {
    let Some(server) = Server::postgres("") else { return };
    let node = Node::start_with(Postgres::connect(server.url()), |endpoint| endpoint.socket::<User>("/socket"));
    node.subscribe("t").await;
    let open = connect(&node, "").await;
    let (slow, ()) = tokio::join!(connect(&node, "&slow=1"), async {
        CONNECTING.notified().await;
        Sql::connect(&server.url()).await.run("SELECT wingbeat.disconnect('users:7')").await;
        expect_close(open, 1001).await;
        MAY_CONNECT.notify_one();
    });
    expect_close(slow, 1001).await;
}
