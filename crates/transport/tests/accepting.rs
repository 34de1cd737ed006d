//! Listeners behave the same on all systems: every worker gets connections, and a port belongs to one server.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use wingbeat_testkit::{PATIENCE, Peer, upgrade};
use wingbeat_transport::mount::Request;
use wingbeat_transport::{Context, Handler, Message, Server, not_found};

use crate::support::clock::block_for;
use crate::support::{TestServer, config, echo, hold, options, probe};

/// Whether a thread passes connections to the workers in turn. Otherwise the kernel chooses by a hash.
fn takes_turns() -> bool {
    !cfg!(target_os = "linux") || std::env::var_os("TEST_WINGBEAT_AS_BSD").is_some()
}

#[test]
fn every_worker_gets_connections() {
    let (open, events) = probe(echo);
    let server = TestServer::start(Server::new(config().with_threads(4)).handler("/", options(), open));
    let mut counts = [0; 4];
    let _peers: Vec<_> = (0..80).map(|_| server.open("/")).collect();
    (0..80).for_each(|_| counts[events.opened().id().worker().index()] += 1);
    assert!(if takes_turns() { counts == [20; 4] } else { !counts.contains(&0) }, "{counts:?}");
}

#[test]
fn a_blocked_worker_does_not_keep_the_others_from_new_connections() {
    let (open, events) = probe(echo);
    let server = TestServer::start(Server::new(config().with_threads(2)).handler("/", options(), open));
    let workers = server.workers();
    let ((blocks, is_blocked), (release, released)) = (channel(), channel::<()>());
    let block = move |_: &mut _| {
        blocks.send(()).expect("the test waits");
        let _ = released.recv();
    };
    workers.run(workers.ids().next().expect("one"), block).expect("a worker");
    is_blocked.recv_timeout(PATIENCE).expect("the job runs");
    let request = upgrade("/", server.addr(), "");
    let mut peers: Vec<_> = (0..40).map(|_| server.connect()).collect();
    peers.iter_mut().for_each(|peer| peer.write(request.as_bytes()));
    assert_eq!(events.opened().id().worker().index(), 1);
    drop(release);
    // The connections that went to the blocked worker open now that it runs again.
    (1..40).for_each(|_| drop(events.opened()));
}

#[test]
fn a_port_in_use_is_refused() {
    let server = TestServer::start(Server::new(config().with_threads(2)));
    let error = Server::new(config().with_listen(server.addr())).start(not_found()).expect_err("the port is taken");
    assert!(error.to_string().starts_with(&format!("cannot listen on {}: ", server.addr())), "{error}");
}

#[test]
fn an_ipv6_listener_accepts_ipv4() {
    if TcpListener::bind("[::1]:0").is_err() {
        return;
    }
    let (open, _events) = probe(echo);
    let mapped = SocketAddr::from((Ipv4Addr::LOCALHOST.to_ipv6_mapped(), 0));
    let server = TestServer::start(Server::new(config().with_listen(mapped)).handler("/", options(), open));
    let mut peer = Peer::open((Ipv4Addr::LOCALHOST, server.addr().port()).into(), "/");
    peer.send_text("over IPv4");
    assert_eq!(peer.recv_text(), "over IPv4");
}

#[test]
#[cfg(windows)]
fn windows_says_that_it_cannot_share_a_port() {
    let error = Server::new(config().with_shared_port(true)).start(not_found()).expect_err("no listener");
    assert!(error.to_string().ends_with("processes cannot share a port on Windows"), "{error}");
}

/// Each handshake takes 1 ms on the paused clock, as the signature of TLS does.
#[test]
fn an_open_connection_does_not_wait_for_a_crowd_of_handshakes() {
    const CROWD: usize = 400;
    let handshakes = Arc::new(AtomicUsize::new(0));
    let (counter, (seen, sees)) = (handshakes.clone(), channel());
    let (open, _events) = probe(move |_: Message<'_>, _: &mut Context<'_>| {
        let _ = seen.send(counter.load(SeqCst));
    });
    let (reached, is_reached) = channel();
    let (go_on, goes_on) = channel::<()>();
    let goes_on = Mutex::new(goes_on);
    let costly = move |_: &Request| {
        if handshakes.fetch_add(1, SeqCst) == 20 {
            reached.send(()).expect("the test waits");
            let _ = goes_on.lock().expect("no panic").recv();
        }
        block_for(Duration::from_millis(1));
        Ok(Silent)
    };
    let server = Server::new(config().with_threads(1)).handler("/", options(), open);
    let server = TestServer::start(server.handler("/costly", options(), costly));
    let (clock, mut bystander) = (server.clock(), server.open("/"));
    let mut crowd: Vec<_> = (0..CROWD).map(|_| server.connect()).collect();
    clock.advance_until("all are accepted", || server.stats().accepted == CROWD as u64 + 1);

    let held = hold(server.workers());
    crowd.iter_mut().for_each(|peer| peer.write(upgrade("/costly", "h", "").as_bytes()));
    drop(held);
    is_reached.recv_timeout(PATIENCE).expect("the handshakes begin");
    bystander.send_text("hello");
    let mut late = server.connect();
    late.write(upgrade("/costly", "h", "").as_bytes());
    drop(go_on);
    let before = sees.recv_timeout(PATIENCE).expect("the message arrives");
    assert!(before < 30, "the message has waited for {} handshakes", before - 20);
    // The late client waits in the listener's backlog at first, but the worker must still accept it later.
    crowd.iter_mut().chain([&mut late]).for_each(|peer| assert_eq!(peer.response().status, 101));
}

struct Silent;

impl Handler for Silent {
    fn handle_message(&mut self, _: Message<'_>, _: &mut Context<'_>) {}
}
