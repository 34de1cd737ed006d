//! A backlog in the outbox: every node gets all of it, and no statement does more than a bounded part of the work.

use std::collections::BTreeSet;

use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_engine::testing::Server;
use wingbeat_postgres::Postgres;
use wingbeat_testkit::{Fault, FaultyProxy, eventually_async};

use crate::node::{Node, Sql, User, connect, expect, expect_close};

/// Broadcasts five times the 64 MiB that the shared log keeps. Each entry of the log gets one numbered message on the
/// topic `t`, so a missing number shows a lost entry.
const BULK: &str = "SELECT count(wingbeat.broadcast('t', 'said', json_build_object('n', n))), count(wingbeat.broadcast('bulk', 'e', big))
    FROM generate_series(1, 1000) n, json_build_object('text', repeat('x', 336000)) big";

async fn send_bulk(server: &Server) {
    // The statement bypasses `Sql::run`, because it can take longer than that method's timeout.
    Sql::connect(&server.url()).await.0.batch_execute(BULK).await.unwrap();
}

async fn all_nodes_get_a_bulk_although_one_is_slow(count: usize) {
    let Some(server) = Server::postgres("") else { return };
    let slow = FaultyProxy::spawn(server.address(), Fault::Throttle { bytes_per_second: 16 << 20 });
    let urls = [slow.reroute(&server.url())].into_iter().chain(vec![server.url(); count - 1]);
    let nodes = Vec::from_iter(urls.map(|url| Node::start(Postgres::connect(url))));
    let mut subscriptions = Vec::new();
    for node in &nodes {
        subscriptions.push(node.subscribe("t").await);
    }
    send_bulk(&server).await;
    Sql::connect(&server.url()).await.say(1001).await;
    for heard in &mut subscriptions {
        expect(heard, 1..=1001).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes a minute, and shows little more than three nodes do"]
async fn one_slow_node_gets_five_times_the_log_under_load() {
    all_nodes_get_a_bulk_although_one_is_slow(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_get_five_times_the_log_under_load() {
    all_nodes_get_a_bulk_although_one_is_slow(3).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes of CPU"]
async fn eight_nodes_get_five_times_the_log_under_load() {
    all_nodes_get_a_bulk_although_one_is_slow(8).await;
}

#[tokio::test]
async fn a_node_that_stays_away_holds_up_nobody_for_long_and_then_closes_its_clients_under_load() {
    let Some(server) = Server::postgres("") else { return };
    let (healthy, sql) = (Node::start(Postgres::connect(server.url())), Sql::connect(&server.url()).await);
    sql.run("CREATE USER away SUPERUSER").await;
    // The client sends no heartbeats, and on a busy machine the test outlasts the default timeout.
    let options = wingbeat_channels::MountOptions::new().with_timeout(None);
    let away = Node::start_with(Postgres::connect(server.url() + "?user=away"), |it| {
        it.socket_with::<User>("/socket", options)
    });
    let (mut heard, _) = (healthy.subscribe("t").await, away.subscribe("t").await);
    let socket = connect(&away, "").await;
    sql.run("ALTER USER away NOLOGIN").await;
    sql.run("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'away'").await;
    eventually_async("the node has lost its connection", async || !away.adapter.is_connected()).await;
    sql.0.batch_execute(&BULK.replace("1000", "250")).await.unwrap();
    expect(&mut heard, 1..=250).await;
    sql.run("ALTER USER away LOGIN").await;
    expect_close(socket, 1013).await;
}

/// A database without nodes, whose functions the test calls.
struct Outbox(Sql);

impl Outbox {
    async fn new(server: &Server) -> Self {
        let sql = Sql::connect(&server.url()).await;
        sql.run(&(Postgres::connect("").schema().unwrap() + "SELECT wingbeat.begin_session(2)")).await;
        Self(sql)
    }

    /// Calls `move_outbox` once, with `report` as its arguments `_reader` and `_read`. Returns the topics of the moved
    /// messages, and whether a node should move again at once.
    async fn take(&self, report: &str) -> (Vec<String>, bool) {
        let call = format!("wingbeat.move_outbox(began_at, 'infinity', 600000, 1 << 30, 1, {report})");
        let moved =
            self.0.run(&format!("SELECT format('%s %s', last_entry, has_more) FROM wingbeat.run, {call}")).await;
        let (entry, has_more) = moved.split_once(' ').unwrap();
        let body =
            self.0.run(&format!("SELECT encode(body, 'escape') FROM wingbeat.log WHERE number = 0{entry}")).await;
        (body.split_terminator("\\000").step_by(3).map(String::from).collect(), has_more == "t")
    }

    async fn take_all(&self) -> Vec<String> {
        let mut topics = Vec::new();
        loop {
            let (moved, has_more) = self.take("NULL, NULL").await;
            topics.extend(moved);
            if !has_more {
                return topics;
            }
        }
    }

    /// Makes the last move and the start of the backlog look one second older.
    async fn age(&self) {
        let earlier = "backlog_since = backlog_since - interval '1 s', moved_at = moved_at - interval '1 s'";
        self.0.run(&format!("UPDATE wingbeat.progress SET {earlier}")).await;
    }
}

fn broadcasts(prefix: &str, numbers: std::ops::Range<usize>) -> String {
    let (first, last) = (numbers.start, numbers.end - 1);
    format!("SELECT count(wingbeat.broadcast('{prefix}' || n, 'e', '{{}}')) FROM generate_series({first}, {last}) n;")
}

#[tokio::test]
async fn a_backlog_waits_for_a_report_only_while_that_is_recent_and_was_near_the_end_under_load() {
    let Some(server) = Server::postgres("") else { return };
    let outbox = Outbox::new(&server).await;
    outbox.take("7, NULL").await;
    outbox.0.run("SELECT wingbeat.broadcast('t', 'e', json_build_object('', repeat('x', 1000000))) FROM generate_series(1, 50)").await;
    assert_eq!(outbox.take_all().await.len(), 17, "16 MiB");
    outbox.take("7, 5").await;
    assert_eq!(outbox.take_all().await.len(), 0, "the node is still far behind");
    outbox.take("7, 15").await;
    assert_eq!(outbox.take_all().await.len(), 14, "16 MiB after the entry 15");

    outbox.0.run("SELECT wingbeat.disconnect('users:7')").await;
    outbox.age().await;
    assert_eq!(outbox.take_all().await, ["users:7"], "a logout waits for no node");
    outbox.0.run("UPDATE wingbeat.readers SET reported_at = reported_at - interval '15 s'").await;
    assert_eq!(outbox.take_all().await.len(), 18);
}

#[tokio::test]
async fn a_logout_overtakes_the_lasting_bulk_of_another_transaction_but_not_its_own_under_load() {
    let Some(server) = Server::postgres("") else { return };
    let outbox = Outbox::new(&server).await;
    outbox.0.run("SELECT count(wingbeat.disconnect(n::text)) FROM generate_series(0, 4999) n").await;
    outbox.0.run("SELECT wingbeat.disconnect('other')").await;
    assert_eq!(outbox.take("NULL, NULL").await.0.len(), 1000);
    outbox.age().await;
    let bulk = (1000..5000).map(|n| n.to_string());
    assert!(outbox.take_all().await.into_iter().eq(["other".into()].into_iter().chain(bulk)));
    assert_eq!(outbox.0.run("SELECT count(*) FROM wingbeat.logouts").await, "0");
}

/// Small and large transactions begin, commit and roll back in a random order, between the moves.
#[tokio::test]
async fn each_committed_message_is_moved_once_and_after_those_that_committed_before_it_was_sent_under_load() {
    let Some(server) = Server::postgres("") else { return };
    let (outbox, mut random) = (Outbox::new(&server).await, fastrand::Rng::with_seed(66));
    let mut writers = Vec::new();
    for _ in 0..4 {
        writers.push((Sql::connect(&server.url()).await, Vec::new()));
    }
    // For each message, `committed_before` has the number of messages that had committed when it was sent.
    let (mut committed_before, mut committed, mut moved) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..400 {
        let (sql, open) = &mut writers[random.usize(..4)];
        match random.u8(..10) {
            0..4 => {
                let numbers = committed_before.len()..committed_before.len() + [1, 1, 3, 1100][random.usize(..4)];
                // A real sequence can skip numbers, so the test makes the ids of the outbox jump.
                let skip = "SELECT setval('wingbeat.outbox_id_seq', nextval('wingbeat.outbox_id_seq') + 15000);";
                let begin = if open.is_empty() { "BEGIN;" } else { skip };
                sql.run(&format!("{begin} {}", broadcasts("", numbers.clone()))).await;
                committed_before.resize(numbers.end, committed.len());
                open.extend(numbers);
            }
            4..6 if !open.is_empty() => {
                sql.run("COMMIT").await;
                committed.append(open);
            }
            6 if !open.is_empty() => {
                sql.run("ROLLBACK").await;
                open.clear();
            }
            _ => moved.extend(outbox.take("NULL, NULL").await.0),
        }
    }
    moved.extend(outbox.take_all().await);
    assert!(committed.len() > 10_000 && moved.len() == committed.len(), "{} of {}", moved.len(), committed.len());
    let (mut seen, mut complete) = (BTreeSet::new(), 0);
    for n in moved.iter().map(|topic| topic.parse::<usize>().unwrap()) {
        assert!(seen.insert(n) && committed_before[n] <= complete, "{n} came twice or too early");
        complete += committed[complete..].iter().take_while(|earlier| seen.contains(*earlier)).count();
    }
    assert_eq!(complete, committed.len());
}

/// Vacuum cannot remove deleted rows while an older transaction is open.
#[tokio::test]
async fn no_statement_reads_the_rows_of_long_ago_or_all_rows_of_a_large_transaction_under_load() {
    let Some(server) = Server::postgres("autovacuum = off") else { return };
    let (outbox, old) = (Outbox::new(&server).await, Sql::connect(&server.url()).await);
    old.run("BEGIN ISOLATION LEVEL REPEATABLE READ").await;
    old.say(0).await;
    outbox.0.run("SELECT wingbeat.begin_lease(began_at, 'infinity', 1, 600000, 'a') FROM wingbeat.run").await;
    outbox.0.run("DO $$ BEGIN FOR n IN 1..3000 LOOP
        INSERT INTO wingbeat.leases VALUES (2, 'b', now() - interval '1 hour'); DELETE FROM wingbeat.leases WHERE id = 2;
    END LOOP; END $$").await;
    outbox.0.run(&broadcasts("", 0..20_000)).await;
    assert_eq!(outbox.take_all().await.len(), 20_000);
    outbox.0.run(&broadcasts("", 0..20_000)).await;
    outbox.age().await;
    for (call, most) in [
        ("poll(began_at, 'infinity', '', 0, '')", 1100),
        ("move_outbox(began_at, 'infinity', 1, 1, 1, NULL, NULL)", 2200),
        ("renew_lease(began_at, 'infinity', 1, 0, 600000)", 30),
    ] {
        let read = "SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class WHERE relnamespace = 'wingbeat'::regnamespace";
        let statements = format!("SELECT wingbeat.{call} FROM wingbeat.run; {read}");
        let rows: u32 = Sql::connect(&server.url()).await.run(&statements).await.parse().unwrap();
        assert!((1..most).contains(&rows), "{call} has read {rows} rows");
    }
    old.run("COMMIT").await;
    let rest = outbox.take_all().await;
    assert_eq!((&*rest[0], rest.len()), ("t", 1 + 19_000));
}

#[tokio::test]
async fn one_statement_deletes_only_a_part_of_many_old_rows_under_load() {
    let Some(server) = Server::postgres("") else { return };
    let Outbox(sql) = Outbox::new(&server).await;
    let old = "now() - interval '1 hour' + n * interval '1 ms'";
    for (table, row) in [
        ("log", format!("n, {old}, n, 1, 0, ''")),
        ("appended", old.into()),
        ("packets", format!("{old}, n, 1, '', NULL, ''")),
    ] {
        sql.run(&format!("INSERT INTO wingbeat.{table} SELECT n, {row} FROM generate_series(1, 45000) n")).await;
    }
    let write = "SELECT wingbeat.append_entry(began_at, 'infinity', 60000, 1 << 30, -(random() * 1e15)::bigint, ''),
        wingbeat.send_packets(began_at, 'infinity', '', '{NULL}', '{a}') FROM wingbeat.run";
    let counts = ["log", "appended", "packets"].map(|table| format!("(SELECT count(*) / 1000 FROM wingbeat.{table})"));
    for thousands in ["35 35 24", "25 25 4", "15 15 0", "5 5 0", "0 0 0"] {
        sql.run(write).await;
        assert_eq!(sql.run(&format!("SELECT concat_ws(' ', {})", counts.join(", "))).await, thousands);
    }
}
