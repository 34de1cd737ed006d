//! Pushes that are still queued when their client has closed its connection.

use std::time::Duration;

use wingbeat_channels::LongPollOptions;
use wingbeat_testkit::eventually;

use crate::Case;
use crate::site::{Setup, Site};
use crate::support::peer::{Peer, Transport};

const GRACE: Duration = Duration::from_secs(10);
const PUSHES: usize = 5;

/// Queues pushes that together take longer than the grace period, and closes. Returns the status that the same client
/// gets if it connects again meanwhile.
fn close_after_pushes(transport: Transport) -> String {
    let site = Site::start(|Setup { options, .. }| {
        let longpoll = LongPollOptions::new().with_window(Duration::from_secs(2));
        *options = options.clone().with_shutdown_grace(GRACE).with_max_connections_per_id(1).with_longpoll(longpoll);
    });
    let clock = site.running.clock();
    let mut ada = site.enter(transport, "ada");
    for _ in 0..PUSHES {
        ada.push("room:1", "store");
    }
    if let Peer::WebSocket(client) = &mut ada {
        client.close();
        while client.recv().starts_with('[') {}
    } else {
        clock.advance(GRACE / 2);
    }
    drop(ada);
    eventually("the connection ends", || (site.handle.stats().disconnects == 1).then_some(()));
    let (status, _) = transport.refusal(site.address(), "name=ada", "");
    for _ in 0..PUSHES {
        assert_eq!(site.noted(), "waits");
        clock.advance(GRACE / 2);
        eventually("only the work counts as a connection", || (site.running.connections() == 1).then_some(()));
        site.open_gate();
    }
    let reason = site.noted().replace("inactive", "closed");
    eventually("no connection counts", || (site.running.connections() == 0).then_some(()));
    site.enter(transport, "ada");
    format!("{status}; {reason}")
}

pub(crate) fn cases() -> Vec<Case> {
    vec![Case::new("pushes before a close run, and count as a connection", "429; closed", close_after_pushes)]
}
