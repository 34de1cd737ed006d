//! The metrics and the log of rooms.

#[allow(dead_code, reason = "the other tests use the rest")]
mod app;

use std::sync::{Arc, Mutex};

use app::*;
use metrics_exporter_prometheus::PrometheusBuilder;
use tokio::time::sleep;
use wingbeat_channels::pubsub::Hub;
use wingbeat_rooms::RoomOptions;
use wingbeat_transport::Drain;

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl std::io::Write for Log {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().write(line)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[test]
fn metrics_and_the_log_show_loads_saves_failed_saves_and_changes_of_owner() {
    let (recorder, log) = (PrometheusBuilder::new().build_recorder(), Log::default());
    let _installed = metrics::set_default_local_recorder(&recorder);
    let writer = log.clone();
    let subscriber = tracing_subscriber::fmt().with_env_filter("wingbeat=debug").with_ansi(false);
    tracing::subscriber::set_global_default(subscriber.with_writer(move || writer.clone()).finish()).unwrap();
    let (mut metrics, mut lines) = (String::new(), String::new());
    run(async {
        let (hub, store) = (Hub::new(), Store::default());
        let [a, b] = ["a", "b"].map(|name| Node::on(hub.node(name), &store, &RoomOptions::new()));
        a.call(Edit::Add { n: 1 }).await.unwrap();
        b.call(Edit::Add { n: 2 }).await.unwrap();
        store.get().is_broken = true;
        sleep(1100 * MS).await;
        a.try_join("list:2", serde_json::json!({})).await.unwrap_err();
        store.get().is_broken = false;
        a.0.drain(Drain::default()).await;
        b.call(Edit::Panic).await.unwrap_err();
        b.call(Edit::Members).await.unwrap();
        (metrics, lines) = (recorder.handle().render(), String::from_utf8(log.0.lock().unwrap().clone()).unwrap());
    });
    for expected in [
        "wingbeat_rooms_loaded 1",
        r#"wingbeat_rooms_loads_total{result="ok"} 3"#,
        r#"wingbeat_rooms_loads_total{result="failed"} 1"#,
        r#"wingbeat_rooms_saves_total{result="ok"} 1"#,
        r#"wingbeat_rooms_saves_total{result="failed"} 1"#,
        r#"wingbeat_rooms_claims_total{result="granted"} 4"#,
        r#"wingbeat_rooms_claims_total{result="held"} 1"#,
        r#"wingbeat_rooms_ends_total{cause="drain"} 1"#,
        r#"wingbeat_rooms_ends_total{cause="panic"} 1"#,
        r#"wingbeat_rooms_refusals_total{reason="room crashed"} 1"#,
    ] {
        assert!(metrics.lines().any(|line| line == expected), "{expected} is not in\n{metrics}");
    }
    for expected in [
        ["INFO", "a room is loaded on this node", "topic=list:1 generation="],
        ["ERROR", "a room cannot be saved", "error=the disk is full"],
        ["ERROR", "load failed", "the disk is full"],
        ["DEBUG", "a room is saved", "topic=list:1"],
        ["INFO", "a room is saved and unloaded", r#"cause="drain""#],
        ["ERROR", "a room panicked", "topic=list:1"],
    ] {
        let is_logged = lines.lines().any(|line| expected.iter().all(|part| line.contains(part)));
        assert!(is_logged, "{expected:?} is not in\n{lines}");
    }
}
