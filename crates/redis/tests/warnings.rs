//! Tests what a node logs about the settings of Redis, about several servers, about Phoenix, and when Redis is full.
//! The test captures the log of the whole process, so it must stay the only one in this program.

#[expect(dead_code, reason = "the other tests use the rest")]
mod node;

use std::assert_matches;
use std::sync::LazyLock;

use serde_json::json;
use tokio::time::timeout;
use tracing::Level;
use wingbeat_channels::pubsub::{Adapter as _, BroadcastError};
use wingbeat_channels::{Config, Endpoint, History, not_found};
use wingbeat_engine::TopicKey;
use wingbeat_engine::testing::{HeldPort, Server};
use wingbeat_redis::{Phoenix, Redis, Routing};
use wingbeat_testkit::{LogBuffer, PATIENCE, eventually_async, is_slow_turn};
use wingbeat_token::hooks::etf::{self, Term};

use crate::node::{Node, host_and_port, run, says, with_hello};

static LOG: LazyLock<LogBuffer> = LazyLock::new(LogBuffer::default);

/// The warnings and errors since the last call, without slow turns.
fn take_log() -> String {
    LOG.take().split_inclusive('\n').filter(|line| !is_slow_turn(line)).collect()
}

async fn take_log_until(text: &str) -> String {
    let mut log = String::new();
    eventually_async(&format!("the log says {text}"), async || {
        log += &take_log();
        log.contains(text).then_some(())
    })
    .await;
    log
}

/// The warnings and errors of a node that starts with these URLs.
fn start(urls: &str) -> String {
    let _node = Node::start(Redis::connect(urls));
    take_log()
}

#[tokio::test]
async fn a_node_warns_of_what_is_wrong_and_of_nothing_else_under_load() {
    tracing_subscriber::fmt().with_max_level(Level::WARN).with_ansi(false).with_writer(LOG.writer()).init();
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
    let closed = HeldPort::take();
    let log = start(&format!("redis://:wrong@{},redis://{}", locked.address(), closed.address()));
    assert!(log.contains("refuses this node") && log.contains("WRONGPASS"), "a later URL hides nothing: {log}");

    let Some(sentinel) = Server::sentinel("") else { return };
    let log = start(&sentinel.url());
    assert!(log.contains("add ?sentinel=NAME to the URL"), "{log}");
    let log = start(&format!("{}?sentinel=shop", sentinel.url()));
    assert!(log.contains("knows no primary \"shop\""), "{log}");

    let monitor = format!("sentinel monitor shop {} 1\nsentinel auth-pass shop right", host_and_port(&locked));
    let Some(sentinel) = Server::sentinel(&monitor) else { return };
    let log = start(&format!("redis://:wrong@{}?sentinel=shop", sentinel.address()));
    assert!(log.contains(&format!("{} answers WRONGPASS", locked.address())), "{log}");

    let Some(full) = Server::redis("maxclients 1") else { return };
    let log = start(&format!("{}/3", full.url()));
    assert!(log.contains("max number of clients reached"), "{log}");

    let Some(cache) = Server::redis("maxmemory 100mb\nmaxmemory-policy allkeys-lru") else { return };
    let _node = Node::start(Redis::connect(cache.url()));
    let log = take_log();
    assert!(log.contains("expected maxmemory-policy noeviction, Redis has allkeys-lru"), "{log}");
    assert!(log.contains("revoked tokens can become valid again"), "{log}");
    run::<()>(&cache, "CLIENT KILL TYPE pubsub").expect("the node is disconnected");
    let log = take_log_until("connected again").await;
    assert!(!log.contains("maxmemory-policy"), "a warning is not repeated: {log}");

    phoenix_causes_one_warning_for_each_reason(&server).await;
    a_full_redis_is_reported_once_and_so_is_a_broadcast_that_is_given_up(&server).await;
    a_shard_that_is_down_is_two_lines().await;
}

async fn a_shard_that_is_down_is_two_lines() {
    let buses = [(); 2].map(|()| HeldPort::take());
    let [bus, other_bus] = buses.each_ref().map(|bus| bus.address().port());
    let start = |bus| Server::redis(&format!("cluster-enabled yes\ncluster-port {bus}\ncluster-node-timeout 60000"));
    let (Some(primary), Some(mut shard)) = (start(bus), start(other_bus)) else { return };
    let group = &TopicKey::of("room:1").to_string()[..2];
    let slot: u16 = run(&primary, &format!("CLUSTER KEYSLOT {group}")).expect("a slot");
    run::<()>(&primary, &format!("CLUSTER ADDSLOTSRANGE 0 {} {} 16383", slot - 1, slot + 1)).expect("slots");
    run::<()>(&shard, &format!("CLUSTER ADDSLOTS {slot}")).expect("a slot");
    run::<()>(&primary, &format!("CLUSTER MEET {} {other_bus}", host_and_port(&shard))).expect("they meet");
    for server in [&primary, &shard] {
        says(server, "CLUSTER INFO", "cluster_state:ok").await;
    }
    take_log();
    let node = Node::start(Redis::connect(primary.url()).with_routing(Routing::ByTopic));
    let _member = node.handle.subscribe("room:1");
    node.adapter.flush().await;
    let killed_at = std::time::Instant::now();
    shard.kill();
    shard.start();
    eventually_async("the topic is subscribed again", async || {
        let _ = node.handle.broadcast("room:1", "said", json!({}));
        (!run::<Vec<String>>(&shard, "PUBSUB SHARDCHANNELS").ok()?.is_empty()).then_some(())
    })
    .await;
    let log = take_log();
    let [down, ref causes @ .., back] = log.lines().collect::<Vec<_>>()[..] else { panic!("expected 2 lines: {log}") };
    // On a busy machine, the outage can last long enough for further causes to be logged.
    assert!(causes.is_empty() || killed_at.elapsed() >= wingbeat_base::OutageCauses::LASTING, "{log}");
    assert!(down.contains("a shard of Redis cannot be reached") && down.contains(&shard.address()), "{log}");
    assert!(back.contains("can be reached again"), "{log}");
}

