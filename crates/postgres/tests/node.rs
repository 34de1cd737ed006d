//! A node for tests, and the connection of an application to its database.

use std::sync::Arc;

use serde_json::Value;
use tokio::time::timeout;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};
use wingbeat_channels::{Broadcast, Config, Endpoint, EndpointHandle, Running, Subscription, not_found};
use wingbeat_postgres::Postgres;
use wingbeat_testkit::{PATIENCE, eventually_async};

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
    timeout(PATIENCE, subscription.recv()).await.expect("a broadcast in time").expect("no lag")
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
