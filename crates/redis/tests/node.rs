//! A node for tests: an endpoint without sockets, and its adapter.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use redis::{FromRedisValue, RedisResult, Value};
use serde_json::json;
use tokio::time::timeout;
use wingbeat_channels::pubsub::{Adapter as _, LogLimits, SharedLog};
use wingbeat_channels::{Config, Endpoint, EndpointHandle, Running, not_found};
use wingbeat_engine::testing::Server;
use wingbeat_redis::Redis;
use wingbeat_testkit::{Folder, Identity, eventually_async};

pub(crate) struct Node {
    pub(crate) adapter: Arc<Redis>,
    pub(crate) handle: EndpointHandle,
    _running: Running,
}

impl Node {
    pub(crate) fn start(adapter: Redis) -> Self {
        Self::try_start(adapter).expect("an endpoint starts")
    }

    pub(crate) fn try_start(adapter: Redis) -> Result<Self, String> {
        let adapter = Arc::new(adapter);
        let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
        let config = config.with_secret_key_base("a secret of the tests, long enough");
        let endpoint = Endpoint::new(config).with_adapter(adapter.clone());
        let handle = endpoint.handle();
        Ok(Self { adapter, handle, _running: endpoint.start(not_found()).map_err(|error| error.to_string())? })
    }

    pub(crate) fn log(&self) -> Arc<dyn SharedLog> {
        self.adapter.log(LogLimits::new(Duration::from_hours(1), 1 << 20)).expect("it has a log")
    }

    /// Appends an entry, and repeats it after an error as an endpoint does.
    pub(crate) async fn append(&self, id: u64) {
        eventually_async("the log takes an entry", async || self.log().append(id, "entry".into()).await.ok()).await;
    }

    /// The offset of the log's last entry, once this node is connected.
    pub(crate) async fn last_offset(&self) -> u64 {
        eventually_async("the log answers", async || self.log().bounds().await.ok()).await.last
    }

    /// Broadcasts repeatedly until `other` receives a broadcast.
    pub(crate) async fn reaches(&self, other: &Self) {
        let mut subscription = other.handle.subscribe("room:1");
        eventually_async("a broadcast reaches the other node", async || {
            let _ = self.handle.broadcast("room:1", "said", json!({}));
            timeout(Duration::from_millis(50), subscription.recv()).await.ok().flatten()
        })
        .await
        .expect("no lag");
    }
}

/// Runs a command on the server, as an operator would. `command` is split into arguments at its spaces.
pub(crate) fn run<T: FromRedisValue>(server: &Server, command: &str) -> RedisResult<T> {
    let words: Vec<_> = command.split(' ').collect();
    redis::cmd(words[0]).arg(&words[1..]).query(&mut redis::Client::open(server.url())?.get_connection()?)
}

/// Waits until the answer to a command contains `text`.
pub(crate) async fn says(server: &Server, command: &str, text: &str) {
    let says = async || format!("{:?}", run::<Value>(server, command).ok()?).contains(text).then_some(());
    eventually_async(&format!("{command} says {text}"), says).await;
}

/// The host and the port of a server, as two words.
pub(crate) fn host_and_port(server: &Server) -> String {
    server.address().replace(':', " ")
}

/// Starts a primary with this configuration, and a replica that has copied it.
pub(crate) async fn primary_and_replica(config: &str) -> Option<[Server; 2]> {
    let primary = Server::redis(&format!("repl-diskless-sync-delay 0\n{config}"))?;
    let replica = Server::redis(&format!("repl-diskless-sync-delay 0\nreplicaof {}", host_and_port(&primary)))?;
    says(&primary, "INFO replication", "state=online").await;
    says(&replica, "INFO replication", "master_link_status:up").await;
    Some([primary, replica])
}

/// Returns the URL of a proxy to `server` that changes a field in the answer to `HELLO`.
pub(crate) fn with_hello(server: &Server, field: &'static str, value: &'static str) -> String {
    let (listener, address) = (TcpListener::bind("127.0.0.1:0").expect("a port"), server.address());
    let url = format!("redis://{}", listener.local_addr().expect("it listens"));
    let forward = move |mut node: TcpStream| {
        let server = TcpStream::connect(&address)?;
        let (mut from, mut to) = (node.try_clone()?, server.try_clone()?);
        thread::spawn(move || io::copy(&mut from, &mut to));
        thread::spawn(move || {
            let mut lines = BufReader::new(server).split(b'\n').map_while(Result::ok);
            while let Some(line) = lines.next() {
                node.write_all(&[&line[..], b"\n"].concat())?;
                if line.trim_ascii_end() == field.as_bytes() && lines.nth(1).is_some() {
                    write!(node, "${}\r\n{value}\r\n", value.len())?;
                }
            }
            io::Result::Ok(())
        });
        io::Result::Ok(())
    };
    thread::spawn(move || listener.incoming().try_for_each(|node| forward(node?)));
    url
}

/// Creates a certificate. Returns its file, and the configuration of a server that speaks only TLS.
pub(crate) fn certify(folder: &Folder) -> (PathBuf, String) {
    certify_as(folder, "127.0.0.1")
}

/// As [`certify`], with a certificate only for `host`.
pub(crate) fn certify_as(folder: &Folder, host: &str) -> (PathBuf, String) {
    let [certificate, key] = Identity::new(&[host]).save(folder);
    let config = format!(
        "port 0\ntls-port PORT\ntls-auth-clients no\ntls-replication yes\ntls-cluster yes\n\
         tls-cert-file {certificate:?}\ntls-key-file {key:?}\ntls-ca-cert-file {certificate:?}"
    );
    (certificate, config)
}
