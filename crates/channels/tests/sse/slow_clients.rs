//! Clients that read slowly, or nothing. A server with 16 MiB of memory has 4 MiB for output.

use std::time::Duration;

use serde_json::json;
use wingbeat_testkit::eventually;
use wingbeat_transport::Drain;

use crate::site::{HOUR, Site, Way};
use crate::support::clock::{Clock, poll_once};

fn start(way: Way) -> (Site, Clock) {
    let site =
        Site::with(way, |setup| setup.config.transport = setup.config.transport.clone().with_memory_bytes(16 << 20));
    let clock = site.running.clock();
    (site, clock)
}

fn broadcast(site: &Site, topic: &str, n: usize, bytes: usize) {
    site.handle.broadcast(topic, "said", json!({ "n": n, "pad": "x".repeat(bytes) })).unwrap();
}

#[test]
fn streams_that_are_not_read_stay_within_the_budget_and_end_while_another_gets_everything() {
    for way in [Way::Http11, Way::Tls, Way::Http2] {
        let (site, clock) = start(way);
        let stalled = [0, 1, 2].map(|n| site.follow(&format!("topic=t:{n}")));
        let mut healthy = site.follow("topic=t:0");
        for n in 0..300 {
            broadcast(&site, &format!("t:{}", n % 3), n, 30_000);
            if n % 3 == 0 {
                assert_eq!(healthy.next().payload["n"], n);
                clock.advance(Duration::from_millis(100));
                assert!(site.running.stats().output_bytes <= 4 << 20, "{way:?}");
            }
        }
        clock.advance(Duration::from_secs(100));
        assert!([(); 3].iter().all(|()| site.noted().starts_with("t:")));
        if way != Way::Http2 {
            clock.advance_until("the server has cut off the clients", || site.running.stats().http_connections == 1);
        }
        for mut reader in stalled {
            let error = std::iter::repeat_with(|| reader.read()).find(|read| !matches!(read, Ok(true))).unwrap();
            assert!(error.is_err_and(|error| !error.to_string().contains("elapsed")), "{way:?}: it is cut off");
            let numbers = Vec::from_iter(reader.parser.events.iter().map(|it| it.payload["n"].as_u64().unwrap()));
            assert!(numbers.windows(2).all(|pair| pair[1] == pair[0] + 3), "no message is skipped");
        }
        broadcast(&site, "t:0", 1000, 0);
        assert_eq!(healthy.next().payload["n"], 1000);
    }
}

#[test]
fn all_streams_get_a_broadcast_whose_copies_would_exceed_the_budget() {
    let (site, _clock) = start(Way::Http11);
    let readers = [(); 12].map(|()| site.follow("topic=a"));
    broadcast(&site, "a", 1, 400_000);
    std::thread::scope(|scope| {
        for mut reader in readers {
            scope.spawn(move || assert_eq!(reader.next().payload["n"], 1));
        }
    });
}

#[test]
fn streams_that_are_not_read_share_a_large_broadcast_and_do_not_delay_another() {
    for way in [Way::Http11, Way::Http2] {
        let (site, _clock) = start(way);
        let _stalled = [(); 20].map(|()| site.follow("topic=a"));
        let mut reader = site.follow("topic=a");
        broadcast(&site, "a", 1, 3_000_000);
        broadcast(&site, "a", 2, 0);
        assert_eq!([(); 2].map(|()| reader.next().payload["n"].take()), [1, 2], "{way:?}");
    }
}

#[test]
fn a_fast_client_misses_nothing_of_a_burst_that_a_slow_one_may_miss() {
    for way in [Way::Http11, Way::Http2] {
        let (site, _clock) = start(way);
        let mut reader = site.follow("topic=ticks");
        let handle = site.handle.clone();
        let burst =
            move |_: &mut _| (0..3000).for_each(|n| handle.broadcast("ticks", "said", json!({ "n": n })).unwrap());
        site.running.workers().run_everywhere(burst).unwrap();
        (0..3000).for_each(|n| assert_eq!(reader.next().payload["n"], n, "{way:?}"));
    }
}

#[test]
fn a_client_that_reads_steadily_gets_messages_that_take_long() {
    let site = Site::start();
    let clock = site.running.clock();
    let mut reader = site.follow("topic=a");
    (0..3).for_each(|n| broadcast(&site, "a", n, 4_000_000));
    // Each read takes at most 16 KiB, so a message takes at least 24 s.
    while reader.parser.events.len() < 3 {
        assert!(reader.read().unwrap(), "the stream has ended");
        clock.advance(Duration::from_millis(100));
    }
}

#[test]
fn a_client_that_reads_nothing_does_not_hold_up_a_drain() {
    for way in [Way::Http11, Way::Http2] {
        let (mut site, clock) = start(way);
        let _stalled = site.follow("topic=a");
        (0..25).for_each(|n| broadcast(&site, "a", n, 30_000));
        let mut draining = std::pin::pin!(site.running.drain(Drain::default().with_within(HOUR)));
        eventually("the drain ends", || {
            clock.advance(Duration::from_secs(1));
            poll_once(draining.as_mut())
        });
    }
}
