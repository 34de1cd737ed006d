//! Tests nodes whose broker is unreachable, refuses entries or loses the shared log.

use wingbeat_testkit::{block_on, eventually};
use wingbeat_websocket::CloseCode;

use super::*;
use crate::support::broker::Broker;

pub(super) fn ready_node(broker: &Broker) -> TestServer {
    let server = node(broker.clone());
    block_on(server.handle.ready());
    server
}

#[track_caller]
pub(super) fn expect_gap(client: &mut Client) {
    let [_, _, _, event, payload]: [Value; 5] = read(&client.recv());
    assert_eq!((&event, &payload["state"]), (&json!("phx_history"), &json!("gap")), "{payload}");
}

#[test]
fn members_are_told_of_a_gap_if_the_log_is_emptied_while_the_connection_stays() {
    let broker = Broker::default();
    let server = ready_node(&broker);
    let mut client = server.connect("2.0.0");
    join(&mut client, &json!({}));
    server.say(1);
    assert_eq!(said(&mut client).1, 1);
    broker.change(|state| state.entries.clear());
    expect_gap(&mut client);
    server.say(2);
    assert_eq!(said(&mut client).1, 2);
    let stats = server.handle.stats();
    assert_eq!((stats.gaps, stats.shared_log_losses, stats.joins_with_gap), (1, 1, 0));
}

#[test]
fn members_on_all_nodes_are_told_of_a_gap_if_a_confirmed_message_is_lost_before_any_node_has_read_it() {
    let broker = Broker::default();
    let (sender, other) = (ready_node(&broker), ready_node(&broker));
    let mut clients = [&sender, &other].map(|server| server.connect("2.0.0"));
    clients.iter_mut().for_each(|client| drop(join(client, &json!({}))));
    broker.change(|state| state.loses_next = true);
    block_on(sender.handle.broadcast_confirmed("chat:1", "said", json!({ "n": 1 }))).expect("a confirmation");
    clients.iter_mut().for_each(expect_gap);
    sender.say(2);
    assert_eq!(clients.each_mut().map(|client| said(client).1), [2, 2]);
}

#[test]
fn a_client_from_a_longer_log_is_told_of_a_gap_although_nobody_sends() {
    let server = ready_node(&Broker::default());
    let mut client = server.connect("2.0.0");
    assert_eq!(join(&mut client, &json!({ "at": "@9f3c.20.1" }))["state"], "recovered", "the node may only be late");
    expect_gap(&mut client);
}

#[test]
fn a_position_from_before_the_first_message_fits_no_other_log() {
    let (one, other) = (ready_node(&Broker::default()), ready_node(&Broker::default()));
    let first = position(&one);
    for server in [&one, &other] {
        server.say(1);
        eventually("the node has read its message", || server.handle.history("chat:1").pop());
    }
    let before_last = join(&mut one.connect("2.0.0"), &json!({ "last": 5 }))["at"].clone();
    for at in [first, before_last] {
        let state = |server: &TestServer| join(&mut server.connect("2.0.0"), &json!({ "at": at }))["state"].clone();
        assert_eq!([state(&one), state(&other)], ["recovered", "gap"], "{at}");
    }
}

#[test]
fn the_thread_of_the_log_ends_with_the_endpoint() {
    let broker = Broker::default();
    let TestServer { running, handle } = ready_node(&broker);
    block_on(running.shutdown(CloseCode::GOING_AWAY, Duration::ZERO));
    drop(handle);
    eventually("nothing refers to the log any more", || broker.is_unused());
}

#[test]
fn a_broker_that_refuses_the_log_is_unavailable_until_it_accepts_it_again() {
    let broker = Broker::default();
    let server = ready_node(&broker);
    let mut client = server.connect("2.0.0");
    join(&mut client, &json!({}));
    assert!(server.handle.is_broker_available());
    broker.change(|state| state.is_full = true);
    server.say(1);
    eventually("the broker is unavailable", || !server.handle.is_broker_available());
    // While the broker is unavailable, `flush` returns without waiting for the node to give up the message.
    block_on(server.handle.flush());
    broker.change(|state| state.is_full = false);
    assert_eq!(said(&mut client).1, 1);
    eventually("the broker is available", || server.handle.is_broker_available());
}

