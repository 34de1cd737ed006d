//! `wingbeat serve` with a real broker: each option reaches the adapter.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use wingbeat_engine::testing::Server;

use crate::support::{run, wingbeat};

/// Runs a server with these options until it logs `expected`. Panics with its log if it does not.
fn logs(options: &[&str], expected: &str) {
    let mut child = wingbeat(&["serve", "--listen", "127.0.0.1:0"]).args(options).spawn().expect("the binary");
    let (stderr, (sender, lines)) = (child.stderr.take().expect("piped"), mpsc::channel());
    thread::spawn(move || BufReader::new(stderr).lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    let (deadline, mut log) = (Instant::now() + Duration::from_secs(30), String::new());
    while !log.contains(expected)
        && let Ok(line) = lines.recv_timeout(deadline.saturating_duration_since(Instant::now()))
    {
        log += &format!("{line}\n");
    }
    child.kill().expect("it can be killed");
    child.wait().expect("it ends");
    assert!(log.contains(expected), "expected {expected:?} in:\n{log}");
}

#[test]
fn broker_ca_is_trusted_for_nats_and_redis() {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    let folder = std::env::temp_dir().join(format!("wingbeat-broker-ca-{}", std::process::id()));
    let [certificate, key] = ["certificate.pem", "key.pem"].map(|name| folder.join(name));
    fs::create_dir_all(&folder).expect("there can be a folder");
    fs::write(&certificate, own.cert.pem()).expect("it can be written");
    fs::write(&key, own.signing_key.serialize_pem()).expect("it can be written");
    let ca = certificate.to_str().expect("text");
    if let Some(nats) = Server::nats(&format!("tls {{ cert_file: {certificate:?}, key_file: {key:?} }}")) {
        let url = format!("tls://{}", nats.address());
        logs(&["--nats", &url, "--broker-ca", ca], "NATS is connected");
        logs(&["--nats", &url], "NATS refuses this node");
    }
    let tls =
        format!("port 0\ntls-port PORT\ntls-auth-clients no\ntls-cert-file {certificate:?}\ntls-key-file {key:?}");
    if let Some(redis) = Server::redis(&tls) {
        logs(&["--redis", &format!("rediss://{}", redis.address()), "--broker-ca", ca], "Redis is connected");
    }
    fs::remove_dir_all(&folder).expect("it can be removed");
}

#[test]
#[cfg(feature = "nats-credentials")]
fn nats_credentials_are_read_from_the_file() {
    let Some(nats) = Server::nats("") else { return };
    let options = ["--nats", &nats.url(), "--nats-credentials", "/nowhere/user.creds"];
    logs(&options, "cannot read /nowhere/user.creds");
}

#[test]
fn nats_replicas_are_asked_for() {
    let Some(nats) = Server::nats("") else { return };
    let url = nats.url();
    let mut first = wingbeat(&["serve", "--listen", "127.0.0.1:0", "--nats", &url]).spawn().expect("the binary");
    // One server cannot have three replicas. The second node says so once the first has created the log.
    let warns = || logs(&["--nats", &url, "--nats-replicas", "3"], "expected 3 replicas, it has 1");
    let warned = thread::scope(|scope| scope.spawn(warns).join());
    first.kill().expect("it can be killed");
    first.wait().expect("it ends");
    warned.expect("a warning");
}

#[test]
fn an_option_without_its_broker_is_an_error() {
    for options in [
        &["--broker-ca", "ca.pem"][..],
        &["--routing", "by-topic"],
        &["--routing", "topics", "--nats", "nats://127.0.0.1:1"],
        &["--nats-replicas", "3"],
        &["--nats-replicas", "3", "--redis", "redis://127.0.0.1:1"],
        &["--nats-replicas", "0", "--nats", "nats://127.0.0.1:1"],
    ] {
        // The address is wrong, so the server ends also if it accepts the options.
        let ended = run(&[&["serve", "--listen", "no address"], options].concat(), b"");
        assert!(ended.status == Some(2) && ended.stderr.contains(options[0]), "{ended:?}");
    }
}

/// The server refuses names that it does not know before it reads their values, or `--listen`.
#[test]
fn every_variable_in_the_help_is_a_setting() {
    let help = run(&["serve", "--help"], b"").stdout;
    let words = help.split(|letter: char| !letter.is_ascii_uppercase() && letter != '_');
    let (redis, others): (Vec<_>, Vec<_>) =
        words.filter(|word| word.starts_with("WINGBEAT_")).partition(|name| *name == "WINGBEAT_REDIS");
    for names in [redis, others] {
        assert!(!names.is_empty());
        let mut serve = wingbeat(&["serve", "--listen", "nowhere"]);
        let ended = serve.envs(names.iter().map(|name| (name, "1"))).output().expect("the binary");
        let said = String::from_utf8_lossy(&ended.stderr);
        assert!(said.contains("expected") && !said.contains("not a setting"), "{names:?}: {said}");
    }
}
