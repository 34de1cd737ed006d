//! Requests that get no events. Only those that can never succeed may get a status other than 200.

use std::time::Duration;

use serde_json::json;
use wingbeat_channels::{CheckOrigin, Rate, RateLimits};
use wingbeat_testkit::eventually;

use crate::reader::{Reader, get};
use crate::site::{Site, WAYS, Way};
use crate::support::broker::Broker;

#[test]
fn a_refusal_of_connect_or_of_a_join_has_its_status_and_its_reason() {
    for way in WAYS {
        let site = Site::with(way, |_| {});
        assert_eq!(site.open("topic=a&name=banned").refusal(), (403, json!({ "reason": "banned" })));
        assert_eq!(site.open("topic=a&name=unknown").refusal(), (401, json!({ "reason": "who?" })));
        let refused = json!({ "topic": "b:banned", "response": { "reason": "banned" } });
        assert_eq!(site.open("topic=a&topic=b:banned").refusal(), (403, refused));
        assert_eq!(site.noted(), "a closed", "{way:?}");
        assert_eq!(site.open("topic=b:unknown").status, 401);
    }
}

#[test]
fn a_mistake_in_the_request_is_explained() {
    let site = Site::start();
    let topics = |count| String::from_iter((0..count).map(|n| format!("&topic={n}")));
    for (query, expected) in [
        ("", "expected 1 to 16 topics, as in ?topic=orders:7&topic=news, got 0"),
        (&*topics(17), "expected 1 to 16 topics, as in ?topic=orders:7&topic=news, got 17"),
        ("topic=a&last=-1", "last: expected a number of messages, got \"-1\""),
    ] {
        assert_eq!(site.open(query).refusal(), (400, json!({ "reason": expected })));
    }
    assert_eq!(site.open("topic=%ff").status, 400);
    assert_eq!(site.open(&format!("topic={}", "x".repeat(1025))).status, 403);
    assert_eq!(Reader::http1(site.address, &get("/socket/sse?topic=a", "").replace("GET", "POST")).status, 405);
    site.follow(&topics(16));
}

#[test]
fn a_client_that_should_try_again_gets_200_and_keeps_its_id() {
    let site = Site::start();
    let id = site.follow("topic=log:1").parser.last_id;
    for (query, reason, min_retry_ms) in [
        ("name=hasty", "rate_limited", 3_600_000),
        ("name=away", "no database", 0),
        ("name=unlucky", "internal error", 0),
        ("name=fatal", "{}", 0),
        ("topic=b:hasty", "rate_limited", 3_600_000),
        ("topic=b:later", "maintenance", 3_600_000),
        ("topic=b:away", "no database", 0),
        ("topic=b:unlucky", "internal error", 0),
        ("topic=b:fatal", "join crashed", 0),
    ] {
        let mut reader = site.open(&format!("topic=log:1&last_event_id={id}&{query}"));
        assert!(reader.expect_retry().contains(reason), "{query}");
        assert!(reader.parser.retry_ms > Some(min_retry_ms) && reader.parser.last_id == id, "{query}");
    }
    let mut times = [(); 8].map(|()| {
        let mut reader = site.open("topic=a&name=away");
        reader.expect_retry();
        reader.parser.retry_ms
    });
    times.sort_unstable();
    assert!(times[0] < times[7], "clients must not come back together");
}

#[test]
fn a_node_that_has_not_read_the_shared_log_makes_the_client_try_again() {
    let broker = Broker::default();
    broker.change(|state| state.is_away = true);
    let site = Site::with(Way::Http11, |setup| setup.broker = Some(broker.clone()));
    assert!(site.open("topic=log:1").expect_retry().contains("not ready"));
}

#[test]
fn limits_count_streams_and_make_the_client_try_again() {
    type Change = fn(&mut crate::site::Setup);
    fn rates() -> RateLimits {
        RateLimits::new().with_private_counted(true)
    }
    let cases: [(Change, &str, &str); 5] = [
        // While a stream opens, its HTTP connection counts, too.
        (|it| it.config.transport.max_connections = 2, "topic=a", "cannot take another connection"),
        (
            |it| {
                let transport = it.config.transport.clone().with_max_connections_per_address(Some(2));
                it.config.transport = transport.with_private_addresses_exempt(false);
            },
            "topic=a",
            "too many connections from this address",
        ),
        (|it| it.options = it.options.clone().with_max_connections_per_id(1), "topic=a", "too many connections"),
        (
            |it| it.config = it.config.clone().with_rate_limits(rates().with_connects(Rate::per_minute(1))),
            "topic=a",
            "rate_limited",
        ),
        (
            |it| it.config = it.config.clone().with_rate_limits(rates().with_joins(Rate::per_minute(1))),
            "topic=a&topic=b",
            "rate_limited",
        ),
    ];
    for (change, query, reason) in cases {
        let site = Site::with(Way::Http11, change);
        let first = site.follow("topic=a");
        assert_eq!(site.running.connections(), 1);
        assert!(site.open(query).expect_retry().contains(reason), "{reason}");
        drop(first);
        eventually("no connection is counted", || site.running.connections() == 0);
    }
}

