//! Tests the reports of who is online during deploys, crashes and outages of the broker.

use std::time::Duration;

use wingbeat_channels::online::Retry;
use wingbeat_channels::{Adapter as _, Config, DrainOptions, Drainer, Endpoint, Error};
use wingbeat_transport::Drain;

use super::world::{Caller, Node, OFFLINE_AFTER, World};
use crate::support::broker::Broker;
use crate::support::faulty_adapter::Flush;

/// A mute node seems connected, but all that it sends is lost, and a flush waits.
fn mute(node: &Node, is_mute: bool) {
    let mut faults = node.adapter.faults();
    faults.is_mute = is_mute;
    faults.flush = if is_mute { Flush::Hangs } else { Flush::Prompt };
}

/// Node 0 is the one that reports, and has the users `ann` and `amy`. Node 1 has `bob` and `ben`.
async fn two_nodes() -> World {
    let mut world = World::of(2).await;
    for (node, id) in [(0, "ann"), (0, "amy"), (1, "bob"), (1, "ben")] {
        world.connect(node, id).await;
    }
    assert_eq!(world.reports_after(1.0).await, "+amy +ann +ben +bob");
    assert_eq!(world.backend().caller, 0);
    world.pass(1.0).await;
    world
}

#[tokio::test(start_paused = true)]
async fn a_rolling_deploy_reports_only_who_really_comes_or_goes() {
    for (order, pause) in [([0, 1], 0.0), ([1, 0], 0.0), ([0, 1], 1.0), ([0, 1], 4.0), ([1, 0], 4.0)] {
        let mut world = two_nodes().await;
        for old in order {
            let new = world.start();
            let ids = world.drain(old).await;
            world.connect(new, &format!("visitor{old}")).await;
            world.close(new, &format!("visitor{old}")).await;
            world.pass(pause).await;
            world.connect(new, &ids[0]).await;
        }
        let expected = "-amy -ben +visitor0 -visitor0 +visitor1 -visitor1";
        assert_eq!(world.reports_after(10.0).await, expected, "{order:?} {pause}");
        assert_eq!(world.reports_after(60.0).await, "");
    }
}

#[tokio::test(start_paused = true)]
async fn a_short_drain_starts_no_calls_that_it_would_cancel_and_a_long_one_keeps_reporting() {
    for (seconds, during_drain) in [(3, 64), (30, 200)] {
        let mut world = World::default();
        // The drain closes one connection at once, and the second only after half of its time.
        world.drainer = Drainer::new(DrainOptions::default().with_batches(1, Duration::from_secs(60)));
        for id in ["ann", "amy"] {
            world.start();
            world.connect(0, id).await;
            assert_eq!(world.reports_after(6.0).await, format!("+{id}"));
        }
        world.backend().latency = Duration::from_millis(1_400);
        for user in 0..200 {
            world.connect(1, &user.to_string()).await;
        }
        world.pass(0.6).await;
        let drain = Drain::default().with_within(Duration::from_secs(seconds));
        world.run(world.nodes[&0].endpoint.drain(drain)).await;
        world.kill(0);
        let reports = [world.reports_after(0.0).await, world.reports_after(30.0).await];
        assert_eq!(reports.map(|reports| reports.matches('+').count()), [during_drain, 200 - during_drain]);
    }
}

#[tokio::test(start_paused = true)]
async fn reports_keep_up_with_steady_arrivals_although_the_broker_is_distant() {
    let mut world = World::of(1).await;
    world.nodes[&0].adapter.faults().flush = Flush::Takes(Duration::from_millis(300));
    for user in 0..300 {
        world.connect(0, &user.to_string()).await;
        world.pass(0.05).await;
    }
    let reported = world.backend().accepted.len();
    assert!(reported > 250, "{reported}");
}

