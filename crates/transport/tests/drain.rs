//! Servers that drain: they close their connections in batches, each mount in its own way, and serve those that were
//! already waiting. The time between two batches is random, from 0.5 to 1.5 times the interval. `cargo xtask spec`
//! finds the tests for `conformance/protocols/rows` by names such as `ws_c11_…`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

use tokio::runtime::Builder;
use tokio::time::sleep;
use wingbeat_testkit::{PATIENCE, Peer, block_on, upgrade};
use wingbeat_transport::hooks::Drainer;
use wingbeat_transport::mount::{Answer, Mount, Request};
use wingbeat_transport::options::DrainRound;
use wingbeat_transport::{Cause, Config, Drain, Server, not_found};
use wingbeat_websocket::{CloseCode, Received};

use crate::support::clock::{Clock, PRECISION, begin, poll_once};
use crate::support::{Events, PROMPTLY, TestServer, config, config_with_kept_port, echo, hold, options, probe, silent};

fn server(config: Config) -> (TestServer, SocketAddr, Events) {
    let (open, events) = probe(echo);
    let running = TestServer::start(Server::new(config).handler("/", options(), open));
    let addr = running.local_addr();
    (running, addr, events)
}

#[test]
fn ws_c11_a_drain_closes_in_batches_with_its_code() {
    let (config, _port) = config_with_kept_port();
    let (mut running, addr, events) = server(config.with_threads(2));
    let clock = running.clock();
    let peers: Vec<_> = (0..12).map(|_| Peer::open(addr, "/")).collect();
    (0..12).for_each(|_| drop(events.opened()));
    let plan = Drain::default().with_code(CloseCode::SERVICE_RESTART, "back soon");
    // Each of the two workers closes one connection at a time, and one worker has at least six.
    let leaving = running.drain(plan.with_batches(2, Duration::from_millis(100)).with_within(PATIENCE));
    clock.advance_until("the first batch", || peers.iter().any(Peer::has_input));
    let took = clock.advance_until("the last batch", || peers.iter().all(Peer::has_input));
    // The lower bound is 20 ms shorter, because the test may have noticed the first batch that much too late.
    assert!((5 * 50 - 20..12 * 150).contains(&took.as_millis()), "{took:?}");
    for mut peer in peers {
        let Received::Close(Some(frame)) = peer.recv() else { panic!("expected Close") };
        assert_eq!((frame.code(), frame.reason()), (CloseCode::SERVICE_RESTART, "back soon"));
        peer.expect_fin();
    }
    // The drain ends when the last connection has, long before its deadline.
    clock.advance(PRECISION);
    block_on(leaving);
    for _ in 0..12 {
        assert_eq!(events.until_closed().cause, Cause::Shutdown);
    }
    std::net::TcpStream::connect(addr).expect_err("nobody listens any more");
}

#[test]
fn a_spread_closes_connections_evenly_for_longer_than_the_timeout() {
    const SECOND: Duration = Duration::from_secs(1);
    for is_triggered in [false, true] {
        let (open, events) = probe(echo);
        let server = Server::new(config()).handler("/", options(), open);
        let mut running = server.start(not_found()).expect("a loopback port");
        let clock = Clock::pause(running.workers());
        // `drain_at` has a timer of its own, which needs a runtime that outlives the workers.
        let application = Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
        let mut peers: Vec<_> = (0..4).map(|_| Peer::open(running.local_addr(), "/")).collect();
        (0..4).for_each(|_| drop(events.opened()));
        let plan = Drain::default().with_spread(40 * SECOND).with_within(6 * SECOND);
        let runtime = application.enter();
        let mut leaving = Box::pin(begin(async move {
            if is_triggered { running.drain_at(async {}, plan).await } else { running.drain(plan).await }
        }));
        drop(runtime);
        // The connections are due after 5, 15, 25 and 35 s.
        for _ in 0..4 {
            clock.advance(4 * SECOND);
            assert!(!peers.iter().any(Peer::has_input));
            assert_eq!(poll_once(leaving.as_mut()), None);
            clock.advance(2 * SECOND);
            clock.advance_until("a Close", || peers.iter().any(Peer::has_input));
            let mut peer = peers.swap_remove(peers.iter().position(Peer::has_input).expect("one has input"));
            peer.expect_close(1012);
            peer.expect_fin();
            clock.advance(4 * SECOND);
            application.block_on(async { sleep(10 * SECOND).await });
        }
        clock.finish(leaving);
    }
}

