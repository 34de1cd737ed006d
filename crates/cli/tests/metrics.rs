//! `--metrics`: the metrics match what has happened, and are not served at the public address.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

use wingbeat_engine::testing::Server as Broker;
use wingbeat_testkit::frame::{CLOSE, FIN, TEXT, masked};
use wingbeat_testkit::{Folder, Identity, Program, ask_to_end, dial, eventually, upgrade};

use crate::support::{SECRET, run, wingbeat};

const SOCKET: &str = "wingbeat_chat::character::CharacterSocket";

/// A running server with its addresses. It is killed at the end of the test.
struct Server {
    program: Program,
    public: SocketAddr,
    metrics: SocketAddr,
}

impl Server {
    fn start() -> Self {
        Self::start_with(&[], Stdio::inherit())
    }

    fn start_with(args: &[&str], log: Stdio) -> Self {
        Self::of(wingbeat(&["demo", "--listen", "127.0.0.1:0", "--metrics", "0"]).args(args).stderr(log))
    }

    fn of(command: &mut Command) -> Self {
        let mut program = Program::listening(command.env("WINGBEAT_SECRET", SECRET));
        let line = program.stdout.next().unwrap();
        let metrics = line.strip_prefix("metrics at http://").unwrap().strip_suffix("/metrics").unwrap();
        Self { public: program.address(), metrics: metrics.parse().unwrap(), program }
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
        .args(["demo", "--listen", "127.0.0.1:0", "--metrics", "nowhere"])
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

#[test]
fn a_quiet_server_counts_a_refused_client_of_any_worker() {
    let mut command = wingbeat(&["demo", "--listen", "127.0.0.1:0", "--metrics", "0"]);
    let server = Server::of(command.env("WINGBEAT_THREADS", "32"));
    for count in 1..=8 {
        let answer = ask_to_end(server.public, &upgrade("/socket/websocket?vsn=2.0.0&token=wrong", "h", ""));
        assert!(answer.starts_with("HTTP/1.1 403"), "{answer}");
        server.expect(&[("wingbeat_channels_connects_total{result=\"refused\"}", count.into())]);
    }
}

#[test]
fn calls_of_the_api_are_counted_by_status() {
    const KEY: &str = "the-key-of-the-tests";
    let server = Server::start_with(&["--api-key", KEY], Stdio::inherit());
    let series = |status| format!("wingbeat_channels_api_calls_total{{status=\"{status}\"}}");
    let valid = r#"{"topic": "chat:1", "event": "news", "payload": {}}"#;
    for (key, body, status) in [(KEY, valid, 200), ("wrong", valid, 401), (KEY, "{", 400)] {
        server.expect(&[(&series(status), 0.0)]);
        let head = format!("Authorization: Bearer {key}\r\nContent-Length: {}\r\nConnection: close", body.len());
        ask_to_end(server.public, &format!("POST /api/broadcast HTTP/1.1\r\nHost: h\r\n{head}\r\n\r\n{body}"));
        server.expect(&[(&series(status), 1.0), (&series(503), 0.0)]);
    }
}

#[test]
fn the_server_reports_its_version_and_its_start() {
    let now = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() as f64;
    let (before, figures) = (now(), Server::start().scrape());
    assert!((before..=now()).contains(&figures["process_start_time_seconds"]), "{figures:?}");
    assert_eq!(figures[&format!("wingbeat_build_info{{version=\"{}\"}}", env!("CARGO_PKG_VERSION"))], 1.0);
}

#[test]
fn the_log_and_a_metric_show_the_end_of_the_certificate_in_use() {
    let folder = Folder::new("expiry");
    let [chain, key] = Identity::valid(2000..2001).save(&folder).map(|path| path.display().to_string());
    let mut server = Server::start_with(&["--tls-cert", &chain, "--tls-key", &key], Stdio::piped());
    let series = format!("wingbeat_tls_certificate_expiry_timestamp_seconds{{file=\"{chain}\"}}");
    server.program.stderr.up_to("the TLS certificate expired at 2001-01-01T00:00:00Z, so clients refuse it");
    server.expect(&[(&series, 978_307_200.0)]);
    for (until, line) in [(2100, "is valid until 2100-01-01"), (2002, "found one that expired at 2002-01-01")] {
        Identity::valid(2000..until).save(&folder);
        server.program.signal("HUP");
        server.program.stderr.up_to(line);
        server.expect(&[(&series, 4_102_444_800.0)]);
    }
}

#[test]
fn with_a_shared_port_the_next_server_takes_over_the_metrics() {
    let Some(broker) = Broker::redis("") else { return };
    let url = broker.url();
    let mut old = Server::start_with(&["--shared-port", "--redis", &url], Stdio::piped());
    let (public, metrics) = (old.public.to_string(), old.metrics.to_string());
    let alone = run(&["demo", "--listen", "127.0.0.1:0", "--metrics", &metrics], b"");
    assert!(alone.stderr.contains("--metrics: cannot listen on"), "{alone:?}");
    let mixed = run(&["demo", "--shared-port", "--redis", &url, "--listen", &public, "--metrics", &public], b"");
    assert!(mixed.stderr.contains("--metrics: expected a port of its own"), "{mixed:?}");

    // This client does not answer its Close, so the old server drains for seconds.
    let mut client = dial(old.public);
    client.write_all(upgrade("/socket/websocket?vsn=2.0.0", "h", "").as_bytes()).unwrap();
    old.expect(&[("wingbeat_connections", 1.0)]);
    let new = Server::of(&mut wingbeat(&[
        "demo",
        "--shared-port",
        "--redis",
        &url,
        "--listen",
        &public,
        "--metrics",
        &metrics,
    ]));
    old.program.signal("TERM");
    old.program.stderr.up_to("DRAINING");
    // Only the new server can be ready now, and it stays ready.
    let probe = || ask_to_end(new.metrics, "GET /ready HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n");
    eventually("the new server is ready", || probe().starts_with("HTTP/1.1 200"));
    for _ in 0..20 {
        let answer = probe();
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    }
    drop(client);
    assert!(old.program.wait().success());
    new.expect(&[("wingbeat_connections_opened_total", 0.0)]);
}
