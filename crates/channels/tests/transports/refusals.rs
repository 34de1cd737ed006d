//! Clients that may not connect.

use std::time::Duration;

use wingbeat_channels::{LongPollOptions, Rate, RateLimits};
use wingbeat_testkit::eventually;

use crate::site::{Setup, Site};
use crate::support::Client;
use crate::support::clock::PRECISION;
use crate::support::peer::Transport;
use crate::{Case, log};

const ATTEMPTS: u64 = 10;

/// How long `connect` may take in the test case in which it never ends.
const TIMEOUT: Duration = Duration::from_millis(300);

/// The address of all clients, as a trusted proxy names it.
const FORWARDED: &str = "x-forwarded-for: 192.0.2.7\r\n";

/// While `ada` has one WebSocket, a client tries to connect again and again.
fn attempt(transport: Transport, change: fn(&mut Setup), query: &str, fields: &str) -> String {
    let site = Site::start(change);
    let (clock, worker, address) = (site.running.clock(), site.worker(), site.address());
    let (mut ada, _) = Client::connect_with(address, "/socket/websocket?vsn=2.0.0&name=ada", FORWARDED);
    ada.expect_silence();
    let (mut answers, fields) = (Vec::new(), format!("{FORWARDED}{fields}"));
    let ask = |_| {
        std::thread::scope(|scope| {
            let asking = scope.spawn(|| transport.refusal(address, query, &fields));
            if query == "name=undecided" {
                assert_eq!(site.noted(), "waits");
                clock.advance(TIMEOUT + PRECISION);
            }
            asking.join().expect("an answer")
        })
    };
    let limit = log::limit_during(worker, || answers.extend((0..ATTEMPTS).map(ask)));
    answers.dedup();
    let [(status, has_retry_after)] = answers[..] else { return format!("{answers:?}") };
    let count =
        || Some(site.running.stats()).map(|stats| stats.turned_away + stats.handshakes.get(&status).unwrap_or(&0));
    eventually("it is counted", || {
        clock.advance(PRECISION);
        count().filter(|count| *count == ATTEMPTS)
    });
    let stats = site.handle.stats();
    let connects = stats.connects - 1 + stats.connects_refused + stats.connects_crashed;
    let retry_after = if has_retry_after { " with Retry-After" } else { "" };
    format!("{status}{retry_after}; limit {limit}; {connects} connects; {} other lines", log::other_lines(worker))
}

pub(crate) fn cases() -> Vec<Case> {
    let limit = |name, expected, change| Case::new(name, expected, move |over| attempt(over, change, "name=ada", ""));
    let request = |query: &'static str, fields: &'static str, expected| {
        Case::new(format!("{query} {fields:?}"), expected, move |over| attempt(over, |_| {}, query, fields))
    };
    let undecided = |setup: &mut Setup| {
        setup.config.transport = setup.config.transport.clone().with_handshake_timeout(TIMEOUT);
        setup.options =
            setup.options.clone().with_longpoll(LongPollOptions::new().with_window(Duration::from_millis(10)));
    };
    vec![
        limit("all connections", "503 with Retry-After; limit connections; 0 connects; 0 other lines", |setup| {
            setup.config.transport.max_connections = 1;
        }),
        limit("connections of an address", "429; limit connections_per_address; 0 connects; 0 other lines", |setup| {
            setup.config.transport = setup.config.transport.clone().with_max_connections_per_address(Some(1));
        }),
        limit("connections of an id", "429; limit connections_per_id; 10 connects; 10 other lines", |setup| {
            setup.options = setup.options.clone().with_max_connections_per_id(1);
        }),
        limit("new connections", "429 with Retry-After; limit connects; 0 connects; 0 other lines", |setup| {
            setup.options =
                setup.options.clone().with_rate_limits(RateLimits::none().with_connects(Rate::per_minute(1)));
        }),
        Case::new("connect takes too long", "503; limit -; 0 connects; 0 other lines", move |over| {
            attempt(over, undecided, "name=undecided", "")
        }),
        request("name=banned", "", "403; limit -; 10 connects; 10 other lines"),
        request("name=banned_for_now", "", "403 with Retry-After; limit -; 10 connects; 10 other lines"),
        request("name=unknown", "", "401; limit -; 10 connects; 10 other lines"),
        request("name=hasty", "", "429 with Retry-After; limit -; 10 connects; 10 other lines"),
        request("name=unlucky", "", "500; limit -; 10 connects; 20 other lines"),
        request("name=fatal", "", "500; limit -; 10 connects; 10 other lines"),
        request("vsn=9.0.0", "", "403; limit -; 0 connects; 10 other lines"),
        request("name=%FF", "", "400; limit -; 0 connects; 0 other lines"),
        request("name=ada", "origin: http://evil.example\r\n", "403; limit -; 0 connects; 10 other lines"),
    ]
}
