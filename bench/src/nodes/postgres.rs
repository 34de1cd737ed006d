//! PostgreSQL as the broker: delays and rates, what a broadcast adds to a transaction, the queries that nodes make, and
//! the size of the tables under load.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::json;
use tokio::time::{interval, sleep};
use tokio_postgres::{Client, NoTls};
use wingbeat_channels::pubsub::Adapter;
use wingbeat_engine::testing::Server;
use wingbeat_postgres::Postgres;

use super::app::App;
use super::rates::{self, Failure, RateRun};
use super::{median, verdict};
use crate::load::phoenix::{Answer, push_frame};

/// The defaults of PostgreSQL, in place of the settings for tests.
const SETTINGS: &str = "fsync = on\nshared_buffers = 128MB";

/// The setting that makes PostgreSQL count statements. Counting slows the statements down, so the other measurements
/// use a server without this setting.
const COUNTING: &str = "shared_preload_libraries = pg_stat_statements";

const TABLES: &str = "CREATE TABLE orders AS SELECT id, 0 AS total FROM generate_series(1, 100000) id;
    ALTER TABLE orders ADD PRIMARY KEY (id);
    CREATE TABLE events (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, topic text, event text, payload json)";

/// The topic, event and payload, in SQL, that each transaction of pgbench inserts or broadcasts.
const MESSAGE: &str = "'log:1', 'paid', json_build_object('id', :id::int, 'state', 'paid', 'total', 1995)";

const MEASURING_TIME: Duration = Duration::from_secs(3);
const ROUNDS: usize = 7;

/// How long the queries of an idle node are counted. This is a multiple of the 15 s between the heartbeats of presence.
const IDLE_TIME: Duration = Duration::from_secs(30);

/// The broadcasts a second under which the tables must stop growing. In addition, 1,000 broadcasts a second have a
/// history, and another 1,000 come from SQL.
const LOAD: u32 = 20_000;

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Args)]
pub struct PostgresOptions {
    /// Measures only the size of the tables, under load for this number of minutes.
    #[arg(long, value_name = "MINUTES", value_parser = clap::value_parser!(u32).range(4..))]
    growth: Option<u32>,
    /// Measures only the queries, transaction ids and delays of 2 and 8 nodes under a light load.
    #[arg(long)]
    cost: bool,
    /// The path of the reference app, built with the feature `nodes`.
    #[arg(long)]
    app: PathBuf,
}

/// Prints the figures and their goals.
pub async fn run(PostgresOptions { growth, cost, app }: &PostgresOptions) -> Result<(), Failure> {
    if *cost {
        return measure_cost(app).await;
    }
    let (server, sql) = start_server(SETTINGS).await?;
    if let Some(minutes) = growth {
        return measure_growth(&server, &sql, *minutes).await;
    }
    let pooler = Server::pgbouncer(&server).ok_or("PgBouncer is not installed")?;
    println!(
        "| nodes connect | commit to client, ms | node to node, ms | the same at 1,000 a second | broadcasts a second | with history | idle queries a second |"
    );
    println!("| --- | --- | --- | --- | --- | --- | --- |");
    let mut goals = Vec::new();
    for (name, way) in [("directly", &server), ("through PgBouncer", &pooler)] {
        let idle = idle_queries(app, name != "directly").await?;
        let commit = commit_to_client(&start_app(app, way)?, &sql).await?;
        let quiet = node_to_node(way).await?;
        let measure = |topic| rates::nodes(|| adapter(way), topic, RateRun::new(MEASURING_TIME, 128));
        let (plain, kept) = (measure("room:1").await?, measure("log:1").await?.per_second);
        let (busy, rate) = (plain.millis(0.5), plain.per_second);
        println!("| {name} | {commit:.1} | {quiet:.1} | {busy:.1} | {rate:.0} | {kept:.0} | {idle:.1} |");
        // Behind a pooler, nodes poll for new messages, and poll seldom while there are none. The goal for the delay
        // then applies only to busy nodes.
        let delay = if name == "directly" { quiet.max(busy) } else { busy };
        goals.push([commit <= 50.0, delay <= 5.0, rate >= 20_000.0, idle <= 30.0]);
    }
    let names = [
        "commit to client in 50 ms",
        "node to node in 5 ms, behind a pooler only while busy",
        "20,000 broadcasts a second",
        "30 idle queries",
    ];
    for (index, name) in names.into_iter().enumerate() {
        verdict(name, &Vec::from_iter(goals.iter().map(|row| row[index])));
    }
    sql.batch_execute(TABLES).await?;
    compare_transactions(app, &server)
}

