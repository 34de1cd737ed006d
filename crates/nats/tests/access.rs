//! Tests permissions, login and TLS with a real NATS server, and that errors show no credentials. Users have copied the
//! permissions from the guide: if the adapter needs more, their nodes fail after an update.

use std::time::Duration;

use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_engine::testing::{
    HeldPort, Server, a_log_appends_together_and_trims, a_log_keeps_its_order, a_node_serves_alone_and_comes_back, skip,
};
use wingbeat_nats::Nats;
use wingbeat_testkit::{Folder, eventually_async};

use crate::node::{Node, certify};

/// The permissions that docs/guide/nats.md recommends, without those for rooms and the optional `$JS.API.INFO`.
pub(crate) const RIGHTS: &str = r#"
authorization {
  users = [{
    user: shop, password: secret
    permissions: {
      subscribe: ["wingbeat.shop.>"]
      publish: [
        "wingbeat.shop.>"
        "$JS.API.STREAM.*.wingbeat-shop"
        "$JS.API.STREAM.MSG.GET.wingbeat-shop"
        "$JS.API.CONSUMER.CREATE.wingbeat-shop"
        "$JS.API.CONSUMER.MSG.NEXT.wingbeat-shop.*"
      ]
    }
  }]
}"#;

#[tokio::test]
async fn the_rights_of_the_guide_are_enough() {
    let Some(mut server) = Server::nats(RIGHTS) else { return };
    let url = server.url();
    let connect = || Nats::connect(&url).with_cluster("shop").with_user("shop", "secret");
    a_log_keeps_its_order(connect).await;
    a_node_serves_alone_and_comes_back(&mut server, connect).await;
    assert_eq!(start(connect().with_cluster("other")), Ok(false), "a cluster is its own");
}

/// Starts an endpoint, and returns whether its adapter is connected.
fn start(adapter: Nats) -> Result<bool, String> {
    Node::try_start(adapter).map(|node| node.adapter.is_connected())
}

#[tokio::test]
async fn tls_needs_an_authority_that_is_trusted() {
    let folder = Folder::new("tls");
    let (certificate, tls) = certify(&folder, "127.0.0.1");
    let Some(server) = Server::nats(&format!("tls {{ {tls} }}")) else { return };
    let url = format!("tls://{}", server.address());
    assert_eq!(start(Nats::connect(&url).with_root_certificates(&certificate)), Ok(true));
    assert_eq!(start(Nats::connect(&url)), Ok(false), "the system does not know the authority");
}

/// Writes a new certificate and its key into one file, as a quoted line of an environment variable. Returns that file,
/// and the configuration of a server that has the same certificate and asks clients for it.
fn renew_in_one_line(folder: &Folder) -> (std::path::PathBuf, String) {
    let (certificate, tls) = certify(folder, "127.0.0.1");
    let both = ["key.pem", "certificate.pem"].map(|name| std::fs::read_to_string(folder.join(name)).expect("a file"));
    let file = folder.write("both.pem", format!("\u{FEFF}{:?}", both.concat()));
    (file, format!("tls {{ {tls}, ca_file: {certificate:?}, verify: true }}"))
}

#[tokio::test]
async fn pem_in_one_line_is_read_and_read_again_after_a_renewal() {
    let folder = Folder::new("one-line");
    let (file, config) = renew_in_one_line(&folder);
    let Some(mut server) = Server::nats(&config) else { return };
    let nats = Nats::connect(format!("tls://{}", server.address())).with_root_certificates(&file);
    let node = Node::start(nats.with_client_certificate(&file, &file));
    assert!(node.adapter.is_connected());
    server.kill();
    eventually_async("the node notices", async || !node.adapter.is_connected()).await;
    // The test must renew the certificate after the node has begun to reconnect, to show that each attempt reads the
    // file. The node begins within 250 ms, but the test has no event to wait for.
    tokio::time::sleep(Duration::from_millis(500)).await;
    renew_in_one_line(&folder);
    server.start();
    eventually_async("the node has the new certificate", async || node.adapter.is_connected()).await;
}

#[tokio::test]
async fn what_cannot_be_used_is_an_error_without_credentials() {
    for (adapter, expected) in [
        (Nats::connect("nats://shop:s3cr3t@10.0.0.5:port"), "expected URLs such as nats://"),
        (Nats::connect("http://shop:s3cr3t@10.0.0.5"), "expected URLs such as nats://"),
        (Nats::connect("nats://localhost:1#s3cr3t@127.0.0.1"), "percent-encode"),
        (Nats::connect("nats://shop:s3cr3t/x@127.0.0.1"), "percent-encode"),
        (Nats::connect("nats://shop:s3cr3t,x@127.0.0.1"), "percent-encode"),
        (Nats::connect("nats://127.0.0.1?domain=a.b"), "expected a JetStream domain"),
        (Nats::connect("nats://10.0.0.5").with_cluster("a.b"), "expected a cluster name"),
    ] {
        assert!(!format!("{adapter:?}").contains("s3cr3t"));
        let error = start(adapter).expect_err("the endpoint does not start");
        assert!(error.contains(expected) && !error.contains("s3cr3t"), "{error}");
    }
}

#[tokio::test]
async fn a_server_can_expect_the_tls_handshake_first() {
    let Some(plain) = Server::nats("") else { return };
    if !async_nats::connect(plain.url()).await.expect("a connection").is_server_compatible(2, 11, 0) {
        return skip("needs NATS 2.11, which `cargo xtask test --all` runs it with");
    }
    let folder = Folder::new("handshake-first");
    let (certificate, tls) = certify(&folder, "127.0.0.1");
    let Some(server) = Server::nats(&format!("tls {{ {tls}, handshake_first: true }}")) else { return };
    let url = format!("tls://{}?handshake_first", server.address());
    a_log_keeps_its_order(|| Nats::connect(&url).with_root_certificates(&certificate)).await;
}

/// The Wingbeat nodes connect to a NATS leaf node with its own JetStream, but keep the shared log in the domain of the
/// hub.
#[tokio::test]
async fn the_log_can_be_in_another_domain() {
    let (folder, port) = (Folder::new("domain"), HeldPort::take());
    let address = port.address();
    let in_domain = |domain: &str, config: &str| {
        Server::nats(&format!("jetstream {{ domain: {domain}, store_dir: {:?} }}\n{config}", folder.join(domain)))
    };
    let Some(hub) = in_domain("hub", &format!("leafnodes {{ listen: \"{address}\" }}")) else { return };
    let remote = format!("leafnodes {{ remotes: [{{ url: \"nats://{address}\" }}] }}");
    let Some(leaf) = in_domain("leaf", &format!("{remote}\n{}", RIGHTS.replace("$JS.API", "$JS.hub.API"))) else {
        return;
    };
    let connect =
        || Nats::connect(format!("{}?domain=hub", leaf.url())).with_cluster("shop").with_user("shop", "secret");
    let (direct, node) = (Node::start(Nats::connect(hub.url()).with_cluster("shop")), Node::start(connect()));
    node.reaches(&direct).await;
    direct.reaches(&node).await;
    a_log_keeps_its_order(connect).await;
    let bounds = direct.log(Duration::from_hours(1)).bounds().await.expect("a log");
    assert_ne!(bounds.last, 0, "the hub has the entries");
}

#[tokio::test]
async fn the_log_appends_together_and_trims() {
    let Some(server) = Server::nats(RIGHTS) else { return };
    a_log_appends_together_and_trims(Nats::connect(server.url()).with_cluster("shop").with_user("shop", "secret"))
        .await;
}