#[tokio::test(start_paused = true)]
async fn a_visit_is_handed_over_by_a_node_that_has_never_reported() {
    let mut world = World::of(1).await;
    world.start();
    world.drain(0).await;
    world.connect(1, "ann").await;
    world.close(1, "ann").await;
    world.pass(0.8).await;
    world.start();
    world.drain(1).await;
    assert_eq!([world.reports_after(0.0).await, world.reports_after(10.0).await], ["", "+ann -ann"]);
}

#[tokio::test(start_paused = true)]
async fn the_users_of_a_killed_node_go_offline_unless_they_return() {
    for (killed, expected) in [(0, "-amy"), (1, "-ben")] {
        let mut world = two_nodes().await;
        let ids = world.kill(killed);
        world.pass(13.0).await;
        world.connect(1 - killed, &ids[0]).await;
        assert_eq!([world.reports_after(4.0).await, world.reports_after(60.0).await], [expected, ""]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_ready_node_continues_the_queue_of_killed_nodes_with_the_same_keys() {
    let mut world = two_nodes().await;
    world.answer(|_| Err(Retry::new()));
    world.close(1, "bob").await;
    world.pass(10.0).await;
    let (_, failed) = world.backend().calls.pop().unwrap();
    let (late, begun) = (world.start(), tokio::time::Instant::now());
    while !world.nodes[&late].endpoint.handle().is_ready() {
        assert!(begun.elapsed().as_secs() < 2, "the node is not ready");
        world.pass(0.01).await;
    }
    world.kill(0);
    world.kill(1);
    world.connect(late, "ann").await;
    world.answer(|_| Ok(()));
    world.pass(20.0).await;
    assert!(world.backend().accepted.contains(&failed));
    assert_eq!(world.reports_after(60.0).await, "-amy -ben -bob");
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_the_broker_only_delays_reports() {
    for (seconds, first) in [(1.0, 0), (7.0, 0), (7.0, 1), (40.0, 0), (40.0, 1), (200.0, 0), (40.0, 2)] {
        let mut world = two_nodes().await;
        world.start();
        world.nodes.values().for_each(|node| node.adapter.disconnect());
        world.close(0, "ann").await;
        world.connect(1, "ann").await;
        world.close(1, "ben").await;
        world.connect(1, "cat").await;
        assert_eq!(world.reports_after(seconds).await, "");
        world.nodes[&first].adapter.reconnect();
        world.pass(8.0).await;
        world.nodes.iter().filter(|(node, _)| **node != first).for_each(|(_, node)| node.adapter.reconnect());
        assert_eq!(world.reports_after(60.0).await, "-ben +cat", "{seconds} {first}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_user_who_moves_to_a_silent_node_stays_online() {
    let mut world = two_nodes().await;
    mute(&world.nodes[&1], true);
    world.close(0, "ann").await;
    world.connect(1, "ann").await;
    world.pass(8.0).await;
    mute(&world.nodes[&1], false);
    assert_eq!(world.reports_after(60.0).await, "");
}

#[tokio::test(start_paused = true)]
async fn no_change_is_reported_that_the_broker_lacks() {
    let mut world = two_nodes().await;
    mute(&world.nodes[&0], true);
    world.connect(1, "cat").await;
    assert_eq!(world.reports_after(3.0).await, "");
    world.kill(0);
    assert_eq!(world.reports_after(60.0).await, "-amy -ann +cat");
}

#[tokio::test(start_paused = true)]
async fn the_users_of_a_node_that_is_cut_off_are_offline_until_it_is_back() {
    for (node, gone, expected) in [(0, "amy", ["-amy -ann", "+ann"]), (1, "ben", ["-ben -bob", "+bob"])] {
        let mut world = two_nodes().await;
        world.nodes[&node].adapter.disconnect();
        world.close(node, gone).await;
        let meanwhile = world.reports_after(30.0).await;
        world.nodes[&node].adapter.reconnect();
        assert_eq!([meanwhile, world.reports_after(60.0).await], expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_returns_hands_its_users_to_a_replacement_that_has_reported_them_offline() {
    for does_replacement_stay in [true, false] {
        let mut world = World::of(1).await;
        for id in ["ann", "amy", "bob"] {
            world.connect(0, id).await;
        }
        assert_eq!(world.reports_after(1.0).await, "+amy +ann +bob");
        // The backend fails, so the report that `bob` is offline stays in the queue.
        world.answer(|_| Err(Retry::after(Duration::from_secs(100))));
        world.close(0, "bob").await;
        world.pass(7.0).await;
        world.nodes[&0].adapter.disconnect();
        world.answer(|_| Ok(()));
        world.close(0, "amy").await;
        let replacement = world.start();
        world.connect(replacement, "cat").await;
        world.close(replacement, "cat").await;
        // The replacement loads the list from the broker, and cannot see that `ann` is still connected.
        assert_eq!(world.reports_after(18.0).await, "-amy -ann -bob +cat -cat");
        world.nodes[&0].adapter.reconnect();
        if !does_replacement_stay {
            world.drain(replacement).await;
        }
        assert_eq!(world.reports_after(60.0).await, "+amy -amy +ann +bob -bob", "{does_replacement_stay}");
    }
}

#[tokio::test(start_paused = true)]
async fn reports_continue_after_the_broker_has_lost_its_leases() {
    let mut world = two_nodes().await;
    world.hub.lose_leases();
    world.close(1, "bob").await;
    assert_eq!(world.reports_after(20.0).await, "-bob");
}

#[tokio::test(start_paused = true)]
async fn a_restart_of_all_nodes_reports_only_who_stays_away() {
    let mut world = two_nodes().await;
    world.drain(0).await;
    world.drain(1).await;
    let node = world.start();
    world.connect(node, "ann").await;
    assert_eq!(world.reports_after(60.0).await, "-amy -ben -bob");
}

#[tokio::test(start_paused = true)]
async fn a_crash_of_all_nodes_reports_who_stays_away_and_repeats_who_returns() {
    let mut world = two_nodes().await;
    world.kill(0);
    world.kill(1);
    let node = world.start();
    world.connect(node, "ann").await;
    assert_eq!(world.reports_after(60.0).await, "-amy +ann -ben -bob");
}

#[tokio::test(start_paused = true)]
async fn renewals_that_are_two_seconds_late_delay_no_report() {
    let mut world = World::of(1).await;
    world.connect(0, "ann").await;
    assert_eq!(world.reports_after(1.0).await, "+ann");
    world.close(0, "ann").await;
    world.pass(0.9).await;
    // The hub refuses the node, whose adapter still seems connected.
    world.nodes[&0].adapter.shutdown();
    world.pass(2.5).await;
    world.nodes[&0].adapter.reconnect();
    assert_eq!(world.reports_after(3.0).await, "-ann");
}

#[tokio::test(start_paused = true)]
async fn a_node_that_others_cannot_reach_keeps_no_lease() {
    let world = two_nodes().await;
    world.nodes[&0].adapter.faults().seems_disconnected = true;
    assert_eq!(world.reports_after(30.0).await, "-amy -ann");
    assert_eq!(world.backend().caller, 1);
}

#[tokio::test(start_paused = true)]
async fn a_node_stays_ready_but_names_its_broker_unavailable_without_a_lease_or_a_connection() {
    let world = World::of(1).await;
    let Node { endpoint, adapter, .. } = &world.nodes[&0];
    let health_after = async |seconds| {
        world.pass(seconds).await;
        (endpoint.handle().is_ready(), endpoint.handle().is_broker_available())
    };
    // The hub refuses the node, whose adapter still seems connected.
    adapter.shutdown();
    assert_eq!(health_after(10.0).await, (true, false));
    adapter.disconnect();
    assert_eq!(health_after(400.0).await, (true, false));
    adapter.reconnect();
    assert_eq!(health_after(1.0).await, (true, true));
}

#[test]
fn an_adapter_without_leases_is_refused() {
    let endpoint = Endpoint::new(Config::new()).with_online(OFFLINE_AFTER, Caller::default());
    assert!(matches!(endpoint.with_adapter(Broker::default()).into_service(), Err(Error::OnlineWithoutLeases)));
}