#[test]
fn the_status_waits_for_a_slow_join_but_not_beyond_the_first_comment() {
    let site = Site::start();
    let clock = site.running.clock();
    let open = |query: &str| {
        let (address, request) = (site.address, get(&format!("/socket/sse?{query}"), ""));
        let opening = std::thread::spawn(move || Reader::http1(address, &request));
        while site.noted() != "waits" {}
        opening
    };
    let opening = open("topic=slow:banned");
    site.gate.add_permits(1);
    assert_eq!(opening.join().unwrap().status, 403);

    let opening = open("topic=a&topic=slow:1");
    clock.advance(Duration::from_secs(31));
    let last = opening.join().unwrap().rest().pop().unwrap();
    assert_eq!(last, r#"slow:1 phx_reply {"response":{"reason":"join timeout"},"status":"error"}"#);

    let opening = open("topic=log:slow");
    clock.advance(Duration::from_secs(16));
    let mut reader = opening.join().unwrap();
    site.gate.add_permits(1);
    let reply = reader.until("phx_reply");
    assert!(reply.id.ends_with("@none"), "a cut after the reply gives a gap");
    assert!(!reader.until("phx_history").id.ends_with("@none"));
}

#[test]
fn only_allowed_origins_get_a_stream_or_a_preflight() {
    let allowed = CheckOrigin::List(vec!["https://good.example".parse().unwrap()]);
    let site = Site::with(Way::Http11, |setup| setup.options = setup.options.clone().with_check_origin(allowed));
    for (origin, status) in [("https://good.example", 200), ("https://bad.example", 403)] {
        assert_eq!(site.open_with("topic=a", &format!("Origin: {origin}\r\n")).status, status);
        let more = format!("Origin: {origin}\r\nAccess-Control-Request-Headers: authorization,last-event-id\r\n");
        let preflight = Reader::http1(site.address, &get("/socket/sse?topic=a", &more).replace("GET", "OPTIONS"));
        let allowed = preflight.headers.get("access-control-allow-headers").map(|value| value.to_str().unwrap());
        assert_eq!((preflight.status, allowed), (status, (status == 200).then_some("authorization,last-event-id")));
    }
}

#[test]
fn a_page_of_another_origin_that_sends_no_origin_is_refused_unless_any_origin_is_allowed() {
    let list = CheckOrigin::List(vec!["https://good.example".parse().unwrap()]);
    for (check, foreign) in [(list, 403), (CheckOrigin::Any, 200)] {
        let site = Site::with(Way::Http11, |setup| setup.options = setup.options.clone().with_check_origin(check));
        for (from, status) in [("cross-site", foreign), ("same-site", foreign), ("same-origin", 200), ("none", 200)] {
            let more = format!("Sec-Fetch-Site: {from}\r\n");
            assert_eq!(site.open_with("topic=a", &more).status, status, "{from}");
            assert_eq!(
                site.open_with("topic=a", &format!("{more}Origin: https://good.example\r\n")).status,
                200,
                "{from}"
            );
        }
    }
}

#[test]
fn a_cookie_needs_its_csrf_token_and_a_bearer_token_needs_the_option() {
    for takes_tokens in [false, true] {
        let site = Site::with(Way::Http11, |setup| {
            let options = setup.options.clone().with_auth_token(takes_tokens);
            setup.options = options.with_session(|request| request.cookie("user").map(str::to_owned));
        });
        for (query, more, name) in [
            ("", "Cookie: user=ann\r\n", "guest"),
            ("&_csrf_token=t", "Cookie: user=ann\r\n", "ann"),
            ("", "Authorization: bearer bob\r\n", if takes_tokens { "bob" } else { "guest" }),
            ("", "Authorization: Basic bob\r\n", "guest"),
        ] {
            assert_eq!(site.open_with(&format!("topic=me{query}"), more).until("you").payload["name"], name, "{more}");
        }
    }
}
