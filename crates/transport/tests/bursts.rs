//! Bursts of output with the default limits, and the budget of a worker. The clock is paused, and most
//! connections are in memory, so that no buffer of the system hides what the server does.

use std::sync::Arc;
use std::time::Duration;

use wingbeat_testkit::{Identity, block_on, dial, eventually};
use wingbeat_transport::in_memory::{MemoryClient, MemoryLimits, memory};
use wingbeat_transport::listen::Listener;
use wingbeat_transport::mount::Upgrade;
use wingbeat_transport::options::WhenFull;
use wingbeat_transport::workers::ConnectionId;
use wingbeat_transport::{Cause, CloseCode, Config, EncodedMessage, Message, Server, SocketOptions};

use crate::support::clock::Clock;
use crate::support::wire::{self};
use crate::support::{Event, Events, TestServer, config, echo, in_turn, one_probe, options, probe, silent};

const MIB: usize = 1 << 20;
const SECOND: Duration = Duration::from_secs(1);

struct Peer {
    client: MemoryClient,
    id: ConnectionId,
    events: Events,
}

fn start(config: Config) -> (TestServer, Clock) {
    let server = TestServer::start(Server::new(config));
    let clock = server.clock();
    (server, clock)
}

fn open(server: &TestServer, options: SocketOptions) -> Peer {
    open_with(server, options, MemoryLimits::default())
}

fn open_with(server: &TestServer, options: SocketOptions, limits: MemoryLimits) -> Peer {
    let (workers, (handler, events)) = (server.workers(), one_probe(echo));
    let (stream, client) = memory(limits.with_max_unread_bytes(usize::MAX));
    let upgrade = Upgrade::without_handshake(Box::new(handler), Arc::new(options));
    workers.open(workers.ids().next().expect("one"), upgrade, stream).expect("space");
    Peer { client, id: events.opened().id(), events }
}

/// Broadcasts `count` messages of `bytes`, which begin with their number. Returns how many were accepted.
fn broadcast(server: &TestServer, peers: &[&Peer], count: usize, bytes: usize) -> usize {
    let ids: Vec<_> = peers.iter().map(|peer| peer.id).collect();
    in_turn(server, move |turn| {
        let message = |n: usize| EncodedMessage::binary(&[&n.to_be_bytes()[..], &vec![0; bytes - 8]].concat());
        (0..count).map(|n| turn.send_many(ids.iter().copied(), &message(n))).sum()
    })
}

impl Peer {
    #[track_caller]
    fn expect(&self, numbers: std::ops::Range<usize>, bytes: usize) {
        block_on(async {
            for n in numbers {
                let message = self.client.recv().await.expect("the connection is open");
                let payload = message.as_message().as_bytes();
                assert_eq!((&payload[..8], payload.len()), (&n.to_be_bytes()[..], bytes));
            }
        });
    }

    fn is_open(&self, server: &TestServer) -> bool {
        let id = self.id;
        in_turn(server, move |turn| turn.ping(id, b"").is_ok())
    }

    #[track_caller]
    fn expect_too_slow(&self) {
        let closed = self.events.until_closed();
        assert_eq!((closed.cause, closed.sent), (Cause::SlowConsumer, Some(CloseCode::TRY_AGAIN_LATER)));
    }
}

#[test]
fn a_peer_that_reads_gets_16_mib_in_one_message_or_in_many() {
    let (server, _clock) = start(config());
    for (count, bytes) in [(1, 16 * MIB), (8, 2 * MIB), (16_384, 1024), (100_000, 8)] {
        let peer = open(&server, options());
        assert_eq!(broadcast(&server, &[&peer], count, bytes) + broadcast(&server, &[&peer], 1, 9), count + 1);
        peer.expect(0..count, bytes);
        peer.expect(0..1, 9);
    }
}

#[test]
fn a_slow_peer_may_take_minutes_for_a_burst() {
    let (server, clock) = start(config());
    let peer = open(&server, SocketOptions::default());
    broadcast(&server, &[&peer], 4000, 1024);
    for step in 0..20 {
        clock.advance(8 * SECOND);
        peer.expect(step * 200..(step + 1) * 200, 1024);
    }
    assert!(peer.is_open(&server));
}

#[test]
fn a_peer_that_talks_but_reads_nothing_is_closed_after_ten_minutes() {
    let (server, clock) = start(config());
    let peer = open(&server, SocketOptions::default());
    broadcast(&server, &[&peer], 2000, 1024);
    let is_open_later = || {
        peer.client.send(wingbeat_transport::Message::Text("heartbeat")).expect("space");
        clock.advance(55 * SECOND);
        peer.is_open(&server)
    };
    assert_eq!(std::iter::repeat_with(is_open_later).take(12).position(|is_open| !is_open), Some(10));
    assert_eq!(peer.events.advance_until_closed(&clock).limit(), Some("output_stall"));
}

