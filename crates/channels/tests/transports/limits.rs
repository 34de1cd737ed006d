//! Limits on what a connected client may send. The client stays connected.

use std::time::Duration;

use wingbeat_channels::{Rate, RateLimits};

use crate::site::{Setup, Site};
use crate::support::clock::PRECISION;
use crate::support::peer::Transport;
use crate::{Case, log};

const ATTEMPTS: usize = 10;

/// A topic and an event.
type Push = (&'static str, &'static str);

/// A client in `room:1` sends `first`, and then `refused` again and again.
fn exceed(transport: Transport, change: fn(&mut Setup), first: &[Push], refused: Push) -> String {
    let site = Site::start(change);
    let mut ada = site.enter(transport, "ada");
    for (topic, event) in first {
        if *event == "wait" {
            ada.push(topic, event);
        } else {
            assert_eq!(ada.ask(topic, event), "ok");
        }
    }
    let mut answers = Vec::new();
    let limit = log::limit_during(site.worker(), || {
        for _ in 0..ATTEMPTS {
            let status = ada.push(refused.0, refused.1);
            assert!(status.is_none_or(|status| status == 200), "the reply has the refusal, not the POST");
            // Let a join reach its timeout.
            site.running.clock().advance(PRECISION);
            answers.push(ada.recv());
        }
    });
    answers.dedup();
    format!("{}; limit {limit}; {} rate limited", answers.join(", "), site.handle.stats().rate_limited)
}

pub(crate) fn cases() -> Vec<Case> {
    let case = |name, expected, first: &'static [Push], refused, change| {
        Case::new(name, expected, move |over| exceed(over, change, first, refused))
    };
    let (join, ping, wait) = (("room:2", "phx_join"), ("room:1", "ping"), &[("room:1", "wait")][..]);
    let (limited, picky) =
        (&[("limited", "phx_join"), ("limited", "ping")], &[("picky", "phx_join"), ("picky", "ping")]);
    vec![
        case("joins", "rate_limited; limit joins; 10 rate limited", &[], join, |setup| {
            setup.options = setup.options.clone().with_rate_limits(RateLimits::none().with_joins(Rate::per_minute(1)));
        }),
        case("messages", "rate_limited; limit messages; 10 rate limited", &[], ping, |setup| {
            setup.options =
                setup.options.clone().with_rate_limits(RateLimits::none().with_messages(Rate::per_minute(1)));
        }),
        case("pushes to a topic", "rate_limited; limit topic; 10 rate limited", limited, limited[1], |_| {}),
        case("pushes of an event", "rate_limited; limit event; 10 rate limited", picky, picky[1], |_| {}),
        case("channels", "too many channels joined; limit -; 0 rate limited", &[], join, |setup| {
            setup.options.max_channels_per_transport = 1;
        }),
        case("duration of a join", "join timeout; limit -; 0 rate limited", &[], ("room:slow", "phx_join"), |setup| {
            setup.options.join_timeout = Duration::from_millis(1);
        }),
        case("messages in a mailbox", "busy; limit -; 0 rate limited", wait, ping, |setup| {
            setup.options.max_mailbox_messages = 0;
        }),
        case("bytes in a mailbox", "busy; limit -; 0 rate limited", wait, ping, |setup| {
            setup.options.max_mailbox_bytes = 1;
        }),
        case("bytes in all mailboxes", "busy; limit -; 0 rate limited", wait, ping, |setup| {
            setup.options.max_waiting_bytes = 1;
        }),
    ]
}
