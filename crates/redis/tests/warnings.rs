//! Tests what a node logs about the settings of Redis, about several servers, and when it flushes. The test captures
//! the log of the whole process, so it must stay the only one in this program.

#[expect(dead_code, reason = "the other tests use the rest")]
mod node;

use std::sync::Mutex;
use std::{io, mem};

use tracing::Level;
use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_engine::testing::Server;
use wingbeat_redis::Redis;

use crate::node::{Node, eventually, free_port, run, with_hello};

static LOG: Mutex<Vec<u8>> = Mutex::new(Vec::new());

struct Capture;

impl io::Write for Capture {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        LOG.lock().expect("no panic").write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The warnings and errors since the last call.
fn take_log() -> String {
    String::from_utf8(mem::take(&mut *LOG.lock().expect("no panic"))).expect("text")
}

/// The warnings and errors of a node that starts with these URLs.
fn start(urls: &str) -> String {
    let _node = Node::start(Redis::connect(urls));
    take_log()
}

#[tokio::test]
async fn a_node_warns_of_what_is_wrong_and_of_nothing_else() {
    tracing_subscriber::fmt().with_max_level(Level::WARN).with_ansi(false).with_writer(|| Capture).init();
    let Some(server) = Server::redis("") else { return };
    let node = Node::start(Redis::connect(server.url()));
    for _ in 0..2 {
        node.adapter.flush().await;
    }
    assert_eq!(take_log(), "", "a flush with nothing to send keeps the connection");
    drop(node);

    let log = start(&with_hello(&server, "version", "6.0.20"));
    assert!(log.contains("expected Redis 6.2 or later, the server has 6.0.20"), "{log}");

    let Some(locked) = Server::redis("requirepass right") else { return };
    let log = start(&format!("redis://:wrong@{},redis://127.0.0.1:{}", locked.address(), free_port()));
    assert!(log.contains("refuses this node") && log.contains("WRONGPASS"), "a later URL hides nothing: {log}");

    let Some(sentinel) = Server::sentinel("") else { return };
    let log = start(&sentinel.url());
    assert!(log.contains("add ?sentinel=NAME to the URL"), "{log}");
    let log = start(&format!("{}?sentinel=shop", sentinel.url()));
    assert!(log.contains("knows no primary \"shop\""), "{log}");

    let Some(cache) = Server::redis("maxmemory 100mb\nmaxmemory-policy allkeys-lru") else { return };
    let _node = Node::start(Redis::connect(cache.url()));
    let log = take_log();
    assert!(log.contains("expected maxmemory-policy noeviction, Redis has allkeys-lru"), "{log}");
    run::<()>(&cache, "CLIENT KILL TYPE pubsub").expect("the node is disconnected");
    let mut log = String::new();
    eventually("the node reconnects", async || {
        log += &take_log();
        log.contains("connected again").then_some(())
    })
    .await;
    assert!(!log.contains("maxmemory-policy"), "a warning is not repeated: {log}");
}