#[test]
fn a_peer_that_reads_may_stay_behind() {
    let (server, clock) = start(config());
    let peer = open(&server, SocketOptions::default());
    broadcast(&server, &[&peer], 2000, 1024);
    for step in 0..4 {
        peer.expect(step * 200..(step + 1) * 200, 1024);
        broadcast(&server, &[&peer], 250, 1024);
        clock.advance(25 * SECOND);
    }
    assert!(peer.is_open(&server));
}

#[test]
fn a_peer_that_has_caught_up_may_get_the_next_burst() {
    let (server, clock) = start(config());
    let peer = open(&server, options());
    for _ in 0..12 {
        broadcast(&server, &[&peer], 3, MIB);
        clock.advance(7 * SECOND);
        peer.expect(0..3, MIB);
    }
    assert!(peer.is_open(&server));
}

#[test]
fn a_burst_has_a_limit_and_limits_of_the_application_allow_none() {
    let (server, _clock) = start(config());
    for (options, accepted_mib) in [
        (options(), 25),
        (options().with_max_output(MIB, 1024), 1),
        (options().with_when_full(WhenFull::DropNewest), 1),
        (options().with_max_output(2 * MIB, 1024), 2),
    ] {
        let accepted = broadcast(&server, &[&open(&server, options)], 600, 64 << 10);
        assert_eq!((accepted + 8) / 16, accepted_mib);
    }
}

#[test]
fn a_burst_for_many_peers_counts_once_towards_the_budget() {
    let (server, _clock) = start(config().with_output_budget_bytes(6 * MIB));
    let peers: Vec<_> = (0..10).map(|_| open(&server, options())).collect();
    for (count, bytes) in [(4000, 1024), (100, 40_000), (2, 2 * MIB)] {
        assert_eq!(broadcast(&server, &Vec::from_iter(&peers), count, bytes), count * peers.len());
        peers.iter().for_each(|peer| peer.expect(0..count, bytes));
    }
}

#[test]
fn large_writes_to_many_peers_leave_time_for_other_work_even_if_the_cork_fills() {
    const BYTES: usize = MIB / 2;
    let (server, _clock) = start(config());
    let limits = MemoryLimits::default().with_max_waiting(usize::MAX, usize::MAX);
    let peers: Vec<_> = (0..40).map(|_| open_with(&server, options(), limits)).collect();
    let (ids, bystander) = (Vec::from_iter(peers.iter().map(|peer| peer.id)), open_with(&server, options(), limits));
    let (other, (sender, waiting)) = (bystander.id, std::sync::mpsc::channel());
    in_turn(&server, move |turn| {
        turn.send_many(ids.iter().copied(), &EncodedMessage::binary(&[0; 8]));
        turn.send_many(ids.iter().copied(), &EncodedMessage::binary(&vec![0; BYTES]));
        (0..150).for_each(|_| assert!(turn.send_to(other, &EncodedMessage::binary(&[1; 10_000]))));
        // From another thread, the job goes through the inbox, and runs in the next turn.
        let (workers, worker, last) = (turn.workers().clone(), turn.worker(), ids[ids.len() - 1]);
        let ask =
            move || workers.run(worker, move |turn| _ = sender.send([last, other].map(|id| turn.waiting_bytes(id))));
        std::thread::spawn(ask).join().expect("no panic").expect("a worker");
    });
    let [of_last, of_other] = waiting.recv().expect("the job runs");
    assert!(of_last > Some(BYTES) && of_other == Some(0), "{of_last:?}, {of_other:?}");
    for peer in &peers {
        peer.expect(0..1, 8);
        peer.expect(0..1, BYTES);
    }
}

#[test]
fn beyond_the_budget_the_peer_that_has_not_read_for_longest_is_dropped() {
    let (server, clock) = start(config().with_output_budget_bytes(10 * MIB));
    let [reader, stuck, later, latest] = [(); 4].map(|()| open(&server, options()));
    for (peer, count) in [(&reader, 4000), (&stuck, 3000), (&later, 2000)] {
        broadcast(&server, &[peer], count, 1024);
        clock.advance(SECOND);
    }
    reader.expect(0..200, 1024);
    clock.advance(SECOND);
    broadcast(&server, &[&latest], 2500, 1024);
    stuck.expect_too_slow();
    reader.expect(200..4000, 1024);
    later.expect(0..2000, 1024);
    latest.expect(0..2500, 1024);
}

