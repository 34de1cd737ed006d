//! A test of the log lines that a node writes about its broker: one when an outage begins, one when it ends, and never
//! a credential.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tracing::Level;
use wingbeat_base::OutageCauses;
use wingbeat_channels::pubsub::Adapter;

use super::{AdapterNode, Server};

/// Captures what this process logs.
#[derive(Clone, Debug, Default)]
struct CapturedLog(Arc<Mutex<Vec<u8>>>);

impl io::Write for CapturedLog {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl CapturedLog {
    fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock()).into_owned()
    }

    /// Warnings and errors of the adapter, which users see.
    fn warnings(&self) -> Vec<String> {
        let levels = ["WARN", "ERROR"];
        let crates = ["wingbeat_engine", "wingbeat_nats", "wingbeat_redis"];
        let beginnings = levels.map(|level| crates.map(|name| format!(" {level} {name}::"))).concat();
        let text = self.text();
        let is_seen = |line: &&str| beginnings.iter().any(|beginning| line.contains(beginning));
        text.lines().filter(is_seen).map(str::to_owned).collect()
    }
}

/// Kills the broker and starts it again, then connects with `refused`, whose credentials are wrong. It captures the log
/// of the whole process, so no other test may run in the same program.
///
/// # Panics
/// If the log repeats or omits one of these events, or contains the secret at any level.
pub async fn an_outage_is_two_lines_without_credentials<A: Adapter>(
    server: &mut Server,
    connect: impl Fn() -> A,
    refused: A,
    secret: &str,
) {
    let lines = CapturedLog::default();
    let writer = lines.clone();
    tracing_subscriber::fmt().with_max_level(Level::TRACE).with_ansi(false).with_writer(move || writer.clone()).init();
    let node = AdapterNode::start(connect());
    assert_eq!(lines.warnings(), [""; 0]);
    let killed_at = Instant::now();
    server.kill();
    node.connected(false).await;
    // A second node starts during the outage. `start` waits until its first attempt to connect has failed, and by then
    // the first node has tried to reconnect, too.
    let late = AdapterNode::start(connect());
    server.start();
    for node in [&node, &late] {
        node.connected(true).await;
    }
    let warnings = lines.warnings();
    let count = |text: &str| warnings.iter().filter(|line| line.contains(text)).count();
    // On a busy machine, the outage can last long enough for further causes to be logged.
    let is_long = killed_at.elapsed() >= OutageCauses::LASTING;
    let causes = if is_long { count("cannot be reached").max(2) } else { 2 };
    let counts = [count("cannot be reached"), count("is connected again"), warnings.len()];
    assert_eq!(counts, [causes, 2, causes + 2], "{warnings:#?}");

    let refused = AdapterNode::start(refused);
    assert!(!refused.adapter.is_connected());
    let later = lines.warnings().split_off(warnings.len());
    assert!(later.len() == 1 && later[0].contains("refuses this node"), "{later:#?}");
    assert!(!lines.text().contains(secret), "the log contains a credential");
}
