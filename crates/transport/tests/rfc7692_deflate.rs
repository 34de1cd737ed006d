//! permessage-deflate on the wire: the negotiation, which messages are compressed, shared frames, and errors.
//! `cargo xtask spec` finds the tests for `conformance/protocols/rows` by names such as `ws_d5_…`.

use std::sync::Arc;
use std::sync::mpsc::channel;

use wingbeat_testkit::{PATIENCE, Peer, eventually};
use wingbeat_transport::hooks::set_deflate_budget;
use wingbeat_transport::options::Compression;
use wingbeat_transport::workers::Turn;
use wingbeat_transport::{Cause, Context, DeflateConfig, EncodedMessage, Message, SocketOptions};
use wingbeat_websocket::deflate::{DeflateBudget, DeflateParams};
use wingbeat_websocket::{CloseCode, Limits};

use crate::support::{self, TestServer, echo, options, probe_server, send_text_with, silent};

const PLAIN: DeflateConfig = DeflateConfig::DEFAULT;
const TAKEOVER: DeflateConfig = PLAIN.with_server_takeover(true).with_client_takeover(true);
/// RSV1: the message is compressed (RFC 7692 §6).
const RSV1: u8 = 0x40;

fn deflating() -> SocketOptions {
    options().with_deflate(PLAIN)
}

fn open(server: &TestServer, deflate: DeflateConfig) -> Peer {
    let (peer, params) = Peer::open_deflating(server.addr(), "/", deflate);
    assert!(params.is_some(), "compression is agreed on");
    peer
}

fn long_text() -> String {
    "wing beat, wing beat. ".repeat(400)
}

#[test]
fn ws_d5_cb15_without_the_option_or_the_offer_there_is_none() {
    let (server, _events) = probe_server(options(), echo);
    let (mut peer, params) = Peer::open_deflating(server.addr(), "/", PLAIN);
    assert_eq!(params, None, "the mount does not compress");
    peer.send_text(&long_text());
    assert_eq!(peer.recv_text(), long_text());
    let (server, _events) = probe_server(deflating(), echo);
    let mut peer = server.open("/");
    peer.send_text(&long_text());
    assert_eq!(peer.peek_frame()[0] & RSV1, 0, "this client offers nothing");
    assert_eq!(peer.recv_text(), long_text());
}

#[test]
fn ws_d14_by_default_neither_side_takes_its_context_over() {
    let (server, _events) = probe_server(deflating(), echo);
    let (_, params) = Peer::open_deflating(server.addr(), "/", PLAIN);
    let answer = params.expect("agreed").to_string();
    assert!(answer.contains("server_no_context_takeover"), "{answer}");
    assert!(answer.contains("client_no_context_takeover"), "{answer}");
}

#[test]
fn ws_d23_messages_are_compressed_from_the_threshold_on() {
    let (server, _events) = probe_server(deflating(), echo);
    for deflate in [PLAIN, TAKEOVER] {
        let mut peer = open(&server, deflate);
        for _ in 0..3 {
            peer.send_text("short");
            assert_eq!(peer.peek_frame()[0] & RSV1, 0);
            assert_eq!(peer.recv_text(), "short");
            peer.send_text(&long_text());
            assert_eq!(peer.peek_frame()[0] & RSV1, RSV1);
            assert_eq!(peer.recv_text(), long_text());
            let binary = vec![7; 200_000];
            peer.send_binary(&binary);
            assert_eq!(peer.recv_binary(), binary);
        }
        assert_eq!(peer.inflated_messages(), 6);
    }
}

#[test]
fn ws_sec4_cb8_a_message_may_be_kept_from_compression() {
    let act = |message: Message<'_>, cx: &mut Context<'_>| {
        assert!(cx.is_compressed());
        cx.set_compression(Compression::Never);
        cx.send(message).expect("open");
        cx.set_compression(Compression::Auto);
        send_text_with(cx, |output| output.extend_from_slice(long_text().as_bytes())).expect("open");
    };
    let (server, _events) = probe_server(options().with_deflate(TAKEOVER), act);
    let mut peer = open(&server, TAKEOVER);
    for _ in 0..2 {
        peer.send_text(&long_text());
        assert_eq!(peer.peek_frame()[0] & RSV1, 0);
        assert_eq!(peer.recv_text(), long_text());
        assert_eq!(peer.peek_frame()[0] & RSV1, RSV1);
        assert_eq!(peer.recv_text(), long_text());
    }
}

