//! The metrics and the log of rooms.

#[allow(dead_code, reason = "the other tests use the rest")]
mod app;

use app::*;
use metrics_exporter_prometheus::PrometheusBuilder;
use tokio::time::sleep;
use wingbeat_channels::pubsub::Hub;
use wingbeat_rooms::RoomOptions;
use wingbeat_testkit::LogBuffer;
use wingbeat_transport::Drain;

#[test]
fn metrics_and_the_log_show_loads_saves_failed_saves_and_changes_of_owner() {
    let (recorder, log) = (PrometheusBuilder::new().build_recorder(), LogBuffer::default());
    let _installed = metrics::set_default_local_recorder(&recorder);
    let subscriber = tracing_subscriber::fmt().with_env_filter("wingbeat=debug").with_ansi(false);
    tracing::subscriber::set_global_default(subscriber.with_writer(log.writer()).finish()).unwrap();
    let (mut metrics, mut lines) = (String::new(), String::new());
    run(async {
        let (hub, store) = (Hub::new(), Store::default());
        let [a, b] = ["a", "b"].map(|name| Node::on(hub.node(name), &store, &saving_later()));
        a.call(Edit::Add { n: 1 }).await.unwrap();
        b.call(Edit::Add { n: 2 }).await.unwrap();
        store.get().is_broken = true;
        sleep(1100 * MS).await;
        a.try_join("list:2", serde_json::json!({})).await.unwrap_err();
        store.get().is_broken = false;
        a.0.drain(Drain::default()).await;
        b.call(Edit::Panic).await.unwrap_err();
        b.call(Edit::Members).await.unwrap();
        (metrics, lines) = (recorder.handle().render(), log.text());
    });
    for expected in [
        "wingbeat_rooms_loaded 1",
        r#"wingbeat_rooms_loads_total{result="ok"} 3"#,
        r#"wingbeat_rooms_loads_total{result="failed"} 1"#,
        r#"wingbeat_rooms_saves_total{result="ok"} 1"#,
        r#"wingbeat_rooms_saves_total{result="failed"} 1"#,
        r#"wingbeat_rooms_claims_total{result="granted"} 4"#,
        r#"wingbeat_rooms_claims_total{result="held"} 1"#,
        r#"wingbeat_rooms_ends_total{cause="hung"} 0"#,
        r#"wingbeat_rooms_ends_total{cause="drain"} 1"#,
        r#"wingbeat_rooms_ends_total{cause="panic"} 1"#,
        r#"wingbeat_rooms_refusals_total{reason="room crashed"} 1"#,
    ] {
        assert!(metrics.lines().any(|line| line == expected), "{expected} is not in\n{metrics}");
    }
    for expected in [
        ["INFO", "a room is loaded on this node", r#"topic="list:1" generation="#],
        ["ERROR", "a room cannot be saved", r#"error="the disk is full""#],
        ["ERROR", "load failed", "the disk is full"],
        ["DEBUG", "a room is saved", r#"topic="list:1""#],
        ["INFO", "a room is saved and unloaded", r#"cause="drain""#],
        ["ERROR", "a room panicked", r#"topic="list:1""#],
    ] {
        let is_logged = lines.lines().any(|line| expected.iter().all(|part| line.contains(part)));
        assert!(is_logged, "{expected:?} is not in\n{lines}");
    }
    log.take();
    an_outage_writes_a_few_lines_with_counts(&log);
    log.take();
    each_lasting_cause_of_a_missing_lease_is_one_line(&log);
    log.take();
    a_callback_that_outlasts_the_drain_is_logged_as_a_loss(&log);
    log.take();
    a_member_that_a_slow_room_refuses_is_logged(&log);
}

fn a_member_that_a_slow_room_refuses_is_logged(log: &LogBuffer) {
    alone(RoomOptions::new(), async |node, _| {
        let members = [node.join().await.1, node.join().await.1];
        for member in &members {
            member.push("slow", serde_json::json!({ "n": 1, "ms": 8000 }));
        }
        sleep(9 * SECOND).await;
    });
    let lines = log.text();
    assert!(lines.contains(r#"topic="list:1" cause="it timed out in the room's queue""#), "{lines}");
}

fn a_callback_that_outlasts_the_drain_is_logged_as_a_loss(log: &LogBuffer) {
    alone(RoomOptions::new(), async |node, _| {
        let drain = node.0.drain(Drain::default().with_within(2 * SECOND));
        let _ = tokio::join!(biased; node.call(Edit::Hang { n: 1 }), drain);
    });
    let lines = log.text();
    assert!(lines.contains("its last changes are lost") && !lines.contains("a room is saved"), "{lines}");
}

fn each_lasting_cause_of_a_missing_lease_is_one_line(log: &LogBuffer) {
    run(async {
        let link = link_to(&Hub::new(), "a");
        link.faults().refuses_leases = Some("the first cause");
        let _node = Node::on(link.clone(), &Store::default(), &RoomOptions::new());
        for (cause, seconds) in [("the first cause", 1), ("a short cause", 2), ("a lasting cause", 20)] {
            link.faults().refuses_leases = Some(cause);
            sleep(seconds * SECOND).await;
        }
    });
    let lines = log.text();
    let counts = ["the first cause", "a short cause", "a lasting cause"].map(|cause| lines.matches(cause).count());
    assert_eq!(counts, [1, 0, 1], "{lines}");
}

/// This check is not a separate test, because a process can have only one global log subscriber.
fn an_outage_writes_a_few_lines_with_counts(log: &LogBuffer) {
    two_nodes(saving_later(), async |(owner, link), _, store| {
        let call =
            async |topic: String| wingbeat_rooms::call::<List>(owner.0.handle(), topic, Edit::Add { n: 1 }).await;
        for number in 0..500 {
            call(format!("list:loaded{number}")).await.unwrap();
        }
        store.get().is_broken = true;
        for number in 0..500 {
            call(format!("list:refused{number}")).await.unwrap_err();
        }
        link.cut(true);
        sleep(20 * SECOND).await;
    });
    let lines = log.text();
    let lines: Vec<_> = lines.lines().filter(|line| !line.contains("DEBUG")).collect();
    assert!(lines.len() < 100, "{lines:#?}");
    for expected in [
        "more rooms were loaded on this node rooms=491",
        "more rooms could not be loaded rooms=490",
        "its rooms end rooms=501",
        "more rooms ended without a save, and lost their last changes rooms=490",
    ] {
        assert!(lines.iter().any(|line| line.contains(expected)), "{expected} is not in {lines:#?}");
    }
}
