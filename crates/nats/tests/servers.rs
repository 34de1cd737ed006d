//! Tests with a NATS cluster of three servers: a node moves to servers that it has learnt of, and keeps the replicas of
//! the log.

use std::process::Command;
use std::time::Duration;

use async_nats::jetstream;
use futures_util::StreamExt as _;
use tokio::time::timeout;
use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_engine::hooks::silence;
use wingbeat_engine::testing::{HeldPort, Server};
use wingbeat_nats::Nats;
use wingbeat_testkit::{Folder, PATIENCE, eventually_async};

use crate::node::{Node, certify};
use crate::stream::operator;

const HOUR: Duration = Duration::from_hours(1);

/// Makes NATS list its servers to each new connection inside TLS, as it always does from 2.12 on. Earlier versions list
/// them only when they change, or if the client's account has a `max_payload` of its own.
const LISTS_SERVERS_AT_LOGIN: &str = "accounts { shop { jetstream: enabled, users: [{ user: node }], limits { max_payload: 512KB } } }\nno_auth_user: node";

/// Starts three servers. `config` returns more lines for the server with this index.
pub(crate) fn cluster(config: impl Fn(usize) -> String) -> Option<[Server; 3]> {
    let ports = [(); 3].map(|()| HeldPort::take());
    let routes = ports.each_ref().map(|port| format!("nats://{}", port.address()));
    let start = |index: usize| {
        let address = ports[index].address();
        let cluster = format!("cluster {{ name: test, listen: \"{address}\", routes: {routes:?} }}");
        Some(Server::nats(&format!("server_name: s{index}\n{cluster}\n{}", config(index)))?.holding(ports.clone()))
    };
    Some([start(0)?, start(1)?, start(2)?])
}

/// The certificate is for the name `localhost`, but the servers list each other by IP address. So a node must check a
/// learnt server's certificate against the host name in its own URL.
#[tokio::test]
async fn a_node_moves_to_a_server_that_it_has_learnt_of() {
    let folder = Folder::new("learnt");
    let (certificate, tls) = certify(&folder, "localhost");
    let Some([mut seed, second, _third]) = cluster(|_| format!("tls {{ {tls} }}\n{LISTS_SERVERS_AT_LOGIN}")) else {
        return;
    };
    let connect = |server: &Server| {
        let url = server.url().replace("nats://127.0.0.1", "tls://localhost");
        Node::start(Nats::connect(url).with_root_certificates(&certificate))
    };
    let node = connect(&seed);
    let other = connect(&second);
    // Once a broadcast from the second server has arrived, the seed server has listed the second server.
    other.reaches(&node).await;
    seed.kill();
    node.reaches(&other).await;
    other.reaches(&node).await;
}

#[tokio::test]
async fn a_node_leaves_a_server_in_lame_duck_mode() {
    let folder = Folder::new("lame-duck");
    let pid_files = ["0", "1", "2"].map(|name| folder.write(name, ""));
    // With these long times, a server in lame duck mode closes no connection while the test runs.
    let config = |index: usize| {
        format!("pid_file: {:?}\nlame_duck_grace_period: \"5m\"\nlame_duck_duration: \"10m\"", pid_files[index])
    };
    let Some([seed, second, mut third]) = cluster(config) else { return };
    // Without the third server, the node can only move to the second one, which the test observes.
    third.kill();
    let [node, other] = [&seed, &second].map(|server| Node::start(Nats::connect(server.url())));
    other.reaches(&node).await;
    // A node checks each new connection with a request, and the seed server accepts no connections in lame duck mode.
    // So such a request shows that the node has moved.
    let observer = async_nats::connect(second.url()).await.expect("a connection");
    let mut checks = observer.subscribe("wingbeat.default.nobody").await.expect("a subscription");
    observer.request("nowhere", "".into()).await.expect_err("the server has the subscription when it answers");
    let pid = std::fs::read_to_string(&pid_files[0]).expect("the server has written its id");
    assert!(Command::new("sh").args(["-c", &format!("kill -USR2 {pid}")]).status().expect("a shell").success());
    timeout(PATIENCE, checks.next()).await.expect("the node connects to another server");
    drop((checks, observer));
    node.reaches(&other).await;
}

#[tokio::test]
async fn a_node_adds_replicas_and_removes_none() {
    let Some(servers) = cluster(|_| String::new()) else { return };
    let operator = jetstream::new(async_nats::connect(servers[0].url()).await.expect("a connection"));
    let replicas = async || {
        let stream =
            eventually_async("the stream answers", async || operator.get_stream("wingbeat-default").await.ok());
        stream.await.cached_info().config.num_replicas
    };
    let use_log = async |adapter| {
        let node = Node::start(adapter);
        eventually_async("the log answers", async || {
            node.log(HOUR).bounds().await.inspect_err(|error| eprintln!("{error}")).ok()
        })
        .await;
    };
    let connect = || Nats::connect(servers[1].url());
    use_log(connect()).await;
    assert_eq!(replicas().await, 1);
    // NATS refuses three replicas until the third server has joined.
    eventually_async("the log has three replicas", async || {
        use_log(connect().with_log_replicas(3)).await;
        (replicas().await == 3).then_some(())
    })
    .await;
    use_log(connect()).await;
    assert_eq!(replicas().await, 3);
}

#[tokio::test]
async fn replicas_are_trimmed_only_by_a_version_that_keeps_the_rest_in_a_restart() {
    let Some(servers) = cluster(|_| String::new()) else { return };
    let node = Node::start(Nats::connect(servers[0].url()).with_log_replicas(3));
    let log = node.log(Duration::from_hours(1));
    for id in 1..=2 {
        eventually_async("the log takes an entry", async || log.append(id, "entry".into()).await.ok()).await;
    }
    eventually_async("the log answers", async || log.trim(2).await.ok()).await;
    let bounds = eventually_async("the log answers", async || log.bounds().await.ok()).await;
    assert_eq!(bounds.first == 2, operator(&servers[0]).await.client().is_server_compatible(2, 9, 19));
}

/// While a tool subscribes to all subjects, NATS no longer answers a request with "no responders". The node must not
/// take the missing answer for a dead connection.
#[tokio::test]
async fn an_idle_node_stays_connected_while_a_tool_watches_all_subjects_in_real_time() {
    let Some(server) = Server::nats("") else { return };
    // At its start, a node sends one more empty request, which the test would take for a new connection.
    let node = Node::start_and_settle(Nats::connect(server.url())).await;
    let tool = async_nats::connect(server.url()).await.expect("a connection");
    let all = tool.subscribe(">").await.expect("a subscription");
    // A node checks each new connection with an empty request. Those that measure the delay have a payload.
    let is_check = |message: &async_nats::Message| message.subject.ends_with(".nobody") && message.payload.is_empty();
    let mut checks = all.filter(|message| std::future::ready(is_check(message)));
    assert!(timeout(silence::TIMEOUT + 2 * silence::CHECK_INTERVAL, checks.next()).await.is_err());
    assert!(node.adapter.is_connected());
}