async fn start_server(settings: &str) -> Result<(Server, Client), Failure> {
    let server = Server::postgres(settings).ok_or("PostgreSQL is not installed")?;
    let (sql, connection) = tokio_postgres::connect(&server.url(), NoTls).await?;
    tokio::spawn(connection);
    Ok((server, sql))
}

fn adapter(server: &Server) -> Arc<dyn Adapter> {
    Arc::new(Postgres::connect(server.url()))
}

/// Starts a node with histories, presence and rooms.
fn start_app(app: &Path, server: &Server) -> Result<App, Failure> {
    Ok(App::start(app, &["--postgres", &server.url(), "--rooms", &server.folder().to_string_lossy()])?)
}

/// Returns the statements and the transaction ids a second while `load` runs, on a server with [`COUNTING`].
async fn count_during(sql: &Client, load: impl Future<Output = Result<(), Failure>>) -> Result<[f64; 2], Failure> {
    sql.batch_execute("CREATE EXTENSION IF NOT EXISTS pg_stat_statements").await?;
    let counts = "SELECT ARRAY[sum(calls)::float8, pg_current_xact_id()::text::float8] FROM pg_stat_statements";
    let (before, since): (Vec<f64>, _) = (sql.query_one_scalar(counts, &[]).await?, Instant::now());
    load.await?;
    let after: Vec<f64> = sql.query_one_scalar(counts, &[]).await?;
    Ok([0, 1].map(|index| (after[index] - before[index]) / since.elapsed().as_secs_f64()))
}

async fn idle_queries(app: &Path, is_pooled: bool) -> Result<f64, Failure> {
    let (server, sql) = start_server(COUNTING).await?;
    let pooler = is_pooled.then(|| Server::pgbouncer(&server)).flatten();
    let _node = start_app(app, pooler.as_ref().unwrap_or(&server))?;
    let idle = async {
        sleep(IDLE_TIME).await;
        Ok(())
    };
    Ok(count_during(&sql, idle).await?[0])
}

/// A client of the first node listens, and clients of the other nodes take turns to broadcast.
async fn measure_cost(app: &Path) -> Result<(), Failure> {
    const RATE: u32 = 100;
    println!("| nodes | {RATE} broadcasts a second | queries a second | transaction ids a second | node to node, ms |");
    println!("| --- | --- | --- | --- | --- |");
    for count in [2, 8] {
        let (server, sql) = start_server(&format!("{SETTINGS}\n{COUNTING}")).await?;
        let nodes = (0..count).map(|_| start_app(app, &server)).collect::<Result<Vec<_>, _>>()?;
        // Waits until each node knows the number of nodes, which takes up to 10 s. That number sets how often a node
        // polls and sends.
        sleep(Duration::from_secs(11)).await;
        for (kind, topic, push) in [("without history", "room:1", "shout"), ("with history", "log:1", "say")] {
            let mut senders = nodes.iter().map(|node| node.join(topic)).collect::<Result<Vec<_>, _>>()?;
            let (mut listener, total) = (nodes[0].join(topic)?, 10 * RATE as usize);
            let arrivals = std::thread::spawn(move || {
                let receive = |_| Answer::receive(&mut listener).map(|_| Instant::now());
                (0..total).map(receive).collect::<Result<Vec<_>, _>>()
            });
            let (mut clock, mut sent) = (interval(Duration::from_secs(1) / RATE), Vec::new());
            let load = async {
                for sender in (1..count).cycle().take(total) {
                    clock.tick().await;
                    sent.push(Instant::now());
                    senders[sender].write_all(&push_frame(topic, push, &json!({})))?;
                }
                Ok(())
            };
            let [queries, ids] = count_during(&sql, load).await?;
            let arrivals = arrivals.join().map_err(|_| "the listener has panicked")??;
            let delay =
                median(arrivals.iter().zip(sent).map(|(came, sent)| (*came - sent).as_secs_f64() * 1e3).collect());
            println!("| {count} | {kind} | {queries:.0} | {ids:.0} | {delay:.1} |");
        }
    }
    Ok(())
}

/// The median time of `deliver` in milliseconds. The pauses between the calls differ, so that the messages are sent at
/// all points between two polls of a node.
async fn median_delay(mut deliver: impl AsyncFnMut() -> Result<(), Failure>) -> Result<f64, Failure> {
    let mut delays = Vec::new();
    for pause in 100..150 {
        sleep(Duration::from_millis(pause)).await;
        let since = Instant::now();
        deliver().await?;
        delays.push(since.elapsed().as_secs_f64() * 1e3);
    }
    Ok(median(delays))
}

async fn commit_to_client(node: &App, sql: &Client) -> Result<f64, Failure> {
    let mut client = node.join("log:1")?;
    median_delay(async || {
        sql.batch_execute("SELECT wingbeat.broadcast('log:1', 'paid', '{}')").await?;
        Ok(Answer::receive(&mut client)?.check_event("paid")?)
    })
    .await
}