/// A server with a budget of 10 MiB, whose peers have real sockets.
fn start_with_sockets(listener: Listener) -> (TestServer, Clock, Events) {
    let (open, events) = probe(silent);
    let config = config().with_listener(listener).with_output_budget_bytes(10 * MIB);
    let server = TestServer::start(Server::new(config).handler("/", options(), open));
    let clock = server.clock();
    (server, clock, events)
}

/// Sends `count` messages of 10,000 bytes, each in a turn of its own.
fn send_apart(server: &TestServer, id: ConnectionId, count: usize) {
    for _ in 0..count {
        in_turn(server, move |turn| turn.send_many([id], &EncodedMessage::binary(&[0; 10_000])));
    }
}

/// A TLS stream accepts a whole write even if its socket is full. The output that waits after that must still count.
#[test]
fn peers_with_tls_count_towards_the_budget() {
    let identity = Identity::localhost();
    let (server, _clock, events) =
        start_with_sockets(Listener::tcp(config().listen).with_tls(wire::tls_config(&identity)));
    let open = || (wire::open(identity.encrypt(dial(server.addr())), "/", ""), events.opened().id());
    let peers = [open(), open(), open()];
    for (_, id) in &peers {
        send_apart(&server, *id, 1500);
    }
    eventually("two are dropped", || server.connections() == 1);
}

/// Linux reports a socket as writable only when a third of its buffer is free.
#[test]
#[cfg(target_os = "linux")]
fn the_budget_spares_a_slow_reader_that_the_system_has_not_reported() {
    let (server, clock, events) = start_with_sockets(Listener::tcp(config().listen));
    let [(mut reader, reader_id), (_stuck, stuck_id)] = [(); 2].map(|()| (server.open("/"), events.opened().id()));
    // Fix the size of the reader's receive buffer. Linux would otherwise enlarge it, which can free a third of the
    // server's send buffer, so that the socket is reported as writable.
    socket2::SockRef::from(&reader.stream).set_recv_buffer_size(128 << 10).expect("an option");
    // On the paused clock, both peers last accept data in the same tick. In such a tie the budget picks the larger
    // output, so the reader gets fewer messages than the stuck peer.
    send_apart(&server, reader_id, 700);
    (0..60).for_each(|_| drop(reader.recv_binary()));
    clock.advance(SECOND);
    send_apart(&server, stuck_id, 2000);
    assert_eq!(events.until_closed().cause, Cause::SlowConsumer);
    (60..700).for_each(|_| drop(reader.recv_binary()));
}

#[test]
fn the_only_peer_with_waiting_output_may_exceed_the_budget() {
    let (server, _clock) = start(config().with_output_budget_bytes(MIB));
    let peer = open(&server, options());
    broadcast(&server, &[&peer], 2, 3 * MIB);
    peer.expect(0..2, 3 * MIB);
}

#[test]
fn all_peers_get_one_broadcast_that_is_larger_than_the_budget() {
    let (server, _clock) = start(config().with_output_budget_bytes(MIB));
    let peers = [(); 3].map(|()| open(&server, options()));
    broadcast(&server, &peers.each_ref(), 1, 2 * MIB);
    in_turn(&server, |_| ());
    peers.iter().for_each(|peer| peer.expect(0..1, 2 * MIB));
}

#[test]
fn a_full_budget_spares_the_peers_that_share_a_broadcast_and_the_download_that_is_nearest_to_its_end() {
    let (server, clock) = start(config().with_output_budget_bytes(4 * MIB));
    let crowd: Vec<_> = (0..10).map(|_| open(&server, options())).collect();
    broadcast(&server, &Vec::from_iter(&crowd), 3, 100_000);
    clock.advance(10 * SECOND);
    let [begun, new] = [5, 7].map(|count| {
        let peer = open(&server, options());
        broadcast(&server, &[&peer], count, MIB / 2);
        clock.advance(SECOND);
        peer
    });
    assert!(!new.is_open(&server));
    assert!(crowd.iter().chain([&begun]).all(|peer| peer.is_open(&server)));
}

/// The server stops reading from a peer that never reads. The input that it has read but not handled counts in the
/// budget.
#[test]
fn peers_that_send_and_never_read_count_towards_the_budget() {
    let (server, clock) = start(config().with_output_budget_bytes(MIB));
    let peers: Vec<_> = (0..40).map(|_| open(&server, options())).collect();
    for peer in &peers {
        let sent = (0..400).try_for_each(|_| peer.client.send(Message::Binary(&[0; 1000])));
        assert!(matches!(sent, Ok(()) | Err(wingbeat_transport::SendError::Closed)));
    }
    clock.advance(SECOND);
    eventually("most are dropped", || server.connections() < 16);
    let has_ended = |peer: &&Peer| peer.events.rest().iter().any(|event| matches!(event, Event::Closed(_)));
    assert!(peers.iter().filter(has_ended).count() < 40);
}
