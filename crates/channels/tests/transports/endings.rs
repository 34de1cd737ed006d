//! How a channel or a connection ends, other than by a [logout](crate::logouts).

use std::time::Duration;

use wingbeat_channels::{LongPollOptions, Rate, RateLimits};
use wingbeat_testkit::eventually;
use wingbeat_transport::Drain;

use crate::Case;
use crate::site::{Setup, Site};
use crate::support::clock::{Clock, PRECISION};
use crate::support::peer::{Peer, Transport};

fn end_channel(transport: Transport, event: &str) -> String {
    let site = Site::start(|_| {});
    let mut ada = site.enter(transport, "ada");
    ada.push("room:1", event);
    if event == "phx_leave" {
        assert_eq!(ada.recv(), "ok");
    }
    format!("{}; {}", site.noted(), ada.rest().join(", "))
}

/// Returns the reason that `terminate` gets, and how the statistics count the connection.
fn end_connection(transport: Transport, change: fn(&mut Setup), act: fn(&mut Site, &mut Peer, &Clock)) -> String {
    let mut site = Site::start(change);
    let clock = site.running.clock();
    let workers = site.running.workers().clone();
    let mut ada = site.enter(transport, "ada");
    act(&mut site, &mut ada, &clock);
    // Only long poll has a separate reason, `inactive`, for a silent client. Treat it as `closed` to compare the
    // transports.
    let reason = site.noted().replace("inactive", "closed");
    let (cause, _) = eventually("the end is counted", || {
        clock.advance(PRECISION);
        workers.stats().closes.into_keys().next()
    });
    assert_eq!(site.handle.stats().disconnects, 1);
    if let Peer::LongPoll(poller, _) = &ada
        && cause != "shutdown"
    {
        assert_eq!(poller.post("[]"), 410);
    }
    format!("{reason}; {cause}")
}

/// Sends a message that the server does not accept, and reads up to the end of the connection.
fn break_rule(ada: &mut Peer, text: &str) {
    assert!(ada.send(text).is_none_or(|status| status == 408));
    assert_eq!(ada.recv(), crate::support::peer::END);
}

pub(crate) fn cases() -> Vec<Case> {
    let channel = |event: &'static str, expected| Case::new(event, expected, move |over| end_channel(over, event));
    let connection =
        |name, expected, change, act| Case::new(name, expected, move |over| end_connection(over, change, act));
    let few_refusals = |setup: &mut Setup| {
        let once = Rate::per_minute(1);
        setup.options =
            setup.options.clone().with_rate_limits(RateLimits::none().with_messages(once).with_refusals(once));
    };
    let impatient = |setup: &mut Setup| {
        setup.options.timeout = Some(Duration::from_secs(1));
        setup.options =
            setup.options.clone().with_longpoll(LongPollOptions::new().with_window(Duration::from_millis(700)));
    };
    vec![
        channel("phx_leave", "left; phx_close"),
        channel("stop", "normal; phx_close"),
        channel("crash", "crashed; phx_error"),
        connection("a malformed message", "closed; local", |_| {}, |_, ada, _| break_rule(ada, "[not json")),
        connection(
            "a long message",
            "closed; too_big",
            |setup| setup.options.max_frame_size = 100,
            |_, ada, _| {
                break_rule(ada, &format!("[{}]", " ".repeat(100)));
            },
        ),
        connection("too many refusals", "closed; local", few_refusals, |_, ada, _| {
            assert_eq!(ada.ask("room:1", "ping"), "rate_limited");
            break_rule(ada, r#"["1","1","room:1","ping",{}]"#);
        }),
        connection(
            "a client that does not read",
            "closed; slow_consumer",
            |setup| {
                setup.config.transport.send_buffer_bytes = Some(4096);
            },
            |site, _, clock| {
                // Send more output than the server allows even for a burst.
                site.flood(2800);
                // Advance by much more than the close timeout of 5 s. It restarts whenever the kernel, which runs on
                // the real clock, has accepted more data.
                clock.advance(Duration::from_secs(30));
            },
        ),
        connection("silence", "closed; idle", impatient, |_, ada, clock| {
            // Advance by more than the idle timeout, which restarts as long as the kernel still acknowledges the last
            // reply.
            clock.advance(Duration::from_secs(5));
            // A WebSocket ends at once if its client answers the Close.
            if let Peer::WebSocket(_) = ada {
                ada.recv();
            }
        }),
        connection(
            "a drain",
            "draining; shutdown",
            |_| {},
            |site, _, clock| {
                clock.finish(site.running.drain(Drain::default().with_within(Duration::from_secs(1))));
            },
        ),
    ]
}
