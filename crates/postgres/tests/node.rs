//! A node for tests, and the connection of an application to its database.

use std::sync::Arc;

use serde_json::Value;
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};
use wingbeat_channels::{
    Broadcast, Config, ConnectInfo, Endpoint, EndpointHandle, Params, Refusal, Routes, Running, Socket, Subscription,
    not_found,
};
use wingbeat_client::WebSocket;
use wingbeat_postgres::Postgres;
use wingbeat_testkit::{PATIENCE, eventually_async};

/// The schema that users have copied into their migrations, as the release 2dd2c2ec prints it.
pub(crate) const VERSION_1: &str = include_str!("schema-1.sql");

/// Turns the current schema into version 2.
pub(crate) const BACK_TO_VERSION_2: &str = "
    DROP ROUTINE wingbeat.append_entries, wingbeat.commit_append_entries, wingbeat.trim_log, wingbeat.commit_trim_log;
    DROP ROUTINE wingbeat.store_online, wingbeat.commit_store_online, wingbeat.load_online;
    DROP TABLE wingbeat.online;
    CREATE OR REPLACE FUNCTION wingbeat.version() RETURNS integer LANGUAGE sql AS 'SELECT 2';";

/// The guide's statements that grant this role privileges on the schema and its functions, but not another role.
pub(crate) fn grants(role: &str) -> String {
    let lines = include_str!("../../../docs/guide/postgres.md").lines();
    let on_objects = lines.filter(|line| line.starts_with("GRANT") && line.contains(" ON "));
    on_objects.filter(|line| line.ends_with(&format!(" TO {role};"))).collect()
}

pub(crate) struct Node {
    pub(crate) adapter: Arc<Postgres>,
    pub(crate) handle: EndpointHandle,
    pub(crate) running: Running,
}

impl Node {
    pub(crate) fn start(adapter: Postgres) -> Self {
        Self::start_with(adapter, |endpoint| endpoint)
    }

    pub(crate) fn start_with(adapter: Postgres, change: impl FnOnce(Endpoint) -> Endpoint) -> Self {
        let (adapter, config) = (Arc::new(adapter), Config::new().with_listen(([127, 0, 0, 1], 0).into()));
        let endpoint = change(Endpoint::new(config.with_threads(1)).with_adapter(adapter.clone()));
        Self { adapter, handle: endpoint.handle(), running: endpoint.start(not_found()).expect("an endpoint starts") }
    }

    /// Subscribes, once the node has read the old entries of the log.
    pub(crate) async fn subscribe(&self, topic: &str) -> Subscription {
        timeout(PATIENCE, self.handle.ready()).await.expect("the node reads the log");
        self.handle.subscribe(topic)
    }
}

pub(crate) struct Sql(pub(crate) Client);

impl Sql {
    pub(crate) async fn connect(url: &str) -> Self {
        let (client, connection) = tokio_postgres::connect(url, NoTls).await.expect("a connection");
        tokio::spawn(connection);
        Self(client)
    }

    /// Runs statements, and returns the first value of the last row.
    pub(crate) async fn run(&self, sql: &str) -> String {
        self.try_run(sql).await.unwrap_or_else(|error| panic!("{sql:.200}: {error}"))
    }

    /// Repeats a statement that locks whole tables, because it can be the victim of a deadlock with a node.
    pub(crate) async fn insist(&self, sql: &str) {
        eventually_async(sql, async || self.try_run(sql).await.is_ok()).await;
    }

    pub(crate) async fn try_run(&self, sql: &str) -> Result<String, String> {
        let answer = timeout(PATIENCE, self.0.simple_query(sql)).await.expect("an answer in time");
        let messages = answer.map_err(|error| error.as_db_error().expect("an answer").message().to_owned())?;
        let value =
            |message: &_| if let SimpleQueryMessage::Row(row) = message { row.get(0).map(String::from) } else { None };
        Ok(messages.iter().rev().find_map(value).unwrap_or_default())
    }

    /// Broadcasts `{"n": n}` to the topic `t`.
    pub(crate) async fn say(&self, n: u64) {
        self.run(&format!("SELECT wingbeat.broadcast('t', 'said', json_build_object('n', {n}))")).await;
    }
}

pub(crate) async fn next(subscription: &mut Subscription) -> Broadcast {
    timeout(PATIENCE, subscription.recv()).await.expect("a broadcast in time").expect("not ended").expect("no lag")
}

pub(crate) fn number(broadcast: &Broadcast) -> u64 {
    broadcast.payload().parse::<Value>().expect("JSON")["n"].as_u64().expect("a number")
}

/// Expects these numbers as the next broadcasts.
pub(crate) async fn expect(subscription: &mut Subscription, numbers: impl IntoIterator<Item = u64>) {
    for expected in numbers {
        assert_eq!(number(&next(subscription).await), expected);
    }
}

/// A socket with the id `users:7`. If the client sends the parameter `slow`, `connect` waits until the test signals
/// `MAY_CONNECT`.
pub(crate) struct User;

pub(crate) static CONNECTING: Notify = Notify::const_new();
pub(crate) static MAY_CONNECT: Notify = Notify::const_new();

impl Socket for User {
    type State = ();

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(params: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        if params.get("slow").is_some() {
            CONNECTING.notify_one();
            MAY_CONNECT.notified().await;
        }
        Ok(Self)
    }

    fn id(&self) -> Option<String> {
        Some("users:7".into())
    }
}

pub(crate) async fn connect(node: &Node, query: &str) -> WebSocket {
    let url = format!("ws://{}/socket/websocket?vsn=2.0.0{query}", node.running.local_addr());
    WebSocket::connect(&url, &Default::default()).await.expect("the node admits everybody")
}

pub(crate) async fn expect_close(mut socket: WebSocket, code: u16) {
    assert!(timeout(PATIENCE, socket.recv()).await.expect("a Close in time").is_none());
    let end = format!("{:?}", socket.outcome());
    assert!(end.contains(&code.to_string()), "{end}");
}