async fn phoenix_causes_one_warning_for_each_reason(server: &Server) {
    let mut connection = redis::Client::open(server.url()).and_then(|client| client.get_connection()).expect("Redis");
    let mut version_2 = connection.as_pubsub();
    version_2.subscribe("phx:Elixir.MyApp.PubSub").expect("it subscribes");
    let adapter = Redis::connect(server.url()).with_phoenix(Phoenix::new("MyApp.PubSub"));
    let endpoint = Endpoint::new(config()).with_history("chat:*", History::new()).with_adapter(adapter);
    let handle = endpoint.handle();
    let mut subscription = handle.subscribe("chat:1");
    let _running = endpoint.start(not_found()).expect("it starts");
    drop(version_2);

    let user = Term::structure("Elixir.MyApp.User", [("password_hash", Term::text("not-for-clients"))]);
    for payload in [user.clone(), user, Term::Map(Vec::new()), Term::Map(Vec::new())] {
        let fields = [("topic", Term::text("chat:1")), ("event", Term::text("e")), ("payload", payload)];
        let message = Term::structure("Elixir.Phoenix.Socket.Broadcast", fields);
        let [except, node, dispatcher] = ["except", "a", "Elixir.Phoenix.Channel.Server"].map(Term::atom);
        let packet = Term::Tuple(vec![Term::Integer(3), except, node, Term::text("chat:1"), message, dispatcher]);
        let mut publish = redis::cmd("PUBLISH");
        publish.arg("phx:Elixir.MyApp.PubSub.Adapter").arg(etf::encode(&packet));
        publish.exec(&mut connection).expect("it publishes");
    }
    for _ in 0..2 {
        timeout(PATIENCE, subscription.recv()).await.expect("a broadcast comes").expect("not ended").expect("no lag");
    }
    let log = take_log();
    let [name, unknown, history] = log.lines().collect::<Vec<_>>()[..] else { panic!("expected 4 lines: {log}") };
    assert!(name.contains("check the name of the PubSub") && name.contains(r#""phx:Elixir.MyApp.PubSub""#), "{log}");
    assert!(unknown.contains("the struct MyApp.User") && !unknown.contains("not-for-clients"), "{log}");
    assert!(history.contains("a history does not keep broadcasts from Phoenix"), "{log}");
}

fn config() -> Config {
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    config.with_secret_key_base("a secret of the tests, long enough")
}

/// This check takes 45 s, because a node tries for that long to append a broadcast.
async fn a_full_redis_is_reported_once_and_so_is_a_broadcast_that_is_given_up(server: &Server) {
    let endpoint = Endpoint::new(config()).with_history("chat:*", History::new());
    let endpoint = endpoint.with_adapter(Redis::connect(server.url()));
    let handle = endpoint.handle();
    let _running = endpoint.start(not_found()).expect("it starts");
    handle.ready().await;
    run::<()>(server, "CONFIG SET maxmemory 1").expect("it is allowed");
    let given_up = handle.broadcast_confirmed("chat:1", "said", json!({})).await;
    assert_matches!(given_up, Err(BroadcastError::Unconfirmed));
    assert_eq!((handle.stats().broadcasts_given_up, handle.is_broker_available(), handle.is_ready()), (1, false, true));

    run::<()>(server, "CONFIG SET maxmemory 0").expect("it is allowed");
    handle.broadcast_confirmed("chat:1", "said", json!({})).await.expect("there is space again");
    let log = take_log_until("accepts the shared log again").await;
    let [full, refused, given_up, _] = log.lines().collect::<Vec<_>>()[..] else { panic!("expected 4 lines: {log}") };
    assert!(full.contains("WINGBEAT_SHARED_LOG_SIZE"), "{log}");
    assert!(refused.contains("the broker refuses the shared log") && refused.contains("maxmemory"), "{log}");
    assert!(given_up.contains("giving up broadcasts") && given_up.contains("total=1"), "{log}");
}
