//! A server with a real broker: each option reaches the adapter.

use wingbeat_engine::testing::Server;
use wingbeat_testkit::{Folder, Identity, Program};

use crate::support::{run, wingbeat};

/// Runs a server with these options until it logs `expected`. Panics with its log if it does not.
fn logs(options: &[&str], expected: &str) {
    logs_with(&[], options, expected);
}

fn logs_with(variables: &[(&str, &str)], options: &[&str], expected: &str) {
    let mut serve = wingbeat(&["serve", "--listen", "127.0.0.1:0", "--public", "news:*", "--history", "news:*"]);
    Program::start(serve.envs(variables.to_vec()).args(options)).stderr.up_to(expected);
}

/// Writes a certificate for 127.0.0.1 and its key, and returns their paths.
fn certificate(folder: &Folder) -> [String; 2] {
    Identity::new(&["127.0.0.1"]).save(folder).map(|path| path.display().to_string())
}

#[test]
fn broker_ca_is_trusted_for_nats() {
    let folder = Folder::new("nats-ca");
    let [ca, key] = certificate(&folder);
    let Some(nats) = Server::nats(&format!("tls {{ cert_file: {ca:?}, key_file: {key:?} }}")) else { return };
    let url = format!("tls://{}", nats.address());
    logs(&["--nats", &url, "--broker-ca", &ca], "NATS is connected");
    logs(&["--nats", &url], "NATS refuses this node");
}

#[test]
fn broker_ca_is_trusted_for_redis() {
    let folder = Folder::new("redis-ca");
    let [ca, key] = certificate(&folder);
    let tls = format!("port 0\ntls-port PORT\ntls-auth-clients no\ntls-cert-file {ca:?}\ntls-key-file {key:?}");
    let Some(redis) = Server::redis(&tls) else { return };
    logs(&["--redis", &format!("rediss://{}", redis.address()), "--broker-ca", &ca], "Redis is connected");
}

#[test]
#[cfg(feature = "nats-credentials")]
fn nats_credentials_are_read_from_the_file() {
    let Some(nats) = Server::nats("") else { return };
    let options = ["--nats", &nats.url(), "--nats-credentials", "/nowhere/user.creds"];
    logs(&options, "cannot read /nowhere/user.creds");
}

#[test]
fn the_size_of_the_shared_log_is_logged_and_nats_replicas_are_asked_for() {
    let Some(nats) = Server::nats("") else { return };
    let url = nats.url();
    let mut demo = wingbeat(&["demo", "--listen", "127.0.0.1:0", "--nats", &url]);
    let mut first = Program::start(demo.env("WINGBEAT_SHARED_LOG_SIZE", "24MiB"));
    let log = first.stderr.up_to("the shared log may use");
    assert!(log.contains("may use 24.00 MiB, and histories and revocations may hold 6.00 MiB"), "{log}");
    // A single NATS server cannot keep three replicas. The second node logs that error once the first node has created
    // the shared log.
    logs(&["--nats", &url, "--nats-replicas", "3"], "expected 3 replicas, it has 1");
}

#[test]
fn the_cluster_names_the_schema_in_postgres() {
    let printed = run(&["postgres", "schema", "--cluster", "shop"], b"").stdout;
    assert_eq!(printed, wingbeat::postgres::Postgres::connect("").with_cluster("shop").schema().expect("a name"));
    let Some(postgres) = Server::postgres("") else { return };
    logs(&["--postgres", &postgres.url(), "--cluster", "shop"], "wingbeat_shop");
}

#[test]
fn an_empty_variable_that_changes_the_cluster_is_a_warning() {
    logs_with(&[("WINGBEAT_REDIS", "")], &[], "WINGBEAT_REDIS is empty");
    logs_with(&[("WINGBEAT_CLUSTER", "")], &["--redis", "redis://127.0.0.1:1"], "WINGBEAT_CLUSTER is empty");
}

#[test]
fn an_option_without_its_broker_is_an_error() {
    for options in [
        &["--broker-ca", "ca.pem"][..],
        &["--routing", "by-topic"],
        &["--routing", "topics", "--nats", "nats://127.0.0.1:1"],
        &["--broker-ca", "ca.pem", "--postgres", "postgres://127.0.0.1:1"],
        &["--nats-replicas", "3"],
        &["--nats-replicas", "3", "--redis", "redis://127.0.0.1:1"],
        &["--nats-replicas", "0", "--nats", "nats://127.0.0.1:1"],
    ] {
        // The address is invalid, so that the server exits even if it wrongly accepts the options.
        let ended = run(&[&["serve", "--listen", "no address"], options].concat(), b"");
        assert!(ended.status == Some(2) && ended.stderr.contains(options[0]), "{ended:?}");
    }
}
