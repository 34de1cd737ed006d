//! Tests that `disconnect`, `kick` and an expiry take effect at once, whatever the client and its channel are doing.
//! The presences of the topic linger for an hour, and callbacks have an hour to end.

use serde_json::json;
use wingbeat_testkit::eventually;

use crate::Case;
use crate::site::Site;
use crate::support::clock::PRECISION;
use crate::support::peer::{Peer, Transport};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Logout {
    Disconnect,
    Kick,
    Expiry,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Idle,
    /// The client has 90 KB of unread output, so it would read a Close only much later.
    Behind,
    CallbackWaits,
    TerminateWaits,
}

/// Waits for the diff in which ada leaves.
pub(crate) fn see_ada_leave(bob: &mut Peer) {
    while bob.recv_json().expect("bob stays")[4]["leaves"]["ada"].is_null() {}
}

/// Ada is logged out, and keeps pushing. Returns the reason that `terminate` gets, and the messages that she still
/// receives.
fn log_out(transport: Transport, logout: Logout, state: State) -> String {
    let site = Site::start(|_| {});
    let mut bob = site.enter(Transport::WebSocket, "bob");
    bob.join("room:2");
    let mut ada = site.enter(transport, "ada");
    match state {
        State::Idle => {}
        State::Behind => {
            site.flood(9);
            (0..9).for_each(|_| assert_eq!(bob.recv(), "queued"));
        }
        State::CallbackWaits => {
            ada.push("room:1", if logout == Logout::Expiry { "expire_and_wait" } else { "wait" });
            assert_eq!(site.noted(), "waits");
        }
        State::TerminateWaits => {
            ada.push("room:1", "end_slowly");
            assert_eq!(ada.ask("room:1", "ping"), "ok");
        }
    }
    match logout {
        Logout::Disconnect => site.handle.disconnect("ada").expect("the worker takes it"),
        Logout::Kick => site.handle.kick("ada", "room:1").expect("the worker takes it"),
        Logout::Expiry if state == State::CallbackWaits => {}
        Logout::Expiry => drop(ada.push("room:1", "expire")),
    }
    if logout == Logout::Expiry {
        site.running.clock().advance(PRECISION);
    }
    see_ada_leave(&mut bob);
    site.handle.broadcast("room:1", "secret", json!({})).expect("the worker takes it");
    assert_eq!(bob.recv(), "secret");
    let status = ada.push("room:1", "shout");
    assert!(status.is_none_or(|status| status == if logout == Logout::Disconnect { 410 } else { 200 }), "{status:?}");
    if logout == Logout::Disconnect {
        ada.push("room:2", "phx_join");
        ada.push("room:2", "shout");
    }
    if state == State::TerminateWaits {
        assert_eq!(site.noted(), "waits");
    }
    site.open_gate();
    let reason = site.noted();
    let mut received = ada.rest();
    if logout == Logout::Disconnect {
        eventually("the disconnect is counted", || site.handle.stats().disconnects == 1);
    } else if !received.iter().any(|message| message == "unmatched topic") {
        // `terminate` has recorded its reason, but the worker has not yet seen its task end. Wait for the reply to the
        // push.
        while received.last().is_none_or(|last| last != "unmatched topic") {
            received.push(ada.recv());
        }
    }
    bob.push("phoenix", "heartbeat");
    let heard = bob.recv_json().expect("bob stays");
    assert_eq!(heard[2], "phoenix", "bob hears {heard}");
    assert_eq!(["room:1", "room:2"].map(|topic| site.handle.presence_count(topic).metas), [1, 1]);
    format!("{reason}; {}", received.join(", "))
}

/// A callback logs ada out and broadcasts, in one turn of the worker.
fn log_out_and_tell(transport: Transport, event: &str) -> String {
    let site = Site::start(|_| {});
    let (mut bob, mut ada) = (site.enter(Transport::WebSocket, "bob"), site.enter(transport, "ada"));
    assert_eq!(bob.ask("room:1", event), "secret");
    ada.rest().join(", ")
}

