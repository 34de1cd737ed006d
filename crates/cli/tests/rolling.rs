//! A rolling restart under load: a new server listens on the same port, and the old one closes all its connections with
//! 1012. No client may be refused or lose its connection without a Close.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use wingbeat::websocket::{CloseCode, Received};
use wingbeat_engine::testing::Server;
use wingbeat_testkit::frame::{FIN, TEXT, masked};
use wingbeat_testkit::{Peer, Program, eventually, upgrade};

use crate::support::serve;

const SOCKET: &str = "/socket/websocket?vsn=2.0.0";

fn start(broker: &Server, listen: &str) -> Program {
    serve(&["--public", "news:*", "--state", "off", "--redis", &broker.url(), "--shared-port", "--listen", listen])
}

/// Counters of all clients together.
#[derive(Debug, Default)]
struct Tally {
    opened: AtomicUsize,
    replies: AtomicUsize,
    /// Connections that ended with a Close 1012 and the end of the stream.
    restarts: AtomicUsize,
    /// Connections that ended in any other way.
    broken: AtomicUsize,
    /// Clients that have ended.
    stopped: AtomicUsize,
    /// Failed attempts to connect.
    refused: AtomicUsize,
}

/// How one connection ended.
enum End {
    Asked,
    Restart,
    Broken,
}

/// Sends heartbeats, one after the other, until the connection ends or `is_over` is set.
fn talk(mut peer: Peer, is_over: &AtomicBool, tally: &Tally) -> End {
    while !is_over.load(Ordering::Relaxed) {
        // The server may close the connection at this moment. The next read shows why.
        let _ = peer.try_write(&masked(FIN | TEXT, br#"[null,"1","phoenix","heartbeat",{}]"#));
        match peer.recv_or_error() {
            Ok(Some(Received::Text(_))) => drop(tally.replies.fetch_add(1, Ordering::Relaxed)),
            Ok(Some(Received::Close(Some(frame)))) if frame.code() == CloseCode::SERVICE_RESTART => {
                return if matches!(peer.recv_or_error(), Ok(Some(_))) { End::Broken } else { End::Restart };
            }
            _ => return End::Broken,
        }
    }
    End::Asked
}

/// Connects, sends heartbeats, and reconnects whenever the connection ends.
fn client(address: SocketAddr, is_over: &AtomicBool, tally: &Tally) {
    while !is_over.load(Ordering::Relaxed) {
        let opened = Peer::request(address, &upgrade(SOCKET, address, ""));
        let Some((peer, _)) = opened.ok().filter(|(_, response)| response.status == 101) else {
            tally.refused.fetch_add(1, Ordering::Relaxed);
            std::thread::sleep(Duration::from_millis(20));
            continue;
        };
        tally.opened.fetch_add(1, Ordering::Relaxed);
        match talk(peer, is_over, tally) {
            End::Asked => break,
            End::Restart => tally.restarts.fetch_add(1, Ordering::Relaxed),
            End::Broken => tally.broken.fetch_add(1, Ordering::Relaxed),
        };
    }
    tally.stopped.fetch_add(1, Ordering::Relaxed);
}

/// Sets the flag when it is dropped, also after a panic.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Restarts the server under the load of `clients`, and ends the old one with `signal`. Returns their counters, and
/// whether the old server succeeded.
fn restart(broker: &Server, signal: &str, clients: usize) -> (Tally, bool) {
    let mut old = start(broker, "127.0.0.1:0");
    let (tally, is_over) = (Tally::default(), AtomicBool::new(false));
    let address = old.address();
    let is_in_order = std::thread::scope(|scope| {
        // If an assertion fails, the clients must stop too, because the scope waits for their threads.
        let _end = SetOnDrop(&is_over);
        for _ in 0..clients {
            scope.spawn(|| client(address, &is_over, &tally));
        }
        eventually("all are busy", || tally.replies.load(Ordering::Relaxed) > 5 * clients);
        eventually("all are there", || tally.opened.load(Ordering::Relaxed) == clients);
        let _new = start(broker, &address.to_string());
        old.signal(signal);
        let is_in_order = old.wait().success();
        eventually("all are back", || tally.opened.load(Ordering::Relaxed) >= 2 * clients);
        let before = tally.replies.load(Ordering::Relaxed);
        eventually("all are busy again", || tally.replies.load(Ordering::Relaxed) > before + 5 * clients);
        is_over.store(true, Ordering::Relaxed);
        // The new server must run until all clients have stopped.
        eventually("they have stopped", || tally.stopped.load(Ordering::Relaxed) == clients);
        is_in_order
    });
    (tally, is_in_order)
}

/// This test depends on the real clock: the old server gives its clients only three seconds to close.
#[test]
fn a_rolling_restart_closes_with_1012_and_refuses_nobody_in_real_time() {
    const CLIENTS: usize = 300;

    let _ = wingbeat::transport::listen::raise_open_files_limit();
    let Some(broker) = Server::redis("") else { return };
    let (tally, is_in_order) = restart(&broker, "TERM", CLIENTS);
    assert!(is_in_order);
    assert_eq!(tally.restarts.into_inner(), CLIENTS, "each got 1012 before the end");
    assert_eq!((tally.broken.into_inner(), tally.refused.into_inner()), (0, 0));
    assert_eq!(tally.opened.into_inner(), 2 * CLIENTS);
}

/// Shows that the test's clients do detect broken connections. A few clients are enough for that.
#[test]
fn a_killed_server_breaks_all_connections() {
    const CLIENTS: usize = 5;

    let Some(broker) = Server::redis("") else { return };
    let (tally, is_in_order) = restart(&broker, "KILL", CLIENTS);
    assert!(!is_in_order);
    assert_eq!(tally.restarts.into_inner(), 0);
    assert!(tally.broken.into_inner() >= CLIENTS, "all of them lost their connection");
}
