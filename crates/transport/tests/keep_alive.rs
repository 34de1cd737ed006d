//! The server's Pings, peers that do not answer, and messages that never end. The server's clock is paused.
//! `cargo xtask spec` finds the tests for `conformance/protocols/rows` by names such as `ws_p6_…`.

use std::assert_matches;
use std::io::Read;
use std::time::Duration;

use wingbeat_testkit::frame::{BINARY, FIN, masked};
use wingbeat_testkit::{PATIENCE, Peer};
use wingbeat_transport::options::KeepAlive;
use wingbeat_transport::{Cause, Context, Message, Server, SocketOptions};
use wingbeat_websocket::{CloseCode, MessageKind, Received};

use crate::support::clock::{Clock, PRECISION, block_for};
use crate::support::{Act, Event, Events, PROMPTLY, TestServer, config, echo, options, probe, probe_server, silent};

const MS_100: Duration = Duration::from_millis(100);

/// A server with a probe at `/`, and its paused clock.
fn paused_server(options: SocketOptions, act: impl Act) -> (TestServer, Events, Clock) {
    let (server, events) = probe_server(options, act);
    let clock = server.clock();
    (server, events, clock)
}

/// Receives a Ping, and returns its payload.
fn ping(peer: &mut Peer) -> Vec<u8> {
    match peer.recv() {
        Received::Ping(payload) => payload.into_owned(),
        other => panic!("expected Ping, not {other:?}"),
    }
}

#[test]
fn ws_p6_a_silent_peer_that_answers_pings_stays() {
    let options = options().with_keep_alive(KeepAlive::new(MS_100, PATIENCE));
    let (server, _events, clock) = paused_server(options, |_, cx| {
        let rtt = format!("{:?}", cx.rtt().is_some_and(|rtt| rtt > Duration::ZERO && rtt < PATIENCE));
        cx.send(Message::Text(&rtt)).expect("open");
    });
    let mut peer = server.open("/");
    peer.send_text("before any answer");
    assert_eq!(peer.recv_text(), "false");
    let answer = |_| {
        assert!(clock.advance_until_input(&peer) >= MS_100, "each after silence");
        clock.advance(MS_100 / 10);
        ping(&mut peer)
    };
    let pings: Vec<_> = (0..4).map(answer).collect();
    assert!(pings.windows(2).all(|two| two[0] != two[1] && two[0].starts_with(b"ka")), "{pings:?}");
    peer.send_text("and now?");
    assert_eq!(peer.recv_text(), "true");
}

#[test]
fn a_peer_that_only_listens_outlasts_every_idle_timeout_until_it_stops_answering() {
    for timeout in [4, 10, 595, 600, 650, 3000].map(|tenths| tenths * MS_100) {
        for is_set_later in [false, true] {
            let options = SocketOptions::default();
            let options = if is_set_later { options } else { options.with_idle_timeout(timeout) };
            let (server, events, clock) = paused_server(options, move |_, cx| {
                if is_set_later {
                    cx.set_idle_timeout(timeout);
                }
            });
            let mut peer = server.open("/").rude();
            events.opened();
            peer.send_text("hello");
            events.text();

            let interval = (timeout / 2).min(Duration::from_secs(30));
            let mut passed = Duration::ZERO;
            while passed < 2 * timeout {
                let step = interval + 2 * PRECISION;
                clock.advance(step);
                passed += step;
                let payload = ping(&mut peer);
                peer.say(|protocol, output| protocol.send_pong(&payload, output).expect("open"));
                // The answer shows that the server has read the Pong.
                peer.ping(b"");
                assert!(matches!(peer.recv(), Received::Pong(_)), "{timeout:?} after {passed:?}");
            }
            clock.advance(timeout - MS_100);
            assert!(events.rest().is_empty(), "{timeout:?} is not over");
            // A delayed ACK follows the real clock. If it arrived only after the server's next check, the server would
            // take it for reading.
            let event = (0..100).find_map(|_| {
                peer.acknowledge();
                clock.advance(interval / 2);
                events.within(Duration::ZERO)
            });
            assert_matches!(&event, Some(Event::Closed(closed)) if closed.cause == Cause::Idle);
        }
    }
}