#[test]
fn a_node_that_was_ready_stays_so_while_the_broker_is_away_or_has_lost_the_log() {
    let broker = Broker::default();
    let server = ready_node(&broker);
    server.say(1);
    eventually("the node has read it", || server.handle.history("chat:1").len() == 1);
    broker.change(|state| state.is_away = true);
    assert_eq!((server.handle.is_ready(), server.handle.is_broker_available()), (true, false));
    broker.change(|state| (state.is_away, state.is_full, state.entries) = (false, true, Vec::new()));
    eventually("the node notices the loss", || server.handle.history("chat:1").is_empty());
    assert!(server.handle.is_ready());
}

#[test]
fn a_node_is_ready_once_it_has_the_presences_of_the_others() {
    let hub = Hub::new();
    let node = |adapter| {
        let endpoint = endpoint().with_adapter(adapter).with_history("chat:*", History::new());
        TestServer { handle: endpoint.handle(), running: Started::of(endpoint.start(not_found()).expect("a port")) }
    };
    let old = node(hub.node("old"));
    old.running.clock().finish(old.handle.ready());
    let _tracked = old.handle.track("plain:1", "ann", json!({})).expect("space");
    // A new node waits a short time for the answers of the other nodes. Advance all clocks together, so
    // that this time passes only while the other nodes run, too.
    let mut nodes = vec![old];
    for name in ["new", "newer", "newest"] {
        nodes.push(node(hub.node(name)));
        let new = nodes.last().expect("a node");
        eventually("the node is ready", || {
            nodes.iter().for_each(|node| node.running.clock().advance(Duration::from_millis(10)));
            new.handle.is_ready()
        });
        assert!(block_on(new.handle.presence("plain:1", "ann")).is_some());
    }
}

#[test]
fn a_node_that_starts_does_not_renew_the_age_of_messages() {
    let broker = Broker::default();
    let old = ready_node(&broker);
    (1..=2).for_each(|number| {
        block_on(old.handle.broadcast_confirmed("chat:1", "said", json!({ "n": number }))).expect("space");
    });
    broker.change(|state| {
        // Sets the time of the first message to 1970.
        let entry = state.entries.iter_mut().find(|entry| entry.ends_with(br#"{"n":1}"#)).expect("the first message");
        *entry = [&entry[..17], &[0; 8], &entry[25..]].concat().into();
    });
    let kept = ready_node(&broker).handle.history("chat:1");
    assert_eq!(kept.iter().map(|kept| kept.payload().as_json()).collect::<Vec<_>>(), [Some(r#"{"n":2}"#)]);
}

#[test]
fn the_first_messages_of_a_log_that_was_empty_reach_subscribers() {
    let broker = Broker::default();
    broker.change(|state| state.is_full = true);
    let server = node(broker.clone());
    let mut subscription = server.handle.subscribe("chat:1");
    server.say(1);
    eventually("the node has tried for a while", || !server.handle.is_broker_available());
    assert!(!server.handle.is_ready());
    broker.change(|state| state.is_full = false);
    assert_eq!(block_on(subscription.recv()).expect("not ended").expect("no lag").event(), "said");
}

#[tokio::test(start_paused = true)]
async fn a_metric_shows_that_the_broker_is_away() {
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    let (_installed, broker) = (metrics::set_default_local_recorder(&recorder), Broker::default());
    let endpoint = wingbeat_channels::testing::TestEndpoint::start(endpoint().with_adapter(broker.clone()));
    for is_away in [true, false] {
        broker.change(|state| state.is_away = is_away);
        endpoint.run(tokio::time::sleep(Duration::from_secs(2))).await;
        let (text, line) =
            (recorder.handle().render(), format!("wingbeat_channels_broker_unavailable {}", u8::from(is_away)));
        assert!(text.lines().any(|other| other == line), "{line} in\n{text}");
    }
}

#[test]
fn a_node_that_stays_behind_reports_it_and_stays_ready_in_real_time() {
    let broker = Broker::default();
    let server = ready_node(&broker);
    let mut client = server.connect("2.0.0");
    join(&mut client, &json!({}));
    broker.change(|state| state.holds_reads = true);
    server.say(1);
    eventually("the node is behind", || server.handle.stats().shared_log_behind == 1);
    assert_eq!((server.handle.is_ready(), server.handle.is_broker_available()), (true, true));
    broker.change(|state| state.holds_reads = false);
    assert_eq!(said(&mut client).1, 1);
    eventually("the node has caught up", || server.handle.stats().shared_log_behind == 0);
}