#[test]
fn a_drain_that_is_too_slow_hurries_at_half_of_its_time() {
    let (mut running, addr, _events) = server(config());
    let clock = running.clock();
    let peers: Vec<_> = (0..5).map(|_| Peer::open(addr, "/")).collect();
    let plan = Drain::default().with_batches(1, Duration::from_hours(1)).with_within(Duration::from_secs(6));
    let leaving = running.drain(plan);
    clock.advance(Duration::from_secs(3) - PRECISION);
    assert_eq!(peers.iter().filter(|peer| peer.has_input()).count(), 1, "only the first batch");
    clock.advance(2 * PRECISION);
    for mut peer in peers {
        peer.expect_close(1012);
        peer.expect_fin();
    }
    // All peers have answered the Close, so the drain ends although the clock does not advance.
    block_on(leaving);
}

/// Closes the connections one by one with its own code, and reports each batch.
#[derive(Debug)]
struct OneByOne(std::sync::Mutex<std::sync::mpsc::Sender<DrainRound>>);

impl Drainer for OneByOne {
    fn plan(&self, asked: &Drain) -> Option<Drain> {
        Some(asked.clone().with_code(CloseCode::new(4001).expect("a code"), "").with_batches(1, Duration::ZERO))
    }

    fn handle_round(&self, round: &DrainRound) {
        let _ = self.0.lock().expect("no panic").send(round.clone());
    }
}

/// Closes all its connections at once.
#[derive(Debug)]
struct Off;

impl Drainer for Off {
    fn plan(&self, _: &Drain) -> Option<Drain> {
        None
    }
}

#[test]
fn each_mount_may_leave_in_its_own_way() {
    let (told, rounds) = channel();
    let own = options().with_drainer(Arc::new(OneByOne(told.into())));
    let off = options().with_drainer(Arc::new(Off));
    let server = Server::new(config().with_threads(1));
    let server =
        [("/", options()), ("/own", own), ("/off", off)].into_iter().fold(server, |server, (path, options)| {
            let (open, events) = probe(echo);
            // The test does not read the events of this probe.
            std::mem::forget(events);
            server.handler(path, options, open)
        });
    let mut running = TestServer::start(server);
    let addr = running.local_addr();
    let mut peers: Vec<_> =
        ["/", "/own", "/off", "/own", "/"].into_iter().map(|path| (Peer::open(addr, path), path)).collect();
    let clock = running.clock();
    let leaving = running.drain(Drain::default().with_within(PATIENCE));
    for (peer, path) in &mut peers {
        clock.advance_until_input(peer);
        peer.expect_close(match *path {
            "/own" => 4001,
            "/off" => 1001,
            _ => 1012,
        });
        peer.expect_fin();
    }
    drop(peers);
    block_on(leaving);
    let rounds: Vec<_> = rounds.try_iter().map(|round| (round.count, round.total, round.index, round.rounds)).collect();
    assert_eq!(rounds, [(1, 2, 1, 2), (1, 2, 2, 2)]);
}

