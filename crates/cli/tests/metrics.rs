//! `wingbeat serve --metrics`: the metrics match what has happened, and are not served at the public address.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::process::{Command, Stdio};

use wingbeat_testkit::frame::{CLOSE, FIN, TEXT, masked};
use wingbeat_testkit::{Program, ask_to_end, dial, eventually, upgrade};

use crate::support::{SECRET, wingbeat};

const SOCKET: &str = "wingbeat_chat::character::CharacterSocket";

/// A running server with its addresses. It is killed at the end of the test.
struct Server {
    _program: Program,
    public: SocketAddr,
    metrics: SocketAddr,
}

impl Server {
    fn start() -> Self {
        Self::start_with(&[], Stdio::inherit())
    }

    fn start_with(args: &[&str], log: Stdio) -> Self {
        let mut command = wingbeat(&["serve", "--listen", "127.0.0.1:0", "--metrics", "0"]);
        let mut program = Program::listening(command.args(args).stderr(log).env("WINGBEAT_SECRET", SECRET));
        let line = program.stdout.next().unwrap();
        let metrics = line.strip_prefix("metrics at http://").unwrap().strip_suffix("/metrics").unwrap();
        Self { public: program.address(), metrics: metrics.parse().unwrap(), _program: program }
    }

    /// Returns the values of the metrics by name and labels.
    fn scrape(&self) -> BTreeMap<String, f64> {
        let answer = ask_to_end(self.metrics, "GET /metrics HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n");
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        assert!(head.starts_with("HTTP/1.1 200"), "{head}");
        let lines = body.lines().filter(|line| !line.starts_with('#') && line.contains(' '));
        let figure = |line: &str| {
            let (name, value) = line.rsplit_once(' ').unwrap();
            (name.to_owned(), value.parse().unwrap())
        };
        lines.map(figure).collect()
    }

    #[track_caller]
    fn expect(&self, expected: &[(&str, f64)]) {
        eventually(&format!("the metrics are {expected:#?}"), || {
            let figures = self.scrape();
            expected.iter().all(|(name, value)| figures.get(*name) == Some(value))
        });
    }
}

#[test]
fn the_metrics_match_a_session() {
    let server = Server::start();
    server.expect(&[("wingbeat_connections", 0.0), ("wingbeat_messages_received_total", 0.0)]);
    let path = "/socket/websocket?vsn=2.0.0";
    let heartbeat = br#"[null,"1","phoenix","heartbeat",{}]"#;
    let session =
        [upgrade(path, "h", "").as_bytes(), &masked(FIN | TEXT, heartbeat), &masked(FIN | TEXT, heartbeat)].concat();
    let mut stream = dial(server.public);
    stream.write_all(&session).unwrap();
    server.expect(&[
        ("wingbeat_connections", 1.0),
        ("wingbeat_connections_opened_total", 1.0),
        ("wingbeat_handshakes_total{status=\"101\"}", 1.0),
        ("wingbeat_messages_received_total", 2.0),
        ("wingbeat_messages_sent_total", 2.0),
        ("wingbeat_received_bytes_total", session.len() as f64),
        ("wingbeat_output_bytes", 0.0),
        (&format!("wingbeat_channels_connect_duration_seconds_bucket{{socket=\"{SOCKET}\",le=\"+Inf\"}}"), 1.0),
    ]);
    let goodbye = masked(FIN | CLOSE, &4321_u16.to_be_bytes());
    stream.write_all(&goodbye).unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    drop(stream);
    let refused = format!("GET {path} HTTP/1.1\r\nHost: h\r\n\r\n");
    let refusal = ask_to_end(server.public, &refused);
    let page = ask_to_end(server.public, "GET /nothing HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n");
    let status = |answer: &str| answer.split(' ').nth(1).unwrap().to_owned();
    assert_eq!(status(&page), "404");
    server.expect(&[
        ("wingbeat_connections", 0.0),
        ("wingbeat_connections_opened_total", 1.0),
        ("wingbeat_closes_total{cause=\"peer\",code=\"4000\"}", 1.0),
        (&format!("wingbeat_handshakes_total{{status=\"{}\"}}", status(&refusal)), 1.0),
        ("wingbeat_http_connections_opened_total", 1.0),
        ("wingbeat_http_connections", 0.0),
        ("wingbeat_accepted_total", 3.0),
        ("wingbeat_sent_bytes_total", (answer.len() + refusal.len()) as f64),
    ]);
}

#[test]
fn the_public_address_has_no_metrics() {
    let server = Server::start();
    assert!(server.metrics.to_string().starts_with("127.0.0.1:"), "{}", server.metrics);
    let answer = ask_to_end(server.public, "GET /metrics HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n");
    assert!(answer.starts_with("HTTP/1.1 404"), "{answer}");
}

#[test]
fn an_invalid_address_is_an_error() {
    let output = Command::new(env!("CARGO_BIN_EXE_wingbeat"))
        .args(["serve", "--listen", "127.0.0.1:0", "--metrics", "nowhere"])
        .env_clear()
        .env("WINGBEAT_SECRET", "a secret of the tests, long enough")
        .output()
        .unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && stderr.contains("--metrics is \"nowhere\""), "{stderr}");
}

#[test]
fn the_causes_and_limits_of_the_guides_start_at_zero() {
    let figures = Server::start().scrape();
    let quoted = |text: &'static str| text.split('`').skip(1).step_by(2);
    let (_, causes) = include_str!("../../../docs/guide/metrics.md").split_once("`cause` is").unwrap();
    let (_, limits) = include_str!("../../../docs/guide/metrics.md").split_once("\n| `limit` |").unwrap();
    let causes = quoted(causes.lines().next().unwrap()).map(|cause| format!("closes_total{{cause=\"{cause}\""));
    let limits = limits.lines().filter_map(|row| row.split('|').nth(1)).flat_map(quoted);
    let limits = limits.map(|limit| format!("limits_total{{limit=\"{limit}\""));
    let others = ["handshakes_total{status=\"503\"", "log_lines_lost_total"].map(String::from);
    for series in causes.chain(limits).chain(others) {
        assert!(figures.iter().any(|(name, value)| name.contains(&series) && *value == 0.0), "{series}");
    }
    assert!(figures.contains_key("wingbeat_slow_turns_total{callback=\"unknown\"}"));
}

#[cfg(target_os = "linux")]
#[test]
fn the_process_reports_its_memory_and_descriptors() {
    let server = Server::start();
    let _clients: Vec<_> = (0..100).map(|_| dial(server.metrics)).collect();
    let figures = server.scrape();
    assert!((1e6..1e10).contains(&figures["process_resident_memory_bytes"]), "{figures:?}");
    assert!((100.0..figures["process_max_fds"]).contains(&figures["process_open_fds"]), "{figures:?}");
}

#[test]
fn a_probe_needs_no_proxy_header_at_the_address_of_the_metrics() {
    let server = Server::start_with(&["--proxy-protocol"], Stdio::inherit());
    let answer = ask_to_end(server.metrics, "GET /ready HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n");
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
}

#[tokio::test]
async fn with_a_closed_log_clients_are_served_and_lost_lines_are_counted() {
    let (_, closed) = std::io::pipe().unwrap();
    let server = Server::start_with(&[], closed.into());
    for _ in 0..6 {
        wingbeat::client::connect(&format!("ws://{}/socket/websocket?vsn=2.0.0", server.public)).await.unwrap();
    }
    eventually("they are counted", || server.scrape()["wingbeat_log_lines_lost_total"] >= 6.0);
}
