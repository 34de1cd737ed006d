//! Tests on one node which users count as online, and how the application's reporter is called.

use std::time::Duration;

use tokio::time::Instant;
use wingbeat_channels::online::Retry;
use wingbeat_channels::{Config, DrainOptions, Drainer, Endpoint, LongPollOptions, MountOptions, not_found};
use wingbeat_testkit::eventually;

use super::world::{Caller, User, World};
use crate::support::Started;
use crate::support::peer::Transport;

#[tokio::test(start_paused = true)]
async fn a_reload_and_a_second_tab_report_nothing() {
    let mut world = World::without_broker();
    world.connect(0, "ann").await;
    world.connect(0, &"x".repeat(1_025)).await;
    assert_eq!(world.reports_after(0.5).await, "+ann");
    world.connect(0, "ann").await;
    world.close(0, "ann").await;
    assert_eq!(world.reports_after(20.0).await, "");
    world.close(0, "ann").await;
    world.pass(5.0).await;
    world.connect(0, "ann").await;
    assert_eq!(world.reports_after(20.0).await, "");
    world.close(0, "ann").await;
    assert_eq!([world.reports_after(5.0).await, world.reports_after(1.0).await], ["", "-ann"]);
}

#[test]
fn sockets_of_both_transports_count_until_their_logout() {
    let (caller, options) = (Caller::default(), MountOptions::new().with_longpoll(LongPollOptions::new()));
    let endpoint = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(2))
        .socket_with::<User>("/socket", options)
        .with_online(Duration::ZERO, caller.clone());
    let (handle, running) = (endpoint.handle(), Started::in_real_time(endpoint.start(not_found()).unwrap()));
    let next = || eventually("a report", || caller.backend.lock().accepted.pop());
    for (transport, id) in [(Transport::WebSocket, "ann"), (Transport::LongPoll, "bob")] {
        let _peer = transport.connect(running.local_addr(), &format!("id={id}"));
        let online = next();
        handle.disconnect(id).unwrap();
        let offline = next();
        assert_eq!([&online, &offline].map(|it| (it.id(), it.is_online())), [(id, true), (id, false)]);
        assert!(online.key() != offline.key() && online.key().bytes().all(|byte| byte.is_ascii_alphanumeric()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_is_repeated_ever_later_and_holds_up_only_its_user() {
    let mut world = World::without_broker();
    world.answer(|change| if change.id() == "bad" { Err(Retry::new()) } else { Ok(()) });
    world.connect(0, "bad").await;
    world.close(0, "bad").await;
    world.pass(1_200.0).await;
    let calls = world.backend().calls.clone();
    assert!((24..48).contains(&calls.len()) && calls.iter().all(|(_, change)| *change == calls[0].1), "{calls:?}");
    for id in ["ann", "bob"] {
        world.connect(0, id).await;
    }
    assert_eq!(world.reports_after(0.5).await, "+ann +bob");
    world.answer(|_| Ok(()));
    assert_eq!(world.reports_after(61.0).await, "+bad -bad");
}

#[tokio::test(start_paused = true)]
async fn a_newcomer_does_not_wait_for_a_backlog_of_users_whose_reports_fail() {
    let mut world = World::without_broker();
    world.answer(|change| if change.id() == "ann" { Ok(()) } else { Err(Retry::new()) });
    for user in 0..150 {
        world.connect(0, &user.to_string()).await;
    }
    world.pass(2.0).await;
    world.connect(0, "ann").await;
    assert_eq!(world.reports_after(3.0).await, "+ann");
}

#[tokio::test(start_paused = true)]
async fn a_call_is_repeated_after_a_panic_a_timeout_and_the_delay_that_it_names() {
    let mut world = World::without_broker();
    world.answer(|_| panic!("on purpose"));
    world.connect(0, "ann").await;
    world.pass(0.3).await;
    world.answer(|_| Err(Retry::after(Duration::from_secs(100))));
    world.pass(3.0).await;
    world.answer(|_| Ok(()));
    world.backend().latency = Duration::from_hours(1);
    assert_eq!([world.reports_after(96.0).await, world.reports_after(5.0).await], ["", "+ann"]);
    world.backend().latency = Duration::ZERO;
    assert_eq!([world.reports_after(25.0).await, world.reports_after(100.0).await], ["", "+ann"]);
}

#[tokio::test(start_paused = true)]
async fn a_backend_that_is_down_gets_two_calls_a_second_and_later_all_changes() {
    let mut world = World::without_broker();
    world.backend().latency = Duration::from_millis(10);
    world.answer(|_| Err(Retry::new()));
    for user in 0..500 {
        world.connect(0, &user.to_string()).await;
    }
    world.pass(5.0).await;
    assert!(std::mem::take(&mut world.backend().calls).len() < 140);
    world.pass(100.0).await;
    assert!(world.backend().calls.len() <= 202);
    world.answer(|_| Ok(()));
    assert_eq!(world.reports_after(61.0).await.matches('+').count(), 500);
    assert_eq!(world.backend().most_at_once, 64);
}

#[tokio::test(start_paused = true)]
async fn beyond_the_limit_of_a_user_only_the_latest_state_follows() {
    let mut world = World::without_broker();
    world.answer(|_| Err(Retry::new()));
    for _ in 0..12 {
        world.connect(0, "ann").await;
        world.close(0, "ann").await;
        world.pass(7.0).await;
    }
    world.connect(0, "ann").await;
    world.pass(100.0).await;
    world.answer(|_| Ok(()));
    assert_eq!(world.reports_after(70.0).await, "+ann -ann ".repeat(8) + "+ann");
}

#[tokio::test(start_paused = true)]
async fn the_last_node_reports_its_queue_but_waits_at_most_two_seconds() {
    for (latency, expected) in [(0, 0), (60, 2)] {
        let mut world = World::without_broker();
        world.backend().latency = Duration::from_secs(latency);
        world.pass(0.1).await;
        world.connect(0, "ann").await;
        let begun = Instant::now();
        world.drain(0).await;
        assert_eq!((begun.elapsed().as_secs(), &*world.reports_after(20.0).await), (expected, "+ann"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_drain_without_a_broker_does_not_report_the_users_that_it_sends_to_the_next_server() {
    let mut world = World::default();
    // The drain closes one connection at once, and the second only after half of its time.
    world.drainer = Drainer::new(DrainOptions::default().with_batches(1, Duration::from_secs(60)));
    world.start_with(|endpoint, _| endpoint);
    for id in ["ann", "amy", "bob"] {
        world.connect(0, id).await;
    }
    world.close(0, "bob").await;
    assert_eq!(world.reports_after(1.0).await, "+amy +ann +bob");
    world.drain(0).await;
    assert_eq!(world.reports_after(0.0).await, "-bob");
}
