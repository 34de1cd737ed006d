//! Tests the examples `echo`, `groups`, `presence`, `stream` and `tour`, which run in this process, with a real client.

#[allow(dead_code, reason = "the tests start the servers themselves")]
#[path = "../examples/echo.rs"]
mod echo;
#[allow(dead_code, reason = "the tests start the servers themselves")]
#[path = "../examples/groups.rs"]
mod groups;
#[allow(dead_code, reason = "the tests start the servers themselves")]
#[path = "../examples/presence.rs"]
mod presence;
#[allow(dead_code, reason = "the tests start the servers themselves")]
#[path = "../examples/stream.rs"]
mod stream;
#[allow(dead_code, reason = "the tests start the servers themselves")]
#[path = "../examples/tour.rs"]
mod tour;

use std::net::SocketAddr;

use wingbeat::prelude::{Config, not_found};
use wingbeat::transport::{MessageKind, Running};
use wingbeat_testkit::Peer;

const ANY: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 0);

/// Opens a WebSocket. Returns the HTTP status if the server refuses it.
fn open(server: &Running, path: &str) -> Result<Peer, u16> {
    Peer::try_open(server.local_addr(), path).map_err(|refusal| refusal.status)
}

/// Skips messages until one contains `part`, and returns it.
fn recv_until(client: &mut Peer, part: &str) -> String {
    std::iter::repeat_with(|| client.recv_text()).find(|text| text.contains(part)).expect("it repeats without an end")
}

#[test]
fn echo() {
    let server = echo::start(ANY).expect("a port");
    for path in ["/echo", "/loop"] {
        let mut client = open(&server, path).expect("open");
        for text in ["hello", "tschüß"] {
            client.send_text(text);
            assert_eq!(client.recv_text(), text, "{path}");
        }
    }
}

#[test]
fn groups() {
    let server = groups::start(ANY).expect("a port");
    assert_eq!(open(&server, "/groups/lobby").err(), Some(400), "who is it?");
    let mut ann = open(&server, "/groups/lobby?name=ann").expect("open");
    assert_eq!(ann.recv_text(), "ann has come");
    let mut elsewhere = open(&server, "/groups/attic?name=eve").expect("open");
    assert_eq!(elsewhere.recv_text(), "eve has come");
    let mut bob = open(&server, "/groups/lobby?name=bob").expect("open");
    for client in [&mut ann, &mut bob] {
        assert_eq!(client.recv_text(), "bob has come");
    }
    ann.send_text("hello");
    for client in [&mut ann, &mut bob] {
        assert_eq!(client.recv_text(), "ann: hello");
    }
    drop(bob);
    assert_eq!(ann.recv_text(), "bob has gone");
    elsewhere.send_text("anyone?");
    assert_eq!(elsewhere.recv_text(), "eve: anyone?", "and nothing of the lobby");
}

#[test]
fn presence() {
    let config = Config::new().with_listen(ANY).with_secret_key_base("a secret of the tests, long enough");
    let endpoint = presence::endpoint(config);
    let handle = endpoint.handle();
    let server = endpoint.start(not_found()).expect("a port");
    let path = "/socket/websocket?vsn=2.0.0";
    assert_eq!(open(&server, path).err(), Some(403), "who is it?");
    let join = |user| {
        let mut client = open(&server, &format!("{path}&user={user}")).expect("open");
        client.send_text(r#"["1","1","chat:lobby","phx_join",{}]"#);
        client
    };
    let mut ann = join("ann");
    recv_until(&mut ann, "presence_state");
    let mut bob = join("bob");
    let state = recv_until(&mut bob, "presence_state");
    assert!(state.contains(r#""ann":{"metas":[{"#) && state.contains(r#""bob":{"metas":[{"#), "{state}");
    assert_eq!(handle.presence_count("chat:lobby").keys, 2);
    bob.send_text(r#"["1","2","chat:lobby","status",{"status":"busy"}]"#);
    let update = recv_until(&mut ann, "busy");
    assert!(update.contains(r#""presence_diff""#) && update.contains("phx_ref_prev"), "{update}");
    bob.send_text(r#"["1","3","chat:lobby","phx_leave",{}]"#);
    let leave = recv_until(&mut ann, r#""leaves":{"bob""#);
    assert!(leave.contains(r#""joins":{}"#), "{leave}");
    assert_eq!(handle.presence_count("chat:lobby").keys, 1);
}

#[test]
fn stream() {
    let server = stream::start(ANY).expect("a port");
    let mut client = open(&server, "/up").expect("open");
    for _ in 0..2 {
        // The message is larger than the default limit.
        for index in 0..20 {
            client.send_fragment(MessageKind::Binary, &vec![7; 1_000_000], index == 19);
        }
        assert_eq!(client.recv_text(), "20000000 bytes");
    }
    let mut client = open(&server, "/down/20").expect("open");
    let bytes = client.recv_binary();
    assert_eq!(bytes.len(), 20 << 20);
    assert!((0..20).all(|megabyte| bytes[megabyte << 20] == megabyte as u8));
    assert_eq!(open(&server, "/down/many").err(), Some(400));
}

#[tokio::test]
async fn tour() {
    let (running, token) = tour::start().expect("a port");
    let server = running.local_addr();
    let refusal = Peer::try_open(server, "/socket/websocket?token=forged").err();
    assert_eq!(refusal.map(|refusal| refusal.status), Some(403));
    assert_eq!(tour::chat(server, &token).await.expect("a broadcast"), "Ada says hello");
    assert_eq!(tour::echo(server).await.expect("an answer"), "hello");
}