/// A push arrives in the same write as the push that makes the channel expire, and so before the expiry's timer fires.
fn push_behind_expiry(transport: Transport) -> String {
    let site = Site::start(|_| {});
    let (mut bob, mut ada) = (site.enter(Transport::WebSocket, "bob"), site.enter(transport, "ada"));
    let pushes = [r#"["1","2","room:1","expire",{}]"#, r#"["1","3","room:1","shout",{}]"#];
    match &mut ada {
        Peer::WebSocket(client) => client.send_all(&pushes),
        Peer::LongPoll(poller, _) => assert_eq!(poller.post(&pushes.join("\n")), 200),
    }
    site.running.clock().advance(PRECISION);
    format!("{}; {}; bob hears {:?}", site.noted(), ada.recv(), bob.rest())
}

/// A task replies after the logout.
fn reply_late(transport: Transport, logout: Logout) -> String {
    let site = Site::start(|_| {});
    let mut ada = site.enter(transport, "ada");
    ada.push("room:1", "reply_later");
    assert_eq!(site.noted(), "waits");
    match logout {
        Logout::Expiry => drop(ada.push("room:1", "expire")),
        _ => site.handle.kick("ada", "room:1").expect("the worker takes it"),
    }
    site.running.clock().advance(PRECISION);
    let reason = site.noted();
    site.open_gate();
    assert_eq!(site.noted(), "has replied");
    format!("{reason}; {}", ada.rest().join(", "))
}

/// A callback still waits when its channel is replaced, and then the client is kicked.
fn kick_during_rejoin(transport: Transport) -> String {
    let site = Site::start(|_| {});
    let mut ada = site.enter(transport, "ada");
    ada.push("room:1", "wait");
    assert_eq!(site.noted(), "waits");
    ada.push("room:1", "phx_join");
    assert_eq!(ada.rest(), [""; 0]);
    site.handle.kick("ada", "room:1").expect("the worker takes it");
    assert_eq!(ada.recv(), "kicked");
    site.open_gate();
    // Both reasons are correct. The reason is the kick if the callback has returned before its task saw that the
    // channel was replaced.
    let reason = site.noted();
    assert!(["duplicate join", "kicked"].contains(&reason.as_str()), "{reason}");
    ada.rest().join(", ")
}

fn expire_during_join(transport: Transport) -> String {
    let site = Site::start(|_| {});
    let mut bob = site.enter(Transport::WebSocket, "bob");
    let mut ada = transport.connect(site.address(), "name=ada");
    ada.send(r#"["1","1","room:1","phx_join","expire"]"#);
    assert_eq!(site.noted(), "waits");
    site.running.clock().advance(PRECISION);
    see_ada_leave(&mut bob);
    site.open_gate();
    format!("{}; {}, {:?}", site.noted(), ada.recv(), ada.rest())
}

/// `connect` has checked the login before the logout, and returns after it.
fn disconnect_during_connect(transport: Transport) -> String {
    let site = Site::start(|_| {});
    let address = site.address();
    let connecting = std::thread::spawn(move || transport.connect(address, "name=slow"));
    assert_eq!(site.noted(), "waits");
    site.handle.disconnect("slow").expect("the worker takes it");
    // Open the gate for three calls of `connect`: this one, the next one, and that of a poll whose session is gone.
    (0..3).for_each(|_| site.open_gate());
    let refused = connecting.join().expect("it connects").ask("room:1", "phx_join");
    format!("{refused}; the next time {}", transport.connect(address, "name=slow").ask("room:1", "phx_join"))
}

pub(crate) fn cases() -> Vec<Case> {
    let mut cases = vec![
        Case::new("disconnect and broadcast", "end", |over| log_out_and_tell(over, "disconnect_and_tell")),
        Case::new("kick and broadcast", "phx_close", |over| log_out_and_tell(over, "kick_and_tell")),
        Case::new("a push behind an expiry", "expired; phx_error; bob hears []", push_behind_expiry),
        Case::new("a reply after a kick", "kicked; phx_close", |over| reply_late(over, Logout::Kick)),
        Case::new("a reply after an expiry", "expired; phx_error", |over| reply_late(over, Logout::Expiry)),
        Case::new("a kick during a rejoin", "phx_close", kick_during_rejoin),
        Case::new("an expiry during a join", "expired; token_expired, []", expire_during_join),
        Case::new("disconnect during connect", "end; the next time ok", disconnect_during_connect),
    ];
    for (logout, reason, last) in [
        (Logout::Disconnect, "closed", "end"),
        (Logout::Kick, "kicked", "phx_close, unmatched topic"),
        (Logout::Expiry, "expired", "phx_error, unmatched topic"),
    ] {
        for state in [State::Idle, State::Behind, State::CallbackWaits, State::TerminateWaits] {
            let expected = format!("{reason}; {}{last}", if state == State::Behind { "queued, " } else { "" });
            cases.push(Case::new(format!("{logout:?}, {state:?}"), expected, move |over| log_out(over, logout, state)));
        }
    }
    cases
}
