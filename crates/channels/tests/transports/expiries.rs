//! A whole socket expires, unless it is renewed. The worker's clock is paused, so that a slow machine changes nothing.

use std::time::Duration;

use serde_json::json;

use crate::Case;
use crate::logouts::see_ada_leave;
use crate::site::{BLOCK, Site};
use crate::support::clock::{Clock, PRECISION};
use crate::support::peer::{Peer, Transport};

const LIFETIME: Duration = BLOCK.saturating_sub(Duration::from_secs(1));

fn start() -> (Site, Clock) {
    let site = Site::start(|_| {});
    let clock = site.running.clock();
    (site, clock)
}

/// Credentials that expire after [`LIFETIME`].
fn short_lived() -> String {
    format!("name=ada&lifetime_ms={}", LIFETIME.as_millis())
}

fn enter(site: &Site, transport: Transport) -> Peer {
    site.enter(transport, "ada&lifetime_ms=3600000")
}

fn reauth(query: &str) -> String {
    json!([null, "9", "phoenix", "reauth", { "auth_query": query }]).to_string()
}

/// Ada's socket expires after she has pushed `event`, and she keeps pushing. Returns the reason that `terminate` gets,
/// and the messages that she still receives.
fn expire(transport: Transport, event: &str) -> String {
    let (site, clock) = start();
    let (mut bob, mut ada) = (site.enter(Transport::WebSocket, "bob"), enter(&site, transport));
    ada.push("room:1", event);
    assert_eq!(if event == "wait" { site.noted() } else { ada.recv() }, if event == "wait" { "waits" } else { "ok" });
    ada.send(&reauth(&short_lived()));
    assert_eq!(ada.recv(), "ok");
    clock.advance(LIFETIME + PRECISION);
    see_ada_leave(&mut bob);
    site.handle.broadcast("room:1", "secret", json!({})).expect("the worker takes it");
    assert_eq!(bob.recv(), "secret");
    let status = ada.push("room:1", "shout");
    assert!(status.is_none_or(|status| status == 410), "{status:?}");
    site.open_gate();
    let reason = site.noted();
    assert_eq!((bob.rest().len(), site.handle.presence_count("room:1").metas), (0, 1));
    format!("{reason}; {}", ada.recv())
}

/// A callback blocks the worker until after the expiry, so the worker reaches the next push before the expiry's timer
/// fires.
fn push_behind_expiry(transport: Transport) -> String {
    let (site, _clock) = start();
    let (mut bob, mut ada) = (site.enter(Transport::WebSocket, "bob"), enter(&site, transport));
    ada.send(&reauth(&short_lived()));
    assert_eq!(ada.recv(), "ok");
    let pushes = [r#"["1","2","room:1","block",{}]"#, r#"["1","3","room:1","shout",{}]"#];
    match &mut ada {
        Peer::WebSocket(client) => client.send_all(&pushes),
        Peer::LongPoll(poller, _) => assert_ne!(poller.post(&pushes.join("\n")), 200),
    }
    format!("{}; bob hears {:?}", site.noted(), bob.rest())
}

fn renew_when_asked(transport: Transport) -> String {
    let (site, clock) = start();
    let mut ada = transport.connect(site.address(), &short_lived());
    clock.advance(LIFETIME / 2 + PRECISION);
    let notice = ada.recv_json().expect("a notice");
    let asked = notice[3].as_str().expect("an event");
    ada.send(&reauth("name=ada&lifetime_ms=3600000"));
    let reply = std::iter::from_fn(|| ada.recv_json()).find(|message| message[1] == "9").expect("a reply");
    let minutes = reply[4]["response"]["expires_in_ms"].as_u64().map(|ms| ms.div_ceil(60_000));
    clock.advance(LIFETIME);
    format!("{asked}; {minutes:?} min; {}", ada.ask("room:1", "phx_join"))
}

/// Ada renews with another role while a callback waits. Returns the messages that she receives.
fn change_socket(transport: Transport) -> String {
    let (site, _clock) = start();
    let mut ada = enter(&site, transport);
    ada.push("room:1", "wait");
    assert_eq!(site.noted(), "waits");
    ada.send(&reauth(&format!("{}&role=guest&note=renews", short_lived())));
    assert_eq!(site.noted(), "renews");
    site.open_gate();
    let mut received = vec![ada.recv()];
    while received.last().is_some_and(|event| event != "end") {
        received.push(ada.recv());
    }
    received.retain(|event| event != "presence_diff");
    received.join(", ")
}

pub(crate) fn cases() -> Vec<Case> {
    vec![
        Case::new("a socket expires", "expired; end", |over| expire(over, "ping")),
        Case::new("a socket expires while a callback waits", "expired; end", |over| expire(over, "wait")),
        Case::new("a push behind the expiry of a socket", "expired; bob hears []", push_behind_expiry),
        Case::new("a socket is renewed", "phx_expiring; Some(60) min; ok", renew_when_asked),
        Case::new("a renewal changes the socket", "late, end", change_socket),
    ]
}