async fn node_to_node(server: &Server) -> Result<f64, Failure> {
    let (sender, receiver) =
        (rates::InProcessNode::start(adapter(server))?, rates::InProcessNode::start(adapter(server))?);
    let mut subscription = receiver.handle.subscribe("room:1");
    median_delay(async || {
        sender.handle.broadcast("room:1", "said", json!({}))?;
        Ok(subscription.recv().await.ok_or("the node has shut down")?.map(drop)?)
    })
    .await
}

/// Compares the rate of transactions that broadcast with the rate of those that insert a row. Meanwhile two nodes on
/// the same cores move the broadcasts to the shared log and read them.
fn compare_transactions(app: &Path, server: &Server) -> Result<(), Failure> {
    let _nodes = [start_app(app, server)?, start_app(app, server)?];
    println!("\n| statements | transactions a second with an INSERT | with a broadcast | ratio |");
    println!("| --- | --- | --- | --- |");
    for protocol in ["extended", "prepared"] {
        let (mut inserts, mut broadcasts) = (Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            inserts.push(pgbench(server, protocol, &format!("INSERT INTO events VALUES (DEFAULT, {MESSAGE})"))?);
            broadcasts.push(pgbench(server, protocol, &format!("SELECT wingbeat.broadcast({MESSAGE})"))?);
        }
        let ratio = median(broadcasts.iter().zip(&inserts).map(|(broadcast, insert)| broadcast / insert).collect());
        println!("| {protocol} | {:.0} | {:.0} | {ratio:.2} |", median(inserts), median(broadcasts));
    }
    Ok(())
}

/// Runs pgbench with 16 connections, and returns its transactions a second. Each transaction has an UPDATE and
/// `statement`.
fn pgbench(server: &Server, protocol: &str, statement: &str) -> Result<f64, Failure> {
    let mut command = Command::new("pgbench");
    command.args(["--no-vacuum", "--client=16", "--file=-", "--protocol", protocol, "--time"]);
    command.args([MEASURING_TIME.as_secs().to_string(), server.url()]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let update = "\\set id random(1, 100000)\nBEGIN;\nUPDATE orders SET total = total + 1 WHERE id = :id;";
    writeln!(child.stdin.take().ok_or("pgbench has no input")?, "{update}\n{statement};\nCOMMIT;")?;
    let output = child.wait_with_output()?;
    let report = String::from_utf8(output.stdout)?;
    let rate = report.lines().find_map(|line| line.strip_prefix("tps = ")?.split(' ').next()?.parse().ok());
    Ok(rate.filter(|_| output.status.success()).ok_or(format!("pgbench has failed: {report}"))?)
}

async fn measure_growth(server: &Server, sql: &Client, minutes: u32) -> Result<(), Failure> {
    const TICKS: u32 = 100;
    let nodes = [rates::InProcessNode::start(adapter(server))?, rates::InProcessNode::start(adapter(server))?];
    let (payload, kept) = (json!({ "pad": "x".repeat(118) }), LOAD / TICKS / 20);
    let from_sql = format!("SELECT wingbeat.broadcast('log:2', 'said', '{payload}') FROM generate_series(1, {kept})");
    let size = |table| format!("pg_total_relation_size('wingbeat.{table}') >> 20");
    let sizes = format!("SELECT ARRAY[{}]", ["outbox", "log", "appended", "packets"].map(size).join(", "));
    println!("| minute | outbox, MiB | log | appended | packets |\n| --- | --- | --- | --- | --- |");
    let (mut clock, mut totals) = (interval(Duration::from_secs(1) / TICKS), Vec::new());
    for minute in 1..=minutes {
        for node in nodes.iter().cycle().take(60 * TICKS as usize) {
            clock.tick().await;
            for (topic, count) in [("room:1", LOAD / TICKS), ("log:1", kept)] {
                (0..count).try_for_each(|_| node.handle.broadcast(topic, "said", payload.clone()))?;
            }
            sql.batch_execute(&from_sql).await?;
        }
        let sizes: Vec<i64> = sql.query_one_scalar(&sizes, &[]).await?;
        println!("| {minute} | {} |", Vec::from_iter(sizes.iter().map(i64::to_string)).join(" | "));
        totals.push(sizes.iter().sum::<i64>());
    }
    let (earlier, last) = totals.split_at(totals.len() - 3);
    let largest = |totals: &[i64]| totals.iter().max().map_or(0.0, |size| *size as f64);
    verdict("the last three minutes add at most 2 % to the tables", &[largest(last) <= 1.02 * largest(earlier)]);
    Ok(())
}