#[test]
fn ws_p6_sec6_a_half_open_peer_is_found() {
    let (server, events, clock) = paused_server(options().with_keep_alive(KeepAlive::new(MS_100, 2 * MS_100)), silent);
    let mut peer = server.open("/").rude();
    events.opened();
    clock.advance(3 * MS_100);
    assert!(events.rest().is_empty(), "the timeout of the Ping is not over");
    clock.advance(2 * PRECISION);
    let closed = events.closed();
    assert_eq!((closed.sent, closed.cause), (Some(CloseCode::GOING_AWAY), Cause::Idle));
    // The peer has got one Ping, which it did not answer, and then a Close.
    ping(&mut peer);
    peer.expect_close(1001);
    peer.expect_fin();
}

/// 2^32 ticks of 20 ms are 994 days. The peer connects shortly before that, right at it, or long after it.
#[test]
fn a_silent_peer_is_found_on_time_after_years_of_uptime() {
    let limit = Duration::from_millis(20 << 32);
    for uptime in [limit - 2 * MS_100, limit, 2 * limit - 2 * MS_100] {
        let keep_alive = KeepAlive::new(MS_100, 2 * MS_100);
        let (server, events, clock) = paused_server(options().with_keep_alive(keep_alive), silent);
        clock.jump(uptime);
        let mut peer = server.open("/").rude();
        events.opened();
        clock.advance(3 * MS_100);
        assert!(events.rest().is_empty(), "the timeout of the Ping is not over");
        clock.advance(2 * PRECISION);
        assert_eq!(events.closed().cause, Cause::Idle);
        ping(&mut peer);
        peer.expect_close(1001);
    }
}

#[test]
fn ws_p6_a_busy_peer_is_never_cut_although_it_answers_no_ping() {
    let keep_alive = KeepAlive::new(MS_100, 12 * MS_100).with_when_busy(true);
    let (server, events, clock) = paused_server(options().with_keep_alive(keep_alive), silent);
    let mut peer = server.open("/").rude();
    events.opened();
    for _ in 0..60 {
        peer.send_text("still here");
        events.text();
        clock.advance(MS_100 / 2);
    }
    let events = events.rest();
    assert!(events.is_empty(), "{events:?}");
    // Although the peer was busy, the server has sent several Pings.
    assert_ne!(ping(&mut peer), ping(&mut peer));
}

#[test]
fn ws_p6_who_is_heard_is_not_asked() {
    let interval = 10 * MS_100;
    let (server, _events, clock) = paused_server(options().with_keep_alive(KeepAlive::new(interval, PATIENCE)), echo);
    let mut peer = server.open("/");
    for _ in 0..10 {
        clock.advance(interval / 2);
        peer.send_text("hello");
        assert_eq!(peer.recv_text(), "hello");
    }
}

#[test]
fn ws_p6_sec6_a_peer_that_takes_nothing_is_given_up_although_it_has_said_something() {
    let options = options().with_max_output(1 << 30, 1 << 20).with_keep_alive(KeepAlive::new(MS_100, 2 * MS_100));
    let (server, events, clock) = paused_server(options, |_, cx| {
        cx.send(Message::Binary(&vec![7; 32 << 20])).expect("open");
    });
    let mut peer = server.open("/").rude();
    peer.send_text("go");
    events.opened();
    events.text();
    // The server does not read this message, because too much output is queued.
    peer.send_text("more");
    clock.advance(PROMPTLY);
    let closed = events.until_closed();
    assert_eq!((closed.sent, closed.cause), (Some(CloseCode::GOING_AWAY), Cause::Idle));
}

#[test]
fn ws_p6_a_peer_that_reads_slowly_is_not_given_up() {
    // The operating system measures a peer's silence in real time, so the timeout must be longer than any delay of a
    // thread.
    let keep_alive = KeepAlive::new(PATIENCE / 5, PATIENCE);
    let options = options().with_max_output(1 << 30, 1 << 20).with_keep_alive(keep_alive);
    let (server, events, clock) = paused_server(options, |_, cx| {
        cx.send(Message::Binary(&vec![7; 32 << 20])).expect("open");
    });
    let mut peer = server.open("/").rude();
    peer.send_text("go");
    events.opened();
    events.text();
    let mut piece = vec![0; 256 << 10];
    // During this loop, the peer sends nothing, and slowly reads only a part of the message.
    for _ in 0..90 {
        peer.stream.read_exact(&mut piece).expect("more of it");
        clock.advance(PATIENCE / 30);
    }
    assert!(events.rest().is_empty(), "it is still open");
}