#[test]
fn a_broadcast_is_compressed_once_for_each_window_size() {
    let (server, events) = probe_server(options().with_deflate(TAKEOVER), |message, cx| {
        // The echo is compressed with the connection's own context.
        cx.send(message).expect("open");
    });
    let narrow = PLAIN.with_server_max_window_bits(10);
    let mut peers: Vec<_> = [PLAIN, PLAIN, TAKEOVER, TAKEOVER, narrow, narrow].map(|of| open(&server, of)).into();
    peers.push(server.open("/"));
    let ids: Vec<_> = peers.iter().map(|_| events.opened().id()).collect();
    for _ in 0..2 {
        for peer in &mut peers {
            // With context takeover, this echo fills the connection's compression context. Neither a shared frame nor
            // the messages after it may refer to that context.
            peer.send_text(&long_text());
            assert_eq!(peer.recv_text(), long_text());
        }
        let (sender, counts) = channel();
        let ids = ids.clone();
        let job = move |turn: &mut Turn| {
            let before = turn.deflated_messages();
            assert_eq!(turn.send_many(ids.iter().copied(), &EncodedMessage::text(&long_text())), ids.len());
            sender.send(turn.deflated_messages() - before).expect("somebody waits");
        };
        let workers = server.workers();
        workers.run(workers.ids().next().expect("one"), job).expect("a worker");
        assert_eq!(counts.recv_timeout(PATIENCE), Ok(2), "once for 15 bits, once for 10");
        for peer in &mut peers {
            assert_eq!(peer.recv_text(), long_text());
        }
    }
    assert!(peers[..6].iter().all(|peer| peer.inflated_messages() == 4));
    assert_eq!(peers[6].inflated_messages(), 0);
}

/// All receivers share one copy of a compressed broadcast. With a copy for each, the worker's write buffer would fill,
/// and the worker would write before the end of the turn.
#[test]
fn compressed_broadcasts_of_a_turn_leave_in_one_write() {
    let (server, events) = probe_server(deflating(), silent);
    let mut peers: Vec<_> = (0..12).map(|_| open(&server, PLAIN)).collect();
    let ids: Vec<_> = peers.iter().map(|_| events.opened().id()).collect();
    let text: String = (0..2500_u32).map(|at| format!("{:08x}", at.wrapping_mul(2_654_435_761))).collect();
    let (message, (sender, results)) = (EncodedMessage::text(&text), channel());
    let job = move |turn: &mut Turn| {
        let send = |_| {
            turn.send_many(ids.iter().copied(), &message);
            turn.waiting_bytes(ids[0]).expect("it is open")
        };
        sender.send((0..12).map(send).collect::<Vec<_>>()).expect("somebody waits");
    };
    let workers = server.workers();
    workers.run(workers.ids().next().expect("one"), job).expect("a worker");
    let waiting = results.recv_timeout(PATIENCE).expect("the job runs");
    assert!((9_000..16_000).contains(&waiting[0]), "a compressed frame has {} bytes", waiting[0]);
    assert_eq!(waiting[11], 12 * waiting[0], "{waiting:?}");
    for peer in &mut peers {
        (0..12).for_each(|_| assert_eq!(peer.recv_text(), text));
    }
}

#[test]
fn a_long_broadcast_is_shared_compressed_too() {
    let (server, events) = probe_server(deflating(), silent);
    let mut peers = [open(&server, PLAIN), open(&server, PLAIN), server.open("/")];
    let message = EncodedMessage::binary(&(0..3_000_000_u32).flat_map(|at| (at / 9).to_be_bytes()).collect::<Vec<_>>());
    for _ in &peers {
        events.opened().send(message.clone()).expect("a worker");
    }
    for peer in &mut peers {
        assert_eq!(peer.recv_binary().len(), 12_000_000);
    }
}

/// Bandit decompressed messages without a limit (CVE-2026-39804).
#[test]
fn ws_d18_a_bomb_ends_its_own_connection_with_1009() {
    let limits = Limits::DEFAULT.with_max_message_bytes(64 << 10);
    let (server, events) = probe_server(deflating().with_limits(limits), silent);
    let mut bystander = open(&server, PLAIN);
    let mut peer = open(&server, PLAIN);
    let (_, _) = (events.opened(), events.opened());
    peer.send_text(&"0".repeat(1 << 20));
    peer.expect_close(1009);
    let closed = events.closed();
    assert_eq!((closed.code, closed.cause), (CloseCode::TOO_BIG, Cause::TooBig));
    bystander.send_text(&long_text());
    assert_eq!(events.text(), long_text());
}

#[test]
fn ws_d22_cb16_past_the_budget_connections_do_without_takeover() {
    let one = Arc::new(DeflateBudget::new(500 << 10));
    let mut options = options().with_deflate(TAKEOVER);
    set_deflate_budget(&mut options, one.clone());
    let (server, events) = probe_server(options, echo);
    let (mut first, first_params) = Peer::open_deflating(server.addr(), "/", TAKEOVER);
    let (mut second, second_params) = Peer::open_deflating(server.addr(), "/", TAKEOVER);
    assert!(first_params.is_some_and(DeflateParams::has_server_takeover));
    assert!(second_params.is_some_and(|params| !params.has_server_takeover() && !params.has_client_takeover()));
    for peer in [&mut first, &mut second] {
        peer.send_text(&long_text());
        assert_eq!(peer.recv_text(), long_text());
    }
    first.close(1000, "");
    first.expect_close(1000);
    while !matches!(events.next(), support::Event::Closed(_)) {}
    drop(first);
    eventually("the budget is given back", || one.free_bytes() == 500 << 10);
}
