//! Tests permissions, login and TLS with a real Redis server, and that errors show no credentials. Users have copied
//! the permissions from the guide: if the adapter needs more, their nodes fail after an update.

use std::fs;

use serde_json::json;
use tokio::time::timeout;
use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_engine::testing::{Server, a_log_keeps_its_order, a_node_serves_alone_and_comes_back};
use wingbeat_redis::{Redis, Routing};
use wingbeat_testkit::{Folder, PATIENCE};

use crate::node::{Node, certify};

/// The permissions that docs/guide/redis.md recommends, without `+info`, which only warnings need.
pub(crate) const RIGHTS: &str = "user default off ~* +@all
user shop on >secret ~wingbeat:{shop}:* resetchannels &wingbeat:{shop}:* +@all -@admin -@dangerous";

#[tokio::test]
async fn the_rights_of_the_guide_are_enough() {
    let Some(mut server) = Server::redis(RIGHTS) else { return };
    let url = server.url();
    let connect = || Redis::connect(&url).with_cluster("shop").with_user("shop", "secret");
    a_log_keeps_its_order(connect).await;
    let last = Node::start(connect()).last_offset().await;
    a_node_serves_alone_and_comes_back(&mut server, connect).await;
    assert_eq!(Node::start(connect()).last_offset().await, last, "Redis may load its own file when it restarts");
    assert_eq!(start(connect().with_cluster("other")), Ok(false), "a cluster is its own");
}

/// Starts an endpoint, and returns whether its adapter is connected.
fn start(adapter: Redis) -> Result<bool, String> {
    Node::try_start(adapter).map(|node| node.adapter.is_connected())
}

#[tokio::test]
async fn tls_needs_an_authority_that_is_trusted() {
    let folder = Folder::new("tls");
    let (certificate, config) = certify(&folder);
    let Some(server) = Server::redis(&config) else { return };
    let url = format!("rediss://{}", server.address());
    assert_eq!(start(Redis::connect(&url).with_root_certificates(&certificate)), Ok(true));
    assert_eq!(start(Redis::connect(&url)), Ok(false), "the system does not know the authority");
}

#[tokio::test]
async fn the_log_is_read_over_tls() {
    let folder = Folder::new("tls-log");
    let (certificate, config) = certify(&folder);
    let Some(server) = Server::redis(&config) else { return };
    let url = format!("rediss://{}", server.address());
    a_log_keeps_its_order(|| Redis::connect(&url).with_root_certificates(&certificate)).await;
}

#[cfg(unix)]
#[tokio::test]
async fn the_log_is_read_over_a_unix_socket_from_its_database() {
    let folder = Folder::new("unix");
    let path = folder.join("redis.sock");
    let Some(server) = Server::redis(&format!("unixsocket {path:?}")) else { return };
    a_log_keeps_its_order(|| Redis::connect(format!("unix://{}?db=2", path.display()))).await;
    assert_eq!(crate::node::run::<u64>(&server, "DBSIZE").expect("a size"), 0, "the database 0 stays empty");
}

#[tokio::test]
async fn pem_in_one_line_is_read_and_an_encrypted_key_is_named() {
    let folder = Folder::new("one-line");
    let (certificate, config) = certify(&folder);
    let Some(server) = Server::redis(&config.replace("tls-auth-clients no", "tls-auth-clients yes")) else { return };
    let file = certificate.with_file_name("both.pem");
    let both =
        [certificate.with_file_name("key.pem"), certificate].map(|path| fs::read_to_string(path).expect("a file"));
    let start_with = |pem: String| {
        fs::write(&file, format!("\u{FEFF}{pem:?}")).expect("it can be written");
        let redis = Redis::connect(format!("rediss://{}", server.address())).with_root_certificates(&file);
        start(redis.with_client_certificate(&file, &file))
    };
    assert_eq!(start_with(both.concat()), Ok(true));
    let error = start_with(both.concat().replace("PRIVATE", "ENCRYPTED PRIVATE")).expect_err("it needs a password");
    assert!(error.contains("both.pem: expected a private key in PEM, found an encrypted key"), "{error}");
}

#[tokio::test]
async fn what_cannot_be_used_is_an_error_without_credentials() {
    for (adapter, expected) in [
        (Redis::connect("redis://shop:s3cr3t@10.0.0.5:port"), "expected URLs such as redis://"),
        (Redis::connect("http://shop:s3cr3t@10.0.0.5"), "expected URLs such as redis://"),
        (Redis::connect("redis://localhost:1#s3cr3t@127.0.0.1"), "percent-encode"),
        (Redis::connect("redis://shop:s3cr3t/x@127.0.0.1"), "percent-encode"),
        (Redis::connect("redis://shop:s3cr3t,x@127.0.0.1"), "percent-encode"),
        (Redis::connect("redis://10.0.0.5").with_cluster("a.b"), "expected a cluster name"),
        (
            Redis::connect("redis://127.0.0.1:1,redis://127.0.0.1:2/3"),
            "same database number in all URLs, found 0 and 3",
        ),
    ] {
        assert!(!format!("{adapter:?}").contains("s3cr3t"));
        let error = start(adapter).expect_err("the endpoint does not start");
        assert!(error.contains(expected) && !error.contains("s3cr3t"), "{error}");
    }
}

#[tokio::test]
async fn databases_with_different_numbers_are_isolated() {
    let Some(server) = Server::redis(&RIGHTS.replace("{shop}", "{default}")) else { return };
    for routing in [Routing::default(), Routing::ByTopic] {
        let start = |number| {
            let adapter = Redis::connect(format!("{}/{number}", server.url()));
            Node::start(adapter.with_user("shop", "secret").with_routing(routing))
        };
        let applications = [0, 1, 2].map(|number| (start(number), start(number)));
        let mut inboxes = applications.each_ref().map(|(_, receiver)| receiver.handle.subscribe("inbox:7"));
        // A node's subscriptions reach Redis in their order, so this also waits for that of the inbox.
        for (sender, receiver) in &applications {
            sender.reaches(receiver).await;
        }
        // Each application sends only when the message of the one before has passed Redis. A leak would come first.
        for round in 0..2 {
            for (number, ((sender, _), inbox)) in applications.iter().zip(&mut inboxes).enumerate() {
                let event = format!("{round} of {number}");
                sender.handle.broadcast("inbox:7", &event, json!({})).expect("it is connected");
                let received =
                    timeout(PATIENCE, inbox.recv()).await.expect("a broadcast").expect("not ended").expect("no lag");
                assert_eq!(received.event(), event);
            }
        }
    }
}

#[tokio::test]
async fn a_named_cluster_keeps_its_channels_in_any_database() {
    let Some(server) = Server::redis("") else { return };
    let start = |number| Node::start(Redis::connect(format!("{}/{number}", server.url())).with_cluster("shop"));
    let [one, other] = [1, 2].map(start);
    one.reaches(&other).await;
    one.append(1).await;
    assert_eq!(other.log().bounds().await.expect("a log").last, 0);
}
