//! Tests that a removal which waits behind other work does not hit what its user does afterwards.

use std::sync::mpsc::channel;
use std::time::Duration;

use wingbeat_channels::MountOptions;
use wingbeat_testkit::Peer;

use crate::support::client::upgrade;
use crate::support::clock::block_for;
use crate::support::{Started, serve_with};

const TARGET: &str = "/socket/websocket?vsn=2.0.0&uid=7";
const JOIN: &str = r#"["2","2","room:1","phx_join",{}]"#;

/// Runs `act` while the worker is blocked, and has `count` jobs of a millisecond in its inbox.
pub(crate) fn behind_backlog(running: &Started, count: usize, act: impl FnOnce()) {
    let workers = running.workers();
    let worker = workers.ids().next().unwrap();
    let (blocks, is_blocked) = channel();
    let (_release, released) = channel::<()>();
    let block = move |_: &mut _| {
        blocks.send(()).unwrap();
        let _ = released.recv();
    };
    workers.run(worker, block).unwrap();
    is_blocked.recv().unwrap();
    for _ in 0..count {
        workers.run(worker, |_| block_for(Duration::from_millis(1))).unwrap();
    }
    act();
}

#[test]
fn a_join_after_a_kick_is_accepted() {
    let server = serve_with(1, MountOptions::default());
    let mut client = server.connect_to(TARGET);
    client.expect_silence();
    server.running.clock().advance(Duration::from_millis(1));
    behind_backlog(&server.running, 500, || {
        server.handle.kick("users:7", "room:1").unwrap();
        client.send(JOIN);
    });
    let reply = client.recv();
    assert!(reply.contains(r#""status":"ok""#), "{reply}");
}

#[test]
fn a_connection_after_a_logout_stays() {
    let server = serve_with(1, MountOptions::default());
    let mut old = server.connect_to(TARGET);
    let mut new = Peer::connect(server.running.addr());
    old.expect_silence();
    server.running.clock().advance(Duration::from_millis(1));
    behind_backlog(&server.running, 500, || {
        server.handle.disconnect("users:7").unwrap();
        new.write(upgrade(TARGET, "").as_bytes());
    });
    new.response();
    old.recv_close();
    new.send_text(JOIN);
    let reply = new.recv_text();
    assert!(reply.contains(r#""status":"ok""#), "{reply}");
}
