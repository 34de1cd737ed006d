//! Counts the round trips in which a new node reads a shared log of a million entries. A proxy in front of the broker
//! counts one each time that the node sends something after it has received something. Only the connection that carries
//! the log counts, because on PostgreSQL another one polls all the time.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use wingbeat_channels::hooks::log_entry;
use wingbeat_engine::testing::Server;
use wingbeat_postgres::Postgres;

use super::{App, Failure, LogBroker, MESSAGE_BYTES, payload, visit};
use crate::nodes::rates::InProcessNode;

const ENTRIES: u64 = 1_000_000;

/// The number of entries that are written to the broker at once.
const CHUNK: u64 = 10_000;

/// The received bytes and the round trips of the connection that has received the most from the broker.
type Busiest = Arc<Mutex<(usize, u64)>>;

/// Returns the round trips of each app, and the milliseconds until it accepts a client.
pub(super) async fn measure(broker: LogBroker, apps: [&Path; 2]) -> Result<[(f64, f64); 2], Failure> {
    let server = broker.start()?;
    let message = payload(MESSAGE_BYTES).to_string();
    let entry = log_entry(7, SystemTime::now(), &[[b"log:busy", b"said", message.as_bytes()]]);
    let option = match broker {
        LogBroker::Nats => fill_nats(&server, entry).await.map(|()| "--nats"),
        LogBroker::Redis => fill_redis(&server, &entry).await.map(|()| "--redis"),
        LogBroker::Postgres => fill_postgres(&server, &entry).await.map(|()| "--postgres"),
    }?;
    let mut results = [(0.0, 0.0); 2];
    for (app, result) in apps.into_iter().zip(&mut results) {
        let (listener, busiest) = (TcpListener::bind("127.0.0.1:0").await?, Busiest::default());
        let url = server.url().replace(&server.address(), &listener.local_addr()?.to_string());
        let (proxy, app) = (tokio::spawn(proxy(listener, server.address(), busiest.clone())), app.to_owned());
        let until_ready = move || -> std::io::Result<Duration> {
            let (begun, app) = (Instant::now(), App::with_options(&app, &[option, &url, "--cluster", "default"])?);
            let mut client = app.connect()?;
            while visit(&mut client, "log:1", &json!({}))?.is_none() {
                std::thread::sleep(Duration::from_millis(20));
            }
            Ok(begun.elapsed())
        };
        let took = tokio::task::spawn_blocking(until_ready).await??;
        *result = (busiest.lock().expect("no panic").1 as f64, took.as_secs_f64() * 1e3);
        proxy.abort();
    }
    Ok(results)
}

/// Creates the shared log in NATS, and fills it. The stream has no limits. Nodes treat that as an operator's setting,
/// and do not change it.
async fn fill_nats(server: &Server, entry: Bytes) -> Result<(), Failure> {
    const SUBJECT: &str = "wingbeat.default.log";
    let client = async_nats::connect(server.url()).await?;
    let jetstream = async_nats::jetstream::new(client.clone());
    let (name, subjects) = ("wingbeat-default".into(), vec![SUBJECT.into()]);
    jetstream.create_stream(async_nats::jetstream::stream::Config { name, subjects, ..Default::default() }).await?;
    for _ in 0..ENTRIES / CHUNK {
        for _ in 1..CHUNK {
            client.publish(SUBJECT, entry.clone()).await?;
        }
        jetstream.publish(SUBJECT, entry.clone()).await?.await?;
    }
    Ok(())
}

async fn fill_redis(server: &Server, entry: &[u8]) -> Result<(), Failure> {
    let mut redis = redis::Client::open(server.url())?.get_multiplexed_async_connection().await?;
    redis.set_response_timeout(Duration::from_secs(60));
    let key = |part| format!("wingbeat:{{default}}:log:{part}");
    let (now, bytes) = (SystemTime::UNIX_EPOCH.elapsed()?.as_millis() as u64, entry.len() as u64);
    for first in (1..=ENTRIES).step_by(CHUNK as usize) {
        let mut commands = redis::pipe();
        for offset in first..first + CHUNK {
            let id = format!("{offset}-0");
            commands.cmd("XADD").arg(key("entries")).arg(&id).arg(("entry", entry));
            commands.cmd("XADD").arg(key("index")).arg(&id).arg(("time", now, "bytes", (offset - 1) * bytes));
        }
        commands.exec_async(&mut redis).await?;
    }
    let state = ("offset", ENTRIES, "bytes", ENTRIES * bytes);
    Ok(redis::cmd("HSET").arg(key("state")).arg(state).exec_async(&mut redis).await?)
}

async fn fill_postgres(server: &Server, entry: &[u8]) -> Result<(), Failure> {
    // Starts a node only so that it creates the database schema.
    let node = InProcessNode::start(Arc::new(Postgres::connect(server.url())))?;
    node.handle.ready().await;
    drop(node);
    let (sql, connection) = tokio_postgres::connect(&server.url(), tokio_postgres::NoTls).await?;
    tokio::spawn(connection);
    sql.batch_execute("TRUNCATE wingbeat.log").await?;
    let insert = "INSERT INTO wingbeat.log SELECT n, n, now(), n * length($1::bytea), 1, 0, $1 FROM generate_series(1, $2::bigint) n";
    sql.execute(insert, &[&entry, &ENTRIES.cast_signed()]).await?;
    Ok(sql.batch_execute("ANALYZE wingbeat.log").await?)
}

async fn proxy(listener: TcpListener, broker: String, busiest: Busiest) -> std::io::Result<()> {
    loop {
        let (node, broker) = (listener.accept().await?.0, TcpStream::connect(&broker).await?);
        tokio::spawn(relay(node, broker, busiest.clone()));
    }
}

async fn relay(mut node: TcpStream, mut broker: TcpStream, busiest: Busiest) -> std::io::Result<()> {
    node.set_nodelay(true).and(broker.set_nodelay(true))?;
    let (mut request, mut answer, mut is_answered) = (vec![0; 1 << 16], vec![0; 1 << 18], true);
    let (mut bytes, mut trips) = (0, 0);
    loop {
        tokio::select! {
            read = node.read(&mut request) => {
                let length @ 1.. = read? else { return Ok(()) };
                trips += u64::from(std::mem::take(&mut is_answered));
                broker.write_all(&request[..length]).await?;
            }
            read = broker.read(&mut answer) => {
                let length @ 1.. = read? else { return Ok(()) };
                (is_answered, bytes) = (true, bytes + length);
                busiest.lock().map(|mut most| *most = (bytes, trips).max(*most)).expect("no panic");
                node.write_all(&answer[..length]).await?;
            }
        }
    }
}