#[test]
fn ws_p6_a_worker_that_was_away_asks_before_it_gives_up() {
    let (block, _blocked) = probe(|message: Message<'_>, cx: &mut Context<'_>| {
        block_for(18 * MS_100);
        let _ = cx.send(message);
    });
    let (open, events) = probe(echo);
    let server = Server::new(config()).handler("/block", options(), block).handler(
        "/",
        options().with_keep_alive(KeepAlive::new(MS_100, 12 * MS_100)),
        open,
    );
    let server = TestServer::start(server);
    let clock = server.clock();
    let mut blocker = server.open("/block");
    let mut peers: Vec<_> = (0..3).map(|_| server.open("/")).collect();
    (0..3).for_each(|_| drop(events.opened()));
    blocker.send_text("block");
    assert_eq!(blocker.recv_text(), "block");
    for _ in 0..16 {
        for peer in &mut peers {
            clock.advance_until_input(peer);
            ping(peer);
        }
    }
    let events = events.rest();
    assert!(events.is_empty(), "nobody is given up: {events:?}");
}

#[test]
fn ws_sec6_a_message_that_drips_is_cut() {
    let (server, events, clock) = paused_server(options().with_message_timeout(Some(3 * MS_100)), silent);
    let mut peer = server.open("/").rude();
    events.opened();
    let message = masked(FIN | BINARY, &[7; 60_000]);
    peer.write(&message[..20]);
    let mut bytes = message[20..].chunks(1);
    // The peer sends a byte every 20 ms, so it is never silent.
    let took = clock.advance_until("the Close", || {
        peer.write(bytes.next().expect("more"));
        peer.has_input()
    });
    peer.expect_close(1008);
    assert!((3 * MS_100..10 * MS_100).contains(&took), "{took:?}");
}

#[test]
fn ws_sec6_a_fragmented_message_that_never_ends_is_cut() {
    for checks_text in [true, false] {
        let options = options().with_message_timeout(Some(3 * MS_100)).with_checked_text(checks_text);
        let (server, _events, clock) = paused_server(options, silent);
        let mut peer = server.open("/").rude();
        for _ in 0..16 {
            peer.send_fragment(MessageKind::Binary, b"more", false);
            clock.advance(MS_100 / 2);
        }
        peer.expect_close(1008);
    }
}

#[test]
fn ws_sec6_a_message_taken_in_fragments_may_last() {
    let options = options().with_message_timeout(Some(2 * MS_100)).with_fragments(true);
    let (server, events, clock) = paused_server(options, silent);
    let mut peer = server.open("/").rude();
    events.opened();
    for _ in 0..16 {
        peer.send_fragment(MessageKind::Binary, b"more", false);
        clock.advance(MS_100 / 2);
    }
    assert!(events.rest().is_empty() && !peer.has_input(), "it is still open");
}

#[test]
fn ws_sec6_many_messages_in_pieces_are_not_one_that_takes_long() {
    for checks_text in [true, false] {
        many_in_pieces(options().with_checked_text(checks_text));
    }
}

fn many_in_pieces(options: SocketOptions) {
    let timeout = 8 * MS_100;
    let (server, _events, clock) = paused_server(options.with_message_timeout(Some(timeout)), echo);
    let mut peer = server.open("/");
    let message = masked(FIN | BINARY, &[b'x'; 300]);
    let (first, second) = message.split_at(150);
    peer.write(first);
    for _ in 0..10 {
        clock.advance(timeout / 2);
        // The end of one message comes together with the beginning of the next, so one is always unfinished.
        peer.write(&[second, first].concat());
        assert_eq!(peer.recv_binary().len(), 300);
    }
    peer.write(second);
    assert_eq!(peer.recv_binary().len(), 300);
}

#[test]
fn ws_p6_what_waits_unread_by_our_own_choice_is_no_silence() {
    let (server, events, clock) =
        paused_server(options().with_keep_alive(KeepAlive::new(MS_100, MS_100)), |_, cx| cx.pause());
    let mut peer = server.open("/").rude();
    events.opened();
    peer.send_text("pause");
    events.text();
    peer.send_text("unread");
    // Wait until a later, silent connection is closed. Then at least the Ping timeout has passed.
    let _bystander = server.open("/").rude();
    events.opened();
    clock.advance(10 * MS_100);
    assert_eq!(events.closed().cause, Cause::Idle);
    assert!(events.rest().is_empty(), "only one is given up");
    peer.ping(b"it is still open");
}