#[test]
fn a_drain_can_be_cut_short() {
    let (open, events) = probe(echo);
    let mut running = Server::new(config()).handler("/", options(), open).start(not_found()).expect("a loopback port");
    let clock = Clock::pause(running.workers());
    let mut peer = Peer::open(running.local_addr(), "/").rude();
    events.opened();
    let runtime = clock.enter();
    let mut leaving = Box::pin(begin(running.drain(Drain::default().with_within(Duration::from_hours(1)))));
    peer.expect_close(1012);
    clock.advance(Duration::from_millis(200));
    assert!(poll_once(leaving.as_mut()).is_none(), "the drain waits for the answer to its Close");
    drop(leaving);
    let stopping = begin(running.shutdown(CloseCode::GOING_AWAY, "", Duration::ZERO));
    drop(runtime);
    block_on(stopping);
    assert_eq!(events.closed().cause, Cause::Shutdown);
}

/// A mount that never decides.
struct Undecided;

impl Mount for Undecided {
    fn handle_request(&self, _: Request) -> Answer {
        Answer::Later(Box::pin(std::future::pending()))
    }
}

#[test]
fn who_is_not_open_yet_gets_an_answer() {
    let (open, events) = probe(silent);
    let server = Server::new(config()).handler("/", options(), open).mount("/undecided", Undecided);
    let mut running = TestServer::start(server);
    let (addr, clock) = (running.local_addr(), running.clock());
    let mut undecided = Peer::connect(addr);
    undecided.write(upgrade("/undecided", addr, "").as_bytes());
    let (mut half, mut mute) = (Peer::connect(addr), Peer::connect(addr));
    let request = upgrade("/", addr, "");
    let (first, second) = request.split_at(30);
    half.write(first.as_bytes());
    // Once this last connection is open, the worker has also read from the earlier connections.
    let mut last = Peer::open(addr, "/");
    events.opened();
    let leaving = running.drain(Drain::default());
    assert_eq!(undecided.response().status, 503);
    last.expect_close(1012);
    // The server had accepted the connection, so it still serves the request, and then closes the WebSocket with the
    // next batch.
    half.write(second.as_bytes());
    assert_eq!(half.response().status, 101);
    clock.advance_until_input(&half);
    half.expect_close(1012);
    half.expect_fin();
    assert!(clock.advance_until_input(&mute) < PROMPTLY, "nobody is waited for who says nothing");
    mute.expect_fin();
    drop((undecided, half, mute, last));
    block_on(leaving);
}

#[test]
fn who_waited_to_be_accepted_is_served_and_closed() {
    let (mut running, addr, _events) = server(config());
    let mut early = Peer::open(addr, "/");
    // Block the worker, so that it accepts no connection before it gets the order to drain.
    let held = hold(running.workers());
    let mut waiting: Vec<_> = (0..50)
        .map(|_| {
            let mut peer = Peer::connect(addr);
            peer.write(upgrade("/", addr, "").as_bytes());
            peer
        })
        .collect();
    let clock = running.clock();
    let leaving = running.drain(Drain::default().with_batches(1000, Duration::from_millis(10)));
    drop(held);
    for peer in &mut waiting {
        assert_eq!(peer.response().status, 101);
        clock.advance_until_input(peer);
        peer.expect_close(1012);
        peer.expect_fin();
    }
    early.expect_close(1012);
    drop((early, waiting));
    block_on(leaving);
}

#[test]
#[cfg(unix)]
fn a_new_server_takes_the_port_while_the_old_one_leaves() {
    let shared = config().with_shared_port(true);
    let (mut old, addr, _old) = server(shared.clone());
    let mut before = Peer::open(addr, "/");
    let (_new, same, new_events) = server(shared.with_listen(addr));
    assert_eq!(addr, same);
    let leaving = old.drain(Drain::default());
    before.expect_close(1012);
    drop(before);
    block_on(leaving);
    for _ in 0..20 {
        let mut peer = Peer::open(addr, "/");
        peer.send_text("hello");
        assert_eq!(peer.recv_text(), "hello");
    }
    let opened =
        new_events.rest().into_iter().filter(|event| matches!(event, crate::support::Event::Opened(_))).count();
    assert_eq!(opened, 20, "the new one has all of them");
}
