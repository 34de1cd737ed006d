//! Tests how a stream of server-sent events ends.

use std::time::Duration;

use wingbeat_transport::Drain;

use crate::site::{HOUR, Site, WAYS, Way};
use crate::support::clock::Clock;

#[test]
fn the_last_event_says_why_a_stream_ends_and_its_other_channels_end_with_it() {
    type Action = fn(&Site, &Clock);
    let wait: Action = |_, clock| clock.advance(Duration::from_secs(2));
    let cases: [(&str, Action, &str); 5] = [
        ("topic=crashing", wait, r#"crashing phx_error {"reason":"channel_crash"}"#),
        ("topic=stopping", wait, "stopping phx_close {}"),
        ("topic=brief", wait, r#"brief phx_error {"reason":"token_expired"}"#),
        (
            "topic=a",
            |site, _| site.handle.disconnect("guest").unwrap(),
            r#"phoenix phx_close {"code":1001,"reason":"disconnected"}"#,
        ),
        (
            "topic=a&expires",
            |_, clock| clock.advance(Duration::from_secs(41)),
            r#"phoenix phx_close {"code":1001,"reason":"token_expired"}"#,
        ),
    ];
    for way in [Way::Http11, Way::Http2, Way::Axum] {
        for (query, action, last) in cases {
            let site = Site::with(way, |_| {});
            let clock = site.running.clock();
            let mut reader = site.follow(&format!("topic=other&{query}"));
            action(&site, &clock);
            assert_eq!(reader.rest(), [last], "{way:?}");
            assert!([site.noted(), site.noted()].iter().any(|note| note.starts_with("other ")), "{way:?} {last}");
        }
    }
}

#[test]
fn a_kick_ends_only_its_topic_and_the_stream_ends_with_its_last_topic() {
    for way in WAYS {
        let site = Site::with(way, |_| {});
        let mut reader = site.follow("topic=a&topic=b");
        site.handle.kick("guest", "a").unwrap();
        assert!(site.noted().starts_with("a "));
        site.say("a", 1);
        site.say("b", 2);
        site.handle.kick("guest", "b").unwrap();
        let expected =
            [r#"a phx_close {"reason":"kicked"}"#, r#"b said {"n":2}"#, r#"b phx_close {"reason":"kicked"}"#];
        assert_eq!(reader.rest(), expected, "{way:?}");
    }
}

#[test]
fn a_drain_ends_streams_after_their_messages_and_does_not_wait_for_its_time() {
    for way in WAYS {
        let mut site = Site::with(way, |_| {});
        let readers = [(); 3].map(|()| site.follow("topic=log:1"));
        site.say("log:1", 1);
        site.running.clock().finish(site.running.drain(Drain::default().with_within(HOUR)));
        for mut reader in readers {
            assert_eq!(reader.rest(), [r#"log:1 said {"n":1}"#], "{way:?}");
            assert!(reader.parser.retry_ms.is_some());
            assert_eq!(site.noted(), "log:1 draining");
        }
        if way == Way::Axum {
            assert!(site.open("topic=log:1").expect_retry().contains("going down"));
        }
    }
}

#[test]
fn a_drain_makes_a_client_try_again_whose_join_still_waits() {
    let mut site = Site::with(Way::Http11, |setup| setup.options.shutdown_grace = Duration::ZERO);
    let (address, request) = (site.address, crate::reader::get("/socket/sse?topic=slow", ""));
    let opening = std::thread::spawn(move || crate::reader::Reader::http1(address, &request));
    assert_eq!(site.noted(), "waits");
    site.running.clock().finish(site.running.drain(Drain::default().with_within(HOUR)));
    opening.join().unwrap().expect_retry();
}
